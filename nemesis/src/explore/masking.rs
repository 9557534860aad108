//! Keeps one shallow bug from hiding all others.
//!
//! A round ends at its first violation. If a store fails at nearly every power loss, each round would end after a few injections
//! with the same bug at another point. Such faults are therefore left out of most rounds. The user can also exclude faults from all.
//!
//! Power losses at crash points and those of a scenario's own steps are counted apart. A store may fail whenever a write is torn,
//! and yet survive the power losses of an idle server that a scenario needs.

use crate::{Kind, ScheduledFault};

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
    at_points: Tallies,
    in_steps: Tallies,
    /// The kinds that every round leaves out.
    pub excluded: Vec<Kind>,
}

/// The kinds of fault that a round leaves out.
pub(crate) struct Omitted {
    pub at_points: Vec<Kind>,
    pub in_steps: Vec<Kind>,
}

#[derive(Default)]
struct Tallies([Tally; GROUPS.len()]);

#[derive(Default)]
struct Tally {
    episodes: u32,
    failures: u32,
    /// Rounds that have begun while the group was masking.
    rounds: u32,
}

impl Masking {
    /// Records an episode with these faults.
    pub fn record_episode(&mut self, faults: &[ScheduledFault], has_failed: bool) {
        let kinds = |at_point: bool| {
            let has_point = |fault: &&ScheduledFault| fault.trigger.file.is_some() == at_point;
            Vec::from_iter(faults.iter().filter(has_point).map(|fault| fault.kind))
        };
        self.at_points.record(&kinds(true), has_failed);
        self.in_steps.record(&kinds(false), has_failed);
    }

    pub fn begin_round(&mut self) -> Omitted {
        Omitted {
            at_points: [self.excluded.clone(), self.at_points.begin_round()].concat(),
            in_steps: [self.excluded.clone(), self.in_steps.begin_round()].concat(),
        }
    }
}

impl Tallies {
    fn record(&mut self, kinds: &[Kind], has_failed: bool) {
        for (group, tally) in GROUPS.iter().zip(&mut self.0) {
            if kinds.iter().any(|kind| group.contains(kind)) {
                tally.episodes += 1;
                tally.failures += u32::from(has_failed);
            }
        }
    }

    /// Returns the kinds of fault that the next round leaves out.
    fn begin_round(&mut self) -> Vec<Kind> {
        let mut omitted = Vec::new();
        for (group, tally) in GROUPS.iter().zip(&mut self.0) {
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
    use crate::Target;
    use std::time::Duration;

    #[test]
    fn faults_that_fail_nearly_everywhere_take_part_in_every_fourth_round() {
        let mut tallies = Tallies::default();
        tallies.record(&[Kind::Kill, Kind::PowerLoss], true);
        assert_eq!(tallies.begin_round(), []);
        tallies.record(&[Kind::DiskFull, Kind::PowerLoss], true);
        let rounds = Vec::from_iter((0..5).map(|_| tallies.begin_round() == [Kind::PowerLoss]));
        assert_eq!(rounds, [true, true, true, false, true]);
    }

    #[test]
    fn faults_that_seldom_fail_and_kills_are_never_left_out() {
        let mut tallies = Tallies::default();
        for episode in 0..50 {
            tallies.record(&[Kind::DiskError], episode % 10 == 0);
            tallies.record(&[Kind::Kill], true);
        }
        assert_eq!(tallies.begin_round(), []);
    }

    #[test]
    fn failures_at_crash_points_leave_the_power_losses_of_steps_in_place() {
        let (mut masking, step) = (
            Masking::default(),
            ScheduledFault::new(Kind::PowerLoss, Target::One, 0),
        );
        let (mut at_point, point) = (step.clone(), "before sync log".parse().unwrap());
        at_point.wait_for(&point, &Target::One, Duration::from_secs(1));
        for _ in 0..2 {
            masking.record_episode(std::slice::from_ref(&at_point), true);
            masking.record_episode(std::slice::from_ref(&step), false);
        }
        let omitted = masking.begin_round();
        assert_eq!(
            (omitted.at_points, omitted.in_steps),
            (vec![Kind::PowerLoss], vec![])
        );
    }
}
