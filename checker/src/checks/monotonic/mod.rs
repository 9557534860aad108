//! Checks that values never decrease: a read that begins after another has completed must not return a smaller value.
//!
//! This applies to counters, log positions, timestamp oracles and similar values. Nil represents an unset value and is
//! smaller than every number. By default, reads are compared in real-time order across all processes, and multi-key
//! reads must have a single order in which all values are monotonic. With [`per_process`](Monotonic::per_process), only
//! reads of the same process are compared, which is the session guarantee "monotonic reads".

mod crossed;

use crate::explain::claims;
use crate::findings::registers::{is_fully_observed, observed};
use crate::findings::{Case, Findings, Moment, examine, moments, who};
use crate::history::Operation;
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::{Budget, Checker, Verdict};
use crate::violation::Anomaly;
use crate::{History, Key, Op, ProcessId, Ret, Value};
use std::collections::HashMap;

pub(super) static DEFINITION: Definition = Definition {
    name: "monotonic",
    help: "read of numbers that must never decrease; `monotonic=process` checks each process separately",
    property: "No read of an increasing counter goes backwards.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: Some(claims::non_monotonic_reads),
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(Monotonic::new())),
        Some("process") => Some(Box::new(Monotonic::new().per_process())),
        Some(_) => None,
    }),
};

/// Checks that single-key and multi-key register reads are monotonic, in O(n log n) time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Monotonic {
    per_process: bool,
}

/// The greatest value read so far, and the index of the operation that read it.
type Peak<'a> = (&'a Value, usize);

impl Monotonic {
    pub fn new() -> Self {
        Self::default()
    }

    /// Compares only reads of the same process.
    pub fn per_process(self) -> Self {
        Self { per_process: true }
    }
}

impl Checker for Monotonic {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    /// Only reads are examined. Operations that update the values are accepted and ignored.
    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        is_fully_observed(op, ret) || matches!(op, Op::Add { .. })
    }

    fn compares_processes_in_time(&self) -> bool {
        !self.per_process
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let mut findings = Findings::new(&[
                ("went_back", "reads returned a decreased value"),
                ("crossed", "cycles of reads cannot be ordered"),
                ("not_a_number", "reads returned a non-numeric value"),
            ]);
            let mut peaks: HashMap<(&Key, Option<ProcessId>), Peak<'_>> = HashMap::new();
            // For each pending read, the peaks of its keys at the time of its invocation.
            let mut before: HashMap<usize, Vec<Option<Peak<'_>>>> = HashMap::new();
            let mut reads = 0u64;
            for moment in moments(operations) {
                let (Moment::Invoked(i) | Moment::Done(i)) = moment;
                let operation = &operations[i];
                let seen = observed(operation);
                meter.work(1 + seen.len())?;
                let process = operation.invocation.process;
                let peak_key = |key| (key, self.per_process.then_some(process));
                if seen.is_empty() {
                    continue;
                }
                if let Moment::Invoked(_) = moment {
                    let known = seen
                        .iter()
                        .map(|&(key, _)| peaks.get(&peak_key(key)).copied());
                    before.insert(i, known.collect());
                    continue;
                }
                let known = before.remove(&i).unwrap_or_default();
                for (&(key, value), known) in seen.iter().zip(known) {
                    reads += 1;
                    if matches!(value, Value::Text(_)) && !value.is_number() {
                        findings.add("not_a_number", || {
                            let violation = Anomaly::NotANumber
                                .seen(format!("{} read key {key} as {value}", who(operation)));
                            Case::new(violation, [operation])
                        });
                        continue;
                    }
                    if let Some((peak, by)) =
                        known.filter(|(peak, _)| peak.cmp_numeric(value).is_gt())
                    {
                        findings.add_weighted("went_back", distance(peak, value), || {
                            describe_decrease(key, (peak, &operations[by]), (value, operation))
                        });
                    }
                    let peak = peaks.entry(peak_key(key)).or_insert((value, i));
                    if value.cmp_numeric(peak.0).is_gt() {
                        *peak = (value, i);
                    }
                }
            }
            if findings.is_empty()
                && !self.per_process
                && let Some(case) = crossed::find_cycle(operations, meter)?
            {
                findings.add("crossed", || case);
            }
            let verdict = findings.verdict(|| match reads {
                0 => Verdict::too_little_data("nothing was read"),
                _ => Verdict::valid(),
            });
            Ok(verdict.with("reads", reads))
        })
    }
}

/// Returns how far a value decreased. A decrease to nil counts as the largest possible.
fn distance(peak: &Value, value: &Value) -> u128 {
    match (peak.as_integer(), value.as_integer()) {
        (Some(peak), Some(value)) => peak.abs_diff(value),
        _ => u128::MAX,
    }
}

fn describe_decrease<'a>(
    key: &Key,
    (peak, earlier): (&Value, &'a Operation<'a>),
    (value, later): (&Value, &'a Operation<'a>),
) -> Case {
    let violation = Anomaly::NonMonotonicRead.seen(format!(
        "key {key} went back from {peak}, read by {}, to {value}, read by {} after that",
        who(earlier),
        who(later)
    ));
    Case::new(violation, [earlier, later])
}
