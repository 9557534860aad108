//! Observations recorded alongside the history: availability probes (`probes.jsonl`) and server status
//! (`status.jsonl`). Both files have one JSON object per line, with times in nanoseconds since the start of the run.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Deref;

/// The kind of connection that a probe used. The two are measured separately because TCP's retransmission backoff
/// stalls an established connection for longer than the partition itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Connection {
    /// A persistent connection that is reused across probes.
    Kept,
    /// A new connection that was opened for this probe.
    New,
}

/// One request of an open-loop probe client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// The scheduled send time. Latency is measured from here to avoid coordinated omission.
    pub intended: u64,
    pub sent: u64,
    pub done: u64,
    /// The node that received the request.
    pub node: String,
    pub connection: Connection,
    /// Whether the probe wrote its own dedicated key, as opposed to reading.
    pub write: bool,
    pub ok: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The result of one status poll of a server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    pub time: u64,
    pub node: String,
    /// Whether the server responded in time. If not, `status` is empty.
    pub up: bool,
    #[serde(flatten)]
    pub status: ServerStatus,
    /// The resident memory of the server process according to the kernel, or 0 if unknown.
    #[serde(default)]
    pub resident_bytes: u64,
}

/// The status that a server reports. Fields that the system does not expose are absent. Times are measured by the
/// server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServerStatus {
    /// One of `leader`, `follower`, `candidate`, `learner`, or `outsider` (not a member of the cluster).
    pub role: String,
    pub term: u64,
    pub leader: Option<String>,
    pub commit: Option<u64>,
    pub applied: Option<u64>,
    /// The first log index that is still retained.
    pub first_index: Option<u64>,
    pub last_index: Option<u64>,
    /// Index of the newest durable checkpoint.
    pub checkpoint_index: Option<u64>,
    /// Number of snapshots received from a leader since the server started. `snapshots_installed_total` counts since
    /// its data directory was created.
    pub snapshots_installed: Option<u64>,
    pub snapshots_installed_total: Option<u64>,
    // The following fields are meaningful only if the counts above are present.
    /// How many of [`ServerStatus::snapshots_installed`] were incremental.
    pub snapshots_installed_delta: u64,
    /// Snapshot bytes received since the server started.
    pub snapshot_bytes_received: u64,
    /// Bytes transferred for the last installed snapshot.
    pub snapshot_last_bytes: u64,
    /// The size that the last installed snapshot would have had as a full snapshot.
    pub snapshot_last_full_bytes: u64,
    /// The index that the last installed snapshot was based on, or 0 if it was a full snapshot.
    pub snapshot_last_base: u64,
    /// Snapshot bytes sent since the server started.
    pub snapshot_bytes_sent: u64,
    /// How many of those bytes were retransmitted after an interruption.
    pub snapshot_bytes_resent: u64,
    /// Number of files that a restart would read: a full checkpoint and its increments.
    pub checkpoint_chain: u64,
    /// The total size of those files.
    pub checkpoint_chain_bytes: u64,
    /// The time taken to write the last checkpoint, or 0 if none has been written.
    pub checkpoint_last_ms: f64,
    /// Number of checkpoints written since the server started. The next two fields give their total size and the bytes
    /// that changed between them.
    pub checkpoints_written: Option<u64>,
    pub checkpoint_bytes_written: u64,
    pub checkpoint_bytes_changed: u64,
    /// The longest pause caused by a checkpoint since the server started, in microseconds.
    pub checkpoint_longest_pause_us: f64,
    /// The voting members as known to this server. `learners` lists the non-voting members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub voters: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<String>,
    /// Milliseconds that each phase of the last restart took: `load`, `replay`, `join`, ...
    pub recovery_ms: BTreeMap<String, f64>,
    /// Counters for the last restart: `checkpoint_index`, `replayed_entries`, ...
    pub recovery_counts: BTreeMap<String, u64>,
    /// For a leader that archives its log, the last entry that the archive can restore. `archive_lag_ms` is how long
    /// later entries have existed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive_lag_ms: Option<u64>,
    /// The time since the server started, or 0 if unknown.
    pub uptime_ms: u64,
}

/// Gives direct access to the fields of the sample's status.
impl Deref for Sample {
    type Target = ServerStatus;

    fn deref(&self) -> &ServerStatus {
        &self.status
    }
}
