//! Lease reads, which need no heartbeat round (Raft thesis, 6.4.1). They are optional because, unlike ReadIndex, they
//! assume that clocks run at about the same rate.
//!
//! A server that responds to a heartbeat grants no votes for one election timeout, and that timeout starts after the
//! heartbeat was *sent*. So once a majority has responded, no other leader can exist for that long after sending, minus
//! a margin for clock drift, and the leader may serve reads locally. Leases use the caller's clock instead of a tick
//! count, so a leader that was paused finds its lease expired.
//!
//! A server that may have responded must withhold its vote even if it has forgotten the leader because of a higher term
//! or a restart. A leadership transfer lifts this restriction with the leader's consent, so that leader holds no lease
//! for the rest of its term.

use super::{Raft, Role};
use crate::bugs::Bug;
use std::collections::VecDeque;

/// The send times of recent heartbeat rounds.
#[derive(Clone, Debug, Default)]
pub(super) struct Lease {
    /// Round and send time, oldest first. Rounds older than the lease duration are dropped.
    sent: VecDeque<(u64, u64)>,
    given_up: bool,
}

impl Lease {
    pub(crate) fn give_up(&mut self) {
        self.given_up = true;
    }

    pub fn sent(&mut self, round: u64, now_ms: u64, duration_ms: u64) {
        while self
            .sent
            .pop_front_if(|(_, sent_ms)| *sent_ms + duration_ms <= now_ms)
            .is_some()
        {}
        self.sent.push_back((round, now_ms));
    }

    /// Returns when a round was sent, or `None` if it is too old to matter.
    pub(crate) fn sent_ms(&self, round: u64) -> Option<u64> {
        let found = self
            .sent
            .binary_search_by_key(&round, |(round, _)| *round)
            .ok()?;
        Some(self.sent[found].1)
    }
}

impl Raft {
    /// Returns whether this server is the leader and holds a valid lease.
    pub fn holds_lease(&self) -> bool {
        let Some(duration_ms) = self.config.lease_ms else {
            return false;
        };
        if self.role != Role::Leader || self.lease.given_up {
            return false;
        }
        if Bug::LeaseNeverExpires.is_planted() && self.log.term(self.log.commit) == Some(self.term)
        {
            return true;
        }
        self.has_quorum_with(|follower| {
            let sent_ms = self.lease.sent_ms(follower.round);
            sent_ms.is_some_and(|sent_ms| self.now_ms < sent_ms + duration_ms)
        })
    }

    /// Returns whether a leader may still hold a lease that this server granted.
    pub(super) fn is_bound_by_lease(&self) -> bool {
        self.config.lease_ms.is_some()
            && self.ticks_since_leader_contact < self.config.election_ticks
    }

    /// Starts a new round for the heartbeats about to be sent, so that their responses can extend the lease.
    pub(super) fn start_lease_round(&mut self) {
        if let Some(duration_ms) = self.config.lease_ms {
            self.reads.next_round();
            self.lease
                .sent(self.reads.round(), self.now_ms, duration_ms);
        }
    }
}
