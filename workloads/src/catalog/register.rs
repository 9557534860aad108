//! The `register` workload: reads, writes and compare-and-sets of single values, checked for linearizability.
//!
//! Keys are independent. A group of threads works on one key for a fixed number of operations, and then takes the next
//! unused key, counting up from [`FIRST_KEY`]. No value is ever written twice: the n-th value of key k is `k *
//! VALUES_PER_KEY + n`. Each read therefore identifies the write that it saw, which makes checking fast. A cas usually
//! expects the value that was last observed, since few would succeed otherwise.

use crate::final_reads::until_ok;
use crate::generator::Boxed;
use crate::keys;
use crate::objects::{Object, one_after_another};
use crate::{Workload, seed};
use checker::store::BLOCK;
use checker::{Checker, Event, Key, Op, Value, linearizability};
use parking_lot::Mutex;
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Keys of this workload are `FIRST_KEY..END_KEY`; no other workload uses them.
pub const FIRST_KEY: i64 = keys::REGISTER;
pub const END_KEY: i64 = FIRST_KEY + BLOCK;

/// Size of the range from which one key's values are numbered, so that values are unique across keys.
pub(crate) const VALUES_PER_KEY: i64 = 1_000_000;

/// The `register` workload. Use one instance per run, because the final reads cover the keys that its generator has
/// used.
#[derive(Debug)]
pub struct Register {
    name: &'static str,
    first_key: i64,
    ops_per_key: u64,
    threads_per_key: u64,
    /// The relative frequencies of read, write and cas.
    weights: [u32; 3],
    used: Arc<Mutex<BTreeSet<i64>>>,
}

/// Generates the operations on one key.
struct KeyGenerator {
    key: Key,
    rng: Pcg64,
    weights: [u32; 3],
    next_value: i64,
    /// The last observed value of the key.
    last_value: Value,
}

impl Default for Register {
    fn default() -> Self {
        Self {
            name: "register",
            first_key: FIRST_KEY,
            ops_per_key: 1_000,
            threads_per_key: 5,
            weights: [5, 3, 2],
            used: Arc::default(),
        }
    }
}

impl Register {
    /// Returns the workload `cas-register`, which has its own keys and the weights 2 : 2 : 6.
    pub(crate) fn mostly_cas() -> Self {
        Self {
            name: "cas-register",
            first_key: keys::CAS_REGISTER,
            ..Self::default().weights(2, 2, 6)
        }
    }

    /// Sets the number of operations after which a key is replaced, at most [`VALUES_PER_KEY`]. The default is 1,000.
    pub fn ops_per_key(self, count: u64) -> Self {
        Self {
            ops_per_key: count.clamp(1, VALUES_PER_KEY as u64),
            ..self
        }
    }

    /// Sets the number of threads that work on one key at a time. The default is 5.
    pub(crate) fn threads_per_key(self, count: u64) -> Self {
        Self {
            threads_per_key: count.max(1),
            ..self
        }
    }

    /// Sets the relative frequencies of read, write and cas. The default is 5 : 3 : 2.
    pub fn weights(self, read: u32, write: u32, cas: u32) -> Self {
        Self {
            weights: [read, write, cas],
            ..self
        }
    }
}

impl Workload for Register {
    fn name(&self) -> &str {
        self.name
    }

    fn model(&self) -> &str {
        "cas-register"
    }

    fn generator(&self, seed: u64) -> Boxed {
        let (name, first_key, weights) = (self.name, self.first_key, self.weights);
        // Values cannot overflow: 2^40 keys with a million values each stay below 2^63.
        let keys = first_key..first_key + BLOCK;
        let (ops, threads) = (self.ops_per_key, self.threads_per_key);
        one_after_another(keys, ops, threads, &self.used, move |key| {
            Box::new(KeyGenerator {
                key: Key::Int(key),
                rng: seed::stream(seed, &format!("{name}/key/{key}")),
                weights,
                next_value: (key - first_key) * VALUES_PER_KEY,
                last_value: Value::Nil,
            })
        })
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let used = self.used.lock();
        until_ok(used.iter().map(|key| Op::Read {
            key: Key::Int(*key),
        }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(linearizability::Linearizable::cas_register())]
    }

    fn blocks(&self) -> Vec<i64> {
        vec![self.first_key]
    }
}

impl KeyGenerator {
    fn unique_value(&mut self) -> Value {
        self.next_value += 1;
        Value::Int(self.next_value)
    }
}

impl Object for KeyGenerator {
    fn op(&mut self, _thread: u64) -> Op {
        let key = self.key.clone();
        let [read, write, cas] = self.weights;
        let draw = self.rng.random_range(0..(read + write + cas).max(1));
        if draw < read {
            Op::Read { key }
        } else if draw < read + write {
            Op::Write {
                key,
                value: self.unique_value(),
            }
        } else {
            // One cas in eight expects a random earlier value, which tests that a mismatch is rejected.
            let from = if self.rng.random_ratio(1, 8) {
                let first = self.next_value / VALUES_PER_KEY * VALUES_PER_KEY;
                Value::Int(self.rng.random_range(first..=self.next_value))
            } else {
                self.last_value.clone()
            };
            Op::Cas {
                key,
                from,
                to: self.unique_value(),
            }
        }
    }

    fn observe(&mut self, _thread: u64, event: &Event) {
        super::values::update_last_value(&mut self.last_value, event);
    }
}
