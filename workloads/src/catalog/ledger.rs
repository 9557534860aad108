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
pub(crate) const LISTS_PER_THREAD: i64 = 1 << 20;
/// Number of appends after which a thread moves on to its next list.
pub(crate) const APPENDS_PER_LIST: i64 = 256;
/// One in this many operations reads the thread's current list.
const OPS_PER_READ: u32 = 20;

/// The `ledger` workload. Use one instance per run, because the final reads cover the lists that its generator has
/// written.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    written: Arc<Mutex<BTreeSet<i64>>>,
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

impl Workload for Ledger {
    fn name(&self) -> &str {
        "ledger"
    }

    fn model(&self) -> &str {
        "ledger"
    }

    fn generator(&self, seed: u64) -> Boxed {
        let mut rng = seed::stream(seed, "ledger");
        let written = Arc::clone(&self.written);
        // The last number that each thread has used.
        let mut numbers = BTreeMap::new();
        endless(Box::new(move |thread| {
            let last = numbers.entry(thread).or_insert(0);
            if rng.random_ratio(1, OPS_PER_READ) && *last > 0 {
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

    fn final_reads(&self, _seed: u64) -> Boxed {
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
