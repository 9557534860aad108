//! What a replica takes, and what it wants done: it touches no disk, network or clock itself.

use super::Admin;
use super::Standing;
use crate::api::{Answer, ApiError, Request};
use crate::archive;
use crate::checkpoint::chain::Plan;
use crate::checkpoint::{Captured, FileRef};
use crate::machine::{Capture, Machine, Message as ShardMessage};
use crate::pages::PageSource;
use crate::raft::{Batch, ChunkData, ChunkRequest, ImagePiece, Message};
use crate::types::{ClusterId, Index, Lineage, Root, ServerId, ShardId, SnapshotMeta};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Names a client's request until it is answered.
pub type Ticket = u64;

#[derive(Debug)]
// The largest one is rare, and none is kept in numbers.
#[allow(clippy::large_enum_variant)]
pub enum Input {
    /// Time passed; `now_ms` counts from any fixed moment.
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
    /// An operator's request; answered like a client's.
    Admin {
        ticket: Ticket,
        request: Admin,
        timeout_ms: u64,
    },
    /// Nobody waits for the answers to these requests any more. They may still take effect.
    Abandoned {
        tickets: BTreeSet<Ticket>,
    },
    /// The process of this server seems to have ended: see [`crate::raft::Raft::suspect`].
    Ended {
        server: ServerId,
    },
    /// This one takes connections, for the first time or again: see [`crate::raft::Raft::returned`].
    Returned {
        server: ServerId,
    },
    /// All batches up to this one are durable.
    Stored {
        sequence: u64,
    },
    /// Answers [`Effect::WriteCheckpoint`], with the chain as it is now.
    CheckpointWritten {
        meta: SnapshotMeta,
        file: Option<FileRef>,
        chain: Vec<FileRef>,
        /// Index of the oldest restore point.
        oldest: Index,
        millis: f64,
    },
    /// A checkpoint is wanted now.
    Checkpoint,
    /// The log that all shards share can't be cut because of this one: a checkpoint that writes so many bytes is worth it.
    ReleaseLog {
        worth: u64,
    },
    /// Another shard has messages for this one, of which the first has this number.
    Offered {
        from: ShardId,
        first: u64,
        messages: Vec<ShardMessage>,
        /// The newest global snapshot that it has passed.
        snapshot: u64,
    },
    /// That shard has taken all of this one's messages up to here.
    TakenBy {
        by: ShardId,
        up_to: u64,
        /// The newest global snapshot that it had passed then.
        snapshot: u64,
    },
    /// A global snapshot was ordered; numbers grow.
    Snapshot(u64),
    /// The cluster is called so, which the first shard knows.
    Named(ClusterId),
    /// Answers [`Effect::ReadChunk`]; `None`: that capture is gone.
    ChunkRead {
        request: ChunkRequest,
        piece: Option<ChunkData>,
    },
    /// Answers [`Effect::Stage`].
    Staged {
        target: Index,
        base: Index,
        reached: Option<Vec<u8>>,
    },
    /// Answers [`Effect::Install`], with the chain as it is now.
    Installed {
        meta: SnapshotMeta,
        machine: Box<Machine>,
        chain: Vec<FileRef>,
    },
    /// Answers [`Effect::WriteCheckpoint`]: a part of that state can't be read.
    CheckpointRefused,
    /// These files have the state as it was after entry `index`; where memory is limited, after each new checkpoint.
    InFiles {
        files: Arc<dyn PageSource>,
        index: Index,
    },
    /// The staged image was no image; the text goes to the log of the server.
    InstallFailed {
        meta: SnapshotMeta,
        why: String,
    },
    /// Answers [`Effect::Archive`].
    Archived(archive::ArchiveReport),
    /// A message with what its sender says of itself. Earlier versions say nothing: [`Input::Message`].
    Introduced {
        from: ServerId,
        standing: Standing,
        message: Message,
    },
}

#[derive(Debug)]
pub enum Effect {
    Send {
        to: ServerId,
        message: Message,
    },
    /// To be stored in order and answered by [`Input::Stored`].
    Store(Batch),
    Answer {
        ticket: Ticket,
        result: Result<Answer, ApiError>,
    },
    /// These servers may have to be reached, and others not any more. `addresses` has those that the members
    /// agreed on; the others are known by configuration.
    Peers {
        keep: BTreeSet<ServerId>,
        addresses: BTreeMap<ServerId, String>,
    },
    /// For the replica of another shard on this server. It may get lost.
    ToShard {
        shard: ShardId,
        input: Box<Input>,
    },
    /// The cluster is called so for certain: servers of others are refused from now on, and the other shards are told.
    Named(ClusterId),
    /// All shards of this server are to hear of this global snapshot.
    Snapshot(u64),
    /// A global snapshot is to begin, with a higher number than this one.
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
    /// Entries before `first` are not needed any more, and archived ones up to `oldest` neither. Those up to `covered` are in a
    /// checkpoint: of use to followers, and to nobody else.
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
    /// Of the captures held for transfers, only these are still needed.
    KeepCaptures(Vec<u64>),
    ReadChunk(ChunkRequest),
    Stage(ImagePiece),
    /// Lay the staged image over this state, verify it, and make it the state to restart from. `None`: the state is lost, and what
    /// can be read of the checkpoint takes its place.
    Install {
        meta: SnapshotMeta,
        root: Root,
        live: Option<Box<Capture>>,
        /// That of the folder from then on.
        lineage: Lineage,
    },
    Archive(Box<archive::Order>),
    /// The messages of this server are not taken: it is of another lineage. Said once.
    Refused {
        server: ServerId,
        standing: Standing,
    },
}
