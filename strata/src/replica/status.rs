//! The status that a replica reports.

use super::Replica;
use crate::api::{InstallStatus, Status};
use crate::raft::Message;
use crate::types::Index;

/// Tracks whether the server has caught up since startup, that is, has applied everything that was committed when it
/// first heard from a leader.
#[derive(Debug, Default)]
pub struct Join {
    target: Option<Index>,
    done: bool,
}

impl Join {
    pub fn observe(&mut self, message: &Message) {
        if self.target.is_none() {
            self.target = match message {
                Message::Append { commit, .. } => Some(*commit),
                Message::Offer { meta, .. } => Some(meta.index),
                _ => None,
            };
        }
    }

    pub(crate) fn advance(&mut self, applied: Index, is_leader: bool) {
        self.done = self.done || is_leader || self.target.is_some_and(|target| applied >= target);
    }
}

impl Replica {
    /// Whether the server has caught up since its start.
    pub(crate) fn has_joined(&self) -> bool {
        self.join.done
    }

    /// Entries of the log that were applied before the server was ready.
    pub fn replayed(&self) -> u64 {
        self.replayed
    }

    /// Returns the replica's status. The server adds the timing fields.
    pub fn status(&self) -> Status {
        Status {
            name: self.raft.id().to_string(),
            role: self.role().into(),
            term: self.raft.term(),
            leader: self.raft.leader().map(|leader| leader.to_string()),
            commit: self.raft.commit(),
            applied: self.machine.applied(),
            first_index: self.raft.first_index(),
            last_index: self.raft.last_index(),
            checkpoint: self.checkpointing.checkpoint.clone(),
            install: InstallStatus {
                bytes_sent: self.raft.transfer_stats().bytes,
                bytes_resent: self.raft.transfer_stats().resent,
                ..self.checkpointing.status.clone()
            },
            members: self.members_status(),
            archive: self.archive_status(),
            cluster: self.members.cluster.map(|name| name.to_string()),
            snapshot: self.machine.cut().snapshot,
            keys: self.machine.keys(),
            bytes: self.machine.bytes(),
            bytes_in_memory: self.machine.bytes_in_memory(),
            phase: match (&self.lost, self.join.done) {
                (None, true) => "serving".into(),
                _ => "join".into(),
            },
            broken: self.corruption().map(str::to_owned),
            abstains: self.raft.abstention(),
            ..Status::default()
        }
    }
}
