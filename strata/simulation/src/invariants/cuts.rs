//! A global snapshot is a consistent cut (Chandy and Lamport 1985). A message between shards is sent, then taken
//! (applied) by the receiver, and then forgotten (removed from the outbox) by the sender. No snapshot may contain one
//! of these events without the preceding one.
//!
//! Restoring from the archive tests this only for the few snapshots that are restored.

use super::Violation;
use std::collections::BTreeMap;
use strata::machine::Machine;
use strata::types::{Index, ShardId};

/// The messages from one shard to another. For each message that is still in the outbox, the maps hold a snapshot that is
/// known to precede the event.
#[derive(Default)]
struct Channel {
    sent: BTreeMap<u64, u64>,
    taken: BTreeMap<u64, u64>,
    last_taken: u64,
}

/// The newest snapshot that a shard had passed before and after some entries.
#[derive(Clone, Copy)]
struct Passed {
    before: u64,
    after: u64,
}

impl Channel {
    /// Checks the sender's outbox, given as the numbers of its first and last message.
    fn check_sender(&mut self, outbox: Option<(u64, u64)>, passed: Passed) -> Result<(), String> {
        let (first, last) = outbox.unwrap_or((u64::MAX, 0));
        for number in first..=last {
            self.sent.entry(number).or_insert(passed.before);
        }
        self.sent.retain(|number, _| *number >= first);
        let mut forgotten = self.taken.extract_if(..first, |_, _| true);
        match forgotten.find(|(_, snapshot)| *snapshot > passed.after) {
            Some((number, snapshot)) => Err(format!(
                "message {number} was forgotten before snapshot {snapshot} and taken after it"
            )),
            None => Ok(()),
        }
    }

    /// Checks the receiver, given the number of the last message that it has taken.
    fn check_receiver(&mut self, last_taken: u64, passed: Passed) -> Result<(), String> {
        let new = self.sent.range(self.last_taken + 1..);
        for (&number, &snapshot) in new.take_while(|(number, _)| **number <= last_taken) {
            if snapshot > passed.after {
                return Err(format!(
                    "message {number} was taken before snapshot {snapshot} and sent after it"
                ));
            }
            self.taken.insert(number, passed.before);
        }
        self.last_taken = last_taken.max(self.last_taken);
        Ok(())
    }
}

/// Tracks each shard through the replica with the highest applied index.
#[derive(Default)]
pub struct Cuts {
    /// The highest applied index of each shard, and the newest snapshot that it had passed there.
    applied: BTreeMap<ShardId, (Index, u64)>,
    /// The channels, by sender and receiver.
    channels: BTreeMap<(ShardId, ShardId), Channel>,
}

impl Cuts {
    pub fn check(
        &mut self,
        shard: ShardId,
        shards: u16,
        machine: &Machine,
    ) -> Result<(), Violation> {
        let (applied, before) = self.applied.get(&shard).copied().unwrap_or_default();
        if machine.applied() <= applied || machine.has_waiting() {
            return Ok(());
        }
        let others = (0..shards).map(ShardId).filter(|other| *other != shard);
        let taken: Vec<_> = others
            .map(|other| (other, machine.taken_from(other)))
            .collect();
        if machine.corruption().is_some() {
            return Ok(());
        }
        let after = machine.cut().snapshot;
        let passed = Passed { before, after };
        self.applied.insert(shard, (machine.applied(), after));
        let violation = |from: ShardId, to: ShardId, what| {
            Violation(format!("from shard {} to shard {}, {what}", from.0, to.0))
        };
        for (other, last_taken) in taken {
            let outbox = machine
                .outbox()
                .find(|(to, ..)| *to == other)
                .map(|(_, first, last)| (first, last));
            let outgoing = self.channels.entry((shard, other)).or_default();
            outgoing
                .check_sender(outbox, passed)
                .map_err(|what| violation(shard, other, what))?;
            let incoming = self.channels.entry((other, shard)).or_default();
            incoming
                .check_receiver(last_taken, passed)
                .map_err(|what| violation(other, shard, what))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_of_a_message_pass_a_snapshot_in_order() {
        let holds = |sent, taken, forgotten| {
            let at = |snapshot| Passed {
                before: snapshot,
                after: snapshot,
            };
            let mut channel = Channel::default();
            channel.check_sender(Some((1, 1)), at(sent)).is_ok()
                && channel.check_receiver(1, at(taken)).is_ok()
                && channel.check_sender(None, at(forgotten)).is_ok()
        };
        assert!(holds(1, 1, 1) && holds(1, 2, 2) && holds(1, 1, 2));
        assert!(!holds(2, 1, 2) && !holds(1, 2, 1));
    }
}
