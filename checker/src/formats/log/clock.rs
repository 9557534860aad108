//! Parses the timestamps of log lines.

/// Returns nanoseconds since the Unix epoch for a line that has `2024-01-01 10:00:00,123` at its start or in its first
/// brackets.
pub fn time(line: &str) -> Option<u64> {
    let time = milliseconds(line).or_else(|| milliseconds(line.split_once('[')?.1))?;
    time.checked_mul(1_000_000)
}

/// Parses a leading timestamp as milliseconds since the Unix epoch.
fn milliseconds(line: &str) -> Option<u64> {
    let stamp = line.get(..23)?;
    let bytes = stamp.as_bytes();
    let separators = [(4, b'-'), (7, b'-'), (10, b' '), (13, b':'), (16, b':')];
    if !separators
        .iter()
        .all(|(at, separator)| bytes[*at] == *separator)
        || !matches!(bytes[19], b',' | b'.')
    {
        return None;
    }
    let number = |from: usize, to: usize| stamp.get(from..to)?.parse::<u64>().ok();
    let days = days(number(0, 4)?, number(5, 7)?, number(8, 10)?)?;
    let seconds = number(11, 13)? * 3600 + number(14, 16)? * 60 + number(17, 19)?;
    Some((days * 86_400 + seconds) * 1000 + number(20, 23)?)
}

/// Returns the number of days from the Unix epoch to a Gregorian date.
fn days(year: u64, month: u64, day: u64) -> Option<u64> {
    const BEFORE_MONTH: [u64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let is_leap = year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let leap_days = |year: u64| year / 4 - year / 100 + year / 400;
    let days_before_year = (year.checked_sub(1970)?) * 365 + leap_days(year - 1) - leap_days(1969);
    let month_at = usize::try_from(month).ok()?.checked_sub(1)?;
    let days_before_month = BEFORE_MONTH.get(month_at)? + u64::from(is_leap && month > 2);
    Some(days_before_year + days_before_month + day.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_are_read_as_time_since_1970() {
        assert_eq!(milliseconds("1970-01-02 00:00:01,005 x"), Some(86_401_005));
        // The expected value comes from `date --utc --date`.
        assert_eq!(
            milliseconds("2024-03-01 00:00:00,000{GMT}"),
            Some(1_709_251_200_000)
        );
        for invalid in [
            "INFO  jepsen.util - 0 :ok",
            "2024-13-01 00:00:00,000",
            "2024-01-01T00:00:00,000",
        ] {
            assert_eq!(milliseconds(invalid), None, "{invalid}");
        }
        assert_eq!(time("INFO [1970-01-01 00:00:00,020] x"), Some(20_000_000));
    }
}
