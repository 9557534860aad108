//! The guarantees of a system's settings in system-independent terms, so that parameter sweeps of different systems can
//! be plotted and checked in the same way.

use serde::{Deserialize, Serialize};

/// The configured interval between automatic checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Interval {
    /// A number of log entries.
    Entries(u64),
    /// A number of log bytes.
    Bytes(u64),
    Seconds(f64),
    Never,
}

/// The configured durability guarantee: which acknowledged writes a power loss may lose.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// No acknowledged write may be lost.
    Always,
    /// Writes from the given number of most recent seconds may be lost.
    WithinSeconds(f64),
    /// Any write that is not in a durable checkpoint may be lost.
    Checkpointed,
}

/// The unit of a checkpoint interval setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// Log entries.
    Entries,
    /// Log bytes.
    Bytes,
    Mebibytes,
    Milliseconds,
    Seconds,
    /// Seconds, written with a unit suffix: `30s`.
    SecondsWithUnit,
    /// Pairs of seconds and a minimum number of changes. A value that we write has one pair: `30 1`.
    SecondsAndChanges,
    /// Log size as a percentage of the last checkpoint's size.
    Percent,
}

impl Unit {
    /// Converts a setting's value to an interval. A percentage is converted to bytes per MiB of state.
    pub fn interval(self, number: u64) -> Interval {
        match self {
            Unit::Entries => Interval::Entries(number),
            Unit::Bytes => Interval::Bytes(number),
            Unit::Mebibytes => Interval::Bytes(number.saturating_mul(1 << 20)),
            Unit::Milliseconds => Interval::Seconds(number as f64 / 1e3),
            Unit::Percent => Interval::Bytes(number.saturating_mul(1 << 20) / 100),
            Unit::Seconds | Unit::SecondsWithUnit | Unit::SecondsAndChanges => {
                Interval::Seconds(number as f64)
            }
        }
    }

    pub fn is_size(self) -> bool {
        matches!(self, Unit::Bytes | Unit::Mebibytes)
    }

    /// Formats a number in the setting's syntax.
    pub fn text(self, number: u64) -> String {
        match self {
            Unit::SecondsWithUnit => format!("{number}s"),
            Unit::SecondsAndChanges => format!("{number} 1"),
            _ => number.to_string(),
        }
    }
}
