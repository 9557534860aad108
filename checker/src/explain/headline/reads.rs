//! Recognizes the anomalies of a read that is not linearizable: a stale value, or one that no write can have stored.
//!
//! Each anomaly is checked by its definition, against all operations on the object. A read that matches no definition
//! is left unclassified.

use super::completed;
use crate::explain::sequential::Sequential;
use crate::explain::verify::{Limits, Refutation};
use crate::findings::registers::written;
use crate::history::Operation;
use crate::violation::{Anomaly, Violation};
use crate::{Key, Op, Ret, Value};
use std::collections::HashSet;
use std::time::Instant;

/// Maximum length of a value in a headline, so that the times and the fault after it stay in view.
const MAX_VALUE_CHARS: usize = 48;

pub(super) fn recognize(
    object: &dyn Sequential,
    all: &[Operation<'_>],
    read: &Operation<'_>,
) -> Option<Violation> {
    let key = read.op().key()?;
    let partition = object.partition(read.op());
    // An operation without a key, such as a transaction, may access this one.
    let may_access = |operation: &&Operation<'_>| {
        let op = operation.op();
        op.key().is_none_or(|other| other == key)
            && object.owns(op)
            && object.partition(op) == partition
    };
    let precedes_read_completion =
        |operation: &&Operation<'_>| Some(operation.invoked_at) < read.completed_at;
    let operations = Vec::from_iter(
        all.iter()
            .take_while(precedes_read_completion)
            .filter(may_access),
    );
    let only = |known: fn(&Op) -> bool| operations.iter().all(|operation| known(operation.op()));
    match (read.op(), read.ret()?) {
        (Op::Read { .. }, Ret::Value(value)) if only(is_on_register) => {
            register(object, &operations, read, (key, value))
        }
        (Op::List { .. }, Ret::List(items)) if only(is_on_collection) => {
            collection(&operations, read, (key, items))
        }
        _ => None,
    }
}

fn is_on_register(op: &Op) -> bool {
    matches!(
        op,
        Op::Read { .. } | Op::Write { .. } | Op::Cas { .. } | Op::Delete { .. }
    )
}

fn is_on_collection(op: &Op) -> bool {
    matches!(
        op,
        Op::List { .. } | Op::Append { .. } | Op::Add { .. } | Op::Remove { .. }
    )
}

fn register(
    object: &dyn Sequential,
    operations: &[&Operation<'_>],
    read: &Operation<'_>,
    (key, value): (&Key, &Value),
) -> Option<Violation> {
    let writes = operations.iter().copied();
    let writes = writes.filter(|operation| stored(operation) == Some(value));
    let (failed, sources): (Vec<&Operation<'_>>, Vec<_>) =
        writes.partition(|operation| operation.failure().is_some());
    let is_initial = is_initial(object, read);
    if sources.is_empty() && !is_initial {
        let (anomaly, why) = if failed.is_empty() {
            (Anomaly::UnwrittenValue, "it had not been written")
        } else {
            (Anomaly::AbortedRead, "every write of it had failed")
        };
        let at = completed(read, 2);
        return Some(anomaly.seen(format!(
            "key {key} returned {} at {at}, although {why}",
            brief(value)
        )));
    }

    // The value is stale if another one was seen after all of its writes had taken effect, and before the read began.
    let is_only_source = sources.len() == 1 && !is_initial;
    let ends = sources.iter().map(|source| match source.succeeded_at() {
        // A write with an unknown outcome has taken effect once a value that nothing else stores has been read.
        None if is_only_source => first_read_at(operations, value),
        end => end,
    });
    let last_written = ends.collect::<Option<Vec<_>>>()?.into_iter().max();
    let between = operations.iter().copied();
    let between = between
        .filter(|operation| last_written < Some(operation.invoked_at) && operation.precedes(read));
    let newer = between.filter_map(|operation| match (stored(operation), operation.ret()) {
        (Some(newer), _) => Some((operation, newer, true)),
        (None, Some(Ret::Value(newer))) => Some((operation, newer, false)),
        _ => None,
    });
    let (evidence, newer, is_write) = newer
        .filter(|(_, newer, _)| *newer != value)
        .max_by_key(|(operation, _, is_write)| (*is_write, operation.completed_at))?;
    let event = match evidence.op() {
        Op::Delete { .. } => "its deletion had been acknowledged".to_owned(),
        _ if is_write => format!("{} had been acknowledged", brief(newer)),
        _ => format!("{} had already been read", brief(newer)),
    };
    Some(stale(
        read,
        &format!("key {key} returned {}", brief(value)),
        evidence,
        &event,
    ))
}

/// Returns the position of the first response that returned the value.
fn first_read_at(operations: &[&Operation<'_>], value: &Value) -> Option<usize> {
    let ends = operations
        .iter()
        .filter_map(|operation| match (operation.op(), operation.ret()) {
            (Op::Read { .. }, Some(Ret::Value(read))) if read == value => operation.succeeded_at(),
            _ => None,
        });
    ends.min()
}

/// Finds an element that the read lacks, although it was acknowledged earlier and nothing tried to remove it.
fn collection(
    operations: &[&Operation<'_>],
    read: &Operation<'_>,
    (key, items): (&Key, &[i64]),
) -> Option<Violation> {
    let removed = operations
        .iter()
        .filter_map(|operation| match operation.op() {
            Op::Remove { value, .. } => Some(*value),
            _ => None,
        });
    let accounted_for: HashSet<i64> = items.iter().copied().chain(removed).collect();
    operations
        .iter()
        .find_map(|operation| match operation.op() {
            Op::Append { value, .. } | Op::Add { value, .. }
                if operation.precedes(read) && !accounted_for.contains(value) =>
            {
                Some(stale(
                    read,
                    &format!("key {key} was read without {value}"),
                    operation,
                    "that element had been acknowledged",
                ))
            }
            _ => None,
        })
}

fn stale(read: &Operation<'_>, result: &str, earlier: &Operation<'_>, event: &str) -> Violation {
    // Print as many decimals as it takes to show the order of the two times.
    let differ = |decimals: &usize| completed(read, *decimals) != completed(earlier, *decimals);
    let decimals = (2..6).find(differ).unwrap_or(6);
    Anomaly::StaleRead.seen(format!(
        "{result} at {}, although {event} at {}",
        completed(read, decimals),
        completed(earlier, decimals)
    ))
}

/// Returns the value that an operation leaves in a register if it takes effect.
fn stored<'a>(operation: &Operation<'a>) -> Option<&'a Value> {
    written(operation.op()).first().map(|(_, value)| *value)
}

/// Returns whether the read is legal in the initial state.
fn is_initial(object: &dyn Sequential, read: &Operation<'_>) -> bool {
    // The limits apply only to searches over many operations.
    let limits = Limits {
        deadline: Instant::now() + crate::explain::DEFAULT_TIME_LIMIT,
        configurations: 1,
    };
    !matches!(object.refute(&[*read], limits), Refutation::Proven(_))
}

fn brief(value: &Value) -> String {
    text::shown::abbreviate(&value.to_string(), MAX_VALUE_CHARS).into_owned()
}
