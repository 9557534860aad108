//! Summarizes durations, including censored ones, whose end was not observed.

use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::{bootstrap, by_rank, mean};
use crate::records::sweep::WaitTime;
use serde::{Deserialize, Serialize};

/// Summary statistics of durations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    pub n: u64,
    /// Number of durations whose end was not observed.
    pub censored: u64,
    /// Number of durations below the resolution of the probes. They count as that resolution.
    pub below_resolution: u64,
    /// `None` if any duration is censored.
    pub mean_ms: Option<f64>,
    /// The 95 % bootstrap interval of the mean.
    pub mean_low_ms: Option<f64>,
    pub mean_high_ms: Option<f64>,
    pub p50: Option<Quantile>,
    pub p95: Option<Quantile>,
    pub max: Option<Quantile>,
}

/// A quantile of durations. It is only a lower bound (`longer`) if its rank falls on a censored duration.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Quantile {
    pub ms: f64,
    #[serde(default)]
    pub longer: bool,
    /// Upper end of its 95 % bootstrap interval; `None` for fewer than two durations, or if that end is censored.
    pub high_ms: Option<f64>,
}

impl Quantile {
    pub fn reading(&self) -> Reading {
        Reading::new(self.ms, self.longer)
    }
}

/// A fixed seed makes the intervals reproducible.
const SEED: u64 = 11;

impl Summary {
    pub fn new(waited: &[WaitTime]) -> Self {
        let readings = waited.iter().map(|duration| duration.reading());
        // A mean without the censored durations would be too low.
        let uncensored: Option<Vec<f64>> = readings.clone().map(Reading::exact).collect();
        let uncensored = uncensored.unwrap_or_default();
        let mut readings: Vec<Reading> = readings.collect();
        readings.sort_by(|a, b| a.order(*b));
        let below = |duration: &&WaitTime| matches!(duration, WaitTime::ShorterThanMs(_));
        let interval = bootstrap::interval(&uncensored, 0.95, SEED, mean);
        Self {
            n: waited.len() as u64,
            censored: readings
                .iter()
                .filter(|duration| !duration.is_exact())
                .count() as u64,
            below_resolution: waited.iter().filter(below).count() as u64,
            mean_ms: mean(&uncensored),
            mean_low_ms: interval.map(|interval| interval.low),
            mean_high_ms: interval.map(|interval| interval.high),
            p50: quantile(&readings, 0.5),
            p95: quantile(&readings, 0.95),
            max: quantile(&readings, 1.0),
        }
    }
}

/// Returns the nearest-rank quantile of sorted readings.
fn quantile(sorted: &[Reading], q: f64) -> Option<Quantile> {
    let rank = |values: &[f64]| by_rank(values, q);
    let found = censored::quantile(sorted, rank)?;
    // Resample ranks instead of values, so that a censored duration stays the longest.
    let positions: Vec<f64> = (0..sorted.len()).map(|position| position as f64).collect();
    let high = bootstrap::interval(&positions, 0.95, SEED, rank);
    let high = high.and_then(|interval| sorted.get(interval.high.ceil() as usize));
    Some(Quantile {
        ms: found.known(),
        longer: !found.is_exact(),
        high_ms: high.and_then(|duration| duration.exact()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uncensored(values: &[f64]) -> Vec<WaitTime> {
        values.iter().map(|ms| WaitTime::Ms(*ms)).collect()
    }

    #[test]
    fn uncensored_durations_have_a_mean_with_a_confidence_interval() {
        let summary = Summary::new(&uncensored(&[10.0, 20.0, 30.0, 40.0]));
        assert_eq!((summary.n, summary.mean_ms), (4, Some(25.0)));
        let (low, high) = (summary.mean_low_ms.unwrap(), summary.mean_high_ms.unwrap());
        assert!((10.0..25.0).contains(&low) && (25.0..=40.0).contains(&high));
        assert_eq!(summary.p50.unwrap().ms, 20.0);
        assert_eq!(summary.p95.unwrap().ms, 40.0);
    }

    #[test]
    fn a_censored_duration_ranks_last_and_leaves_no_mean() {
        let mut waited = uncensored(&[10.0, 20.0, 30.0]);
        waited.insert(0, WaitTime::LongerThanMs(5.0));
        let summary = Summary::new(&waited);
        assert_eq!((summary.censored, summary.mean_ms), (1, None));
        assert_eq!(summary.p50.unwrap().ms, 20.0);
        let worst = summary.p95.unwrap();
        // One of the four took 30 ms, so the longest took at least that.
        assert!(worst.longer && worst.ms == 30.0 && !worst.reading().is_within(60.0));
    }

    #[test]
    fn a_duration_below_the_resolution_counts_as_the_resolution() {
        let summary = Summary::new(&[WaitTime::ShorterThanMs(20.0), WaitTime::Ms(40.0)]);
        assert_eq!((summary.below_resolution, summary.mean_ms), (1, Some(30.0)));
        assert!(WaitTime::ShorterThanMs(20.0).reading().is_within(20.0));
    }

    #[test]
    fn empty_and_fully_censored_samples_have_no_exact_statistics() {
        let none = Summary::new(&[]);
        assert_eq!((none.n, none.p50, none.mean_ms), (0, None, None));
        let all = Summary::new(&[WaitTime::LongerThanMs(9.0), WaitTime::LongerThanMs(8.0)]);
        assert!(all.p50.unwrap().longer && all.p50.unwrap().high_ms.is_none());
    }
}
