//! The evidence of a verdict: where its violation shows, and how much the check has seen.

use crate::stats::Outcomes;
use crate::transactions;
use crate::{Key, Value};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What shows a violation. A check fills the fields that apply to it, and leaves the others empty.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Witness {
    /// The object that violates its model.
    pub key: Option<Key>,
    /// The indices of the events of the operations involved.
    pub operations: Vec<u64>,
    /// The operation that a search for a linearization could not order.
    pub culprit: Option<Culprit>,
    /// The anomalies of transactions, the most severe first.
    pub anomalies: Vec<transactions::AnomalyWitness>,
    /// The first appends that were lost, in the order of their acknowledgements.
    pub lost_appends: Vec<LostAppend>,
    /// The unexpected exits of servers, in chronological order.
    pub crashes: Vec<Crash>,
    pub outages: Vec<Outage>,
    /// The first forbidden lines of the servers' logs, by the category of their pattern.
    pub log_matches: BTreeMap<String, Vec<LogMatch>>,
    /// The servers that did not recover, the worst first.
    pub failed_recoveries: Vec<FailedRecovery>,
    /// The name of the invariant that a server's status violates, such as `two-leaders`.
    pub symptom: Option<String>,
    /// The fields in which the digests of the replicas differ.
    pub differing_fields: Vec<String>,
    /// When the wrong backup began and finished, in nanoseconds since the start of the run.
    pub backup_began_at: Option<u64>,
    pub backup_finished_at: Option<u64>,
}

/// The statistics that decisions depend on. Each is `None` if the check does not count it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counts {
    /// Number of writes or messages that were acknowledged, and of those that were lost.
    pub acknowledged: Option<u64>,
    pub lost: Option<u64>,
    /// Number of lists in a ledger, and of those that have no final read.
    pub lists: Option<u64>,
    pub unread_lists: Option<u64>,
    /// Number of server processes that were monitored.
    pub servers: Option<u64>,
    /// Number of requests that tested availability.
    pub attempts: Option<u64>,
    /// The outcomes of each kind of operation, by its name.
    pub outcomes: Option<BTreeMap<String, Outcomes>>,
}

/// An operation that cannot be linearized.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Culprit {
    pub process: u64,
    /// The name of the operation, such as `read`.
    pub f: String,
    /// A clause that describes the operation and its result.
    pub text: String,
    pub invoked_ms: f64,
    pub completed_ms: Option<f64>,
    /// Index of the completion event.
    pub index: Option<u64>,
}

/// An acknowledged append that was lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LostAppend {
    pub process: u64,
    pub key: Key,
    pub value: Value,
    pub acknowledged_ms: f64,
    /// Index of the acknowledging event.
    pub index: u64,
}

/// The exit of a server that no fault explains.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Crash {
    pub node: String,
    /// When the exit was detected, since the start of the run.
    pub time_ms: f64,
    /// The exit status and the last log lines.
    pub cause: String,
    /// The server's own error, without our words around it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An outage that no fault excuses, from its first attempt to its last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    pub from_ms: f64,
    pub to_ms: f64,
    pub attempts: u64,
}

/// A line of a server's log that matches a forbidden pattern.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LogMatch {
    pub node: String,
    /// The path of the log within the run's directory.
    pub file: String,
    /// The number of the line, from 1.
    pub line: u64,
    pub text: String,
    /// Whether this is the line that the verdict's reason quotes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_quoted: bool,
}

/// A server that did not recover after a fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FailedRecovery {
    pub node: String,
    /// The name of the failure, such as `crash-loop`.
    pub symptom: String,
    /// The error that the server logged.
    pub error: Option<String>,
}

impl Crash {
    /// Returns its time in nanoseconds.
    pub fn time(&self) -> u64 {
        (self.time_ms * 1e6) as u64
    }
}

impl Outage {
    /// Returns its beginning in nanoseconds.
    pub fn began_at(&self) -> u64 {
        (self.from_ms * 1e6) as u64
    }
}
