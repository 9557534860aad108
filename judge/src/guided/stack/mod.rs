//! Finds a linearization of a stack.
//!
//! A sweep goes through the history and leaves the order of the pushes open for as long as it can: an element only has
//! an interval in which it may have been pushed. A pop takes an element that may be the top one, which moves all other
//! pushes out of that element's lifetime. Each pop does so as soon as it can.
//!
//! Now and then a pop should have waited, above all where values repeat. That may show only much later, when
//! another pop is stuck. A local search then repairs the earlier choices.

mod problem;
mod repair;
mod sweep;

use super::Effort;
use crate::special::Span;
use problem::Problem;
use repair::Repair;
use sweep::Sweep;

/// Returns a linearization as positions among the operations, or `None` if it gives up.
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
