//! The `no regression` threshold, which compares a metric with its own values in earlier suite runs.
//!
//! Each suite run contributes one value: the median of the test's valid planned runs, on a logarithmic scale. The runs
//! within a suite run share a machine, so they are not independent, and one slow suite run proves nothing.
//!
//! The latest few values are a change if almost no other subset of that size is as extreme. This is an exact
//! permutation test, which holds for any distribution. While the history is too short for such a small p-value, the
//! latest values must lie beyond all earlier ones and also pass Student's t-test. The false-alarm rate is divided among
//! all thresholds of the suite.
//!
//! No state is stored. The history is replayed from the start, so `history.jsonl` is the only input.

use super::expect::no_regression_since;
use super::readings::with_one_definition;
use super::summary::{Summary, TestSummary};
use crate::amounts::pluralize;
use crate::analysis::metrics::{Better, Metric};
use crate::analysis::statistics::censored::Reading;
use crate::analysis::statistics::family::FLOOR;
use crate::analysis::statistics::{mean, median, student, variance};
use crate::records::conclusion::Outcome;
use crate::records::suite::{Run, RunOutcome, RunReason};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Pairs of the number of latest suite runs to test and the significance level. The longer window detects smaller
/// changes.
///
/// The levels add up to half of 1 in 1,000, because a false alarm lasts at most two suite runs on average: it ends with
/// the first one that is as good as the median.
const WINDOWS: [(usize, f64); 2] = [(3, 0.000_4), (7, 0.000_1)];
/// Minimum number of earlier suite runs in the baseline.
const MIN_BASELINE: usize = 7;
const MAX_BASELINE: usize = 100;
/// Minimum relative change. Machines drift, so smaller changes are ignored even if they are significant.
const MIN_CHANGE: f64 = 0.1;
/// The relative regression that a threshold should detect within three suite runs.
const TARGET_CHANGE: f64 = 0.2;
/// Substitute for 0, which has no logarithm.
const EPSILON: f64 = 1e-3;

/// The state of a `no regression` threshold after a suite run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegressionStatus {
    pub test: String,
    pub metric: String,
    /// The suite run in which an ongoing regression started.
    pub since: Option<String>,
    /// The median of the baseline. `nights` is the number of suite runs in it.
    pub usual: Option<f64>,
    /// Number of suite runs.
    pub nights: usize,
    /// Approximately the smallest regression that three suite runs detect with 90 % probability. 0.2 means 20 %.
    pub finds: Option<f64>,
    /// Whether this suite run has not measured the metric, or its values are too noisy to show a regression.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_undecided: bool,
    pub sentence: String,
}

impl RegressionStatus {
    pub fn outcome(&self) -> Outcome {
        if self.since.is_some() {
            Outcome::Missed
        } else if self.is_undecided {
            Outcome::NotJudged
        } else if self.finds.is_none() {
            // The history is still too short.
            Outcome::NotTested
        } else {
            Outcome::Passed
        }
    }
}

/// The values of one metric over suite runs. They are logarithms, with the sign chosen so that higher is worse.
#[derive(Clone, Debug)]
struct Series {
    /// This threshold's share of the suite's false-alarm rate.
    share: f64,
    /// The values that form the baseline.
    usual: Vec<f64>,
    /// The values of an ongoing regression.
    regressed_values: Vec<f64>,
}

impl Series {
    fn new(thresholds: usize) -> Self {
        Self {
            share: 1.0 / thresholds as f64,
            usual: Vec::new(),
            regressed_values: Vec::new(),
        }
    }

    fn push(&mut self, value: f64) {
        if !self.regressed_values.is_empty() {
            if value - median_or_zero(&self.usual) >= MIN_CHANGE.ln_1p() / 2.0 {
                return self.regressed_values.push(value);
            }
            // The regression is fixed. Discard its values, which would mask the next regression if they joined the
            // baseline.
            self.regressed_values.clear();
        }
        self.usual.push(value);
        for (suite_runs, level) in WINDOWS {
            let (base, latest) = self
                .usual
                .split_at(self.usual.len().saturating_sub(suite_runs));
            let (at, level) = (base.len(), level * self.share);
            if is_change(base, latest, 1.0, level) {
                self.regressed_values = self.usual.split_off(at);
                return;
            }
            if is_change(base, latest, -1.0, level) {
                // An improvement becomes the new baseline, so that losing it again is detected.
                self.usual.drain(..at);
                return;
            }
        }
        if self.usual.len() > MAX_BASELINE {
            self.usual.remove(0);
        }
    }

    /// Returns the latest values and their baseline if they are outliers but still too few for a verdict.
    fn suspect(&self) -> Option<(&[f64], &[f64])> {
        (1..WINDOWS[0].0).rev().find_map(|suite_runs| {
            let (base, latest) = self
                .usual
                .split_at(self.usual.len().checked_sub(suite_runs)?);
            let worst = base
                .iter()
                .copied()
                .fold(median_or_zero(base) + MIN_CHANGE.ln_1p(), f64::max);
            latest
                .iter()
                .all(|value| *value > worst)
                .then_some((latest, base))
        })
    }

    /// Returns [`RegressionStatus::finds`] as a logarithm, assuming normally distributed values.
    fn finds(&self) -> Option<f64> {
        let (suite_runs, level) = WINDOWS[0];
        let base = self.usual.len();
        let std_dev = variance(&self.usual)
            .filter(|_| base >= MIN_BASELINE + suite_runs)?
            .sqrt();
        // The best of three suite runs must be worse than the worst of the baseline.
        let mut min = 4.5 * std_dev;
        if rank_p_value(0, base, suite_runs) > level * self.share {
            let t = student::quantile(1.0 - level * self.share, (base + suite_runs - 2) as f64);
            min = min.max(t * error(std_dev, base, suite_runs) + 1.5 * std_dev);
        }
        Some(min.max(MIN_CHANGE.ln_1p() + std_dev))
    }
}

fn median_or_zero(values: &[f64]) -> f64 {
    median(values).unwrap_or_default()
}

/// Returns the probability that, in a random order, at most `beyond` baseline values are as extreme as the least
/// extreme of the latest values.
fn rank_p_value(beyond: usize, base: usize, latest: usize) -> f64 {
    (1..=latest)
        .map(|n| (beyond + n) as f64 / (base + n) as f64)
        .product()
}

/// Returns the standard error of the difference of two means, with the same floor as in comparisons.
fn error(std_dev: f64, base: usize, latest: usize) -> f64 {
    std_dev * (1.0 / base as f64 + 1.0 / latest as f64).sqrt() + FLOOR
}

/// Returns whether the latest values differ from the baseline. `sign` is 1 to test for a regression and -1 for an
/// improvement.
fn is_change(base: &[f64], latest: &[f64], sign: f64, level: f64) -> bool {
    let (m, n) = (base.len(), latest.len());
    let nearest = latest
        .iter()
        .map(|value| sign * value)
        .fold(f64::INFINITY, f64::min);
    let beyond = base
        .iter()
        .filter(|value| sign * **value >= nearest)
        .count();
    let t_test_p_value = || {
        let freedom = (m + n - 2) as f64;
        let squares = variance(base)? * (m - 1) as f64 + variance(latest)? * (n - 1) as f64;
        let t = sign * (mean(latest)? - mean(base)?) / error((squares / freedom).sqrt(), m, n);
        Some(student::cdf(-t, freedom))
    };
    m >= MIN_BASELINE
        && (rank_p_value(beyond, m, n) <= level
            || (beyond == 0 && t_test_p_value().is_some_and(|p| p <= level)))
        && sign * (median_or_zero(latest) - median_or_zero(base)) >= MIN_CHANGE.ln_1p()
}

/// Evaluates all `no regression` thresholds of a suite run.
pub(super) fn watch(summary: &Summary, history: &[Run]) -> Vec<RegressionStatus> {
    let configured = summary.tests.iter().flat_map(|test| {
        test.expect.iter().filter_map(move |(metric, expected)| {
            Some((
                test,
                Metric::by_name(metric)?,
                no_regression_since(expected)?,
            ))
        })
    });
    let configured: Vec<_> = configured.collect();
    let watched = configured.iter().map(|(test, metric, since)| {
        let (runs, left_out) = with_one_definition(history, &test.name, metric);
        let runs = runs.into_iter().filter(|run| run.night >= *since);
        let suite_runs = values_by_suite_run(runs, metric);
        let mut status = evaluate(
            test,
            metric,
            &suite_runs,
            &summary.night,
            Series::new(configured.len()),
        );
        if left_out > 0 && status.finds.is_none() {
            status.sentence +=
                "; it has started again, because the definition of the metric was corrected";
        }
        status
    });
    watched.collect()
}

/// Returns the value of each suite run that used the same load as the latest. A censored value counts as its lower
/// bound.
fn values_by_suite_run<'a>(
    runs: impl DoubleEndedIterator<Item = &'a Run>,
    metric: &Metric,
) -> Vec<(&'a str, f64)> {
    let mut suite_runs: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let mut load = None;
    let mut changed = false;
    for run in runs.rev() {
        let is_same = **load.get_or_insert(&run.load) == run.load;
        changed |= !is_same && !run.load.is_empty();
        // Runs without a recorded load are assumed to have used the earliest recorded one.
        let is_comparable = is_same || !changed;
        let counts = run.because == RunReason::Planned
            && run.ended == RunOutcome::Valid
            && run.machine_problems.is_empty();
        if let Some(reading) = run.reading(metric.name).filter(|_| is_comparable && counts) {
            suite_runs
                .entry(&run.night)
                .or_default()
                .push(reading.known());
        }
    }
    suite_runs
        .into_iter()
        .map(|(suite_run, values)| (suite_run, median_or_zero(&values)))
        .collect()
}

fn sign(metric: &Metric) -> f64 {
    match metric.better {
        Better::Lower => 1.0,
        Better::Higher => -1.0,
    }
}

fn evaluate(
    test: &TestSummary,
    metric: &Metric,
    suite_runs: &[(&str, f64)],
    current: &str,
    mut series: Series,
) -> RegressionStatus {
    // Clamp values to just below the resolution.
    let min = (0.999 * test.resolution.min_observable(metric.name)).max(EPSILON);
    for (_, value) in suite_runs {
        series.push(sign(metric) * value.max(min).ln());
    }
    let level = |values: &[f64]| match (sign(metric) * median_or_zero(values)).exp() {
        value if value <= min * 1.000_1 => 0.0,
        value => (value * 1e6).round() / 1e6,
    };
    let format_level = |values: &[f64]| {
        test.resolution
            .format_in_sentence(Reading::Exactly(level(values)), metric.name)
    };
    let since = suite_runs
        .get(suite_runs.len() - series.regressed_values.len())
        .map(|(suite_run, _)| (*suite_run).to_owned());
    let finds = series
        .finds()
        .map(|min| (sign(metric) * min).exp_m1().abs());
    let (usual, count) = (format_level(&series.usual), series.usual.len());
    let is_measured = (suite_runs.last()).is_some_and(|(suite_run, _)| *suite_run == current);
    // The first values of a real regression widen the spread too, so they do not count as noise.
    let is_too_noisy = series.suspect().is_none() && series.finds() > Some(3f64.ln());
    let sentence = match (&since, finds) {
        (Some(since), _) => format!(
            "regressed from {usual} ({}) to {} ({}, since {since})",
            pluralize(count, "suite run"),
            format_level(&series.regressed_values),
            pluralize(series.regressed_values.len(), "suite run")
        ),
        _ if !is_measured => {
            "not evaluated: no valid planned run measured it in this suite run".to_owned()
        }
        (None, None) => format!(
            "not evaluated yet: {count} of {} suite runs",
            MIN_BASELINE + WINDOWS[0].0
        ),
        _ if let Some((latest, base)) = series.suspect() => format!(
            "worse than in any earlier suite run, {} against {}, but only for {} so far",
            format_level(latest),
            format_level(base),
            pluralize(latest.len(), "suite run")
        ),
        (None, Some(_)) if is_too_noisy => format!(
            "too noisy to detect even a factor of 3: {usual} over {count} suite runs; increase `repeats`"
        ),
        (None, Some(finds)) => format!(
            "no regression shown: {usual} over {count} suite runs; three suite runs would detect one of about {:.0} %{}",
            finds * 100.0,
            if finds > TARGET_CHANGE {
                ", or a smaller one with more repeats"
            } else {
                ""
            }
        ),
    };
    RegressionStatus {
        test: test.name.clone(),
        metric: metric.name.to_owned(),
        since,
        usual: (count > 0).then(|| level(&series.usual)),
        nights: count,
        finds,
        is_undecided: !is_measured || is_too_noisy,
        sentence,
    }
}

#[cfg(test)]
mod tests;
