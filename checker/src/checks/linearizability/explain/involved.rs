//! Selects the operations to mention when explaining why another operation cannot be linearized.

use super::super::Object;
use crate::history::Operation;
use crate::{Op, Ret, Value};
use std::collections::HashSet;

/// The operations that show why another operation cannot be linearized.
#[derive(Default)]
pub struct Involved<'o, 'a> {
    pub operations: Vec<&'o Operation<'a>>,
    /// A remark about a missing operation, such as a write that was never made.
    pub note: Option<String>,
}

pub fn involved<'o, 'a>(
    object: &'o Object<'a>,
    culprit: &Operation<'a>,
    possible: Option<&Value>,
) -> Involved<'o, 'a> {
    let mut involved = Involved::default();
    let others = || {
        object.operations.iter().filter(|operation| {
            operation.invoked_at != culprit.invoked_at
                && Some(operation.invoked_at) < culprit.completed_at
        })
    };
    let is_counter = || others().any(|other| matches!(other.op(), Op::Add { .. }));
    let seen = match (culprit.op(), culprit.ret()) {
        (Op::Read { .. }, _) if is_counter() => None,
        (Op::Cas { from, .. }, _) => Some(from),
        (Op::Read { .. } | Op::Dequeue { .. } | Op::Pop { .. }, Some(Ret::Value(value))) => {
            Some(value)
        }
        _ => None,
    };
    for value in seen.into_iter().chain(possible) {
        // The last writer invoked before the culprit completed is the most likely source.
        let writer = others()
            .rfind(|operation| stores(operation.op(), value) && operation.failure().is_none());
        let failed = || others().find(|operation| stores(operation.op(), value));
        if let Some(writer) = writer.or_else(failed) {
            involved.operations.push(writer);
        } else if Some(value) == seen && *value != Value::Nil {
            let verb = match culprit.op() {
                Op::Dequeue { .. } => "enqueued",
                Op::Pop { .. } => "pushed",
                _ => "written",
            };
            involved.note = Some(format!("{value} had not been {verb}"));
        }
        let is_removal = matches!(culprit.op(), Op::Dequeue { .. } | Op::Pop { .. });
        if is_removal && Some(value) == seen && *value != Value::Nil {
            let same = |operation: &&Operation<'_>| {
                operation.op() == culprit.op() && operation.ret() == culprit.ret()
            };
            involved.operations.extend(others().rfind(same));
        }
    }
    match (culprit.op(), culprit.ret()) {
        (Op::Acquire { .. }, _) => {
            let acquired = |operation: &&Operation<'_>| {
                matches!(operation.op(), Op::Acquire { .. }) && operation.is_ok()
            };
            involved.operations.extend(others().rfind(acquired));
        }
        (Op::Release { .. }, _) => {
            let freed = |operation: &&Operation<'_>| {
                matches!(operation.op(), Op::Release { .. }) && operation.is_ok()
            };
            match others().rfind(freed) {
                Some(freed) => involved.operations.push(freed),
                None => involved.note = Some("there was no earlier release".to_owned()),
            }
        }
        (Op::List { .. }, Some(Ret::List(items))) => {
            let others: Vec<&Operation<'_>> = others().collect();
            involved_in_list(culprit, items, &others, &mut involved);
        }
        _ => {}
    }
    involved
}

/// Finds the operation that added an element missing from a list or set, and any element that was never successfully
/// added.
fn involved_in_list<'o, 'a>(
    culprit: &Operation<'a>,
    items: &[i64],
    others: &[&'o Operation<'a>],
    involved: &mut Involved<'o, 'a>,
) {
    let element = |operation: &Operation<'_>| match operation.op() {
        Op::Add { value, .. } | Op::Append { value, .. } => Some(*value),
        _ => None,
    };
    let removed = others.iter().filter_map(|operation| match operation.op() {
        Op::Remove { value, .. } => Some(*value),
        _ => None,
    });
    let present_or_removed: HashSet<i64> = removed.chain(items.iter().copied()).collect();
    let missing = others.iter().find(|operation| {
        operation.is_ok()
            && operation.completed_at < Some(culprit.invoked_at)
            && element(operation).is_some_and(|value| !present_or_removed.contains(&value))
    });
    involved.operations.extend(missing);
    let possible = others.iter().filter(|other| other.failure().is_none());
    let added: HashSet<i64> = possible.filter_map(|other| element(other)).collect();
    if let Some(item) = items.iter().find(|item| !added.contains(item)) {
        match others.iter().find(|other| element(other) == Some(*item)) {
            Some(failed) => involved.operations.push(failed),
            None => involved.note = Some(format!("{item} had not been added")),
        }
    }
}

/// Returns whether the operation stores this value.
fn stores(op: &Op, value: &Value) -> bool {
    match op {
        Op::Write { value: stored, .. }
        | Op::Cas { to: stored, .. }
        | Op::Enqueue { value: stored, .. }
        | Op::Push { value: stored, .. } => stored == value,
        _ => false,
    }
}
