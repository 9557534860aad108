//! Writes that grow the log while a follower is isolated, without growing the state.
//!
//! They overwrite a few keys with random text. No encoding can carry that text in fewer bytes than its entropy, which is what
//! lets the switch prove that a follower has not received them.

use crate::cluster::catch_up::{FIRST_KEY, request_timeout};
use crate::planning::scheduled::outside;
use crate::{Context, Stream};
use checker::{Key, Op, Outcome, Ret, Value};
use futures::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use systems::System;
use testbed::NodeId;

const KEYS: usize = 8;
/// Number of writers of small values, for logs that are limited by entry count. Stores commit concurrent writes in batches.
const SMALL_VALUE_WRITERS: usize = 32;
/// The same for more than this many writes, unless each writer is a process.
const LONG_LOG_WRITERS: (usize, u64) = (128, 20_000);
const SMALL_VALUE_BYTES: u64 = 16;
/// A retained log of up to this many entries needs no filler, because the load soon exceeds it.
const FEW_ENTRIES: u64 = 500;
/// Minimum and maximum length of a value. Every store that can be prefilled accepts the minimum.
const VALUE_BYTES: (u64, u64) = (1 << 10, 32 << 10);
/// Values are made larger if a store retains more than this many of them.
const MAX_RETAINED_WRITES: u64 = 2_000;
/// Six random bits in each character, and nothing that needs escaping in a URL or in JSON.
const ALPHABET: &[u8; 64] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
/// Pause after a failed write, before the next server is tried.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The field `filler` of a scheduled fault: how much is written to the other servers while its node is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Amount {
    pub writes: u64,
    /// The length of each value.
    pub bytes: u64,
}

impl Amount {
    /// Returns an amount that exceeds the system's retained log, or `None` if it declares none or the load is enough.
    pub fn beyond_retained_log(system: &dyn System) -> Option<Self> {
        let entries = system
            .monitor()
            .and_then(|monitor| monitor.retained_entries());
        let rules = system
            .snapshots()
            .map(|snapshots| snapshots.rules())
            .unwrap_or_default();
        let retained_bytes = rules.retained_bytes;
        let (writes, bytes) = match entries {
            // A scenario does not repair a follower that this would strand.
            _ if !is_supported(system) || !rules.stranded.is_empty() => return None,
            Some(entries) if entries > FEW_ENTRIES => (entries, SMALL_VALUE_BYTES),
            _ if retained_bytes > 0 => {
                let bytes = Filler::new(retained_bytes).value_bytes;
                (retained_bytes.div_ceil(bytes), bytes)
            }
            _ => return None,
        };
        let writes = (writes + writes / 20).min(Self::MAX_WRITES);
        Some(Self { writes, bytes })
    }

    /// Returns small writes for one interval of this many entries and for the log that is kept before a snapshot, if there can be
    /// that many.
    pub fn beyond_interval(system: &dyn System, entries: u64) -> Option<Self> {
        let kept = system
            .monitor()
            .and_then(|monitor| monitor.retained_entries())
            .unwrap_or(0)
            .max(entries);
        let writes = kept + FEW_ENTRIES;
        (is_supported(system) && writes <= Self::MAX_WRITES).then_some(Self {
            writes,
            bytes: SMALL_VALUE_BYTES,
        })
    }

    const MAX_WRITES: u64 = 1_000_000;

    /// Returns an error message if the amount is out of bounds.
    pub fn why_invalid(self) -> Option<String> {
        outside("filler.writes", Some(self.writes), 1, Self::MAX_WRITES).or(outside(
            "filler.bytes",
            Some(self.bytes),
            SMALL_VALUE_BYTES,
            VALUE_BYTES.1,
        ))
    }
}

pub(super) struct Filler {
    value_bytes: u64,
    writers: usize,
    /// Whether they use the store's fastest protocol.
    is_bulk: bool,
    acknowledged: AtomicU64,
    /// For each writer with an acknowledged write: the last acknowledged value, and the last value sent.
    last_values: Mutex<BTreeMap<usize, [Value; 2]>>,
}

/// Returns whether a system supports filler writes.
pub(super) fn is_supported(system: &dyn System) -> bool {
    system.supports(&Op::Write {
        key: key(0),
        value: Value::Text("text".into()),
    })
}

/// Sends one small write on a connection of its own, and ignores the outcome.
pub(crate) async fn send_one(ctx: Context, node: NodeId, number: u64) {
    let op = Op::Write {
        key: key(number as usize),
        value: if is_supported(ctx.system.as_ref()) {
            Value::Text(format!("filler-{number}").into())
        } else {
            Value::Int(number as i64)
        },
    };
    if ctx.system.supports(&op)
        && let Ok(mut client) = ctx.system.connect(&node).await
    {
        client.invoke(&op, request_timeout(&ctx)).await;
    }
}

fn key(writer: usize) -> Key {
    Key::Int(FIRST_KEY + 1 + (writer % KEYS) as i64)
}

impl Filler {
    pub fn new(retained_bytes: u64) -> Self {
        Self {
            value_bytes: (retained_bytes / MAX_RETAINED_WRITES).clamp(VALUE_BYTES.0, VALUE_BYTES.1),
            writers: KEYS,
            is_bulk: false,
            acknowledged: AtomicU64::new(0),
            last_values: Mutex::default(),
        }
    }

    /// Writes this amount to the servers other than `absent`. With `is_bulk`, it uses the store's fastest protocol.
    pub async fn write(ctx: &Context, absent: &NodeId, amount: Amount, is_bulk: bool) {
        let has_programs = if is_bulk {
            ctx.system.writers_are_programs()
        } else {
            ctx.system.properties().clients_are_programs
        };
        let writers = if amount.bytes >= VALUE_BYTES.0 {
            KEYS
        } else if amount.writes > LONG_LOG_WRITERS.1 && !has_programs {
            LONG_LOG_WRITERS.0
        } else {
            SMALL_VALUE_WRITERS
        };
        let filler = Self {
            value_bytes: amount.bytes,
            writers,
            is_bulk,
            ..Self::new(0)
        };
        let entropy = amount.writes * amount.bytes * 6 / 8;
        filler.fill(ctx, absent, entropy).await;
    }

    /// Returns the entropy of the acknowledged values, in bytes.
    pub fn entropy(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed) * self.value_bytes * 6 / 8
    }

    /// Returns whether a server's local copy has the last value of every key. In a store with several logs, catching up
    /// on one does not imply catching up on the others. A store without local reads is assumed to have one log.
    pub async fn is_held_by(&self, ctx: &Context, node: &NodeId) -> bool {
        let Ok(mut client) = ctx.system.connect(node).await else {
            return false;
        };
        let last_values = self.last_values.lock().clone();
        for (writer, values) in last_values {
            let read = Op::Read { key: key(writer) };
            if ctx.system.supports_local_read(&read) {
                let held = client.read_local(&read, request_timeout(ctx)).await;
                if !matches!(held, Outcome::Ok(Ret::Value(held)) if values.contains(&held)) {
                    return false;
                }
            }
        }
        true
    }

    /// Writes to the servers other than `absent` until the entropy reaches `goal`.
    pub async fn fill(&self, ctx: &Context, absent: &NodeId, goal: u64) {
        let mut nodes = ctx.node_ids();
        nodes.retain(|node| node != absent);
        join_all((0..self.writers).map(|writer| self.run_writer(ctx, &nodes, writer, goal))).await;
    }

    async fn run_writer(&self, ctx: &Context, nodes: &[NodeId], writer: usize, goal: u64) {
        // Use fresh values, because one that the follower has seen before could be sent as a reference.
        let mut stream = Stream::derive(ctx.clock.now(), &format!("nemesis/filler {writer}"));
        for node in nodes.iter().cycle().skip(writer) {
            if let Ok(mut client) = ctx.system.connect_writer(node, self.is_bulk).await {
                while self.entropy() < goal {
                    let value =
                        Value::Text(random_text(&mut stream, self.value_bytes as usize).into());
                    if let Some([_, sent]) = self.last_values.lock().get_mut(&writer) {
                        *sent = value.clone();
                    }
                    let op = Op::Write {
                        key: key(writer),
                        value: value.clone(),
                    };
                    if !matches!(
                        client.invoke(&op, request_timeout(ctx)).await,
                        Outcome::Ok(_)
                    ) {
                        break;
                    }
                    self.last_values
                        .lock()
                        .insert(writer, [value.clone(), value]);
                    self.acknowledged.fetch_add(1, Ordering::Relaxed);
                }
            }
            if self.entropy() >= goal {
                return;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

fn random_text(stream: &mut Stream, length: usize) -> String {
    let words = std::iter::repeat_with(|| stream.below(1 << 60));
    let letters =
        words.flat_map(|word| (0..10).map(move |at| ALPHABET[(word >> (6 * at)) as usize % 64]));
    letters.take(length).map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_character_of_a_value_carries_six_bits() {
        let text = random_text(&mut Stream::derive(1, "text"), 64_000);
        for letter in ALPHABET {
            let count = text.bytes().filter(|other| other == letter).count();
            assert!(
                (850..1_150).contains(&count),
                "{}: {count}",
                char::from(*letter)
            );
        }
    }
}
