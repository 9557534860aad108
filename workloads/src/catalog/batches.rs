//! The `batches` workload: each transaction appends one number to both lists of a pair, whose keys are 2n and 2n + 1.

use crate::final_reads::until_ok;
use crate::generator::{Boxed, Phases};
use crate::keys::BATCHES;
use crate::ledger::APPENDS_PER_LIST;
use crate::objects::endless;
use crate::{Workload, checkers, seed};
use checker::{Checker, Key, Mop, Op};
use rand::RngExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

/// One operation in this many reads a list of the current pair.
const OPS_PER_READ: u32 = 10;

#[derive(Default)]
pub(super) struct Batches {
    /// The last number that was used.
    last: Arc<AtomicI64>,
}

/// Returns the keys of the lists that hold a number.
fn pair_of(number: i64) -> [i64; 2] {
    [0, 1].map(|side| BATCHES + 2 * (number / APPENDS_PER_LIST) + side)
}

impl Workload for Batches {
    fn name(&self) -> &str {
        "batches"
    }

    fn model(&self) -> &str {
        "batches"
    }

    fn generator(&self, seed: u64) -> Boxed {
        let (mut rng, last) = (seed::stream(seed, "batches"), self.last.clone());
        last.store(0, Ordering::Relaxed);
        endless(Box::new(move |_| {
            if rng.random_ratio(1, OPS_PER_READ) {
                let key =
                    pair_of(last.load(Ordering::Relaxed))[usize::from(rng.random_ratio(1, 2))];
                return Op::List { key: key.into() };
            }
            let value = last.fetch_add(1, Ordering::Relaxed) + 1;
            Op::Txn {
                ops: pair_of(value)
                    .map(|key| Mop::Append {
                        key: key.into(),
                        value,
                    })
                    .into(),
            }
        }))
    }

    /// Reads every list twice, so that each is read after the other one of its pair.
    fn final_reads(&self, _seed: u64) -> Boxed {
        let [_, last] = pair_of(self.last.load(Ordering::Relaxed));
        let pass = || until_ok((BATCHES..=last).map(|key| Op::List { key: Key::Int(key) }));
        Box::new(Phases::new([pass(), pass()]))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(self.model())
    }

    fn blocks(&self) -> Vec<i64> {
        vec![BATCHES]
    }
}
