//! The limits that a store states in its description, and that a fault or a scenario can see it exceed.

use testbed::NodeId;

/// A limit that the store states, and has not kept.
#[derive(Clone, Debug)]
pub struct Breach {
    pub kind: BreachKind,
    pub node: NodeId,
    /// A clause that follows the node's name: `did not exit within 5s of SIGTERM`.
    pub description: String,
    /// When the time began to count, in nanoseconds since the start of the run.
    pub since: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BreachKind {
    CrashAtStop,
    SlowShutdown,
    StuckTask,
    NoFailover,
    MinorityWrite,
}
