//! A fault as a plan holds it: what to inject, and what the runner does around the injection.
//!
//! A [`Nemesis`](crate::Nemesis) sees only the [`PlannedFault`]. Waiting for a crash point and writing filler are the work of
//! the runner. `written` has the serialized form, in which all fields are side by side.

mod validation;
pub(crate) mod written;

use crate::lag::FillerAmount;
use crate::{Details, Kind, PlannedFault, Target, When};
use serde::{Deserialize, Serialize};
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use testbed::disk::Point;
use written::WrittenFault;

pub(crate) use validation::outside;

/// How long a measurement waits for a failover. It is twice the default of Redis Sentinel, the slowest that is common.
const FAILOVER_WITHIN_MS: u64 = 60_000;

/// An entry of a [`FaultPlan`](crate::FaultPlan). It dereferences to the fault that is injected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WrittenFault", into = "WrittenFault")]
pub struct ScheduledFault {
    pub(crate) fault: PlannedFault,
    pub trigger: FileTrigger,
    /// The amount that is written to the other servers before the fault is healed.
    pub(crate) filler: Option<FillerAmount>,
    /// If set, a fault that removes the leader lasts until another server has acknowledged a write, for at most this long.
    pub(crate) failover_within_ms: Option<u64>,
}

/// The fields of `when` that make a fault wait for a crash point. They are set only if [`Details::when`] is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileTrigger {
    /// The name of the crash point.
    pub file: Option<String>,
    /// The nodes on which the point is armed, if they are not the fault's target.
    pub on: Option<Target>,
    /// How often a node passes the point before the fault is injected there.
    pub skip: Option<u64>,
    /// How the request at the point fails. It is written beside `when`.
    pub(crate) response: Option<bucket::RequestFault>,
}

impl ScheduledFault {
    /// Returns a fault without a number, which starts at once and waits for nothing.
    pub fn new(kind: Kind, target: Target, duration_ms: u64) -> Self {
        let fault = PlannedFault {
            number: 0,
            kind,
            variant: None,
            target,
            start_ms: 0,
            duration_ms,
            pause_ms: 0,
            steady_within_ms: None,
            settings: Default::default(),
            details: Details::default(),
        };
        Self {
            fault,
            trigger: FileTrigger::default(),
            filler: None,
            failover_within_ms: None,
        }
    }

    /// Returns the fault with a change applied.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Makes a fault that removes the leader last until another server has taken over. Otherwise a measurement would time
    /// the return of the old leader. Other faults are unchanged.
    #[must_use]
    pub fn until_failover(mut self) -> Self {
        let is_at_leader =
            matches!(self.kind, Kind::Kill | Kind::Pause) && self.target == Target::Leader;
        if is_at_leader || self.kind == Kind::Partition {
            self.failover_within_ms = Some(FAILOVER_WITHIN_MS);
        }
        self
    }

    /// Returns how long the fault may wait for a failover.
    pub fn failover_timeout(&self) -> Option<Duration> {
        self.failover_within_ms.map(Duration::from_millis)
    }

    /// Makes the fault wait until one of the nodes `on` reaches the point. The fault is skipped if none does in time.
    pub(crate) fn wait_for(&mut self, point: &Point, on: &Target, within: Duration) {
        self.details.when = Some(When {
            within_ms: Some(within.as_millis() as u64),
            optional: true,
            ..When::default()
        });
        self.trigger.file = Some(point.to_string());
        self.trigger.on = Some(on.clone());
    }
}

impl From<PlannedFault> for ScheduledFault {
    fn from(fault: PlannedFault) -> Self {
        Self {
            fault,
            trigger: FileTrigger::default(),
            filler: None,
            failover_within_ms: None,
        }
    }
}

impl Deref for ScheduledFault {
    type Target = PlannedFault;

    fn deref(&self) -> &PlannedFault {
        &self.fault
    }
}

impl DerefMut for ScheduledFault {
    fn deref_mut(&mut self) -> &mut PlannedFault {
        &mut self.fault
    }
}
