//! Formats quantities for display, with a unit and a sensible precision.

use checker::history::promises::Interval;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Formats a duration in milliseconds, or a dash for `None`.
pub(crate) fn optional(ms: Option<f64>) -> String {
    ms.map_or("-".to_owned(), duration)
}

/// Formats a duration in milliseconds with about three significant digits.
pub fn duration(ms: f64) -> String {
    // Adding 0.0 turns -0.0 into 0.0.
    match ms + 0.0 {
        ms if ms >= 100_000.0 => format!("{:.0} s", ms / 1e3),
        ms if ms >= 10_000.0 => format!("{:.1} s", ms / 1e3),
        ms if ms >= 1_000.0 => format!("{:.2} s", ms / 1e3),
        ms if ms >= 100.0 || ms == ms.round() => format!("{ms:.0} ms"),
        ms if ms >= 10.0 => format!("{ms:.1} ms"),
        ms if ms >= 0.1 => format!("{ms:.2} ms"),
        ms => format!("{:.0} us", ms * 1e3),
    }
}

/// Formats a duration in microseconds.
pub(crate) fn micros(us: f64) -> String {
    match us {
        us if us >= 1_000.0 => duration(us / 1e3),
        us if us >= 10.0 => format!("{us:.0} us"),
        us => format!("{us:.1} us"),
    }
}

/// Formats a number of bytes with a binary unit.
pub fn size(bytes: u64) -> String {
    let units = [("GiB", 1u64 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    match units.into_iter().find(|(_, unit)| bytes >= *unit) {
        None => format!("{bytes} B"),
        Some((name, unit)) => {
            let amount = bytes as f64 / unit as f64;
            let digits = if amount < 99.95 { 1 } else { 0 };
            format!("{amount:.digits$} {name}")
        }
    }
}

/// Formats a ratio as a percentage, or a dash for `None`.
pub(crate) fn ratio(ratio: Option<f64>) -> String {
    ratio.map_or("-".to_owned(), |ratio| format!("{:.1} %", ratio * 100.0))
}

/// Formats a write amplification factor, or a dash for `None`.
pub(crate) fn amplification(factor: Option<f64>) -> String {
    factor.map_or("-".to_owned(), |factor| format!("{factor:.2}"))
}

pub use text::shown::count;

/// Formats a count with a noun in the singular or plural: `1 run`, `2 runs`.
pub fn pluralize(n: usize, what: &str) -> String {
    format!(
        "{} {what}{}",
        count(n as u64),
        if n == 1 { "" } else { "s" }
    )
}

/// Formats a ratio as a percentage. It rounds down, so that a ratio below 1 is never shown as 100 %.
pub fn percent(ratio: f64) -> String {
    format!("{:.2} %", (ratio * 1e4 + 1e-6).floor() / 1e2)
}

/// Rounds down to two significant digits.
pub fn two_digits(number: f64) -> u64 {
    let whole = number.max(0.0) as u64;
    let digits = whole.checked_ilog10().unwrap_or_default();
    let unit = 10u64.pow(digits.saturating_sub(1));
    whole / unit * unit
}

/// Formats an interval for the scale and for tables.
pub(crate) fn format_interval(interval: Interval) -> String {
    match interval {
        Interval::Entries(entries) => count(entries),
        Interval::Bytes(bytes) => size(bytes),
        Interval::Seconds(seconds) => format!("{seconds} s"),
        Interval::Never => "never".to_owned(),
    }
}

/// Formats a rate per second.
pub(crate) fn rate(value: f64) -> String {
    format!("{}/s", count(value.round() as u64))
}

/// Formats a value with its range, if it has one: `312 ms (298 ms to 330 ms)`.
pub(crate) fn ranged(
    value: f64,
    range: Option<(f64, f64)>,
    text: impl Fn(f64) -> String,
) -> String {
    match range {
        Some((low, high)) => format!("{} ({} to {})", text(value), text(low), text(high)),
        None => text(value),
    }
}

/// Formats settings as assignments: `checkpoint.every=1000 sync=always`.
pub fn assigned(settings: &BTreeMap<String, String>, between: &str) -> String {
    let assigned = |(name, value)| format!("{name}={value}");
    settings.iter().map(assigned).join(between)
}

/// Joins names as in `a, b and c`. Returns `None` if there are none.
pub fn listed(names: &[String]) -> Option<String> {
    Some(match names.split_last()? {
        (only, []) => only.clone(),
        (last, rest) => format!("{} and {last}", rest.join(", ")),
    })
}

/// Returns `text`, or `fallback` if it is empty.
pub fn or_else(text: impl Into<String>, fallback: &str) -> String {
    let text = text.into();
    if text.is_empty() {
        fallback.into()
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_formatted_with_units() {
        assert_eq!(count(0), "0");
        assert_eq!(count(999), "999");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(percent(0.99999), "99.99 %");
        assert_eq!(percent(1.0), "100.00 %");
        assert_eq!(percent(0.07), "7.00 %");
        assert_eq!(duration(-0.0), "0 ms");
        assert_eq!(duration(0.123), "0.12 ms");
        assert_eq!(duration(0.003), "3 us");
        assert_eq!(duration(20.0), "20 ms");
        assert_eq!(duration(1_234.0), "1.23 s");
        assert_eq!(duration(61_000.0), "61.0 s");
        assert_eq!(micros(3.21), "3.2 us");
        assert_eq!(micros(420.0), "420 us");
        assert_eq!(micros(1_500.0), "1.50 ms");
        assert_eq!(size(1023), "1023 B");
        assert_eq!(size(1536), "1.5 KiB");
        assert_eq!(size(512 << 20), "512 MiB");
        assert_eq!(ratio(Some(0.0512)), "5.1 %");
    }
}
