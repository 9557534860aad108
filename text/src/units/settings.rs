//! Amounts in flags and files: the error messages, counts and rates, and the numbers whose name already has a unit.

use super::{duration, number_and_unit, size};
use serde::de::{self, Deserialize, Deserializer, Unexpected, Visitor};
use std::fmt;
use std::time::Duration;

/// Like [`duration`], with an error that says how to write one.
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
pub fn parse_size(text: &str) -> Result<u64, String> {
    size(text).ok_or_else(|| match number_and_unit(text) {
        (_, "") => format!("{text:?} is not a size; write it with its unit, for example 64MiB"),
        _ => format!(
            "{text:?} is not a size, such as 64MiB or 1.5GB; the units are B, kB, MB, GB, TB, KiB, MiB, GiB and TiB"
        ),
    })
}

/// Parses a whole number as people write it: `10000`, `10_000`, `10k`, `1.5M` or `1e4`.
pub fn count(text: &str) -> Option<u64> {
    let text = text.trim().replace('_', "");
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    let (number, suffix) = number_and_unit(&text);
    let exponent: u32 = match suffix {
        "" => 0,
        "k" | "K" => 3,
        "M" => 6,
        other => other.strip_prefix(['e', 'E'])?.parse().ok()?,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scaled = digits.checked_mul(10u128.checked_pow(exponent)?)?;
    let divisor = 10u128.checked_pow(fraction.len().try_into().ok()?)?;
    if !scaled.is_multiple_of(divisor) {
        return None;
    }
    (scaled / divisor).try_into().ok()
}

/// Like [`count`], with an error that says how to write one.
pub fn parse_count(text: &str) -> Result<u64, String> {
    count(text).ok_or_else(|| format!("{text:?} is not a whole number, such as 500 or 10k"))
}

/// Parses a number of events per second: a [`count`], which may be followed by `/s`.
pub fn parse_rate(text: &str) -> Result<u64, String> {
    count(text.trim().strip_suffix("/s").unwrap_or(text))
        .ok_or_else(|| format!("{text:?} is not a whole number per second, such as 500/s or 10k/s"))
}

/// The unit of a plain number, as given by the name of its flag, field or setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
        // `64M` and `64k` are no plain numbers here, because they look like units.
        if let Some(number) = count(text).filter(|_| !text.ends_with(char::is_alphabetic)) {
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

/// Reads a whole number, or a string with this parser.
struct Number(fn(&str) -> Result<u64, String>);

impl Visitor<'_> for Number {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole number")
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<u64, E> {
        Ok(number)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<u64, E> {
        u64::try_from(number).map_err(|_| E::invalid_value(Unexpected::Signed(number), &self))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<u64, E> {
        count(&number.to_string()).ok_or_else(|| E::invalid_type(Unexpected::Float(number), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<u64, E> {
        self.0(text).map_err(E::custom)
    }
}

/// Functions for `#[serde(deserialize_with)]`, for fields such as `start_ms` that also take `1.5s`.
pub mod field {
    use super::*;

    pub fn millis<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Unit::Milliseconds)
    }

    pub fn bytes<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Unit::Bytes)
    }

    pub fn count<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Number(parse_count))
    }

    pub fn rate<'de, D: Deserializer<'de>>(field: D) -> Result<u64, D::Error> {
        field.deserialize_any(Number(parse_rate))
    }

    pub fn optional_count<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(transparent)]
        struct Count(#[serde(deserialize_with = "count")] u64);
        Ok(Option::deserialize(field)?.map(|Count(number)| number))
    }

    pub fn optional_rate<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(transparent)]
        struct Rate(#[serde(deserialize_with = "rate")] u64);
        Ok(Option::deserialize(field)?.map(|Rate(number)| number))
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
    fn counts_and_rates_are_read_as_people_write_them() {
        for text in [
            "10000", " 10_000 ", "10k", "10K", "0.01M", "1e4", "1E+4", "10000.0",
        ] {
            assert_eq!(count(text), Some(10_000), "{text}");
            assert_eq!(parse_rate(&format!("{text}/s")), Ok(10_000), "{text}");
        }
        for text in [
            "", "k", "e4", "1.5", "1.2345k", "-1", "1e-1", "1e99", "10m", "10,000", "1.2.3", "10/s",
        ] {
            assert_eq!(count(text), None, "{text}");
        }
        assert_eq!(Unit::Milliseconds.count("1e3"), Ok(1_000));
        assert!(Unit::Bytes.count("64M").is_err());
    }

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
