//! Replica configuration.

use super::ArchiveTrigger;
use crate::checkpoint::chain::Mode;
use crate::raft;
use crate::types::ShardId;

/// Settings of a replica besides those of consensus.
#[derive(Clone, Debug)]
pub struct Config {
    pub raft: raft::Config,
    pub checkpoint: Trigger,
    pub mode: Mode,
    pub capture: CaptureBy,
    pub retention: Retention,
    /// Bytes of log after the last checkpoint above which the leader rejects writes.
    pub backlog_bytes: u64,
    /// Maximum bytes of log retained for a snapshot in transit, so that the follower can continue from it.
    pub pinned_bytes: u64,
    pub reads: Reads,
    pub ack: Ack,
    /// This replica's shard, or `None` if there is only one.
    pub shard: Option<ShardId>,
    /// When to write to the archive, or `None` if archiving is disabled.
    pub archive: Option<ArchiveTrigger>,
    /// Maximum bytes of state to keep in memory, or `None` for no limit.
    pub memory: Option<u64>,
}

/// How the state at an index is preserved while a checkpoint is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaptureBy {
    /// Copy on write: holds a reference to the whole state, and selects the changed pages while writing.
    Cow,
    /// Collects references to the changed pages up front.
    DirtyFlush,
    /// Stops applying entries until the checkpoint is written. A baseline for comparison.
    Stop,
}

/// How much of the log before a checkpoint is retained for lagging followers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    Discard,
    /// Retains this many entries.
    Trailing(u64),
    /// Retains the entries that any follower is missing, up to this many bytes.
    KeepForFollowers(u64),
}

/// A checkpoint is due as soon as any of these limits is reached. If none is set, checkpoints are only taken on
/// request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Trigger {
    pub entries: Option<u64>,
    /// Bytes of commands since the last checkpoint.
    pub bytes: Option<u64>,
    pub millis: Option<u64>,
}

/// The consistency of reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    Linearizable,
    /// Linearizable as long as clocks run at about the same rate. The leader serves reads locally while it holds a
    /// lease ([`raft::Config::lease_ms`]).
    Lease,
    /// Unsafe, for experiments: any server serves reads from its own state, however stale.
    Local,
}

/// When a write is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// When a majority has it and this server applied it.
    Quorum,
    /// Unsafe, for experiments: as soon as the leader has appended it, before it is replicated.
    Leader,
}
