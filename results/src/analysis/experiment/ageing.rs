//! Finds out whether the restarts of a store get slower with the checkpoints that it has written.

use crate::analysis::statistics::{line, mean, median, student};
use itertools::Itertools;

/// A store ages if a restart takes this many times as long as at its youngest.
const MIN_RATIO: f64 = 1.25;
/// Restart times that are still rising are assumed to do so up to this number of checkpoints.
const HORIZON: f64 = 50.0;
/// A tuning has a dozen series of a few restarts, and chance must rarely make one of them look like a rise.
const CONFIDENCE: f64 = 0.99;

/// A store with fewer checkpoints behind it is too young for a test of the trend.
const MIN_TESTED_AGE: u32 = 7;
/// The trend of such a store is extended to this age, which the third round of crashes aims at.
const YOUNG_HORIZON: f64 = 19.0;

/// What age adds to the restarts of one variant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Ageing {
    /// The most checkpoints that any restart had behind it.
    pub max_age: u32,
    /// The seconds that age was seen to add, or that it may add if the times were still rising.
    pub added_s: f64,
    pub is_rising: bool,
}

impl Ageing {
    /// Takes the age and the seconds of each restart. Returns `None` if they do not grow with the age.
    pub fn new(restarts: &[(u32, f64)]) -> Option<Self> {
        let groups = restarts.iter().copied().into_group_map().into_iter();
        let series = groups.filter_map(|(age, times)| Some((age, median(&times)?)));
        let series = Vec::from_iter(series.sorted_by_key(|(age, _)| *age));
        let (&(_, young_s), &(max_age, old_s)) = (series.first()?, series.last()?);
        let slowest_s = series.iter().map(|(_, time)| *time).reduce(f64::max)?;
        if slowest_s <= MIN_RATIO * young_s {
            return None;
        }
        let slope = significant_slope(restarts).filter(|_| old_s == slowest_s);
        let remaining = (HORIZON - f64::from(max_age)).max(0.0);
        Some(Self {
            max_age,
            added_s: slowest_s - young_s + slope.unwrap_or_default() * remaining,
            is_rising: slope.is_some(),
        })
    }
}

/// Takes the age and the seconds of the restarts with each interval. If the store was young in all of them, a rise cannot be told from
/// noise. Returns the seconds that the steepest one would add if it were real.
pub(super) fn possible_rise_s(series: &[Vec<(u32, f64)>]) -> Option<f64> {
    let max_age = series.iter().flatten().map(|(age, _)| *age).max()?;
    if max_age >= MIN_TESTED_AGE {
        return None;
    }
    let slopes = series.iter().filter_map(|restarts| {
        let points = Vec::from_iter(restarts.iter().map(|(age, time)| (f64::from(*age), *time)));
        Some(line::fit(&points)?.slope)
    });
    Some(slopes.reduce(f64::max)? * (YOUNG_HORIZON - f64::from(max_age)))
}

/// Takes the seconds of the restarts with one interval, and with shorter ones. A shorter log cannot make a restart slower, so if one
/// of those was much slower than all of these, something else delayed it. Returns how long that took at most.
pub(super) fn unexplained_delay_s(own: &[f64], shorter: &[f64]) -> Option<f64> {
    let slowest = |times: &[f64]| times.iter().copied().reduce(f64::max);
    let fastest_s = own.iter().chain(shorter).copied().reduce(f64::min)?;
    let slowest_s = slowest(shorter)?;
    (slowest_s > MIN_RATIO * slowest(own)?).then_some(slowest_s - fastest_s)
}

/// Returns the seconds that each checkpoint adds, if a t-test shows that they are not due to noise.
fn significant_slope(restarts: &[(u32, f64)]) -> Option<f64> {
    let points = Vec::from_iter(restarts.iter().map(|(age, time)| (f64::from(*age), *time)));
    let freedom = points.len().checked_sub(2).filter(|freedom| *freedom > 0)? as f64;
    let slope = line::fit(&points)?.slope;
    let (ages, times): (Vec<f64>, Vec<f64>) = points.iter().copied().unzip();
    let (mean_age, mean_time) = (mean(&ages)?, mean(&times)?);
    let residual = |(age, time): &(f64, f64)| time - mean_time - slope * (age - mean_age);
    let residual_squares: f64 = points.iter().map(|point| residual(point).powi(2)).sum();
    let age_squares: f64 = ages.iter().map(|age| (age - mean_age).powi(2)).sum();
    let standard_error = (residual_squares / freedom / age_squares).sqrt();
    (slope > student::quantile(CONFIDENCE, freedom) * standard_error).then_some(slope)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn noise_is_no_ageing() {
        assert_eq!(Ageing::new(&[(1, 1.0), (7, 1.1), (19, 1.2)]), None);
        assert_eq!(Ageing::new(&[(1, 1.0), (1, 3.0)]), None);
    }

    #[test]
    fn a_slight_rise_counts_only_if_the_store_was_never_old() {
        let young = vec![(0, 2.0), (0, 2.0), (1, 2.25)];
        let flat = |age| vec![(1, 3.0), (age, 3.0)];
        let rise_s = possible_rise_s(&[young.clone(), flat(3)]).unwrap();
        assert!((rise_s - 4.0).abs() < 1e-9, "{rise_s}");
        assert_eq!(possible_rise_s(&[young, flat(7)]), None);
        assert_eq!(possible_rise_s(&[vec![(1, 2.0), (1, 3.0)]]), None);
    }

    #[test]
    fn only_a_much_slower_restart_with_a_shorter_interval_is_unexplained() {
        assert_eq!(unexplained_delay_s(&[1.5, 2.5], &[3.5, 5.5]), Some(4.0));
        assert_eq!(unexplained_delay_s(&[1.5, 2.5], &[0.5, 3.0]), None);
        assert_eq!(unexplained_delay_s(&[1.5, 2.5], &[]), None);
    }

    #[test]
    fn a_random_election_timer_is_no_rise() {
        for restarts in [
            [(1, 1.0), (0, 0.31), (1, 0.89)],
            [(0, 0.3), (1, 1.0), (3, 1.1)],
        ] {
            assert!(!Ageing::new(&restarts).unwrap().is_rising, "{restarts:?}");
        }
    }

    #[test]
    fn a_series_that_has_fallen_again_adds_what_was_seen_and_a_rising_one_more() {
        let added_s = |restarts| Ageing::new(restarts).unwrap().added_s;
        assert_eq!(added_s(&[(0, 1.0), (19, 10.5), (31, 6.5)]), 9.5);
        assert_eq!(added_s(&[(0, 1.0), (2, 2.0), (4, 3.0)]), 25.0);
    }
}
