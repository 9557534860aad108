use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, before, operations};
use checker::history::Operation;
use checker::{History, Key, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::BTreeSet;

const KEYS: i64 = 6;

fn write(key: i64) -> Op {
    Op::Write {
        key: key.into(),
        value: Value::Int(1),
    }
}

fn read_all() -> Op {
    Op::ReadAll {
        keys: (0..KEYS).map(Key::Int).collect(),
    }
}

fn read_result(keys: &[i64]) -> Ret {
    let entries = (0..KEYS).map(|key| {
        let held = keys.contains(&key);
        (Key::Int(key), if held { Value::Int(1) } else { Value::Nil })
    });
    Ret::Map(entries.collect())
}

fn add(value: i64) -> Op {
    Op::Add {
        key: 1.into(),
        value,
    }
}

fn list() -> Op {
    Op::List { key: 1.into() }
}

/// Registers or a set in which each write independently becomes visible immediately or after a delay.
struct DelayedWrites {
    unwritten: Vec<i64>,
    visible: Vec<i64>,
    hidden: Vec<i64>,
    delay_rate: f64,
    set: bool,
}

impl Object for DelayedWrites {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        match (
            self.unwritten.pop().filter(|_| rng.random_bool(0.6)),
            self.set,
        ) {
            (Some(key), true) => add(key),
            (Some(key), false) => write(key),
            (None, true) => list(),
            (None, false) => read_all(),
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        if !self.hidden.is_empty() && rng.random_bool(0.2) {
            self.visible.push(self.hidden.remove(0));
        }
        let (Op::Write {
            key: Key::Int(item),
            ..
        }
        | Op::Add { value: item, .. }) = op
        else {
            return if self.set {
                Ret::List(self.visible.clone())
            } else {
                read_result(&self.visible)
            };
        };
        if rng.random_bool(self.delay_rate) {
            self.hidden.push(*item)
        } else {
            self.visible.push(*item)
        }
        Ret::Done
    }
}

fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let writes: Vec<(&Operation<'_>, i64)> = history_ops
        .iter()
        .filter(|o| o.failure().is_none())
        .filter_map(|o| match o.op() {
            Op::Write {
                key: Key::Int(item),
                ..
            }
            | Op::Add { value: item, .. } => Some((o, *item)),
            _ => None,
        })
        .collect();
    let mut any = false;
    for read in &history_ops {
        let seen: BTreeSet<i64> = match read.ret() {
            Some(Ret::List(items)) => items.iter().copied().collect(),
            Some(Ret::Map(entries)) => entries
                .iter()
                .filter(|(_, value)| *value != Value::Nil)
                .map(|(key, _)| match key {
                    Key::Int(item) => *item,
                    other => panic!("{other}"),
                })
                .collect(),
            _ => continue,
        };
        if !seen
            .iter()
            .all(|element| writes.iter().any(|(_, item)| item == element))
        {
            return Validity::Invalid;
        }
        for (later, item) in &writes {
            any |= later.is_ok() || seen.contains(item);
            for (earlier, missed) in &writes {
                if seen.contains(item)
                    && !seen.contains(missed)
                    && earlier.is_ok()
                    && before(earlier, later)
                {
                    return Validity::Invalid;
                }
            }
        }
    }
    if any {
        Validity::Valid
    } else {
        Validity::Unknown
    }
}

fn delayed_writes(rng: &mut Pcg64) -> DelayedWrites {
    DelayedWrites {
        unwritten: (0..KEYS).collect(),
        visible: Vec::new(),
        hidden: Vec::new(),
        delay_rate: [0.0, 0.2, 0.6][rng.random_range(0..3)],
        set: rng.random_bool(0.5),
    }
}

#[test]
fn random_delayed_writes_are_checked_by_comparing_all_writes() {
    agree(
        &*checker_for("causal-reverse"),
        delayed_writes,
        oracle,
        Witness::Alone,
    );
}
