//! Generates histories of sets, logs, queues and stacks.

use super::Planted;
use super::script::Script;
use super::world::{Completion, Values, World, key, position};
use crate::store::Store;
use crate::{Key, Op, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

/// The size at which one operation in four reads the whole collection. Larger collections are read less often, which
/// keeps the size of a history linear in its number of operations.
const READ_SIZE: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// Elements are added, and also removed unless values are unique.
    Set,
    /// Numbers are appended.
    Log,
    /// Like `Log`, but values are unique and every list has a final read.
    Ledger,
}

/// Sets or append-only lists.
pub struct Collections {
    pub used: Use,
    pub keys: usize,
}

impl Collections {
    fn add(&self, key: Key, value: i64) -> Op {
        match self.used {
            Use::Set => Op::Add { key, value },
            _ => Op::Append { key, value },
        }
    }
}

fn elements(store: &mut Store, key: &Key) -> Vec<i64> {
    match store.apply(&Op::List { key: key.clone() }) {
        Ok(Ret::List(elements)) => elements,
        _ => unreachable!("every collection can be read"),
    }
}

impl World for Collections {
    fn next(&mut self, _: u32, store: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let key = key(rng.random_range(0..self.keys));
        let size = store.size(&key);
        if rng.random_range(0..2 * (READ_SIZE + size)) < READ_SIZE {
            return Op::List { key };
        }
        let removes = self.used == Use::Set && !values.are_unique() && rng.random_ratio(1, 3);
        let value = match self.used {
            Use::Ledger => values.fresh(),
            _ => values.draw(rng),
        };
        if removes {
            Op::Remove { key, value }
        } else {
            self.add(key, value)
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let key = key(script.rng.random_range(0..self.keys));
        let add = |value: i64| self.add(key.clone(), value);
        let (a, b) = (script.values.fresh(), script.values.fresh());
        let before = elements(script.store, &key);
        let record_read = |script: &mut Script<'_>, suffix: &[i64]| {
            let list = Op::List { key: key.clone() };
            script.ok(list, Ret::List([&before, suffix].concat()));
        };
        let retained: &[i64] = match planted {
            Planted::StaleRead => {
                script.done(add(a));
                record_read(script, &[]);
                record_read(script, &[a]);
                &[a]
            }
            Planted::LostWrite => {
                script.done(add(a));
                record_read(script, &[]);
                &[]
            }
            Planted::FailedWrite => {
                script.fail(add(a));
                record_read(script, &[a]);
                &[a]
            }
            Planted::Phantom => {
                record_read(script, &[a]);
                &[a]
            }
            Planted::Duplicate => {
                script.done(add(a));
                record_read(script, &[a, a]);
                &[a, a]
            }
            Planted::Reorder => {
                script.done(add(a));
                script.done(add(b));
                record_read(script, &[b, a]);
                &[b, a]
            }
            _ => return false,
        };
        for value in retained {
            script.change(&add(*value));
        }
        true
    }

    fn final_reads(&self) -> Vec<Op> {
        let keys = 0..self.keys * usize::from(self.used == Use::Ledger);
        keys.map(|at| Op::List { key: key(at) }).collect()
    }
}

/// The end at which values are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// First in, first out: a queue.
    Head,
    /// Last in, first out: a stack.
    Top,
}

/// Queues or stacks.
pub struct Queues {
    end: End,
    /// For each key, the number of crashed operations that may have removed a value.
    crashed_takes: Vec<usize>,
}

/// The length from which removals become more likely than insertions.
const TARGET_LENGTH: usize = 12;

impl Queues {
    pub fn new(keys: usize, end: End) -> Self {
        Self {
            end,
            crashed_takes: vec![0; keys],
        }
    }

    fn put(&self, at: usize, value: i64) -> Op {
        let (key, value) = (key(at), Value::Int(value));
        match self.end {
            End::Head => Op::Enqueue { key, value },
            End::Top => Op::Push { key, value },
        }
    }

    fn take(&self, at: usize) -> Op {
        let key = key(at);
        match self.end {
            End::Head => Op::Dequeue { key },
            End::Top => Op::Pop { key },
        }
    }

    /// Removes values until a removal finds the collection empty.
    fn drain(&self, at: usize, script: &mut Script<'_>) {
        loop {
            let removed = script.change(&self.take(at));
            let is_empty = removed == Ret::Value(Value::Nil);
            script.ok(self.take(at), removed);
            if is_empty {
                return;
            }
        }
    }
}

impl World for Queues {
    fn next(&mut self, _: u32, store: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let at = rng.random_range(0..self.crashed_takes.len());
        let put_probability = match store.size(&key(at)) {
            ..TARGET_LENGTH => 0.5,
            _ => 0.35,
        };
        if rng.random_bool(put_probability) {
            self.put(at, values.draw(rng))
        } else {
            self.take(at)
        }
    }

    fn completed(&mut self, _worker: u32, op: &Op, outcome: Completion) {
        if outcome == Completion::Crashed && matches!(op, Op::Dequeue { .. } | Op::Pop { .. }) {
            self.crashed_takes[position(op)] += 1;
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let at = script.rng.random_range(0..self.crashed_takes.len());
        let (a, b) = (script.values.fresh(), script.values.fresh());
        if planted == Planted::LostWrite {
            // Lose one more value than the crashed operations could have removed.
            for _ in 0..=self.crashed_takes[at] {
                let lost = script.values.fresh();
                script.done(self.put(at, lost));
            }
            self.drain(at, script);
            return true;
        }
        self.drain(at, script);
        let returned_values: &[i64] = match planted {
            Planted::FailedWrite => {
                script.fail(self.put(at, a));
                &[a]
            }
            Planted::Phantom => &[a],
            Planted::Duplicate => {
                script.done(self.put(at, a));
                &[a, a]
            }
            Planted::Reorder => {
                script.done(self.put(at, a));
                script.done(self.put(at, b));
                match self.end {
                    End::Head => &[b, a],
                    End::Top => &[a, b],
                }
            }
            _ => return false,
        };
        for value in returned_values {
            script.ok(self.take(at), Ret::Value(Value::Int(*value)));
        }
        true
    }
}
