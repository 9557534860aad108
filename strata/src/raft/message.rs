//! Raft messages.

use crate::types::{Entry, Index, Lineage, SnapshotMeta, StateChecksum, Term};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A message between two servers. Messages with a term are subject to Raft's rules for terms (Raft, section 5.1). A
/// pre-vote carries the term that its sender *would* use, and does not change any server's term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    VoteRequest {
        term: Term,
        pre: bool,
        /// Set if the election is part of a leadership transfer.
        transfer: bool,
        last_index: Index,
        last_term: Term,
    },
    VoteReply {
        term: Term,
        pre: bool,
        granted: bool,
    },
    Append {
        term: Term,
        prev_index: Index,
        prev_term: Term,
        entries: Vec<Entry>,
        commit: Index,
    },
    AppendReply {
        term: Term,
        result: AppendResult,
    },
    /// Resets the follower's election timer, and confirms leadership for reads of this `round` and earlier.
    Heartbeat {
        term: Term,
        commit: Index,
        round: u64,
    },
    HeartbeatReply {
        term: Term,
        round: u64,
    },
    /// Offers a snapshot at `meta` to a follower that needs compacted entries (InstallSnapshot; Raft, section 7).
    Offer {
        term: Term,
        /// The leader's sequence number for this transfer.
        transfer: u64,
        meta: SnapshotMeta,
        lineage: Lineage,
        /// Whether the follower may request only the pages that changed.
        delta: bool,
    },
    /// A chunk of the offered snapshot: its pages from key `from` up to key `reached`.
    Chunk {
        term: Term,
        transfer: u64,
        base: Index,
        from: Vec<u8>,
        /// `None` in the last chunk.
        reached: Option<Vec<u8>>,
        /// Checksum of the whole state.
        root: StateChecksum,
        data: Vec<u8>,
    },
    TransferReply {
        term: Term,
        transfer: u64,
        result: TransferResult,
    },
    /// Tells the target of a leadership transfer to start an election immediately (Raft thesis, 3.10).
    TimeoutNow {
        term: Term,
    },
    /// A command forwarded to the leader. Silently dropped if the receiver is not the leader.
    Propose {
        data: Arc<[u8]>,
    },
    /// Asks the leader for an index at which a read is linearizable (ReadIndex; Raft thesis, section 6.4).
    ReadIndex {
        id: u64,
    },
    ReadIndexReply {
        id: u64,
        index: Index,
    },
    Admission(AdmissionMessage),
}

/// The messages by which a server with an empty data directory founds a cluster or is admitted to one. They are not
/// subject to Raft's rules for terms. Each carries the [`super::Config::nonce`] of that server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdmissionMessage {
    /// Asks whether the receiver's log is empty. A server that knows of any data does not respond.
    EmptyQuery { nonce: u64 },
    /// Confirms that the sender's log is empty, and reports its term.
    EmptyReply { nonce: u64, term: Term },
    /// Asks a leader for admission.
    Request { nonce: u64 },
    /// The leader of `term` has committed the entry at `index`, which it appended after the request.
    Grant {
        nonce: u64,
        term: Term,
        index: Index,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendResult {
    /// The follower's log durably matches the leader's up to `index`.
    Matched { index: Index },
    /// The logs conflict at `at`, the request's `prev_index`. They can match at most up to `last`, where the follower's
    /// entry has `term`.
    Conflict { at: Index, last: Index, term: Term },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransferResult {
    /// The follower requests the changes since its checkpoint at `base`, or everything if `base` is 0. `have` lists the
    /// key ranges received in earlier transfers, in order, each as its end key and the index of its state.
    Want {
        base: Index,
        have: Vec<(Vec<u8>, Index)>,
    },
    /// Everything up to this key has arrived. `None` means that the snapshot is complete and being installed.
    Reached { key: Option<Vec<u8>> },
    /// The follower has already committed up to `commit`, with or without this snapshot.
    Have { commit: Index },
}

impl Message {
    /// A message with no effect: it responds to read ID 0, which is never used.
    pub(crate) const NOTHING: Self = Message::ReadIndexReply { id: 0, index: 0 };

    /// Returns the message's term, if it has one.
    pub fn term(&self) -> Option<Term> {
        match self {
            Message::VoteRequest { term, .. }
            | Message::VoteReply { term, .. }
            | Message::Append { term, .. }
            | Message::AppendReply { term, .. }
            | Message::Heartbeat { term, .. }
            | Message::HeartbeatReply { term, .. }
            | Message::Offer { term, .. }
            | Message::Chunk { term, .. }
            | Message::TransferReply { term, .. }
            | Message::TimeoutNow { term } => Some(*term),
            Message::Propose { .. }
            | Message::ReadIndex { .. }
            | Message::ReadIndexReply { .. }
            | Message::Admission(_) => None,
        }
    }

    /// Returns whether the sender claims to be the leader of the message's term.
    pub(crate) fn claims_to_lead(&self) -> bool {
        matches!(
            self,
            Message::Append { .. }
                | Message::Heartbeat { .. }
                | Message::Offer { .. }
                | Message::Chunk { .. }
        )
    }

    /// Returns whether only a leader sends this message. Such messages are accepted from any server, because a receiver
    /// that is being added, or that missed a membership change, does not know the current members.
    pub(crate) fn is_leader_only(&self) -> bool {
        matches!(
            self,
            Message::Append { .. }
                | Message::Heartbeat { .. }
                | Message::Chunk { .. }
                | Message::TimeoutNow { .. }
        )
    }
}
