//! Recovery from a part of the state that turns out to be corrupt when it is loaded ([`crate::checkpoint::lazy`]).
//!
//! No result computed from the corrupt state leaves the server. It stops applying entries, transfers leadership if it
//! is the leader, and fetches the unreadable range and the changes since its checkpoint from the leader. Its log and
//! its vote are intact, so it keeps storing entries and voting. If no server sends a snapshot, it exits.

use super::{Effect, Input, Replica, spread};
use crate::bugs::Bug;
use crate::pages::{Corruption, Key};
use crate::raft::{InvariantViolation, Role};

/// If there is a leader but no snapshot arrives for this long, no server has an intact state.
const SNAPSHOT_TIMEOUT_MS: u64 = 60_000;

/// The record of a lost state.
pub struct Lost {
    what: String,
    /// When the current wait for a snapshot began.
    since_ms: u64,
}

impl Replica {
    /// Describes the corruption in the state, until a snapshot has replaced it.
    pub fn corruption(&self) -> Option<&str> {
        self.lost.as_ref().map(|lost| lost.what.as_str())
    }

    /// Discards the state if it is corrupt. Must be called at the end of each step, before its effects are executed.
    pub(super) fn drop_broken_state(&mut self) -> Result<(), InvariantViolation> {
        let Some(Corruption { what, range }) = self.machine.corruption().cloned() else {
            return Ok(());
        };
        if Bug::BrokenPartServed.is_planted() {
            return Ok(());
        }
        let message = "a part of this server's state is corrupt";
        let no_response = self.error("no-answer", false, message);
        self.effects.retain_mut(|effect| match effect {
            // The outcome is unknown: only a server with an intact state can determine it.
            Effect::Respond { result, .. } => {
                *result = Err(no_response.clone());
                true
            }
            // These may carry corrupt data. The leader will produce them again.
            Effect::ToShard { .. } | Effect::HoldCapture { .. } | Effect::Archive(_) => false,
            _ => true,
        });
        self.lose_state(what, range)
    }

    /// Discards the state. `range` is the unreadable key range, if known.
    pub(super) fn lose_state(
        &mut self,
        what: String,
        range: Option<(Key, Option<Key>)>,
    ) -> Result<(), InvariantViolation> {
        if self.raft.recipients().len() < 2 {
            return Err(InvariantViolation(format!(
                "{what}; no other server has the state"
            )));
        }
        self.machine = Default::default();
        self.raft.lose_state(range);
        self.lost = Some(Lost {
            what,
            since_ms: self.now_ms,
        });
        Ok(())
    }

    /// Rejects or drops inputs that need the lost state, and returns all others.
    pub(super) fn filter_without_state(&mut self, input: Input) -> Option<Input> {
        match input {
            Input::Request { ticket, .. } => {
                let message = "this server is waiting for a snapshot from the leader";
                self.fail(ticket, "not-ready", true, message);
            }
            Input::Offered { .. } | Input::Snapshot(_) | Input::Checkpoint => {}
            other => return Some(other),
        }
        None
    }

    pub(super) fn wait_for_snapshot(&mut self) -> Result<(), InvariantViolation> {
        if self.raft.role() == Role::Leader && !self.spread.in_progress {
            // If no successor is ready yet, the next tick retries.
            self.spread.in_progress = self.raft.transfer(spread::TICKET, None).is_ok();
        }
        let (now_ms, is_receiving) = (self.now_ms, self.raft.is_receiving());
        let has_leader = self.raft.leader().is_some();
        let Some(lost) = &mut self.lost else {
            return Ok(());
        };
        if is_receiving || !has_leader {
            lost.since_ms = now_ms;
        }
        if now_ms.saturating_sub(lost.since_ms) < SNAPSHOT_TIMEOUT_MS {
            return Ok(());
        }
        let what = &lost.what;
        Err(InvariantViolation(format!(
            "{what}; no other server has sent its state within {} s",
            SNAPSHOT_TIMEOUT_MS / 1_000
        )))
    }
}
