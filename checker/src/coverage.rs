//! Finds the operations that no checker uses, and what they may have changed.
//!
//! Every successful operation must be used by some checker ([`Checker::covers`]) or be reported. An unused operation
//! also casts doubt on violations: a register model that skips a `delete` would consider the next read wrong.

use crate::history::Operation;
use crate::verdict::Checker;
use crate::{History, Key, Mop, Op, Phase};
use rustc_hash::FxHashMap;

/// The non-empty set of operations in a history that no checker uses.
pub(crate) struct Unchecked<'h> {
    operations: Vec<Operation<'h>>,
    /// Indices into `operations`.
    unchecked: Vec<usize>,
    /// Which operations are unchecked, or use a key that an unchecked operation may have changed.
    is_affected: Vec<bool>,
}

impl<'h> Unchecked<'h> {
    /// Returns the unchecked operations, if there are any. Failed operations and reads without a result need no
    /// checker.
    pub fn find(history: &'h History, checkers: &[Box<dyn Checker>]) -> Option<Self> {
        let ignored_keys: Vec<_> = checkers
            .iter()
            .map(|checker| checker.ignored_keys(history))
            .collect();
        let is_covered_op = |op: &Op, ret| {
            checkers
                .iter()
                .zip(&ignored_keys)
                .rev()
                .any(|(checker, keys)| {
                    checker.covers(op, ret)
                        && (keys.is_empty() || op.key().is_none_or(|key| !keys.contains(key)))
                })
        };
        // Fast path: usually every operation is covered, and verifying that needs no pairing of events.
        let is_covered = history.events.iter().all(|event| match &event.phase {
            Phase::Ok(ret) => is_covered_op(&event.op, Some(ret)),
            Phase::Invoke => is_covered_op(&event.op, None),
            _ => true,
        });
        if is_covered {
            return None;
        }
        let operations = history.operations().ok()?;
        let is_unchecked = |at: &usize| {
            let operation = &operations[*at];
            (operation.is_ok() || (operation.is_unknown() && !operation.op().is_read_only()))
                && !is_covered_op(operation.op(), operation.ret())
        };
        let unchecked: Vec<usize> = (0..operations.len()).filter(is_unchecked).collect();
        (!unchecked.is_empty()).then(|| Self {
            is_affected: affected(&operations, &unchecked),
            operations,
            unchecked,
        })
    }

    pub fn reason(&self) -> String {
        let first = &self.operations[self.unchecked[0]];
        let (name, index) = (first.op().name(), first.invocation.index);
        match self.unchecked.len() {
            1 => format!("the {name} at index {index} is not checked by this model"),
            count => format!(
                "{count} operations are not checked by this model; the first is the {name} at index {index}"
            ),
        }
    }

    /// Returns whether a checker uses an operation that may depend on the unchecked ones.
    pub fn may_affect(&self, checker: &dyn Checker) -> bool {
        let mut affected = self
            .operations
            .iter()
            .zip(&self.is_affected)
            .filter(|(_, is_affected)| **is_affected);
        affected.any(|(operation, _)| checker.covers(operation.op(), operation.ret()))
    }

    /// Returns the part of the history that cannot depend on the unchecked operations.
    pub fn unaffected(&self, history: &History) -> History {
        let mut is_retained = vec![true; history.events.len()];
        for (operation, is_affected) in self.operations.iter().zip(&self.is_affected) {
            for at in operation
                .completed_at
                .into_iter()
                .chain([operation.invoked_at])
            {
                is_retained[at] = !is_affected;
            }
        }
        let events = history.events.iter().zip(is_retained);
        History {
            header: history.header.clone(),
            events: events
                .filter(|(_, is_retained)| *is_retained)
                .map(|(event, _)| event.clone())
                .collect(),
            nemesis: history.nemesis.clone(),
            time_conflict: None,
            ..*history
        }
    }
}

/// Marks the unchecked operations and, transitively, every operation that uses a key that a marked one changes.
fn affected(operations: &[Operation<'_>], unchecked: &[usize]) -> Vec<bool> {
    let mut users: FxHashMap<&Key, Vec<usize>> = FxHashMap::default();
    for (at, operation) in operations.iter().enumerate() {
        for (key, _) in keys(operation.op()) {
            users.entry(key).or_default().push(at);
        }
    }
    let mut is_affected = vec![false; operations.len()];
    let mut pending = unchecked.to_vec();
    while let Some(at) = pending.pop() {
        if std::mem::replace(&mut is_affected[at], true) || operations[at].failure().is_some() {
            continue;
        }
        for (key, _) in keys(operations[at].op())
            .into_iter()
            .filter(|(_, is_changed)| *is_changed)
        {
            pending.extend(users.remove(key).unwrap_or_default());
        }
    }
    is_affected
}

/// Returns the keys of an operation, each with whether the operation may change it.
fn keys(op: &Op) -> Vec<(&Key, bool)> {
    match op {
        Op::Transfer { from, to, .. } => vec![(from, true), (to, true)],
        Op::ReadAll { keys } => keys.iter().map(|key| (key, false)).collect(),
        Op::Txn { ops } => ops
            .iter()
            .map(|step| (step.key(), !matches!(step, Mop::Read { .. })))
            .collect(),
        _ => op
            .key()
            .map(|key| (key, !op.is_read_only()))
            .into_iter()
            .collect(),
    }
}
