//! Shared infrastructure for checkers that scan the operations once instead of searching.
//!
//! [`examine`] runs such a checker within its budget, and [`Findings`] collects the violations and turns them into a
//! [`Verdict`]. `real_time` provides the real-time order of events, `registers` extracts an operation's reads and
//! writes, and `precedence` detects cycles in ordering constraints.

mod precedence;
mod real_time;
pub(crate) mod registers;

pub(crate) use precedence::Precedence;
pub(crate) use real_time::{Moment, completions, moments};

use crate::History;
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::verdict::{Budget, Verdict};
use crate::violation::Violation;
use serde_json::Value as Json;

/// A generous estimate of the bytes that a checker allocates per operation: the paired events plus one or two map
/// entries.
const BYTES_PER_OPERATION: usize = 256;

/// Violations grouped by kind. Only the count and the worst example of each kind are kept.
#[derive(Debug)]
pub(crate) struct Findings {
    kinds: Vec<Violations>,
}

#[derive(Debug)]
struct Violations {
    detail_key: &'static str,
    plural: &'static str,
    count: u64,
    worst: Option<(u128, Case)>,
}

/// One violation, and the invocation indices of the operations that it mentions.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub violation: Violation,
    pub operations: Vec<u64>,
}

impl Findings {
    /// Declares the kinds of violation, most severe first. Each has the key of its count in the verdict's details, and
    /// the phrase that follows the count when there are several.
    pub fn new(kinds: &[(&'static str, &'static str)]) -> Self {
        let kinds = kinds.iter().map(|&(detail_key, plural)| Violations {
            detail_key,
            plural,
            count: 0,
            worst: None,
        });
        Self {
            kinds: kinds.collect(),
        }
    }

    /// Records a violation. The first one of each kind is reported.
    pub fn add(&mut self, detail_key: &'static str, case: impl FnOnce() -> Case) {
        self.add_weighted(detail_key, 0, case);
    }

    /// Records a violation. The first one with the greatest weight is reported for each kind.
    pub fn add_weighted(
        &mut self,
        detail_key: &'static str,
        weight: u128,
        case: impl FnOnce() -> Case,
    ) {
        let kind = self
            .kinds
            .iter_mut()
            .find(|kind| kind.detail_key == detail_key)
            .expect("the checker declared this kind of violation");
        kind.count += 1;
        if kind.worst.as_ref().is_none_or(|(worst, _)| weight > *worst) {
            kind.worst = Some((weight, case()));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.kinds.iter().all(|kind| kind.count == 0)
    }

    /// Returns an invalid verdict for the most severe kind found, or `otherwise()` if there are no violations. The
    /// verdict includes the count of every kind.
    pub fn verdict(self, otherwise: impl FnOnce() -> Verdict) -> Verdict {
        let violations = Vec::from_iter(self.kinds.iter().filter_map(Violations::summary));
        let worst = self.kinds.iter().find_map(|kind| kind.worst.as_ref());
        let mut verdict = match (violations.first(), worst) {
            (Some(violation), Some((_, case))) => violation
                .verdict()
                .with_operations(sorted(&case.operations))
                .with(
                    "violations",
                    Vec::from_iter(violations.iter().map(Violation::to_string)),
                ),
            _ => otherwise(),
        };
        for kind in &self.kinds {
            verdict = verdict.with(kind.detail_key, kind.count);
        }
        verdict
    }
}

impl Violations {
    /// Returns the worst violation, with the count if there are several.
    fn summary(&self) -> Option<Violation> {
        let mut violation = self.worst.as_ref()?.1.violation.clone();
        if self.count > 1 {
            violation.description += &format!(" ({} {})", self.count, self.plural);
        }
        Some(violation)
    }
}

impl Case {
    pub fn new<'a>(
        violation: Violation,
        operations: impl IntoIterator<Item = &'a Operation<'a>>,
    ) -> Self {
        Self {
            violation,
            operations: operations
                .into_iter()
                .map(|operation| operation.invocation.index)
                .collect(),
        }
    }
}

/// Runs a checker. The verdict is `unknown` if the history is malformed or the budget is exhausted.
pub(crate) fn examine(
    history: &History,
    budget: Budget,
    check: impl FnOnce(&[Operation<'_>], &mut Meter) -> Result<Verdict, Exhausted>,
) -> Verdict {
    let mut meter = Meter::new(budget);
    let verdict = match history.operations() {
        Ok(operations) => meter
            .stage("scanning the operations")
            .and_then(|()| meter.reserve::<[u8; BYTES_PER_OPERATION]>(operations.len()))
            .and_then(|()| check(&operations, &mut meter))
            .unwrap_or_else(|exhausted| exhausted.verdict()),
        Err(error) => Verdict::malformed(error),
    };
    verdict.with("check_ms", meter.elapsed().as_millis() as u64)
}

/// Identifies an operation by its invocation: `process 3 at 12.0 ms (index 7)`.
pub(crate) fn who(operation: &Operation<'_>) -> String {
    let event = operation.invocation;
    format!(
        "process {} at {:.1} ms (index {})",
        event.process,
        ms(event.time),
        event.index
    )
}

/// Converts nanoseconds to milliseconds.
pub(crate) fn ms(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e6
}

/// Sorts `latencies_ms` and returns its minimum, p50, p95, p99 and maximum as a JSON object.
pub(crate) fn quantiles(latencies_ms: &mut [f64]) -> Json {
    latencies_ms.sort_by(f64::total_cmp);
    let Some(last) = latencies_ms.len().checked_sub(1) else {
        return Json::Null;
    };
    let at =
        |quantile: f64| latencies_ms[((latencies_ms.len() as f64 * quantile) as usize).min(last)];
    serde_json::json!({
        "min": at(0.0), "p50": at(0.5), "p95": at(0.95), "p99": at(0.99), "max": latencies_ms[last],
    })
}

fn sorted(indices: &[u64]) -> Vec<u64> {
    let mut indices = indices.to_vec();
    indices.sort_unstable();
    indices.dedup();
    indices
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Validity;
    use crate::violation::Anomaly;
    use serde_json::json;

    fn case(text: &str, operations: &[u64]) -> Case {
        Case {
            violation: Anomaly::LostWrite.seen(text.to_owned()),
            operations: operations.to_vec(),
        }
    }

    #[test]
    fn the_worst_kind_and_its_worst_case_are_the_reason() {
        let mut findings = Findings::new(&[("lost", "are lost"), ("late", "are late")]);
        assert!(findings.is_empty());
        findings.add("late", || case("1 is late", &[9]));
        findings.add_weighted("lost", 2, || case("2 is lost", &[5, 3, 5]));
        findings.add_weighted("lost", 1, || case("3 is lost", &[1]));
        let verdict = findings.verdict(Verdict::valid);
        assert_eq!(verdict.valid, Validity::Invalid);
        assert_eq!(verdict.reason, "lost write: 2 is lost (2 are lost)");
        assert_eq!(verdict.witness.operations, [3, 5]);
        assert_eq!(
            verdict.details()["violations"],
            json!([
                "lost write: 2 is lost (2 are lost)",
                "lost write: 1 is late"
            ])
        );
        assert_eq!(verdict.details()["lost"], json!(2));
        assert_eq!(verdict.details()["late"], json!(1));
    }

    #[test]
    fn a_timeout_is_reported_in_the_reason() {
        let budget = Budget {
            time: std::time::Duration::ZERO,
            ..Budget::default()
        };
        let verdict = examine(&History::default(), budget, |_, _| Ok(Verdict::valid()));
        assert_eq!(verdict.valid, Validity::Unknown);
        assert_eq!(
            verdict.reason,
            "time ran out after 0.0 s while scanning the operations"
        );
    }

    #[test]
    fn quantiles_are_those_of_the_sorted_values() {
        let mut latencies: Vec<f64> = (0..100).rev().map(f64::from).collect();
        assert_eq!(
            quantiles(&mut latencies),
            json!({"min": 0.0, "p50": 50.0, "p95": 95.0, "p99": 99.0, "max": 99.0})
        );
        assert_eq!(quantiles(&mut []), Json::Null);
    }
}
