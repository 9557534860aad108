//! What a store states about itself: its guarantees, its limits and the anomalies that it documents.

use crate::System;
use schemars::JsonSchema;
use serde::Deserialize;
use std::time::Duration;

pub use checker::history::promises::{Durability, Interval, Unit};

/// Systems that make statements about their behaviour. These depend on the current settings.
pub trait Contract: Send + Sync {
    fn guarantees(&self) -> Guarantees;
    fn promises(&self) -> Promises;
    /// Returns `None` if the store does not state it.
    fn failure_detection(&self) -> Option<FailureDetection>;
    fn trade_offs(&self) -> Vec<TradeOff>;
}

/// What the settings of a system guarantee. A field is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Guarantees {
    pub interval: Option<Interval>,
    pub durability: Option<Durability>,
    /// Whether killing a server loses its unsynced writes, as a power loss would.
    pub kill_loses_unsynced: bool,
}

/// The limits and the topology that a store states. Only a limit that is stated can be violated.
#[derive(Clone, Copy, Debug, Default)]
pub struct Promises {
    pub max_value_bytes: Option<u64>,
    /// Maximum time from SIGTERM to the server's exit.
    pub shutdown: Option<Duration>,
    /// Maximum time until a healthy, connected majority serves writes.
    pub failover: Option<Duration>,
    /// Whether a write is acknowledged only while a majority of the members runs.
    pub needs_majority: bool,
    /// Whether only some of the servers hold the data.
    pub is_partial: bool,
    /// In that case, the number of servers that must hold them.
    pub min_replicas: usize,
    /// Whether a new member runs without a vote until it is promoted.
    pub has_learners: bool,
    /// Whether one server alone is a supported deployment too.
    pub runs_alone: bool,
    /// Whether a watch may begin in the future.
    pub watches_future: bool,
    /// Whether a watch can request progress notifications.
    pub notifies_progress: bool,
}

/// How the servers notice that their leader has gone silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureDetection {
    /// The silence after which they may replace it.
    pub timeout: Duration,
    /// Which settings determine that, in the store's own terms.
    pub about: String,
    /// How long a leader that was replaced needs after its return to become a follower with the new data.
    pub demotion: Duration,
}

/// The anomaly that a trade-off permits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PermittedAnomaly {
    /// A read returns a value that has been overwritten.
    #[default]
    StaleRead,
    /// A leader that is replaced may go on serving, and what it has acknowledged may be lost.
    FailoverLoss,
}

/// An anomaly that a store documents.
#[derive(Clone, Debug, Default)]
pub struct TradeOff {
    pub name: String,
    pub about: String,
    pub source: String,
    pub anomaly: PermittedAnomaly,
    /// The kinds of fault during which it may happen, and for how long afterwards.
    pub during: Vec<String>,
    pub afterwards: Duration,
    /// Whether the fault must have hit the leader.
    pub needs_leader: bool,
}

/// A system without a [`Contract`] promises nothing, and permits no anomaly.
impl dyn System + '_ {
    pub fn guarantees(&self) -> Guarantees {
        self.contract()
            .map(Contract::guarantees)
            .unwrap_or_default()
    }

    pub fn promises(&self) -> Promises {
        self.contract().map(Contract::promises).unwrap_or_default()
    }

    pub fn failure_detection(&self) -> Option<FailureDetection> {
        self.contract()?.failure_detection()
    }

    pub fn trade_offs(&self) -> Vec<TradeOff> {
        self.contract()
            .map(Contract::trade_offs)
            .unwrap_or_default()
    }
}
