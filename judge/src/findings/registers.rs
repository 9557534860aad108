//! What an operation read from registers and wrote to them, whether alone or in a transaction.

use super::{Case, Findings, who};
use crate::history::{Operation, Seen};
use crate::{Key, Mop, Op, Ret, Value};

/// Registers that a successful operation saw, with what they held before it wrote itself. A cas that
/// succeeded saw what it replaced.
pub(crate) fn observed<'a>(operation: &Operation<'a>) -> Vec<(&'a Key, &'a Value)> {
    match (operation.op(), operation.ret()) {
        (Op::Read { key }, Some(Ret::Value(value))) => vec![(key, value)],
        (Op::Cas { key, from, .. }, Some(_)) => vec![(key, from)],
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => {
            entries.iter().map(|(key, value)| (key, value)).collect()
        }
        (Op::Txn { ops }, Some(Ret::Txn(seen))) => {
            let mut observed: Vec<(&Key, &Value)> = Vec::new();
            for (at, (op, seen)) in ops.iter().zip(&**seen).enumerate() {
                let (Mop::Read { key }, Seen::Value(value)) = (op, seen) else {
                    continue;
                };
                let own =
                    |earlier: &Mop| !matches!(earlier, Mop::Read { .. }) && earlier.key() == key;
                let again = observed.iter().any(|(other, _)| *other == key);
                if !again && !ops[..at].iter().any(own) {
                    observed.push((key, value));
                }
            }
            observed
        }
        _ => Vec::new(),
    }
}

/// Returns whether [`observed`] and [`written`] tell all of an operation. It must only read and set registers, and the reads that
/// `observed` omits must return what the transaction itself last read or wrote.
#[inline]
pub(crate) fn is_fully_observed(op: &Op, ret: Option<&Ret>) -> bool {
    match op {
        Op::Read { .. } | Op::Write { .. } | Op::Cas { .. } | Op::Delete { .. } => true,
        // An empty map does not say which registers were read.
        Op::ReadAll { keys } => !keys.is_empty(),
        Op::Txn { ops } => {
            let seen: &[Seen] = match ret {
                Some(Ret::Txn(seen)) => seen,
                _ => &[],
            };
            !ops.iter().any(|op| matches!(op, Mop::Append { .. }))
                && !seen.iter().any(|seen| matches!(seen, Seen::List(_)))
                && is_internally_consistent(ops, seen)
        }
        _ => false,
    }
}

fn is_internally_consistent(ops: &[Mop], seen: &[Seen]) -> bool {
    let held = |at: usize| match (&ops[at], &seen[at]) {
        (Mop::Write { value, .. }, _) | (_, Seen::Value(value)) => Some(value),
        _ => None,
    };
    (1..seen.len().min(ops.len())).all(|at| {
        let Mop::Read { key } = &ops[at] else {
            return true;
        };
        let earlier = ops[..at].iter().rposition(|step| step.key() == key);
        earlier.is_none_or(|earlier| held(earlier) == held(at))
    })
}

/// Reports a read of a register that is written once, if `writer` did not write the value.
pub(crate) fn check_written(
    read: &Operation<'_>,
    (key, value): (&Key, &Value),
    writer: Option<&Operation<'_>>,
    findings: &mut Findings,
) {
    if *value != Value::Nil && !writer.is_some_and(|writer| writes(writer.op(), key, value)) {
        findings.add("unexpected", || {
            let text = format!(
                "{} read {value} in key {key}, which nobody wrote successfully",
                who(read)
            );
            Case::new(text, writer.into_iter().chain([read]))
        });
    }
}

fn writes(op: &Op, key: &Key, value: &Value) -> bool {
    match op {
        Op::Write { value: written, .. } | Op::Cas { to: written, .. } => written == value,
        Op::Txn { ops } => ops
            .iter()
            .any(|step| matches!(step, Mop::Write { key: k, value: v } if k == key && v == value)),
        _ => false,
    }
}

/// Registers that an operation sets if it happens, in the order of its steps; deleting is setting to
/// nil.
pub(crate) fn written(op: &Op) -> Vec<(&Key, &Value)> {
    match op {
        Op::Write { key, value } | Op::Cas { key, to: value, .. } => vec![(key, value)],
        Op::Delete { key } => vec![(key, &Value::Nil)],
        Op::Txn { ops } => ops
            .iter()
            .filter_map(|op| match op {
                Mop::Write { key, value } => Some((key, value)),
                _ => None,
            })
            .collect(),
        _ => Vec::new(),
    }
}
