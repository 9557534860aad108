//! What a server says of itself with each message, and which messages are not taken for it.
//!
//! Raft compares logs by index and term, which say nothing between two lineages: the one with the higher term would overwrite what
//! the other has committed. So they don't hear each other. A server with an empty folder hears all, and joins the first that leads it.

use super::{Effect, Replica};
use crate::raft::{Impossible, Message, Role};
use crate::types::{ClusterId, Lineage, ServerId};
use std::collections::BTreeMap;
use std::fmt;

/// See the module.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// `None`: its folder is empty.
    pub lineage: Option<Lineage>,
    pub cluster: Option<ClusterId>,
    /// It leads and takes no writes: its log is at the limit.
    pub overloaded: bool,
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lineage = self.lineage.unwrap_or_default();
        let origin = if lineage.is_restored() {
            "restored"
        } else {
            "begun empty"
        };
        match self.cluster {
            Some(cluster) => write!(f, "lineage {lineage} ({origin}, cluster {cluster})"),
            None => write!(f, "lineage {lineage} ({origin})"),
        }
    }
}

/// What the others have said.
#[derive(Default)]
pub struct Heard {
    refused: BTreeMap<ServerId, Lineage>,
    /// One of them has a restored folder.
    restored: bool,
    overloaded: Option<ServerId>,
}

impl Replica {
    /// To be sent along with the messages of the last step.
    pub fn standing(&self) -> Standing {
        Standing {
            lineage: (self.raft.last_index() > 0).then(|| self.raft.lineage()),
            cluster: self.cluster(),
            overloaded: self.raft.role() == Role::Leader && self.leader_is_overloaded(),
        }
    }

    pub(super) fn leader_is_overloaded(&self) -> bool {
        match self.raft.role() {
            Role::Leader => self.images.backlog > self.config.backlog_bytes,
            _ => self.heard.overloaded.is_some() && self.heard.overloaded == self.raft.leader(),
        }
    }

    pub(super) fn take_introduced(
        &mut self,
        from: ServerId,
        standing: Standing,
        message: Message,
    ) -> Result<(), Impossible> {
        match (self.standing().lineage, standing.lineage) {
            (Some(ours), Some(theirs)) if !ours.fits(theirs) => {
                if self.heard.refused.insert(from, theirs) != Some(theirs) {
                    self.effects.push(Effect::Refused {
                        server: from,
                        standing,
                    });
                }
                if matches!(message, Message::VoteRequest { .. }) {
                    // So that it can tell its operator, too.
                    self.effects.push(Effect::Send {
                        to: from,
                        message: Message::NOTHING,
                    });
                }
                return Ok(());
            }
            // Empty servers begin no cluster of their own beside a restored one that they know of.
            (None, None) if self.heard.restored => return Ok(()),
            (None, Some(theirs)) => self.heard.restored |= theirs.is_restored(),
            _ => {}
        }
        self.take_message(from, message)?;
        if self.raft.leader() == Some(from) {
            self.heard.overloaded = standing.overloaded.then_some(from);
        }
        Ok(())
    }

    pub(super) fn take_message(
        &mut self,
        from: ServerId,
        message: Message,
    ) -> Result<(), Impossible> {
        if matches!(message, Message::Propose { .. }) && self.leader_is_overloaded() {
            // Its sender did not know yet, and will ask again.
            return Ok(());
        }
        self.join.observe(&message);
        self.raft.receive(from, message)
    }
}
