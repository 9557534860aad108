//! Maps workload operations to a description: their names, their placeholders, and the values that they return.

use crate::request::{self, Failure};
use checker::store::{self, ObjectType};
use checker::{Key, Mop, MopResult, Op, Outcome, Ret, Value};
use std::borrow::Cow;

/// Every operation that a description can define, with the placeholders that it has besides `key`.
pub const KNOWN: [(&str, &[&str]); 21] = [
    ("read", &[]),
    ("write", &["value"]),
    ("cas", &["from", "to"]),
    ("delete", &[]),
    ("concat", &["value"]),
    ("append", &["value"]),
    ("list", &[]),
    ("add", &["value"]),
    ("add-element", &["value"]),
    ("remove-element", &["value"]),
    ("elements", &[]),
    ("enqueue", &["value"]),
    ("dequeue", &[]),
    ("push", &["value"]),
    ("pop", &[]),
    ("acquire", &["owner"]),
    ("release", &["owner"]),
    ("generate", &[]),
    ("publish", &["value"]),
    ("unpublish", &["value"]),
    ("watch", &["from"]),
];

/// The operations that return what their `value` selects.
pub(super) const WITH_RESULT: [&str; 6] =
    ["read", "list", "elements", "dequeue", "pop", "generate"];

/// The only transaction that needs no client program: it appends `{value}` to the lists `{key}` and `{other}`.
pub(super) const BATCH: (&str, &[&str]) = ("batch", &["other", "value"]);

/// A watch that also requests a progress notification.
pub(super) const WATCH_PROGRESS: (&str, &[&str]) = ("watch-progress", &["from"]);

/// Returns [`KNOWN`] and the operations that were added after its release.
pub(super) fn all() -> impl Iterator<Item = (&'static str, &'static [&'static str])> {
    KNOWN.into_iter().chain([BATCH, WATCH_PROGRESS])
}

pub(super) fn names() -> Vec<&'static str> {
    all().map(|(name, _)| name).collect()
}

/// Returns the two keys and the value, if the operation is a [`BATCH`].
fn as_batch(op: &Op) -> Option<([&Key; 2], i64)> {
    let Op::Txn { ops } = op else { return None };
    match &ops[..] {
        [
            Mop::Append { key, value },
            Mop::Append {
                key: other,
                value: same,
            },
        ] if value == same => Some(([key, other], *value)),
        _ => None,
    }
}

/// The operations that `local-reads` can define.
pub(super) const LOCAL_READS: [&str; 3] = ["read", "list", "elements"];
/// The operations that `client.local-reads` can list.
pub(super) const CLIENT_LOCAL_READS: [&str; 2] = ["read", "list"];

/// Returns the name of an operation in a description, or `None` if it needs a client program, as multi-key operations
/// do.
pub fn name(op: &Op) -> Option<&'static str> {
    if as_batch(op).is_some() {
        return Some(BATCH.0);
    }
    let kind = op.key().map(store::object_type)?;
    Some(match (op, kind) {
        (Op::Acquire { .. } | Op::Release { .. }, ObjectType::Semaphore(_)) => return None,
        (Op::Add { .. }, ObjectType::Set) => "add-element",
        (Op::Remove { key, .. }, _) if store::is_stream(key) => "unpublish",
        (Op::Watch { key, .. }, _) if *key == store::STREAM_WITH_PROGRESS.into() => {
            WATCH_PROGRESS.0
        }
        (Op::Remove { .. }, _) => "remove-element",
        (Op::List { .. }, ObjectType::Set) => "elements",
        (op, _) => op.name(),
    })
}

/// Returns the value of a placeholder in the request for an operation, or `None` for nil.
pub fn value<'a>(op: &'a Op, name: &str) -> Option<Cow<'a, str>> {
    let number = |number: &i64| Some(Cow::Owned(number.to_string()));
    match (name, op) {
        ("key", Op::Txn { .. }) => Some(as_batch(op)?.0[0].to_string().into()),
        ("other", _) => Some(as_batch(op)?.0[1].to_string().into()),
        ("value", Op::Txn { .. }) => number(&as_batch(op)?.1),
        ("key", op) => op.key().map(|key| match key {
            Key::Text(text) => Cow::Borrowed(&**text),
            Key::Int(_) => Cow::Owned(key.to_string()),
        }),
        ("value", Op::Write { value, .. } | Op::Enqueue { value, .. } | Op::Push { value, .. }) => {
            text(value)
        }
        ("value", Op::Concat { suffix, .. }) => Some(Cow::Borrowed(suffix)),
        ("value", Op::Append { value, .. } | Op::Add { value, .. } | Op::Remove { value, .. }) => {
            number(value)
        }
        ("value", Op::Publish { value, .. }) => number(value),
        ("from", Op::Watch { after, .. }) => number(&after.saturating_add(1)),
        ("from", Op::Cas { from, .. }) => text(from),
        ("to", Op::Cas { to, .. }) => text(to),
        ("owner", Op::Acquire { owner, .. } | Op::Release { owner, .. }) => text(owner),
        _ => None,
    }
}

fn text(value: &Value) -> Option<Cow<'_, str>> {
    match value {
        Value::Nil => None,
        Value::Int(number) => Some(number.to_string().into()),
        Value::Text(text) => Some(Cow::Borrowed(&**text)),
    }
}

/// Returns the outcome of a successful request, with the value that `read` extracts from the response.
pub fn outcome(op: &Op, read: impl FnOnce() -> Result<serde_json::Value, String>) -> Outcome {
    if op.has_no_result() {
        return Outcome::Ok(Ret::Done);
    }
    if as_batch(op).is_some() {
        return Outcome::Ok(Ret::Txn([MopResult::Done, MopResult::Done].into()));
    }
    let result = read().and_then(|found| match op {
        Op::List { .. } => list(&found).map(Ret::List),
        _ => Ok(Ret::Value(match (scalar(&found)?, op.key()) {
            (Value::Nil, Some(key)) if op.is_read_only() => store::initial_value(key),
            (value, _) => value,
        })),
    });
    request::outcome(op, result.map_err(Failure::bad_response))
}

/// Converts a JSON scalar. A string that spells an integer becomes that integer, since most stores keep only strings.
fn scalar(found: &serde_json::Value) -> Result<Value, String> {
    Ok(match found {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::String(text) => match text.parse::<i64>() {
            Ok(number) if number.to_string() == *text => Value::Int(number),
            _ => Value::Text(text.as_str().into()),
        },
        other => match other.as_i64() {
            Some(number) => Value::Int(number),
            None => return Err(format!("{other} is neither an integer nor a string")),
        },
    })
}

fn list(found: &serde_json::Value) -> Result<Vec<i64>, String> {
    let number = |item: &serde_json::Value| match scalar(item)? {
        Value::Int(number) => Ok(number),
        _ => Err(format!("list element {item} is not an integer")),
    };
    match found {
        serde_json::Value::Null => Ok(Vec::new()),
        serde_json::Value::Array(items) => items.iter().map(number).collect(),
        other => Err(format!("{other} is not a list")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::store::{COUNTERS, SETS};
    use serde_json::json;

    fn outcome_for(op: &Op, value: serde_json::Value) -> Outcome {
        outcome(op, || Ok(value))
    }

    fn read(key: i64) -> Op {
        Op::Read { key: key.into() }
    }

    #[test]
    fn integers_are_parsed_from_numbers_and_strings() {
        let five = Outcome::Ok(Ret::Value(5.into()));
        assert_eq!(outcome_for(&read(1), json!(5)), five);
        assert_eq!(outcome_for(&read(1), json!("5")), five);
        assert_eq!(
            outcome_for(&read(1), json!("05")),
            Outcome::Ok(Ret::Value("05".into()))
        );
        assert_eq!(
            outcome_for(&read(1), json!(null)),
            Outcome::Ok(Ret::Value(Value::Nil))
        );
        assert_eq!(
            outcome_for(&read(COUNTERS.start), json!(null)),
            Outcome::Ok(Ret::Value(0.into()))
        );
        let list = Op::List { key: 1.into() };
        assert_eq!(
            outcome_for(&list, json!(["1", 2])),
            Outcome::Ok(Ret::List(vec![1, 2]))
        );
        assert_eq!(
            outcome_for(&list, json!(null)),
            Outcome::Ok(Ret::List(vec![]))
        );
    }

    #[test]
    fn a_malformed_response_is_indefinite_unless_the_operation_is_a_read() {
        let dequeue = Op::Dequeue { key: 1.into() };
        assert!(matches!(
            outcome_for(&dequeue, json!({"value": 1})),
            Outcome::Info(_)
        ));
        assert!(matches!(
            outcome_for(&read(1), json!(1.5)),
            Outcome::Fail(_)
        ));
    }

    #[test]
    fn an_operation_name_depends_on_the_object_type() {
        let add = |key: i64| Op::Add {
            key: key.into(),
            value: 1,
        };
        assert_eq!(name(&add(SETS.start)), Some("add-element"));
        assert_eq!(name(&add(COUNTERS.start)), Some("add"));
        assert_eq!(name(&Op::ReadAll { keys: [].into() }), None);
    }
}
