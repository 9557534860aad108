//! What identifies a finding from one exploration to the next: its cause, its entry among the known findings, and its history.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a violation needs, and how it shows. It is the section `matches` of a known finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Cause {
    /// The worst symptom.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub symptom: String,
    /// The kinds of violation as which it shows, such as `lost-write`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    /// The store's own errors, with `#` for each number.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<String>,
    /// The fields in which the digests of the replicas differ, such as `users[].hash`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differs: Vec<String>,
    /// `kinds` and `errors` in one list, as 0.1.6 wrote them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub messages: Vec<String>,
    /// The mildest conditions, or `unknown` if milder ones have not been tried.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub conditions: String,
    /// Kinds of fault, one of which must precede it. Only a user writes these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<String>,
    /// The point after which a sync prevents it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_sync: Option<String>,
    /// The setting of the snapshot interval, if a stall needs one of the shortest that a search draws.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_interval: Option<String>,
    /// The injection that it needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub injection: Option<NeededInjection>,
    /// The other points at which that injection causes it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub also_at: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub traffic: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub situation: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
    /// The states in which a leader has given the wrong response.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responders: Vec<Responder>,
}

/// The state of a server that led when a request arrived, and should no longer have responded to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Responder {
    /// It could not reach a majority at any time during the request.
    MinorityLeader,
    /// It had been deposed, and was receiving a snapshot.
    InstallingLeader,
    /// It had been deposed during a pause.
    ResumedLeader,
    /// It had been deposed otherwise.
    DeposedLeader,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NeededInjection {
    pub action: String,
    pub phase: String,
    pub point: String,
}

/// What a search leaves out for a known finding, besides what that needs. It has no effect on what the entry matches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Avoid {
    /// The points of each action.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub injections: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub faults: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tasks: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub traffic: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub scenarios: BTreeSet<String>,
}

impl Avoid {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// What one violation has shown, and what preceded it. A [`Cause`] is a pattern over these facts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Observation {
    pub symptom: String,
    pub kinds: Vec<String>,
    /// The errors with which servers have crashed.
    pub errors: Vec<String>,
    /// The line that follows the error of a crash, if it is forbidden too. An entry may quote either.
    pub continuation: Option<String>,
    /// Whether the servers have only logged `errors`, and have kept running.
    pub has_survived_errors: bool,
    /// Other errors that servers have logged. They need not be related.
    pub logged: Vec<String>,
    /// The fields in which the digests differ, if nothing else is wrong with the data.
    pub differs: Vec<String>,
    pub responder: Option<Responder>,
    /// The injections of the episode that has failed.
    pub injections: Vec<NeededInjection>,
    /// These four are of the last few episodes, since damage can take a while to show.
    pub faults: BTreeSet<String>,
    pub tasks: BTreeSet<String>,
    pub scenarios: BTreeSet<String>,
    pub situations: BTreeSet<String>,
    pub traffic: Vec<String>,
    /// The points after which the disks have synced for the store.
    pub supplied_syncs: Vec<String>,
    pub has_short_interval: bool,
    /// How long the load had run when it failed, without its pauses.
    pub load_ms: u64,
}

/// How often the steps of a finding have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailureRate {
    pub failed: u32,
    pub repetitions: u32,
}

impl FailureRate {
    /// No reproducer is repeated more often.
    const MAX_REPETITIONS: u32 = 1_000;

    pub fn new(failed: u32, repetitions: u32) -> Self {
        let repetitions = repetitions.max(failed);
        Self {
            failed,
            repetitions,
        }
    }

    /// Returns the probability that this many repetitions in a row pass although the bug is still there, or `None` if the steps
    /// have never failed. It is Laplace's rule of succession, which allows for a rate that rests on few repetitions.
    pub fn chance_of_passing(self, repetitions: u32) -> Option<f64> {
        let passed = f64::from(self.repetitions.saturating_sub(self.failed));
        let all = passed + f64::from(self.failed);
        let next = |more: u32| (passed + f64::from(more) + 1.0) / (all + f64::from(more) + 2.0);
        (self.failed > 0).then(|| (0..repetitions).map(next).product())
    }

    /// Returns the number of repetitions after which that probability is at most `chance`.
    pub fn repetitions_for(self, chance: f64) -> Option<u32> {
        let is_enough = |count: &u32| self.chance_of_passing(*count) <= Some(chance);
        let enough = (1..Self::MAX_REPETITIONS).find(is_enough);
        (self.failed > 0).then(|| enough.unwrap_or(Self::MAX_REPETITIONS))
    }
}

/// A time and the build of the store that was tested then.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Occasion {
    /// In UTC, in RFC 3339 format.
    pub time: String,
    pub build: String,
}

impl Occasion {
    pub fn new(time: &str, build: &str) -> Self {
        let (time, build) = (time.to_owned(), build.to_owned());
        Self { time, build }
    }
}

/// A finding that a team has accepted, or a trade-off that a store documents.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct KnownFinding {
    pub name: String,
    pub title: String,
    /// The address of its issue, or of the page that documents the trade-off.
    pub issue: String,
    /// The store that has it.
    pub system: String,
    #[serde(default)]
    pub first_seen: Occasion,
    /// When it was last accepted. A return after that time fails an exploration.
    #[serde(default)]
    pub accepted: String,
    pub matches: Cause,
    #[serde(default, skip_serializing_if = "Avoid::is_empty")]
    pub avoid: Avoid,
    /// The spec that repeats it, relative to the file that lists it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reproducer: Option<String>,
    /// How often the reproducer had failed when the finding was accepted.
    #[serde(default)]
    pub failure_rate: FailureRate,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_trade_off: bool,
}

impl KnownFinding {
    /// Returns how often its reproducer has failed, before and since it was accepted.
    pub fn total_failure_rate(&self, history: &FindingHistory) -> FailureRate {
        let (before, since) = (self.failure_rate, history.failure_rate);
        FailureRate::new(
            before.failed.saturating_add(since.failed),
            before.repetitions.saturating_add(since.repetitions),
        )
    }

    /// Returns the probability that a build with the bug would have passed all repetitions since the last failure.
    pub fn chance_of_passes(&self, history: &FindingHistory) -> Option<f64> {
        (self.total_failure_rate(history)).chance_of_passing(history.passes)
    }
}

/// What the explorations so far have seen of one finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FindingHistory {
    /// The name of its known finding, if it has one.
    pub name: Option<String>,
    /// The cause of a finding that is not known.
    pub causes: Vec<Cause>,
    pub first_seen: Occasion,
    /// The repetitions of its reproducer up to the last that failed, without those before it was accepted.
    pub failure_rate: FailureRate,
    /// The repetitions that have passed since then.
    pub passes: u32,
    /// The number of explorations since its reproducer last ran.
    pub skipped: u32,
    pub fixed: Option<Occasion>,
    pub returned: Option<Occasion>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chance_of_passing_follows_the_beta_distribution() {
        // With one failure in one repetition, it is 2 / ((n + 1) (n + 2)).
        let once = FailureRate::new(1, 1);
        assert!((once.chance_of_passing(5).unwrap() - 2.0 / 42.0).abs() < 1e-12);
        assert_eq!(once.repetitions_for(0.01), Some(13));
        assert_eq!(FailureRate::new(1, 5).repetitions_for(0.01), Some(50));
        let never = FailureRate::new(0, 9);
        assert_eq!(never.chance_of_passing(99), None);
        assert_eq!(never.repetitions_for(0.01), None);
    }
}
