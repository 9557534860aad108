//! The threshold `no regression`: a measure held against its own earlier nights.
//!
//! A night is one value, the median of the test's valid planned runs, on a logarithmic scale as in a comparison. Runs of one
//! night share its machine, so they are no independent evidence, and one slow night proves nothing.
//!
//! The latest few nights are a change if hardly any other choice of as many nights lies so far out: a permutation test, whose p
//! is counted, not drawn, and holds for any distribution. While there are too few nights for so small a p, the latest must lie
//! beyond all earlier ones and pass Student's t besides. The chance of a false alarm is divided among all thresholds of the suite.
//!
//! Nothing is stored: the nights are gone through from the first, so `history.jsonl` is all that this needs.

use super::expect::no_regression_since;
use super::summary::{Summary, Tested};
use crate::amounts::several;
use crate::analysis::metrics::{Better, Metric};
use crate::analysis::statistics::censored::Reading;
use crate::analysis::statistics::family::FLOOR;
use crate::analysis::statistics::{mean, median, student, variance};
use crate::records::suite::{Because, Ended, Run};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// So many of the latest nights are tested, at this level; the longer look finds what is too small for the shorter. Together
/// half of 1 in 1,000, since a false alarm ends with the first night as good as the median: after two on average, at the latest.
const LOOKS: [(usize, f64); 2] = [(3, 0.000_4), (7, 0.000_1)];
/// Earlier nights that they are held against.
const BASE_LEAST: usize = 7;
const BASE_MOST: usize = 100;
/// Machines drift: a smaller change is none, however sure.
const CHANGE_LEAST: f64 = 0.1;
/// The regression that a threshold should find within three nights.
const WANTED: f64 = 0.2;
/// Stands for 0, which has no logarithm.
const NOTHING: f64 = 1e-3;

/// How a threshold `no regression` stands after a night.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Watch {
    pub test: String,
    pub metric: String,
    /// The first night of a regression that lasts.
    pub since: Option<String>,
    /// The median of the nights that it is held against, and their number.
    pub usual: Option<f64>,
    pub nights: usize,
    /// About the least regression that is found within three nights in nine of ten cases: 0.2 is 20 %.
    pub finds: Option<f64>,
    pub sentence: String,
}

/// One measure, night after night. Values are logarithms, and more is worse.
#[derive(Clone, Debug)]
struct Series {
    /// Its part of the suite's false alarms.
    share: f64,
    /// The nights of the usual level.
    usual: Vec<f64>,
    /// Those of a regression that lasts.
    worse: Vec<f64>,
}

impl Series {
    fn new(thresholds: usize) -> Self {
        Self {
            share: 1.0 / thresholds as f64,
            usual: Vec::new(),
            worse: Vec::new(),
        }
    }

    fn push(&mut self, value: f64) {
        if !self.worse.is_empty() {
            if value - middle(&self.usual) >= CHANGE_LEAST.ln_1p() / 2.0 {
                return self.worse.push(value);
            }
            // It is mended. Among the usual nights these would hide the next regression.
            self.worse.clear();
        }
        self.usual.push(value);
        for (nights, level) in LOOKS {
            let (base, latest) = self.usual.split_at(self.usual.len().saturating_sub(nights));
            let (at, level) = (base.len(), level * self.share);
            if is_change(base, latest, 1.0, level) {
                self.worse = self.usual.split_off(at);
                return;
            }
            if is_change(base, latest, -1.0, level) {
                // What was won is not to be lost unnoticed.
                self.usual.drain(..at);
                return;
            }
        }
        if self.usual.len() > BASE_MOST {
            self.usual.remove(0);
        }
    }

    /// The latest nights, and those before them, if they stand out but are too few to be judged.
    fn suspect(&self) -> Option<(&[f64], &[f64])> {
        (1..LOOKS[0].0).rev().find_map(|nights| {
            let (base, latest) = self.usual.split_at(self.usual.len().checked_sub(nights)?);
            let worst = base
                .iter()
                .copied()
                .fold(middle(base) + CHANGE_LEAST.ln_1p(), f64::max);
            latest
                .iter()
                .all(|value| *value > worst)
                .then_some((latest, base))
        })
    }

    /// See [`Watch::finds`]; as a logarithm, and for nights that scatter normally.
    fn finds(&self) -> Option<f64> {
        let (nights, level) = LOOKS[0];
        let base = self.usual.len();
        let scatter = variance(&self.usual)
            .filter(|_| base >= BASE_LEAST + nights)?
            .sqrt();
        // The best of three nights must lie beyond the worst of the earlier ones.
        let mut least = 4.5 * scatter;
        if chance(0, base, nights) > level * self.share {
            let t = student::quantile(1.0 - level * self.share, (base + nights - 2) as f64);
            least = least.max(t * error(scatter, base, nights) + 1.5 * scatter);
        }
        Some(least.max(CHANGE_LEAST.ln_1p() + scatter))
    }
}

fn middle(values: &[f64]) -> f64 {
    median(values).unwrap_or_default()
}

/// That, of nights in any order, at most `beyond` earlier ones reach the nearest of the latest.
fn chance(beyond: usize, base: usize, latest: usize) -> f64 {
    (1..=latest)
        .map(|n| (beyond + n) as f64 / (base + n) as f64)
        .product()
}

/// The standard error of the difference of two means, as a comparison has it.
fn error(scatter: f64, base: usize, latest: usize) -> f64 {
    scatter * (1.0 / base as f64 + 1.0 / latest as f64).sqrt() + FLOOR
}

/// `sign`: 1 to the worse, -1 to the better.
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
    let by_student = || {
        let freedom = (m + n - 2) as f64;
        let squares = variance(base)? * (m - 1) as f64 + variance(latest)? * (n - 1) as f64;
        let t = sign * (mean(latest)? - mean(base)?) / error((squares / freedom).sqrt(), m, n);
        Some(student::below(-t, freedom))
    };
    m >= BASE_LEAST
        && (chance(beyond, m, n) <= level
            || (beyond == 0 && by_student().is_some_and(|p| p <= level)))
        && sign * (middle(latest) - middle(base)) >= CHANGE_LEAST.ln_1p()
}

/// All thresholds `no regression` of a night's tests.
pub(super) fn watch(summary: &Summary, history: &[Run]) -> Vec<Watch> {
    let wanted = summary.tests.iter().flat_map(|test| {
        test.expect.iter().filter_map(move |(metric, expected)| {
            Some((
                test,
                Metric::by_name(metric)?,
                no_regression_since(expected)?,
            ))
        })
    });
    let wanted: Vec<_> = wanted.collect();
    let watched = wanted.iter().map(|(test, metric, since)| {
        let runs = history
            .iter()
            .filter(|run| run.test == test.name && run.night >= *since);
        let nights = nights(runs, metric);
        judge(
            test,
            metric,
            &nights,
            &summary.night,
            Series::new(wanted.len()),
        )
    });
    watched.collect()
}

/// The value of each night that had the load of the latest. A recovery that was cut off counts with its bound.
fn nights<'a>(
    runs: impl DoubleEndedIterator<Item = &'a Run>,
    metric: &Metric,
) -> Vec<(&'a str, f64)> {
    let mut nights: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    let mut load = None;
    let mut changed = false;
    for run in runs.rev() {
        let is_same = **load.get_or_insert(&run.load) == run.load;
        changed |= !is_same && !run.load.is_empty();
        // Runs that don't tell their load are taken to have had that of the first that does.
        let is_comparable = is_same || !changed;
        let counts =
            run.because == Because::Planned && run.ended == Ended::Valid && run.trouble.is_empty();
        if let Some(reading) = run.reading(metric.name).filter(|_| is_comparable && counts) {
            nights.entry(&run.night).or_default().push(reading.known());
        }
    }
    nights
        .into_iter()
        .map(|(night, values)| (night, middle(&values)))
        .collect()
}

fn sign(metric: &Metric) -> f64 {
    match metric.better {
        Better::Lower => 1.0,
        Better::Higher => -1.0,
    }
}

fn judge(
    test: &Tested,
    metric: &Metric,
    nights: &[(&str, f64)],
    tonight: &str,
    mut series: Series,
) -> Watch {
    // Just below what can be seen.
    let least = (0.999 * test.resolution.least(metric.name)).max(NOTHING);
    for (_, value) in nights {
        series.push(sign(metric) * value.max(least).ln());
    }
    let level = |values: &[f64]| match (sign(metric) * middle(values)).exp() {
        value if value <= least * 1.000_1 => 0.0,
        value => (value * 1e6).round() / 1e6,
    };
    let said = |values: &[f64]| {
        test.resolution
            .said(Reading::Exactly(level(values)), metric.name)
    };
    let since = nights
        .get(nights.len() - series.worse.len())
        .map(|(night, _)| (*night).to_owned());
    let finds = series
        .finds()
        .map(|least| (sign(metric) * least).exp_m1().abs());
    let (usual, count) = (said(&series.usual), series.usual.len());
    let sentence = match (&since, finds) {
        (Some(since), _) => format!(
            "regressed from {usual} ({}) to {} ({}, since {since})",
            several(count, "night"),
            said(&series.worse),
            several(series.worse.len(), "night")
        ),
        _ if nights.last().is_none_or(|(night, _)| *night != tonight) => {
            "not judged: no valid run that counts measured it in this night".to_owned()
        }
        (None, None) => format!(
            "not judged yet: {count} of {} nights",
            BASE_LEAST + LOOKS[0].0
        ),
        _ if let Some((latest, base)) = series.suspect() => format!(
            "worse than in any earlier night, {} against {}, but only for {} so far",
            said(latest),
            said(base),
            several(latest.len(), "night")
        ),
        (None, Some(_)) if series.finds() > Some(3f64.ln()) => format!(
            "too noisy to show even a factor of 3: {usual} over {count} nights; it needs more repeats"
        ),
        (None, Some(finds)) => format!(
            "no regression shown: {usual} over {count} nights; three nights show one of about {:.0} %{}",
            finds * 100.0,
            if finds > WANTED {
                ", with more repeats a smaller one"
            } else {
                ""
            }
        ),
    };
    Watch {
        test: test.name.clone(),
        metric: metric.name.to_owned(),
        since,
        usual: (count > 0).then(|| level(&series.usual)),
        nights: count,
        finds,
        sentence,
    }
}

#[cfg(test)]
mod tests;
