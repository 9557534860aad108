//! Parses sizes and durations that are written as a number and a unit.

use std::time::Duration;

/// Size units and their values in bytes.
const SIZES: [(&str, u64); 7] = [
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
];

/// Time units and their values in microseconds.
const TIMES: [(&str, u64); 6] = [
    ("us", 1),
    ("ms", 1_000),
    ("s", 1_000_000),
    ("m", 60_000_000),
    ("min", 60_000_000),
    ("h", 3_600_000_000),
];

/// Splits text into a leading number, which may have a decimal point, and the trimmed remainder.
pub fn number_and_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.'));
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    (number, unit.trim())
}

/// Returns the number of bytes in a size unit.
pub fn bytes_in(unit: &str) -> Option<u64> {
    unit_factor(&SIZES, unit)
}

/// Returns the number of microseconds in a time unit.
pub fn microseconds_in(unit: &str) -> Option<u64> {
    unit_factor(&TIMES, unit)
}

/// Parses an integer with a size unit as a number of bytes.
pub fn size(text: &str) -> Option<u64> {
    parse_scaled(text, &SIZES)
}

/// Parses an integer with a time unit.
pub fn duration(text: &str) -> Option<Duration> {
    parse_scaled(text, &TIMES).map(Duration::from_micros)
}

fn unit_factor(units: &[(&str, u64)], unit: &str) -> Option<u64> {
    let known = units.iter().find(|(name, _)| *name == unit);
    known.map(|(_, amount)| *amount)
}

fn parse_scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (number, unit) = number_and_unit(text);
    let number: u64 = number.parse().ok()?;
    number.checked_mul(unit_factor(units, unit)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_integer_is_scaled_by_its_unit() {
        assert_eq!(size("64MiB"), Some(64 << 20));
        assert_eq!(size(" 4 kB"), Some(4_000));
        assert_eq!(duration("250us"), Some(Duration::from_micros(250)));
        assert_eq!(duration("2min"), Some(Duration::from_secs(120)));
    }

    #[test]
    fn a_missing_unit_or_an_overflow_is_rejected() {
        for text in ["64", "MiB", "1.5MiB", "-1B", "64mib", "99999999999GiB", ""] {
            assert_eq!(size(text), None, "{text}");
        }
        assert_eq!(duration("5"), None);
        assert_eq!(duration("5MiB"), None);
    }
}
