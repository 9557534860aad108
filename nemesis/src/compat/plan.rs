//! The released predecessor of [`FaultPlan`]. Each method converts it and calls the successor.

use super::fault::convert;
use crate::links::Shape;
use crate::schedule::Schedule;
use crate::{FaultPlan, Kind, PlannedFault, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;
use systems::System;
use testbed::NodeId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "FaultPlan", into = "FaultPlan")]
pub struct Plan {
    pub seed: u64,
    pub nodes: usize,
    pub duration_ms: u64,
    pub faults: Vec<PlannedFault>,
    pub left_out: Vec<Shape>,
}

impl From<FaultPlan> for Plan {
    fn from(plan: FaultPlan) -> Self {
        Self {
            seed: plan.seed,
            nodes: plan.nodes,
            duration_ms: plan.duration_ms,
            faults: convert(&plan.faults),
            left_out: plan.left_out,
        }
    }
}

impl From<Plan> for FaultPlan {
    fn from(plan: Plan) -> Self {
        Self {
            seed: plan.seed,
            nodes: plan.nodes,
            duration_ms: plan.duration_ms,
            faults: convert(&plan.faults),
            left_out: plan.left_out,
        }
    }
}

impl Plan {
    pub(super) fn current(&self) -> FaultPlan {
        self.clone().into()
    }

    fn update<T>(&mut self, change: impl FnOnce(&mut FaultPlan) -> T) -> T {
        let mut plan = self.current();
        let result = change(&mut plan);
        *self = plan.into();
        result
    }

    pub fn quiet(seed: u64, nodes: usize, duration: Duration) -> Self {
        FaultPlan::quiet(seed, nodes, duration).into()
    }

    pub fn from_faults(
        seed: u64,
        nodes: usize,
        duration: Duration,
        faults: &[PlannedFault],
    ) -> Self {
        FaultPlan::from_faults(seed, nodes, duration, &convert(faults)).into()
    }

    #[deprecated(note = "use `from_faults`")]
    pub fn of(seed: u64, nodes: usize, duration: Duration, faults: &[PlannedFault]) -> Self {
        Self::from_faults(seed, nodes, duration, faults)
    }

    pub fn kinds(&self) -> BTreeSet<Kind> {
        self.current().kinds()
    }

    pub fn paces_itself(&self) -> bool {
        self.current().paces_itself()
    }

    pub fn count(&self, kind: Kind) -> usize {
        self.current().count(kind)
    }

    pub fn late_node(&self) -> Option<NodeId> {
        self.current().late_node()
    }

    pub fn downgrades(&self) -> bool {
        self.current().downgrades()
    }

    pub fn check(&self) -> Result<()> {
        self.current().check()
    }

    pub fn adapt(&mut self, system: &dyn System) {
        self.update(|plan| plan.adapt(system));
    }

    pub fn normalize(&mut self) -> Vec<String> {
        self.update(FaultPlan::normalize)
    }

    pub fn one_by_one(&mut self) -> Vec<String> {
        self.update(FaultPlan::one_by_one)
    }

    pub fn overlap(&mut self, max_active: usize) {
        self.update(|plan| plan.overlap(max_active));
    }

    pub fn upgrade_once(&mut self) {
        self.update(FaultPlan::upgrade_once);
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.current().fmt(f)
    }
}

impl Schedule {
    #[deprecated(note = "use `generate`")]
    pub fn plan(&self, seed: u64) -> Result<Plan> {
        self.generate(seed).map(Plan::from)
    }
}
