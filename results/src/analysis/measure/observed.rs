//! How long each step of a recovery took, as far as it was seen: what had not come when the next fault did, or the end of
//! the run, took longer than it was looked for.
//!
//! Everything here follows from what `results.json` keeps of a fault, so results of earlier versions, whose distributions
//! left out what was cut off, are summed up anew when they are read.

use super::faults::FaultSummary;
use super::rto::Rto;
use crate::analysis::statistics::censored::Reading;
use crate::records::recorded::{Marks, Method};
use std::collections::BTreeSet;

/// What a distribution over faults is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryStep {
    FirstSuccess,
    FirstSuccessKept,
    FirstSuccessNew,
    FirstWrite,
    Detect,
    Elect,
    Steady,
    Rejoin,
}

/// What of a run limits how long its recoveries could be seen.
pub(crate) struct Observed<'a> {
    pub faults: &'a [FaultSummary],
    pub marks: &'a Marks,
    pub method: &'a Method,
    /// Nodes whose servers told their status at least once.
    pub told: BTreeSet<&'a str>,
}

impl Observed<'_> {
    /// `None`: the fault has no such step, or nobody looked.
    pub fn reading(&self, fault: &FaultSummary, step: RecoveryStep) -> Option<Reading> {
        let rto = fault.rto.as_ref()?;
        if step != RecoveryStep::Rejoin && !rto.due {
            return None;
        }
        let came = |ms, longer: Option<f64>| Reading::of(ms, longer.map(|ms| ms.max(0.0)));
        let served = |ms, name| came(ms, rto.cut_off(name).then_some(rto.window_ms));
        match step {
            RecoveryStep::FirstSuccess => served(rto.first_success_ms, "first_success"),
            RecoveryStep::FirstSuccessKept => {
                served(rto.first_success_kept_ms, "first_success_kept")
            }
            RecoveryStep::FirstSuccessNew => served(rto.first_success_new_ms, "first_success_new"),
            RecoveryStep::FirstWrite => served(rto.first_write_ms, "first_write"),
            RecoveryStep::Detect => came(rto.detect_ms, self.unnoticed(fault, rto)),
            RecoveryStep::Elect => came(rto.elect_ms, without_leader(rto)),
            RecoveryStep::Steady => came(rto.steady_ms, self.unsteady(fault, rto)),
            RecoveryStep::Rejoin if rto.rejoin_reason.as_deref() == Some(super::rejoin::UNTOLD) => {
                None
            }
            RecoveryStep::Rejoin => came(rto.rejoin_ms, self.away(fault)),
        }
    }

    /// Nobody notices a fault that is over: so long nobody had.
    fn unnoticed(&self, fault: &FaultSummary, rto: &Rto) -> Option<f64> {
        let lasted = fault.heal_ms.zip(fault.effective_ms);
        let lasted = lasted.map_or(rto.window_ms, |(heal, effective)| heal - effective);
        // Servers that never say who leads don't say that they miss a leader either.
        let led = self.faults.iter().any(|fault| fault.leader.is_some());
        (led && !self.told.is_empty()).then_some(lasted.min(rto.window_ms))
    }

    /// The last stretch that was looked at began so long after the fault: a later one did not end before the window did.
    fn unsteady(&self, fault: &FaultSummary, rto: &Rto) -> Option<f64> {
        rto.baseline?;
        let load = super::ms(self.marks.load_end) - fault.effective_ms?;
        let last = load.min(rto.window_ms) - super::ms(self.method.hold);
        // It begins no earlier than service.
        let served = self.reading(fault, RecoveryStep::FirstSuccess);
        Some(served.map_or(last, |served| last.max(served.known())))
    }

    /// From the beginning of the heal until the next fault on one of the nodes, or the end.
    fn away(&self, fault: &FaultSummary) -> Option<f64> {
        let heal = fault.heal_ms?;
        let from = fault.effective_ms?;
        let hit = |other: &FaultSummary, node: &String| {
            other.id != fault.id && other.targets.contains(node)
        };
        let told = |node: &&String| self.told.contains(node.as_str());
        let until = fault.targets.iter().filter(told).map(|node| {
            let others = self.faults.iter().filter(|other| hit(other, node));
            let later = others.filter_map(|other| other.effective_ms.filter(|at| *at > from));
            later.fold(super::ms(self.marks.end), f64::min)
        });
        // Which of them it was that had not caught up is not kept.
        let least = until.reduce(f64::min)?;
        Some(least - heal)
    }
}

/// Where service came back without another leader, none was due.
fn without_leader(rto: &Rto) -> Option<f64> {
    let detected = rto.detect_ms?;
    rto.is_open().then_some(rto.window_ms - detected)
}
