//! The simulated network, with partitions and lost, duplicated and delayed messages.

use rand::Rng;
use rand_pcg::Pcg64Mcg;
use std::collections::{BTreeMap, BTreeSet};
use strata::raft::{AppendResult, Message};
use strata::types::ServerId;

/// Maximum number of messages per simulated second between all servers. More is reported as a message storm.
pub const MAX_MESSAGES_PER_SECOND: u64 = 20_000;

/// The kinds of messages that a filter can drop.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageKind {
    Append,
    /// A successful response to an append.
    Acknowledgement,
    Heartbeat,
    Vote,
    SnapshotReply,
}

impl MessageKind {
    fn from_message(message: &Message) -> Option<Self> {
        Some(match message {
            Message::Append { .. } => Self::Append,
            Message::AppendReply {
                result: AppendResult::Matched { .. },
                ..
            } => Self::Acknowledgement,
            Message::Heartbeat { .. } => Self::Heartbeat,
            Message::VoteReply { pre: false, .. } => Self::Vote,
            Message::TransferReply { .. } => Self::SnapshotReply,
            _ => return None,
        })
    }
}

#[derive(Default)]
pub struct Network {
    /// For a server and a kind of message, the time until which such messages from and to it are dropped.
    filters: BTreeMap<(ServerId, MessageKind), u64>,
    cut: BTreeSet<(ServerId, ServerId)>,
    /// Whether all faults have been healed and no new ones are injected.
    pub healed: bool,
    second: u64,
    /// Number of messages sent in the current second.
    pub sent: u64,
}

impl Network {
    pub fn is_cut(&self, from: ServerId, to: ServerId) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Drops messages of one kind from and to a server until the given time, or until the network is healed.
    pub fn filter(&mut self, server: ServerId, kind: MessageKind, until_ms: u64) {
        self.filters.insert((server, kind), until_ms);
    }

    pub fn is_filtered(
        &self,
        from: ServerId,
        to: ServerId,
        message: &Message,
        now_ms: u64,
    ) -> bool {
        let drops = |server, kind| {
            self.filters
                .get(&(server, kind))
                .is_some_and(|until_ms| now_ms < *until_ms)
        };
        !self.healed
            && MessageKind::from_message(message)
                .is_some_and(|kind| drops(from, kind) || drops(to, kind))
    }

    pub fn reconnect(&mut self) {
        self.cut.clear();
    }

    /// Isolates one server by dropping its outgoing messages, its incoming messages, or both.
    pub fn isolate(&mut self, id: ServerId, others: &[ServerId], outgoing: bool, incoming: bool) {
        for &other in others.iter().filter(|&&other| other != id) {
            if outgoing {
                self.cut.insert((id, other));
            }
            if incoming {
                self.cut.insert((other, id));
            }
        }
    }

    /// Partitions the servers into two random groups.
    pub fn partition(&mut self, servers: &[ServerId], rng: &mut Pcg64Mcg) {
        let side: BTreeSet<ServerId> = servers
            .iter()
            .copied()
            .filter(|_| rng.next_u64().is_multiple_of(2))
            .collect();
        for &from in servers {
            for &to in servers {
                if side.contains(&from) != side.contains(&to) {
                    self.cut.insert((from, to));
                }
            }
        }
    }

    /// Returns the delay in milliseconds of each copy of a message. The list is empty if the message is lost.
    pub fn send(&mut self, now_ms: u64, rng: &mut Pcg64Mcg) -> Vec<u64> {
        if now_ms / 1_000 != self.second {
            (self.second, self.sent) = (now_ms / 1_000, 0);
        }
        self.sent += 1;
        let mut draw = |below: u64| rng.next_u64() % below;
        let copies = match (self.healed, draw(100)) {
            (false, 0..4) => 0,
            (false, 4..7) => 2,
            _ => 1,
        };
        (0..copies)
            .map(|_| {
                let slow = !self.healed && draw(100) < 5;
                1 + draw(if slow { 400 } else { 8 })
            })
            .collect()
    }
}
