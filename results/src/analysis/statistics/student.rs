//! Student's t distribution, and the confidence intervals of means that follow from it.

use super::{Interval, mean, variance};
use statrs::distribution::{ContinuousCDF, StudentsT};

/// Returns the cumulative distribution function at `t`, for `freedom` degrees of freedom. It is NaN if undefined.
pub fn cdf(t: f64, freedom: f64) -> f64 {
    match StudentsT::new(0.0, 1.0, freedom) {
        Ok(distribution) if !t.is_nan() => distribution.cdf(t),
        _ => f64::NAN,
    }
}

/// Returns the inverse of [`cdf`]. `share` must be strictly between 0 and 1.
pub fn quantile(share: f64, freedom: f64) -> f64 {
    match StudentsT::new(0.0, 1.0, freedom) {
        Ok(distribution) => distribution.inverse_cdf(share),
        Err(_) => f64::NAN,
    }
}

/// Returns the confidence interval of the population mean, or `None` for fewer than two values.
pub fn mean_interval(values: &[f64], confidence: f64) -> Option<Interval> {
    let (mean, variance) = (mean(values)?, variance(values)?);
    let n = values.len() as f64;
    let half_width = quantile(0.5 + confidence / 2.0, n - 1.0) * (variance / n).sqrt();
    Some(Interval::around(mean, half_width))
}

/// Returns the confidence interval of `mean(b) - mean(a)` for samples of unequal variance (Welch 1947), or `None` if
/// either has fewer than two values.
pub fn difference(a: &[f64], b: &[f64], confidence: f64) -> Option<Interval> {
    let shift = mean(b)? - mean(a)?;
    let (part_a, part_b) = (variance(a)? / a.len() as f64, variance(b)? / b.len() as f64);
    let error = (part_a + part_b).sqrt();
    if error == 0.0 {
        return Some(Interval::around(shift, 0.0));
    }
    let freedom = (part_a + part_b).powi(2)
        / (part_a.powi(2) / (a.len() - 1) as f64 + part_b.powi(2) / (b.len() - 1) as f64);
    let half_width = quantile(0.5 + confidence / 2.0, freedom) * error;
    Some(Interval::around(shift, half_width))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_the_printed_tables() {
        for (share, freedom, expected) in [
            (0.975, 1.0, 12.706),
            (0.975, 10.0, 2.228),
            (0.95, 5.0, 2.015),
            (0.995, 30.0, 2.750),
            (0.025, 10.0, -2.228),
        ] {
            let found = quantile(share, freedom);
            assert!(
                (found - expected).abs() < 5e-4,
                "{share} {freedom}: {found}"
            );
        }
    }

    #[test]
    fn quantiles_invert_the_distribution_far_into_its_tail() {
        for freedom in [1.0, 1.3, 2.0, 7.5, 100.0, 10_000.0] {
            for tail in [0.4, 0.025, 1e-4, 1e-7] {
                let found = cdf(-quantile(1.0 - tail, freedom), freedom);
                assert!(
                    (found / tail - 1.0).abs() < 1e-4,
                    "{tail} {freedom}: {found}"
                );
            }
        }
        assert_eq!(cdf(f64::NEG_INFINITY, 3.0), 0.0);
        assert!(cdf(f64::NAN, 3.0).is_nan() && quantile(0.9, 0.0).is_nan());
    }

    /// R's `sleep` data (Student 1908): t.test(extra ~ group) gives -3.3654832 to 0.2054832.
    #[test]
    fn the_difference_of_two_drugs_is_the_published_one() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];
        let found = difference(&second, &first, 0.95).unwrap();
        assert!((found.low + 3.365_483_2).abs() < 1e-6, "{found:?}");
        assert!((found.high - 0.205_483_2).abs() < 1e-6, "{found:?}");
    }

    /// The same data paired by patient: -2.4598858 to -0.7001142.
    #[test]
    fn the_paired_difference_of_two_drugs_is_the_published_one() {
        let differences = [-1.2, -2.4, -1.3, -1.3, 0.0, -1.0, -1.8, -0.8, -4.6, -1.4];
        let found = mean_interval(&differences, 0.95).unwrap();
        assert!((found.low + 2.459_885_8).abs() < 1e-6, "{found:?}");
        assert!((found.high + 0.700_114_2).abs() < 1e-6, "{found:?}");
    }

    #[test]
    fn samples_without_spread_differ_exactly() {
        let found = difference(&[1.0, 1.0], &[3.0, 3.0], 0.95).unwrap();
        assert_eq!((found.low, found.high), (2.0, 2.0));
        assert_eq!(difference(&[1.0], &[3.0, 3.0], 0.95), None);
    }
}
