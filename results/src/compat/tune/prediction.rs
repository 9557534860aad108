//! Predicts the recovery time of a larger state or a longer log, and tests the prediction.
//!
//! The model is `time = a + b·state + c·log + d·state·log`. The shortest and the longest interval are measured at three state
//! sizes, which gives each a line over the state size. The slope of any other interval is interpolated by its log length.
//! Lines go through medians, so that an occasional second election does not tilt them.
//!
//! Each line is tested by fitting it without its largest point and predicting that point.

use super::tested::VariantResult;
use crate::analysis::statistics::random::Random;
use crate::analysis::statistics::{line, median, quantile};
use crate::records::tune::Sizing;
use itertools::Itertools;
use serde::Serialize;

/// Maximum relative error of a prediction that passes its test.
pub(crate) const TOLERANCE: f64 = 0.25;
/// Predictions are always given for this multiple of the largest measured state.
const PREDICTED_MULTIPLE: u64 = 4;
/// The test of the longest log uses only logs of at most this share of its length. A close neighbour would pass any model.
const MAX_TRAINING_LOG_SHARE: f64 = 2.0 / 3.0;
const RESAMPLES: usize = 200;
const SEED: u64 = 52;

/// Recovery times beyond what was measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Prediction {
    pub checks: Vec<FitCheck>,
    /// Empty unless every check of the state size has passed.
    pub recoveries: Vec<PredictedRecovery>,
}

/// The prediction of a measured point by a fit that has not seen it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FitCheck {
    pub of: Dimension,
    /// The variant that was held out.
    pub variant: usize,
    pub setting: String,
    pub predicted_ms: f64,
    pub measured_ms: f64,
    /// The error relative to the measurement; positive if the prediction was too long.
    pub error: f64,
    pub passed: bool,
}

/// The variable that recovery time is fitted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dimension {
    StateSize,
    LogLength,
}

/// The predicted median recovery time of a setting with a larger state.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PredictedRecovery {
    pub variant: usize,
    pub setting: String,
    pub state_bytes: u64,
    pub median_ms: f64,
    /// The 95 % interval that the noise of the measurements causes. It does not cover an error of the model.
    pub low_ms: f64,
    pub high_ms: f64,
}

/// The recovery times at one state size or log length.
type Point = (f64, Vec<f64>);

/// A slope with its 95 % bootstrap interval.
#[derive(Clone, Copy, Debug, Default)]
struct Slope {
    value: f64,
    low: f64,
    high: f64,
}

impl Slope {
    /// Fits a slope to the points. One that is not significantly positive counts as zero, because extrapolating noise
    /// would only add error.
    fn fit(points: &[Point]) -> Option<Self> {
        let value = slope(points)?;
        let mut random = Random::new(SEED);
        let slopes = Vec::from_iter((0..RESAMPLES).filter_map(|_| {
            let resampled = points.iter().map(|(x, times)| {
                let drawn = times.iter().map(|_| times[random.below(times.len())]);
                (*x, drawn.collect())
            });
            slope(&Vec::from_iter(resampled))
        }));
        let (low, high) = (quantile(&slopes, 0.025)?, quantile(&slopes, 0.975)?);
        Some(Self {
            value: if low > 0.0 { value } else { 0.0 },
            low: low.min(value).max(0.0),
            high: high.max(value).max(0.0),
        })
    }

    /// Returns the slope at `share` of the way to `other`.
    fn towards(self, other: Self, share: f64) -> Self {
        let between = |from: f64, to: f64| from + share * (to - from);
        Self {
            value: between(self.value, other.value),
            low: between(self.low, other.low),
            high: between(self.high, other.high),
        }
    }
}

fn slope(points: &[Point]) -> Option<f64> {
    let medians = points
        .iter()
        .filter_map(|(x, times)| Some((*x, median(times)?)));
    Some(line::fit(&Vec::from_iter(medians))?.slope)
}

/// Returns `None` if recoveries timed out, since their times are only lower bounds.
fn point(x: f64, tested: &VariantResult) -> Option<Point> {
    let times = tested
        .recoveries
        .iter()
        .map(|recovery| recovery.reading().known());
    (!tested.is_censored()).then(|| (x, times.collect()))
}

impl FitCheck {
    /// Predicts the last of `points`, which is that of `held_out`, from the others.
    fn new(of: Dimension, held_out: &VariantResult, points: &[Point]) -> Option<Self> {
        let ((x, _), training_points) = points.split_last()?;
        let (last_x, last_times) = training_points.last()?;
        let predicted_ms = median(last_times)? + Slope::fit(training_points)?.value * (x - last_x);
        let error = predicted_ms / held_out.median_ms - 1.0;
        Some(Self {
            of,
            variant: held_out.variant,
            setting: held_out.name.clone(),
            predicted_ms,
            measured_ms: held_out.median_ms,
            error,
            passed: error.abs() <= TOLERANCE,
        })
    }
}

impl Prediction {
    /// `levels` are the settings that were measured at `measured_bytes`, each with its log length if it is an interval.
    pub(super) fn new(
        sizing: &Sizing,
        measured_bytes: u64,
        levels: &[(Option<f64>, &VariantResult)],
        all: &[VariantResult],
    ) -> Self {
        let mut prediction = Self::default();
        let anchors = Vec::from_iter(sizing.smaller.iter().map(|state| state.full).unique());
        let mut slopes = Vec::new();
        for (log, full) in levels
            .iter()
            .filter(|(_, result)| anchors.contains(&result.variant))
        {
            let smaller = sizing
                .smaller
                .iter()
                .filter(|state| state.full == full.variant);
            let smaller = smaller
                .sorted_by_key(|state| state.bytes)
                .filter_map(|state| {
                    let tested = all.iter().find(|result| result.variant == state.variant)?;
                    point(state.bytes as f64, tested)
                });
            let Some(largest) = point(measured_bytes as f64, full) else {
                continue;
            };
            let points = Vec::from_iter(smaller.chain([largest]));
            if let Some(check) = FitCheck::new(Dimension::StateSize, full, &points) {
                prediction.checks.push(check);
                slopes.extend(Slope::fit(&points).map(|slope| (*log, full.variant, slope)));
            }
        }
        if slopes.len() == anchors.len() && prediction.passed(Dimension::StateSize) {
            let requested = Some(sizing.state_bytes).filter(|bytes| *bytes > measured_bytes);
            let sizes = requested
                .into_iter()
                .chain([PREDICTED_MULTIPLE * measured_bytes]);
            for state_bytes in sizes.sorted().dedup() {
                let growth = (state_bytes - measured_bytes) as f64;
                let finished = levels.iter().filter(|(_, result)| !result.is_censored());
                prediction
                    .recoveries
                    .extend(finished.filter_map(|(log, result)| {
                        let slope = slope_at(&slopes, *log, result.variant)?;
                        Some(PredictedRecovery {
                            variant: result.variant,
                            setting: result.name.clone(),
                            state_bytes,
                            median_ms: result.median_ms + slope.value * growth,
                            low_ms: result.median_ms + slope.low * growth,
                            high_ms: result.median_ms + slope.high * growth,
                        })
                    }));
            }
        }
        prediction.checks.extend(check_log_length(levels));
        prediction
    }

    /// Returns whether the fit to this dimension has been tested, and has passed every test.
    pub fn passed(&self, dimension: Dimension) -> bool {
        let mut checks = self
            .checks
            .iter()
            .filter(|check| check.of == dimension)
            .peekable();
        checks.peek().is_some() && checks.all(|check| check.passed)
    }

    pub fn recovery(&self, variant: usize, state_bytes: u64) -> Option<&PredictedRecovery> {
        let mut recoveries = self.recoveries.iter();
        recoveries
            .find(|recovery| recovery.variant == variant && recovery.state_bytes == state_bytes)
    }
}

/// Returns a variant's slope over the state size: the measured one, or else one interpolated by its log length.
fn slope_at(
    measured: &[(Option<f64>, usize, Slope)],
    log: Option<f64>,
    variant: usize,
) -> Option<Slope> {
    if let Some((.., measured_slope)) = measured
        .iter()
        .find(|(_, measured_variant, _)| *measured_variant == variant)
    {
        return Some(*measured_slope);
    }
    let ((short, _, first), (long, _, last)) = (measured.first()?, measured.last()?);
    let (short, long) = ((*short)?, (*long)?);
    let share = ((log? - short) / (long - short)).clamp(0.0, 1.0);
    (long > short).then(|| first.towards(*last, share))
}

/// Predicts the longest log from the clearly shorter ones.
fn check_log_length(levels: &[(Option<f64>, &VariantResult)]) -> Option<FitCheck> {
    let known = levels
        .iter()
        .filter_map(|(log, result)| Some((point((*log)?, result)?, *result)));
    let mut known = Vec::from_iter(known.sorted_by(|a, b| a.0.0.total_cmp(&b.0.0)));
    let (longest, held_out) = known.pop()?;
    let shorter = known.into_iter().map(|(point, _)| point);
    let mut points =
        Vec::from_iter(shorter.filter(|(log, _)| *log <= MAX_TRAINING_LOG_SHARE * longest.0));
    points.push(longest);
    FitCheck::new(Dimension::LogLength, held_out, &points)
}
