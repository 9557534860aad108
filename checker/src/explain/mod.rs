//! Explains why a history is invalid, with evidence that a reader can verify.
//!
//! [`explain`] works in three steps. [`shrink`] reduces the history to a minimal counterexample, called the *core*.
//! [`verify`], [`cycles`] and [`claims`] confirm the violation independently of the checker. [`frontier`] finds where
//! linearization gets stuck and which states were possible there. The result is an [`Explanation`]: plain data that is
//! stored in the verdict and rendered elsewhere. [`headline`] then summarizes the violation in
//! one line.
//!
//! Every step is bounded in time, in search space, and in the number of operations shown. The explanation reports what
//! it omits.

mod acyclic;
pub mod claims;
mod compose;
pub mod cycles;
mod drawing;
mod effects;
mod explanation;
mod faults;
pub mod frontier;
pub mod headline;
mod locks;
mod overwrites;
pub(crate) mod plain;
pub mod sequential;
pub mod shrink;
mod subhistory;
#[cfg(test)]
mod tests;
pub(crate) mod traces;
pub mod verify;
pub mod wording;

pub use compose::explain;
pub use drawing::MAX_DRAWN_OPERATIONS;
pub use explanation::{
    Counterexample, CycleStep, DrawnAnomaly, DrawnOperation, DrawnOutcome, Explanation, FaultSpan,
    LongestOrder, OrderStep, Verification,
};

use crate::history::elements;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Validity};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// A time limit for one explanation that suits interactive use.
pub const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(10);

/// Adds an explanation to every invalid verdict from [`check_all`](crate::check_all). If explaining
/// fails, the verdict is kept and records the failure. Each explanation gets the whole budget.
pub fn explain_all(
    history: &History,
    checkers: &[Box<dyn Checker>],
    verdicts: &mut BTreeMap<String, Verdict>,
    budget: Budget,
) {
    for (name, checker) in crate::check::named(checkers) {
        let Some(verdict) = verdicts.get_mut(&name) else {
            continue;
        };
        if verdict.valid != Validity::Invalid {
            continue;
        }
        let history = &*crate::time_conflict::explained(history, checker);
        let explained = catch_unwind(AssertUnwindSafe(|| {
            explain(history, checker, verdict, budget)
        }));
        verdict.explanation = explained.ok().flatten();
        if verdict.explanation.is_none() {
            let why = "generating the explanation failed, which does not affect the verdict";
            verdict.unexplained = Some(why.to_owned());
        }
        elements::restore(verdict);
    }
}

impl Verdict {
    /// Returns the explanation of the violation. It may have been read from a file, so one with inconsistent indices is rejected.
    pub fn explanation(&self) -> Option<&Explanation> {
        let explanation = self.explanation.as_ref()?;
        explanation.is_consistent().then_some(explanation)
    }
}

impl Explanation {
    fn is_consistent(&self) -> bool {
        let operations = self.operations.len();
        let is_in_range = |drawn: &DrawnOperation| {
            drawn.invoked_at < 2 * operations
                && drawn.completed_at.is_none_or(|at| {
                    drawn.invoked_at < at && at < 2 * operations && drawn.to.is_some()
                })
        };
        operations <= MAX_DRAWN_OPERATIONS
            && self.operations.iter().all(is_in_range)
            && self.longest_order.iter().all(|placement| {
                placement.stuck < operations
                    && placement
                        .order
                        .iter()
                        .all(|step| step.operation < operations)
            })
    }
}
