//! Generates histories of atomic transactions over lists or registers.

use super::Planted;
use super::script::Script;
use super::world::{Values, World, key};
use crate::store::Store;
use crate::{Key, Mop, MopResult, Op, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::sync::Arc;

/// Maximum number of steps in a transaction.
const MAX_STEPS: usize = 4;

/// Number of appends after which a list is replaced by a new one, which keeps reads short.
const MAX_APPENDS: u32 = 32;

fn txn(steps: impl IntoIterator<Item = Mop>) -> Op {
    Op::Txn {
        ops: steps.into_iter().collect(),
    }
}

fn seen(steps: impl IntoIterator<Item = MopResult>) -> Ret {
    Ret::Txn(steps.into_iter().collect())
}

/// List-append and rw-register transactions, with unique values.
pub struct Transactions {
    lists: bool,
    /// The keys in use, each with its number of writes.
    keys: Vec<(i64, u32)>,
    next_key: i64,
}

impl Transactions {
    pub fn new(keys: usize, lists: bool) -> Self {
        let next_key = keys as i64;
        Self {
            lists,
            keys: (0..next_key).map(|key| (key, 0)).collect(),
            next_key,
        }
    }

    fn fresh_key(&mut self) -> i64 {
        self.next_key += 1;
        self.next_key - 1
    }

    fn write(&self, key: i64, value: i64) -> Mop {
        let key = Key::Int(key);
        if self.lists {
            Mop::Append { key, value }
        } else {
            Mop::Write {
                key,
                value: Value::Int(value),
            }
        }
    }

    /// Returns the result of reading a key after these values were written to it.
    fn shown(&self, written: &[i64]) -> MopResult {
        if self.lists {
            MopResult::List(written.into())
        } else {
            MopResult::Value(written.last().copied().map_or(Value::Nil, Value::Int))
        }
    }
}

fn read(key: i64) -> Mop {
    Mop::Read { key: Key::Int(key) }
}

impl World for Transactions {
    fn next(&mut self, _: u32, _: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let steps = rng.random_range(1..=MAX_STEPS);
        let mut ops = Vec::with_capacity(steps);
        for _ in 0..steps {
            let at = rng.random_range(0..self.keys.len());
            let key = self.keys[at].0;
            if rng.random_bool(0.5) {
                ops.push(read(key));
                continue;
            }
            ops.push(self.write(key, values.fresh()));
            self.keys[at].1 += 1;
            if self.lists && self.keys[at].1 == MAX_APPENDS {
                self.keys[at] = (self.fresh_key(), 0);
            }
        }
        Op::Txn { ops: ops.into() }
    }

    /// Plants the violation on fresh keys.
    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let (x, y) = (self.fresh_key(), self.fresh_key());
        let mut fresh = || script.values.fresh();
        let (a, b, c, d) = (fresh(), fresh(), fresh(), fresh());
        let write = |key: i64, value: i64| self.write(key, value);
        let shown = |written: &[i64]| self.shown(written);
        let done = || MopResult::Done;
        match planted {
            Planted::StaleRead => {
                script.ok(txn([write(x, a)]), seen([done()]));
                script.ok(txn([read(x)]), seen([shown(&[])]));
            }
            Planted::G0 => {
                script.both(
                    (txn([write(x, a), write(y, b)]), seen([done(), done()])),
                    (txn([write(x, c), write(y, d)]), seen([done(), done()])),
                );
                let both = seen([shown(&[a, c]), shown(&[d, b])]);
                script.ok(txn([read(x), read(y)]), both);
            }
            Planted::G1a => {
                script.fail(txn([write(x, a)]));
                script.ok(txn([read(x)]), seen([shown(&[a])]));
            }
            Planted::G1b => script.both(
                (txn([write(x, a), write(x, b)]), seen([done(), done()])),
                (txn([read(x)]), seen([shown(&[a])])),
            ),
            Planted::G1c => script.both(
                (txn([write(x, a), read(y)]), seen([done(), shown(&[b])])),
                (txn([write(y, b), read(x)]), seen([done(), shown(&[a])])),
            ),
            Planted::GSingle => script.both(
                (txn([write(x, a), write(y, b)]), seen([done(), done()])),
                (txn([read(x), read(y)]), seen([shown(&[]), shown(&[b])])),
            ),
            Planted::G2Item => {
                script.both(
                    (txn([read(x), write(y, a)]), seen([shown(&[]), done()])),
                    (txn([read(y), write(x, b)]), seen([shown(&[]), done()])),
                );
                let both = seen([shown(&[b]), shown(&[a])]);
                script.ok(txn([read(x), read(y)]), both);
            }
            Planted::LostUpdate => {
                script.both(
                    (txn([read(x), write(x, a)]), seen([shown(&[]), done()])),
                    (txn([read(x), write(x, b)]), seen([shown(&[]), done()])),
                );
                script.ok(txn([read(x)]), seen([shown(&[a, b])]));
            }
            Planted::Internal => {
                let ret = seen([done(), shown(&[])]);
                script.ok(txn([write(x, a), read(x)]), ret);
            }
            Planted::Phantom => script.ok(txn([read(x)]), seen([shown(&[a])])),
            Planted::Duplicate => {
                script.ok(txn([write(x, a)]), seen([done()]));
                script.ok(txn([read(x)]), seen([shown(&[a, a])]));
            }
            Planted::Reorder => {
                script.ok(txn([write(x, a)]), seen([done()]));
                script.ok(txn([write(x, b)]), seen([done()]));
                script.ok(txn([read(x)]), seen([shown(&[a, b])]));
                script.ok(txn([read(x)]), seen([shown(&[b, a])]));
            }
            _ => return false,
        }
        true
    }
}

/// Transactions, single reads and single writes on registers whose values may repeat.
pub struct MultiRegister {
    pub keys: usize,
}

fn write(key: &Key, value: i64) -> Mop {
    Mop::Write {
        key: key.clone(),
        value: Value::Int(value),
    }
}

impl World for MultiRegister {
    fn next(&mut self, _: u32, _: &mut Store, rng: &mut Pcg64, values: &mut Values) -> Op {
        let drawn = |rng: &mut Pcg64| key(rng.random_range(0..self.keys));
        match rng.random_range(0..10) {
            0 => Op::Read { key: drawn(rng) },
            1 => Op::Write {
                key: drawn(rng),
                value: Value::Int(values.draw(rng)),
            },
            2 | 3 => {
                let first = rng.random_range(0..self.keys);
                let count = rng.random_range(1..=self.keys.min(MAX_STEPS));
                let keys = (first..first + count).map(|at| key(at % self.keys));
                Op::ReadAll {
                    keys: keys.collect(),
                }
            }
            _ => {
                let steps = 1..=rng.random_range(1..=MAX_STEPS);
                let steps: Arc<[Mop]> = steps
                    .map(|_| {
                        if rng.random_bool(0.5) {
                            Mop::Read { key: drawn(rng) }
                        } else {
                            write(&drawn(rng), values.draw(rng))
                        }
                    })
                    .collect();
                Op::Txn { ops: steps }
            }
        }
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let mut fresh = || script.values.fresh();
        let (a, b, c, d) = (fresh(), fresh(), fresh(), fresh());
        let at = script.rng.random_range(0..self.keys);
        let other = (at + 1) % self.keys;
        let (x, y) = (key(at), key(other));
        let read = |key: &Key| Mop::Read { key: key.clone() };
        let shown = |value: i64| MopResult::Value(Value::Int(value));
        let written = || seen([MopResult::Done]);
        match planted {
            Planted::StaleRead | Planted::LostWrite => {
                script.ok(txn([write(&x, a)]), written());
                script.ok(txn([write(&x, b)]), written());
                script.ok(txn([read(&x)]), seen([shown(a)]));
                let retained = match planted {
                    Planted::StaleRead => b,
                    _ => a,
                };
                script.change(&txn([write(&x, retained)]));
            }
            Planted::TornRead => {
                if other == at {
                    return false;
                }
                let done = || seen([MopResult::Done, MopResult::Done]);
                script.ok(txn([write(&x, a), write(&y, b)]), done());
                script.both(
                    (txn([write(&x, c), write(&y, d)]), done()),
                    (txn([read(&x), read(&y)]), seen([shown(c), shown(b)])),
                );
                script.change(&txn([write(&x, c), write(&y, d)]));
            }
            Planted::FailedWrite => {
                script.fail(txn([write(&x, a)]));
                script.ok(txn([read(&x)]), seen([shown(a)]));
            }
            Planted::Phantom => script.ok(txn([read(&x)]), seen([shown(a)])),
            _ => return false,
        }
        true
    }
}
