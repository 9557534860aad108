//! Reduces the samples of one metric to the value that is checked against a target.

use crate::analysis::statistics::{
    bootstrap, by_rank, mean, median, proportion, student, variance,
};
use crate::records::experiment::{Cell, Experiment, Metric};
use crate::records::measurement::{Measurement, TargetStatus};
use serde::Serialize;

/// A target for a recovery time applies to this share of the recoveries.
const SHARE: f64 = 0.95;
/// Fewer samples say nothing about their spread.
pub const MIN_SAMPLES: u32 = 3;
/// With fewer, a time must meet its target by this factor.
const MARGIN_OF_FEW: f64 = 2.0;
/// Two costs differ clearly if all samples of one exceed all of the other by this factor.
const CLEAR_RATIO: f64 = 1.15;
/// Minimum number of samples for a confidence interval, and the seed that makes it reproducible.
const MIN_PRECISION_SAMPLES: usize = 5;
const SEED: u64 = 11;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Estimate {
    /// The 95th percentile of a recovery time, the worst loss, or the median of a cost.
    pub reading: Measurement,
    pub median: Measurement,
    /// A limit below `low` is missed, and one of at least `high` is met. Any other is undecided.
    pub low: Option<f64>,
    pub high: Option<f64>,
    pub samples: Vec<Measurement>,
}

impl Estimate {
    /// Estimates the 95th percentile of a recovery time.
    pub fn recovery(samples: Vec<Measurement>) -> Self {
        // A recovery without a time may have been instant, or endless.
        let mut times = Vec::from_iter(samples.iter().map(|sample| sample.value().unwrap_or(0.0)));
        times.sort_by(f64::total_cmp);
        let (Some(by_rank), true) = (by_rank(&times, SHARE), has_value(&samples)) else {
            return Self {
                samples,
                ..Self::default()
            };
        };
        let low = Some(times[times.len() - significant_count(times.len())]);
        if !samples.iter().all(|sample| sample.is_measured()) {
            let median = median(&times).map_or_else(Measurement::default, Measurement::AtLeast);
            return Self {
                reading: Measurement::AtLeast(by_rank),
                median,
                low,
                high: None,
                samples,
            };
        }
        let bound = prediction_bound(&times).map(|bound| bound.max(by_rank));
        Self {
            reading: Measurement::Measured(bound.unwrap_or(by_rank)),
            median: median(&times).into(),
            low,
            high: bound.or(Some(MARGIN_OF_FEW * by_rank)),
            samples,
        }
    }

    /// Returns the largest of some losses. A lower bound leaves it exact if another crash has hit the worst moment and lost more.
    pub fn worst(samples: Vec<Measurement>) -> Self {
        let largest = |value: fn(Measurement) -> Option<f64>| {
            samples.iter().copied().filter_map(value).reduce(f64::max)
        };
        let is_complete = samples.iter().all(|sample| sample.value().is_some());
        let reading = match (largest(Measurement::estimate), largest(Measurement::value)) {
            (Some(worst), Some(seen)) if is_complete && worst >= seen => {
                let is_measured = samples.contains(&Measurement::Measured(worst));
                if is_measured {
                    Measurement::Measured(worst)
                } else {
                    Measurement::Predicted(worst)
                }
            }
            (_, Some(seen)) => Measurement::AtLeast(seen),
            (_, None) => Measurement::default(),
        };
        Self::from_reading(reading, samples)
    }

    /// Returns the median of a cost. Samples that cover whole checkpoint cycles take precedence over bounds, unless a bound
    /// exceeds them.
    pub fn cost(samples: Vec<Measurement>) -> Self {
        let exact = Vec::from_iter(
            samples
                .iter()
                .copied()
                .filter(|sample| sample.estimate().is_some()),
        );
        let typical = Measurement::combine(&exact, median);
        let is_consistent = |sample: &Measurement| match sample {
            Measurement::AtLeast(bound) => Some(*bound) <= typical.value(),
            _ => true,
        };
        if exact.is_empty() || !samples.iter().all(is_consistent) {
            return Self::from_reading(Measurement::combine(&samples, median), samples);
        }
        let mut estimate = Self::from_reading(typical, samples);
        if estimate
            .samples
            .iter()
            .any(|sample| sample.value().is_none())
        {
            // The missing samples could have moved the median.
            estimate.high = None;
        }
        estimate
    }

    pub(super) fn from_reading(reading: Measurement, samples: Vec<Measurement>) -> Self {
        let (low, high) = match reading {
            Measurement::AtLeast(value) => (Some(value), None),
            Measurement::AtMost(value) => (None, Some(value)),
            _ => (reading.value(), reading.value()),
        };
        Self {
            reading,
            median: reading,
            low,
            high,
            samples,
        }
    }

    pub fn against(&self, limit: f64) -> TargetStatus {
        if self.low.is_some_and(|low| low > limit) {
            TargetStatus::Missed
        } else if self.high.is_some_and(|high| high <= limit) {
            TargetStatus::Met
        } else {
            TargetStatus::Undecided
        }
    }

    /// Returns whether it may be below `other`: one of its samples is well below one of the other's.
    pub(super) fn may_be_below(&self, other: &Self) -> bool {
        let min = self.estimates().reduce(f64::min);
        let max = other
            .samples
            .iter()
            .filter_map(|sample| sample.value())
            .reduce(f64::max);
        min.zip(max)
            .is_some_and(|(min, max)| CLEAR_RATIO * min < max)
    }

    /// Returns whether it is below `other` by more than the noise of either.
    pub(super) fn is_clearly_below(&self, other: &Self) -> bool {
        let has_spread = |estimate: &Self| {
            estimate.reading.estimate().is_some() && estimate.estimates().count() > 1
        };
        let (max, min) = (
            self.estimates().reduce(f64::max),
            other.estimates().reduce(f64::min),
        );
        has_spread(self)
            && has_spread(other)
            && max
                .zip(min)
                .is_some_and(|(max, min)| CLEAR_RATIO * max < min)
    }

    /// Returns the samples that are no bounds.
    fn estimates(&self) -> impl Iterator<Item = f64> {
        self.samples.iter().filter_map(|sample| sample.estimate())
    }
}

/// Returns the half-width of the 95 % interval of a cell's mean recovery time, relative to the mean.
pub fn relative_half_width(experiment: &Experiment, cell: &Cell) -> f64 {
    let samples = Vec::from_iter(
        experiment
            .trials_of(cell.number)
            .filter(|trial| !trial.is_undecided())
            .flat_map(|trial| trial.readings(Metric::recovery_from(cell.fault))),
    );
    let times = Vec::from_iter(samples.iter().filter_map(|sample| sample.value()));
    // A mean without the recoveries that did not end would be too low.
    let is_known =
        times.len() >= MIN_PRECISION_SAMPLES && samples.iter().all(|sample| sample.is_measured());
    match mean(&times).zip(bootstrap::interval(&times, 0.95, SEED, mean)) {
        Some((mean, interval)) if is_known && mean > 0.0 => {
            (interval.high - mean).max(mean - interval.low) / mean
        }
        _ => f64::INFINITY,
    }
}

fn has_value(samples: &[Measurement]) -> bool {
    samples.iter().any(|sample| sample.value().is_some())
}

/// Returns the time that one more recovery stays within with 95 % confidence. A few samples say little about their own tail.
fn prediction_bound(times: &[f64]) -> Option<f64> {
    if times.len() < MIN_SAMPLES as usize {
        return None;
    }
    let count = times.len() as f64;
    let spread = (variance(times)? * (1.0 + 1.0 / count)).sqrt();
    Some(mean(times)? + student::quantile(SHARE, count - 1.0) * spread)
}

/// Returns how many of `count` recoveries must exceed a limit to show that more than 5 % do.
fn significant_count(count: usize) -> usize {
    let is_significant =
        |slow: &usize| proportion::lower_bound(*slow as u64, count as u64, SHARE) > 1.0 - SHARE;
    (1..count).find(is_significant).unwrap_or(count)
}
