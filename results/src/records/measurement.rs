//! A value together with what it rests on.
//!
//! A value that was not measured has no number, so it cannot be mistaken for 0 or for infinity.

use super::reading::Reading;
use serde::{Deserialize, Serialize};
use std::fmt;

/// What is known about a quantity.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "basis", content = "value", rename_all = "kebab-case")]
pub enum Measurement {
    Measured(f64),
    AtLeast(f64),
    AtMost(f64),
    /// Derived from other measurements, by a model or by a promise of the store that they confirm.
    Predicted(f64),
    #[serde(rename = "not-measured")]
    Missing(MissingReason),
}

/// Why a quantity was not measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MissingReason {
    /// No trial measured it, or one of the trials has no value.
    NoSample,
    /// The load covered only a part of a checkpoint cycle.
    PartialCycle,
    /// The data are not on a block device whose writes the kernel counts.
    NoDeviceCounter,
    /// Other programs wrote to disk at the same time.
    OtherWriters,
    /// An earlier release measured it with an instrument that was wrong.
    EarlierRelease,
    /// No checkpoint was seen to complete when it was due.
    NoCheckpoint,
}

/// Whether a target holds. The variants are ordered so that `max` combines several targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TargetStatus {
    Met,
    Undecided,
    Missed,
}

impl Default for Measurement {
    fn default() -> Self {
        Self::Missing(MissingReason::NoSample)
    }
}

impl From<Reading> for Measurement {
    fn from(reading: Reading) -> Self {
        match reading {
            Reading::Exactly(value) => Self::Measured(value),
            Reading::AtLeast(value) => Self::AtLeast(value),
        }
    }
}

impl From<Option<f64>> for Measurement {
    fn from(value: Option<f64>) -> Self {
        value.map_or_else(Self::default, Self::Measured)
    }
}

impl Measurement {
    /// Returns the value, the bound or the prediction, for display.
    pub fn value(self) -> Option<f64> {
        match self {
            Self::Measured(value)
            | Self::AtLeast(value)
            | Self::AtMost(value)
            | Self::Predicted(value) => Some(value),
            Self::Missing(_) => None,
        }
    }

    pub fn is_measured(self) -> bool {
        matches!(self, Self::Measured(_))
    }

    /// Returns the same kind of reading with its value multiplied by a positive factor.
    #[must_use]
    pub fn scaled(self, factor: f64) -> Self {
        match self {
            Self::Measured(value) => Self::Measured(value * factor),
            Self::AtLeast(value) => Self::AtLeast(value * factor),
            Self::AtMost(value) => Self::AtMost(value * factor),
            Self::Predicted(value) => Self::Predicted(value * factor),
            Self::Missing(_) => self,
        }
    }

    /// Returns the value if it is a measurement or a prediction.
    pub(crate) fn estimate(self) -> Option<f64> {
        match self {
            Self::Measured(value) | Self::Predicted(value) => Some(value),
            _ => None,
        }
    }

    /// Returns what remains if the conditions of the measurement can only have made the value too low.
    #[must_use]
    pub fn as_lower_bound(self) -> Self {
        match self {
            Self::Measured(value) | Self::Predicted(value) => Self::AtLeast(value),
            Self::AtMost(_) => Self::default(),
            Self::AtLeast(_) | Self::Missing(_) => self,
        }
    }

    /// Returns what remains if the conditions of the measurement can only have made the value too high.
    #[must_use]
    pub(crate) fn as_upper_bound(self) -> Self {
        match self {
            Self::Measured(value) | Self::Predicted(value) => Self::AtMost(value),
            Self::AtLeast(_) => Self::default(),
            Self::AtMost(_) | Self::Missing(_) => self,
        }
    }

    /// Applies a statistic that never falls when a value rises, such as the median. The result is only as certain as the least
    /// certain part.
    pub(crate) fn combine(parts: &[Self], statistic: impl Fn(&[f64]) -> Option<f64>) -> Self {
        if let Some(missing) = parts.iter().find(|part| part.value().is_none()) {
            return *missing;
        }
        let Some(value) = statistic(&Vec::from_iter(
            parts.iter().filter_map(|part| part.value()),
        )) else {
            return Self::default();
        };
        let has = |kind: fn(&Self) -> bool| parts.iter().any(kind);
        match (
            has(|part| matches!(part, Self::AtLeast(_))),
            has(|part| matches!(part, Self::AtMost(_))),
        ) {
            (true, true) => Self::default(),
            (true, false) => Self::AtLeast(value),
            (false, true) => Self::AtMost(value),
            (false, false) if has(|part| matches!(part, Self::Predicted(_))) => {
                Self::Predicted(value)
            }
            (false, false) => Self::Measured(value),
        }
    }

    /// Formats it for a table, as in `≥ 2.40 s`.
    pub fn format(self, amount: impl Fn(f64) -> String) -> String {
        match self {
            Self::Measured(value) => amount(value),
            Self::AtLeast(value) => format!("≥ {}", amount(value)),
            Self::AtMost(value) => format!("≤ {}", amount(value)),
            Self::Predicted(value) => format!("{} (predicted)", amount(value)),
            Self::Missing(_) => "not measured".to_owned(),
        }
    }
}

impl fmt::Display for MissingReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSample => "a trial is missing, or has no value",
            Self::PartialCycle => "the load was shorter than a checkpoint cycle",
            Self::NoDeviceCounter => {
                "the data are not on a block device whose writes the kernel counts"
            }
            Self::OtherWriters => "other programs wrote to disk at the same time",
            Self::NoCheckpoint => "no checkpoint completed when it was due",
            Self::EarlierRelease => "an earlier release used a wrong method",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Measurement::*;
    use super::*;

    #[test]
    fn a_missing_value_is_stored_with_its_reason() {
        let json = serde_json::json!(Missing(MissingReason::OtherWriters));
        let expected = serde_json::json!({"basis": "not-measured", "value": "other-writers"});
        assert_eq!(json, expected);
    }
}
