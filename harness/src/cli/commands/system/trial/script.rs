//! The operations that a trial performs, and the comparison of their outcomes with the reference store.

use super::KEY_OFFSET;
use checker::{Key, Op, Outcome, Ret, store};
use workloads::keys;

/// Returns the same operation on a key that nothing else uses.
pub(super) fn on_unused_key(op: &Op) -> Op {
    let mut op = op.clone();
    match &mut op {
        Op::Write { key, .. }
        | Op::Append { key, .. }
        | Op::Add { key, .. }
        | Op::Read { key }
        | Op::List { key } => {
            if let Key::Int(number) = key {
                *number += 1;
            }
        }
        _ => {}
    }
    op
}

/// Returns the supported operations, except for reads of objects that none of them changes.
pub(super) fn supported(mut ops: Vec<Op>, is_supported: impl Fn(&Op) -> bool) -> Vec<Op> {
    ops.retain(is_supported);
    let writes = ops.iter().filter(|op| !op.is_read_only());
    let changed = Vec::from_iter(writes.map(|op| op.key().cloned()));
    ops.retain(|op| changed.is_empty() || changed.contains(&op.key().cloned()));
    ops
}

/// Returns one of each operation, in an order that lets its result show whether it works.
pub(super) fn script() -> Vec<Op> {
    let key = |first: i64| Key::Int(first + KEY_OFFSET);
    let (register, counter, ids) = (
        || key(keys::REGISTER),
        || key(keys::COUNTER),
        || key(keys::UNIQUE_IDS),
    );
    let (list, set, lock) = (|| key(keys::LEDGER), || key(keys::SET), || key(keys::MUTEX));
    let (queue, stack) = (|| key(keys::FIFO_QUEUE), || key(keys::STACK));
    let read = |key| Op::Read { key };
    let all = |key| Op::List { key };
    let add = |key, value| Op::Add { key, value };
    let append = |key, value| Op::Append { key, value };
    let write = |value: i64| Op::Write {
        key: register(),
        value: value.into(),
    };
    let cas = |from: i64, to: i64| Op::Cas {
        key: register(),
        from: from.into(),
        to: to.into(),
    };
    let enqueue = |value: i64| Op::Enqueue {
        key: queue(),
        value: value.into(),
    };
    let push = |value: i64| Op::Push {
        key: stack(),
        value: value.into(),
    };
    vec![
        read(register()),
        write(1),
        read(register()),
        cas(1, 2),
        cas(1, 3),
        read(register()),
        Op::Delete { key: register() },
        read(register()),
        write(4),
        read(register()),
        all(list()),
        append(list(), 5),
        append(list(), 6),
        all(list()),
        add(counter(), 7),
        add(counter(), -2),
        read(counter()),
        add(set(), 3),
        add(set(), 9),
        Op::Remove {
            key: set(),
            value: 3,
        },
        all(set()),
        enqueue(1),
        enqueue(2),
        Op::Dequeue { key: queue() },
        push(1),
        push(2),
        Op::Pop { key: stack() },
        Op::Acquire {
            key: lock(),
            owner: 1.into(),
        },
        Op::Release {
            key: lock(),
            owner: 1.into(),
        },
        Op::Generate { key: ids() },
        Op::Publish {
            key: store::STREAMS.start.into(),
            value: 8,
        },
        Op::Watch {
            key: store::STREAMS.start.into(),
            after: 0,
        },
    ]
}

/// Returns a description of the mismatch if an outcome is not the expected one.
pub(super) fn compare(
    op: &Op,
    outcome: &Outcome,
    expected: &std::result::Result<Ret, checker::Reason>,
) -> Option<String> {
    match (outcome, expected) {
        (Outcome::Info(_), _) => {
            Some("the outcome is unknown although no fault was injected".into())
        }
        (Outcome::Fail(_), Err(_)) => None,
        (Outcome::Fail(_), Ok(_)) => Some("it failed, but should have succeeded".into()),
        (Outcome::Ok(_), Err(why)) => Some(format!("it succeeded, but should have failed: {why}")),
        // Any id and any fencing token are acceptable.
        (Outcome::Ok(_), Ok(_)) if matches!(op, Op::Generate { .. } | Op::Acquire { .. }) => None,
        (Outcome::Ok(actual), Ok(expected)) => {
            let is_set = op
                .key()
                .is_some_and(|key| store::object_type(key) == store::ObjectType::Set);
            let same = match (actual, expected) {
                (Ret::List(actual), Ret::List(expected)) if is_set => {
                    let mut actual = actual.clone();
                    actual.sort_unstable();
                    actual == *expected
                }
                // Each store numbers the events in its own way, so only values are compared.
                (Ret::Map(actual), Ret::Map(expected)) if matches!(op, Op::Watch { .. }) => actual
                    .iter()
                    .map(|event| &event.1)
                    .eq(expected.iter().map(|event| &event.1)),
                _ => actual == expected,
            };
            (!same).then(|| {
                format!(
                    "it returned {}, expected {}",
                    format_result(actual),
                    format_result(expected)
                )
            })
        }
    }
}

pub(super) fn format_result(ret: &Ret) -> String {
    match ret {
        Ret::Done => "nothing".into(),
        Ret::Value(value) => value.to_string(),
        Ret::List(items) => format!("{items:?}"),
        other => format!("{other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use itertools::Itertools;

    #[test]
    fn a_store_without_counters_and_sets_is_not_asked_to_read_one() {
        let ops = supported(script(), |op| {
            ["read", "write", "append", "list"].contains(&op.name())
        });
        let keys = Vec::from_iter(ops.iter().filter_map(Op::key).unique().cloned());
        assert_eq!(
            keys,
            [keys::REGISTER, keys::LEDGER].map(|first| Key::Int(first + KEY_OFFSET))
        );
    }
}
