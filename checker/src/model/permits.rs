//! Refutes a history of a lock or a semaphore by counting.
//!
//! An operation that has timed out may take effect at any later time, so after many of them no short part of the history is a
//! counterexample by itself. But at each moment, an owner holds at least its completed acquires less all releases that it has invoked.

use crate::history::Operation;
use crate::{Op, Ret, Value};
use std::collections::HashMap;

/// Bounds on the permits that one owner holds.
#[derive(Default)]
struct Held {
    min: i64,
    max: i64,
    /// The operations that may still lower `min`, or be counted in it late: open releases, and open acquires that will succeed.
    open: i64,
}

/// Returns the first operation at whose completion more than `permits` are out, or an owner has released more than it can have held.
pub(super) fn miscount(
    holders: &[Value],
    permits: usize,
    operations: &[Operation<'_>],
) -> Option<usize> {
    let mut owners: HashMap<&Value, Held> = HashMap::new();
    for holder in holders {
        let held = owners.entry(holder).or_default();
        held.min += 1;
        held.max += 1;
    }
    let mut surely_out = holders.len() as i64;
    for (position, index) in events(operations) {
        let operation = &operations[index];
        let (Op::Acquire { owner, .. } | Op::Release { owner, .. }) = operation.op() else {
            continue;
        };
        let held = owners.entry(owner).or_default();
        surely_out -= held.min.max(0);
        match (operation.op(), position == operation.invoked_at) {
            (Op::Acquire { .. }, true) => held.max += 1,
            (Op::Acquire { .. }, false) => held.min += 1,
            (_, true) => held.min -= 1,
            (_, false) => held.max -= 1,
        }
        if operation.is_ok() || matches!(operation.op(), Op::Release { .. }) {
            held.open += if position == operation.invoked_at {
                1
            } else {
                -1
            };
        }
        // Nobody holds fewer than none, so a release of what a timed-out acquire has taken leaves no debt.
        held.min = held.min.max(-held.open);
        surely_out += held.min.max(0);
        if held.max < 0 || surely_out > permits as i64 {
            return Some(index);
        }
    }
    None
}

/// Returns the first acquire whose token does not exceed that of one which had completed before it began.
pub(super) fn stale_token(operations: &[Operation<'_>]) -> Option<usize> {
    let mut greatest = None;
    for (position, index) in events(operations) {
        let operation = &operations[index];
        let (Op::Acquire { .. }, Some(Ret::Value(token))) = (operation.op(), operation.ret())
        else {
            continue;
        };
        let token = token.as_integer();
        if position != operation.invoked_at {
            greatest = greatest.max(token);
        } else if token.is_some() && token <= greatest {
            return Some(index);
        }
    }
    None
}

/// Returns the position of each invocation that may take effect and of each success, with the index of its operation, in order.
fn events(operations: &[Operation<'_>]) -> Vec<(usize, usize)> {
    let mut events = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        if operation.failure().is_none() {
            events.push((operation.invoked_at, index));
            events.extend(operation.succeeded_at().map(|position| (position, index)));
        }
    }
    events.sort_unstable();
    events
}

#[cfg(all(test, feature = "generate"))]
mod tests {
    use crate::generate::{History, Kind, Planted};

    #[test]
    fn counting_refutes_the_planted_histories_and_no_correct_one() {
        for seed in 0..10 {
            for (model, permits) in [(Kind::Mutex, 1), (Kind::Semaphore(2), 2)] {
                for planted in [
                    None,
                    Some(Planted::ForeignRelease),
                    Some(Planted::TooManyHolders),
                ] {
                    // After a release that has timed out, counting cannot tell that its owner holds nothing.
                    let crashed = if planted == Some(Planted::ForeignRelease) {
                        0.0
                    } else {
                        0.05
                    };
                    let parameters = History {
                        model,
                        operations: 1_000,
                        keys: 1,
                        crashed,
                        planted,
                        seed,
                        ..History::default()
                    };
                    let history = parameters.generate().unwrap();
                    let culprit = super::miscount(&[], permits, &history.operations().unwrap());
                    assert_eq!(culprit.is_some(), planted.is_some(), "{parameters:?}");
                }
            }
        }
    }

    #[test]
    fn only_a_planted_token_is_stale() {
        for planted in [None, Some(Planted::StaleToken)] {
            let parameters = History {
                model: Kind::FencedLock,
                operations: 3_000,
                keys: 1,
                crashed: 0.05,
                planted,
                ..History::default()
            };
            let history = parameters.generate().unwrap();
            assert_eq!(
                super::stale_token(&history.operations().unwrap()).is_some(),
                planted.is_some()
            );
        }
    }
}
