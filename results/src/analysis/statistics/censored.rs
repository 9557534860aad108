//! Statistics of right-censored values: durations that had not ended when observation stopped, so that only a lower
//! bound is known.
//!
//! Omitting them would bias the results, because the slowest recoveries are the ones that get censored. Instead they
//! rank above all exact values. A quantile that falls on a censored value is a lower bound and satisfies no upper
//! limit.

pub use crate::records::reading::Reading;

/// Computes a quantile with `rule`, a quantile function over unsorted numbers. If the result depends on censored
/// values, returns the greatest certain lower bound.
pub fn quantile(readings: &[Reading], rule: impl Fn(&[f64]) -> Option<f64>) -> Option<Reading> {
    let longest: Vec<f64> = readings
        .iter()
        .map(|reading| reading.exact().unwrap_or(f64::INFINITY))
        .collect();
    let found = rule(&longest)?;
    if found.is_finite() {
        return Some(Reading::Exactly(found));
    }
    let lower_bounds: Vec<f64> = readings.iter().map(|reading| reading.known()).collect();
    rule(&lower_bounds).map(Reading::AtLeast)
}

/// Maps readings to numbers for ranking, such that no censored value is below an exact one.
pub fn ranked(readings: &[Reading]) -> Vec<f64> {
    let exact_values = readings.iter().filter_map(|reading| reading.exact());
    let longest = exact_values.fold(f64::NEG_INFINITY, f64::max);
    let rank = |reading: &Reading| match reading {
        Reading::Exactly(value) => *value,
        Reading::AtLeast(value) => value.max(longest),
    };
    readings.iter().map(rank).collect()
}

/// Returns the Gehan score of each reading: the number of readings that it certainly exceeds, minus the number that
/// certainly exceed it (Gehan 1965, "A generalized Wilcoxon test for comparing arbitrarily singly-censored samples").
/// Missing readings stay `None`.
pub(crate) fn scores(readings: &[Option<Reading>]) -> Vec<Option<f64>> {
    let all = || readings.iter().flatten();
    readings
        .iter()
        .map(|reading| {
            let current = (*reading)?;
            let above = all().filter(|other| current.exceeds(**other)).count();
            let below = all().filter(|other| other.exceeds(current)).count();
            Some(above as f64 - below as f64)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::statistics::median;
    use Reading::{AtLeast, Exactly};

    #[test]
    fn censored_values_count_as_longer_than_all_exact_ones() {
        let median_reading = |readings: &[Reading]| quantile(readings, median);
        assert_eq!(median_reading(&[]), None);
        assert_eq!(
            median_reading(&[Exactly(1.0), Exactly(2.0)]),
            Some(Exactly(1.5))
        );
        // A value censored at 3 could be the shortest or the longest. It counts as the longest.
        let one_censored = [AtLeast(3.0), Exactly(10.0), Exactly(20.0)];
        assert_eq!(median_reading(&one_censored), Some(Exactly(20.0)));
        let two_censored = [AtLeast(3.0), AtLeast(30.0), Exactly(20.0)];
        assert_eq!(median_reading(&two_censored), Some(AtLeast(20.0)));
        // The median is interpolated between an exact and a censored value.
        let even = [AtLeast(3.0), Exactly(2.0)];
        assert_eq!(median_reading(&even), Some(AtLeast(2.5)));
    }

    #[test]
    fn censored_values_rank_after_all_exact_ones() {
        let readings = [Exactly(4.0), AtLeast(1.0), Exactly(2.0), AtLeast(9.0)];
        assert_eq!(ranked(&readings), [4.0, 4.0, 2.0, 9.0]);
        assert_eq!(ranked(&[AtLeast(1.0)]), [1.0]);
    }

    #[test]
    fn scores_count_only_certain_orderings() {
        let readings = [
            Some(Exactly(1.0)),
            Some(AtLeast(2.0)),
            None,
            Some(Exactly(2.0)),
            Some(Exactly(3.0)),
        ];
        // A value censored at 2 exceeds 1 and 2, but may be above or below 3.
        let expected = [Some(-3.0), Some(2.0), None, Some(-1.0), Some(2.0)];
        assert_eq!(scores(&readings), expected);
    }
}
