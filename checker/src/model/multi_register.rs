//! The model of several registers that are accessed atomically.

use super::Model;
use crate::history::Operation;
use crate::linearizability::heuristics::{self, Effort};
use crate::linearizability::procedures::{NO_DEADLINE, spans};
use crate::{Key, Mop, MopResult, Op, Ret, Value};

/// Many registers as one object, with read-write transactions, multi-key reads and all single-register operations.
/// Every register is initially nil.
///
/// A linearizable multi-register is a strictly serializable store. This model checks that property directly from its
/// definition, whereas `list-append` and `rw-register` check it faster through dependency graphs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct MultiRegister {
    /// The non-nil values, sorted by key.
    entries: Vec<(Key, Value)>,
}

impl MultiRegister {
    /// Creates registers with the given initial values.
    pub fn with_initial(values: impl IntoIterator<Item = (Key, Value)>) -> Self {
        let mut registers = Self::default();
        for (key, value) in values {
            registers.set(&key, value);
        }
        registers
    }

    pub(super) fn get(&self, key: &Key) -> &Value {
        let key = &*key.unscoped();
        match self.entries.binary_search_by(|(other, _)| other.cmp(key)) {
            Ok(at) => &self.entries[at].1,
            Err(_) => &Value::Nil,
        }
    }

    pub(super) fn set(&mut self, key: &Key, value: Value) {
        let key = &*key.unscoped();
        let found = self.entries.binary_search_by(|(other, _)| other.cmp(key));
        match (found, value) {
            (Ok(at), Value::Nil) => {
                self.entries.remove(at);
            }
            (Ok(at), value) => self.entries[at].1 = value,
            (Err(_), Value::Nil) => {}
            (Err(at), value) => self.entries.insert(at, (key.clone(), value)),
        }
    }

    /// Applies an operation. An impossible transaction may be left partially applied.
    fn apply(&mut self, op: &Op, ret: Option<&Ret>) -> Option<()> {
        match (op, ret) {
            (Op::Read { .. } | Op::ReadAll { .. }, None) => {}
            (Op::Read { key }, Some(Ret::Value(value))) if self.get(key) == value => {}
            (Op::ReadAll { .. }, Some(Ret::Map(seen)))
                if seen.iter().all(|(key, value)| self.get(key) == value) => {}
            (Op::Write { key, value }, None | Some(Ret::Done)) => self.set(key, value.clone()),
            (Op::Cas { key, from, to }, None | Some(Ret::Done)) if self.get(key) == from => {
                self.set(key, to.clone());
            }
            (Op::CasMismatch { key, from, .. }, _) if ret.is_none() || self.get(key) != from => {}
            (Op::Delete { key }, None | Some(Ret::Done)) => self.set(key, Value::Nil),
            (Op::Txn { ops }, None) => self.transact(ops, None)?,
            (Op::Txn { ops }, Some(Ret::Txn(seen))) if seen.len() == ops.len() => {
                self.transact(ops, Some(seen))?;
            }
            _ => return None,
        }
        Some(())
    }

    fn transact(&mut self, ops: &[Mop], seen: Option<&[MopResult]>) -> Option<()> {
        for (at, op) in ops.iter().enumerate() {
            match (op, seen.map(|seen| seen.get(at))) {
                (Mop::Write { key, value }, None | Some(Some(MopResult::Done))) => {
                    self.set(key, value.clone());
                }
                (Mop::Read { .. }, None) => {}
                (Mop::Read { key }, Some(Some(MopResult::Value(value))))
                    if self.get(key) == value => {}
                _ => return None,
            }
        }
        Some(())
    }
}

impl Model for MultiRegister {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let mut next = self.clone();
        next.apply(op, ret)?;
        Some(next)
    }

    fn step_in_place(&mut self, op: &Op, ret: Option<&Ret>) -> bool {
        let Op::Txn { ops } = op else {
            return self.apply(op, ret).is_some();
        };
        let writes = ops.iter().filter(|op| matches!(op, Mop::Write { .. }));
        let before: Vec<_> = writes
            .map(|op| (op.key(), self.get(op.key()).clone()))
            .collect();
        let is_possible = self.apply(op, ret).is_some();
        if !is_possible {
            before
                .into_iter()
                .for_each(|(key, value)| self.set(key, value));
        }
        is_possible
    }

    fn find_order(&self, operations: &[Operation<'_>], effort: &mut Effort) -> Option<Vec<usize>> {
        heuristics::multi_register::find_order(
            spans(operations, NO_DEADLINE),
            |key| self.get(key),
            effort,
        )
    }

    fn understands(_op: &Op, ret: &Ret) -> bool {
        !matches!(ret, Ret::Txn(seen) if seen.iter().any(|seen| matches!(seen, MopResult::List(_))))
    }

    /// Each of Jepsen's independent keys has registers of its own.
    fn partition(op: &Op) -> Option<Key> {
        match op {
            Op::Txn { ops } => ops.first()?.key().scope(),
            Op::ReadAll { keys } => keys.first()?.scope(),
            Op::Transfer { from, .. } => from.scope(),
            _ => op.key()?.scope(),
        }
    }

    fn memory(&self) -> usize {
        size_of::<Self>() + self.entries.capacity() * size_of::<(Key, Value)>()
    }

    fn describe(&self) -> String {
        let entries = self
            .entries
            .iter()
            .map(|(key, value)| format!("{key}: {value}"));
        format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
    }
}
