//! A brute-force reference checker, against which every optimization is tested.
//!
//! Both the unit tests and the integration tests include this file, so it imports its types from the parent module.

use super::{Model, Operation};
use std::collections::HashSet;

/// Returns whether some legal order of all successful operations, plus any subset of the indeterminate ones, respects
/// `precedes`. It tries each minimal operation in turn, and memoizes on the state and the set of operations already
/// ordered.
pub fn ordered<M: Model>(
    initial: &M,
    operations: &[Operation<'_>],
    precedes: &dyn Fn(&Operation<'_>, &Operation<'_>) -> bool,
) -> bool {
    fn extend<M: Model>(
        state: &M,
        ordered_set: u32,
        operations: &[Operation<'_>],
        precedes: &dyn Fn(&Operation<'_>, &Operation<'_>) -> bool,
        seen: &mut HashSet<(u32, M)>,
    ) -> bool {
        let rest = || (0..operations.len()).filter(|at| ordered_set & (1 << at) == 0);
        if !rest().any(|at| operations[at].is_ok()) {
            return true;
        }
        if !seen.insert((ordered_set, state.clone())) {
            return false;
        }
        rest().any(|at| {
            let first = &operations[at];
            let preceded = rest().any(|other| {
                other != at && operations[other].is_ok() && precedes(&operations[other], first)
            });
            !preceded
                && first.failure().is_none()
                && state.step(first.op(), first.ret()).is_some_and(|next| {
                    extend(&next, ordered_set | 1 << at, operations, precedes, seen)
                })
        })
    }
    extend(initial, 0, operations, precedes, &mut HashSet::new())
}

/// Returns whether there is a legal order that respects real time.
pub fn linearizable<M: Model>(initial: &M, operations: &[Operation<'_>]) -> bool {
    ordered(initial, operations, &|first, second| {
        first
            .completed_at
            .is_some_and(|end| end < second.invoked_at)
    })
}
