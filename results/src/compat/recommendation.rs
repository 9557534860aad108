//! The rule by which the analyses up to 0.2.0 recommend a setting: the cheapest one that meets every target.

use crate::records::reading::Reading;

/// A setting that has been checked against the targets.
pub(crate) trait Candidate {
    /// Returns the number of targets that it misses.
    fn miss_count(&self) -> usize;
    /// Returns the 95th percentile of its recovery time, if that was measured.
    fn p95(&self) -> Option<Reading>;
}

/// Candidates in order of rising cost.
pub(crate) struct Ranking<'a, T>(Vec<&'a T>);

impl<'a, T: Candidate> Ranking<'a, T> {
    pub fn new(cheapest_first: impl IntoIterator<Item = &'a T>) -> Self {
        Self(Vec::from_iter(cheapest_first))
    }

    /// Returns the position of the cheapest candidate that meets every target.
    pub fn position(&self) -> Option<usize> {
        self.0
            .iter()
            .position(|candidate| candidate.miss_count() == 0)
    }

    pub fn recommended(&self) -> Option<&'a T> {
        Some(self.0[self.position()?])
    }

    /// Returns the candidate with the shortest recovery. One whose recoveries did not finish ranks last.
    pub fn fastest(&self) -> Option<&'a T> {
        let measured = self
            .0
            .iter()
            .filter_map(|candidate| Some((*candidate, candidate.p95()?)));
        measured
            .min_by(|a, b| a.1.order(b.1))
            .map(|(candidate, _)| candidate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Candidate for (usize, Reading) {
        fn miss_count(&self) -> usize {
            self.0
        }

        fn p95(&self) -> Option<Reading> {
            Some(self.1)
        }
    }

    #[test]
    fn the_cheapest_candidate_without_misses_is_recommended() {
        let candidates = [
            (1, Reading::AtLeast(50.0)),
            (1, Reading::Exactly(900.0)),
            (0, Reading::Exactly(300.0)),
            (0, Reading::Exactly(100.0)),
        ];
        let ranking = Ranking::new(&candidates);
        assert_eq!(ranking.recommended(), Some(&candidates[2]));

        let misses = Ranking::new(&candidates[..2]);
        assert_eq!(misses.recommended(), None);
        assert_eq!(misses.fastest(), Some(&candidates[1]));
    }
}
