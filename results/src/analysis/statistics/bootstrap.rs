//! Bootstrap percentile intervals for any statistic, without assuming a distribution (Efron and Tibshirani, An
//! Introduction to the Bootstrap, 1993, chapter 13).
//!
//! The intervals are somewhat too narrow for samples of fewer than about ten values. A sample needs at least two
//! values.

use super::random::Random;
use super::{Interval, quantile_of_sorted};

/// Number of resamples, chosen so that the bounds of a 95 % interval vary little between seeds.
pub(crate) const RESAMPLES: usize = 2_000;

/// Returns the interval of a statistic at a confidence level such as 0.95. The result is deterministic for a given
/// seed. Returns `None` if there are fewer than two values or the statistic is undefined.
pub fn interval(
    values: &[f64],
    confidence: f64,
    seed: u64,
    statistic: impl Fn(&[f64]) -> Option<f64>,
) -> Option<Interval> {
    if values.len() < 2 {
        return None;
    }
    percentiles(resampled(values, seed, statistic), confidence)
}

fn resampled(values: &[f64], seed: u64, statistic: impl Fn(&[f64]) -> Option<f64>) -> Vec<f64> {
    let mut random = Random::new(seed);
    let mut drawn = values.to_vec();
    let result = (0..RESAMPLES).filter_map(|_| {
        draw(values, &mut drawn, &mut random);
        statistic(&drawn)
    });
    result.collect()
}

fn draw(from: &[f64], into: &mut [f64], random: &mut Random) {
    for value in into {
        *value = from[random.below(from.len())];
    }
}

fn percentiles(mut result: Vec<f64>, confidence: f64) -> Option<Interval> {
    result.sort_by(f64::total_cmp);
    let tail = (1.0 - confidence) / 2.0;
    Some(Interval {
        low: quantile_of_sorted(&result, tail)?,
        high: quantile_of_sorted(&result, 1.0 - tail)?,
    })
}

#[cfg(test)]
mod tests {
    use super::super::{mean, median, variance};
    use super::*;

    /// Survival times of treated mice (Efron and Tibshirani 1993, table 2.1).
    const TREATED: [f64; 7] = [94.0, 197.0, 16.0, 38.0, 99.0, 141.0, 23.0];

    #[test]
    fn standard_errors_match_the_published_values() {
        // Table 2.2: the standard error converges to 23.36 for the mean and to 37.83 for the median.
        let error = |statistic: fn(&[f64]) -> Option<f64>| {
            variance(&resampled(&TREATED, 1, statistic)).unwrap().sqrt()
        };
        assert!((error(mean) - 23.36).abs() < 1.2, "{}", error(mean));
        assert!((error(median) - 37.83).abs() < 2.0, "{}", error(median));
    }

    #[test]
    fn an_interval_contains_the_estimate_and_is_deterministic() {
        let result = interval(&TREATED, 0.95, 7, mean).unwrap();
        assert!(result.contains(mean(&TREATED).unwrap()), "{result:?}");
        assert_eq!(Some(result), interval(&TREATED, 0.95, 7, mean));
        assert!(result.low > 16.0 && result.high < 197.0, "{result:?}");
    }

    #[test]
    fn one_value_has_no_interval() {
        assert_eq!(interval(&[1.0], 0.95, 1, mean), None);
        assert_eq!(interval(&[], 0.95, 1, mean), None);
    }
}
