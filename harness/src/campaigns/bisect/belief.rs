//! Which version to try next, and when to stop. Pure.
//!
//! A violation is a proof, so a version that failed once is bad, and all after it. A run that passes is only a hint: it makes
//! each answer by which that version is bad less likely, by Bayes' rule. The next run is the one that is expected to tell most.
//! That the first version is good and the last one bad is not taken on trust.

use results::statistics::random::Random;
use serde::Serialize;

/// A version that is built already is preferred while it tells this part of what the best would.
const NEARLY: f64 = 0.7;
/// The stated rate counts as much as so many failures that were seen.
const TRUST: f64 = 2.0;
/// Bisections that are played for a forecast.
const PLAYED: usize = 200;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Tally {
    pub failed: u32,
    pub passed: u32,
    /// Why it can't be tested.
    pub skipped: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Belief {
    /// The oldest first.
    pub versions: Vec<Tally>,
    /// The share of a bad version's runs that fail, as stated.
    pub stated: f64,
    pub confidence: f64,
}

impl Belief {
    pub fn new(versions: usize, stated: f64, confidence: f64) -> Self {
        Self {
            versions: vec![Tally::default(); versions],
            stated,
            confidence,
        }
    }

    /// The first that was seen to fail; one after the last if none was.
    pub fn first_failed(&self) -> usize {
        self.versions
            .iter()
            .take_while(|one| one.failed == 0)
            .count()
    }

    /// The same, or the first of the skipped ones just before it: no run can tell these apart.
    pub fn first_suspect(&self) -> usize {
        let before = &self.versions[..self.first_failed()];
        before
            .iter()
            .rposition(|one| one.skipped.is_none())
            .map_or(0, |at| at + 1)
    }

    /// As stated, or lower if the versions that are known to be bad fail less often.
    pub fn rate(&self) -> f64 {
        let bad = self.versions[self.first_failed()..].iter();
        let (failed, runs) = bad.fold((TRUST, TRUST / self.stated), |(failed, runs), one| {
            (
                failed + f64::from(one.failed),
                runs + f64::from(one.failed + one.passed),
            )
        });
        self.stated.min(failed / runs)
    }

    /// For each version before the first that failed, the chance that it is bad all the same.
    fn doubts(&self) -> Vec<f64> {
        let passes = 1.0 - self.rate();
        let before = self.versions[..self.first_failed()].iter().rev();
        let weights = before.scan(1.0, |weight, one| {
            *weight *= passes.powi(one.passed as i32);
            Some(*weight)
        });
        let weights: Vec<f64> = weights.collect();
        let all = 1.0 + weights.iter().sum::<f64>();
        let sums = weights.iter().rev().scan(0.0, |sum, weight| {
            *sum += weight / all;
            Some(*sum)
        });
        sums.collect()
    }

    /// That all before the first suspect are good.
    pub fn certainty(&self) -> f64 {
        let last_good = self.first_suspect().checked_sub(1);
        last_good.map_or(1.0, |at| 1.0 - self.doubts()[at])
    }

    /// None: it is sure enough.
    pub fn next(&self) -> Option<usize> {
        if self.certainty() >= self.confidence {
            return None;
        }
        let rate = self.rate();
        let tells = self.doubts().into_iter().zip(&self.versions).enumerate();
        let tells = tells
            .filter(|(_, (_, one))| one.skipped.is_none())
            .map(|(at, (bad, one))| {
                let bits = entropy(bad * rate) - bad * entropy(rate);
                (at, if one.passed > 0 { bits } else { bits * NEARLY })
            });
        tells.max_by(|a, b| a.1.total_cmp(&b.1)).map(|(at, _)| at)
    }

    /// To its end, where versions from `bad` on fail at this rate. How many runs that took.
    fn play(&mut self, bad: usize, rate: f64, random: &mut Random) -> usize {
        let mut runs = 0;
        while let Some(at) = self.next() {
            match at >= bad && random.unit() < rate {
                true => self.versions[at].failed += 1,
                false => self.versions[at].passed += 1,
            }
            runs += 1;
        }
        runs
    }

    /// Runs from the beginning: the median, and what suffices in 19 of 20 cases.
    pub fn forecast(&self) -> (usize, usize) {
        let (mut random, versions) = (Random::new(1), self.versions.len());
        let played = (0..PLAYED).map(|_| {
            let bad = 1 + random.below(versions - 1);
            Self::new(versions, self.stated, self.confidence).play(bad, self.stated, &mut random)
        });
        let mut runs: Vec<usize> = played.collect();
        runs.sort();
        (runs[PLAYED / 2], runs[PLAYED * 19 / 20])
    }
}

fn entropy(chance: f64) -> f64 {
    let part = |p: f64| if p > 0.0 { -p * p.log2() } else { 0.0 };
    part(chance) + part(1.0 - chance)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of 1,000 bisections of eight versions: how many are right, and how many end within the forecast.
    fn tries(bad: usize, rate: f64) -> (usize, usize) {
        let fresh = Belief::new(8, 0.2, 0.99);
        let (mut random, (_, most)) = (Random::new(bad as u64 + 10), fresh.forecast());
        (0..1_000).fold((0, 0), |(right, in_time), _| {
            let mut belief = fresh.clone();
            let runs = belief.play(bad, rate, &mut random);
            (
                right + usize::from(belief.first_failed() == bad),
                in_time + usize::from(runs <= most),
            )
        })
    }

    #[test]
    fn a_failure_of_one_run_in_five_is_placed_as_surely_and_as_soon_as_was_said() {
        // 0: the good one is bad; 8: the bad one is good.
        let all: Vec<(usize, usize)> = (0..=8).map(|bad| tries(bad, 0.2)).collect();
        println!("right, and within the forecast: {all:?}");
        assert!(all.iter().all(|(right, _)| *right >= 975), "{all:?}");
        assert!(
            all.iter().map(|one| one.0).sum::<usize>() >= 8_900,
            "{all:?}"
        );
        assert!(
            all[1..8].iter().map(|one| one.1).sum::<usize>() >= 6_400,
            "{all:?}"
        );
    }

    #[test]
    fn a_failure_half_as_frequent_as_stated_is_still_placed_nine_times_in_ten() {
        let (right, _) = tries(4, 0.1);
        println!("right: {right}");
        assert!(right >= 900, "{right}");
    }

    #[test]
    fn a_sure_failure_takes_the_runs_of_a_binary_search() {
        assert!(Belief::new(100, 1.0, 0.99).forecast().1 <= 7);
    }

    #[test]
    fn versions_that_cannot_be_tested_stay_suspects() {
        let mut belief = Belief::new(8, 1.0, 0.99);
        for at in [1, 3, 4] {
            belief.versions[at].skipped = Some("no build".into());
        }
        belief.play(4, 1.0, &mut Random::new(1));
        assert_eq!((belief.first_suspect(), belief.first_failed()), (3, 5));
    }
}
