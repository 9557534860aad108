//! Compares one metric: its values on both sides, the change with a confidence interval, and the verdict.

use super::Entry;
use crate::analysis::metrics::{self, Better, Metric, Unit};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::family::{self, Design, Measure};
use crate::analysis::statistics::{Interval, bootstrap, mean, median, student};
use crate::migrate::Definitions;
use serde::Serialize;
use std::fmt;

/// Confidence level of the interval of a change.
pub(crate) const CONFIDENCE: f64 = 0.95;

/// A relative change below this is ignored, even if it is statistically significant.
pub(crate) const NEGLIGIBLE: f64 = 0.02;

/// Fixed seed for resampling, so that the same runs always give the same table.
const SEED: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Regressed,
    Improved,
    WithinNoise,
    /// The runs are comparable, but there are too few to distinguish a change from noise.
    NotJudged,
    NotComparable,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Regressed => "regressed",
            Verdict::Improved => "improved",
            Verdict::WithinNoise => "within noise",
            Verdict::NotJudged => "inconclusive",
            Verdict::NotComparable => "not comparable",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    /// Name of the metric, as in [`metrics::ALL`].
    pub metric: String,
    pub base: Option<Summary>,
    pub new: Option<Summary>,
    pub change: Option<Change>,
    /// The p-value, corrected for the number of metrics.
    pub p: Option<f64>,
    pub verdict: Verdict,
    /// The reason why the metric cannot be compared, or an empty string.
    pub reason: String,
}

/// The values of one side, in the metric's unit.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Summary {
    pub median: f64,
    /// Whether `median` is only a lower bound.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub at_least: bool,
    /// Bootstrap interval of the median. `None` for a single run, or if any value is censored.
    pub interval: Option<Interval>,
    /// The values of the runs that have this metric, in order.
    pub values: Vec<f64>,
    /// Indexes of the values that are only lower bounds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub bounds: Vec<usize>,
}

impl Summary {
    pub fn median(&self) -> Reading {
        Reading::new(self.median, self.at_least)
    }

    pub fn readings(&self) -> impl Iterator<Item = Reading> {
        let values = self.values.iter().enumerate();
        values.map(|(at, value)| Reading::new(*value, self.bounds.contains(&at)))
    }
}

/// The change from the base to the new side. Unlike the verdict, the interval is not corrected for the number of
/// metrics.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(tag = "as", rename_all = "kebab-case")]
pub enum Change {
    /// Ratio of the geometric means minus 1. This is used if all values are positive.
    Relative {
        value: f64,
        interval: Option<Interval>,
    },
    /// Difference of the means, in the metric's unit.
    Absolute {
        value: f64,
        interval: Option<Interval>,
    },
}

impl Row {
    pub fn metric(&self) -> Option<&'static Metric> {
        Metric::by_name(&self.metric)
    }

    pub fn unit(&self) -> Unit {
        self.metric().map_or(Unit::Count, |metric| metric.unit)
    }

    /// Returns a typical value of each side, between which its change holds: the means from which that was computed, or else the
    /// medians.
    pub(crate) fn typical_values(&self) -> [Option<Reading>; 2] {
        let values = self.base.as_ref().map_or(&[][..], |side| &side.values);
        let means = self
            .change
            .filter(|_| values.len() > 1)
            .and_then(|change| match change {
                Change::Relative { value, .. } => {
                    let base = mean(&Vec::from_iter(values.iter().map(|value| value.ln())))?.exp();
                    Some([base, base * (1.0 + value)])
                }
                Change::Absolute { value, .. } => mean(values).map(|base| [base, base + value]),
            });
        match means {
            Some(means) => means.map(|mean| Some(Reading::new(mean, false))),
            None => [&self.base, &self.new].map(|side| side.as_ref().map(Summary::median)),
        }
    }

    /// Marks the row as inconclusive instead of not comparable if only the number of runs prevents a verdict. Its
    /// values are still informative.
    pub(super) fn mark_inconclusive(&mut self) {
        if self.verdict == Verdict::NotComparable && self.base.is_some() && self.new.is_some() {
            self.verdict = Verdict::NotJudged;
        }
    }
}

/// Returns an explanation if there are too few runs to reach significance.
pub(super) fn too_few(base: usize, new: usize, design: Design, alpha: f64) -> Option<String> {
    if family::min_p_value(base, new, design) <= alpha {
        return None;
    }
    let enough = (2..).find(|n| family::min_p_value(*n, *n, design) <= alpha)?;
    Some(format!(
        "too few repeats: {base} and {new}; at least {enough} per side are needed"
    ))
}

/// Returns a row for each metric that any run has, in the order of [`metrics::ALL`].
pub(super) fn rows(
    base: &[&Entry],
    new: &[&Entry],
    design: Design,
    alpha: f64,
    refused: Option<&str>,
) -> Vec<Row> {
    let values = |side: &[&Entry], metric: &Metric| -> Vec<Option<Reading>> {
        let readings = side.iter().map(|entry| metric.reading(&entry.results));
        readings.collect()
    };
    let all = metrics::ALL.iter().map(|metric| MetricSamples {
        metric,
        design,
        base: values(base, metric),
        new: values(new, metric),
    });
    let all: Vec<MetricSamples> = all.filter(MetricSamples::is_measured).collect();
    // Metrics that cannot be tested are excluded from the multiple-testing correction.
    let versions = base
        .iter()
        .chain(new)
        .map(|entry| Definitions::from_results(&entry.results));
    let oldest = versions.min().unwrap_or(Definitions::CURRENT);
    let refusal = |samples: &MetricSamples| match refused {
        Some(reason) => Some(reason.to_owned()),
        None if oldest.was_corrected(samples.metric) => {
            Some("its definition was corrected after some of these runs".to_owned())
        }
        None => samples.refusal(alpha),
    };
    let refusals = Vec::from_iter(all.iter().map(refusal));
    let comparable: Vec<Measure> = all
        .iter()
        .zip(&refusals)
        .filter(|(_, refusal)| refusal.is_none())
        .map(|(samples, _)| samples.measure())
        .collect();
    let mut p = family::corrected(&comparable, (base.len(), new.len()), design, SEED).into_iter();
    all.iter()
        .zip(refusals)
        .map(|(samples, refusal)| match refusal {
            Some(reason) => samples.row(None, reason, alpha),
            None => samples.row(p.next(), String::new(), alpha),
        })
        .collect()
}

struct MetricSamples<'a> {
    metric: &'a Metric,
    /// In a paired design, the runs of a pair have the same index.
    design: Design,
    base: Vec<Option<Reading>>,
    new: Vec<Option<Reading>>,
}

impl MetricSamples<'_> {
    fn is_measured(&self) -> bool {
        self.base.iter().chain(&self.new).any(Option::is_some)
    }

    /// Returns whether no value is censored.
    fn is_exact(&self) -> bool {
        let mut readings = self.base.iter().chain(&self.new).flatten();
        readings.all(|reading| reading.is_exact())
    }

    /// Returns the numbers to compare: the values themselves or, if any is censored, their Gehan scores.
    fn scaled(&self) -> (Vec<Option<f64>>, Vec<Option<f64>>) {
        let all = [&self.base[..], &self.new].concat();
        let mut base = if self.is_exact() {
            all.iter()
                .map(|reading| reading.map(Reading::known))
                .collect()
        } else {
            censored::scores(&all)
        };
        let new = base.split_off(self.base.len());
        (base, new)
    }

    fn measure(&self) -> Measure {
        let (base, new) = self.scaled();
        Measure::new(&base, &new)
    }

    fn refusal(&self, alpha: f64) -> Option<String> {
        let (base, new) = (present(&self.base).len(), present(&self.new).len());
        let (base_values, new_values) = self.sides();
        let (base_count, new_count) = (base_values.len(), new_values.len());
        match (base, new) {
            (0, _) => Some("not measured in the base runs".into()),
            (_, 0) => Some("not measured in the new runs".into()),
            _ => too_few(base_count, new_count, self.design, alpha).map(|_| match self.design {
                Design::Free => format!("measured in too few runs: {base} and {new}"),
                Design::Paired => format!("measured in too few pairs: {base_count}"),
            }),
        }
    }

    /// Returns the numbers to compare without missing values. A paired design drops incomplete pairs.
    fn sides(&self) -> (Vec<f64>, Vec<f64>) {
        let (base, new) = self.scaled();
        match self.design {
            Design::Free => (
                base.into_iter().flatten().collect(),
                new.into_iter().flatten().collect(),
            ),
            Design::Paired => {
                let pairs = base.into_iter().zip(new);
                pairs.filter_map(|(base, new)| base.zip(new)).unzip()
            }
        }
    }

    /// Returns the size of the change, which is unknown if any value is censored.
    fn change(&self) -> Option<Change> {
        let (base, new) = self.sides();
        let known = self.is_exact();
        known.then(|| change(&base, &new, self.design)).flatten()
    }

    /// Returns whether the new side is higher, or `None` if the difference is negligible.
    fn direction(&self, change: Option<Change>) -> Option<bool> {
        if let Some(change) = change {
            return change.matters().then(|| change.is_more());
        }
        let (base, new) = self.sides();
        let (base, new) = (mean(&base)?, mean(&new)?);
        (base != new).then_some(new > base)
    }

    fn row(&self, p: Option<f64>, reason: String, alpha: f64) -> Row {
        let (base, new) = (present(&self.base), present(&self.new));
        let change = self.change();
        let verdict = match (p, self.direction(change)) {
            (Some(p), Some(is_more)) if p <= alpha => {
                if is_more == (self.metric.better == Better::Higher) {
                    Verdict::Improved
                } else {
                    Verdict::Regressed
                }
            }
            (Some(_), _) => Verdict::WithinNoise,
            (None, _) => Verdict::NotComparable,
        };
        Row {
            metric: self.metric.name.to_owned(),
            base: summary(base),
            new: summary(new),
            change,
            p,
            verdict,
            reason,
        }
    }
}

impl Change {
    /// Returns whether the uncorrected confidence interval excludes zero.
    pub(crate) fn excludes_zero(self) -> bool {
        let (Change::Relative { interval, .. } | Change::Absolute { interval, .. }) = self;
        interval.is_some_and(|interval| !interval.contains(0.0))
    }

    pub fn matters(self) -> bool {
        match self {
            Change::Relative { value, .. } => value.abs() >= NEGLIGIBLE,
            Change::Absolute { value, .. } => value != 0.0,
        }
    }

    pub(crate) fn is_more(self) -> bool {
        match self {
            Change::Relative { value, .. } | Change::Absolute { value, .. } => value > 0.0,
        }
    }
}

fn present(readings: &[Option<Reading>]) -> Vec<Reading> {
    readings.iter().flatten().copied().collect()
}

fn summary(readings: Vec<Reading>) -> Option<Summary> {
    let found = censored::quantile(&readings, median)?;
    let values: Vec<f64> = readings.iter().map(|reading| reading.known()).collect();
    let bounds: Vec<usize> = (0..readings.len())
        .filter(|at| !readings[*at].is_exact())
        .collect();
    let interval = || bootstrap::interval(&values, CONFIDENCE, SEED, median);
    Some(Summary {
        median: found.known(),
        at_least: !found.is_exact(),
        interval: bounds.is_empty().then(interval).flatten(),
        values,
        bounds,
    })
}

fn change(base: &[f64], new: &[f64], design: Design) -> Option<Change> {
    let positive = base.iter().chain(new).all(|value| *value > 0.0);
    let scaled = |values: &[f64]| -> Vec<f64> {
        let scale = |value: &f64| if positive { value.ln() } else { *value };
        values.iter().map(scale).collect()
    };
    let (a, b) = (scaled(base), scaled(new));
    let value = mean(&b)? - mean(&a)?;
    let interval = match design {
        Design::Free => student::difference(&a, &b, CONFIDENCE),
        Design::Paired => {
            let differences: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
            student::mean_interval(&differences, CONFIDENCE)
        }
    };
    Some(if positive {
        Change::Relative {
            value: value.exp_m1(),
            interval: interval.map(|Interval { low, high }| Interval {
                low: low.exp_m1(),
                high: high.exp_m1(),
            }),
        }
    } else {
        Change::Absolute { value, interval }
    })
}
