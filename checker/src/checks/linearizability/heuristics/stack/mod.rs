//! Finds a linearization of a stack.
//!
//! A sweep goes through the history and leaves the order of the pushes undecided for as long as possible: each element
//! has only an interval in which it may have been pushed. A pop takes an element that may be on top, which moves all
//! other pushes out of that element's lifetime. Each pop does so as early as it can.
//!
//! Occasionally a pop should have waited, especially when values repeat. That may become apparent only much later, when
//! another pop is stuck. A local search then repairs the earlier choices.

mod problem;
mod repair;
mod sweep;

use super::Effort;
use crate::linearizability::procedures::Span;
use problem::Problem;
use repair::Repair;
use sweep::Sweep;

/// Returns a linearization as indices into the operations, or `None` if the search gives up.
pub(crate) fn find_order(spans: &[Span<'_>], effort: &mut Effort) -> Option<Vec<usize>> {
    let problem = Problem::new(spans)?;
    let (mut sweep, mut repair) = (Sweep::new(&problem), Repair::default());
    while (sweep.time as usize) < problem.events.len() {
        effort.spend(1, problem.positions[sweep.time as usize])?;
        sweep.step();
        if !sweep.violations.is_empty() {
            repair.resolve(&mut sweep, effort)?;
        }
    }
    Some(sweep.order())
}
