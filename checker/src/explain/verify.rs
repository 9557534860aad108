//! Verifies linearizability results with code that is independent of the searches that produced them.
//!
//! - A linearizable history is proved by an order of its operations. [`linearization`] checks that the order respects
//!   real time and replays it on the model.
//! - A counterexample is proved by exhaustive search. For up to [`ORDERS_MAX`] operations, [`refute`] tries every order
//!   of every subset, following the definition. For more, it uses the unoptimized algorithm of Wing and Gong (1993) and
//!   memoizes the complete set of linearized operations and the complete state.
//!
//! This module uses no look-ahead, no pruning of operations and no footprints.

use super::plain;
use crate::history::Operation;
use crate::model::Model;
use std::time::Instant;

/// Maximum number of operations for which every order is tried. Nine have fewer than a million orders.
pub(crate) const ORDERS_MAX: usize = 9;
/// Number of steps between deadline checks.
const DEADLINE_CHECK_INTERVAL: u64 = 256;

/// The reason why an order of operations is not a linearization.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("position {0} refers to no operation in the history")]
    Unknown(usize),
    #[error("the operation at index {0} appears twice")]
    Twice(u64),
    #[error("the operation at index {0} failed, so it cannot have taken effect")]
    Failed(u64),
    #[error("the operation at index {0} succeeded but is missing from the order")]
    Missing(u64),
    #[error(
        "the operation at index {first} is ordered before the one at index {second}, which completed before it began"
    )]
    AgainstTime { first: u64, second: u64 },
    #[error("the operation at index {index} is impossible in state {state}")]
    Impossible { index: u64, state: String },
}

/// The result of an exhaustive search for a legal order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refutation {
    /// No legal order exists. The text describes the proof.
    Proven(String),
    /// A legal order, as positions in the operations.
    Found(Vec<usize>),
    /// The search was inconclusive for the given reason.
    Open(String),
}

/// Resource limits for a search.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub deadline: Instant,
    /// Maximum number of configurations to store.
    pub configurations: usize,
}

/// Checks that `order` is a linearization of one object's operations, and returns the final state.
///
/// The order must contain every successful operation and no failed one, respect real time, and be legal for the model.
pub fn linearization<M: Model>(
    initial: &M,
    operations: &[Operation<'_>],
    order: &[usize],
) -> Result<M, Flaw> {
    let order = order.iter().copied();
    let final_state = linearization_while(initial, operations, order, || true)?;
    Ok(final_state.expect("the check is never cancelled"))
}

/// Like [`linearization`], but calls `should_continue` periodically and returns `Ok(None)` once it returns false.
pub(crate) fn linearization_while<M: Model>(
    initial: &M,
    operations: &[Operation<'_>],
    order: impl Iterator<Item = usize>,
    mut should_continue: impl FnMut() -> bool,
) -> Result<Option<M>, Flaw> {
    let mut included = vec![false; operations.len()];
    let mut state = initial.clone();
    // The operation that was invoked last, among those visited so far.
    let mut latest: Option<&Operation<'_>> = None;
    for (position, at) in order.enumerate() {
        if (position + 1).is_multiple_of(DEADLINE_CHECK_INTERVAL as usize) && !should_continue() {
            return Ok(None);
        }
        let operation = operations.get(at).ok_or(Flaw::Unknown(position))?;
        let index = operation.invocation.index;
        if std::mem::replace(&mut included[at], true) {
            return Err(Flaw::Twice(index));
        }
        if operation.failure().is_some() {
            return Err(Flaw::Failed(index));
        }
        if let Some(latest) = latest.filter(|latest| operation.precedes(latest)) {
            return Err(Flaw::AgainstTime {
                first: latest.invocation.index,
                second: index,
            });
        }
        if latest.is_none_or(|latest| latest.invoked_at < operation.invoked_at) {
            latest = Some(operation);
        }
        if !state.step_in_place(operation.op(), operation.ret()) {
            let state = state.describe();
            return Err(Flaw::Impossible { index, state });
        }
    }
    let missing = operations
        .iter()
        .zip(included)
        .find(|(operation, included)| operation.is_ok() && !included);
    match missing {
        Some((operation, _)) => Err(Flaw::Missing(operation.invocation.index)),
        None => Ok(Some(state)),
    }
}

/// Proves that the operations of one object have no linearization, or finds one.
pub fn refute<M: Model>(initial: &M, operations: &[Operation<'_>], limits: Limits) -> Refutation {
    if operations.len() <= ORDERS_MAX {
        let mut orders = AllOrders {
            initial,
            operations,
            order: Vec::new(),
            included: [false; ORDERS_MAX],
        };
        return if orders.any_is_legal(initial) {
            Refutation::Found(orders.order)
        } else {
            Refutation::Proven(format!(
                "every order of the {} operations was tried, with and without those of unknown outcome: none is legal",
                operations.len()
            ))
        };
    }
    plain::search(initial, &plain::candidates(operations), limits)
}

/// Brute-force enumeration of all orders. Orders with a common prefix share the work for it.
struct AllOrders<'o, 'a, M> {
    initial: &'o M,
    operations: &'o [Operation<'a>],
    order: Vec<usize>,
    included: [bool; ORDERS_MAX],
}

impl<M: Model> AllOrders<'_, '_, M> {
    /// Returns whether the current order can be extended to a linearization. Recurses at most [`ORDERS_MAX`] deep.
    fn any_is_legal(&mut self, state: &M) -> bool {
        if linearization(self.initial, self.operations, &self.order).is_ok() {
            return true;
        }
        for (at, operation) in self.operations.iter().enumerate() {
            if self.included[at] || operation.failure().is_some() {
                continue;
            }
            let Some(next) = state.step(operation.op(), operation.ret()) else {
                continue;
            };
            self.included[at] = true;
            self.order.push(at);
            if self.any_is_legal(&next) {
                return true;
            }
            self.order.pop();
            self.included[at] = false;
        }
        false
    }
}
