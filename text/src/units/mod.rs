//! The one spelling of sizes and durations: a number, which may have a fraction, and a unit.
//!
//! Amounts are computed in integers, so `0.1s` is exact. What is left over below a byte or a nanosecond is rounded up,
//! so that a positive amount never becomes zero.

#[cfg(feature = "settings")]
mod settings;

#[cfg(feature = "settings")]
pub use settings::*;

use std::time::Duration;

/// The names of a unit, and its value in bytes or nanoseconds.
type Spelling = (&'static [&'static str], u64);

const SIZES: [Spelling; 11] = [
    (&["B"], 1),
    (&["kB", "KB"], 1_000),
    (&["MB"], 1_000_000),
    (&["GB"], 1_000_000_000),
    (&["TB"], 1_000_000_000_000),
    (&["PB"], 1_000_000_000_000_000),
    (&["KiB", "Ki"], 1 << 10),
    (&["MiB", "Mi"], 1 << 20),
    (&["GiB", "Gi"], 1 << 30),
    (&["TiB", "Ti"], 1 << 40),
    (&["PiB", "Pi"], 1 << 50),
];

const SECOND: u64 = 1_000_000_000;
/// The units of the crate `humantime`, with which durations are formatted. Its month has 30.44 days and its year 365.25.
const TIMES: [Spelling; 10] = [
    (&["ns", "nsec", "nanos"], 1),
    (&["us", "µs", "usec"], 1_000),
    (&["ms", "msec", "millis"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600 * SECOND),
    (&["d", "day", "days"], 86_400 * SECOND),
    (&["w", "wk", "wks", "week", "weeks"], 604_800 * SECOND),
    (&["M", "month", "months"], 2_630_016 * SECOND),
    (&["y", "yr", "yrs", "year", "years"], 31_557_600 * SECOND),
];

/// The longest duration. It can be added to any instant without an overflow.
const MAX_DURATION: Duration = Duration::from_micros(u64::MAX);

/// Splits text into a leading number, which may have a decimal point, and the trimmed remainder.
pub fn number_and_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let end = text.find(|c: char| !is_in_number(c));
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    (number, unit.trim())
}

/// Returns the number of bytes in a size unit.
pub fn bytes_in(unit: &str) -> Option<u64> {
    factor(&SIZES, unit)
}

/// Parses a size, such as `64MiB`, `1.5GiB` or `50 GB`, as a number of bytes. Only `0` needs no unit.
pub fn size(text: &str) -> Option<u64> {
    match number_and_unit(text) {
        ("0", "") => Some(0),
        (number, unit) => scale(number, bytes_in(unit)?)?.try_into().ok(),
    }
}

/// Parses a duration, such as `50ms`, `1.5s` or `1m 30s`. Only `0` needs no unit.
pub fn duration(text: &str) -> Option<Duration> {
    let (mut rest, mut nanos) = (text.trim(), 0u128);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    loop {
        let (number, after) = rest.split_at(rest.find(char::is_alphabetic)?);
        let end = after.find(|c: char| !c.is_alphabetic());
        let (unit, after) = after.split_at(end.unwrap_or(after.len()));
        // Digits may be grouped, as in `1 500ms`.
        let number = String::from_iter(number.split_whitespace());
        nanos = nanos.checked_add(scale(&number, factor(&TIMES, unit)?)?)?;
        rest = after;
        if rest.is_empty() {
            break;
        }
    }
    let second = u128::from(SECOND);
    (nanos <= MAX_DURATION.as_nanos())
        .then(|| Duration::new((nanos / second) as u64, (nanos % second) as u32))
}

fn is_in_number(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn factor(units: &[Spelling], unit: &str) -> Option<u64> {
    let known = units.iter().find(|(names, _)| names.contains(&unit));
    known.map(|(_, factor)| *factor)
}

/// Multiplies a decimal number by `factor`, and rounds up.
fn scale(number: &str, factor: u64) -> Option<u128> {
    if !number.chars().all(is_in_number) {
        return None;
    }
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10u128.checked_pow(fraction.len().try_into().ok()?)?;
    Some(digits.checked_mul(factor.into())?.div_ceil(divisor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_scaled_by_its_unit() {
        for (text, bytes) in [
            ("64MiB", 64 << 20),
            (" 4 kB", 4_000),
            ("1.5GiB", 3 << 29),
            ("1TiB", 1 << 40),
            ("512Mi", 1 << 29),
            ("50GB", 50_000_000_000),
            (".5KiB", 512),
            ("0.1KiB", 103),
            ("0", 0),
        ] {
            assert_eq!(size(text), Some(bytes), "{text}");
        }
    }

    #[test]
    fn a_duration_is_the_sum_of_its_parts() {
        for (text, micros) in [
            ("250us", 250),
            ("0.1s", 100_000),
            ("1.5 s", 1_500_000),
            ("1 500ms", 1_500_000),
            ("2min", 120_000_000),
            ("1m30s", 90_000_000),
            ("1 minute 30 seconds", 90_000_000),
            ("1d", 86_400_000_000),
            ("0", 0),
        ] {
            let expected = Duration::from_micros(micros);
            assert_eq!(duration(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_missing_or_ambiguous_unit_and_an_overflow_are_rejected() {
        let sizes = [
            "64", "MiB", ".B", "1,5MiB", "1.2.3MB", "-1B", "+1B", "64mb", "64M", "",
        ];
        for text in sizes.into_iter().chain(["99999999999GiB"]) {
            assert_eq!(size(text), None, "{text}");
        }
        let durations = [
            "5", "s", "5MiB", "1m30", "1m s", "1,5s", "-1s", "+1s", "1e3s", "",
        ];
        for text in durations.into_iter().chain(["600000y"]) {
            assert_eq!(duration(text), None, "{text}");
        }
    }
}
