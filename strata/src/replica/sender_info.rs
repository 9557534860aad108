//! The sender information attached to each message, and the filtering of messages by lineage.
//!
//! Raft compares logs by index and term, which are meaningless across lineages: the lineage with the higher term would
//! overwrite entries that the other has committed. Servers of different lineages therefore ignore each other. A server
//! with an empty data directory joins the lineage of the leader that admits it.

use super::{Effect, Replica};
use crate::raft::{InvariantViolation, Message, Role};
use crate::types::{ClusterId, Lineage, ServerId};
use std::collections::BTreeMap;
use std::fmt;

/// Information about the sender that accompanies each Raft message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SenderInfo {
    /// `None` if the sender's data directory is empty.
    pub lineage: Option<Lineage>,
    pub cluster: Option<ClusterId>,
    /// Whether the sender is a leader that rejects writes because its log has reached the limit.
    pub overloaded: bool,
    /// Whether the sender understands requests for admission, which releases up to 0.3.0 do not.
    pub admits: bool,
}

impl fmt::Display for SenderInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lineage = self.lineage.unwrap_or_default();
        let origin = if lineage.is_restored() {
            "restored"
        } else {
            "started empty"
        };
        match self.cluster {
            Some(cluster) => write!(f, "lineage {lineage} ({origin}, cluster {cluster})"),
            None => write!(f, "lineage {lineage} ({origin})"),
        }
    }
}

/// What this server has learned from its peers' [`SenderInfo`].
#[derive(Default)]
pub struct PeerInfo {
    refused: BTreeMap<ServerId, Lineage>,
    overloaded: Option<ServerId>,
}

impl Replica {
    /// Returns the sender information to attach to the messages of the last step.
    pub fn sender_info(&self) -> SenderInfo {
        SenderInfo {
            lineage: (self.raft.last_index() > 0).then(|| self.raft.lineage()),
            cluster: self.cluster(),
            overloaded: self.raft.role() == Role::Leader && self.leader_is_overloaded(),
            admits: true,
        }
    }

    pub(super) fn leader_is_overloaded(&self) -> bool {
        match self.raft.role() {
            Role::Leader => self.checkpointing.backlog > self.config.backlog_bytes,
            _ => {
                self.peer_info.overloaded.is_some()
                    && self.peer_info.overloaded == self.raft.leader()
            }
        }
    }

    pub(super) fn receive_with_sender_info(
        &mut self,
        from: ServerId,
        sender_info: SenderInfo,
        message: Message,
    ) -> Result<(), InvariantViolation> {
        if let (Some(local_lineage), Some(peer_lineage)) =
            (self.sender_info().lineage, sender_info.lineage)
            && !local_lineage.fits(peer_lineage)
        {
            if self.peer_info.refused.insert(from, peer_lineage) != Some(peer_lineage) {
                self.effects.push(Effect::Refused {
                    server: from,
                    standing: sender_info,
                });
            }
            if matches!(message, Message::VoteRequest { .. }) {
                // Respond, so that the sender can report the mismatch to its operator too.
                self.effects.push(Effect::Send {
                    to: from,
                    message: Message::NOTHING,
                });
            }
            return Ok(());
        }
        let message = if sender_info.admits {
            self.earlier_leader.upgraded(from);
            message
        } else {
            self.earlier_leader
                .incoming(from, message, self.config.raft.nonce)
        };
        self.receive_message(from, message)?;
        if self.raft.leader() == Some(from) {
            self.peer_info.overloaded = sender_info.overloaded.then_some(from);
        }
        Ok(())
    }

    fn receive_message(
        &mut self,
        from: ServerId,
        message: Message,
    ) -> Result<(), InvariantViolation> {
        if matches!(message, Message::Propose { .. }) && self.leader_is_overloaded() {
            // The sender did not know about the overload yet, and will retry.
            return Ok(());
        }
        self.join.observe(&message);
        self.raft.receive(from, message)
    }
}
