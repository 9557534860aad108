//! What identifies a finding from one exploration to the next: its cause, its entry among the known findings, and its history.

use serde::{Deserialize, Serialize};

/// What a violation needs, and how it shows. It is the section `matches` of a known finding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub struct Cause {
    pub symptom: String,
    /// The kinds of message with which it has shown, without numbers and nodes.
    pub messages: Vec<String>,
    /// The mildest conditions, or `unknown` if the finding was not reduced.
    pub conditions: String,
    /// The point after which a sync prevents it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_sync: Option<String>,
    /// The setting of the snapshot interval, if a stall needs one of the shortest that a search draws.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_interval: Option<String>,
    /// The injection that it needs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub injection: Option<NeededInjection>,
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
#[non_exhaustive]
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
#[non_exhaustive]
pub struct NeededInjection {
    pub action: String,
    pub phase: String,
    pub point: String,
}

/// The most specific part of a cause. A search that leaves it out does not meet the bug.
#[derive(Clone, Copy, Debug, PartialEq)]
#[doc(hidden)]
pub enum Trigger<'a> {
    MissingSync(&'a str),
    ShortInterval(&'a str),
    Injection(&'a NeededInjection),
    /// A power loss at any moment.
    PowerLoss,
    Traffic(&'a [String]),
    Task(&'a str),
    Situation(&'a str),
    Scenario(&'a str),
    /// The load alone.
    Load,
}

impl Cause {
    #[doc(hidden)]
    pub fn trigger(&self) -> Trigger<'_> {
        let loses_power = ["lost-data", "torn-write", "ordered", "posix"];
        let candidates = [
            self.missing_sync.as_deref().map(Trigger::MissingSync),
            self.short_interval.as_deref().map(Trigger::ShortInterval),
            self.injection.as_ref().map(Trigger::Injection),
            (loses_power.contains(&&*self.conditions)).then_some(Trigger::PowerLoss),
            (!self.traffic.is_empty()).then_some(Trigger::Traffic(&self.traffic)),
            self.task.as_deref().map(Trigger::Task),
            self.situation.as_deref().map(Trigger::Situation),
            self.scenario.as_deref().map(Trigger::Scenario),
        ];
        let first = candidates.into_iter().flatten().next();
        first.unwrap_or(Trigger::Load)
    }

    /// Returns the messages with which both have shown.
    pub fn shared_messages<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        (self.messages.iter()).filter(|message| other.messages.contains(message))
    }

    /// Returns whether a leader has given the same kind of wrong response in the same state, in whichever scenario.
    #[doc(hidden)]
    pub fn has_same_responder(&self, other: &Self) -> bool {
        let mut states = self.responders.iter();
        states.any(|state| other.responders.contains(state))
            && self.shared_messages(other).next().is_some()
    }

    /// Returns whether both are one bug. Lost or damaged files can show in any way, so their messages may differ. Many bugs
    /// need the same situation, so there the messages and the responders must agree too.
    pub fn is_same(&self, other: &Self) -> bool {
        let is_alike = self.shared_messages(other).next().is_some();
        match (self.trigger(), other.trigger()) {
            (Trigger::Injection(own), Trigger::Injection(others)) => {
                own.point == others.point && self.conditions == other.conditions
                    || own == others && is_alike
            }
            (own @ (Trigger::MissingSync(_) | Trigger::PowerLoss), others) => own == others,
            (
                Trigger::Situation(_) | Trigger::Scenario(_),
                Trigger::Situation(_) | Trigger::Scenario(_),
            ) if !self.responders.is_empty() || !other.responders.is_empty() => {
                self.has_same_responder(other)
            }
            (own, others) => own == others && is_alike,
        }
    }
}

/// How often the steps of a finding have failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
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
#[non_exhaustive]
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
#[non_exhaustive]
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
#[non_exhaustive]
pub struct FindingHistory {
    /// The name of its known finding, if it has one.
    pub name: Option<String>,
    /// The causes under which it has appeared.
    pub causes: Vec<Cause>,
    pub first_seen: Occasion,
    /// The repetitions of its reproducer up to the last that failed, without those before it was accepted.
    pub failure_rate: FailureRate,
    /// The repetitions that have passed since then.
    pub passes: u32,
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

    #[test]
    fn one_bug_may_have_several_messages_and_one_message_several_bugs() {
        let cause = |message: &str, mut fields: serde_json::Value| {
            fields["messages"] = [message].into();
            serde_json::from_value::<Cause>(fields).unwrap()
        };
        let at = |point: &str, conditions: &str| {
            let injection =
                serde_json::json!({"action": conditions, "phase": "steady", "point": point});
            serde_json::json!({"conditions": conditions, "injection": injection})
        };
        let sync =
            |point: &str| serde_json::json!({"conditions": "lost-data", "missing-sync": point});
        let tail = || serde_json::json!({"situation": "longer-tail"});
        let by = |scenario: &str, state: &str| serde_json::json!({"situation": scenario, "responders": [state]});
        for (one, other, has_same_message, expected) in [
            (
                by("a", "resumed-leader"),
                by("b", "resumed-leader"),
                true,
                true,
            ),
            (
                by("a", "resumed-leader"),
                by("b", "resumed-leader"),
                false,
                false,
            ),
            (
                by("a", "resumed-leader"),
                by("a", "minority-leader"),
                true,
                false,
            ),
            (by("longer-tail", "resumed-leader"), tail(), true, false),
            (sync("log"), sync("log"), false, true),
            (sync("log"), sync("term"), true, false),
            (at("a", "kill"), at("a", "kill"), false, true),
            (at("a", "kill"), at("b", "kill"), true, false),
            (at("a", "kill"), at("a", "io-error"), true, false),
            (tail(), tail(), true, true),
            (tail(), tail(), false, false),
            (tail(), at("a", "kill"), true, false),
        ] {
            let message = if has_same_message { "lost" } else { "stale" };
            let (one, other) = (cause("lost", one), cause(message, other));
            assert_eq!(one.is_same(&other), expected, "{one:?} {other:?}");
        }
    }
}
