//! Extracts the register reads and writes of an operation or transaction.

use super::{Case, Findings, who};
use crate::history::{MopResult, Operation};
use crate::violation::Anomaly;
use crate::{Key, Mop, Op, Ret, Value};

/// Returns the external reads of a successful operation: the value of each register before the operation's own writes.
/// A successful cas counts as a read of the value that it replaced.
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
                let (Mop::Read { key }, MopResult::Value(value)) = (op, seen) else {
                    continue;
                };
                let is_own_write =
                    |earlier: &Mop| !matches!(earlier, Mop::Read { .. }) && earlier.key() == key;
                let already_read = observed.iter().any(|(other, _)| *other == key);
                if !already_read && !ops[..at].iter().any(is_own_write) {
                    observed.push((key, value));
                }
            }
            observed
        }
        _ => Vec::new(),
    }
}

/// Returns whether [`observed`] and [`written`] describe an operation completely. It must only read and write
/// registers, and the reads that `observed` omits must return what the transaction itself last read or wrote.
#[inline]
pub(crate) fn is_fully_observed(op: &Op, ret: Option<&Ret>) -> bool {
    match op {
        Op::Read { .. } | Op::Write { .. } | Op::Cas { .. } | Op::Delete { .. } => true,
        // An empty key list does not identify the registers that were read.
        Op::ReadAll { keys } => !keys.is_empty(),
        Op::Txn { ops } => {
            let seen: &[MopResult] = match ret {
                Some(Ret::Txn(seen)) => seen,
                _ => &[],
            };
            !ops.iter().any(|op| matches!(op, Mop::Append { .. }))
                && !seen.iter().any(|seen| matches!(seen, MopResult::List(_)))
                && is_internally_consistent(ops, seen)
        }
        _ => false,
    }
}

fn is_internally_consistent(ops: &[Mop], seen: &[MopResult]) -> bool {
    let value_at = |at: usize| match (&ops[at], &seen[at]) {
        (Mop::Write { value, .. }, _) | (_, MopResult::Value(value)) => Some(value),
        _ => None,
    };
    (1..seen.len().min(ops.len())).all(|at| {
        let Mop::Read { key } = &ops[at] else {
            return true;
        };
        let earlier = ops[..at].iter().rposition(|step| step.key() == key);
        earlier.is_none_or(|earlier| value_at(earlier) == value_at(at))
    })
}

/// Reports a read of a write-once register if `writer` did not write the value.
pub(crate) fn check_written(
    read: &Operation<'_>,
    (key, value): (&Key, &Value),
    writer: Option<&Operation<'_>>,
    findings: &mut Findings,
) {
    if *value != Value::Nil && !writer.is_some_and(|writer| writes(writer.op(), key, value)) {
        findings.add("unexpected", || {
            let violation = Anomaly::UnexpectedValue.seen(format!(
                "{} read {value} from key {key}, but no successful write has that value",
                who(read)
            ));
            Case::new(violation, writer.into_iter().chain([read]))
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

/// Returns the writes that an operation performs if it takes effect, in order. A delete is a write of nil.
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
