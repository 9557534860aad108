//! A server whose state is lost, though its log and its votes are not.
//!
//! It stays a voter and follows the log, as all that it promised is on its disk. Nothing is handed out to be applied, and
//! whoever leads is asked for an image until one has come: of what can't be read, if that is known, and of what changed since the
//! checkpoint. Leading itself it can't make one: its caller hands
//! the leadership over.

use super::snapshot::Receiving;
use super::{Impossible, Raft, TransferResult};
use crate::bugs::InternalBug;
use crate::pages::Key;
use crate::types::{EntryKind, Index, ServerId};
use std::sync::Arc;

/// Heartbeats without a sign of an image after which it is asked for again.
const ASK_AGAIN: u32 = 4;

/// In the place of a transfer's number: the image was not offered.
pub(super) const NOT_OFFERED: u64 = 0;

/// Comes after all keys of a state.
const END: &[u8] = &[u8::MAX];

#[derive(Clone, Debug)]
pub(super) struct Lost {
    /// The state had got here, or its checkpoint had: no image up to there is taken.
    reached: Index,
    /// Heartbeats since the last sign of an image.
    idle: u32,
    /// What can't be read of the checkpoint; `None`: it is not known.
    range: Option<(Key, Option<Key>)>,
}

impl Lost {
    /// What the checkpoint still has of the state at `index`, as a leader is told of it; `None`: it can't be built upon.
    pub(super) fn has(&self, index: Index) -> Option<Vec<(Vec<u8>, Index)>> {
        let (low, high) = self.range.as_ref()?;
        let high = high.as_ref().map_or(END, |high| high);
        let before = (!low.is_empty()).then(|| (low.to_vec(), index));
        Some(before.into_iter().chain([(high.to_vec(), 0)]).collect())
    }
}

impl Raft {
    /// What was applied so far is of no use any more. Entries are handed out again when an image was installed.
    pub fn lose_state(&mut self, range: Option<(Key, Option<Key>)>) {
        // An image that ends where the checkpoint does could not take its place on the disk.
        let reached = self.log.applied.saturating_sub(1).max(self.snapshot.index);
        self.lost = Some(Lost {
            reached,
            idle: ASK_AGAIN,
            range,
        });
        self.ready.apply.clear();
        self.receiving = Receiving::default();
    }

    /// Whether an image up to here is one that this server has a use for.
    pub(super) fn needs_image(&self, index: Index) -> bool {
        match &self.lost {
            Some(lost) => index > lost.reached,
            None => index > self.log.commit || InternalBug::StaleSnapshotInstalled.is_planted(),
        }
    }

    /// The image comes: it need not be asked for.
    pub(super) fn image_comes(&mut self) {
        if let Some(lost) = &mut self.lost {
            lost.idle = 0;
        }
    }

    /// Called with each heartbeat of the leader.
    pub(super) fn ask_for_image(&mut self, leader: ServerId) {
        let waits = self.receiving.is_whole();
        let Some(lost) = self.lost.as_mut().filter(|_| !waits) else {
            return;
        };
        lost.idle += 1;
        if lost.idle >= ASK_AGAIN {
            lost.idle = 0;
            let want = TransferResult::Want {
                base: lost.reached,
                have: Vec::new(),
            };
            self.reply_transfer(leader, NOT_OFFERED, want);
        }
    }

    /// A follower has lost its state and wants one of after `reached`.
    pub(super) fn image_wanted(&mut self, by: ServerId, reached: Index) -> Result<(), Impossible> {
        let follower = self.progress.get(&by);
        let under_way = follower.is_none_or(|follower| follower.image().is_some());
        if under_way || self.lost.is_some() {
            return Ok(());
        }
        if self.log.applied > reached {
            self.begin_image(by);
        } else if self.log.last() <= reached {
            // Nobody writes, so there is nothing that a later image could hold.
            self.append_as_leader(EntryKind::Noop, Arc::from([]))?;
        }
        Ok(())
    }

    /// The state is that of an image up to here: what follows is in the log.
    pub(super) fn state_came(&mut self, index: Index) {
        if self.lost.take().is_some() && index <= self.log.commit {
            self.log.applied = index;
            self.hand_out();
        }
    }
}
