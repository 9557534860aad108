//! Delivers messages between shards ([`crate::machine::ChannelOp`]).
//!
//! Every server hosts all shards, so delivery is local. The leader of the sending shard offers its outbox to the
//! receiving shard's replica on the same server, which proposes to take the messages, whether or not it is the leader.
//! Each replica that applies that entry notifies the sending shard's local replica, whose leader then proposes to
//! remove the messages from the outbox. Any step may be lost, in which case the messages are offered again.
//!
//! A server that starts a global snapshot notifies all its replicas, and those that are leaders append a marker to
//! their logs. On other servers, the first replica to apply such a marker notifies the other local replicas, unless a
//! message has already carried the snapshot number to them.

use super::{Effect, Input, Replica};
use crate::api::KvOp;
use crate::bugs::Bug;
use crate::machine::{ChannelOp, Command, MAX_MESSAGES_PER_ENTRY, Message};
use crate::raft::{InvariantViolation, Role};
use crate::types::ShardId;
use std::collections::BTreeMap;

/// Messages that are not taken within this time are offered again.
const REOFFER_MS: u64 = 250;
/// Minimum interval between proposals that remove delivered messages from the outbox.
const FORGET_EVERY_MS: u64 = 50;

#[derive(Default)]
pub struct Channels {
    offered: BTreeMap<ShardId, Offered>,
    /// For each other shard, the last message it is known to have taken and the newest global snapshot it had passed by
    /// then.
    taken: BTreeMap<ShardId, (u64, u64)>,
    last_removal_ms: u64,
    snapshot: Snapshot,
}

/// Numbers of global snapshots.
#[derive(Default)]
struct Snapshot {
    /// The newest snapshot that was announced to all shards on this server.
    announced: u64,
    /// The last snapshot that was proposed. `retry_at_ms` is when the proposal may be repeated.
    proposed: u64,
    retry_at_ms: u64,
}

/// The messages offered to one shard.
#[derive(Clone, Copy, Default)]
struct Offered {
    /// The first message not yet taken. `since_ms` is when it was last offered.
    first: u64,
    since_ms: u64,
    last: u64,
}

impl Replica {
    /// Offers the messages in the outbox to their shards.
    pub(super) fn offer_messages(&mut self) {
        if self.raft.role() != Role::Leader {
            self.channels.offered.clear();
            return;
        }
        let waiting: Vec<_> = self.machine.outbox().collect();
        for (shard, first, last) in waiting {
            let offered = self.channels.offered.entry(shard).or_default();
            let no_progress = offered.first == first;
            if !no_progress || self.now_ms >= offered.since_ms + REOFFER_MS {
                offered.since_ms = self.now_ms;
                offered.first = first;
                if no_progress {
                    offered.last = 0;
                }
            }
            let from = first.max(offered.last + 1);
            if from > last {
                continue;
            }
            let messages = self.machine.messages(shard, from, MAX_MESSAGES_PER_ENTRY);
            offered.last = from + messages.len() as u64 - 1;
            let input = Input::Offered {
                from: self.config.shard.unwrap_or_default(),
                first: from,
                messages,
                snapshot: if Bug::SnapshotOvertaken.is_planted() {
                    0
                } else {
                    self.machine.cut().snapshot
                },
            };
            self.send_to_shard(shard, input);
        }
    }

    /// Proposes to take the messages that another shard offers.
    pub(super) fn take_offered(
        &mut self,
        from: ShardId,
        first: u64,
        messages: Vec<Message>,
        snapshot: u64,
    ) -> Result<(), InvariantViolation> {
        if self.machine.taken_from(from) + 1 >= first + messages.len() as u64 {
            self.report_taken(from);
            return Ok(());
        }
        self.propose_channel(ChannelOp::Take {
            from,
            first,
            messages,
            snapshot,
        })
    }

    /// Notifies the sender after an entry that takes its messages was applied.
    pub(super) fn channel_applied(&mut self, op: &ChannelOp) {
        if let ChannelOp::Take { from, .. } = op {
            self.report_taken(*from);
        }
    }

    fn report_taken(&mut self, from: ShardId) {
        let input = Input::TakenBy {
            by: self.config.shard.unwrap_or_default(),
            up_to: self.machine.taken_from(from),
            snapshot: self.machine.cut().snapshot,
        };
        self.send_to_shard(from, input);
    }

    fn send_to_shard(&mut self, shard: ShardId, input: Input) {
        let input = Box::new(input);
        self.effects.push(Effect::ToShard { shard, input });
    }

    /// Records that another shard has taken this shard's messages up to `up_to`.
    pub(super) fn taken_by(&mut self, by: ShardId, up_to: u64, snapshot: u64) {
        let known = self.channels.taken.entry(by).or_default();
        *known = (up_to.max(known.0), snapshot.max(known.1));
    }

    /// Proposes to remove delivered messages from the outbox.
    pub(super) fn forget_taken(&mut self) -> Result<(), InvariantViolation> {
        if self.raft.role() != Role::Leader
            || self.now_ms < self.channels.last_removal_ms + FORGET_EVERY_MS
        {
            return Ok(());
        }
        let waiting: Vec<_> = self.machine.outbox().collect();
        for (by, first, _) in waiting {
            let mut taken = self.channels.taken.get(&by).copied();
            if Bug::MessageForgottenEarly.is_planted() {
                let offered = self.channels.offered.get(&by);
                taken = offered.map(|offered| (offered.last, 0));
            }
            if let Some((up_to, snapshot)) = taken.filter(|(up_to, _)| *up_to >= first) {
                self.channels.last_removal_ms = self.now_ms;
                let snapshot = if Bug::ForgottenBeforeSnapshot.is_planted() {
                    0
                } else {
                    snapshot
                };
                self.propose_channel(ChannelOp::Taken {
                    by,
                    up_to,
                    snapshot,
                })?;
            }
        }
        Ok(())
    }

    pub(super) fn request_snapshot_marker(
        &mut self,
        number: u64,
    ) -> Result<(), InvariantViolation> {
        let snapshot = &mut self.channels.snapshot;
        snapshot.announced = number.max(snapshot.announced);
        self.propose_snapshot_marker()
    }

    /// Proposes the marker for the newest requested global snapshot, unless the log already has it.
    pub(super) fn propose_snapshot_marker(&mut self) -> Result<(), InvariantViolation> {
        let now_ms = self.now_ms;
        let snapshot = &mut self.channels.snapshot;
        let number = snapshot.announced;
        let in_progress = snapshot.proposed == number && now_ms < snapshot.retry_at_ms;
        if number <= self.machine.cut().snapshot || self.raft.role() != Role::Leader || in_progress
        {
            return Ok(());
        }
        (snapshot.proposed, snapshot.retry_at_ms) = (number, now_ms + REOFFER_MS);
        self.propose_channel(ChannelOp::Snapshot(number))
    }

    /// Announces a global snapshot that arrived through this shard's log to the other shards on this server.
    pub(super) fn announce_snapshot(&mut self) {
        let passed = self.machine.cut().snapshot;
        if self.config.shard.is_some() && passed > self.channels.snapshot.announced {
            self.channels.snapshot.announced = passed;
            self.effects.push(Effect::Snapshot(passed));
        }
    }

    fn propose_channel(&mut self, op: ChannelOp) -> Result<(), InvariantViolation> {
        let command = Command {
            origin: None,
            session: None,
            op: KvOp::Channel(op),
        };
        // Without a leader the proposal is dropped, and retried later.
        self.raft.propose(command.encode().into()).map(|_| ())
    }
}
