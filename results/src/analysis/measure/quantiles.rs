//! Quantiles of latencies and of recovery times.

use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::nearest_rank;
use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};

/// Quantiles of many latencies, in milliseconds. All are zero if there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quantiles {
    /// Number of successful requests.
    pub n: u64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p99_9_ms: f64,
    pub max_ms: f64,
}

/// Nearest-rank quantiles of a few recovery times, in milliseconds. Censored values rank above all exact ones
/// ([`crate::analysis::statistics::censored`]).
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Distribution {
    pub n: u64,
    /// A quantile is null if there are no values or if it falls on a censored value. In the latter case, the
    /// corresponding `_at_least_ms` field holds a lower bound.
    pub p50_ms: Option<f64>,
    pub p95_ms: Option<f64>,
    pub max_ms: Option<f64>,
    /// How many of the `n` values are censored.
    #[serde(default, skip_serializing_if = "crate::records::recorded::is_zero")]
    #[serde(rename = "cut_off")]
    pub censored: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_at_least_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p95_at_least_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_at_least_ms: Option<f64>,
}

/// A latency histogram from one microsecond to one hour, with three significant digits.
#[derive(Clone, Debug)]
pub(crate) struct Latencies {
    histogram: Histogram<u64>,
    /// Number of values of successful requests. The others timed out, or were due but not sent.
    served: u64,
}

impl Latencies {
    pub fn new() -> Self {
        let histogram = Histogram::new_with_bounds(1, 3_600_000_000, 3)
            .expect("constant bounds that hdrhistogram accepts");
        Self {
            histogram,
            served: 0,
        }
    }

    pub fn record(&mut self, nanoseconds: u64, is_served: bool) {
        self.histogram
            .saturating_record(nanoseconds.div_ceil(1_000));
        self.served += u64::from(is_served);
    }

    pub fn quantiles(&self) -> Quantiles {
        let at = |quantile| self.histogram.value_at_quantile(quantile) as f64 / 1e3;
        if self.histogram.is_empty() {
            return Quantiles::default();
        }
        Quantiles {
            n: self.served,
            p50_ms: at(0.5),
            p90_ms: at(0.9),
            p99_ms: at(0.99),
            p99_9_ms: at(0.999),
            max_ms: self.histogram.max() as f64 / 1e3,
        }
    }
}

impl Distribution {
    /// Computes the distribution of uncensored values.
    pub(crate) fn from_values(values_ms: impl IntoIterator<Item = f64>) -> Self {
        Self::from_readings(values_ms.into_iter().map(Reading::Exactly))
    }

    pub(crate) fn from_readings(readings_ms: impl IntoIterator<Item = Reading>) -> Self {
        let readings: Vec<Reading> = readings_ms.into_iter().collect();
        let at = |quantile: f64| {
            let found = censored::quantile(&readings, |values| {
                let mut sorted = values.to_vec();
                sorted.sort_by(f64::total_cmp);
                nearest_rank(&sorted, quantile)
            });
            let bound = found.filter(|found| !found.is_exact());
            (found.and_then(Reading::exact), bound.map(Reading::known))
        };
        let (p50_ms, p50_at_least_ms) = at(0.5);
        let (p95_ms, p95_at_least_ms) = at(0.95);
        let (max_ms, max_at_least_ms) = at(1.0);
        Self {
            n: readings.len() as u64,
            p50_ms,
            p95_ms,
            max_ms,
            censored: readings
                .iter()
                .filter(|reading| !reading.is_exact())
                .count() as u64,
            p50_at_least_ms,
            p95_at_least_ms,
            max_at_least_ms,
        }
    }

    pub fn p50(&self) -> Option<Reading> {
        Reading::from_parts(self.p50_ms, self.p50_at_least_ms)
    }

    pub(crate) fn p95(&self) -> Option<Reading> {
        Reading::from_parts(self.p95_ms, self.p95_at_least_ms)
    }

    pub fn max(&self) -> Option<Reading> {
        Reading::from_parts(self.max_ms, self.max_at_least_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_of_a_thousand_known_latencies_are_exact_to_three_digits() {
        let mut latencies = Latencies::new();
        for n in 1..=1_000u64 {
            latencies.record(n * 1_000_000, true);
        }
        let q = latencies.quantiles();
        assert_eq!(q.n, 1_000);
        for (found, expected) in [
            (q.p50_ms, 500.0),
            (q.p90_ms, 900.0),
            (q.p99_ms, 990.0),
            (q.p99_9_ms, 999.0),
            (q.max_ms, 1_000.0),
        ] {
            assert!((found / expected - 1.0).abs() < 0.002, "{found} {expected}");
        }
    }

    #[test]
    fn a_latency_beyond_the_range_is_clamped() {
        let mut latencies = Latencies::new();
        latencies.record(u64::MAX, true);
        assert!(latencies.quantiles().max_ms >= 3_600_000.0);
    }

    #[test]
    fn few_values_are_ranked_not_interpolated() {
        let d = Distribution::from_values([30.0, 10.0, 20.0, 40.0]);
        assert_eq!(d.n, 4);
        assert_eq!(d.p50_ms, Some(20.0));
        assert_eq!(d.p95_ms, Some(40.0));
        assert_eq!(d.max_ms, Some(40.0));
        assert_eq!(Distribution::from_values([]).p50_ms, None);
    }

    #[test]
    fn a_quantile_on_a_censored_value_is_a_lower_bound() {
        let exact_readings = [900.0, 1_100.0, 1_200.0].map(Reading::Exactly);
        let censored = [700.0, 800.0, 1_500.0].map(Reading::AtLeast);
        let d = Distribution::from_readings(exact_readings.into_iter().chain(censored));
        assert_eq!((d.n, d.censored), (6, 3));
        assert_eq!(d.p50(), Some(Reading::Exactly(1_200.0)));
        assert_eq!((d.p95_ms, d.p95_at_least_ms), (None, Some(1_500.0)));
        assert_eq!(d.max(), Some(Reading::AtLeast(1_500.0)));
    }
}
