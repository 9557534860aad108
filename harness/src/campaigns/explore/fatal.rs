//! Keeps one shallow bug from hiding all others. No I/O.
//!
//! A round ends at its first violation. If a store fails at nearly every power loss, each round would end after a few injections
//! with the same bug at another point. A trigger that has ended the last rounds that had it is therefore avoided from then on.

use nemesis::Kind;
use nemesis::explore::{Episode, Explorer};
use nemesis::internal::Avoided;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The number of rounds in a row that a trigger must have ended.
const MIN_STREAK: u32 = 3;

/// Something that a search can do without. Among equal suspects, the earlier variant is avoided, since it hides less.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trigger {
    Task(String),
    Scenario(String),
    Traffic(String),
    FaultAtPoints(Kind),
    Fault(Kind),
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Task(name) => write!(f, "the task `{name}`"),
            Self::Scenario(name) => write!(f, "the scenario `{name}`"),
            Self::Traffic(name) => write!(f, "the traffic `{name}`"),
            Self::FaultAtPoints(kind) => write!(f, "`{kind}` at crash points"),
            Self::Fault(kind) => write!(f, "`{kind}`"),
        }
    }
}

/// Returns the triggers of an episode in a round with this traffic.
pub(super) fn triggers(episode: &Episode, traffic: &[String]) -> BTreeSet<Trigger> {
    let mut triggers = BTreeSet::from_iter(traffic.iter().cloned().map(Trigger::Traffic));
    for fault in &episode.schedule {
        if Explorer::EXCLUDABLE.contains(&fault.kind) {
            triggers.insert(match fault.trigger.file {
                Some(_) => Trigger::FaultAtPoints(fault.kind),
                None => Trigger::Fault(fault.kind),
            });
        }
    }
    if let Some(scenario) = &episode.scenario {
        triggers.extend(
            nemesis::internal::tasks(scenario)
                .into_iter()
                .map(Trigger::Task),
        );
        // A chain moves on to other points by itself.
        if !nemesis::internal::is_chain(scenario) {
            triggers.insert(Trigger::Scenario(scenario.name().to_owned()));
        }
    }
    triggers
}

#[derive(Default)]
pub(super) struct FatalTriggers {
    tallies: BTreeMap<Trigger, Tally>,
    pub avoided: Vec<Trigger>,
}

#[derive(Default)]
struct Tally {
    /// The last rounds in a row that had it, and that failed in an episode with it.
    streak: u32,
    episodes: u32,
    failures: u32,
}

impl FatalTriggers {
    /// Records the triggers of the episodes that a round has survived, and of the one that it has failed in. Returns a trigger that is
    /// avoided from now on.
    pub fn record_round(
        &mut self,
        survived: &[BTreeSet<Trigger>],
        failed: Option<&BTreeSet<Trigger>>,
    ) -> Option<Trigger> {
        let is_suspect = |trigger: &Trigger| failed.is_some_and(|failed| failed.contains(trigger));
        for trigger in survived.iter().flatten() {
            let tally = self.tallies.entry(trigger.clone()).or_default();
            tally.episodes += 1;
            if !is_suspect(trigger) {
                tally.streak = 0;
            }
        }
        let failed = failed?;
        // This round began before its trigger was avoided, and says nothing about the others.
        if failed.iter().any(|trigger| self.avoided.contains(trigger)) {
            return None;
        }
        for trigger in failed {
            let tally = self.tallies.entry(trigger.clone()).or_default();
            tally.streak += 1;
            tally.episodes += 1;
            tally.failures += 1;
        }
        let episodes_per_failure =
            |tally: &Tally| f64::from(tally.episodes) / f64::from(tally.failures);
        let (likeliest, tally) = (failed
            .iter()
            .map(|trigger| (trigger, &self.tallies[trigger])))
        .min_by(|(_, a), (_, b)| episodes_per_failure(a).total_cmp(&episodes_per_failure(b)))?;
        if tally.streak < MIN_STREAK {
            return None;
        }
        // The others may only have been present.
        self.tallies.clear();
        self.avoided.push(likeliest.clone());
        Some(likeliest.clone())
    }

    /// Adds the avoided triggers to what a round leaves out.
    pub fn leave_out(&self, faults: &mut Avoided, traffic: &mut Vec<String>) {
        for trigger in self.avoided.iter().cloned() {
            match trigger {
                Trigger::Task(name) => faults.tasks.push(name),
                Trigger::Scenario(name) => faults.scenarios.push(name),
                Trigger::Traffic(name) => traffic.push(name),
                Trigger::FaultAtPoints(kind) => faults.kinds_at_points.push(kind),
                Trigger::Fault(kind) => faults.kinds.push(kind),
            }
        }
    }

    pub fn names(&self) -> Vec<String> {
        self.avoided.iter().map(Trigger::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TORN: Trigger = Trigger::FaultAtPoints(Kind::PowerLoss);
    const ERROR: Trigger = Trigger::FaultAtPoints(Kind::DiskError);

    #[test]
    fn of_the_triggers_of_three_failures_only_the_one_that_is_survived_least_is_avoided() {
        let mut fatal = FatalTriggers::default();
        let (survived, failed) = ([[ERROR].into()], [TORN, ERROR].into());
        let avoided = [(); 7].map(|()| fatal.record_round(&survived, Some(&failed)));
        assert_eq!(avoided, [None, None, Some(TORN), None, None, None, None]);

        let mut left_out = Avoided::default();
        fatal.leave_out(&mut left_out, &mut Vec::new());
        assert_eq!(left_out.kinds_at_points, [Kind::PowerLoss]);
        assert_eq!(left_out.kinds, []);
    }

    #[test]
    fn a_trigger_that_a_round_survives_now_and_then_is_never_avoided() {
        let mut fatal = FatalTriggers::default();
        for round in 0..30 {
            let failed = [TORN].into();
            fatal.record_round(&[[TORN].into()], (round % 3 > 0).then_some(&failed));
        }
        assert_eq!(fatal.avoided, []);
    }
}
