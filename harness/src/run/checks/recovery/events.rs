//! `recovery.jsonl`: the recovery monitor's findings during a run, one event per line.

use results::RunDir;
use results::lines::{Lines, read_lines};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub const FILE: &str = "recovery.jsonl";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Nanoseconds since the start of the run, like all times here.
    pub time: u64,
    #[serde(flatten)]
    pub kind: EventKind,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum EventKind {
    /// A server is ready and has caught up.
    Recovered {
        node: String,
    },
    /// A server stopped working at a disk fault without exiting, and was restarted.
    Restarted {
        node: String,
    },
    /// A server has crashed while it was being stopped.
    Crashed(Finding),
    /// A server is certain not to recover.
    Failed(Finding),
    /// A server had not recovered by the timeout, but was not proved to be stuck.
    Undecided(Finding),
    /// A server whose data were corrupted on purpose had not recovered.
    Exempt(Finding),
    /// The copies of these servers agreed under load.
    ReplicasAgreed {
        nodes: Vec<String>,
        keys: usize,
    },
    ReplicaDiverged(Finding),
    /// The digests of an idle cluster agreed, differed, or could not be compared.
    DigestsAgreed {
        /// Whether each part had a value on any server.
        #[serde(default)]
        parts: BTreeMap<String, bool>,
    },
    DigestDiffered(Finding),
    /// The first field that differed in each part of those digests, such as `users[].hash`.
    DigestFields {
        fields: Vec<String>,
    },
    DigestsUnknown {
        error: String,
    },
    StatusViolated(Finding),
    /// The store's own integrity check has passed on a server, has reported damage, or has given no result.
    IntegrityPassed {
        node: String,
    },
    IntegrityFailed(Finding),
    IntegrityUnknown {
        node: String,
        error: String,
    },
    /// Monitoring of the last recovery has finished. `invariants` is false if the status reports allowed no invariant
    /// to be checked.
    Finished {
        invariants: bool,
    },
    /// An event of a later release.
    #[serde(other)]
    Other,
}

/// A problem with one server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    pub node: String,
    /// A stable name, such as `crash-loop` or `two-leaders`.
    pub symptom: String,
    /// A clause that follows the node's name: `exits at every start`.
    pub description: String,
    /// The server's own error, where its exit or its response has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// When the server was last seen in a good state, and first seen in a bad one.
    pub last_good: u64,
    pub first_bad: u64,
}

/// Opens the file of a run for appending.
pub fn create(directory: &RunDir) -> Result<Lines<Event>, results::Error> {
    Lines::open(directory.path().join(FILE))
}

/// Returns the events of a run. Runs of earlier releases have none.
pub fn read(directory: &RunDir) -> Result<Vec<Event>, results::Error> {
    Ok(read_lines(&directory.path().join(FILE))?.items)
}
