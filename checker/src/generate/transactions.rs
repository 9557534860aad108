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

fn txn_result(steps: impl IntoIterator<Item = MopResult>) -> Ret {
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
    fn read_result(&self, written: &[i64]) -> MopResult {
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
        let read_result = |written: &[i64]| self.read_result(written);
        let done = || MopResult::Done;
        match planted {
            Planted::StaleRead => {
                script.ok(txn([write(x, a)]), txn_result([done()]));
                script.ok(txn([read(x)]), txn_result([read_result(&[])]));
            }
            Planted::G0 => {
                script.both(
                    (
                        txn([write(x, a), write(y, b)]),
                        txn_result([done(), done()]),
                    ),
                    (
                        txn([write(x, c), write(y, d)]),
                        txn_result([done(), done()]),
                    ),
                );
                let both = txn_result([read_result(&[a, c]), read_result(&[d, b])]);
                script.ok(txn([read(x), read(y)]), both);
            }
            Planted::G1a => {
                script.fail(txn([write(x, a)]));
                script.ok(txn([read(x)]), txn_result([read_result(&[a])]));
            }
            Planted::G1b => script.both(
                (
                    txn([write(x, a), write(x, b)]),
                    txn_result([done(), done()]),
                ),
                (txn([read(x)]), txn_result([read_result(&[a])])),
            ),
            Planted::G1c => script.both(
                (
                    txn([write(x, a), read(y)]),
                    txn_result([done(), read_result(&[b])]),
                ),
                (
                    txn([write(y, b), read(x)]),
                    txn_result([done(), read_result(&[a])]),
                ),
            ),
            Planted::GSingle => script.both(
                (
                    txn([write(x, a), write(y, b)]),
                    txn_result([done(), done()]),
                ),
                (
                    txn([read(x), read(y)]),
                    txn_result([read_result(&[]), read_result(&[b])]),
                ),
            ),
            Planted::G2Item => {
                script.both(
                    (
                        txn([read(x), write(y, a)]),
                        txn_result([read_result(&[]), done()]),
                    ),
                    (
                        txn([read(y), write(x, b)]),
                        txn_result([read_result(&[]), done()]),
                    ),
                );
                let both = txn_result([read_result(&[b]), read_result(&[a])]);
                script.ok(txn([read(x), read(y)]), both);
            }
            Planted::LostUpdate => {
                script.both(
                    (
                        txn([read(x), write(x, a)]),
                        txn_result([read_result(&[]), done()]),
                    ),
                    (
                        txn([read(x), write(x, b)]),
                        txn_result([read_result(&[]), done()]),
                    ),
                );
                script.ok(txn([read(x)]), txn_result([read_result(&[a, b])]));
            }
            Planted::Internal => {
                let ret = txn_result([done(), read_result(&[])]);
                script.ok(txn([write(x, a), read(x)]), ret);
            }
            Planted::Phantom => script.ok(txn([read(x)]), txn_result([read_result(&[a])])),
            Planted::Duplicate => {
                script.ok(txn([write(x, a)]), txn_result([done()]));
                script.ok(txn([read(x)]), txn_result([read_result(&[a, a])]));
            }
            Planted::Reorder => {
                script.ok(txn([write(x, a)]), txn_result([done()]));
                script.ok(txn([write(x, b)]), txn_result([done()]));
                script.ok(txn([read(x)]), txn_result([read_result(&[a, b])]));
                script.ok(txn([read(x)]), txn_result([read_result(&[b, a])]));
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
        let random_key = |rng: &mut Pcg64| key(rng.random_range(0..self.keys));
        match rng.random_range(0..10) {
            0 => Op::Read {
                key: random_key(rng),
            },
            1 => Op::Write {
                key: random_key(rng),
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
                            Mop::Read {
                                key: random_key(rng),
                            }
                        } else {
                            write(&random_key(rng), values.draw(rng))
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
        let read_result = |value: i64| MopResult::Value(Value::Int(value));
        let written = || txn_result([MopResult::Done]);
        match planted {
            Planted::StaleRead | Planted::LostWrite => {
                script.ok(txn([write(&x, a)]), written());
                script.ok(txn([write(&x, b)]), written());
                script.ok(txn([read(&x)]), txn_result([read_result(a)]));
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
                let done = || txn_result([MopResult::Done, MopResult::Done]);
                script.ok(txn([write(&x, a), write(&y, b)]), done());
                script.both(
                    (txn([write(&x, c), write(&y, d)]), done()),
                    (
                        txn([read(&x), read(&y)]),
                        txn_result([read_result(c), read_result(b)]),
                    ),
                );
                script.change(&txn([write(&x, c), write(&y, d)]));
            }
            Planted::FailedWrite => {
                script.fail(txn([write(&x, a)]));
                script.ok(txn([read(&x)]), txn_result([read_result(a)]));
            }
            Planted::Phantom => script.ok(txn([read(&x)]), txn_result([read_result(a)])),
            _ => return false,
        }
        true
    }
}
