//! Reads and writes the values of a setting that controls the interval between checkpoints.

use crate::{Interval, Unit};
use itertools::Itertools;
use text::units;

/// A setting that controls the interval between checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntervalSetting {
    pub key: &'static str,
    pub unit: Unit,
    /// `from` and `to` are the minimum and maximum values that enable checkpoints.
    pub from: u64,
    pub to: u64,
    /// The value that disables checkpoints.
    pub never: Option<&'static str>,
}

impl IntervalSetting {
    /// Returns the interval of a value in the setting's unit, or `None` if it disables checkpoints. The write rate decides
    /// which of several save points is reached first.
    pub fn number(&self, value: &str, writes_per_s: f64) -> Option<u64> {
        if self.never == Some(value) {
            return None;
        }
        self.parse(value, writes_per_s).filter(|number| *number > 0)
    }

    /// Returns the shortest interval that a value can give. A percentage has none, because it depends on the state's size.
    pub fn interval(&self, value: &str) -> Option<Interval> {
        if self.unit == Unit::Percent {
            return None;
        }
        if self.never == Some(value) {
            return Some(Interval::Never);
        }
        // A fraction of a second would be rounded.
        if self.unit == Unit::SecondsWithUnit
            && let Some(time) = units::duration(value)
        {
            return Some(Interval::Seconds(time.as_secs_f64()));
        }
        Some(self.unit.interval(self.parse(value, f64::INFINITY)?))
    }

    /// Rejects a number whose unit is unknown or ambiguous. A word such as `off` is a store's way to disable checkpoints.
    pub fn check(&self, value: &str) -> Result<(), String> {
        let is_number = value.starts_with(|first: char| first.is_ascii_digit());
        if !is_number || self.parse(value, f64::INFINITY).is_some() {
            return Ok(());
        }
        let key = self.key;
        let expected = match self.unit {
            Unit::Entries | Unit::Percent => "a whole number".to_owned(),
            Unit::Bytes | Unit::Mebibytes => format!(
                "a size such as 64MiB. If the store needs a unit of its own, give the setting a `from`, and write the unit \
                 where the value is used, as in `{{set.{key}|mib}}mb`"
            ),
            Unit::SecondsAndChanges => "pairs of seconds and changes, such as `60 1`".to_owned(),
            Unit::Milliseconds | Unit::Seconds | Unit::SecondsWithUnit => {
                "a duration such as 30s".to_owned()
            }
        };
        Err(format!(
            "`{key}`: cannot read {value:?} as an interval; expected {expected}"
        ))
    }

    fn parse(&self, value: &str, writes_per_s: f64) -> Option<u64> {
        match self.unit {
            Unit::Entries | Unit::Percent => units::count(value),
            Unit::Bytes => units::Unit::Bytes.count(value).ok(),
            Unit::Mebibytes => units::Unit::Mebibytes.count(value).ok(),
            Unit::Milliseconds => units::Unit::Milliseconds.count(value).ok(),
            Unit::Seconds | Unit::SecondsWithUnit => {
                let with_unit = || Some(units::duration(value)?.as_secs_f64().ceil() as u64);
                value.parse().ok().or_else(with_unit)
            }
            Unit::SecondsAndChanges => first_save_point(value, writes_per_s),
        }
    }
}

/// Returns the seconds after which the first of Redis's save points is reached. Each needs both its time and its changes.
fn first_save_point(value: &str, writes_per_s: f64) -> Option<u64> {
    let words = value
        .split_whitespace()
        .map(|word| word.parse::<u64>().ok());
    let numbers: Vec<u64> = words.collect::<Option<_>>()?;
    if !numbers.len().is_multiple_of(2) {
        return None;
    }
    let points = numbers.into_iter().tuples();
    points
        .map(|(seconds, changes)| seconds.max((changes as f64 / writes_per_s).ceil() as u64))
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setting(unit: Unit) -> IntervalSetting {
        IntervalSetting {
            key: "every",
            unit,
            from: 1,
            to: u64::MAX,
            never: None,
        }
    }

    #[test]
    fn the_save_point_that_is_reached_first_is_the_interval() {
        for (value, writes_per_s, expected) in [
            ("900 1 300 10 60 10000", 200.0, 60),
            ("60 10000 300 100 3600 1", 10.0, 300),
            ("3600 1 300 100 60 10000", 10.0, 300),
            ("3600 1 300 100 60 10000", 100.0, 100),
            ("900 1 3 100", 200.0, 3),
        ] {
            let number = setting(Unit::SecondsAndChanges).number(value, writes_per_s);
            assert_eq!(number, Some(expected), "{value} at {writes_per_s}/s");
        }
    }

    #[test]
    fn a_value_is_read_in_the_unit_of_its_setting() {
        for (unit, value, expected) in [
            (Unit::Milliseconds, "1500", Interval::Seconds(1.5)),
            (Unit::Mebibytes, "64", Interval::Bytes(64 << 20)),
            (Unit::Bytes, "64MiB", Interval::Bytes(64 << 20)),
            (Unit::SecondsWithUnit, "2m", Interval::Seconds(120.0)),
            (Unit::SecondsWithUnit, "500ms", Interval::Seconds(0.5)),
        ] {
            assert_eq!(setting(unit).interval(value), Some(expected), "{value}");
        }
    }

    #[test]
    fn a_number_that_cannot_be_read_is_refused_and_a_word_disables_checkpoints() {
        for (unit, value) in [
            (Unit::Bytes, "64mb"),
            (Unit::Entries, "5s"),
            (Unit::SecondsAndChanges, "60 1 300"),
        ] {
            assert!(setting(unit).check(value).is_err(), "{value}");
        }
        for value in ["off", "0", "-1"] {
            assert_eq!(setting(Unit::Entries).check(value), Ok(()));
            assert_eq!(setting(Unit::Entries).number(value, 1.0), None);
        }
    }
}
