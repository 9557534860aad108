//! The inputs and effects of a replica, which never accesses the disk, network or clock itself.

use super::Admin;
use super::SenderInfo;
use crate::api::{ApiError, ApiResponse, Request};
use crate::archive;
use crate::checkpoint::chain::Plan;
use crate::checkpoint::{Captured, FileRef};
use crate::machine::{Capture, Machine, Message as ShardMessage};
use crate::pages::PageSource;
use crate::raft::{Batch, ChunkData, ChunkRequest, Message, SnapshotChunk};
use crate::types::{ClusterId, Index, Lineage, ServerId, ShardId, SnapshotMeta, StateChecksum};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Identifies a client request until its response is sent.
pub type Ticket = u64;

#[derive(Debug)]
// The largest variant is rare, and inputs are never stored in large numbers.
#[allow(clippy::large_enum_variant)]
pub enum Input {
    /// Time has passed. `now_ms` may have any fixed origin.
    Tick {
        now_ms: u64,
    },
    Message {
        from: ServerId,
        message: Message,
    },
    Request {
        ticket: Ticket,
        request: Request,
    },
    /// An operator's request, which gets a response like a client's.
    Admin {
        ticket: Ticket,
        request: Admin,
        timeout_ms: u64,
    },
    /// The clients of these requests have stopped waiting. The requests may still take effect.
    Abandoned {
        tickets: BTreeSet<Ticket>,
    },
    /// The process of `server` appears to have crashed. See [`crate::raft::Raft::suspect`].
    Ended {
        server: ServerId,
    },
    /// `server` accepts connections, for the first time or again. See [`crate::raft::Raft::returned`].
    Returned {
        server: ServerId,
    },
    /// All batches up to this one are durable.
    Stored {
        sequence: u64,
    },
    /// The result of [`Effect::WriteCheckpoint`], with the new chain.
    CheckpointWritten {
        meta: SnapshotMeta,
        file: Option<FileRef>,
        chain: Vec<FileRef>,
        /// Index of the oldest restore point.
        oldest: Index,
        millis: f64,
    },
    /// Requests a checkpoint now.
    Checkpoint,
    /// This shard prevents compaction of the shared log. It should take a checkpoint if that writes at most `worth`
    /// bytes.
    ReleaseLog {
        worth: u64,
    },
    /// Another shard offers messages to this one, numbered from `first`.
    Offered {
        from: ShardId,
        first: u64,
        messages: Vec<ShardMessage>,
        /// The newest global snapshot that the sender has passed.
        snapshot: u64,
    },
    /// Shard `by` has taken this shard's messages up to `up_to`.
    TakenBy {
        by: ShardId,
        up_to: u64,
        /// The newest global snapshot that it had passed by then.
        snapshot: u64,
    },
    /// The global snapshot with this number was requested. Numbers increase.
    Snapshot(u64),
    /// The cluster ID, as reported by the first shard.
    Named(ClusterId),
    /// The result of [`Effect::ReadChunk`]. `piece` is `None` if the capture was released.
    ChunkRead {
        request: ChunkRequest,
        /// The snapshot chunk that was read.
        chunk: Option<ChunkData>,
    },
    /// The result of [`Effect::Stage`].
    Staged {
        target: Index,
        base: Index,
        reached: Option<Vec<u8>>,
    },
    /// The result of [`Effect::Install`], with the new chain.
    Installed {
        meta: SnapshotMeta,
        machine: Box<Machine>,
        chain: Vec<FileRef>,
    },
    /// The result of [`Effect::WriteCheckpoint`] if a part of the captured state is unreadable.
    CheckpointRefused,
    /// These files hold the state as of entry `index`. Sent after each new checkpoint if memory is limited.
    InFiles {
        files: Arc<dyn PageSource>,
        index: Index,
    },
    /// The staged snapshot was invalid. `why` is written to the server's log.
    InstallFailed {
        meta: SnapshotMeta,
        why: String,
    },
    /// The result of [`Effect::Archive`].
    Archived(archive::ArchiveReport),
    /// A message together with its sender's [`SenderInfo`]. Messages from earlier versions arrive as
    /// [`Input::Message`].
    Introduced {
        from: ServerId,
        /// Information about the sender.
        standing: SenderInfo,
        message: Message,
    },
}

#[derive(Debug)]
pub enum Effect {
    Send {
        to: ServerId,
        message: Message,
    },
    /// Store this batch, in order, and respond with [`Input::Stored`].
    Store(Batch),
    /// Sends the response to a client's request.
    Respond {
        ticket: Ticket,
        result: Result<ApiResponse, ApiError>,
    },
    /// The set of peers has changed to `keep`. `addresses` lists the addresses in the membership; the others come from
    /// the configuration.
    Peers {
        keep: BTreeSet<ServerId>,
        addresses: BTreeMap<ServerId, String>,
    },
    /// Deliver an input to another shard's replica on this server. Delivery is best effort.
    ToShard {
        shard: ShardId,
        input: Box<Input>,
    },
    /// The cluster ID is committed. Reject servers of other clusters from now on, and notify the other shards.
    Named(ClusterId),
    /// Announce this global snapshot to all shards on this server.
    Snapshot(u64),
    /// Start a global snapshot with a number higher than `after`.
    BeginSnapshot {
        after: u64,
    },
    /// Write this state as a checkpoint. With `wait`, nothing may be applied before it is written.
    WriteCheckpoint {
        meta: SnapshotMeta,
        captured: Box<Captured>,
        plan: Plan,
        wait: bool,
    },
    /// Entries before `first` and archived entries up to `oldest` are no longer needed. Entries up to `covered` are in
    /// a checkpoint and are only useful to followers.
    TruncateLog {
        first: Index,
        covered: Index,
        oldest: Index,
    },
    /// Hold this state for a transfer.
    HoldCapture {
        transfer: u64,
        capture: Box<Capture>,
    },
    /// Release all captures except those of these transfers.
    KeepCaptures(Vec<u64>),
    ReadChunk(ChunkRequest),
    Stage(SnapshotChunk),
    /// Overlay the staged snapshot on `live`, verify it, and make it the state to restart from. If `live` is `None`,
    /// the state was lost and the readable part of the checkpoint is used instead.
    Install {
        meta: SnapshotMeta,
        root: StateChecksum,
        live: Option<Box<Capture>>,
        /// The data directory's lineage after the install.
        lineage: Lineage,
    },
    Archive(Box<archive::ArchiveRequest>),
    /// Messages from `server` are rejected because it has a different lineage. Reported once.
    Refused {
        server: ServerId,
        /// Information about the sender.
        standing: SenderInfo,
    },
}
