//! Statistics for small, noisy samples. All functions are pure, and randomness comes only from a seed.
//!
//! - [`censored`] handles values of which only a lower bound is known.
//! - [`bootstrap`], [`proportion`] and [`student`] compute confidence intervals of any statistic, of a proportion and
//!   of a mean.
//! - [`family`] tests whether two samples differ.
//! - [`mod@line`] fits a straight line, and [`change`] finds change points in a series.
//! - [`random`] is the seeded random number generator.

pub mod bootstrap;
pub mod censored;
pub mod change;
pub mod family;
pub mod line;
pub mod proportion;
pub mod random;
pub mod student;

use serde::{Deserialize, Serialize};

/// A confidence interval. The function that returns it determines the confidence level.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Interval {
    pub low: f64,
    pub high: f64,
}

impl Interval {
    fn around(middle: f64, half_width: f64) -> Self {
        let (low, high) = (middle - half_width, middle + half_width);
        Self { low, high }
    }

    pub fn contains(&self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }
}

/// Returns the arithmetic mean, or `None` if there are no values.
pub fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

/// Returns the sample variance, with n - 1 in the denominator, or `None` for fewer than two values.
pub(crate) fn variance(values: &[f64]) -> Option<f64> {
    let mean = mean(values)?;
    let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    (values.len() > 1).then(|| squares / (values.len() - 1) as f64)
}

/// Returns the quantile `q` (0 to 1) of unsorted values by linear interpolation (type 7 of Hyndman and Fan 1996), or
/// `None` if there are no values.
pub fn quantile(values: &[f64], q: f64) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    quantile_of_sorted(&sorted, q)
}

pub fn median(values: &[f64]) -> Option<f64> {
    quantile(values, 0.5)
}

pub(crate) fn quantile_of_sorted(sorted: &[f64], q: f64) -> Option<f64> {
    let last = sorted.len().checked_sub(1)?;
    let position = q.clamp(0.0, 1.0) * last as f64;
    let (below, above) = (
        sorted[position.floor() as usize],
        sorted[position.ceil() as usize],
    );
    // Interpolating between two equal infinities would give NaN.
    Some(if below == above {
        below
    } else {
        below + (above - below) * position.fract()
    })
}

/// Returns the nearest-rank quantile: the smallest of the sorted values that at least this fraction of them do not
/// exceed.
pub(crate) fn nearest_rank<T: Copy>(sorted: &[T], quantile: f64) -> Option<T> {
    Some(sorted[rank_of(sorted.len(), quantile)?])
}

/// Like [`nearest_rank`], for unsorted values.
pub(crate) fn by_rank(values: &[f64], quantile: f64) -> Option<f64> {
    let (mut values, position) = (values.to_vec(), rank_of(values.len(), quantile)?);
    Some(*values.select_nth_unstable_by(position, f64::total_cmp).1)
}

/// Returns the index of the nearest-rank quantile among `n` sorted values, or `None` if `n` is 0.
pub(crate) fn rank_of(n: usize, quantile: f64) -> Option<usize> {
    let rank = (quantile * n as f64).ceil() as usize;
    (n > 0).then(|| rank.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_lie_between_the_nearest_values() {
        let values = [4.0, 1.0, 3.0, 2.0];
        assert_eq!(median(&values), Some(2.5));
        assert_eq!(quantile(&values, 0.0), Some(1.0));
        assert_eq!(quantile(&values, 1.0), Some(4.0));
        // The value of `quantile(1:4, 0.95)` in R.
        assert!((quantile(&values, 0.95).unwrap() - 3.85).abs() < 1e-12);
        assert_eq!(median(&[]), None);
    }

    #[test]
    fn a_single_value_has_a_mean_and_no_variance() {
        assert_eq!(mean(&[3.0]), Some(3.0));
        assert_eq!(variance(&[3.0]), None);
        assert_eq!(variance(&[1.0, 3.0]), Some(2.0));
    }
}
