//! Exact confidence bounds for a proportion, given k events in n trials (Clopper and Pearson 1934). For k = 0 the upper
//! bound is 1 - (1 - confidence)^(1/n), which is about 3/n at 95 %.

use super::Interval;
use statrs::function::beta::inv_beta_reg;

/// Returns the one-sided upper confidence bound for k events in n trials. Without trials, it is 1.
pub(crate) fn upper_bound(k: u64, n: u64, confidence: f64) -> f64 {
    if k >= n {
        return 1.0;
    }
    // The bound is a quantile of a beta distribution.
    inv_beta_reg((k + 1) as f64, (n - k) as f64, confidence)
}

/// Returns the one-sided lower confidence bound for k events in n trials.
pub(crate) fn lower_bound(k: u64, n: u64, confidence: f64) -> f64 {
    if n == 0 {
        return 0.0;
    }
    let k = k.min(n);
    1.0 - upper_bound(n - k, n, confidence)
}

/// Returns the two-sided confidence interval, with equal tails.
pub fn interval(k: u64, n: u64, confidence: f64) -> Interval {
    let one_sided = 0.5 + confidence / 2.0;
    Interval {
        low: lower_bound(k, n, one_sided),
        high: upper_bound(k, n, one_sided),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_events_give_an_upper_bound_of_about_three_in_n() {
        for (n, expected) in [
            (1, 0.95),
            (10, 0.258_866),
            (60, 0.048_703),
            (300, 0.009_936),
            (100_000, 0.000_030),
        ] {
            let found = upper_bound(0, n, 0.95);
            assert!((found - expected).abs() < 1e-6, "0 of {n}: {found}");
        }
    }

    /// The expected values come from published tables of Clopper-Pearson intervals.
    #[test]
    fn bounds_are_those_of_the_printed_tables() {
        let found = interval(2, 10, 0.95);
        assert!((found.low - 0.025_210_7).abs() < 1e-5, "{found:?}");
        assert!((found.high - 0.556_095_5).abs() < 1e-5, "{found:?}");
        let found = interval(7, 20, 0.95);
        assert!((found.low - 0.153_909).abs() < 1e-5, "{found:?}");
        assert!((found.high - 0.592_189).abs() < 1e-5, "{found:?}");
    }

    #[test]
    fn all_of_n_mirrors_none_of_n() {
        assert_eq!(upper_bound(10, 10, 0.95), 1.0);
        assert!((lower_bound(10, 10, 0.95) - (1.0 - 0.258_866)).abs() < 1e-6);
        assert_eq!(lower_bound(0, 10, 0.95), 0.0);
    }

    #[test]
    fn zero_trials_give_the_widest_interval() {
        assert_eq!(upper_bound(0, 0, 0.95), 1.0);
        assert_eq!(lower_bound(0, 0, 0.95), 0.0);
    }
}
