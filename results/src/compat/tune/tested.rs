//! One variant of a tuning: its recoveries, its cost, and the targets that it misses.

use super::model::SHARE;
use super::readings::{Readings, rpo_from_runs};
use crate::analysis::statistics::{mean, median, quantile, student, variance};
use crate::analysis::trials::MIN_PAIRS;
use crate::compat::recommendation::Candidate;
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::reading::Reading;
use crate::records::sweep::{Cost, WaitTime};
use crate::records::tune::{CostReadings, Method, Purpose, Tuning};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VariantResult {
    pub variant: usize,
    /// Its changed settings, such as `snapshot.count=5000`.
    pub name: String,
    pub recoveries: Vec<WaitTime>,
    pub median_ms: f64,
    /// The 95th percentile, which is checked against the RTO, and its standard error.
    pub p95_ms: f64,
    pub p95_error_ms: f64,
    /// The part of `p95_ms` that is extrapolated to a longer log or a larger state.
    pub computed_ms: f64,
    /// Entries since the last checkpoint, where that is known.
    pub log: Option<u64>,
    pub writes_per_s: Option<f64>,
    pub p99_ms: Option<f64>,
    pub memory_bytes: Option<f64>,
    pub disk_bytes: Option<f64>,
    pub written_bytes: Option<f64>,
    pub misses: Vec<Miss>,
    /// The targets that it was shown neither to meet nor to miss.
    #[serde(default)]
    pub undecided: Vec<Miss>,
    #[serde(default)]
    pub readings: Readings,
    /// Whether a recovery that its RTO rests on has no time.
    #[serde(skip)]
    pub(super) lacks_recoveries: bool,
    /// The mean recovery time of each round in which all recoveries finished.
    #[serde(skip)]
    pub(super) rounds: BTreeMap<u32, f64>,
}

/// A target that a variant is not shown to meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Miss {
    Rto,
    /// The log can grow so far beyond what was measured that the recovery time is unknown.
    Unbounded,
    Rpo,
    Memory,
    P99,
    Disk,
}

impl Candidate for VariantResult {
    fn miss_count(&self) -> usize {
        self.misses.len() + self.undecided.len()
    }

    fn p95(&self) -> Option<Reading> {
        Some(if self.is_censored() {
            Reading::AtLeast(self.p95_ms)
        } else {
            Reading::Exactly(self.p95_ms)
        })
    }
}

impl VariantResult {
    /// Returns `None` if the variant has too few recoveries.
    pub(super) fn new(tuning: &Tuning, method: Method, variant_index: usize) -> Option<Self> {
        let (mut recoveries, mut rounds, mut costs, mut log_entries) =
            (Vec::new(), BTreeMap::new(), Vec::new(), None);
        let mut lacks_recoveries = false;
        for trial in &tuning.trials {
            match trial.purpose {
                Some(Purpose::State { variant, log }) if variant == variant_index => {
                    costs.push(&trial.repeat.cost);
                    log_entries = log;
                }
                Some(Purpose::Recovery { variant, round }) if variant == variant_index => {
                    let mean = trial.repeat.mean_ms(tuning.measure());
                    rounds.extend(mean.map(|ms| (round, ms)));
                    recoveries.extend(trial.repeat.waited(tuning.measure()));
                    lacks_recoveries |= trial.repeat.waited(tuning.measure()).count()
                        < trial.repeat.recoveries.len();
                    if method == Method::Runs && !trial.repeat.run.is_empty() {
                        costs.push(&trial.repeat.cost);
                    }
                }
                _ => {}
            }
        }
        if recoveries.len() < MIN_PAIRS {
            return None;
        }
        let times = Vec::from_iter(recoveries.iter().map(|recovery| recovery.reading().known()));
        let (p95_ms, p95_error_ms) = p95(&times)?;
        let cost = |metric: fn(&Cost) -> Option<f64>| {
            median(&Vec::from_iter(
                costs.iter().filter_map(|cost| metric(cost)),
            ))
        };
        Some(Self {
            variant: variant_index,
            name: String::new(),
            median_ms: median(&times)?,
            p95_ms,
            p95_error_ms,
            computed_ms: 0.0,
            log: log_entries,
            writes_per_s: cost(|cost| Some(cost.entries_per_s).filter(|rate| *rate > 0.0)),
            p99_ms: cost(|cost| cost.p99_ms),
            memory_bytes: cost(|cost| Some(cost.resident_bytes? as f64)),
            disk_bytes: cost(|cost| Some(cost.disk_bytes? as f64)),
            written_bytes: cost(|cost| Some(cost.written_bytes? as f64)),
            misses: Vec::new(),
            undecided: Vec::new(),
            readings: Readings {
                rto_ms: Measurement::default(),
                rpo_ms: rpo_from_runs(tuning),
                costs: CostReadings::from_trials(&costs, method),
            },
            lacks_recoveries,
            recoveries,
            rounds,
        })
    }

    /// Returns whether `p95_ms` is censored: too many recoveries timed out, so it is only a lower bound.
    pub fn is_censored(&self) -> bool {
        let uncensored = self
            .recoveries
            .iter()
            .filter(|recovery| recovery.reading().is_exact());
        (uncensored.count() as f64) < SHARE * self.recoveries.len() as f64
    }

    /// Checks it against the targets.
    pub(super) fn check_targets(&mut self, tuning: &Tuning) {
        self.readings.rto_ms = if self.is_censored() || self.misses.contains(&Miss::Unbounded) {
            Measurement::AtLeast(self.p95_ms)
        } else if self.lacks_recoveries {
            Measurement::default()
        } else if self.is_extrapolated() {
            Measurement::Predicted(self.p95_ms)
        } else {
            Measurement::Measured(self.p95_ms)
        };
        let (
            limits,
            Readings {
                rto_ms,
                rpo_ms,
                costs,
            },
        ) = (tuning.limits, self.readings);
        let bytes = |limit: Option<u64>| limit.map(|bytes| bytes as f64);
        for (target, limit, reading) in [
            (
                Miss::Rpo,
                tuning.target.rpo_s.map(|seconds| seconds * 1e3),
                rpo_ms,
            ),
            (Miss::Rto, tuning.target.rto_ms, rto_ms),
            (Miss::Memory, bytes(limits.memory_bytes), costs.memory_bytes),
            (Miss::P99, limits.p99_ms, costs.p99_ms),
            (Miss::Disk, bytes(limits.disk_bytes), costs.disk_bytes),
        ] {
            match limit.map(|limit| reading.against(limit)) {
                _ if self.misses.contains(&target) => {}
                Some(TargetStatus::Missed) => self.misses.push(target),
                Some(TargetStatus::Undecided) => self.undecided.push(target),
                Some(TargetStatus::Met) | None => {}
            }
        }
    }

    /// Returns whether it meets all targets together.
    pub fn status(&self) -> TargetStatus {
        if self.misses.iter().any(|miss| *miss != Miss::Unbounded) {
            TargetStatus::Missed
        } else if self.miss_count() > 0 {
            TargetStatus::Undecided
        } else {
            TargetStatus::Met
        }
    }

    /// Returns whether it misses a target that more frequent checkpoints may help with.
    pub fn is_too_rare(&self) -> bool {
        self.misses.iter().any(|miss| *miss != Miss::P99)
    }
}

/// Returns the 95 % prediction bound for one more recovery, or the sample's 95th percentile if that is larger, and the
/// standard error. A few dozen samples say little about their own tail.
fn p95(times: &[f64]) -> Option<(f64, f64)> {
    let (n, spread) = (times.len() as f64, variance(times)?.sqrt());
    let t = student::quantile(SHARE, n - 1.0);
    let predicted = mean(times)? + t * spread * (1.0 + 1.0 / n).sqrt();
    let error = spread * ((1.0 + t * t / 2.0) / n).sqrt();
    Some((predicted.max(quantile(times, SHARE)?), error))
}
