//! What a search must leave out so that it does not meet a bug again.

use super::{MergedFinding, has_effect_of};
use crate::records::known::{Avoid, Cause, KnownFinding, NeededInjection};
use itertools::Itertools;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Trigger<'a> {
    MissingSync(&'a str),
    ShortInterval(&'a str),
    Injection {
        action: &'a str,
        point: &'a str,
    },
    /// The same, except in the steady phase.
    InjectionInRecovery {
        action: &'a str,
        point: &'a str,
    },
    Task(&'a str),
    Traffic(&'a str),
    /// A kind of fault, at any moment.
    Fault(&'a str),
    Situation(&'a str),
    Scenario(&'a str),
}

impl fmt::Display for Trigger<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingSync(point) => write!(f, "no sync `{point}`"),
            Self::ShortInterval(name) => write!(f, "a very low `{name}`"),
            Self::Injection { action, point } => write!(f, "{action} at `{point}`"),
            Self::InjectionInRecovery { action, point } => {
                write!(f, "{action} at `{point}` during a recovery")
            }
            Self::Task(name) => write!(f, "the task `{name}`"),
            Self::Traffic(name) => write!(f, "the traffic `{name}`"),
            Self::Fault(kind) => write!(f, "{kind} at any moment"),
            Self::Situation(name) => write!(f, "the situation `{name}`"),
            Self::Scenario(name) => write!(f, "the scenario `{name}`"),
        }
    }
}

impl Cause {
    /// Returns the triggers of its most specific need, whose absence hides the fewest other bugs.
    #[doc(hidden)]
    pub fn triggers(&self) -> Vec<Trigger<'_>> {
        let mut injections = Vec::new();
        if let Some(NeededInjection {
            action,
            phase,
            point,
        }) = &self.injection
        {
            injections.push(Trigger::Injection { action, point });
            injections.extend(self.also_at.iter().map(|point| match phase.as_str() {
                "recovery" => Trigger::InjectionInRecovery { action, point },
                _ => Trigger::Injection { action, point },
            }));
        }
        let faults = self
            .faults
            .iter()
            .map(String::as_str)
            .chain(self.needed_power_loss());
        let needs = [
            Vec::from_iter(self.missing_sync.as_deref().map(Trigger::MissingSync)),
            Vec::from_iter(self.short_interval.as_deref().map(Trigger::ShortInterval)),
            injections,
            Vec::from_iter(self.task.as_deref().map(Trigger::Task)),
            self.traffic
                .iter()
                .map(|name| Trigger::Traffic(name))
                .collect(),
            faults.map(Trigger::Fault).collect(),
            Vec::from_iter(self.situation.as_deref().map(Trigger::Situation)),
            Vec::from_iter(self.scenario.as_deref().map(Trigger::Scenario)),
        ];
        needs
            .into_iter()
            .find(|triggers| !triggers.is_empty())
            .unwrap_or_default()
    }

    /// Returns whether an injection is the one that it needs. The points that adjoin one of a recovery are often those of any
    /// write to the log, so they do not count in the steady phase.
    #[doc(hidden)]
    pub fn needs_injection(&self, action: &str, phase: &str, point: &str) -> bool {
        let Some(needed) = &self.injection else {
            return false;
        };
        let is_other_code = needed.phase == "recovery" && phase == "steady";
        let is_adjacent = !is_other_code && self.also_at.iter().any(|other| other == point);
        (point == needed.point || is_adjacent) && has_effect_of(action, &needed.action)
    }

    pub(super) fn needed_power_loss(&self) -> Option<&'static str> {
        match self.conditions.as_str() {
            "lost-data" | "ordered" | "posix" => Some("power-loss"),
            "torn-write" => Some("torn-write"),
            _ => None,
        }
    }
}

impl Avoid {
    pub fn triggers(&self) -> Vec<Trigger<'_>> {
        let mut triggers = Vec::new();
        for (action, points) in &self.injections {
            triggers.extend(
                points
                    .iter()
                    .map(|point| Trigger::Injection { action, point }),
            );
        }
        triggers.extend(self.faults.iter().map(|name| Trigger::Fault(name)));
        triggers.extend(self.tasks.iter().map(|name| Trigger::Task(name)));
        triggers.extend(self.traffic.iter().map(|name| Trigger::Traffic(name)));
        triggers.extend(self.scenarios.iter().map(|name| Trigger::Scenario(name)));
        triggers
    }

    /// Adds the triggers of a cause.
    pub fn add(&mut self, cause: &Cause) {
        for trigger in cause.triggers() {
            let (list, name) = match trigger {
                Trigger::Injection { action, point }
                | Trigger::InjectionInRecovery { action, point } => (
                    self.injections.entry(action.into()).or_default(),
                    Some(point),
                ),
                Trigger::Fault(name) => (&mut self.faults, Some(name)),
                Trigger::Task(name) => (&mut self.tasks, Some(name)),
                Trigger::Traffic(name) => (&mut self.traffic, Some(name)),
                Trigger::Situation(_) | Trigger::Scenario(_) => {
                    (&mut self.scenarios, cause.scenario.as_deref())
                }
                // An identity keeps these.
                Trigger::MissingSync(_) | Trigger::ShortInterval(_) => continue,
            };
            list.extend(name.map(String::from));
        }
    }
}

impl KnownFinding {
    #[doc(hidden)]
    pub fn triggers(&self) -> Vec<Trigger<'_>> {
        let mut needed = self.matches.triggers();
        // An error is recognized wherever it appears, so its conditions need not be given up as a whole.
        if self.matches.is_identified_by_error() && self.matches.faults.is_empty() {
            needed.retain(|trigger| !matches!(trigger, Trigger::Fault(_)));
        }
        needed
            .into_iter()
            .chain(self.avoid.triggers())
            .unique()
            .collect()
    }
}

impl MergedFinding {
    /// Returns its entry for a file of known findings, without the names and dates.
    #[doc(hidden)]
    pub fn entry(&self) -> KnownFinding {
        let mut entry = KnownFinding {
            matches: self.finding.identity(),
            ..KnownFinding::default()
        };
        if entry.triggers().is_empty() {
            for cause in self.finding.cause.iter().chain(&self.other_causes) {
                entry.avoid.add(cause);
            }
        }
        entry
    }
}
