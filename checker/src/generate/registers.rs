//! Generates histories of integer registers, and of string registers that support delete and append.

use super::Planted;
use super::script::Script;
use super::world::{Completion, Values, World, key, position};
use crate::store::Store;
use crate::{Key, Op, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    ReadWrite,
    Cas,
    Texts,
}

pub struct Registers {
    used: Use,
    /// For each key, the number of crashed writes of each value. Each of them could restore that value once.
    crashed: Vec<HashMap<Value, usize>>,
    /// Cached strings for the values that repeat.
    texts: Vec<Arc<str>>,
}

impl Registers {
    pub fn new(keys: usize, used: Use) -> Self {
        Self {
            used,
            crashed: vec![HashMap::new(); keys],
            texts: Vec::new(),
        }
    }

    fn value(&mut self, number: i64) -> Value {
        if self.used != Use::Texts {
            return Value::Int(number);
        }
        // Cache only small numbers, which repeat unless values are unique.
        const MAX_CACHED: usize = 1_000;
        let at = number as usize;
        if at >= MAX_CACHED {
            return Value::Text(format!("v{number}").into());
        }
        while self.texts.len() <= at {
            let text = format!("v{}", self.texts.len());
            self.texts.push(text.into());
        }
        Value::Text(Arc::clone(&self.texts[at]))
    }

    fn draw(&mut self, rng: &mut Pcg64, values: &mut Values) -> Value {
        let number = values.draw(rng);
        self.value(number)
    }

    /// Returns the value with the fewest crashed writes, the number of those writes, and a different value.
    fn choose_value_pair(
        &mut self,
        at: usize,
        script: &mut Script<'_>,
    ) -> Option<(Value, usize, Value)> {
        if script.values.are_unique() {
            let (a, b) = (script.values.fresh(), script.values.fresh());
            return Some((self.value(a), 0, self.value(b)));
        }
        let candidates = (0..script.values.distinct().min(1_000)).map(|number| self.value(number));
        let candidates: Vec<Value> = candidates.collect();
        let crashed_count = |value: &Value| self.crashed[at].get(value).copied().unwrap_or(0);
        let best = candidates.iter().min_by_key(|value| crashed_count(value))?;
        let other = candidates.iter().find(|value| *value != best)?;
        Some((best.clone(), crashed_count(best), other.clone()))
    }
}

impl World for Registers {
    fn next(&mut self, _: u32, store: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let key = key(rng.random_range(0..self.crashed.len()));
        let roll = rng.random_range(0..100);
        let (write, delete, concat) = match self.used {
            Use::ReadWrite => (100, 100, 100),
            Use::Cas => (70, 70, 70),
            Use::Texts => (75, 78, 88),
        };
        if roll < 45 {
            return Op::Read { key };
        }
        if roll < write {
            let value = self.draw(rng, values);
            return Op::Write { key, value };
        }
        if roll < delete {
            return Op::Delete { key };
        }
        if roll < concat {
            let suffix = format!("+{}", values.draw(rng)).into();
            return Op::Concat { key, suffix };
        }
        let to = self.draw(rng, values);
        // Expect the current value, which is often still there when the CAS takes effect.
        let from = if values.are_unique() || rng.random_bool(0.5) {
            store.register(&key)
        } else {
            self.draw(rng, values)
        };
        Op::Cas { key, from, to }
    }

    fn completed(&mut self, _worker: u32, op: &Op, outcome: Completion) {
        if let (Completion::Crashed, Op::Write { value, .. } | Op::Cas { to: value, .. }) =
            (outcome, op)
        {
            let crashed = &mut self.crashed[position(op)];
            *crashed.entry(value.clone()).or_default() += 1;
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let at = script.rng.random_range(0..self.crashed.len());
        let read = || Op::Read { key: key(at) };
        let write = |value: &Value| Op::Write {
            key: key(at),
            value: value.clone(),
        };
        if matches!(planted, Planted::FailedWrite | Planted::Phantom) {
            let fresh = script.values.fresh();
            let fresh = self.value(fresh);
            if planted == Planted::FailedWrite {
                script.fail(write(&fresh));
            }
            script.ok(read(), Ret::Value(fresh));
            return true;
        }
        let Some((a, crashed_count, b)) = self.choose_value_pair(at, script) else {
            return false;
        };
        script.done(write(&a));
        let read_result = |value: &Value| Ret::Value(value.clone());
        let final_value = match planted {
            Planted::StaleRead => {
                script.done(write(&b));
                for _ in 0..crashed_count {
                    script.ok(read(), read_result(&a));
                    script.ok(read(), read_result(&b));
                }
                script.ok(read(), read_result(&a));
                b
            }
            Planted::LostWrite => {
                for _ in 0..=crashed_count {
                    script.done(write(&b));
                    script.ok(read(), read_result(&a));
                }
                a
            }
            Planted::SplitBrainCas => {
                let cas = || Op::Cas {
                    key: Key::clone(&key(at)),
                    from: a.clone(),
                    to: b.clone(),
                };
                script.both((cas(), Ret::Done), (cas(), Ret::Done));
                for _ in 0..crashed_count {
                    script.done(cas());
                }
                b
            }
            _ => return false,
        };
        script.change(&write(&final_value));
        true
    }
}
