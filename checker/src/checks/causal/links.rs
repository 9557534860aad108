//! Extracts program order and the reads-from relation from a history.

use super::is_nil;
use crate::findings::registers::{observed, written};
use crate::findings::who;
use crate::graph::Rows;
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::{Key, ProcessId, Value};
use std::collections::HashMap;
use std::collections::hash_map::Entry;

/// Program order and the reads-from relation. Operations are identified by their index in the history's list of
/// operations.
pub(super) struct Links<'a> {
    pub reads: Vec<Read<'a>>,
    /// Number of processes. Each has a dense session id.
    pub sessions: usize,
    /// For each relevant operation, its session and its 1-based position in that session.
    pub session_of: Vec<Option<(usize, u32)>>,
    /// The operations of each session, in program order.
    pub orders: Vec<Vec<usize>>,
    writes: HashMap<&'a Key, Vec<SessionWrites>>,
}

/// An external read: a read of a register before the same operation wrote to it.
pub(super) struct Read<'a> {
    pub by: usize,
    pub key: &'a Key,
    pub value: &'a Value,
    pub source: Source,
}

/// The origin of a value that was read.
pub(super) enum Source {
    Write(usize),
    /// The initial value, nil.
    Initial,
    ThinAir {
        why: String,
        by: Option<usize>,
    },
}

/// The writes to one register by one session, as (position in the session, operation), in program order.
pub(super) struct SessionWrites {
    pub session: usize,
    writes: Vec<(u32, usize)>,
}

/// The writer of a value.
enum Writer {
    One(usize),
    /// The write failed, so its value must never be read.
    Failed(usize),
    Replaced(usize),
    Several(usize, usize),
}

/// The direct causal successors of each operation: the next operation of its process, and the readers of its writes.
pub(super) type Effects = Rows<(u32, ())>;

type Writers<'a> = HashMap<(&'a Key, &'a Value), Writer>;

impl SessionWrites {
    /// Returns the last write among the first `known` operations of the session.
    pub fn last_within(&self, known: u32) -> Option<usize> {
        let end = self.writes.partition_point(|(number, _)| *number <= known);
        let (_, at) = self.writes.get(end.checked_sub(1)?)?;
        Some(*at)
    }
}

impl<'a> Links<'a> {
    /// Builds the relations. The inner error is a message, returned if a read does not identify its write.
    pub fn find(
        operations: &'a [Operation<'a>],
        meter: &mut Meter,
    ) -> Result<Result<Self, String>, Exhausted> {
        let mut links = Self {
            reads: Vec::new(),
            sessions: 0,
            session_of: vec![None; operations.len()],
            orders: Vec::new(),
            writes: HashMap::new(),
        };
        let writers = match links.find_writers(operations, meter)? {
            Ok(writers) => writers,
            Err(ambiguity) => return Ok(Err(ambiguity)),
        };
        links.sessions = links.orders.len();
        for (at, operation) in operations.iter().enumerate() {
            for (key, value) in observed(operation) {
                meter.work(1)?;
                let source = match source(operations, at, value, writers.get(&(key, value))) {
                    Ok(source) => source,
                    Err((one, other)) => {
                        return Ok(Err(format!(
                            "{value} in key {key} was written by {} and by {}: it is ambiguous which write {} read",
                            who(&operations[one]),
                            who(&operations[other]),
                            who(operation)
                        )));
                    }
                };
                links.reads.push(Read {
                    by: at,
                    key,
                    value,
                    source,
                });
            }
        }
        Ok(Ok(links))
    }

    /// Assigns the operations to their sessions, and records the writer of each value.
    fn find_writers(
        &mut self,
        operations: &'a [Operation<'a>],
        meter: &mut Meter,
    ) -> Result<Result<Writers<'a>, String>, Exhausted> {
        let mut numbers: HashMap<ProcessId, usize> = HashMap::new();
        let mut writers = Writers::new();
        for (at, operation) in operations.iter().enumerate() {
            let mut pending_writes: Vec<(&Key, &Value)> = written(operation.op());
            let is_relevant =
                operation.is_ok() || (operation.is_unknown() && !pending_writes.is_empty());
            let failed = operation.failure().is_some();
            meter.work(1 + pending_writes.len())?;
            if let Some((key, _)) = pending_writes.iter().find(|(_, value)| is_nil(value)) {
                return Ok(Err(format!(
                    "{} sets key {key} to nil: a read of nil could have seen either that write or the initial state",
                    who(operation)
                )));
            }
            // If a transaction writes a register several times, only its last write is visible.
            let mut last: Vec<&Key> = Vec::with_capacity(pending_writes.len());
            while let Some((key, value)) = pending_writes.pop() {
                let replaced = last.contains(&key);
                if !replaced {
                    last.push(key);
                }
                let origin = match (failed, replaced) {
                    (true, _) => Writer::Failed(at),
                    (_, true) => Writer::Replaced(at),
                    _ => Writer::One(at),
                };
                wrote(writers.entry((key, value)), origin);
            }
            let reads = operation.is_ok() && !observed(operation).is_empty();
            if is_relevant && (reads || !last.is_empty()) {
                let sessions = numbers.len();
                let process = operation.invocation.process;
                let session = *numbers.entry(process).or_insert(sessions);
                self.append_to_session(at, session, last);
            }
        }
        Ok(Ok(writers))
    }

    /// Appends an operation to its session, and records the registers that it wrote.
    fn append_to_session(&mut self, at: usize, session: usize, written: Vec<&'a Key>) {
        if session == self.orders.len() {
            self.orders.push(Vec::new());
        }
        let order = &mut self.orders[session];
        order.push(at);
        let number = u32::try_from(order.len()).unwrap_or(u32::MAX);
        self.session_of[at] = Some((session, number));
        for key in written {
            let sessions = self.writes.entry(key).or_default();
            // Search from the back, since it is usually the most recently added session.
            match sessions
                .iter_mut()
                .rfind(|existing| existing.session == session)
            {
                Some(existing) => existing.writes.push((number, at)),
                None => sessions.push(SessionWrites {
                    session,
                    writes: vec![(number, at)],
                }),
            }
        }
    }

    pub fn effects(&self) -> Effects {
        let orders = self.orders.iter().flat_map(|order| order.windows(2));
        let orders = orders.map(|pair| (pair[0], pair[1]));
        let reads = self.reads.iter().filter_map(|read| match read.source {
            Source::Write(wrote) => Some((wrote, read.by)),
            _ => None,
        });
        let links = orders.chain(reads);
        let links = links.map(|(cause, effect)| (cause as u32, (effect as u32, ())));
        Rows::from_pairs(self.session_of.len(), links)
    }

    /// Returns the writes to a register, grouped by session.
    pub fn writes_of(&self, key: &Key) -> impl Iterator<Item = &SessionWrites> {
        self.writes.get(key).into_iter().flatten()
    }
}

/// Determines the origin of a value that was read. Fails with two operations that both wrote it.
fn source(
    operations: &[Operation<'_>],
    reader: usize,
    value: &Value,
    origin: Option<&Writer>,
) -> Result<Source, (usize, usize)> {
    let (why, by) = match origin {
        None if is_nil(value) => return Ok(Source::Initial),
        None => ("which was never written".to_owned(), None),
        Some(Writer::One(by)) if *by == reader => {
            ("before writing that value itself".to_owned(), None)
        }
        Some(Writer::One(by)) => return Ok(Source::Write(*by)),
        Some(Writer::Failed(by)) => {
            let writer = who(&operations[*by]);
            (format!("but the write of {writer} failed"), Some(*by))
        }
        Some(Writer::Replaced(by)) => {
            let writer = who(&operations[*by]);
            let why = format!("which {writer} wrote and replaced in the same transaction");
            (why, Some(*by))
        }
        Some(Writer::Several(one, other)) => return Err((*one, *other)),
    };
    Ok(Source::ThinAir { why, by })
}

/// Records the writer of a value. A visible write takes precedence over a failed or intermediate one.
fn wrote(entry: Entry<'_, (&Key, &Value), Writer>, origin: Writer) {
    match entry {
        Entry::Vacant(entry) => {
            entry.insert(origin);
        }
        Entry::Occupied(mut entry) => {
            let known = entry.get_mut();
            *known = match (&*known, origin) {
                (Writer::One(one) | Writer::Several(one, _), Writer::One(other)) => {
                    Writer::Several(*one, other)
                }
                (Writer::Failed(_) | Writer::Replaced(_), origin) => origin,
                (Writer::One(one), _) => Writer::One(*one),
                (Writer::Several(one, other), _) => Writer::Several(*one, *other),
            };
        }
    }
}
