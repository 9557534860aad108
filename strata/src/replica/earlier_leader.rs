//! Admission of an empty server by a leader of release 0.3.0 or earlier, during a rolling upgrade.
//!
//! Such a leader ignores requests for admission, so the server requests a read index instead. The leader responds with
//! its commit index after a quorum without this server has confirmed its leadership. With up to four voters, that quorum
//! includes every candidate that could still use a forgotten vote. With more, an election that is under way at that very
//! moment could use one, as it could if this server ran the earlier release too.

use crate::raft::{AdmissionMessage, Message};
use crate::types::{ServerId, Term};

/// The last leader of an earlier release that this server has heard from, and its term.
#[derive(Default)]
pub struct EarlierLeader(Option<(ServerId, Term)>);

impl EarlierLeader {
    /// Translates a message from a server of an earlier release. `nonce` is that of this server.
    pub fn incoming(&mut self, from: ServerId, message: Message, nonce: u64) -> Message {
        if message.claims_to_lead() {
            self.0 = message.term().map(|term| (from, term));
        }
        match (self.0, message) {
            (Some((leader, term)), Message::ReadIndexReply { id, index })
                if leader == from && id == nonce =>
            {
                Message::Admission(AdmissionMessage::Grant { nonce, term, index })
            }
            (_, message) => message,
        }
    }

    /// Records that a server runs a release that admits empty servers.
    pub fn upgraded(&mut self, server: ServerId) {
        self.0.take_if(|(leader, _)| *leader == server);
    }

    /// Translates a message to any server.
    pub fn outgoing(&self, to: ServerId, message: Message) -> Message {
        match (self.0, message) {
            (Some((leader, _)), Message::Admission(AdmissionMessage::Request { nonce }))
                if leader == to =>
            {
                Message::ReadIndex { id: nonce }
            }
            (_, message) => message,
        }
    }
}
