//! Parses sizes and durations that are written as a number and a unit. Every flag and file uses these functions.
//!
//! The grammar is in the crate `shakedown-text`, because the checker needs it too. This module adds the error messages,
//! and the flags, fields and settings whose name already has a unit.

use serde::de::{self, Deserialize, Deserializer, Unexpected, Visitor};
use std::fmt;
use std::time::Duration;

pub use shakedown_text::units::{bytes_in, duration, microseconds_in, number_and_unit, size};

/// Like [`duration`], with an error that says how to write one.
#[doc(hidden)]
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    duration(text).ok_or_else(|| match number_and_unit(text) {
        (_, "") => format!(
            "{text:?} is not a duration; write it with its unit, for example 30s or 50ms"
        ),
        _ => format!(
            "{text:?} is not a duration, such as 50ms, 1.5s or 1m 30s; the units are ns, us, ms, s, m, h, d and w"
        ),
    })
}

/// Like [`size`], with an error that says how to write one.
#[doc(hidden)]
pub fn parse_size(text: &str) -> Result<u64, String> {
    size(text).ok_or_else(|| match number_and_unit(text) {
        (_, "") => format!("{text:?} is not a size; write it with its unit, for example 64MiB"),
        _ => format!(
            "{text:?} is not a size, such as 64MiB or 1.5GB; the units are B, kB, MB, GB, TB, KiB, MiB, GiB and TiB"
        ),
    })
}

/// The unit of a plain number, as given by the name of its flag, field or setting.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unit {
    Bytes,
    Mebibytes,
    Milliseconds,
    Seconds,
}

impl Unit {
    /// Returns the unit with which a name such as `election.ms` or `quota_bytes` ends.
    pub fn from_name(name: &str) -> Option<Self> {
        match name.rsplit(['.', '-', '_']).next()? {
            "bytes" => Some(Self::Bytes),
            "mib" => Some(Self::Mebibytes),
            "ms" => Some(Self::Milliseconds),
            "seconds" => Some(Self::Seconds),
            _ => None,
        }
    }

    /// Parses a plain number, or converts a size or a duration that is a whole number of this unit.
    pub fn count(self, text: &str) -> Result<u64, String> {
        if let Ok(number) = text.parse() {
            return Ok(number);
        }
        let (amount, per_unit) = match self {
            Self::Bytes => return parse_size(text),
            Self::Mebibytes => (parse_size(text)?.into(), 1 << 20),
            Self::Milliseconds => (parse_duration(text)?.as_nanos(), 1_000_000),
            Self::Seconds => (parse_duration(text)?.as_nanos(), 1_000_000_000),
        };
        let count = u64::try_from(amount / per_unit).ok();
        count
            .filter(|_| amount.is_multiple_of(per_unit))
            .ok_or_else(|| format!("{text:?} is not a whole number of {}", self.name()))
    }

    fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Mebibytes => "MiB",
            Self::Milliseconds => "milliseconds",
            Self::Seconds => "seconds",
        }
    }
}

impl Visitor<'_> for Unit {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let other = match self {
            Self::Bytes | Self::Mebibytes => "a size such as 1MiB",
            Self::Milliseconds | Self::Seconds => "a duration such as 2s",
        };
        write!(f, "a whole number of {}, or {other}", self.name())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<u64, E> {
        Ok(number)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<u64, E> {
        u64::try_from(number).map_err(|_| E::invalid_value(Unexpected::Signed(number), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<u64, E> {
        self.count(text).map_err(E::custom)
    }
}

/// Functions for `#[serde(deserialize_with)]`, for fields such as `start_ms` that also take `1.5s`.
#[doc(hidden)]
pub mod field {
    use super::*;

    pub fn millis<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Unit::Milliseconds)
    }

    pub fn bytes<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Unit::Bytes)
    }

    pub fn optional_millis<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(transparent)]
        struct Millis(#[serde(deserialize_with = "millis")] u64);
        Ok(Option::deserialize(field)?.map(|Millis(number)| number))
    }

    pub fn optional_bytes<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(transparent)]
        struct Bytes(#[serde(deserialize_with = "bytes")] u64);
        Ok(Option::deserialize(field)?.map(|Bytes(number)| number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_whose_name_has_a_unit_may_be_written_with_another() {
        let count = |name, text| Unit::from_name(name).unwrap().count(text);
        assert_eq!(count("election.ms", "1500"), Ok(1_500));
        assert_eq!(count("start_ms", "1.5s"), Ok(1_500));
        assert_eq!(count("heap-mib", "1.5GiB"), Ok(1_536));
        assert_eq!(count("seconds", "2m"), Ok(120));
        assert_eq!(
            count("seconds", "1.5s").unwrap_err(),
            "\"1.5s\" is not a whole number of seconds"
        );
        assert!(count("quota.bytes", "1s").is_err());
        assert_eq!(Unit::from_name("items"), None);
    }
}
