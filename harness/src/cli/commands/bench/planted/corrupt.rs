//! Corrupts one response in a recorded history.
//!
//! Whether the result is a violation depends on the other operations. The caller therefore runs a checker, and tries a
//! later response if the history is still valid.

use checker::{Event, History, Key, MopResult, Op, Phase, Ret, Value};
use std::collections::HashMap;
use std::sync::Arc;

/// A way to corrupt a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// Returns the result of an earlier operation of the same kind.
    Stale,
    /// Drops an element from a list, makes a queue look empty, or makes one of several registers look unwritten.
    Lost,
    /// Repeats the previous operation's result, or duplicates the last element of a list.
    Duplicated,
    /// Returns a value that was never written.
    Phantom,
    /// Swaps two elements of a list, or two responses.
    Swapped,
    /// Grants a lock that is already held.
    Granted,
}

/// Number of responses on the same object by which a stale response lags.
const STALE_LAG: usize = 12;
/// A value that no workload writes.
const UNWRITTEN: i64 = i64::MAX / 3;

impl Corruption {
    pub const ALL: [Self; 6] = [
        Self::Stale,
        Self::Lost,
        Self::Duplicated,
        Self::Phantom,
        Self::Swapped,
        Self::Granted,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Stale => "stale",
            Self::Lost => "lost",
            Self::Duplicated => "twice",
            Self::Phantom => "phantom",
            Self::Swapped => "turned",
            Self::Granted => "granted",
        }
    }
}

/// Corrupts the first suitable response at or after the event `from`, and returns its index.
pub fn corrupt(history: &mut History, corruption: Corruption, from: usize) -> Option<usize> {
    if corruption == Corruption::Granted {
        return grant(history, from);
    }
    // Indexes of the responses so far, by kind of operation and keys.
    let mut responses_by_object: HashMap<(&'static str, Vec<Key>), Vec<usize>> = HashMap::new();
    for at in 0..history.events.len() {
        let event = &history.events[at];
        let Phase::Ok(ret) = &event.phase else {
            continue;
        };
        if matches!(ret, Ret::Done) {
            continue;
        }
        let responses = responses_by_object
            .entry((event.op.name(), keys(&event.op)))
            .or_default();
        let before = |distance: usize| {
            responses
                .len()
                .checked_sub(distance)
                .map(|index| responses[index])
        };
        if at >= from {
            let last = before(1).map(|at| &history.events[at]);
            let old = before(STALE_LAG).map(|at| &history.events[at]);
            if let Some((response, other)) = corrupted(event, ret, last, old, corruption) {
                if let (Some(other), Some(index)) = (other, before(1)) {
                    history.events[index].phase = Phase::Ok(other);
                }
                history.events[at].phase = Phase::Ok(response);
                return Some(at);
            }
        }
        responses.push(at);
    }
    None
}

/// Turns a failed acquire into a success, with the result of the last successful one.
fn grant(history: &mut History, from: usize) -> Option<usize> {
    let mut last: HashMap<Key, Ret> = HashMap::new();
    for (at, event) in history.events.iter_mut().enumerate() {
        let Op::Acquire { key, .. } = &event.op else {
            continue;
        };
        match &event.phase {
            Phase::Ok(ret) => {
                last.insert(key.clone(), ret.clone());
            }
            Phase::Fail(_) if at >= from => {
                if let Some(ret) = last.get(key) {
                    event.phase = Phase::Ok(ret.clone());
                    return Some(at);
                }
            }
            _ => {}
        }
    }
    None
}

fn keys(op: &Op) -> Vec<Key> {
    match op {
        Op::ReadAll { keys } => keys.to_vec(),
        Op::Txn { ops } => ops.iter().map(|op| op.key().clone()).collect(),
        op => op.key().cloned().into_iter().collect(),
    }
}

fn response(event: Option<&Event>) -> Option<Ret> {
    match &event?.phase {
        Phase::Ok(ret) => Some(ret.clone()),
        _ => None,
    }
}

/// Returns the corrupted result, and the new result of the previous operation if that changes too.
fn corrupted(
    event: &Event,
    ret: &Ret,
    last: Option<&Event>,
    old: Option<&Event>,
    corruption: Corruption,
) -> Option<(Ret, Option<Ret>)> {
    let differing_result = |other: Option<&Event>| {
        let other = other.filter(|other| other.op == event.op);
        response(other).filter(|other| other != ret)
    };
    let single_change = |ret: Ret| Some((ret, None));
    match (corruption, ret) {
        (Corruption::Stale, _) => single_change(differing_result(old)?),
        (Corruption::Phantom, _) => single_change(phantom(ret)?),
        (Corruption::Lost, Ret::List(items)) if items.len() > 4 => {
            let mut items = items.clone();
            items.remove(items.len() / 2);
            single_change(Ret::List(items))
        }
        (Corruption::Lost, Ret::Value(value))
            if *value != Value::Nil && matches!(event.op, Op::Dequeue { .. } | Op::Pop { .. }) =>
        {
            single_change(Ret::Value(Value::Nil))
        }
        (Corruption::Lost, Ret::Map(entries)) => {
            let mut entries: Vec<(Key, Value)> = entries.to_vec();
            let written = entries.iter_mut().find(|(_, value)| *value != Value::Nil)?;
            written.1 = Value::Nil;
            single_change(Ret::Map(entries.into()))
        }
        (Corruption::Lost, Ret::Txn(seen)) => {
            let mut seen: Vec<MopResult> = seen.to_vec();
            let written = |seen: &&mut MopResult| matches!(seen, MopResult::Value(value) if *value != Value::Nil);
            *seen.iter_mut().find(written)? = MopResult::Value(Value::Nil);
            single_change(Ret::Txn(seen.into()))
        }
        (Corruption::Duplicated, Ret::List(items)) => {
            let last = *items.last()?;
            single_change(Ret::List(items.iter().copied().chain([last]).collect()))
        }
        (Corruption::Duplicated, Ret::Value(_)) => single_change(differing_result(last)?),
        (Corruption::Swapped, Ret::List(items)) if items.len() > 4 => {
            let mut items = items.clone();
            items.swap(0, 3);
            single_change(Ret::List(items))
        }
        (Corruption::Swapped, Ret::Value(_)) => Some((differing_result(last)?, Some(ret.clone()))),
        _ => None,
    }
}

fn phantom(ret: &Ret) -> Option<Ret> {
    let unwritten = |value: &Value| match value {
        Value::Text(_) => Value::Text("nobody wrote this".into()),
        _ => Value::Int(UNWRITTEN),
    };
    Some(match ret {
        Ret::Value(value) => Ret::Value(unwritten(value)),
        Ret::List(items) => Ret::List(items.iter().copied().chain([UNWRITTEN]).collect()),
        Ret::Map(entries) => {
            let mut entries: Vec<(Key, Value)> = entries.to_vec();
            let (_, value) = entries.last_mut()?;
            *value = unwritten(value);
            Ret::Map(entries.into())
        }
        Ret::Txn(seen) => {
            let mut seen: Vec<MopResult> = seen.to_vec();
            let read = seen.iter_mut().find(|seen| **seen != MopResult::Done)?;
            *read = match read {
                MopResult::List(items) => {
                    let items: Vec<i64> = items.iter().copied().chain([UNWRITTEN]).collect();
                    MopResult::List(Arc::from(items))
                }
                MopResult::Value(value) => MopResult::Value(unwritten(value)),
                MopResult::Done => return None,
            };
            Ret::Txn(seen.into())
        }
        Ret::Done => return None,
    })
}
