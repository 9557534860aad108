//! How much of its log a leader keeps for a follower that is behind.

use std::time::Duration;

/// The unit in which a store limits the log that it keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogUnit {
    Entries,
    Bytes,
}

/// The log that a leader is certain to keep after a compaction.
#[derive(Clone, Debug, PartialEq)]
pub struct Retention {
    pub amount: u64,
    pub unit: LogUnit,
    /// Set if a leader does not compact its log while it sends a snapshot, nor for this long afterwards.
    pub hold: Option<Duration>,
    /// The setting that determines the amount, if one does.
    pub setting: Option<RetentionSetting>,
}

/// A setting whose number is proportional to the retained log.
#[derive(Clone, Debug, PartialEq)]
pub struct RetentionSetting {
    pub key: &'static str,
    /// The text before the number, as in `trailing=500`.
    pub prefix: &'static str,
    /// The entries or bytes that the number 1 stands for.
    pub step: u64,
    pub max: u64,
}

impl RetentionSetting {
    /// Returns the smallest value that retains this amount, or `None` if the setting allows no such value.
    pub fn value_for(&self, amount: u64) -> Option<String> {
        let number = amount.div_ceil(self.step.max(1));
        (number <= self.max).then(|| format!("{}{number}", self.prefix))
    }
}

/// Parses an amount of log, such as `500 entries` or `1MiB`.
pub(crate) fn parse_amount(text: &str) -> Option<(u64, LogUnit)> {
    match text.strip_suffix("entries") {
        Some(number) => Some((text::units::count(number.trim())?, LogUnit::Entries)),
        None => Some((text::units::Unit::Bytes.count(text).ok()?, LogUnit::Bytes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_in_entries_or_in_bytes() {
        assert_eq!(parse_amount("500 entries"), Some((500, LogUnit::Entries)));
        assert_eq!(parse_amount("1MiB"), Some((1 << 20, LogUnit::Bytes)));
        assert_eq!(parse_amount("many entries"), None);
    }

    #[test]
    fn a_value_is_rounded_up_and_stays_within_the_bounds_of_its_setting() {
        let mebibytes = RetentionSetting {
            key: "oplog.mib",
            prefix: "",
            step: 1 << 20,
            max: 2,
        };
        assert_eq!(mebibytes.value_for((1 << 20) + 1).as_deref(), Some("2"));
        assert_eq!(mebibytes.value_for(3 << 20), None);
    }
}
