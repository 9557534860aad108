//! Decides what a tuning varies and how much it measures. `variants` chooses the values, `planner` lays out the cells, `estimate`
//! says what they cost, and this module converts between intervals and writes.

mod estimate;
mod planner;
#[cfg(test)]
mod tests;
mod variants;

pub(crate) use estimate::Capacity;
pub(crate) use planner::{Layout, Planner};

use results::experiment::{Design, TunePlan};
use systems::{IntervalSetting, Unit};

/// Share of its interval to which a log is filled before the crash.
pub(super) const LOG_FILL: f64 = 0.97;
/// Maximum state of a run that only checks consistency. It loads its own.
pub(super) const MAX_CHECK_STATE_BYTES: u64 = 4 << 20;
/// Multiples of a crash trial's time: for the shortest load at the write rate, and for the longest cycle that is written at that rate.
pub(super) const PACED_SHARE: f64 = 0.12;
pub(super) const MAX_CYCLE_SHARE: f64 = 0.55;
/// The same for the cycles that are watched until the worst moment comes. A longer cycle is hurried, unless it follows a timer.
pub(super) const WATCHED_SHARE: f64 = 0.25;
/// Average number of cycles until the end of one is found by watching.
pub(super) const CYCLES_TO_ALIGN: f64 = 2.5;
/// The load stays below this share of the store's throughput, so that all variants can sustain it.
const HEADROOM: f64 = 0.8;
/// Approximate log overhead of a write, in bytes.
const ENTRY_BYTES: u64 = 64;

/// The speed of a store, as measured by the pilot.
#[derive(Clone, Copy)]
pub struct Speed {
    pub deploy_s: f64,
    /// Maximum number of writes per second.
    pub most_per_s: f64,
}

impl Speed {
    /// Returns the speed that is assumed without a pilot.
    pub(crate) fn assumed(plan: &TunePlan) -> Self {
        Self {
            deploy_s: 3.0,
            most_per_s: 2.0 * plan.requested_writes_per_s,
        }
    }
}

/// Returns the number of writes in one unit of an interval. A percentage refers to `checkpoint_bytes`.
pub(super) fn writes_per_unit(
    unit: Unit,
    plan: &TunePlan,
    design: &Design,
    checkpoint_bytes: u64,
) -> f64 {
    let write_bytes = plan.write_bytes;
    match unit {
        Unit::Bytes => writes_in(1, write_bytes),
        Unit::Percent => writes_in(checkpoint_bytes.max(write_bytes), write_bytes) / 100.0,
        Unit::Entries => 1.0,
        _ => design.writes_per_s,
    }
}

pub(crate) fn is_time(unit: Unit) -> bool {
    !matches!(unit, Unit::Entries | Unit::Bytes | Unit::Percent)
}

/// Returns the approximate number of writes in a log of `log_bytes`.
pub(super) fn writes_in(log_bytes: u64, write_bytes: u64) -> f64 {
    log_bytes as f64 / (write_bytes + ENTRY_BYTES) as f64
}

/// Returns the log length, in writes, at which a variant with this interval and state is killed.
pub(super) fn target_log(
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

/// Parses the value of an interval. Returns `None` if it disables checkpoints.
pub(super) fn number_of(setting: &IntervalSetting, value: &str) -> Option<u64> {
    let word = value
        .split_whitespace()
        .next()
        .filter(|_| setting.never != Some(value))?;
    let with_unit = || match setting.unit {
        Unit::Bytes => text::units::size(word),
        _ => Some(text::units::duration(word)?.as_secs().max(1)),
    };
    word.parse()
        .ok()
        .or_else(with_unit)
        .filter(|number| *number > 0)
}
