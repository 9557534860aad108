//! The transactional workloads `list-append` and `rw-register`, over a changing set of keys.
//!
//! All threads work on a few keys at a time, with a skewed distribution. A key is replaced after a random number of
//! writes between one and the limit, biased toward small numbers. Short-lived keys expose bugs with new keys, and
//! long-lived keys produce long version chains. The distributions follow Elle's generator; a constant number of writes
//! per key is known to miss bugs.

use crate::final_reads::until_ok;
use crate::generator::Boxed;
use crate::keys;
use crate::objects::{Object, endless};
use crate::{Workload, checkers, seed};
use checker::{Checker, Key, Mop, Op, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// Number of keys that each final read transaction covers.
const KEYS_PER_FINAL_READ: usize = 8;

/// The type of write that transactions perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write {
    /// Append a number to a list.
    Append,
    /// Set a register.
    Set,
}

/// A transactional workload. Use one instance per run, because the final reads cover the keys that its generator has
/// used.
pub struct Transactions {
    write: Write,
    limits: TransactionLimits,
    /// Number of keys used so far.
    used: Arc<AtomicI64>,
}

/// Limits on the size of transactions and the lifetime of keys.
#[derive(Clone, Copy, Debug)]
pub struct TransactionLimits {
    /// Number of keys in use at a time.
    pub keys: u64,
    /// Maximum number of steps in a transaction.
    pub steps: u64,
    /// Maximum number of writes to a key.
    pub writes: u64,
}

struct TransactionGenerator {
    write: Write,
    limits: TransactionLimits,
    rng: Pcg64,
    active: Vec<ActiveKey>,
    used: Arc<AtomicI64>,
}

/// A key in use.
struct ActiveKey {
    key: Key,
    written: i64,
    /// Number of writes after which the key is replaced.
    max_writes: i64,
}

impl Transactions {
    pub fn new(write: Write, limits: TransactionLimits) -> Self {
        Self {
            write,
            limits,
            used: Arc::default(),
        }
    }
}

impl Write {
    fn first_key(self) -> i64 {
        match self {
            Write::Append => keys::LIST_APPEND,
            Write::Set => keys::RW_REGISTER,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Write::Append => "list-append",
            Write::Set => "rw-register",
        }
    }
}

impl Workload for Transactions {
    fn name(&self) -> &str {
        self.write.name()
    }

    fn model(&self) -> &str {
        self.write.name()
    }

    fn generator(&self, seed: u64) -> Boxed {
        endless(Box::new(TransactionGenerator {
            write: self.write,
            limits: self.limits,
            rng: seed::stream(seed, self.write.name()),
            active: Vec::new(),
            used: Arc::clone(&self.used),
        }))
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let first = self.write.first_key();
        let used: Vec<i64> = (first..first + self.used.load(Ordering::Relaxed)).collect();
        until_ok(used.chunks(KEYS_PER_FINAL_READ).map(|keys| {
            let reads = keys.iter().map(|key| Mop::Read {
                key: Key::Int(*key),
            });
            Op::Txn {
                ops: reads.collect(),
            }
        }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(self.write.name())
    }

    fn blocks(&self) -> Vec<i64> {
        vec![self.write.first_key()]
    }
}

impl TransactionGenerator {
    fn fresh_key(&mut self) -> ActiveKey {
        let number = self.used.fetch_add(1, Ordering::Relaxed);
        // Log-uniform: half of the values are below the square root of the limit.
        let exponent: f64 = self.rng.random();
        let max_writes = (self.limits.writes as f64).powf(exponent).round() as i64;
        ActiveKey {
            key: Key::Int(self.write.first_key() + number),
            written: 0,
            max_writes: max_writes.max(1),
        }
    }

    fn step(&mut self) -> Mop {
        // Each key is used half as often as the one before it.
        let last = self.active.len() - 1;
        let at = (0..last)
            .find(|_| self.rng.random_bool(0.5))
            .unwrap_or(last);
        let key = self.active[at].key.clone();
        if self.rng.random_bool(0.5) {
            return Mop::Read { key };
        }
        let active = &mut self.active[at];
        active.written += 1;
        let value = active.written;
        if active.written >= active.max_writes {
            self.active[at] = self.fresh_key();
        }
        match self.write {
            Write::Append => Mop::Append { key, value },
            Write::Set => Mop::Write {
                key,
                value: Value::Int(value),
            },
        }
    }
}

impl Object for TransactionGenerator {
    fn op(&mut self, _thread: u64) -> Op {
        while (self.active.len() as u64) < self.limits.keys {
            let fresh = self.fresh_key();
            self.active.push(fresh);
        }
        let steps = self.rng.random_range(1..=self.limits.steps);
        let ops = (0..steps).map(|_| self.step()).collect();
        Op::Txn { ops }
    }
}
