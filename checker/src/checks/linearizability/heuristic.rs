//! Runs a model's own heuristic search ([`guided`](crate::linearizability::heuristics)) before the general search.

use super::Linearizable;
use super::entries::position;
use super::search::{Limits, SearchOutcome, SearchResult};
use crate::explain::traces::Traces;
use crate::explain::verify::linearization;
use crate::history::Operation;
use crate::linearizability::heuristics::{BYTES_PER_OPERATION, Effort};
use crate::model::Model;

/// Minimum number of operations for which a short first attempt, and a search for a violation where it stalls, precede
/// the full attempt.
const MIN_OPERATIONS_TO_REFUTE: u64 = 8_000;

/// Number of steps per operation that the first full attempt may take without progress.
const STALLED_STEPS_PER_OPERATION: u64 = 8;

impl<M: Model> Linearizable<M> {
    /// Returns a verified linearization or a small counterexample. `None` leaves the object to the general search.
    pub(super) fn try_heuristic(
        &self,
        operations: &[Operation<'_>],
        limits: Limits,
    ) -> Option<SearchResult> {
        if operations.len() * BYTES_PER_OPERATION > limits.memory {
            return None;
        }
        let attempt = |max_stalled_steps| {
            let mut effort = Effort::new(max_stalled_steps, limits.deadline);
            let order = self.initial.find_order(operations, &mut effort);
            let order =
                order.filter(|order| linearization(&self.initial, operations, order).is_ok());
            let order = order.ok_or(effort.furthest())?;
            Ok(SearchOutcome::Linearizable(order.into_iter().map(position).collect()).into())
        };
        let count = operations.len() as u64;
        if limits.tried > 0 {
            return attempt(2 * limits.configurations).ok();
        }
        if count >= MIN_OPERATIONS_TO_REFUTE {
            let furthest: Option<usize> = match attempt(count / 8) {
                Ok(found) => return Some(found),
                Err(furthest) => furthest,
            };
            if let Some(near) = self.refute_at(operations, furthest?, limits) {
                let refuted = SearchOutcome::NotLinearizable.into();
                return Some(SearchResult { near, ..refuted });
            }
        }
        attempt(STALLED_STEPS_PER_OPERATION * count).ok()
    }

    /// Searches for a small counterexample near the operation that completes at position `at`.
    fn refute_at(
        &self,
        operations: &[Operation<'_>],
        at: usize,
        limits: Limits,
    ) -> Option<Vec<u32>> {
        let stuck = operations
            .iter()
            .position(|operation| operation.completed_at == Some(at))?;
        self.counterexample(
            operations,
            &Traces::under::<M>(operations),
            position(stuck),
            limits,
        )
    }
}
