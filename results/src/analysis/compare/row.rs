//! One measure on both sides: its values, its change with an interval, and what may be concluded.

use super::Entry;
use crate::analysis::metrics::{self, Better, Metric, Unit};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::family::{self, Design, Measure};
use crate::analysis::statistics::{Interval, bootstrap, mean, median, student};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Of the interval of a change.
pub const CONFIDENCE: f64 = 0.95;

/// A ratio nearer to 1 than this is of no interest, however sure it is.
pub const NEGLIGIBLE: f64 = 0.02;

/// Chance is part of the method; the same runs must give the same table.
const SEED: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    Regressed,
    Improved,
    WithinNoise,
    /// The same measure of comparable runs, but of too few to tell a change from noise.
    NotJudged,
    NotComparable,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Verdict::Regressed => "regressed",
            Verdict::Improved => "improved",
            Verdict::WithinNoise => "within noise",
            Verdict::NotJudged => "not judged",
            Verdict::NotComparable => "not comparable",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// As in [`metrics::ALL`].
    pub metric: String,
    pub base: Option<Summary>,
    pub new: Option<Summary>,
    pub change: Option<Change>,
    /// Corrected for the number of measures.
    pub p: Option<f64>,
    pub verdict: Verdict,
    /// Why it can't be compared; else empty.
    pub reason: String,
}

/// The runs of one side, in the metric's unit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    pub median: f64,
    /// Only a bound is known: the median is at least that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_least: bool,
    /// Of the median, by bootstrap; none of a single run, and where recoveries were cut off.
    pub interval: Option<Interval>,
    /// Of the runs that have it, in their order.
    pub values: Vec<f64>,
    /// The places of those values that are only known to be at least that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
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

/// How much more the new side has. The interval is for this measure alone; the verdict is corrected for all.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "as", rename_all = "kebab-case")]
pub enum Change {
    /// Ratio of the geometric means minus 1: where all values are above 0.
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

    /// Of runs that may be compared: where only their number forbids a verdict, the values are worth reading still.
    pub(super) fn leave_to_reader(&mut self) {
        if self.verdict == Verdict::NotComparable && self.base.is_some() && self.new.is_some() {
            self.verdict = Verdict::NotJudged;
        }
    }
}

/// Why so few runs can't tell; none if they can.
pub(super) fn too_few(base: usize, new: usize, design: Design, alpha: f64) -> Option<String> {
    if family::least_p(base, new, design) <= alpha {
        return None;
    }
    let enough = (2..).find(|n| family::least_p(*n, *n, design) <= alpha)?;
    Some(format!(
        "too few repeats: {base} and {new}; {enough} and {enough} can tell"
    ))
}

/// A row for each metric that any run has, in the order of [`metrics::ALL`].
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
    let all = metrics::ALL.iter().map(|metric| Compared {
        metric,
        design,
        base: values(base, metric),
        new: values(new, metric),
    });
    let all: Vec<Compared> = all.filter(Compared::is_measured).collect();
    // Those that can't be judged take no part in the correction.
    let refusals: Vec<Option<String>> = all
        .iter()
        .map(|compared| {
            refused
                .map(str::to_owned)
                .or_else(|| compared.refusal(alpha))
        })
        .collect();
    let judged: Vec<Measure> = all
        .iter()
        .zip(&refusals)
        .filter(|(_, refusal)| refusal.is_none())
        .map(|(compared, _)| compared.measure())
        .collect();
    let mut p = family::corrected(&judged, (base.len(), new.len()), design, SEED).into_iter();
    all.iter()
        .zip(refusals)
        .map(|(compared, refusal)| match refusal {
            Some(reason) => compared.row(None, reason, alpha),
            None => compared.row(p.next(), String::new(), alpha),
        })
        .collect()
}

struct Compared<'a> {
    metric: &'a Metric,
    /// If paired, partners are at the same place.
    design: Design,
    base: Vec<Option<Reading>>,
    new: Vec<Option<Reading>>,
}

impl Compared<'_> {
    fn is_measured(&self) -> bool {
        self.base.iter().chain(&self.new).any(Option::is_some)
    }

    /// Whether all values are known, and not only bounds of some.
    fn is_exact(&self) -> bool {
        let mut readings = self.base.iter().chain(&self.new).flatten();
        readings.all(|reading| reading.is_exact())
    }

    /// What is compared: the values, or, where recoveries were cut off, by how many of the others each run is
    /// certainly exceeded or exceeds them.
    fn scaled(&self) -> (Vec<Option<f64>>, Vec<Option<f64>>) {
        let all = [&self.base[..], &self.new].concat();
        let mut base = match self.is_exact() {
            true => all.iter().map(|one| one.map(Reading::known)).collect(),
            false => censored::scores(&all),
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
        let (ours, theirs) = self.sides();
        let (ours, theirs) = (ours.len(), theirs.len());
        match (base, new) {
            (0, _) => Some("the base does not have it".into()),
            (_, 0) => Some("the new runs do not have it".into()),
            _ => too_few(ours, theirs, self.design, alpha).map(|_| match self.design {
                Design::Free => format!("too few runs have it: {base} and {new}"),
                Design::Paired => format!("too few pairs have it: {ours}"),
            }),
        }
    }

    /// Both sides as they are compared, on one scale; of pairs only the whole ones.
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

    /// By how much they differ; of bounds nobody knows.
    fn change(&self) -> Option<Change> {
        let (base, new) = self.sides();
        let known = self.is_exact();
        known.then(|| change(&base, &new, self.design)).flatten()
    }

    /// Whether the new side has more, if the difference is worth a word.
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
                match is_more == (self.metric.better == Better::Higher) {
                    true => Verdict::Improved,
                    false => Verdict::Regressed,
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
    /// Whether its interval, which is for this measure alone, lies on one side of zero.
    pub fn excludes_zero(self) -> bool {
        let (Change::Relative { interval, .. } | Change::Absolute { interval, .. }) = self;
        interval.is_some_and(|interval| !interval.contains(0.0))
    }

    pub fn matters(self) -> bool {
        match self {
            Change::Relative { value, .. } => value.abs() >= NEGLIGIBLE,
            Change::Absolute { value, .. } => value != 0.0,
        }
    }

    pub fn is_more(self) -> bool {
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
            let steps: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
            student::of_mean(&steps, CONFIDENCE)
        }
    };
    Some(match positive {
        true => Change::Relative {
            value: value.exp_m1(),
            interval: interval.map(|Interval { low, high }| Interval {
                low: low.exp_m1(),
                high: high.exp_m1(),
            }),
        },
        false => Change::Absolute { value, interval },
    })
}
