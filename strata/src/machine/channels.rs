//! Exactly-once messages between the state machines of shards, and consistent global snapshots.
//!
//! Each pair of shards has a channel in each direction. A message is numbered and stored in the sender's outbox, which
//! is part of its state, and is sent once the entry that wrote it is committed. The receiver takes messages in order
//! through entries in its own log, and records the last number, so duplicates have no effect. The sender learns that
//! number through another entry and then removes the delivered messages. [`crate::replica`] transports the messages.
//!
//! A global snapshot is a position in each shard's log ([`Cut`]) such that the states at those positions are mutually
//! consistent. Every message carries the number of the newest snapshot that its sender has passed, and a receiver
//! passes a newer snapshot before processing the message (Lai and Yang 1987). So before its own cut, no shard has taken
//! a message sent after the sender's cut, or removed one that was taken after the receiver's cut. Every message in
//! flight is therefore in its sender's outbox.

use super::command::Input;
use super::{Applied, Machine, Refusal, stored, transaction};
use crate::bugs::Bug;
use crate::types::{Index, ShardId};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

/// Maximum number of messages that one log entry delivers, so that it does not delay other entries.
pub const MAX_MESSAGES_PER_ENTRY: usize = 256;

/// A message from one shard to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// An amount in transit from a key of the sender to a key of the receiver.
    Credit {
        from: String,
        to: String,
        amount: i64,
    },
}

/// An internal channel operation in a shard's log. Clients cannot submit these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChannelOp {
    /// Takes messages from the shard `from`, numbered from `first`.
    Take {
        from: ShardId,
        first: u64,
        messages: Vec<Message>,
        /// The newest snapshot that the sender had passed.
        snapshot: u64,
    },
    /// Shard `by` has taken all messages sent to it up to `up_to`.
    Taken {
        by: ShardId,
        up_to: u64,
        /// The newest snapshot that it had passed by then.
        snapshot: u64,
    },
    /// The marker of the global snapshot with this number.
    Snapshot(u64),
}

impl ChannelOp {
    /// Returns the number of the global snapshot that this operation carries, or 0 if there is none.
    pub fn snapshot(&self) -> u64 {
        match self {
            ChannelOp::Take { snapshot, .. } | ChannelOp::Taken { snapshot, .. } => *snapshot,
            ChannelOp::Snapshot(number) => *number,
        }
    }
}

/// Where a global snapshot cuts the log of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The snapshot's number, or 0 if there has been none.
    pub snapshot: u64,
    /// The last entry that the snapshot includes.
    pub index: Index,
}

/// The numbers of the last messages sent to and taken from another shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Numbers {
    pub sent: u64,
    pub taken: u64,
}

/// The first and last message number in the outbox for each shard. Cached, so that the pages need not be read.
pub(super) type Outbox = BTreeMap<ShardId, (u64, u64)>;

impl Machine {
    /// Where the newest global snapshot cut this shard's log.
    pub fn cut(&self) -> Cut {
        self.cut
    }

    /// Returns the number of the last message taken from a shard.
    pub fn taken_from(&self, shard: ShardId) -> u64 {
        self.numbers(shard).taken
    }

    /// Returns the values that [`Machine::taken_from`] can have in shard `to` at a consistent cut. That shard has taken
    /// all messages that have left the outbox, and none that was not sent.
    pub(crate) fn expected_taken(&self, to: ShardId) -> RangeInclusive<u64> {
        let sent = self.numbers(to).sent;
        let removed = self.outbox.get(&to).map_or(sent, |(first, _)| first - 1);
        removed..=sent
    }

    /// Returns each shard with undelivered messages, and the first and last number of those messages.
    pub fn outbox(&self) -> impl Iterator<Item = (ShardId, u64, u64)> + '_ {
        let outbox = self.outbox.iter();
        outbox.map(|(shard, (first, last))| (*shard, *first, *last))
    }

    /// Returns up to `limit` messages in the outbox for `shard`, starting at number `first`.
    pub fn messages(&self, shard: ShardId, first: u64, limit: usize) -> Vec<Message> {
        let mut messages = Vec::new();
        self.pages
            .scan(&stored::message(shard, first), |key, value| {
                if messages.len() >= limit || !stored::is_message_to(key, shard) {
                    return ControlFlow::Break(());
                }
                // Decoding cannot fail, because this program encoded the value.
                messages.extend(stored::read_message(&mut Input(value)).ok());
                ControlFlow::Continue(())
            });
        messages
    }

    fn numbers(&self, shard: ShardId) -> Numbers {
        let stored = self.pages.get(&stored::channel(shard));
        let numbers = stored.and_then(|bytes| stored::decode_pair(bytes).ok());
        let (sent, taken) = numbers.unwrap_or_default();
        Numbers { sent, taken }
    }

    fn store_numbers(&mut self, index: Index, shard: ShardId, numbers: Numbers) {
        let bytes = stored::encode_pair(numbers.sent, numbers.taken);
        self.pages.put(index, &stored::channel(shard), &bytes);
    }

    pub(super) fn send(&mut self, index: Index, to: ShardId, message: &Message) {
        let mut numbers = self.numbers(to);
        numbers.sent += 1;
        self.store_numbers(index, to, numbers);
        let mut bytes = Vec::new();
        stored::put_message(&mut bytes, message);
        let key = stored::message(to, numbers.sent);
        self.pages.put(index, &key, &bytes);
        let range = self
            .outbox
            .entry(to)
            .or_insert((numbers.sent, numbers.sent));
        range.1 = numbers.sent;
    }

    pub(super) fn apply_channel(&mut self, index: Index, op: &ChannelOp) {
        let snapshot = op.snapshot();
        if snapshot > self.cut.snapshot {
            let index_before = index - 1;
            self.cut = Cut {
                snapshot,
                index: index_before,
            };
            let cut = stored::encode_pair(snapshot, index_before);
            self.pages.put(index, stored::CUT, &cut);
        }
        match op {
            ChannelOp::Snapshot(_) => {}
            ChannelOp::Take {
                from,
                first,
                messages,
                ..
            } => {
                let mut numbers = self.numbers(*from);
                for (number, message) in (*first..).zip(messages) {
                    // Skip duplicates, and messages after a gap. The latter will be offered again.
                    let apply_duplicate =
                        number <= numbers.taken && Bug::MessageTakenTwice.is_planted();
                    if number == numbers.taken + 1 || apply_duplicate {
                        numbers.taken = number.max(numbers.taken);
                        self.store_numbers(index, *from, numbers);
                        self.receive(index, *from, message);
                        // Receiving may have sent a message back, which changes the numbers.
                        numbers = self.numbers(*from);
                    }
                }
            }
            ChannelOp::Taken { by, up_to, .. } => {
                let Some((first, last)) = self.outbox.get(by).copied() else {
                    return;
                };
                for number in first..=last.min(*up_to) {
                    self.pages.remove(index, &stored::message(*by, number));
                }
                if *up_to < last {
                    self.outbox.insert(*by, (first.max(up_to + 1), last))
                } else {
                    self.outbox.remove(by)
                };
            }
        }
    }

    fn receive(&mut self, index: Index, sender: ShardId, message: &Message) {
        let Message::Credit { from, to, amount } = message;
        match transaction::sum(self.get(to).as_deref(), *amount) {
            Ok(sum) => self.set(index, to, sum.to_string().as_bytes()),
            // Return the amount to its source. If that key does not hold a number either, it was overwritten in the
            // meantime, and the amount is dropped like the rest of its balance.
            Err(_) if !from.is_empty() => {
                let refund = Message::Credit {
                    from: String::new(),
                    to: from.clone(),
                    amount: *amount,
                };
                self.send(index, sender, &refund);
            }
            Err(_) => {}
        }
    }

    /// Returns the result of withdrawing `amount` from a key, without applying it.
    pub(super) fn evaluate_transfer(&self, index: Index, from: &str, amount: i64) -> Applied {
        let left = amount.checked_neg().ok_or(Refusal::Overflow);
        let left = left.and_then(|taken| transaction::sum(self.get(from).as_deref(), taken));
        match left {
            Ok(sum) if sum < 0 => Applied::Unmet { condition: 0 },
            Ok(sum) => Applied::Sum { index, sum },
            Err(why) => Applied::Refused { step: None, why },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Command;
    use super::*;
    use crate::api::KvOp;
    use rand::{Rng, SeedableRng};
    use rand_pcg::Pcg64Mcg;

    const SHARDS: u16 = 3;
    const START: i64 = 100;

    /// A set of shards whose logs and channels the test drives.
    struct Bank {
        machines: Vec<Machine>,
        /// The state of each shard at its cut, by global snapshot number.
        snapshots: BTreeMap<u64, Vec<Option<Machine>>>,
    }

    impl Bank {
        fn new() -> Self {
            let mut bank = Self {
                machines: vec![Machine::new(); SHARDS.into()],
                snapshots: BTreeMap::new(),
            };
            for shard in 0..SHARDS {
                bank.apply(
                    shard,
                    KvOp::Put {
                        key: account(shard),
                        value: START.to_string(),
                    },
                );
            }
            bank
        }

        fn apply(&mut self, shard: u16, op: KvOp) -> Applied {
            let machine = &mut self.machines[usize::from(shard)];
            let command = Command {
                origin: None,
                session: None,
                op,
            };
            // Round-trip the command through its log encoding.
            let command = Command::decode(&command.encode()).unwrap();
            let before = machine.clone();
            let applied = machine.apply(machine.applied() + 1, &command);
            let cut = machine.cut();
            if cut != before.cut() {
                assert_eq!(cut.index, before.applied());
                let states = self.snapshots.entry(cut.snapshot);
                let states = states.or_insert_with(|| vec![None; SHARDS.into()]);
                states[usize::from(shard)] = Some(before);
            }
            applied
        }

        fn transfer(&mut self, from: u16, to: u16, amount: i64) -> Applied {
            self.apply(
                from,
                KvOp::Transfer {
                    from: account(from),
                    to: account(to),
                    amount,
                    shard: ShardId(to),
                },
            )
        }

        /// Offers messages from an outbox. The first may be a duplicate or come after a gap.
        fn offer(&mut self, from: u16, to: u16, skip: u64, limit: usize) {
            let sender = &self.machines[usize::from(from)];
            let waiting = sender.outbox().find(|(shard, ..)| *shard == ShardId(to));
            let Some((_, first, _)) = waiting else { return };
            let first = first + skip;
            let take = ChannelOp::Take {
                from: ShardId(from),
                first,
                messages: sender.messages(ShardId(to), first, limit),
                snapshot: sender.cut().snapshot,
            };
            self.apply(to, KvOp::Channel(take));
        }

        fn acknowledge(&mut self, from: u16, to: u16) {
            let receiver = &self.machines[usize::from(to)];
            let taken = ChannelOp::Taken {
                by: ShardId(to),
                up_to: receiver.taken_from(ShardId(from)),
                snapshot: receiver.cut().snapshot,
            };
            self.apply(from, KvOp::Channel(taken));
        }

        fn balance(&self, shard: u16) -> i64 {
            let stored_value = self.machines[usize::from(shard)].get(&account(shard));
            stored_value.map_or(0, |stored_value| stored_value.parse().unwrap())
        }
    }

    fn account(shard: u16) -> String {
        format!("account{shard}")
    }

    #[test]
    fn money_is_conserved_under_duplicate_late_and_partial_offers() {
        for seed in 0..20 {
            let mut rng = Pcg64Mcg::seed_from_u64(seed);
            let mut draw = |below: u64| (rng.next_u64() % below) as u16;
            let mut bank = Bank::new();
            for _ in 0..600 {
                let from = draw(SHARDS.into());
                let to = (from + 1 + draw(u64::from(SHARDS) - 1)) % SHARDS;
                match draw(6) {
                    0 | 1 => _ = bank.transfer(from, to, 1 + i64::from(draw(40))),
                    2 | 3 => bank.offer(from, to, draw(3).into(), 1 + usize::from(draw(4))),
                    4 => bank.acknowledge(from, to),
                    _ => {
                        // Simulate a restart from a checkpoint.
                        let machine = &mut bank.machines[usize::from(from)];
                        *machine = Machine::from_capture(machine.capture()).unwrap();
                    }
                }
            }
            for _ in 0..600 {
                for from in 0..SHARDS {
                    for to in 0..SHARDS {
                        bank.offer(from, to, 0, MAX_MESSAGES_PER_ENTRY);
                        bank.acknowledge(from, to);
                    }
                }
            }
            let total: i64 = (0..SHARDS).map(|shard| bank.balance(shard)).sum();
            assert_eq!(total, i64::from(SHARDS) * START, "seed {seed}");
            for machine in &bank.machines {
                assert_eq!(machine.outbox().count(), 0);
            }
        }
    }

    /// Returns the sum of all balances and all amounts in flight.
    fn total(machines: &[Machine]) -> i64 {
        let shards = (0..SHARDS).map(ShardId);
        let stored_value = shards.clone().map(|shard| {
            let stored_value = machines[shard.index()].get(&account(shard.0));
            stored_value.map_or(0, |stored_value| stored_value.parse().unwrap())
        });
        let in_flight = shards.map(|from| {
            let sender = &machines[from.index()];
            let waiting = sender.outbox().map(|(to, first, _)| {
                let taken = machines[to.index()].taken_from(from);
                assert!(taken + 1 >= first, "removed before it was taken");
                let messages = sender.messages(to, first.max(taken + 1), usize::MAX);
                let amounts = messages.iter().map(|Message::Credit { amount, .. }| amount);
                amounts.sum::<i64>()
            });
            waiting.sum::<i64>()
        });
        stored_value.sum::<i64>() + in_flight.sum::<i64>()
    }

    #[test]
    fn every_global_snapshot_holds_all_money_though_no_shard_waits_for_another() {
        let mut complete_snapshots = 0;
        for seed in 0..40 {
            let mut rng = Pcg64Mcg::seed_from_u64(seed);
            let mut draw = |below: u64| (rng.next_u64() % below) as u16;
            let mut bank = Bank::new();
            let mut number = 0;
            for _ in 0..800 {
                let from = draw(SHARDS.into());
                let to = (from + 1 + draw(u64::from(SHARDS) - 1)) % SHARDS;
                match draw(12) {
                    0..5 => _ = bank.transfer(from, to, 1 + i64::from(draw(40))),
                    5..8 => bank.offer(from, to, draw(2).into(), 1 + usize::from(draw(4))),
                    8..11 => bank.acknowledge(from, to),
                    _ => {
                        // One shard starts a snapshot. The others learn of it from messages, or from a marker that may
                        // be late or redundant.
                        number += u64::from(draw(3) == 0);
                        bank.apply(from, KvOp::Channel(ChannelOp::Snapshot(number)));
                    }
                }
            }
            for (number, states) in &bank.snapshots {
                let states: Option<Vec<Machine>> = states.iter().cloned().collect();
                if let Some(states) = states {
                    let all = i64::from(SHARDS) * START;
                    assert_eq!(total(&states), all, "seed {seed}, snapshot {number}");
                    complete_snapshots += 1;
                }
            }
        }
        assert!(complete_snapshots > 200, "{complete_snapshots}");
    }

    #[test]
    fn an_undeliverable_amount_is_returned_and_overdrafts_are_rejected() {
        let mut bank = Bank::new();
        assert_eq!(
            bank.transfer(0, 1, START + 1),
            Applied::Unmet { condition: 0 }
        );
        bank.apply(
            1,
            KvOp::Put {
                key: account(1),
                value: "closed".into(),
            },
        );
        assert_eq!(bank.transfer(0, 1, 30), Applied::Sum { index: 3, sum: 70 });
        assert_eq!(bank.machines[0].outbox().count(), 1);
        bank.offer(0, 1, 0, 10);
        bank.offer(1, 0, 0, 10);
        bank.acknowledge(0, 1);
        bank.acknowledge(1, 0);
        assert_eq!(bank.balance(0), START);
        assert_eq!(bank.machines[1].get("account1").as_deref(), Some("closed"));
    }
}
