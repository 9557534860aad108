//! Groups the sends and polls of a history by log, and determines where each poll had to start.
//!
//! A consumer belongs to one process. It keeps its position in a log for as long as that log stays assigned to it.
//! Where a newly assigned log starts depends on committed offsets, which the history does not show. A subscribed
//! consumer may be moved between any two transactions, and within one if that reports a rebalance.

use super::log::{Log, Poll, Send, Start};
use super::request::{Request, Step, Txn};
use super::{Ref, known_offset};
use crate::findings::who;
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::{Key, Op, ProcessId, Ret, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;
use std::collections::hash_map::Entry;

#[derive(Default)]
pub(super) struct Collected<'a> {
    pub logs: BTreeMap<Key, Log<'a>>,
    /// Describes the first value that was sent to a log twice.
    pub repeated_send: Option<String>,
    /// Describes the first successful operation whose result could not be read.
    pub unreadable: Option<String>,
    /// Whether some transaction both sends and polls.
    pub has_mixed_transactions: bool,
}

#[derive(Default)]
struct Consumer<'a> {
    is_subscribed: bool,
    /// The assigned keys, if the consumer was moved to their beginning.
    rewound: Vec<Key>,
    positions: FxHashMap<Key, Start>,
    /// The last successful poll under the current assignment, and whether it returned nothing.
    last_poll: Option<(Ref<'a>, bool)>,
}

pub(super) fn collect<'a>(
    operations: &'a [Operation<'a>],
    meter: &mut Meter,
) -> Result<Collected<'a>, Exhausted> {
    let mut collected = Collected::default();
    let mut consumers: BTreeMap<ProcessId, Consumer<'a>> = BTreeMap::new();
    for by in operations {
        meter.work(1)?;
        match (by.op(), by.ret()) {
            (Op::Send { key, value }, ret) => {
                let offset = match ret {
                    Some(Ret::Value(Value::Int(offset))) => known_offset(*offset),
                    None | Some(Ret::Value(Value::Nil)) => None,
                    Some(_) => {
                        collected.report_unreadable(by, "it is not an offset");
                        None
                    }
                };
                let send = Send {
                    by,
                    offset,
                    follows: None,
                };
                collected.add_send(key, Value::Int(*value), send);
            }
            (Op::Poll { key, from }, Some(Ret::Map(pairs))) => {
                let records = pairs.iter().map(|(offset, value)| match offset {
                    Key::Int(offset) => (known_offset(*offset), value.clone()),
                    Key::Text(_) => (None, value.clone()),
                });
                meter.reserve::<(Option<i64>, Value)>(pairs.len())?;
                collected.log(key).polls.push(Poll {
                    by,
                    start: Start::Offset(*from),
                    records: records.collect(),
                });
            }
            (op @ Op::Call { text, .. }, _) => {
                let Some(request) = Request::from_op(op) else {
                    continue;
                };
                meter.work(text.len() / 8)?;
                meter.reserve::<[u8; 8]>(text.len())?;
                let consumer = consumers.entry(by.invocation.process).or_default();
                collected.add_request(by, request, consumer);
            }
            _ => {}
        }
    }
    for consumer in consumers.values_mut() {
        collected.end_assignment(consumer);
    }
    Ok(collected)
}

impl<'a> Collected<'a> {
    fn log(&mut self, key: &Key) -> &mut Log<'a> {
        self.logs.entry(key.clone()).or_default()
    }

    fn report_unreadable(&mut self, by: Ref<'_>, detail: &str) {
        self.unreadable.get_or_insert_with(|| {
            let (f, who) = (by.op().name(), who(by));
            format!("the result of the {f} by {who} is malformed: {detail}")
        });
    }

    /// Adds a send. A value may be sent again only after a definite failure.
    fn add_send(&mut self, key: &Key, value: Value, send: Send<'a>) {
        let log = self.logs.entry(key.clone()).or_default();
        match log.sends.entry(value) {
            Entry::Vacant(entry) => drop(entry.insert(send)),
            Entry::Occupied(mut entry) if entry.get().by.failure().is_some() => {
                entry.insert(send);
            }
            Entry::Occupied(entry) if send.by.failure().is_none() => {
                self.repeated_send.get_or_insert_with(|| {
                    format!(
                        "{} was sent to log {key} twice, the second time by {}: values must be unique",
                        entry.key(),
                        who(send.by)
                    )
                });
            }
            Entry::Occupied(_) => {}
        }
    }

    fn add_request(&mut self, by: Ref<'a>, request: Request, consumer: &mut Consumer<'a>) {
        match request {
            Request::Txn(txn) => self.add_txn(by, txn, consumer),
            _ if by.failure().is_some() => {}
            Request::Assign { keys, rewinds } => {
                self.end_assignment(consumer);
                consumer.is_subscribed = false;
                let assigned: FxHashSet<&Key> = keys.iter().collect();
                let is_retained = |key: &Key| !rewinds && assigned.contains(key);
                consumer.positions.retain(|key, _| is_retained(key));
                consumer.rewound = if rewinds { keys } else { Vec::new() };
            }
            Request::Subscribe { .. } => {
                self.end_assignment(consumer);
                *consumer = Consumer {
                    is_subscribed: true,
                    ..Consumer::default()
                };
            }
        }
    }

    fn add_txn(&mut self, by: Ref<'a>, txn: Txn, consumer: &mut Consumer<'a>) {
        if let Some(result) = &txn.unreadable {
            self.report_unreadable(by, result);
            consumer.positions.clear();
        }
        let mut sent: FxHashMap<Key, Value> = FxHashMap::default();
        // The transaction's latest poll of each log, as an index into the log's polls.
        let mut polled: FxHashMap<Key, usize> = FxHashMap::default();
        let mut has_result = false;
        for key in &txn.rebalanced {
            consumer.positions.remove(key);
        }
        for step in txn.steps {
            let batches = match step {
                Step::Send { key, value, offset } => {
                    let follows = sent.insert(key.clone(), value.clone());
                    let send = Send {
                        by,
                        offset,
                        follows,
                    };
                    self.add_send(&key, value, send);
                    continue;
                }
                Step::Poll(None) => continue,
                Step::Poll(Some(batches)) => batches,
            };
            has_result = true;
            for (key, records) in batches.into_iter().filter(|(_, batch)| !batch.is_empty()) {
                let start = match polled.get(&key) {
                    _ if txn.rebalanced.contains(&key) => Start::Anywhere,
                    Some(previous) => Start::after(*previous),
                    None => *consumer.positions.get(&key).unwrap_or(&Start::Anywhere),
                };
                let polls = &mut self.log(&key).polls;
                polled.insert(key, polls.len());
                polls.push(Poll { by, start, records });
            }
        }
        self.has_mixed_transactions |= !sent.is_empty() && !polled.is_empty();
        if has_result && by.is_ok() {
            consumer.last_poll = Some((by, polled.is_empty()));
        }
        if !consumer.is_subscribed {
            consumer.advance(polled, by.is_ok());
        }
    }

    /// Records the consumer's last poll in each log that it read from the beginning, since that poll may mark the log's
    /// end.
    fn end_assignment(&mut self, consumer: &mut Consumer<'a>) {
        let Some((by, is_empty)) = consumer.last_poll.take() else {
            return;
        };
        for key in &consumer.rewound {
            if let Some(log) = self.logs.get_mut(key)
                && log
                    .last_rewound_poll
                    .is_none_or(|(last, _)| last.invoked_at < by.invoked_at)
            {
                log.last_rewound_poll = Some((by, is_empty));
            }
        }
    }
}

impl Consumer<'_> {
    /// Advances the positions past the polls of a transaction.
    fn advance(&mut self, polled: FxHashMap<Key, usize>, is_committed: bool) {
        for (key, poll) in polled {
            if is_committed {
                self.positions.insert(key, Start::after(poll));
            } else if let Some(Start::After { latest, .. }) = self.positions.get_mut(&key) {
                *latest = poll;
            }
        }
    }
}
