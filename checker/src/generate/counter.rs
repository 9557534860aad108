//! Generates histories of counters and of unique id generators.

use super::Planted;
use super::script::Script;
use super::world::{Completion, Values, World, key, position};
use crate::store::Store;
use crate::{Op, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

pub struct Counters {
    counters: Vec<Counter>,
}

#[derive(Clone, Copy, Default)]
struct Counter {
    /// The sum of the acknowledged additions, which is a lower bound for later reads.
    acknowledged: i64,
    /// The sum of all additions that may have taken effect, which is an upper bound for reads.
    possible: i64,
}

impl Counters {
    pub fn new(keys: usize) -> Self {
        Self {
            counters: vec![Counter::default(); keys],
        }
    }
}

impl World for Counters {
    fn next(&mut self, _: u32, _: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let key = key(rng.random_range(0..self.counters.len()));
        if rng.random_ratio(1, 3) {
            return Op::Read { key };
        }
        let value = rng.random_range(1..=values.distinct().max(1));
        Op::Add { key, value }
    }

    fn completed(&mut self, _worker: u32, op: &Op, outcome: Completion) {
        if let Op::Add { value, .. } = op {
            let counter = &mut self.counters[position(op)];
            if outcome == Completion::Ok {
                counter.acknowledged += value;
            }
            if outcome != Completion::Fail {
                counter.possible += value;
            }
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let at = script.rng.random_range(0..self.counters.len());
        let amount = script.rng.random_range(1..=script.values.distinct().max(1));
        let counter = &mut self.counters[at];
        let key = key(at);
        let add = Op::Add {
            key: key.clone(),
            value: amount,
        };
        let read = Op::Read { key };
        let read_result = |sum: i64| Ret::Value(Value::Int(sum));
        match planted {
            Planted::StaleRead | Planted::LostWrite => {
                script.done(add.clone());
                script.ok(read.clone(), read_result(counter.acknowledged));
                counter.acknowledged += amount;
                counter.possible += amount;
                if planted == Planted::StaleRead {
                    script.change(&add);
                    let sum = script.change(&read);
                    script.ok(read, sum);
                }
            }
            Planted::FailedWrite => {
                script.fail(add);
                script.ok(read, read_result(counter.possible + amount));
            }
            Planted::Phantom => script.ok(read, read_result(counter.possible + amount)),
            _ => return false,
        }
        true
    }
}

/// Generators of unique ids.
pub struct Ids {
    pub keys: usize,
}

impl World for Ids {
    fn next(&mut self, _: u32, _: &mut Store, rng: &mut Pcg64, _: &mut Values) -> Op {
        let key = key(rng.random_range(0..self.keys));
        Op::Generate { key }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let key = key(script.rng.random_range(0..self.keys));
        let generate = Op::Generate { key };
        let id = script.change(&generate);
        script.ok(generate.clone(), id.clone());
        script.ok(generate, id);
        planted == Planted::Duplicate
    }
}
