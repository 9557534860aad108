//! Single-key objects: strings that support delete and append, counters, sets, logs and id generators.

use crate::keys;
use crate::objects::{FinalReads, Object, ObjectContext, ObjectKind};
use checker::{Event, Key, Op, Phase, Ret, Value};
use rand::RngExt;

pub(crate) const KEY_VALUE: ObjectKind = ObjectKind::single(keys::KEY_VALUE, READ, |context| {
    Box::new(KeyValue {
        context,
        last_value: Value::Nil,
    })
});
pub(crate) const COUNTER: ObjectKind =
    ObjectKind::single(keys::COUNTER, READ, |context| counter(context, -2, 5));
pub(crate) const COUNTER_BOUNDS: ObjectKind =
    ObjectKind::single(keys::COUNTER_BOUNDS, READ, |context| counter(context, 1, 5));
pub(crate) const MONOTONIC: ObjectKind =
    ObjectKind::single(keys::MONOTONIC, READ, |context| counter(context, 1, 1));
pub(crate) const SET: ObjectKind =
    ObjectKind::single(keys::SET, LIST, |context| set(context, true));
pub(crate) const SET_FULL: ObjectKind =
    ObjectKind::single(keys::SET_FULL, LIST, |context| set(context, false));
pub(crate) const LOG: ObjectKind = ObjectKind::single(keys::LOG, LIST, log);
pub(crate) const UNIQUE_IDS: ObjectKind =
    ObjectKind::single(keys::UNIQUE_IDS, FinalReads::None, ids);

pub(crate) const READ: FinalReads = FinalReads::Read(read_each);
const LIST: FinalReads = FinalReads::Read(list_each);

fn read_each(keys: &[Key]) -> Vec<Op> {
    let read = |key: &Key| Op::Read { key: key.clone() };
    keys.iter().map(read).collect()
}

fn list_each(keys: &[Key]) -> Vec<Op> {
    let list = |key: &Key| Op::List { key: key.clone() };
    keys.iter().map(list).collect()
}

/// Generates gets, puts, deletes, cas and appends of strings. No string is written or appended twice.
struct KeyValue {
    context: ObjectContext,
    /// The last observed value of the key.
    last_value: Value,
}

impl Object for KeyValue {
    fn op(&mut self, _thread: u64) -> Op {
        let key = self.context.key();
        let draw = self.context.rng.random_range(0..10);
        // This cannot be mistaken for a number, whatever it is appended to.
        let text = format!("v{};", self.context.fresh());
        match draw {
            0..4 => Op::Read { key },
            4..6 => Op::Write {
                key,
                value: Value::Text(text.into()),
            },
            6 => Op::Delete { key },
            7 => Op::Cas {
                key,
                from: self.last_value.clone(),
                to: Value::Text(text.into()),
            },
            _ => Op::Concat {
                key,
                suffix: text.into(),
            },
        }
    }

    fn observe(&mut self, _thread: u64, event: &Event) {
        update_last_value(&mut self.last_value, event);
    }
}

/// Updates `last_value` with the register value that an event reveals, if any.
pub(crate) fn update_last_value(last_value: &mut Value, event: &Event) {
    *last_value = match (&event.op, &event.phase) {
        (Op::Read { .. }, Phase::Ok(Ret::Value(value)))
        | (Op::Write { value, .. } | Op::Cas { to: value, .. }, Phase::Ok(_)) => value.clone(),
        (Op::Delete { .. }, Phase::Ok(_)) => Value::Nil,
        _ => return,
    };
}

/// Generates adds and reads of a counter. It never adds 0.
fn counter(mut context: ObjectContext, min: i64, max: i64) -> Box<dyn Object> {
    Box::new(move |_| {
        let key = context.key();
        if context.rng.random_bool(0.5) {
            return Op::Read { key };
        }
        let value = match context.rng.random_range(min..=max) {
            0 => 1,
            amount => amount,
        };
        Op::Add { key, value }
    })
}

/// Generates adds of new elements, reads of the whole set, and removals if `removes` is set.
fn set(mut context: ObjectContext, removes: bool) -> Box<dyn Object> {
    let mut added = Vec::new();
    Box::new(move |_| {
        let key = context.key();
        let draw = context.rng.random_range(0..10);
        if draw < 3 {
            return Op::List { key };
        }
        if draw < 5 && removes && !added.is_empty() {
            let value = added.swap_remove(context.rng.random_range(0..added.len()));
            return Op::Remove { key, value };
        }
        let value = context.fresh();
        added.push(value);
        Op::Add { key, value }
    })
}

/// Generates appends of unique numbers, and reads of the whole list.
fn log(mut context: ObjectContext) -> Box<dyn Object> {
    Box::new(move |_| {
        if context.rng.random_ratio(1, 3) {
            Op::List { key: context.key() }
        } else {
            Op::Append {
                key: context.key(),
                value: context.fresh(),
            }
        }
    })
}

fn ids(context: ObjectContext) -> Box<dyn Object> {
    Box::new(move |_| Op::Generate { key: context.key() })
}
