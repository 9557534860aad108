//! The `ledger` workload: every acknowledged write must survive recovery. It measures the recovery point (RPO).
//!
//! Each thread appends 1, 2, 3, ... to its own ledger, and never reuses a number, whatever the outcome. The numbers
//! missing from a recovered ledger are therefore exactly the lost writes, and their acknowledgement times give the
//! seconds of work that were lost.
//!
//! An unbounded list would make every read slower, so a ledger is split into lists of [`APPENDS_PER_LIST`] numbers. The
//! key of a list is
//! `FIRST_KEY + thread * LISTS_PER_THREAD + generation`, and generation g of a thread holds the numbers
//! from `g * APPENDS_PER_LIST + 1`. A thread keeps its ledger when its process is replaced.

use crate::final_reads::until_ok;
use crate::generator::Boxed;
use crate::keys;
use crate::objects::endless;
use crate::{Workload, seed};
use checker::{Checker, Key, Op, ledger};
use parking_lot::Mutex;
use rand::RngExt;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Keys of this workload start here; no other workload uses them.
pub const FIRST_KEY: i64 = keys::LEDGER;
/// Number of lists reserved for each thread, which is more than any run can fill.
pub const LISTS_PER_THREAD: i64 = 1 << 20;
/// Number of appends after which a thread moves on to its next list.
pub const APPENDS_PER_LIST: i64 = 256;

/// The `ledger` workload. Use one instance per run, because the final reads cover the lists that its generator has
/// written.
#[derive(Debug)]
pub struct Ledger {
    ops_per_read: u32,
    written: Arc<Mutex<BTreeSet<i64>>>,
}

impl Default for Ledger {
    fn default() -> Self {
        Self {
            ops_per_read: 20,
            written: Arc::default(),
        }
    }
}

/// Returns the key of the list that holds a thread's `number`.
pub fn list_of(thread: u64, number: i64) -> i64 {
    FIRST_KEY + thread as i64 * LISTS_PER_THREAD + (number - 1) / APPENDS_PER_LIST
}

/// Returns the ledger that a list belongs to, identified by its thread.
pub fn ledger_of(list: &Key) -> Key {
    match list {
        Key::Int(number) if *number >= FIRST_KEY => {
            Key::Int((number - FIRST_KEY) / LISTS_PER_THREAD)
        }
        other => other.clone(),
    }
}

impl Ledger {
    /// Makes one in `count` operations read the thread's current list. 0 disables reads. The default is 20.
    pub fn ops_per_read(self, count: u32) -> Self {
        Self {
            ops_per_read: count,
            ..self
        }
    }
}

impl Workload for Ledger {
    fn name(&self) -> &str {
        "ledger"
    }

    fn model(&self) -> &str {
        "ledger"
    }

    fn generator(&self, seed: u64) -> Boxed {
        let mut rng = seed::stream(seed, "ledger");
        let (ops_per_read, written) = (self.ops_per_read, Arc::clone(&self.written));
        // The last number that each thread has used.
        let mut numbers = BTreeMap::new();
        endless(Box::new(move |thread| {
            let last = numbers.entry(thread).or_insert(0);
            if ops_per_read > 0 && rng.random_ratio(1, ops_per_read) && *last > 0 {
                let key = Key::Int(list_of(thread, *last));
                return Op::List { key };
            }
            *last += 1;
            let list = list_of(thread, *last);
            if (*last - 1) % APPENDS_PER_LIST == 0 {
                written.lock().insert(list);
            }
            Op::Append {
                key: Key::Int(list),
                value: *last,
            }
        }))
    }

    fn finale(&self, _seed: u64) -> Boxed {
        let written = self.written.lock();
        until_ok(written.iter().map(|key| Op::List {
            key: Key::Int(*key),
        }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(ledger::Ledger::new().grouped(ledger_of))]
    }

    fn blocks(&self) -> Vec<i64> {
        vec![FIRST_KEY]
    }
}
