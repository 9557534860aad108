//! The duration of each step of a recovery, with censoring: if a step had not completed by the next fault or the end of
//! the run, only a lower bound is known.
//!
//! Everything here derives from what `results.json` stores about each fault. Results of older versions, whose
//! distributions omitted censored values, can therefore be aggregated again when they are read.

use super::faults::FaultSummary;
use super::rto::Rto;
use crate::analysis::statistics::censored::Reading;
use crate::records::recorded::{Marks, Method};
use std::collections::BTreeSet;

/// A step of a recovery whose duration is aggregated over faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryStep {
    FirstSuccess,
    FirstSuccessPersistent,
    FirstSuccessNew,
    FirstWrite,
    Detect,
    Elect,
    Steady,
    Rejoin,
}

/// The facts about a run that limit how long its recoveries could be observed.
pub(crate) struct Observed<'a> {
    pub faults: &'a [FaultSummary],
    pub marks: &'a Marks,
    pub method: &'a Method,
    /// Nodes whose servers reported their status at least once.
    pub reporting: BTreeSet<&'a str>,
}

impl Observed<'_> {
    /// Returns the duration of a step, or `None` if it does not apply to the fault or could not be observed.
    pub fn reading(&self, fault: &FaultSummary, step: RecoveryStep) -> Option<Reading> {
        let rto = fault.rto.as_ref()?;
        if step != RecoveryStep::Rejoin && !rto.due {
            return None;
        }
        let exact_or_bound = |ms, lower_bound: Option<f64>| {
            Reading::from_parts(ms, lower_bound.map(|ms| ms.max(0.0)))
        };
        let first_success =
            |ms, name| exact_or_bound(ms, rto.is_censored(name).then_some(rto.window_ms));
        match step {
            RecoveryStep::FirstSuccess => first_success(rto.first_success_ms, "first_success"),
            RecoveryStep::FirstSuccessPersistent => {
                first_success(rto.first_success_kept_ms, "first_success_kept")
            }
            RecoveryStep::FirstSuccessNew => {
                first_success(rto.first_success_new_ms, "first_success_new")
            }
            RecoveryStep::FirstWrite => first_success(rto.first_write_ms, "first_write"),
            RecoveryStep::Detect => exact_or_bound(rto.detect_ms, self.detect_bound(fault, rto)),
            RecoveryStep::Elect => exact_or_bound(rto.elect_ms, elect_bound(rto)),
            RecoveryStep::Steady => exact_or_bound(rto.steady_ms, self.steady_bound(fault, rto)),
            RecoveryStep::Rejoin
                if rto.rejoin_reason.as_deref() == Some(super::rejoin::NO_PROGRESS_REPORTED) =>
            {
                None
            }
            RecoveryStep::Rejoin => exact_or_bound(rto.rejoin_ms, self.rejoin_bound(fault)),
        }
    }

    /// Returns a lower bound on the detection time. A fault can only be detected while it is in force.
    fn detect_bound(&self, fault: &FaultSummary, rto: &Rto) -> Option<f64> {
        let active_ms = fault.heal_ms.zip(fault.effective_ms);
        let active_ms = active_ms.map_or(rto.window_ms, |(heal, effective)| heal - effective);
        // Servers that never report a leader cannot report its absence either.
        let reports_leader = self.faults.iter().any(|fault| fault.leader.is_some());
        (reports_leader && !self.reporting.is_empty()).then_some(active_ms.min(rto.window_ms))
    }

    /// Returns a lower bound on the time to steady state: the start of the last window that could be observed
    /// completely.
    fn steady_bound(&self, fault: &FaultSummary, rto: &Rto) -> Option<f64> {
        rto.baseline?;
        let load = super::ms(self.marks.load_end) - fault.effective_ms?;
        let last = load.min(rto.window_ms) - super::ms(self.method.hold);
        // Steady state cannot start before service is restored.
        let first_success = self.reading(fault, RecoveryStep::FirstSuccess);
        Some(first_success.map_or(last, |first_success| last.max(first_success.known())))
    }

    /// Returns a lower bound on the time to catch up: from the start of the heal until the next fault on a target, or
    /// the end of the run.
    fn rejoin_bound(&self, fault: &FaultSummary) -> Option<f64> {
        let heal = fault.heal_ms?;
        let from = fault.effective_ms?;
        let targets_node = |other: &FaultSummary, node: &String| {
            other.id != fault.id && other.targets.contains(node)
        };
        let reporting = |node: &&String| self.reporting.contains(node.as_str());
        let until = fault.targets.iter().filter(reporting).map(|node| {
            let others = self.faults.iter().filter(|other| targets_node(other, node));
            let later = others.filter_map(|other| other.effective_ms.filter(|at| *at > from));
            later.fold(super::ms(self.marks.end), f64::min)
        });
        // The results do not record which target was behind, so take the earliest limit.
        let earliest = until.reduce(f64::min)?;
        Some(earliest - heal)
    }
}

/// Returns a lower bound on the election time. If service resumed without a new leader, no election was needed.
fn elect_bound(rto: &Rto) -> Option<f64> {
    let detected = rto.detect_ms?;
    rto.is_open().then_some(rto.window_ms - detected)
}
