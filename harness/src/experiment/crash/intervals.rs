//! Converts between the intervals of a store and numbers of writes, and says how much of one a crash trial writes.

use crate::run::replication::ENTRY_BYTES;
use results::experiment::{Design, TunePlan};
use std::collections::BTreeMap;
use systems::{IntervalSetting, Unit};

/// Share of its interval to which a log is filled before the crash.
pub(crate) const LOG_FILL: f64 = 0.97;
/// Multiples of a crash trial's time: for the shortest load at the write rate, and for the longest cycle that is written at that rate.
pub(crate) const PACED_SHARE: f64 = 0.12;
pub(crate) const MAX_CYCLE_SHARE: f64 = 0.55;
/// A write may add several times its size to a log, so a limit in bytes is reached sooner than it seems. Another trigger comes first
/// only if it leads by this factor.
const MIN_LEAD_OVER_SIZE: f64 = 4.0;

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

/// Returns the interval that these settings give `setting`, in writes, or `None` if they disable it.
pub(crate) fn interval_writes(
    setting: IntervalSetting,
    settings: &BTreeMap<String, String>,
    (plan, design): (&TunePlan, &Design),
    checkpoint_bytes: u64,
) -> Option<f64> {
    let number = setting.number(settings.get(setting.key)?, design.writes_per_s)?;
    Some(number as f64 * writes_per_unit(setting.unit, plan, design, checkpoint_bytes))
}

/// Returns the interval that starts the checkpoints at the write rate: `own`, or one of the `others` that start them too.
pub(crate) fn first_trigger(
    own: IntervalSetting,
    others: &[IntervalSetting],
    settings: &BTreeMap<String, String>,
    (plan, design): (&TunePlan, &Design),
) -> IntervalSetting {
    let due = |setting: &IntervalSetting| {
        let writes = interval_writes(*setting, settings, (plan, design), design.prefill_bytes);
        let is_uncertain = setting.key == own.key && own.unit.is_size();
        writes.map_or(f64::INFINITY, |writes| {
            writes
                / if is_uncertain {
                    MIN_LEAD_OVER_SIZE
                } else {
                    1.0
                }
        })
    };
    let all = std::iter::once(own).chain(others.iter().copied());
    all.min_by(|a, b| due(a).total_cmp(&due(b))).unwrap_or(own)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_starts_the_checkpoints_if_the_write_rate_is_far_from_filling_the_log() {
        let setting = |key, unit| IntervalSetting {
            key,
            unit,
            from: 1,
            to: u64::MAX,
            never: None,
        };
        let (size, timer) = (
            setting("size", Unit::Bytes),
            setting("timer", Unit::Seconds),
        );
        let plan = TunePlan {
            write_bytes: 1_024,
            ..TunePlan::default()
        };
        let settings = [("size", "1GiB"), ("timer", "300")];
        let settings = BTreeMap::from(settings.map(|(key, value)| (key.into(), value.into())));
        for (own, other, writes_per_s, expected) in [
            (size, timer, 20.0, timer),
            (size, timer, 2_000.0, size),
            (timer, size, 2_000.0, timer),
            (timer, size, 5_000.0, size),
        ] {
            let design = Design {
                writes_per_s,
                ..Design::default()
            };
            let first = first_trigger(own, &[other], &settings, (&plan, &design));
            assert_eq!(first, expected, "{} at {writes_per_s}/s", own.key);
        }
    }
}
