//! Finds where linearization gets stuck: the longest legal prefix, and the states that the offending operation could
//! have observed.
//!
//! The search looks for orders of all other operations, with the offending operation inserted as a no-op at a position
//! that real time allows. The states at those positions are the possible ones. If no order exists unless the operation
//! takes effect, it may take effect at another position, as if its outcome were unknown.

use crate::history::Operation;
use crate::linearizability::Linearizable;
use crate::linearizability::explain::limits;
use crate::linearizability::explain::possible::Placement;
use crate::model::Model;
use std::cmp::Reverse;
use std::time::{Duration, Instant};

/// Maximum number of operations to analyze. A diagram of more is unreadable.
const MAX_OPERATIONS: usize = 64;
/// Maximum number of possible states to collect.
const MAX_STATES: usize = 64;
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// The point beyond which no legal order can be extended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frontier {
    /// A longest legal order without the offending operation, as positions in the operations.
    pub order: Vec<usize>,
    /// The initial state, followed by the state after each step of `order`.
    pub after: Vec<String>,
    /// Number of steps of `order` that precede the offending operation.
    pub before: usize,
    /// The states that the offending operation could observe and that contradict its result.
    pub states: Vec<String>,
    /// The states that allow its result but leave no legal order for the remaining operations.
    pub fitting: Vec<String>,
    /// Whether `states` and `fitting` are exhaustive.
    pub complete: bool,
}

/// Finds the point at which `culprit` cannot be linearized.
///
/// The other operations must have a legal order up to its completion. Returns `None` if they do not, or if there are
/// too many operations.
pub fn frontier<M: Model>(
    initial: &M,
    operations: &[Operation<'_>],
    culprit: usize,
) -> Option<Frontier> {
    let stuck = operations[culprit];
    let (end, ret) = (stuck.completed_at?, stuck.ret()?);
    if operations.len() > MAX_OPERATIONS {
        return None;
    }
    let limits = limits(Instant::now() + TIME_LIMIT, usize::MAX);
    let checker = Linearizable::new(initial.clone(), |_| true);
    let (placements, complete) = checker.placements(operations, &stuck, MAX_STATES, limits);
    // Pick the order with the most operations before the culprit, and the shortest one on a tie.
    let longest = placements.iter();
    let longest =
        longest.max_by_key(|placement| (placement.before, Reverse(placement.order.len())))?;
    let mut state = initial.clone();
    let mut after = vec![state.describe()];
    for at in &longest.order {
        // Use only the results that were known when the culprit completed.
        let known = |_: &_| *at != culprit && operations[*at].completed_at < Some(end);
        state = state.step(operations[*at].op(), operations[*at].ret().filter(known))?;
        after.push(state.describe());
    }
    let (fitting, states) = placements
        .iter()
        .partition::<Vec<_>, _>(|placement| placement.allows(stuck.op(), ret));
    let descriptions = |placements: Vec<&Placement<M>>| {
        let mut descriptions: Vec<String> = Vec::new();
        for text in placements
            .iter()
            .map(|placement| placement.state.describe())
        {
            if !descriptions.contains(&text) {
                descriptions.push(text);
            }
        }
        descriptions
    };
    Some(Frontier {
        order: longest.order.clone(),
        after,
        before: longest.before,
        states: descriptions(states),
        fitting: descriptions(fitting),
        complete,
    })
}
