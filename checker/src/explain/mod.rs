//! Explains why a history is invalid, with evidence that a reader can verify.
//!
//! [`explain`] works in three steps. [`shrink`] reduces the history to a minimal counterexample, called the *core*.
//! [`verify`], [`cycles`] and [`claims`] confirm the violation independently of the checker. [`frontier`] finds where
//! linearization gets stuck and which states were possible there. The result is an [`Explanation`]: plain data that is
//! stored in the verdict's details under [`DETAIL`] and rendered elsewhere. [`headline`] then summarizes the violation in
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

pub use compose::{explain, explain_within};
pub use drawing::OPERATIONS_MAX;
pub use explanation::{
    Anomaly, Counterexample, CycleStep, DrawnOperation, DrawnOutcome, Explanation, FaultSpan,
    LongestOrder, OrderStep, Verification,
};

use crate::history::elements;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Validity};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// The key of the explanation in a verdict's details.
pub const DETAIL: &str = "explanation";

/// A time limit for one explanation that suits interactive use.
pub const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(10);

/// Adds an explanation to the details of every invalid verdict from [`check_all`](crate::check_all). If explaining
/// fails, the verdict is kept and records the failure.
pub fn explain_all(
    history: &History,
    checkers: &[Box<dyn Checker>],
    verdicts: &mut BTreeMap<String, Verdict>,
    time: Duration,
) {
    let memory = Budget::default().memory;
    explain_all_within(history, checkers, verdicts, Budget { time, memory });
}

/// Like [`explain_all`], with a time and memory budget for each explanation.
pub fn explain_all_within(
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
        let explained = catch_unwind(AssertUnwindSafe(|| {
            explain_within(history, checker, verdict, budget)
        }));
        let serialized: Json = match explained {
            Ok(explanation) => json!(explanation),
            Err(_) => Json::Null,
        };
        match serialized {
            Json::Null => verdict.details.insert(
                "unexplained".to_owned(),
                json!("generating the explanation failed, which does not affect the verdict"),
            ),
            serialized => verdict.details.insert(DETAIL.to_owned(), serialized),
        };
        elements::restore(verdict);
    }
}

impl Explanation {
    /// Returns the explanation stored in a verdict. It may have been read from a file, so one with inconsistent indices
    /// is rejected.
    pub fn from_verdict(verdict: &Verdict) -> Option<Self> {
        let explanation: Self =
            serde_json::from_value(verdict.details.get(DETAIL)?.clone()).ok()?;
        explanation.is_consistent().then_some(explanation)
    }

    fn is_consistent(&self) -> bool {
        let operations = self.operations.len();
        let is_in_range = |drawn: &DrawnOperation| {
            drawn.invoked_at < 2 * operations
                && drawn.completed_at.is_none_or(|at| {
                    drawn.invoked_at < at && at < 2 * operations && drawn.to.is_some()
                })
        };
        operations <= OPERATIONS_MAX
            && self.operations.iter().all(is_in_range)
            && self.place.iter().all(|placement| {
                placement.stuck < operations
                    && placement
                        .order
                        .iter()
                        .all(|step| step.operation < operations)
            })
    }
}
