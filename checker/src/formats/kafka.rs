//! Reads the events of Jepsen's and Maelstrom's `kafka` workload into [`Request`]s.
//!
//! A malformed invocation is an error in the file. A malformed result may be the server's fault, so it is kept for the
//! checker to report.

use super::datum::Datum;
use super::line::{FieldError, Line};
use super::operations;
use crate::checks::kafka::request::{
    Batch, REBALANCE_FIELD, REWIND_FIELD, Request, Step, Txn, is_request,
};
use crate::{Key, Op, Value};

const STEPS: &str = "steps as [\"send\", key, value] or [\"poll\"]";

/// Maximum number of characters of a malformed result to keep for the report.
const MAX_UNREADABLE_CHARS: usize = 120;

/// Returns whether an event only controls the test client and claims nothing about the logs.
pub fn is_control(f: Datum<'_>) -> bool {
    matches!(f.word(), Some("crash" | "debug-topic-partitions"))
}

/// Returns whether an invocation belongs to this workload. The native `send` and `poll` have a number as their value.
pub fn is_invocation(f: &str, value: Datum<'_>) -> bool {
    let starts_with_step = |step: Datum<'_>| match step {
        Datum::List(mut parts) => {
            matches!(parts.next().and_then(Datum::word), Some("send" | "poll"))
        }
        _ => false,
    };
    match (f, value) {
        ("assign" | "subscribe", _) => true,
        ("send" | "poll" | "txn", Datum::List(mut steps)) => {
            steps.next().map_or(f != "txn", starts_with_step)
        }
        _ => false,
    }
}

pub fn invocation(f: &str, line: &Line<'_>) -> Result<Op, FieldError> {
    let value = line.value.unwrap_or(Datum::Nil);
    let request = match f {
        "assign" => Request::Assign {
            keys: keys(value)?,
            rewinds: line.is_set(REWIND_FIELD),
        },
        "subscribe" => Request::Subscribe { keys: keys(value)? },
        _ => Request::Txn(Txn {
            steps: items(value).map(invoked_step).collect::<Result<_, _>>()?,
            ..Txn::default()
        }),
    };
    Ok(request.to_op(f))
}

/// Returns the operation with the results that its completion reports, or `None` if it is not of this workload.
pub fn completion(invoked: &Op, line: &Line<'_>) -> Option<Op> {
    if !is_request(invoked) {
        return None;
    }
    let mut request = Request::from_op(invoked)?;
    match &mut request {
        Request::Assign { rewinds, .. } => *rewinds |= line.is_set(REWIND_FIELD),
        Request::Subscribe { .. } => {}
        Request::Txn(txn) => {
            let value = line.value.unwrap_or(Datum::Nil);
            match completed_steps(&txn.steps, value) {
                Some(steps) => txn.steps = steps,
                None if line.kind == "ok" => {
                    let text = value.to_plain_string();
                    let text = text::shown::abbreviate(&text, MAX_UNREADABLE_CHARS);
                    txn.unreadable = Some(text.into_owned());
                }
                None => {}
            }
            let rebalances = line.other(REBALANCE_FIELD).into_iter().flat_map(items);
            let rebalanced = rebalances.filter_map(|rebalance| keys(rebalance.get("keys")?).ok());
            txn.rebalanced = rebalanced.flatten().collect();
        }
    }
    Some(request.to_op(invoked.name()))
}

fn invoked_step(step: Datum<'_>) -> Result<Step, FieldError> {
    let mut parts = items(step);
    let f = parts.next().and_then(Datum::word);
    match (f, parts.next(), parts.next(), parts.next()) {
        (Some("poll"), None | Some(Datum::Nil), None, _) => Ok(Step::Poll(None)),
        (Some("send"), Some(raw_key), Some(value), None) => Ok(Step::Send {
            key: key(raw_key)?,
            value: value.to_value(),
            offset: None,
        }),
        _ => Err(FieldError::expected("value", STEPS, step)),
    }
}

fn completed_steps(invoked: &[Step], value: Datum<'_>) -> Option<Vec<Step>> {
    let Datum::List(completed) = value else {
        return None;
    };
    if completed.count() != invoked.len() {
        return None;
    }
    let steps = invoked.iter().zip(completed);
    steps
        .map(|(invoked, step)| completed_step(invoked, step))
        .collect()
}

fn completed_step(invoked: &Step, step: Datum<'_>) -> Option<Step> {
    // The client did not reach this step, or got no result from it.
    if invoked_step(step).is_ok_and(|step| step == *invoked) {
        return Some(invoked.clone());
    }
    match invoked {
        Step::Send {
            key: invoked_key,
            value,
            ..
        } => {
            let [f, raw_key, result] = step.exactly()?;
            let (offset, sent) = record(result)?;
            let is_same =
                f.word() == Some("send") && key(raw_key).ok()? == *invoked_key && sent == *value;
            is_same.then(|| Step::Send {
                key: invoked_key.clone(),
                value: sent,
                offset,
            })
        }
        Step::Poll(_) => {
            let [f, Datum::Map(mut parts)] = step.exactly()? else {
                return None;
            };
            let mut batches: Vec<(Key, Batch)> = Vec::new();
            while let (Some(raw_key), Some(records)) = (parts.next(), parts.next()) {
                let batch = match records {
                    Datum::Nil => Vec::new(),
                    Datum::List(records) => records.map(record).collect::<Option<_>>()?,
                    _ => return None,
                };
                batches.push((key(raw_key).ok()?, batch));
            }
            batches.sort_by(|a, b| a.0.cmp(&b.0));
            let has_distinct_keys = batches.windows(2).all(|pair| pair[0].0 != pair[1].0);
            (f.word() == Some("poll") && has_distinct_keys).then_some(Step::Poll(Some(batches)))
        }
    }
}

/// Reads `[offset value]`.
fn record(pair: Datum<'_>) -> Option<(Option<i64>, Value)> {
    let [offset, value] = pair.exactly()?;
    let offset = match offset {
        Datum::Nil => None,
        Datum::Int(offset) => crate::checks::kafka::known_offset(offset),
        _ => return None,
    };
    Some((offset, value.to_value()))
}

/// Reads a key. `4`, `"4"` and `:4` are the same key, because the keys of a JSON object are strings.
fn key(datum: Datum<'_>) -> Result<Key, FieldError> {
    let Some(word) = datum.word() else {
        return operations::key(datum);
    };
    Ok(match word.parse::<i64>() {
        Ok(number) if number.to_string() == word => Key::Int(number),
        _ => Key::from(word),
    })
}

fn keys(value: Datum<'_>) -> Result<Vec<Key>, FieldError> {
    match value {
        Datum::Nil | Datum::List(_) | Datum::Set(_) => items(value).map(key).collect(),
        _ => Err(FieldError::expected("value", "a list of keys", value)),
    }
}

/// Iterates over a list or set. Anything else is empty.
fn items(datum: Datum<'_>) -> impl Iterator<Item = Datum<'_>> {
    let items = match datum {
        Datum::List(items) | Datum::Set(items) => Some(items),
        _ => None,
    };
    items.into_iter().flatten()
}
