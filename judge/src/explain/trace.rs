//! The effects that operations produce and observe. Dependencies between operations are derived from them.

use crate::history::Operation;
use crate::{Key, Mop, Op, ProcessId, Ret, Seen, Value};
use std::collections::{BTreeSet, HashMap, HashSet};

/// A string is not split into substrings if its length times the number of distinct suffix lengths exceeds this.
const TEXT_MAX: usize = 1 << 18;
static NIL: Value = Value::Nil;

/// An effect that one operation produces and another can observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Trace<'a> {
    /// A value was written to a register.
    Value(&'a Key, &'a Value),
    /// An item was added to a queue or stack.
    Item(&'a Key, &'a Value),
    /// An item was removed from a queue or stack.
    Taken(&'a Key, &'a Value),
    /// An unknown item may have been removed from a queue or stack.
    TakenUnknown(&'a Key),
    /// An element was added to a list, set or log.
    Element(&'a Key, i64),
    Removed(&'a Key, i64),
    /// A suffix was appended to a string.
    Piece(&'a Key, &'a str),
    /// A whole string was written, to which other operations may append.
    Beginning(&'a Key, &'a str),
    /// An amount was added to a counter.
    Amount(&'a Key),
    /// A lock was acquired by an owner, or by a process if the history does not identify owners.
    Held(&'a Key, &'a Value, Option<ProcessId>),
    Freed(&'a Key, &'a Value, Option<ProcessId>),
}

/// Which producers of an effect an operation depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Who {
    /// Every producer whose effect was not definitely overwritten before the operation began.
    Possible,
    /// Like `Possible`, but there may be none, because the initial state also explains the observation.
    IfPossible,
    /// Every operation that may have removed the item that this operation adds.
    Takers,
    /// The last producer before the operation.
    Last,
    /// The first producer after the operation.
    Next,
}

pub(super) fn leave<'a>(
    operation: &Operation<'a>,
    objects: &Objects<'a>,
    into: &mut dyn FnMut(Trace<'a>),
) {
    let process = operation.invocation.process;
    match operation.op() {
        Op::Write { key, value } | Op::Cas { key, to: value, .. } => {
            into(Trace::Value(key, value));
            if let (Value::Text(text), true) = (value, objects.texts.contains_key(key)) {
                into(Trace::Beginning(key, text));
            }
        }
        Op::Delete { key } => into(Trace::Value(key, &NIL)),
        Op::Concat { key, suffix } => into(Trace::Piece(key, suffix)),
        Op::Enqueue { key, value } | Op::Push { key, value } => into(Trace::Item(key, value)),
        Op::Dequeue { key } | Op::Pop { key } => match operation.ret() {
            Some(Ret::Value(Value::Nil)) => {}
            Some(Ret::Value(value)) => into(Trace::Taken(key, value)),
            _ => into(Trace::TakenUnknown(key)),
        },
        Op::Add { key, .. } if objects.counters.contains(key) => into(Trace::Amount(key)),
        Op::Append { key, value } | Op::Add { key, value } | Op::Send { key, value } => {
            into(Trace::Element(key, *value))
        }
        Op::Remove { key, value } => into(Trace::Removed(key, *value)),
        Op::Acquire { key, owner } => into(Trace::Held(key, owner, client(owner, process))),
        Op::Release { key, owner } => into(Trace::Freed(key, owner, client(owner, process))),
        Op::Txn { ops } => {
            for op in &**ops {
                match op {
                    Mop::Read { .. } => {}
                    Mop::Write { key, value } => into(Trace::Value(key, value)),
                    Mop::Append { key, value } => into(Trace::Element(key, *value)),
                }
            }
        }
        _ => {}
    }
}

/// Passes each effect that `operation` observes to `into`. Returns false if there are too many to list.
pub(super) fn meet<'a>(
    operation: &Operation<'a>,
    objects: &Objects<'a>,
    into: &mut dyn FnMut(Trace<'a>, Who),
) -> bool {
    let process = operation.invocation.process;
    let mut is_all = true;
    match (operation.op(), operation.ret()) {
        (Op::Cas { key, from, .. }, _) if operation.failure().is_none() => {
            into(Trace::Value(key, from), Who::Possible);
            is_all = objects.meet_text(key, from, into);
        }
        (Op::Read { key }, Some(Ret::Value(_))) if objects.counters.contains(key) => {
            into(Trace::Amount(key), Who::Possible);
        }
        (Op::Read { key }, Some(Ret::Value(value))) => {
            into(Trace::Value(key, value), Who::Possible);
            is_all = objects.meet_text(key, value, into);
        }
        (Op::Enqueue { key, value } | Op::Push { key, value }, _) => {
            into(Trace::Taken(key, value), Who::Takers);
            into(Trace::TakenUnknown(key), Who::Takers);
        }
        (Op::Dequeue { key } | Op::Pop { key }, Some(Ret::Value(value))) => {
            into(Trace::Item(key, value), Who::Possible);
        }
        (Op::Acquire { key, owner }, _) => {
            into(Trace::Freed(key, owner, client(owner, process)), Who::Next);
        }
        (Op::Release { key, owner }, _) => {
            into(Trace::Held(key, owner, client(owner, process)), Who::Last);
        }
        (Op::List { key }, Some(Ret::List(items))) => {
            let shown: BTreeSet<i64> = items.iter().copied().collect();
            for item in &shown {
                into(Trace::Element(key, *item), Who::Possible);
            }
            // A missing element was either never added or removed.
            for gone in objects.removed.get(key).into_iter().flatten() {
                if !shown.contains(gone) {
                    into(Trace::Removed(key, *gone), Who::IfPossible);
                }
            }
        }
        (Op::Poll { key, .. }, Some(Ret::Map(records))) => {
            for (_, value) in &**records {
                if let Value::Int(value) = value {
                    into(Trace::Element(key, *value), Who::Possible);
                }
            }
        }
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => {
            for (key, value) in &**entries {
                into(Trace::Value(key, value), Who::Possible);
            }
        }
        (Op::Txn { ops }, Some(Ret::Txn(seen))) => {
            for (op, seen) in ops.iter().zip(&**seen) {
                match seen {
                    Seen::Done => {}
                    Seen::Value(value) => into(Trace::Value(op.key(), value), Who::Possible),
                    Seen::List(items) => {
                        for item in &**items {
                            into(Trace::Element(op.key(), *item), Who::Possible);
                        }
                    }
                }
            }
        }
        _ => {}
    }
    is_all
}

/// Returns the process as the lock holder if there is no owner: a process then releases its own lock.
fn client(owner: &Value, process: ProcessId) -> Option<ProcessId> {
    (*owner == Value::Nil).then_some(process)
}

/// Properties of a history's objects, inferred from their operations.
#[derive(Default)]
pub(super) struct Objects<'a> {
    /// Keys that are added to and read as a single value.
    counters: HashSet<&'a Key>,
    /// The elements that some operation removes from each set.
    removed: HashMap<&'a Key, BTreeSet<i64>>,
    /// The lengths of the suffixes that are appended to each string.
    texts: HashMap<&'a Key, BTreeSet<usize>>,
}

impl<'a> Objects<'a> {
    pub fn of(operations: &[Operation<'a>]) -> Self {
        let mut objects = Self::default();
        let mut added: HashSet<&Key> = HashSet::new();
        let mut read: HashSet<&Key> = HashSet::new();
        for operation in operations {
            match operation.op() {
                Op::Add { key, .. } => {
                    added.insert(key);
                }
                Op::Read { key } => {
                    read.insert(key);
                }
                Op::Remove { key, value } => {
                    objects.removed.entry(key).or_default().insert(*value);
                }
                Op::Concat { key, suffix } => {
                    objects.texts.entry(key).or_default().insert(suffix.len());
                }
                _ => {}
            }
        }
        objects.counters = added.intersection(&read).copied().collect();
        objects
    }

    /// Returns whether some operation removes this element, so that it can appear and disappear.
    pub fn changes(&self, key: &Key, element: i64) -> bool {
        let removed = self.removed.get(key);
        removed.is_some_and(|removed| removed.contains(&element))
    }

    /// Reports the effects that may make up a string that was read: its substrings and its prefixes.
    fn meet_text(
        &self,
        key: &'a Key,
        read: &'a Value,
        into: &mut dyn FnMut(Trace<'a>, Who),
    ) -> bool {
        let (Value::Text(text), Some(lengths)) = (read, self.texts.get(key)) else {
            return true;
        };
        if text.len().saturating_mul(lengths.len()) > TEXT_MAX {
            return false;
        }
        for length in lengths.iter().filter(|length| **length > 0) {
            for begin in 0..(text.len() + 1).saturating_sub(*length) {
                if let Some(piece) = text.get(begin..begin + length) {
                    into(Trace::Piece(key, piece), Who::Possible);
                }
            }
        }
        for end in 0..text.len() {
            if let Some(beginning) = text.get(..end) {
                into(Trace::Beginning(key, beginning), Who::Possible);
            }
        }
        true
    }
}
