//! Recovery of a server that lost its state machine but still has its log and its vote.
//!
//! The server remains a voter and keeps replicating the log, since everything it acknowledged is still on disk. It
//! applies nothing, and keeps requesting a snapshot from the leader until one arrives. If the unreadable key range is
//! known, the snapshot covers only that range and the changes since the checkpoint. Such a server cannot produce a
//! snapshot, so if it is the leader, the caller transfers leadership.

use super::snapshot::Receiving;
use super::{InvariantViolation, Raft, TransferResult};
use crate::bugs::Bug;
use crate::pages::Key;
use crate::types::{EntryKind, Index, ServerId};
use std::sync::Arc;

/// Heartbeats without snapshot traffic after which the request is repeated.
const REQUEST_RETRY_HEARTBEATS: u32 = 4;

/// The transfer number of a snapshot request that does not respond to an offer.
pub(super) const NOT_OFFERED: u64 = 0;

/// A sentinel that sorts after every key in the state machine.
const END_KEY: &[u8] = &[u8::MAX];

#[derive(Clone, Debug)]
pub(super) struct Lost {
    /// The index that the state or its checkpoint had reached. Only a later snapshot is accepted.
    reached: Index,
    /// Heartbeats since the last snapshot traffic.
    idle_heartbeats: u32,
    /// The unreadable key range of the checkpoint, if known.
    range: Option<(Key, Option<Key>)>,
}

impl Lost {
    /// Returns the intact ranges of the checkpoint at `index`, in the form sent to the leader, or `None` if it cannot
    /// serve as a base.
    pub(super) fn intact_ranges(&self, index: Index) -> Option<Vec<(Vec<u8>, Index)>> {
        let (low, high) = self.range.as_ref()?;
        let high = high.as_ref().map_or(END_KEY, |high| high);
        let before = (!low.is_empty()).then(|| (low.to_vec(), index));
        Some(before.into_iter().chain([(high.to_vec(), 0)]).collect())
    }
}

impl Raft {
    /// Declares the applied state unusable. No entries are returned for applying until a snapshot is installed.
    pub(crate) fn lose_state(&mut self, range: Option<(Key, Option<Key>)>) {
        // A snapshot at the checkpoint's own index could not replace it on disk.
        let reached = self.log.applied.saturating_sub(1).max(self.snapshot.index);
        self.lost = Some(Lost {
            reached,
            idle_heartbeats: REQUEST_RETRY_HEARTBEATS,
            range,
        });
        self.ready.apply.clear();
        self.receiving = Receiving::default();
    }

    /// Returns whether this server needs a snapshot at `index`.
    pub(super) fn needs_snapshot(&self, index: Index) -> bool {
        match &self.lost {
            Some(lost) => index > lost.reached,
            None => index > self.log.commit || Bug::StaleSnapshotInstalled.is_planted(),
        }
    }

    /// Records that a snapshot is arriving, so it need not be requested.
    pub(super) fn record_snapshot_progress(&mut self) {
        if let Some(lost) = &mut self.lost {
            lost.idle_heartbeats = 0;
        }
    }

    /// Requests a snapshot if the state is lost and none is arriving. Called on every heartbeat.
    pub(super) fn request_snapshot(&mut self, leader: ServerId) {
        let has_full_snapshot = self.receiving.is_complete();
        let Some(lost) = self.lost.as_mut().filter(|_| !has_full_snapshot) else {
            return;
        };
        lost.idle_heartbeats += 1;
        if lost.idle_heartbeats >= REQUEST_RETRY_HEARTBEATS {
            lost.idle_heartbeats = 0;
            let want = TransferResult::Want {
                base: lost.reached,
                have: Vec::new(),
            };
            self.reply_transfer(leader, NOT_OFFERED, want);
        }
    }

    /// Serves a follower that lost its state and requests a snapshot later than `reached`.
    pub(super) fn receive_snapshot_request(
        &mut self,
        by: ServerId,
        reached: Index,
    ) -> Result<(), InvariantViolation> {
        let follower = self.progress.get(&by);
        let in_progress = follower.is_none_or(|follower| follower.snapshot_flow().is_some());
        if in_progress || self.lost.is_some() {
            return Ok(());
        }
        if self.log.applied > reached {
            self.begin_repair_snapshot(by);
        } else if self.log.last() <= reached {
            // The cluster is idle, so append an entry to make a later snapshot possible.
            self.append_as_leader(EntryKind::Noop, Arc::from([]))?;
        }
        Ok(())
    }

    /// Resumes applying the log after a lost state was replaced by a snapshot at `index`.
    pub(super) fn resume_after_snapshot(&mut self, index: Index) {
        if self.lost.take().is_some() && index <= self.log.commit {
            self.log.applied = index;
            self.queue_committed();
        }
    }
}
