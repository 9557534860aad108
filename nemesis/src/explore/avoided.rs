//! The triggers of known bugs, which a round leaves out so that it can find others.

use super::{Action, Phase};
use crate::FaultKind;
use crate::scenario::Scenario;
use testbed::disk::Point;

/// What a round leaves out, because it would only meet a known bug.
#[derive(Clone, Debug, Default)]
pub struct Avoided {
    /// The points after which the disks sync for the store.
    pub syncs: Vec<Point>,
    pub injections: Vec<(Action, Point)>,
    /// These are still made in the steady phase, in which other code passes the same points.
    pub injections_in_recovery: Vec<(Action, Point)>,
    pub torn_writes: bool,
    pub kinds: Vec<FaultKind>,
    pub tasks: Vec<String>,
    pub scenarios: Vec<String>,
    /// The scenarios that lead to these are left out too.
    pub situations: Vec<String>,
}

impl Avoided {
    pub(crate) fn has_injection(&self, action: Action, phase: Phase, point: &Point) -> bool {
        let is_in = |injections: &[(Action, Point)]| {
            injections
                .iter()
                .any(|(other, at)| *other == action && at == point)
        };
        is_in(&self.injections) || phase != Phase::Steady && is_in(&self.injections_in_recovery)
    }

    pub(crate) fn synced_writes(&self) -> impl Iterator<Item = &Point> {
        self.syncs
            .iter()
            .filter(|point| point.operation() == "write")
    }

    pub(crate) fn has(&self, scenario: &Scenario) -> bool {
        let leads_there = |name: &String| scenario.situations().contains(&name.as_str());
        self.scenarios.iter().any(|name| name == scenario.name())
            || self.situations.iter().any(leads_there)
    }
}
