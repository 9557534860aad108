//! The effects that operations produce and observe. Dependencies between operations are derived from them.

use crate::history::Operation;
use crate::{Key, Mop, MopResult, Op, ProcessId, Ret, Value};
use std::collections::{BTreeSet, HashMap, HashSet};

/// A string is not split into substrings if its length times the number of distinct suffix lengths exceeds this.
const MAX_TEXT_WORK: usize = 1 << 18;
static NIL: Value = Value::Nil;

/// An effect that one operation produces and another can observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Effect<'a> {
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
    Suffix(&'a Key, &'a str),
    /// A whole string was written, to which other operations may append.
    WholeString(&'a Key, &'a str),
    /// An amount was added to a counter.
    Amount(&'a Key),
    /// A lock was acquired by an owner, or by a process if the history does not identify owners.
    Held(&'a Key, &'a Value, Option<ProcessId>),
    Freed(&'a Key, &'a Value, Option<ProcessId>),
}

/// Which producers of an effect an operation depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dependency {
    /// Every producer whose effect was not definitely overwritten before the operation began.
    Possible,
    /// Like `Possible`, but there may be none, because the initial state also explains the observation.
    IfPossible,
    /// Every operation that may have removed the item that this operation adds.
    Consumers,
    /// The last producer before the operation.
    Last,
    /// The first producer after the operation.
    Next,
}

pub(super) fn produced_effects<'a>(
    operation: &Operation<'a>,
    objects: &Objects<'a>,
    into: &mut dyn FnMut(Effect<'a>),
) {
    let process = operation.invocation.process;
    match operation.op() {
        Op::Write { key, value } | Op::Cas { key, to: value, .. } => {
            into(Effect::Value(key, value));
            if let (Value::Text(text), true) = (value, objects.texts.contains_key(key)) {
                into(Effect::WholeString(key, text));
            }
        }
        Op::Delete { key } => into(Effect::Value(key, &NIL)),
        Op::Concat { key, suffix } => into(Effect::Suffix(key, suffix)),
        Op::Enqueue { key, value } | Op::Push { key, value } => into(Effect::Item(key, value)),
        Op::Dequeue { key } | Op::Pop { key } => match operation.ret() {
            Some(Ret::Value(Value::Nil)) => {}
            Some(Ret::Value(value)) => into(Effect::Taken(key, value)),
            _ => into(Effect::TakenUnknown(key)),
        },
        Op::Add { key, .. } if objects.counters.contains(key) => into(Effect::Amount(key)),
        Op::Append { key, value } | Op::Add { key, value } | Op::Send { key, value } => {
            into(Effect::Element(key, *value))
        }
        Op::Remove { key, value } => into(Effect::Removed(key, *value)),
        Op::Acquire { key, owner } => into(Effect::Held(key, owner, client(owner, process))),
        Op::Release { key, owner } => into(Effect::Freed(key, owner, client(owner, process))),
        Op::Txn { ops } => {
            for op in &**ops {
                match op {
                    Mop::Read { .. } => {}
                    Mop::Write { key, value } => into(Effect::Value(key, value)),
                    Mop::Append { key, value } => into(Effect::Element(key, *value)),
                }
            }
        }
        _ => {}
    }
}

/// Passes each effect that `operation` observes to `into`. Returns false if there are too many to list.
pub(super) fn observed_effects<'a>(
    operation: &Operation<'a>,
    objects: &Objects<'a>,
    into: &mut dyn FnMut(Effect<'a>, Dependency),
) -> bool {
    let process = operation.invocation.process;
    let mut is_complete = true;
    match (operation.op(), operation.ret()) {
        (Op::Cas { key, from, .. }, _) if operation.failure().is_none() => {
            into(Effect::Value(key, from), Dependency::Possible);
            is_complete = objects.observe_text(key, from, into);
        }
        (Op::Read { key }, Some(Ret::Value(_))) if objects.counters.contains(key) => {
            into(Effect::Amount(key), Dependency::Possible);
        }
        (Op::Read { key }, Some(Ret::Value(value))) => {
            into(Effect::Value(key, value), Dependency::Possible);
            is_complete = objects.observe_text(key, value, into);
        }
        (Op::Enqueue { key, value } | Op::Push { key, value }, _) => {
            into(Effect::Taken(key, value), Dependency::Consumers);
            into(Effect::TakenUnknown(key), Dependency::Consumers);
        }
        (Op::Dequeue { key } | Op::Pop { key }, Some(Ret::Value(value))) => {
            into(Effect::Item(key, value), Dependency::Possible);
        }
        (Op::Acquire { key, owner }, _) => {
            into(
                Effect::Freed(key, owner, client(owner, process)),
                Dependency::Next,
            );
        }
        (Op::Release { key, owner }, _) => {
            into(
                Effect::Held(key, owner, client(owner, process)),
                Dependency::Last,
            );
        }
        (Op::List { key }, Some(Ret::List(items))) => {
            let shown: BTreeSet<i64> = items.iter().copied().collect();
            for item in &shown {
                into(Effect::Element(key, *item), Dependency::Possible);
            }
            // A missing element was either never added or removed.
            for removed_element in objects.removed.get(key).into_iter().flatten() {
                if !shown.contains(removed_element) {
                    into(
                        Effect::Removed(key, *removed_element),
                        Dependency::IfPossible,
                    );
                }
            }
        }
        (Op::Poll { key, .. }, Some(Ret::Map(records))) => {
            for (_, value) in &**records {
                if let Value::Int(value) = value {
                    into(Effect::Element(key, *value), Dependency::Possible);
                }
            }
        }
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => {
            for (key, value) in &**entries {
                into(Effect::Value(key, value), Dependency::Possible);
            }
        }
        (Op::Txn { ops }, Some(Ret::Txn(seen))) => {
            for (op, seen) in ops.iter().zip(&**seen) {
                match seen {
                    MopResult::Done => {}
                    MopResult::Value(value) => {
                        into(Effect::Value(op.key(), value), Dependency::Possible)
                    }
                    MopResult::List(items) => {
                        for item in &**items {
                            into(Effect::Element(op.key(), *item), Dependency::Possible);
                        }
                    }
                }
            }
        }
        _ => {}
    }
    is_complete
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
    pub fn new(operations: &[Operation<'a>]) -> Self {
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
    fn observe_text(
        &self,
        key: &'a Key,
        read: &'a Value,
        into: &mut dyn FnMut(Effect<'a>, Dependency),
    ) -> bool {
        let (Value::Text(text), Some(lengths)) = (read, self.texts.get(key)) else {
            return true;
        };
        if text.len().saturating_mul(lengths.len()) > MAX_TEXT_WORK {
            return false;
        }
        for length in lengths.iter().filter(|length| **length > 0) {
            for begin in 0..(text.len() + 1).saturating_sub(*length) {
                if let Some(substring) = text.get(begin..begin + length) {
                    into(Effect::Suffix(key, substring), Dependency::Possible);
                }
            }
        }
        for end in 0..text.len() {
            if let Some(prefix) = text.get(..end) {
                into(Effect::WholeString(key, prefix), Dependency::Possible);
            }
        }
        true
    }
}
