//! What a search must leave out so that it does not meet a bug again.

use super::has_effect_of;
use crate::records::known::{Avoid, Cause, KnownFinding, NeededInjection};
use itertools::Itertools;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Trigger<'a> {
    MissingSync(&'a str),
    ShortInterval(&'a str),
    Injection {
        action: &'a str,
        point: &'a str,
        /// Whether the point counts in the steady phase too. See [`Cause::needs_injection`].
        in_steady: bool,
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
            Self::Injection {
                action,
                point,
                in_steady,
            } => {
                let when = if *in_steady { "" } else { " during a recovery" };
                write!(f, "{action} at `{point}`{when}")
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
    /// The situation of a round for which the search has reduced the cluster to one server.
    pub const SINGLE_NODE: &str = "single-node";

    /// Returns whether it needs a round with a single server.
    pub(crate) fn is_of_single_node(&self) -> bool {
        self.situation.as_deref() == Some(Self::SINGLE_NODE)
    }

    fn injections(&self) -> Vec<Trigger<'_>> {
        let mut injections = Vec::new();
        if let Some(NeededInjection {
            action,
            phase,
            point,
        }) = &self.injection
        {
            let injection = |point, in_steady| Trigger::Injection {
                action,
                point,
                in_steady,
            };
            injections.push(injection(point, true));
            let adjacent = self.also_at.iter();
            injections.extend(adjacent.map(|point| injection(point, phase != "recovery")));
        }
        injections
    }

    /// Returns the triggers of its most specific need, whose absence hides the fewest other bugs.
    pub fn triggers(&self) -> Vec<Trigger<'_>> {
        let faults = self
            .faults
            .iter()
            .map(String::as_str)
            .chain(self.needed_power_loss());
        // Leaving out one scenario hides less than leaving out all rounds with a single server.
        let situation = if self.is_of_single_node() && self.scenario.is_some() {
            None
        } else {
            self.situation.as_deref()
        };
        let needs = [
            Vec::from_iter(self.missing_sync.as_deref().map(Trigger::MissingSync)),
            Vec::from_iter(self.short_interval.as_deref().map(Trigger::ShortInterval)),
            self.injections(),
            Vec::from_iter(self.task.as_deref().map(Trigger::Task)),
            self.traffic
                .iter()
                .map(|name| Trigger::Traffic(name))
                .collect(),
            faults.map(Trigger::Fault).collect(),
            Vec::from_iter(situation.map(Trigger::Situation)),
            Vec::from_iter(self.scenario.as_deref().map(Trigger::Scenario)),
        ];
        needs
            .into_iter()
            .find(|triggers| !triggers.is_empty())
            .unwrap_or_default()
    }

    /// Returns whether an injection is the one that it needs. The points that adjoin one of a recovery are often those of any
    /// write to the log, so they do not count in the steady phase.
    pub fn needs_injection(&self, action: &str, phase: &str, point: &str) -> bool {
        self.injections().into_iter().any(|trigger| {
            matches!(trigger, Trigger::Injection { action: needed, point: at, in_steady }
                if at == point && has_effect_of(action, needed) && (in_steady || phase != "steady"))
        })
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
            triggers.extend(points.iter().map(|point| Trigger::Injection {
                action,
                point,
                in_steady: true,
            }));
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
                Trigger::Injection { action, point, .. } => (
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
    pub fn triggers(&self) -> Vec<Trigger<'_>> {
        let mut needed = self.matches.triggers();
        // It is recognized wherever it appears, so its conditions need not be given up as a whole.
        if self.matches.is_identified_by_signs() && self.matches.faults.is_empty() {
            needed.retain(|trigger| !matches!(trigger, Trigger::Fault(_)));
        }
        needed
            .into_iter()
            .chain(self.avoid.triggers())
            .unique()
            .collect()
    }
}
