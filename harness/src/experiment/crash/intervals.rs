//! Converts between the intervals of a store and numbers of writes, and says how much of one a crash trial writes.

use results::experiment::{Design, TunePlan};
use systems::Unit;

/// Share of its interval to which a log is filled before the crash.
pub(crate) const LOG_FILL: f64 = 0.97;
/// Multiples of a crash trial's time: for the shortest load at the write rate, and for the longest cycle that is written at that rate.
pub(crate) const PACED_SHARE: f64 = 0.12;
pub(crate) const MAX_CYCLE_SHARE: f64 = 0.55;
/// Approximate log overhead of a write, in bytes.
pub(crate) const ENTRY_BYTES: u64 = 64;

/// Returns the number of writes in one unit of an interval. A percentage refers to `checkpoint_bytes`.
pub(crate) fn writes_per_unit(
    unit: Unit,
    plan: &TunePlan,
    design: &Design,
    checkpoint_bytes: u64,
) -> f64 {
    let write_bytes = plan.write_bytes;
    match unit {
        Unit::Bytes => writes_in(1, write_bytes),
        Unit::Mebibytes => writes_in(1 << 20, write_bytes),
        Unit::Percent => writes_in(checkpoint_bytes.max(write_bytes), write_bytes) / 100.0,
        Unit::Entries => 1.0,
        Unit::Milliseconds => design.writes_per_s / 1e3,
        Unit::Seconds | Unit::SecondsWithUnit | Unit::SecondsAndChanges => design.writes_per_s,
    }
}

pub(crate) fn is_time(unit: Unit) -> bool {
    !unit.is_size() && !matches!(unit, Unit::Entries | Unit::Percent)
}

/// Returns the approximate number of writes in a log of `log_bytes`.
pub(crate) fn writes_in(log_bytes: u64, write_bytes: u64) -> f64 {
    log_bytes as f64 / (write_bytes + ENTRY_BYTES) as f64
}

/// Returns the log length, in writes, at which a variant with this interval and state is killed.
pub(crate) fn target_log(
    design: &Design,
    unit: Unit,
    interval: Option<f64>,
    state_bytes: u64,
) -> f64 {
    let mut max = design.writes as f64;
    if unit == Unit::Percent && state_bytes < design.prefill_bytes {
        max *= state_bytes as f64 / design.prefill_bytes as f64;
    }
    interval.map_or(max, |writes| max.min(LOG_FILL * writes))
}
