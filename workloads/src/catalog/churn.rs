//! The `churn` workload: keys are created, overwritten, deleted and created again, and a few values are large.
//!
//! Each key is used rarely, so a server that misses a deletion keeps the key for long enough that it is noticed. Only the
//! first key of each group gets large values, which bounds the size of the state. It gets one at once, and is then used the more
//! rarely, the larger the values are.

use crate::final_reads::until_ok;
use crate::generator::Boxed;
use crate::objects::{VALUES_PER_OBJECT, one_after_another};
use crate::{Workload, checkers, keys, seed};
use checker::store::BLOCK;
use checker::{Checker, Key, Op, Value};
use parking_lot::Mutex;
use rand::RngExt;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

const KEYS_PER_GROUP: i64 = 16;
/// Number of operations after which a group of keys is replaced. It bounds the history of one key.
const OPS_PER_GROUP: u64 = 2_000;
/// All threads share one group.
const THREADS_PER_GROUP: u64 = 1_024;
/// A large value is at least this long, so that it holds its unique prefix.
const MIN_LARGE_BYTES: u64 = 32;
/// With larger values than this, their key is used less often than the others, so that the bytes a second stay the same.
const FREQUENT_BYTES: u64 = 32 << 10;

pub(super) struct Churn {
    /// The size of the largest value. With 0, all values are numbers.
    max_bytes: u64,
    used: Arc<Mutex<BTreeSet<i64>>>,
}

impl Churn {
    pub fn new(max_bytes: u64) -> Self {
        let used = Arc::default();
        Self { max_bytes, used }
    }
}

fn keys_of(group: i64) -> Range<i64> {
    let first = keys::CHURN + group * KEYS_PER_GROUP;
    first..first + KEYS_PER_GROUP
}

/// Returns a unique text. Half of them have the maximum size, and the others a size that is uniform in its logarithm.
fn large_value(number: i64, max_bytes: u64, rng: &mut impl RngExt) -> Value {
    let exponent = rng.random_range((MIN_LARGE_BYTES as f64).log2()..=(max_bytes as f64).log2());
    let bytes = if rng.random_bool(0.5) {
        max_bytes
    } else {
        (exponent.exp2() as u64).min(max_bytes)
    };
    let mut text = format!("v{number}x");
    // Random letters, so that compression does not make the value small.
    text.extend((text.len() as u64..bytes).map(|_| char::from(rng.random_range(b'a'..=b'z'))));
    Value::Text(text.into())
}

impl Workload for Churn {
    fn name(&self) -> &str {
        "churn"
    }

    fn model(&self) -> &str {
        "key-value"
    }

    fn generator(&self, seed: u64) -> Boxed {
        let (groups, max_bytes) = (0..BLOCK / KEYS_PER_GROUP, self.max_bytes);
        one_after_another(
            groups,
            OPS_PER_GROUP,
            THREADS_PER_GROUP,
            &self.used,
            move |group| {
                let (mut rng, mut number) = (
                    seed::stream(seed, &format!("churn/{group}")),
                    group * VALUES_PER_OBJECT,
                );
                let (keys, mut is_first) = (keys_of(group), true);
                Box::new(move |_| {
                    let is_first = std::mem::take(&mut is_first);
                    let skipped = i64::from(rng.random_range(0..=max_bytes) > FREQUENT_BYTES);
                    let key = if is_first {
                        keys.start
                    } else {
                        rng.random_range(keys.start + skipped..keys.end)
                    };
                    let is_large = key == keys.start && max_bytes >= MIN_LARGE_BYTES;
                    let key = Key::Int(key);
                    number += 1;
                    match rng.random_range(if is_first { 7 } else { 0 }..10) {
                        0..4 => Op::Read { key },
                        4..7 if !is_large => Op::Delete { key },
                        4 => Op::Delete { key },
                        _ if is_large => Op::Write {
                            key,
                            value: large_value(number, max_bytes, &mut rng),
                        },
                        _ => Op::Write {
                            key,
                            value: Value::Int(number),
                        },
                    }
                })
            },
        )
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let used = self.used.lock();
        let keys = used.iter().flat_map(|group| keys_of(*group));
        until_ok(keys.map(|key| Op::Read { key: Key::Int(key) }))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(self.model())
    }

    fn blocks(&self) -> Vec<i64> {
        vec![keys::CHURN]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_values_are_unique_and_reach_the_limit_without_exceeding_it() {
        let mut rng = seed::stream(1, "test");
        let texts = BTreeSet::from_iter((0..200).map(|number| {
            match large_value(number, 70_000, &mut rng) {
                Value::Text(text) => text.to_string(),
                other => panic!("{other:?}"),
            }
        }));
        let lengths = BTreeSet::from_iter(texts.iter().map(String::len));
        assert_eq!((texts.len(), lengths.last()), (200, Some(&70_000)));
        assert!(
            lengths.first() < Some(&100) && lengths.len() > 50,
            "{lengths:?}"
        );
    }
}
