//! The request and response types of the HTTP API. `docs/strata/api.md` is the full reference.
//!
//! - `POST /v1/kv` takes a [`Request`]. It responds with status 200 and an [`ApiResponse`], or with an [`ApiError`] and
//!   status 409 (`cas-mismatch`, `condition-failed`, `not-a-number`, `several-shards`), 400 (`bad-request`), 413
//!   (`too-large`, see [`limits`]), 503 (definite: `no-leader`, `not-ready`, `overloaded`) or 504 (indefinite:
//!   `timeout`).
//! - `POST /v1/txn` takes a transaction, `POST /v1/scan` takes a scan, and `POST /v1/session` opens a session.
//! - `POST /admin/members` takes a [`MembersRequest`] and `POST /admin/transfer` a [`TransferRequest`]. Only the leader
//!   accepts them. They respond with status 200 and the index of the change's last entry once it is committed, or with
//!   an [`ApiError`] (`docs/strata/membership.md` lists the codes).
//! - `POST /admin/snapshot` takes a global snapshot of a cluster with several shards, and responds with
//!   [`SnapshotTaken`].
//! - `GET /status` returns a [`Status`], and `GET /metrics` the Prometheus text format.

pub mod limits;
mod request;

pub use request::{
    ClientId, Condition, KvOp, OpName, Request, RequestError, Scan, Session, Step, Transaction,
};

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiResponse {
    /// The value for `get` (null if the key is absent), the sum for `add`, and null otherwise.
    pub value: Option<String>,
    /// The log index at which the operation took effect, or the read was served.
    pub index: u64,
    /// For `txn`, the result of each step: the value for `get`, the sum for `add`, and null otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<Option<String>>>,
    /// For `scan`: keys with their values, in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<Vec<Entry>>,
    /// For `scan`: the first key that did not fit. Scan from it to continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// For `register`: the ID of the new session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registered: Option<u64>,
    /// The newest global snapshot that this response may reflect. It is sent as a header.
    #[serde(skip)]
    pub snapshot: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub key: String,
    pub value: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiError {
    /// A stable error code in kebab-case.
    pub code: String,
    /// True if the operation did not take effect and never will. False if the outcome is unknown.
    pub definite: bool,
    pub message: String,
    /// Name of the leader, if this server knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
}

impl ApiError {
    /// Creates an error that names no leader.
    pub fn new(code: &str, definite: bool, message: impl Into<String>) -> Self {
        Self {
            code: code.to_owned(),
            definite,
            message: message.into(),
            leader: None,
        }
    }
}

/// A membership change request. Repeating a change that is already in effect returns 200 immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembersRequest {
    #[serde(flatten)]
    pub change: MemberChange,
    /// How long to wait for the result: 40,000 by default and at most 60,000. A timeout does not cancel the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// The shard whose membership changes. Required if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

/// A membership change. `addr` is the server's peer address; if it is absent, the other servers use their
/// configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberChange {
    /// Adds a server as a learner and promotes it once it has caught up.
    Add {
        id: u64,
        #[serde(default)]
        addr: Option<String>,
    },
    /// Adds a server that receives the log but does not vote.
    Learner {
        id: u64,
        #[serde(default)]
        addr: Option<String>,
    },
    /// Makes a voter of a learner that has caught up.
    Promote {
        id: u64,
    },
    Remove {
        id: u64,
    },
    /// Replaces the voter `remove` with `add`.
    Replace {
        remove: u64,
        add: u64,
        #[serde(default)]
        addr: Option<String>,
    },
}

/// A request to transfer leadership to the given server, or to the one with the longest log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransferRequest {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// The shard whose leadership is transferred. Required if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

/// The response to `POST /admin/snapshot`. The global snapshot's number is its Unix time in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTaken {
    pub snapshot: u64,
}

/// The request and response of `POST /admin/durable`, which waits until the archive has the given entry or, with
/// several shards, the given global snapshot. The response holds the newest one in the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Durable {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// A server's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// `n1`, `n2`, ...
    pub name: String,
    /// `leader`, `follower`, `learner`, `pre-candidate`, `candidate`, or `outsider` for a server that is not a member.
    pub role: String,
    pub term: u64,
    pub leader: Option<String>,
    pub commit: u64,
    pub applied: u64,
    pub first_index: u64,
    pub last_index: u64,
    pub checkpoint: CheckpointStatus,
    pub install: InstallStatus,
    pub recovery: RecoveryStatus,
    pub members: MembersStatus,
    pub archive: ArchiveStatus,
    /// The cluster ID, generated by the first leader.
    pub cluster: Option<String>,
    /// The newest global snapshot that this shard has passed, or 0 if there is none.
    pub snapshot: u64,
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Bytes of the pages that are in memory. The rest is read from the checkpoint on demand.
    pub bytes_in_memory: u64,
    pub uptime_ms: u64,
    /// `open`, `load`, `replay`, `join` or `serving`.
    pub phase: String,
    /// Corruption found in the stored state. The server rejects requests until it has fetched the state from another
    /// server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken: Option<String>,
    /// What a server that started on an empty data directory is waiting for before it votes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub abstains: Option<String>,
    /// The status of each shard, if there are several. The fields above then describe the first shard, except that
    /// `keys`, `bytes` and `bytes_in_memory` are totals.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Status>,
    /// The first key of each shard but the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bounds: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckpointStatus {
    /// Index of the newest durable checkpoint, or 0 if there is none.
    pub index: u64,
    pub bytes: u64,
    /// Checkpoints written since the server started.
    pub written: u64,
    pub last_duration_ms: f64,
    /// The files to restart from, oldest first: `full 1000`, `L1 1000..1600`, ...
    pub chain: Vec<String>,
    /// Bytes of all files of the chain.
    pub chain_bytes: u64,
    /// Bytes of checkpoints written since the server started. `bytes_changed` counts the pages that had changed between
    /// them.
    pub bytes_written: u64,
    pub bytes_changed: u64,
    /// Checkpoints that were deferred because they would have cost more than they saved.
    pub deferred: u64,
    /// How long the last capture paused the state machine.
    pub last_pause_us: f64,
    pub longest_pause_us: f64,
}

/// Archiving progress. The leader does the archiving, so only it knows the fields from `missing` on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ArchiveStatus {
    /// `opening`, `archiving`, `failing`, `stopped` (until this server leads a later term), `standby` (another server
    /// is the leader), or empty if there is no archive.
    pub state: String,
    /// The last error. Cleared when archiving succeeds again.
    pub error: Option<String>,
    /// Failed attempts since the server started. The next four counters cover the same period: checkpoints archived,
    /// their bytes, the bytes of their pages, and bytes of log archived.
    pub failures: u64,
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub page_bytes: u64,
    pub log_bytes: u64,
    /// How often the log was compacted before it was archived. `missing` is the range that no checkpoint covers yet.
    pub gaps: u64,
    pub missing: Option<(u64, u64)>,
    /// The last entry that can be restored. `checkpoint` is the index of the newest archived checkpoint.
    pub index: u64,
    pub checkpoint: u64,
    /// Entries that would be lost if all servers were lost now. `lag_ms` is the time since the first of them was
    /// applied.
    pub lag_entries: u64,
    pub lag_ms: u64,
    /// With several shards, the newest global snapshot for which the archive has this shard's data. The index and the
    /// lag above then refer to restoring that snapshot.
    pub snapshot: u64,
}

/// The cluster's members, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MembersStatus {
    pub voters: Vec<String>,
    /// The previous voters, while a membership change is in progress.
    pub outgoing: Vec<String>,
    pub learners: Vec<String>,
}

/// Statistics of snapshots sent and received through InstallSnapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct InstallStatus {
    /// Snapshots installed since the server started.
    pub installed: u64,
    /// Snapshots installed since the data directory was created.
    pub installed_total: u64,
    pub bytes_received: u64,
    /// How many of `installed` were delta snapshots.
    pub installed_delta: u64,
    /// Bytes received for the last installed snapshot. `last_full_bytes` is the size of the whole state.
    pub last_bytes: u64,
    pub last_full_bytes: u64,
    /// Base index of the last installed snapshot, or 0 if it was a full one.
    pub last_base: u64,
    pub sent: u64,
    pub bytes_sent: u64,
    /// Bytes that were retransmitted after an interruption.
    pub bytes_resent: u64,
}

/// Statistics of the last startup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryStatus {
    /// Duration of each phase in milliseconds: `open` (manifest and log), `load` (checkpoint), `replay` (the committed
    /// log after it) and `join` (until a leader's commit index was reached).
    pub phases_ms: BTreeMap<String, f64>,
    pub checkpoint_index: u64,
    pub replayed_entries: u64,
    /// Bytes of checkpoint files read by the time the log was replayed.
    pub loaded_bytes: u64,
    /// Whether the server started serving before its state was loaded. `loaded_bytes` then counts only what the replay
    /// needed.
    pub loads_later: bool,
    /// Bytes discarded as the log's torn tail.
    pub torn_bytes: u64,
    /// Milliseconds until the last part of the state was loaded, if it was loaded in the background.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loaded_ms: Option<f64>,
}
