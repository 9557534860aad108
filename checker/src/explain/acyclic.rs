//! Verifies transactional anomalies that involve no cycle, using the reads and writes of the reported transactions.

use super::cycles::Flaw;
use super::explanation::DrawnAnomaly;
use crate::history::Operation;
use crate::{Key, Mop, MopResult, Op, Ret, Value};

/// The operations that an anomaly is verified against.
struct Operations<'o, 'a> {
    all: &'o [Operation<'a>],
}

/// Verifies that the transactions listed in `anomaly` exhibit it.
pub(super) fn verify(operations: &[Operation<'_>], anomaly: &DrawnAnomaly) -> Result<String, Flaw> {
    let (name, context) = (anomaly.name.as_str(), &Operations { all: operations });
    let steps = anomaly.steps.iter().map(|step| {
        let mut all = operations.iter();
        let found = all.find(|operation| operation.invocation.index == step.index);
        found.ok_or(Flaw::Unknown(step.index))
    });
    let steps = steps.collect::<Result<Vec<&Operation<'_>>, Flaw>>()?;
    let pairs = || {
        steps.iter().flat_map(|first| {
            let others = steps
                .iter()
                .filter(|second| second.invoked_at != first.invoked_at);
            others.map(|second| (*first, *second))
        })
    };
    let is_exhibited = match name {
        "G1a" => pairs().any(|(writer, reader)| is_aborted_read(context, writer, reader)),
        "G1b" => pairs().any(|(writer, reader)| is_intermediate_read(context, writer, reader)),
        "dirty-update" => pairs().any(|(failed, other)| is_dirty_update(context, failed, other)),
        "incompatible-order" => pairs().any(|(first, second)| is_incompatible_order(first, second)),
        "lost-update" => pairs().any(|(first, second)| is_lost_update(first, second)),
        "garbage-read" => steps.iter().any(|reader| is_garbage_read(context, reader)),
        "duplicate-elements" => steps.iter().any(|reader| has_duplicate_elements(reader)),
        "internal" | "future-read" => steps
            .iter()
            .any(|operation| is_internally_inconsistent(operation)),
        _ => return Err(Flaw::NoSecondLook(name.to_owned())),
    };
    if is_exhibited {
        Ok(format!(
            "it was verified against the reads and writes of {}",
            match steps.len() {
                1 => "this transaction".to_owned(),
                n => format!("these {n} transactions"),
            }
        ))
    } else {
        Err(Flaw::NotShown(name.to_owned()))
    }
}

/// G1a (aborted read): a committed transaction read a value that only a failed transaction wrote.
fn is_aborted_read(
    context: &Operations<'_, '_>,
    writer: &Operation<'_>,
    reader: &Operation<'_>,
) -> bool {
    writer.failure().is_some()
        && writes(writer).any(|(key, value)| {
            reads(reader).any(|(other_key, seen)| other_key == key && read_returned(seen, &value))
                && context.only_writer(writer, key, &value)
        })
}

/// G1b (intermediate read): a transaction read a version that its writer overwrote within the same transaction.
fn is_intermediate_read(
    context: &Operations<'_, '_>,
    writer: &Operation<'_>,
    reader: &Operation<'_>,
) -> bool {
    let written: Vec<(&Key, Value)> = writes(writer).collect();
    written.iter().enumerate().any(|(at, (key, value))| {
        let overwritten = written[at + 1..]
            .iter()
            .any(|(other_key, _)| other_key == key);
        let last = |seen: &MopResult| match seen {
            MopResult::Value(read) => read == value,
            MopResult::List(items) => {
                items.last().map(|last| Value::Int(*last)).as_ref() == Some(value)
            }
            MopResult::Done => false,
        };
        overwritten
            && context.only_writer(writer, key, value)
            && reads(reader).any(|(other_key, seen)| other_key == *key && last(seen))
    })
}

/// Dirty update: a list has an element from a failed transaction before one from another transaction, or a transaction
/// read a failed transaction's version of a register and then wrote the register.
fn is_dirty_update(
    context: &Operations<'_, '_>,
    failed: &Operation<'_>,
    other: &Operation<'_>,
) -> bool {
    failed.failure().is_some()
        && other.failure().is_none()
        && writes(failed).any(|(key, dirty)| {
            let replaced = || writes(other).filter(move |(other_key, _)| *other_key == key);
            let listed = context.reads().any(|(other_key, seen)| match seen {
                MopResult::List(items) if other_key == key => {
                    let at =
                        |value: &Value| items.iter().position(|item| Value::Int(*item) == *value);
                    let dirty = at(&dirty);
                    dirty.is_some() && replaced().any(|(_, clean)| at(&clean) > dirty)
                }
                _ => false,
            });
            let read = || {
                reads(other)
                    .any(|(other_key, seen)| other_key == key && read_returned(seen, &dirty))
            };
            context.only_writer(failed, key, &dirty)
                && (listed || (read() && replaced().next().is_some()))
        })
}

/// Incompatible order: neither of two reads of a list is a prefix of the other.
fn is_incompatible_order(first: &Operation<'_>, second: &Operation<'_>) -> bool {
    reads(first).any(|(key, one)| {
        reads(second).any(|(other_key, other)| match (one, other) {
            (MopResult::List(one), MopResult::List(other)) if other_key == key => {
                !one.starts_with(other) && !other.starts_with(one)
            }
            _ => false,
        })
    })
}

/// Lost update: two committed transactions read the same version of an object, and both wrote it.
fn is_lost_update(first: &Operation<'_>, second: &Operation<'_>) -> bool {
    let before_writing = |operation: &Operation<'_>, key: &Key| -> Option<MopResult> {
        let step = seen(operation).find(|(step, _)| step.key() == key)?;
        matches!(step.0, Mop::Read { .. }).then(|| step.1.clone())
    };
    first.is_ok()
        && second.is_ok()
        && writes(first).any(|(key, _)| {
            let versions = (before_writing(first, key), before_writing(second, key));
            writes(second).any(|(other_key, _)| other_key == key)
                && matches!(versions, (Some(one), Some(other)) if one == other)
        })
}

/// Garbage read: a read returned a value that was never written.
fn is_garbage_read(context: &Operations<'_, '_>, reader: &Operation<'_>) -> bool {
    let unwritten = |key: &Key, value: &Value| {
        let mut all = context.all.iter().flat_map(writes);
        !all.any(|(other_key, written)| other_key == key && written == *value)
    };
    reads(reader).any(|(key, seen)| match seen {
        MopResult::Value(value) => *value != Value::Nil && unwritten(key, value),
        MopResult::List(items) => items.iter().any(|item| unwritten(key, &Value::Int(*item))),
        MopResult::Done => false,
    })
}

fn has_duplicate_elements(reader: &Operation<'_>) -> bool {
    reads(reader).any(|(_, seen)| match seen {
        MopResult::List(items) => {
            let mut sorted = items.to_vec();
            sorted.sort_unstable();
            sorted.windows(2).any(|pair| pair[0] == pair[1])
        }
        _ => false,
    })
}

/// Internal anomaly or future read: a read contradicts the transaction's earlier steps, or returns one of its later
/// writes.
fn is_internally_inconsistent(operation: &Operation<'_>) -> bool {
    let steps: Vec<(&Mop, &MopResult)> = seen(operation).collect();
    steps.iter().enumerate().any(|(at, (step, seen))| {
        let key = step.key();
        let own = |(step, _): &&(&Mop, &MopResult)| step.key() == key;
        match seen {
            MopResult::Done => false,
            MopResult::Value(read) => {
                let last = steps[..at].iter().rfind(own);
                let expected = last.map(|(step, seen)| match (step, seen) {
                    (Mop::Write { value, .. }, _) => Some(value.clone()),
                    (_, MopResult::Value(value)) => Some(value.clone()),
                    // Nil also represents an empty list.
                    (_, MopResult::List(items)) if items.is_empty() => Some(Value::Nil),
                    _ => None,
                });
                let later = || steps[at..].iter().any(|(later, _)| {
                    matches!(later, Mop::Write { key: other_key, value } if other_key == key && value == read)
                });
                expected.map_or_else(later, |expected| expected.as_ref() != Some(read))
            }
            MopResult::List(items) => {
                let mut base: Option<&[i64]> = None;
                let mut appended = Vec::new();
                for (step, seen) in steps[..at].iter().filter(own) {
                    match (step, seen) {
                        (Mop::Append { value, .. }, _) => appended.push(*value),
                        (_, MopResult::List(read)) => {
                            base = Some(read);
                            appended.clear();
                        }
                        (Mop::Read { .. }, _) => base = Some(&[]),
                        _ => {}
                    }
                }
                let later = steps[at..].iter().any(|(later, _)| {
                    matches!(later, Mop::Append { key: other_key, value } if other_key == key && items.contains(value))
                });
                let contradicted = match base {
                    Some(base) => [base, &appended].concat() != **items,
                    None => !items.ends_with(&appended),
                };
                later || contradicted
            }
        }
    })
}

impl<'a> Operations<'_, 'a> {
    /// Returns the reads of all committed transactions.
    fn reads(&self) -> impl Iterator<Item = (&'a Key, &'a MopResult)> + '_ {
        self.all.iter().flat_map(reads)
    }

    /// Returns whether `operation` is the only one that writes this value to the key.
    fn only_writer(&self, operation: &Operation<'_>, key: &Key, value: &Value) -> bool {
        self.all
            .iter()
            .filter(|other| other.invoked_at != operation.invoked_at)
            .all(|other| !writes(other).any(|(to, written)| to == key && written == *value))
    }
}

fn steps<'a>(operation: &Operation<'a>) -> &'a [Mop] {
    match operation.op() {
        Op::Txn { ops } => ops,
        _ => &[],
    }
}

/// Returns a transaction's writes in order. An appended element is returned as an integer value.
fn writes<'a>(operation: &Operation<'a>) -> impl Iterator<Item = (&'a Key, Value)> {
    steps(operation).iter().filter_map(|step| match step {
        Mop::Read { .. } => None,
        Mop::Write { key, value } => Some((key, value.clone())),
        Mop::Append { key, value } => Some((key, Value::Int(*value))),
    })
}

/// Returns a committed transaction's reads in order.
fn reads<'a>(operation: &Operation<'a>) -> impl Iterator<Item = (&'a Key, &'a MopResult)> {
    seen(operation)
        .filter(|(_, seen)| **seen != MopResult::Done)
        .map(|(step, seen)| (step.key(), seen))
}

/// Returns the steps of a committed transaction with their results.
fn seen<'a>(operation: &Operation<'a>) -> impl Iterator<Item = (&'a Mop, &'a MopResult)> {
    let seen: &[MopResult] = match operation.ret() {
        Some(Ret::Txn(seen)) => seen,
        _ => &[],
    };
    steps(operation).iter().zip(seen)
}

/// Returns whether a read returned `value`, either as its result or as an element of a list.
fn read_returned(seen: &MopResult, value: &Value) -> bool {
    match (seen, value) {
        (MopResult::Value(read), value) => read == value,
        (MopResult::List(items), Value::Int(element)) => items.contains(element),
        _ => false,
    }
}
