//! The story of a finding: what each server did during the faults that led to a violation.
//!
//! [`Story::new`] derives it from the records of a run. It is stored with the finding, so that the report of an
//! exploration can draw it without opening the run. Times are milliseconds since the start of the run.

use serde::{Deserialize, Serialize};

/// The servers, the faults and the violation in one interval of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Story {
    pub from_ms: f64,
    pub to_ms: f64,
    pub lanes: Vec<ServerLane>,
    /// The faults that took effect, in the order of their numbers.
    pub faults: Vec<StoryFault>,
    /// `None` if no verdict gives a time. The time may be outside the interval.
    pub violation: Option<Violation>,
}

/// The states of one server over time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerLane {
    pub node: String,
    /// Disjoint spans in chronological order. Between them, the server was running and not known to lead.
    pub spans: Vec<StateSpan>,
    /// The times at which the server exited unexpectedly.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exits_ms: Vec<f64>,
}

/// An interval in which a server stayed in one state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StateSpan {
    pub state: ServerState,
    /// The term of a leader, if the store reports terms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    pub from_ms: f64,
    pub to_ms: f64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServerState {
    /// The server reported that it leads. Several servers can do so at the same time.
    Leader,
    Down,
    Paused,
    /// The server did not respond to status requests, although no fault had stopped it.
    Unresponsive,
    /// A server that runs and does not lead, or a state of a later release.
    #[default]
    #[serde(other)]
    Running,
}

/// A fault, from its start until its healing began.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoryFault {
    /// Its number in the run.
    pub number: u32,
    /// The kind and the variant, such as `partition halves`.
    pub title: String,
    pub effect: FaultEffect,
    pub targets: Vec<String>,
    /// The directed links that it affected, as sender and receiver.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<(String, String)>,
    pub from_ms: f64,
    /// `None` if it was never healed.
    pub to_ms: Option<f64>,
    /// The crash point at which it hit, and the server that had reached that point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reached_by: Option<String>,
}

/// What a fault does to its targets or links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultEffect {
    Crash,
    Pause,
    CutLinks,
    /// Packets are queued, and delivered when the fault is healed.
    HeldLinks,
    /// Requests are queued, and delivered when the fault is healed.
    HeldRequests,
    /// Packets are delayed, lost or duplicated.
    SlowLinks,
    #[default]
    #[serde(other)]
    Other,
}

/// The moment that best shows a violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Violation {
    pub kind: ViolationKind,
    /// The server that acknowledged the write, returned the result or was in a bad state, if there is one.
    pub node: Option<String>,
    pub time_ms: f64,
    /// The operation or the observation, such as `append 17 to key 3`.
    pub description: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ViolationKind {
    /// The first acknowledged write that was lost, at the time of its acknowledgement.
    LostWrite,
    /// A read of an outdated value, at the time of its response.
    StaleRead,
    #[default]
    #[serde(other)]
    Other,
}
