//! Draws the snapshot intervals of a round.

use super::set_unless_given;
use crate::spec::{Setting, TestSpec};
use nemesis::Stream;
use systems::{IntervalSetting, System, Unit};

/// Time between two snapshots, in tenths of a second. Rounds cycle through these values: short intervals reach the
/// crash points of a snapshot sooner, and long ones keep the next snapshot from repairing the damage.
const INTERVAL_TENTHS: [u64; 5] = [3, 8, 5, 12, 2];
/// Some stores never finish a snapshot or its transfer at intervals up to this. One that stalls is tried with the second.
const SHORT_AND_LONGER_TENTHS: (u64, u64) = (5, 12);
/// The interval of the rounds with rare snapshots, in which no snapshot repairs a damaged log. It outlasts any round.
const RARE_INTERVAL_TENTHS: u64 = 6_000;

/// Sets the store's main snapshot interval for the round with this index, and each other one in a third of the rounds.
pub(super) fn draw(
    spec: &mut TestSpec,
    system: &dyn System,
    index: usize,
    has_rare_snapshots: bool,
    stream: &mut Stream,
) {
    let tenths = if has_rare_snapshots {
        RARE_INTERVAL_TENTHS
    } else {
        INTERVAL_TENTHS[index % INTERVAL_TENTHS.len()]
    };
    let writes = writes_per_second(spec);
    for (position, interval) in system.intervals().iter().enumerate() {
        if position == 0 || stream.below(3) == 0 {
            set_unless_given(spec, interval.key, interval_value(interval, writes, tenths));
        }
    }
}

fn writes_per_second(spec: &TestSpec) -> u64 {
    // About half of the workload's operations write.
    spec.rate / 2 + spec.background.as_ref().map_or(0, |writes| writes.rate)
}

/// Returns the name of the snapshot interval and a longer value for it, if a round has drawn one of the shortest.
pub(in crate::explore) fn longer_interval(
    round: &TestSpec,
    interval: &IntervalSetting,
) -> Option<(String, Setting)> {
    let value = |tenths| interval_value(interval, writes_per_second(round), tenths);
    let (drawn, (short, longer)) = (
        &round.settings.get(interval.key)?.0,
        SHORT_AND_LONGER_TENTHS,
    );
    let is_short = (1..=short).any(|tenths| value(tenths) == *drawn) && value(longer) != *drawn;
    is_short.then(|| (interval.key.to_owned(), Setting(value(longer))))
}

/// Returns a value of the setting that triggers a snapshot after `tenths` tenths of a second.
fn interval_value(interval: &IntervalSetting, writes_per_second: u64, tenths: u64) -> String {
    /// Approximate size of one write's log entry, in bytes.
    const ENTRY_BYTES: u64 = 400;
    let entries = writes_per_second * tenths / 10;
    let target = match interval.unit {
        Unit::Entries => entries,
        Unit::Bytes => entries * ENTRY_BYTES,
        Unit::Mebibytes => (entries * ENTRY_BYTES) >> 20,
        Unit::Percent => tenths * 2,
        Unit::Milliseconds => tenths * 100,
        Unit::Seconds | Unit::SecondsWithUnit | Unit::SecondsAndChanges => tenths.div_ceil(10),
    };
    interval
        .unit
        .text(target.clamp(interval.from, interval.to.max(interval.from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_shortest_intervals_have_a_longer_one() {
        let (key, unit, to, never) = ("interval", Unit::Entries, 1_000_000, None);
        for (from, drawn, expected) in [
            (2, 15, Some("60")),
            (2, 40, None),
            (2, 30_000, None),
            (100, 100, None),
        ] {
            let mut round = TestSpec {
                rate: 100,
                ..TestSpec::default()
            };
            round.set(&format!("interval={drawn}")).unwrap();
            let longer = longer_interval(
                &round,
                &IntervalSetting {
                    key,
                    unit,
                    from,
                    to,
                    never,
                },
            );
            assert_eq!(
                longer.map(|(_, value)| value.0).as_deref(),
                expected,
                "{drawn}"
            );
        }
    }

    #[test]
    fn an_interval_is_low_but_within_the_range_of_its_setting() {
        let value = |unit, from| {
            let (key, to, never) = ("interval", 1_000_000, None);
            interval_value(
                &IntervalSetting {
                    key,
                    unit,
                    from,
                    to,
                    never,
                },
                200,
                3,
            )
        };
        assert_eq!(
            [value(Unit::Entries, 1), value(Unit::Entries, 100)],
            ["60", "100"]
        );
        assert_eq!(
            [value(Unit::SecondsWithUnit, 1), value(Unit::Bytes, 1)],
            ["1s", "24000"]
        );
    }
}
