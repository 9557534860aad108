//! Verifies linearizability results with code that is independent of the searches that produced them.
//!
//! - A linearizable history is proved by an order of its operations. [`linearization`] checks that the order respects
//!   real time and replays it on the model.
//! - A counterexample is proved by exhaustive search. For up to [`ORDERS_MAX`] operations, [`refute`] tries every order
//!   of every subset, following the definition. For more, it uses the unoptimized algorithm of Wing and Gong (1993) and
//!   memoizes the complete set of linearized operations and the complete state.
//!
//! This module uses no look-ahead, no pruning of operations and no footprints.

use crate::history::Operation;
use crate::model::Model;
use std::collections::HashSet;
use std::time::Instant;

/// Maximum number of operations for which every order is tried. Nine have fewer than a million orders.
pub const ORDERS_MAX: usize = 9;
/// Maximum number of operations for the independent search.
const MAX_SEARCHED_OPERATIONS: usize = 4096;
/// Maximum number of bytes of state that the independent search may store.
const MAX_STATE_BYTES: usize = 32 << 20;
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
pub fn linearization_while<M: Model>(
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
    search(initial, operations, limits)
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

/// A bit set of the operations that have been linearized.
type Done = Box<[u64]>;

struct Frame<M> {
    done: Done,
    state: M,
    /// The operation that led to this frame, or `None` at the root.
    by: Option<usize>,
    next: usize,
}

/// Depth-first search in which an operation may be next if all of its real-time predecessors are linearized.
fn search<M: Model>(initial: &M, operations: &[Operation<'_>], limits: Limits) -> Refutation {
    if operations.len() > MAX_SEARCHED_OPERATIONS {
        return Refutation::Open(format!(
            "{} operations are too many for an independent search",
            operations.len()
        ));
    }
    let has = |done: &Done, at: usize| done[at / 64] & (1 << (at % 64)) != 0;
    let root: Done = vec![0; operations.len().div_ceil(64)].into();
    let mut tried: HashSet<(Done, M)> = HashSet::from([(root.clone(), initial.clone())]);
    let mut path = vec![Frame {
        done: root,
        state: initial.clone(),
        by: None,
        next: 0,
    }];
    let (mut steps, mut bytes) = (0u64, 0);
    while let Some(frame) = path.last_mut() {
        let is_outstanding = |at: &usize| operations[*at].is_ok() && !has(&frame.done, *at);
        // Operations invoked after the earliest outstanding completion cannot be next.
        let first_end = (0..operations.len())
            .filter(is_outstanding)
            .filter_map(|at| operations[at].completed_at)
            .min();
        let Some(first_end) = first_end else {
            return Refutation::Found(path.iter().filter_map(|frame| frame.by).collect());
        };
        let next = (frame.next..operations.len()).find(|at| {
            let operation = &operations[*at];
            !has(&frame.done, *at)
                && operation.failure().is_none()
                && operation.invoked_at < first_end
        });
        let Some(at) = next else {
            path.pop();
            continue;
        };
        frame.next = at + 1;
        steps += 1;
        if steps.is_multiple_of(DEADLINE_CHECK_INTERVAL) && Instant::now() > limits.deadline {
            return Refutation::Open("the independent search timed out".to_owned());
        }
        let Some(state) = frame.state.step(operations[at].op(), operations[at].ret()) else {
            continue;
        };
        let mut done = frame.done.clone();
        done[at / 64] |= 1 << (at % 64);
        if !tried.insert((done.clone(), state.clone())) {
            continue;
        }
        // The configuration is stored twice: in `tried` and in `path`.
        bytes += 2 * (state.memory() + size_of_val(&*done));
        if tried.len() > limits.configurations || bytes > MAX_STATE_BYTES {
            return Refutation::Open(format!(
                "the independent search reached its memory limit after {} configurations",
                tried.len()
            ));
        }
        path.push(Frame {
            done,
            state,
            by: Some(at),
            next: 0,
        });
    }
    Refutation::Proven(format!(
        "an independent search without look-ahead explored all {} configurations of the {} operations and found no legal order",
        tried.len(),
        operations.len()
    ))
}
