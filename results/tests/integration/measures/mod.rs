//! Tests the metrics against a synthetic run whose recovery times are known by construction.

mod catch_up;
mod gates;
mod recovery;
mod totals;

use crate::specimen;
use crate::specimen::MS;
use checker::history::faults::{FaultRecord, RUN_STOPPED, Step};
use checker::{Validity, Verdict};
use results::measure::{FaultSummary, Gate, MilestoneKind, Results, Rto};
use results::{Recorded, measure};
use std::sync::OnceLock;

/// Returns the results of the unmodified run, which are computed once for all tests.
fn clean() -> &'static Results {
    static CLEAN: OnceLock<Results> = OnceLock::new();
    CLEAN.get_or_init(|| measure(&specimen::recorded()))
}

fn fault(results: &Results, id: u32) -> &FaultSummary {
    results.faults.iter().find(|fault| fault.id == id).unwrap()
}

fn rto(results: &Results, id: u32) -> &Rto {
    fault(results, id).rto.as_ref().unwrap()
}

/// Asserts that a value was measured and is within `tolerance` of the expected one.
fn assert_near(found: Option<f64>, expected: f64, tolerance: f64) {
    let found = found.unwrap_or_else(|| panic!("nothing measured, {expected} expected"));
    assert!(
        (found - expected).abs() <= tolerance,
        "{found} measured, {expected} ± {tolerance} expected"
    );
}

/// Returns the run with an extra fault that takes effect 800 ms into the first fault's outage of 1,200 ms.
fn with_an_early_fault() -> Recorded {
    let mut recorded = specimen::recorded();
    let mut early: Vec<FaultRecord> = recorded
        .faults
        .iter()
        .filter(|record| record.fault == 2)
        .cloned()
        .collect();
    for (record, time) in early.iter_mut().zip([10_790, 10_800, 10_850, 10_900]) {
        record.fault = 6;
        record.time = time * MS;
    }
    // Heal the first fault before that, so that the two do not overlap.
    recorded.faults[2].time = 10_700 * MS;
    recorded.faults[3].time = 10_750 * MS;
    recorded.faults.splice(4..4, early);
    recorded
}
