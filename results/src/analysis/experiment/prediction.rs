//! Predicts the recovery from a longer log or a larger state than there was time to measure.
//!
//! Both use one model, a straight line through the medians. It is used only if a line without the largest point predicts that point.

use super::estimate::Estimate;
use crate::analysis::statistics::line;
use crate::records::measurement::Measurement;
use serde::Serialize;

/// Maximum relative error in the test of a line. What a line adds to a measurement is taken to be as uncertain.
pub(crate) const TOLERANCE: f64 = 0.25;
/// The test uses only points up to this share of the largest. A close neighbour would pass any model.
const MAX_TRAINING_SHARE: f64 = 2.0 / 3.0;

/// A line, and its test.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Fit {
    /// Seconds for each write of log, or for each byte of state.
    pub slope: f64,
    /// The median at the largest point, and its prediction from the others.
    pub measured_s: f64,
    pub predicted_s: f64,
}

impl Fit {
    /// Returns `None` if there are too few points for the test.
    pub(super) fn new(mut points: Vec<(f64, f64)>) -> Option<Self> {
        points.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(&b.1)));
        let (largest, measured_s) = *points.last()?;
        let training =
            &points[..points.partition_point(|(x, _)| *x <= MAX_TRAINING_SHARE * largest)];
        let (last, last_s) = *training.last()?;
        // The slope between close points is only noise.
        if training[0].0 > MAX_TRAINING_SHARE * last {
            return None;
        }
        // More log or state never shortens a recovery.
        let slope = |points: &[(f64, f64)]| Some(line::fit(points)?.slope.max(0.0));
        Some(Self {
            slope: slope(&points)?,
            measured_s,
            predicted_s: last_s + slope(training)? * (largest - last),
        })
    }

    pub fn passes(&self) -> bool {
        (self.predicted_s / self.measured_s - 1.0).abs() <= TOLERANCE
    }

    /// Extends an estimate by this much more log or state. Returns `None` if the line has failed its test, or the estimate is
    /// only a bound.
    pub(super) fn extend(&self, estimate: &Estimate, growth: f64) -> Option<Estimate> {
        if !self.passes() {
            return None;
        }
        let (median, added) = (estimate.median.estimate()?, self.slope * growth);
        // The spread of the times grows in proportion to their median.
        let scaled = |value: f64, added: f64| value * (1.0 + added / median);
        Some(Estimate {
            reading: Measurement::Predicted(scaled(estimate.reading.estimate()?, added)),
            median: Measurement::Predicted(median + added),
            low: Some(estimate.low? + (1.0 - TOLERANCE) * added),
            high: Some(scaled(estimate.high?, (1.0 + TOLERANCE) * added)),
            samples: Vec::new(),
        })
    }
}
