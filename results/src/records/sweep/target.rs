//! Recovery targets, and the durations that they apply to.

use super::record::{Recovered, Scenario, WaitTime};
use serde::{Deserialize, Serialize};

/// The recovery time objective and the recovery point objective.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Target {
    /// The time within which 95 % of the recoveries of every scenario must finish.
    pub rto_ms: Option<f64>,
    /// Maximum loss, in seconds of writes; 0 allows no lost write.
    pub rpo_s: Option<f64>,
}

impl Target {
    pub fn is_given(&self) -> bool {
        self.rto_ms.is_some() || self.rpo_s.is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.is_given()
    }

    /// Returns these targets, with those of `earlier` where they have none.
    pub fn or(self, earlier: Self) -> Self {
        Self {
            rto_ms: self.rto_ms.or(earlier.rto_ms),
            rpo_s: self.rpo_s.or(earlier.rpo_s),
        }
    }
}

/// One of the two durations of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Measure {
    /// Until clients were served again.
    Service,
    /// Until the servers had caught up.
    Restart,
}

impl Measure {
    pub const ALL: [Measure; 2] = [Measure::Service, Measure::Restart];

    pub fn name(self) -> &'static str {
        match self {
            Measure::Service => "service",
            Measure::Restart => "restart",
        }
    }

    /// Returns whether the measure is meaningful for a scenario. If all servers are hit, there is nothing to catch up
    /// with until a leader exists, so only service applies.
    pub fn applies_to(self, scenario: Scenario) -> bool {
        match self {
            Measure::Service => scenario.takes_service(),
            Measure::Restart => scenario != Scenario::Control && !scenario.hits_all(),
        }
    }

    pub fn value_in(self, recovered: &Recovered) -> Option<WaitTime> {
        match self {
            Measure::Service => recovered.service,
            Measure::Restart => recovered.restart,
        }
    }
}
