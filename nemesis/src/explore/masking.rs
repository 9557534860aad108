//! Keeps one shallow bug from hiding all others.
//!
//! A round ends at its first violation. If a store fails at nearly every power loss, each round would end after a few injections
//! with the same bug at another point. Such faults are therefore left out of most rounds. The user can also exclude faults from all.

use crate::Kind;

/// Groups of faults that tend to expose the same bugs. Kills are not listed, because every site must get one.
const GROUPS: [&[Kind]; 2] = [&[Kind::PowerLoss], &[Kind::DiskError, Kind::DiskFull]];
/// A group counts as masking other bugs once at least this many of its episodes have failed, and at least one in
/// `MAX_EPISODES_PER_FAILURE`.
const MIN_FAILURES: u32 = 2;
const MAX_EPISODES_PER_FAILURE: u32 = 4;
/// A masking group is enabled once in this many rounds.
const PERIOD: u32 = 4;

#[derive(Default)]
pub(crate) struct Masking {
    tallies: [Tally; GROUPS.len()],
    /// The kinds that every round leaves out.
    pub excluded: Vec<Kind>,
}

#[derive(Default)]
struct Tally {
    episodes: u32,
    failures: u32,
    /// Rounds that have begun while the group was masking.
    rounds: u32,
}

impl Masking {
    /// Records an episode with faults of these kinds.
    pub fn record_episode(&mut self, kinds: &[Kind], has_failed: bool) {
        for (group, tally) in GROUPS.iter().zip(&mut self.tallies) {
            if kinds.iter().any(|kind| group.contains(kind)) {
                tally.episodes += 1;
                tally.failures += u32::from(has_failed);
            }
        }
    }

    /// Returns the kinds of fault that the next round leaves out.
    pub fn begin_round(&mut self) -> Vec<Kind> {
        let mut omitted = self.excluded.clone();
        for (group, tally) in GROUPS.iter().zip(&mut self.tallies) {
            if tally.failures >= MIN_FAILURES
                && tally.episodes <= tally.failures * MAX_EPISODES_PER_FAILURE
            {
                tally.rounds += 1;
                if !tally.rounds.is_multiple_of(PERIOD) {
                    omitted.extend(*group);
                }
            }
        }
        omitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_that_fail_nearly_everywhere_take_part_in_every_fourth_round() {
        let mut masking = Masking::default();
        masking.record_episode(&[Kind::Kill, Kind::PowerLoss], true);
        assert_eq!(masking.begin_round(), []);
        masking.record_episode(&[Kind::DiskFull, Kind::PowerLoss], true);
        let rounds = Vec::from_iter((0..5).map(|_| masking.begin_round() == [Kind::PowerLoss]));
        assert_eq!(rounds, [true, true, true, false, true]);
    }

    #[test]
    fn faults_that_seldom_fail_and_kills_are_never_left_out() {
        let mut masking = Masking::default();
        for episode in 0..50 {
            masking.record_episode(&[Kind::DiskError], episode % 10 == 0);
            masking.record_episode(&[Kind::Kill], true);
        }
        assert_eq!(masking.begin_round(), []);
    }
}
