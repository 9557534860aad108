//! The effects that operations produce and observe. Dependencies between operations are derived from them.

use crate::findings::registers::written;
use crate::history::Operation;
use crate::{Key, Mop, MopResult, Op, Ret, Value};
use std::collections::{BTreeSet, HashMap, HashSet};

/// A string is not split into substrings if its length times the number of distinct suffix lengths exceeds this.
const MAX_TEXT_WORK: usize = 1 << 18;
static NIL: Value = Value::Nil;

/// An effect that one operation produces and another can observe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Effect<'a> {
    /// A value was written to a register.
    Value(&'a Key, &'a Value),
    /// A register was changed in any way.
    Changed(&'a Key),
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
    /// A number may have been replaced by a value that can be appended to.
    Appendable(&'a Key),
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
}

pub(super) fn produced_effects<'a>(
    operation: &Operation<'a>,
    objects: &Objects<'a>,
    into: &mut dyn FnMut(Effect<'a>),
) {
    if !objects.with_mismatches.is_empty() {
        let keys = match operation.op() {
            Op::Concat { key, .. } => vec![key],
            op => written(op).into_iter().map(|(key, _)| key).collect(),
        };
        for key in keys {
            if objects.with_mismatches.contains(key) {
                into(Effect::Changed(key));
            }
        }
    }
    match operation.op() {
        Op::Write { key, value } | Op::Cas { key, to: value, .. } => {
            into(Effect::Value(key, value));
            if let (Value::Text(text), true) = (value, objects.texts.contains_key(key)) {
                into(Effect::WholeString(key, text));
            }
            if !matches!(value, Value::Int(_)) && objects.mixed.contains(key) {
                into(Effect::Appendable(key));
            }
        }
        Op::Delete { key } => {
            into(Effect::Value(key, &NIL));
            if objects.mixed.contains(key) {
                into(Effect::Appendable(key));
            }
        }
        Op::Concat { key, suffix } => into(Effect::Suffix(key, suffix)),
        Op::Enqueue { key, value } | Op::Push { key, value } => into(Effect::Item(key, value)),
        Op::Dequeue { key } | Op::Pop { key } => match operation.ret() {
            Some(Ret::Value(Value::Nil)) if objects.nil_means_empty(key) => {}
            Some(Ret::Value(value)) => into(Effect::Taken(key, value)),
            _ => into(Effect::TakenUnknown(key)),
        },
        Op::Add { key, .. } if objects.counters.contains(key) => into(Effect::Amount(key)),
        Op::Append { key, value } | Op::Add { key, value } | Op::Send { key, value } => {
            into(Effect::Element(key, *value))
        }
        Op::Remove { key, value } => into(Effect::Removed(key, *value)),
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
    let mut is_complete = true;
    match (operation.op(), operation.ret()) {
        (Op::Cas { key, from, .. }, _) if operation.failure().is_none() => {
            into(Effect::Value(key, from), Dependency::Possible);
            is_complete = objects.observe_text(key, from, into);
        }
        (Op::CasMismatch { key, .. }, Some(_)) => {
            into(Effect::Changed(key), Dependency::IfPossible)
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
        (Op::Concat { key, .. }, _) if objects.mixed.contains(key) => {
            into(Effect::Appendable(key), Dependency::IfPossible);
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

/// Properties of a history's objects, inferred from their operations.
#[derive(Default)]
pub(super) struct Objects<'a> {
    /// Keys that are added to and read as a single value.
    counters: HashSet<&'a Key>,
    /// The elements that some operation removes from each set.
    removed: HashMap<&'a Key, BTreeSet<i64>>,
    /// The lengths of the suffixes that are appended to each string.
    texts: HashMap<&'a Key, BTreeSet<usize>>,
    /// Keys that are appended to, but that sometimes hold a number.
    mixed: HashSet<&'a Key>,
    /// Queues and stacks to which nil is added as an item.
    with_nil_items: HashSet<&'a Key>,
    /// Registers in which a cas found another value than it expected.
    with_mismatches: HashSet<&'a Key>,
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
                Op::CasMismatch { key, .. } => {
                    objects.with_mismatches.insert(key);
                }
                Op::Remove { key, value } => {
                    objects.removed.entry(key).or_default().insert(*value);
                }
                Op::Concat { key, suffix } => {
                    objects.texts.entry(key).or_default().insert(suffix.len());
                }
                Op::Write {
                    key,
                    value: Value::Int(_),
                }
                | Op::Cas {
                    key,
                    to: Value::Int(_),
                    ..
                } => {
                    objects.mixed.insert(key);
                }
                Op::Enqueue {
                    key,
                    value: Value::Nil,
                }
                | Op::Push {
                    key,
                    value: Value::Nil,
                } => {
                    objects.with_nil_items.insert(key);
                }
                _ => {}
            }
        }
        objects.counters = added.intersection(&read).copied().collect();
        objects.mixed.retain(|key| objects.texts.contains_key(key));
        objects
    }

    /// Returns whether a queue or stack that returns nil must be empty.
    pub fn nil_means_empty(&self, key: &Key) -> bool {
        !self.with_nil_items.contains(key)
    }

    /// Returns whether some operation removes this element, so that it can appear and disappear.
    pub fn changes(&self, key: &Key, element: i64) -> bool {
        let removed = self.removed.get(key);
        removed.is_some_and(|removed| removed.contains(&element))
    }

    /// Reports the effects that may make up a string that was read: its substrings, its prefixes, and the deletion that it may
    /// have been built on.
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
        into(Effect::Value(key, &NIL), Dependency::IfPossible);
        // An empty suffix only matters if it has turned nil into the empty string.
        for length in lengths
            .iter()
            .filter(|length| **length > 0 || text.is_empty())
        {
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
