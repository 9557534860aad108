//! Leadership transfer (Raft thesis, 3.10).
//!
//! The leader stops accepting proposals, brings the target up to date and tells it to start an election immediately.
//! The target marks its vote requests as part of a transfer, so that servers in contact with the leader do not reject
//! them. If the target has not taken over within an election timeout, the leader resumes normal operation.

use super::{ChangeOutcome, Flow, InvariantViolation, Message, Raft, Refused, Role};
use crate::types::{ServerId, Term};

/// A leadership transfer in progress. It is kept after stepping down, until the next leader is known.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    ticket: u64,
    pub to: ServerId,
    ticks: u32,
    /// Whether `TimeoutNow` was sent.
    sent: bool,
}

impl Raft {
    /// Transfers leadership to the given voter, or to the most up-to-date one. The outcome is reported in
    /// [`super::Ready::outcomes`] under `ticket`.
    pub fn transfer(&mut self, ticket: u64, to: Option<ServerId>) -> Result<ServerId, Refused> {
        if self.role != Role::Leader {
            return Err(Refused::NotLeader);
        }
        if self.transfer.is_some() {
            return Err(Refused::Transferring);
        }
        let to = match to {
            Some(to) => to,
            None => self
                .best_successor()
                .ok_or(Refused::LastVoter(self.config.id))?,
        };
        if !self.members().voters.contains(&to) {
            return Err(Refused::NotVoter(to));
        }
        if to == self.config.id {
            let index = self.log.commit;
            self.ready
                .outcomes
                .push((ticket, ChangeOutcome::Done { index }));
            return Ok(to);
        }
        self.transfer = Some(Transfer {
            ticket,
            to,
            ticks: 0,
            sent: false,
        });
        self.send_entries(to);
        self.send_timeout_now_if_ready();
        Ok(to)
    }

    /// Returns whether this server is the leader and `id` could take over immediately: it is caught up, and no transfer
    /// or membership change is in progress.
    pub fn could_lead(&self, id: ServerId) -> bool {
        let no_change_pending =
            self.transfer.is_none() && self.pending.is_none() && !self.members().is_joint();
        let is_caught_up = self.progress.get(&id).is_some_and(|follower| {
            follower.is_responsive()
                && matches!(follower.flow, Flow::Replicate { .. })
                && follower.snapshot_flow.is_none()
                && follower.matched >= self.log.commit
        });
        self.role == Role::Leader && id != self.config.id && no_change_pending && is_caught_up
    }

    /// Returns the responsive voter with the longest log.
    pub(super) fn best_successor(&self) -> Option<ServerId> {
        let candidates = self.progress.iter().filter(|(id, follower)| {
            follower.is_responsive()
                && self.members().voters.contains(id)
                && follower.snapshot_flow().is_none()
        });
        candidates
            .max_by_key(|(id, follower)| {
                (follower.active, follower.matched, std::cmp::Reverse(**id))
            })
            .map(|(&id, _)| id)
    }

    /// Sends `TimeoutNow` to the target once it has the whole log.
    pub(super) fn send_timeout_now_if_ready(&mut self) {
        let Some(transfer) = &mut self.transfer else {
            return;
        };
        let matched = self
            .progress
            .get(&transfer.to)
            .map_or(0, |follower| follower.matched);
        if transfer.sent || self.role != Role::Leader || matched < self.log.last() {
            return;
        }
        transfer.sent = true;
        // However late this message arrives, it can end this leadership immediately, so the lease is no longer safe.
        self.lease.give_up();
        let (to, term) = (transfer.to, self.term);
        self.send(to, Message::TimeoutNow { term });
    }

    pub(super) fn tick_transfer(&mut self) {
        let Some(transfer) = &mut self.transfer else {
            return;
        };
        transfer.ticks += 1;
        if transfer.ticks >= self.config.election_ticks {
            let outcome = ChangeOutcome::NotTakenOver { to: transfer.to };
            self.end_transfer(outcome);
        }
    }

    /// Completes a pending transfer now that `leader` is known to be the leader.
    pub(super) fn transferred_to(&mut self, leader: ServerId) {
        if let Some(to) = self.transfer.as_ref().map(|transfer| transfer.to) {
            let index = self.log.commit;
            self.end_transfer(if leader == to {
                ChangeOutcome::Done { index }
            } else {
                ChangeOutcome::NotTakenOver { to }
            });
        }
    }

    fn end_transfer(&mut self, outcome: ChangeOutcome) {
        if let Some(transfer) = self.transfer.take() {
            self.ready.outcomes.push((transfer.ticket, outcome));
        }
    }

    /// Starts an election at the leader's request, without a pre-vote or waiting for a timeout.
    pub(super) fn receive_timeout_now(
        &mut self,
        from: ServerId,
        term: Term,
    ) -> Result<(), InvariantViolation> {
        let is_from_leader = self.role == Role::Follower && self.leader == Some(from);
        let can_campaign = self.members().is_voter(self.config.id)
            && self.installing().is_none()
            && !self.abstains();
        if term == self.term && is_from_leader && can_campaign {
            self.become_candidate(true)
        } else {
            Ok(())
        }
    }
}
