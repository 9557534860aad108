//! Keeps one shallow bug from hiding all others.
//!
//! A round ends at its first violation. If a store fails at nearly every power loss, each round would end after a few injections
//! with the same bug at another point. Such faults are therefore left out of most rounds. The user can also exclude faults from all.
//!
//! Power losses at crash points and those of a scenario's own steps are counted apart. A store may fail whenever a write is torn,
//! and yet survive the power losses of an idle server that a scenario needs.

use super::Explorer;
use super::heuristics::{Heuristic, TURNS};
use crate::{Kind, ScheduledFault};
use itertools::Itertools;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Masking {
    /// By the kind of fault, and by whether it was injected at a point.
    tallies: BTreeMap<(Kind, bool), Tally>,
    /// The kinds that every round leaves out.
    pub excluded: Vec<Kind>,
}

/// The kinds of fault that a round leaves out.
pub(crate) struct Omitted {
    pub at_points: Vec<Kind>,
    pub in_steps: Vec<Kind>,
}

#[derive(Default)]
struct Tally {
    episodes: u32,
    failures: u32,
    /// Rounds that have begun while the kind was masking.
    rounds: u32,
}

impl Masking {
    /// Records an episode with these faults.
    pub fn record_episode(&mut self, faults: &[ScheduledFault], has_failed: bool) {
        let faults = (faults.iter()).filter(|fault| Explorer::EXCLUDABLE.contains(&fault.kind));
        for key in faults
            .map(|fault| (fault.kind, fault.trigger.file.is_some()))
            .unique()
        {
            let tally = self.tallies.entry(key).or_default();
            tally.episodes += 1;
            tally.failures += u32::from(has_failed);
        }
    }

    /// A kind that has failed repeatedly, and in one episode out of `TURNS` or more, takes part in one round out of `TURNS`.
    pub fn begin_round(&mut self) -> Omitted {
        let (mut at_points, mut in_steps) = (self.excluded.clone(), self.excluded.clone());
        for ((kind, is_at_point), tally) in &mut self.tallies {
            let is_masking = tally.failures > 1 && tally.episodes <= tally.failures * TURNS;
            tally.rounds += u32::from(is_masking && Heuristic::Masking.is_on());
            let omitted = if *is_at_point {
                &mut at_points
            } else {
                &mut in_steps
            };
            omitted.extend((is_masking && !tally.rounds.is_multiple_of(TURNS)).then_some(*kind));
        }
        Omitted {
            at_points,
            in_steps,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Target;
    use std::time::Duration;

    fn step(kind: Kind) -> ScheduledFault {
        ScheduledFault::new(kind, Target::One, 0)
    }

    #[test]
    fn faults_that_fail_nearly_everywhere_take_part_in_every_fourth_round() {
        let mut masking = Masking::default();
        masking.record_episode(&[Kind::Kill, Kind::PowerLoss].map(step), true);
        assert_eq!(masking.begin_round().in_steps, []);
        masking.record_episode(&[Kind::DiskFull, Kind::PowerLoss].map(step), true);
        let rounds = [(); 5].map(|()| masking.begin_round().in_steps == [Kind::PowerLoss]);
        assert_eq!(rounds, [true, true, true, false, true]);
    }

    #[test]
    fn faults_that_seldom_fail_and_kills_are_never_left_out() {
        let mut masking = Masking::default();
        for episode in 0..50 {
            masking.record_episode(&[step(Kind::DiskError)], episode % 10 == 0);
            masking.record_episode(&[step(Kind::Kill)], true);
        }
        assert_eq!(masking.begin_round().in_steps, []);
    }

    #[test]
    fn failures_at_crash_points_leave_the_power_losses_of_steps_in_place() {
        let (mut masking, mut at_point) = (Masking::default(), step(Kind::PowerLoss));
        let point = "before sync log".parse().unwrap();
        at_point.wait_for(&point, &Target::One, Duration::from_secs(1));
        for _ in 0..2 {
            masking.record_episode(std::slice::from_ref(&at_point), true);
            masking.record_episode(&[step(Kind::PowerLoss)], false);
        }
        let omitted = masking.begin_round();
        assert_eq!(
            (omitted.at_points, omitted.in_steps),
            (vec![Kind::PowerLoss], vec![])
        );
    }
}
