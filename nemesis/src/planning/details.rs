//! The fault parameters that only a schedule can set: the condition that triggers a fault, and its intensity.

use crate::{Target, When};
use serde_json::Value;
use std::collections::BTreeMap;
use testbed::NodeId;

/// The optional fields of a [`PlannedFault`](crate::PlannedFault).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The condition that the fault waits for.
    pub when: Option<When>,
    /// The node that the schedule expects to be the leader. If another node leads, the two swap names from this fault
    /// on.
    pub led_by: Option<NodeId>,
    /// For link faults: restricts the fault to links between the target and these nodes. For `transfer`: the new
    /// leader.
    pub peers: Option<Target>,
    /// For `corrupt`: a pattern that the end of a file's path must match.
    pub files: Option<String>,
    /// For `corrupt`: the number of bits to flip on each disk.
    pub bits: Option<u64>,
    /// For `disk-slow`: the delay added to each read and sync.
    pub delay_ms: Option<u64>,
    /// For a `power-loss` with torn writes: the sector size in bytes.
    pub piece: Option<u64>,
    /// For `maintenance`: the name of the task in the system's description.
    pub task: Option<String>,

    /// Unknown fields, for which a plan is refused.
    pub unknown: BTreeMap<String, Value>,
}
