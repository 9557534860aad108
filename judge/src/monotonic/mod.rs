//! Values that may only grow: a read that begins after another has ended must not give less.
//!
//! For counters, log positions, timestamps of an oracle and the like. Nil stands for a value that nobody
//! has set yet and is less than every number. In the default, real-time order counts: over all
//! processes; and where reads show several values at once, there must be one order of the reads in which
//! all values only grow. With [`per_process`](Monotonic::per_process) each process is only compared with
//! itself (the session guarantee "monotonic reads").

mod crossed;

use crate::findings::registers::{is_fully_observed, observed};
use crate::findings::{Case, Findings, Moment, examine, moments, who};
use crate::history::Operation;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Key, Op, ProcessId, Ret, Value};
use std::collections::HashMap;

/// Judges what was read from registers, alone or several at once, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct Monotonic {
    per_process: bool,
}

/// The greatest value that has been read, and by which operation.
type Peak<'a> = (&'a Value, usize);

impl Monotonic {
    pub fn new() -> Self {
        Self::default()
    }

    /// Compares each process with itself only.
    pub fn per_process(self) -> Self {
        Self { per_process: true }
    }
}

impl Checker for Monotonic {
    fn name(&self) -> &'static str {
        "monotonic"
    }

    /// What changes the values does not matter, only what is read.
    fn looks_at(&self, op: &Op, ret: Option<&Ret>) -> bool {
        is_fully_observed(op, ret) || matches!(op, Op::Add { .. })
    }

    fn compares_processes_in_time(&self) -> bool {
        !self.per_process
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |operations, meter| {
            let mut findings = Findings::of(&[
                ("went_back", "reads went back"),
                ("crossed", "circles of reads have no order"),
                ("not_a_number", "reads gave no number"),
            ]);
            let mut peaks: HashMap<(&Key, Option<ProcessId>), Peak<'_>> = HashMap::new();
            // The peaks of what an open read asks for, as they were when it was invoked.
            let mut before: HashMap<usize, Vec<Option<Peak<'_>>>> = HashMap::new();
            let mut reads = 0u64;
            for moment in moments(operations) {
                let (Moment::Invoked(i) | Moment::Done(i)) = moment;
                let operation = &operations[i];
                let seen = observed(operation);
                meter.work(1 + seen.len())?;
                let process = operation.invocation.process;
                let whose = |key| (key, self.per_process.then_some(process));
                if seen.is_empty() {
                    continue;
                }
                if let Moment::Invoked(_) = moment {
                    let known = seen.iter().map(|&(key, _)| peaks.get(&whose(key)).copied());
                    before.insert(i, known.collect());
                    continue;
                }
                let known = before.remove(&i).unwrap_or_default();
                for (&(key, value), known) in seen.iter().zip(known) {
                    reads += 1;
                    if matches!(value, Value::Text(_)) && !value.is_number() {
                        findings.add("not_a_number", || {
                            let text = format!("{} read key {key} as {value}", who(operation));
                            Case::new(text, [operation])
                        });
                        continue;
                    }
                    if let Some((peak, by)) =
                        known.filter(|(peak, _)| peak.cmp_numeric(value).is_gt())
                    {
                        findings.add_weighed("went_back", distance(peak, value), || {
                            went_back(key, (peak, &operations[by]), (value, operation))
                        });
                    }
                    let peak = peaks.entry(whose(key)).or_insert((value, i));
                    if value.cmp_numeric(peak.0).is_gt() {
                        *peak = (value, i);
                    }
                }
            }
            if findings.is_empty()
                && !self.per_process
                && let Some(case) = crossed::circle(operations, meter)?
            {
                findings.add("crossed", || case);
            }
            let verdict = findings.verdict(|| match reads {
                0 => Verdict::unknown("nothing was read"),
                _ => Verdict::valid(),
            });
            Ok(verdict.with("reads", reads))
        })
    }
}

/// How far a value fell. To nil is the deepest fall.
fn distance(peak: &Value, value: &Value) -> u128 {
    match (peak.as_integer(), value.as_integer()) {
        (Some(peak), Some(value)) => peak.abs_diff(value),
        _ => u128::MAX,
    }
}

fn went_back<'a>(
    key: &Key,
    (peak, earlier): (&Value, &'a Operation<'a>),
    (value, later): (&Value, &'a Operation<'a>),
) -> Case {
    let text = format!(
        "key {key} went back from {peak}, read by {}, to {value}, read by {} after that",
        who(earlier),
        who(later)
    );
    Case::new(text, [earlier, later])
}
