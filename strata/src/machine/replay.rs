//! Bulk replay of many entries whose results are not needed, as after a restart.
//!
//! Only the last blind write to a key matters, and writes to different keys commute. Blind writes are therefore
//! buffered and then applied together, page by page and on several threads. Deduplication still happens in log order.
//! Any other command is applied at its position, after the buffered writes to the keys that it touches. Blind writes to
//! parts that are not loaded yet are deferred until they are.

use super::command::BlindWrite;
use super::{ChannelOp, Command, EntryOutcome, Machine, ReplayError, stored};
use crate::api::KvOp;
use crate::bugs::Bug;
use crate::pages::Change;
use crate::parallel::in_parallel;
use crate::types::{Entry, EntryKind, Index};
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};

/// Maximum number of distinct keys with buffered writes.
const MAX_BUFFERED_KEYS: usize = 1 << 17;
/// Number of entries decoded ahead in parallel. Fewer than [`MIN_PARALLEL_BATCH`] are decoded on one thread.
const READ_AHEAD: usize = 1 << 15;
const MIN_PARALLEL_BATCH: usize = 1 << 11;

/// The effects of replayed entries that the caller must act on.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ReplaySummary {
    /// Whether the membership changed.
    pub members: bool,
    pub channels: Vec<ChannelOp>,
}

/// The last buffered write to each key.
type BufferedWrites<'a> = HashMap<&'a str, (Index, Option<&'a str>), SeededHasher>;

/// A fast hasher with a random seed, so that clients cannot choose colliding keys.
struct SeededHasher(u64);

impl Default for SeededHasher {
    fn default() -> Self {
        Self(RandomState::new().hash_one(0))
    }
}

impl BuildHasher for SeededHasher {
    type Hasher = Self;

    fn build_hasher(&self) -> Self {
        Self(self.0)
    }
}

impl Hasher for SeededHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxhash_rust::xxh3::xxh3_64_with_seed(bytes, self.0);
    }

    /// Ignores the string terminator, which is redundant when hashing a single string.
    fn write_u8(&mut self, _: u8) {}

    fn finish(&self) -> u64 {
        self.0
    }
}

fn read(entry: &Entry) -> Result<Option<BlindWrite<'_>>, ReplayError> {
    match entry.kind {
        EntryKind::Command => {
            BlindWrite::read(&entry.data).map_err(|error| ReplayError::new(entry.index, error))
        }
        EntryKind::Noop | EntryKind::Config => Ok(None),
    }
}

/// Decodes blind writes in place, in parallel, because most of the time is spent on memory loads.
fn read_ahead(
    entries: &[Entry],
    threads: usize,
) -> Result<Vec<Option<BlindWrite<'_>>>, ReplayError> {
    if threads < 2 || entries.len() < MIN_PARALLEL_BATCH {
        return entries.iter().map(read).collect();
    }
    let parts: Vec<_> = entries.chunks(entries.len().div_ceil(threads)).collect();
    let parts = in_parallel(&parts, threads, |part| {
        part.iter().map(read).collect::<Result<Vec<_>, _>>()
    })?;
    Ok(parts.into_iter().flatten().collect())
}

impl Machine {
    /// Applies consecutive entries on up to `threads` threads. The result is the same as applying them one by one.
    pub fn replay(
        &mut self,
        entries: &[Entry],
        threads: usize,
    ) -> Result<ReplaySummary, ReplayError> {
        let mut summary = ReplaySummary::default();
        let mut buffered = BufferedWrites::default();
        for entries in entries.chunks(READ_AHEAD) {
            let read = read_ahead(entries, threads)?;
            for (entry, read) in entries.iter().zip(read) {
                let index = entry.index;

                if entry.kind != EntryKind::Command {
                    let outcome = self.apply_entry(index, entry.kind, &entry.data)?;
                    summary.members |= matches!(outcome, EntryOutcome::Members);
                    continue;
                }
                if let Some(BlindWrite { origin, key, value }) = read {
                    self.applied = index;
                    self.prepare_to_settle();
                    if origin.is_none_or(|origin| self.origins.admit(&origin)) {
                        buffered.insert(key, (index, value));
                    }
                    if buffered.len() >= MAX_BUFFERED_KEYS {
                        self.flush_all(&mut buffered, threads);
                    }
                } else {
                    let command = Command::decode(&entry.data)
                        .map_err(|error| ReplayError::new(index, error))?;
                    self.flush_touched(index, &command.op, &mut buffered, threads);
                    self.apply(index, &command);
                    if let KvOp::Channel(op) = command.op {
                        summary.channels.push(op);
                    }
                }
            }
        }
        self.flush_all(&mut buffered, threads);
        self.pages.prioritize_deferred();
        Ok(summary)
    }

    /// Applies the buffered writes to the keys that an operation touches.
    fn flush_touched(
        &mut self,
        index: Index,
        op: &KvOp,
        buffered: &mut BufferedWrites<'_>,
        threads: usize,
    ) {
        if Bug::WritesWaitTooLong.is_planted() {
            return;
        }
        // Messages may touch any key.
        if matches!(op, KvOp::Channel(_)) {
            return self.flush_all(buffered, threads);
        }
        for key in op.keys() {
            // Use the current index, because a page's LSN must never decrease.
            match buffered.remove(key) {
                Some((_, Some(value))) => self.set(index, key, value.as_bytes()),
                Some((_, None)) => self.remove(index, key),
                None => {}
            }
        }
    }

    fn flush_all(&mut self, buffered: &mut BufferedWrites<'_>, threads: usize) {
        let mut writes: Vec<_> = buffered.drain().collect();
        writes.sort_unstable_by_key(|(key, _)| *key);
        // Build all stored keys in one buffer.
        let length: usize = writes.iter().map(|(key, _)| key.len() + 1).sum();
        let mut keys = Vec::with_capacity(length);
        for (key, _) in &writes {
            keys.push(stored::USER);
            keys.extend_from_slice(key.as_bytes());
        }
        let mut rest = keys.as_slice();
        let changes = writes.iter().map(|(key, (lsn, value))| {
            let (key, others) = rest.split_at(key.len() + 1);
            rest = others;
            Change {
                key,
                value: value.map(str::as_bytes),
                lsn: *lsn,
            }
        });
        let changes: Vec<Change<'_>> = changes.collect();
        let growth = self.pages.change_all(&changes, threads);
        self.count(growth.keys, growth.content);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{ClientId, Condition, Session, Step, Transaction};
    use crate::machine::Origin;
    use crate::types::ServerId;
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg64Mcg;

    /// Generates commands of every kind over a few keys. Some are duplicated, as the network may do.
    fn log(seed: u64, entries: u64) -> Vec<Entry> {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let mut commands: Vec<Command> = Vec::new();
        let log = (1..=entries).map(|index| {
            let key = format!("key{:04}", rng.random_range(0..entries / 4 + 1));
            let value = "v".repeat(rng.random_range(0..600));
            let plain = rng.random_range(0..12) > 0;
            let op = match rng.random_range(0..if plain { 5 } else { 10 }) {
                0 => KvOp::Delete { key },
                1..=4 => KvOp::Put { key, value },
                5 => KvOp::Append {
                    key,
                    value: "x".into(),
                },
                6 => KvOp::Add { key, amount: 3 },
                7 => KvOp::Cas {
                    key,
                    from: None,
                    to: "1".into(),
                },
                8 => KvOp::Register,
                _ => KvOp::Txn(Transaction {
                    conditions: vec![Condition::Is {
                        key: key.clone(),
                        value: None,
                    }],
                    steps: vec![Step::Put { key, value }],
                }),
            };
            let session = (!plain && rng.random_ratio(1, 2)).then(|| Session {
                client: ClientId::Chosen(rng.random_range(1..5)),
                sequence: index / 50 + 1,
            });
            let origin = Some(Origin {
                server: ServerId(1),
                boot: 1,
                sequence: index,
            });
            let duplicate = rng
                .random_ratio(1, 20)
                .then(|| commands.last().cloned())
                .flatten();
            let command = duplicate.unwrap_or(Command {
                origin,
                session,
                op,
            });
            commands.push(command.clone());
            Entry {
                term: 1,
                index,
                kind: EntryKind::Command,
                data: command.encode().into(),
            }
        });
        log.collect()
    }

    fn one_by_one(machine: &mut Machine, log: &[Entry]) {
        for entry in log {
            let command = Command::decode(&entry.data).unwrap();
            machine.apply(entry.index, &command);
        }
    }

    #[test]
    fn bulk_replay_gives_the_same_state_as_applying_one_by_one() {
        for (seed, entries) in [
            (1, 10),
            (2, 100),
            (3, 1_000),
            (4, 20_000),
            (5, 3_000),
            (6, 3_000),
        ] {
            let log = log(seed, entries);
            let (early, late) = log.split_at(log.len() / 3);
            let (mut expected, mut replayed) = (Machine::new(), Machine::new());
            one_by_one(&mut expected, &log);
            one_by_one(&mut replayed, early);
            let base = replayed.capture();
            replayed.mark_captured();
            let summary = replayed.replay(late, 1 + seed as usize % 3).unwrap();
            assert_eq!(summary, ReplaySummary::default());
            assert_eq!(
                (replayed.keys(), replayed.bytes()),
                (expected.keys(), expected.bytes())
            );
            assert_eq!(replayed, expected, "seed {seed}");
            // Change tracking still works: the earlier capture plus the changed pages give the current state.
            let changed = replayed.capture_changed(base.applied);
            let all = crate::pages::overlay::overlay(changed, base.pages.all());
            let rebuilt = crate::pages::Pages::build(all).unwrap();
            assert_eq!(rebuilt.sum(), replayed.capture().pages.sum(), "seed {seed}");
            // The machine also keeps working after the replay.
            put_more(&mut replayed);
            put_more(&mut expected);
            assert_eq!(replayed, expected, "seed {seed}");
        }
    }

    fn put_more(machine: &mut Machine) {
        for number in 0..500 {
            let op = match number % 3 {
                0 => KvOp::Delete {
                    key: format!("key{:04}", number * 7),
                },
                _ => KvOp::Put {
                    key: format!("key{number:04}b"),
                    value: "w".repeat(100),
                },
            };
            let command = Command {
                origin: None,
                session: None,
                op,
            };
            machine.apply(machine.applied() + 1, &command);
        }
    }
}
