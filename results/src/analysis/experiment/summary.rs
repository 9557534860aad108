//! What the samples of an experiment show about each variant.

use super::advice::Advice;
use super::correctness::Correctness;
use super::estimate::Estimate;
use super::layout::rank;
use super::prediction::Fit;
use super::rejoin::Rejoin;
use super::targets::TargetResult;
use crate::analysis::statistics::median;
use crate::records::conclusion::Conclusion;
use crate::records::experiment::{
    Cell, Check, Durability, Experiment, Fault, MIN_FILL, Method, Metric, Sample, Trial,
};
use crate::records::measurement::{Measurement, TargetStatus};
use checker::Validity;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// What an interval costs while nothing fails.
pub const COSTS: [Metric; 6] = [
    Metric::BytesPerWrite,
    Metric::CheckpointBytesPerWrite,
    Metric::P99,
    Metric::Memory,
    Metric::Disk,
    Metric::Throughput,
];
/// A log is predicted up to this multiple of the longest that was measured.
const MAX_LOG_GROWTH: f64 = 30.0;
/// A line that passes its test can still hide a quadratic term. Beyond this multiple, it only makes a target likely.
const MAX_RELIABLE_EXTENSION: f64 = 2.0;

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Summary {
    /// Ordered by curve, and within each from the shortest interval to the longest.
    pub rows: Vec<Row>,
    pub advice: Advice,
    /// One check for each run that proved a violation.
    pub violations: Vec<Check>,
    /// The JSON of every command has this at its top level.
    #[serde(skip)]
    pub conclusion: Conclusion,
}

/// The results of one variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Row {
    pub variant: usize,
    pub name: String,
    pub faults: Vec<FaultResult>,
    pub rpo: Estimate,
    /// Number of acknowledged writes whose loss would have been seen.
    pub writes_at_stake: u64,
    pub costs: BTreeMap<Metric, Estimate>,
    /// Set if a follower has installed a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<Rejoin>,
    pub targets: Vec<TargetResult>,
    /// Whether it meets all targets. A variant with a violation does not.
    pub status: TargetStatus,
    /// Whether all its cells were judged. Until then, its status and its verdicts are provisional.
    pub is_complete: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultResult {
    pub fault: Fault,
    /// The time that the RTO applies to, in seconds.
    pub recovery: Estimate,
    /// The lines by which it was predicted, or that have failed their test.
    pub log_fit: Option<Fit>,
    pub state_fit: Option<Fit>,
    /// For a prediction: the log and the state that it is for, as a multiple of those that were measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extension: Option<f64>,
    /// The medians of its other metrics.
    pub details: BTreeMap<Metric, f64>,
    pub correctness: Option<Correctness>,
}

impl Summary {
    pub fn new(experiment: &Experiment) -> Self {
        let variants = &experiment.variants;
        let has_cells =
            |variant: &usize| experiment.cells.iter().any(|cell| cell.variant == *variant);
        let mut order = Vec::from_iter(
            (0..variants.len())
                .filter(|variant| variants[*variant].smaller_than.is_none())
                .filter(has_cells),
        );
        order.sort_by(|a, b| {
            let (a, b) = (&variants[*a], &variants[*b]);
            let interval =
                |variant: &crate::records::experiment::Variant| variant.interval.map_or(0.0, rank);
            a.curve
                .cmp(&b.curve)
                .then(interval(a).total_cmp(&interval(b)))
                .then_with(|| natural_order(&a.label, &b.label))
        });
        let judges_rejoin = experiment.judges_rejoin();
        let row = |variant| experiment.row(variant, judges_rejoin);
        let rows = Vec::from_iter(order.into_iter().map(row));
        let checks = experiment
            .trials
            .iter()
            .filter_map(|trial| trial.check.as_ref());
        let violations = checks
            .filter(|check| check.verdict == Validity::Invalid)
            .unique_by(|check| &check.run);
        let advice = Advice::new(experiment, &rows);
        Self {
            conclusion: experiment.conclude_with_advice(&advice, &rows),
            advice,
            violations: violations.cloned().collect(),
            rows,
        }
    }

    pub fn row(&self, variant: usize) -> Option<&Row> {
        self.rows.iter().find(|row| row.variant == variant)
    }
}

/// Orders numbers by their value, and other text alphabetically.
fn natural_order(a: &str, b: &str) -> std::cmp::Ordering {
    let number = |text: &str| text.parse::<f64>().unwrap_or(f64::INFINITY);
    number(a).total_cmp(&number(b)).then(a.cmp(b))
}

impl Row {
    pub fn fault(&self, fault: Fault) -> Option<&FaultResult> {
        self.faults.iter().find(|result| result.fault == fault)
    }

    /// Returns the worst verdict of its runs, if it has any.
    pub(crate) fn worst_check(&self) -> Option<&Check> {
        let checks = self
            .faults
            .iter()
            .filter_map(|result| Some(&result.correctness.as_ref()?.check));
        checks.max_by_key(|check| (check.verdict, check.is_undecided()))
    }

    pub(crate) fn has_undecided_check(&self) -> bool {
        self.worst_check().is_some_and(Check::is_undecided)
    }

    /// Returns whether the time after a fault has targets, and meets them.
    pub fn meets_target_after(&self, fault: Fault) -> bool {
        let targets = self
            .targets
            .iter()
            .filter(|target| target.fault == Some(fault));
        targets.map(|target| target.status).max() == Some(TargetStatus::Met)
    }

    /// Returns how far its targets rest on a prediction, if that is too far to rely on.
    pub fn distant_extension(&self) -> Option<f64> {
        let judged = self
            .targets
            .iter()
            .filter_map(|target| self.fault(target.fault?));
        let farthest = judged
            .filter_map(|result| result.extension)
            .reduce(f64::max);
        farthest.filter(|extension| *extension > MAX_RELIABLE_EXTENSION)
    }

    pub fn has_violation(&self) -> bool {
        self.worst_check()
            .is_some_and(|check| check.verdict == Validity::Invalid)
    }

    pub(crate) fn has_samples(&self) -> bool {
        self.rejoin.is_some()
            || self.costs.values().any(|cost| !cost.samples.is_empty())
            || self
                .faults
                .iter()
                .any(|result| !result.recovery.samples.is_empty())
    }
}

impl Experiment {
    /// Returns the samples of a trial as they apply to the question. Those of a smaller state or a shorter log are lower bounds.
    pub fn samples(&self, cell: &Cell, trial: &Trial) -> Vec<Sample> {
        let is_smaller = cell.state_bytes < self.state_bytes
            && self.variants[cell.variant].smaller_than.is_none();
        let is_short = trial
            .readings(Metric::LogFill)
            .any(|fill| fill.value() < Some(MIN_FILL));
        let applied = |&Sample { metric, reading }: &Sample| {
            let is_too_low = match metric {
                // A failover does not read the state.
                Metric::Rto | Metric::WarmRto => is_short || is_smaller && cell.fault.hits_all(),
                Metric::Rpo => is_smaller && reading.value() > Some(0.0),
                Metric::CatchUp
                | Metric::Install
                | Metric::NeededLog
                | Metric::BytesPerWrite
                | Metric::P99
                | Metric::Memory
                | Metric::Disk => is_smaller,
                _ => false,
            };
            Sample {
                metric,
                reading: if is_too_low {
                    reading.as_lower_bound()
                } else if is_smaller && metric == Metric::RejoinRate {
                    reading.as_upper_bound()
                } else {
                    reading
                },
            }
        };
        trial.samples.iter().map(applied).collect()
    }

    pub(super) fn cells_of(&self, variant: usize) -> impl Iterator<Item = &Cell> + Clone {
        self.cells
            .iter()
            .filter(move |cell| cell.variant == variant)
    }

    pub(super) fn readings<'a>(
        &self,
        cells: impl Iterator<Item = &'a Cell>,
        metric: Metric,
    ) -> Vec<Measurement> {
        let samples = cells.flat_map(|cell| {
            let trials = match metric {
                Metric::Rto => self.timed_trials(cell),
                _ => self.trials_of(cell.number).collect(),
            };
            trials
                .into_iter()
                .flat_map(move |trial| self.samples(cell, trial))
        });
        samples
            .filter(|sample| sample.metric == metric)
            .map(|sample| sample.reading)
            .collect()
    }

    fn row(&self, variant: usize, judges_rejoin: bool) -> Row {
        let cells = self.cells_of(variant);
        let faults = cells.clone().map(|cell| cell.fault).sorted().dedup();
        let faults = Vec::from_iter(faults.map(|fault| self.fault_result(variant, fault)));
        let costs = BTreeMap::from(
            COSTS.map(|metric| (metric, Estimate::cost(self.readings(cells.clone(), metric)))),
        );
        let at_stake = self.readings(cells, Metric::WritesAtStake);
        let mut row = Row {
            variant,
            name: self.variants[variant].name.clone(),
            faults,
            rpo: self.rpo(variant),
            writes_at_stake: at_stake
                .iter()
                .filter_map(|count| count.value())
                .sum::<f64>() as u64,
            costs,
            rejoin: self.rejoin(variant),
            targets: Vec::new(),
            status: TargetStatus::Met,
            is_complete: self
                .cells_of(variant)
                .all(|cell| self.why_unjudged(cell).is_none()),
        };
        row.targets = self.check_targets(&row);
        if judges_rejoin {
            row.targets.push(self.check_rejoin(&row));
        }
        let statuses = row.targets.iter().map(|target| target.status);
        row.status = statuses
            .chain(row.has_violation().then_some(TargetStatus::Missed))
            .max()
            .unwrap_or(TargetStatus::Met);
        row
    }

    /// Returns the worst loss of a variant. Its kills do not stand in for a power loss that was planned but has no result.
    fn rpo(&self, variant: usize) -> Estimate {
        let own = self.readings(self.cells_of(variant), Metric::Rpo);
        let mut planned = self.cells_of(variant).filter(|cell| cell.fault.may_lose());
        if !self.readings(planned.clone(), Metric::Rpo).is_empty() {
            return Estimate::worst(own);
        }
        // What a log loses does not depend on the interval, so the power losses of other variants apply.
        let durability = self.variants[variant].durability;
        let others_apply = durability != Some(Durability::Checkpointed)
            && own.iter().all(|loss| loss.value() == Some(0.0))
            && planned.clone().all(|cell| cell.fault == Fault::PowerLoss);
        let mut others = self.cells.iter().filter(|cell| {
            others_apply
                && cell.fault == Fault::PowerLoss
                && self.variants[cell.variant].durability == durability
        });
        match Estimate::worst(self.readings(others.clone(), Metric::Rpo)).reading {
            Measurement::Measured(seconds) | Measurement::Predicted(seconds) => {
                Estimate::from_reading(Measurement::Predicted(seconds), Vec::new())
            }
            bound @ Measurement::AtLeast(_) => Estimate::from_reading(bound, Vec::new()),
            _ if planned.next().is_some() || others.next().is_some() => {
                Estimate::worst(own.into_iter().map(Measurement::as_lower_bound).collect())
            }
            _ => Estimate::worst(own),
        }
    }

    fn fault_result(&self, variant: usize, fault: Fault) -> FaultResult {
        let cells = self.cells_of(variant).filter(|cell| cell.fault == fault);
        let trials = Vec::from_iter(cells.clone().flat_map(|cell| self.trials_of(cell.number)));
        let metric = Metric::recovery_from(fault);
        let others = trials
            .iter()
            .flat_map(|trial| &trial.samples)
            .filter(|sample| sample.metric != metric && sample.reading.is_measured());
        let values = others
            .filter_map(|sample| Some((sample.metric, sample.reading.value()?)))
            .into_group_map();
        let mut result = FaultResult {
            fault,
            recovery: Estimate::recovery(self.readings(cells, metric)),
            log_fit: None,
            state_fit: None,
            extension: None,
            details: values
                .into_iter()
                .filter_map(|(metric, values)| Some((metric, median(&values)?)))
                .collect(),
            correctness: Correctness::new(self, &trials),
        };
        if let Some(predicted) = self.predict(variant, &mut result) {
            result.recovery = Estimate {
                samples: result.recovery.samples,
                ..predicted
            };
        }
        result
    }

    /// Returns the cell whose crashes time a fault, and their times as they were measured.
    fn crashes(&self, variant: usize, fault: Fault) -> Option<(&Cell, Estimate)> {
        let cell = self
            .cells_of(variant)
            .find(|cell| cell.fault == fault && cell.method == Method::Crash)?;
        let trials = self.timed_trials(cell).into_iter();
        let times = trials.flat_map(|trial| trial.readings(Metric::Rto));
        Some((cell, Estimate::recovery(times.collect())))
    }

    fn median_of(&self, cell: &Cell, metric: Metric) -> Option<f64> {
        let trials = self.timed_trials(cell).into_iter();
        let values = trials.filter_map(|trial| trial.value(metric));
        median(&Vec::from_iter(values))
    }

    /// Extends the times of a variant to a full log and to the user's state, and notes the fits in `result`.
    fn predict(&self, variant: usize, result: &mut FaultResult) -> Option<Estimate> {
        let fault = result.fault;
        let (cell, mut estimate) = self.crashes(variant, fault)?;
        if self
            .trials_of(cell.number)
            .flat_map(|trial| trial.readings(Metric::LogFill))
            .any(|fill| fill.value().is_none())
        {
            return None;
        }
        let fill = self.median_of(cell, Metric::LogFill).unwrap_or(1.0);
        if fill >= MIN_FILL && cell.state_bytes >= self.state_bytes {
            return None;
        }
        if fill < MIN_FILL {
            let log = self.median_of(cell, Metric::Log)?;
            let is_on_curve = |other: &usize| {
                self.variants[*other].curve == self.variants[variant].curve
                    && self.variants[*other].smaller_than.is_none()
            };
            let points = (0..self.variants.len())
                .filter(is_on_curve)
                .filter_map(|other| {
                    let (cell, times) = self.crashes(other, fault)?;
                    self.median_of(cell, Metric::Log)
                        .zip(times.median.estimate())
                });
            result.log_fit = Fit::new(points.collect());
            if fill * MAX_LOG_GROWTH < 1.0 {
                return None;
            }
            estimate = result.log_fit?.extend(&estimate, log / fill - log)?;
        }
        if cell.state_bytes < self.state_bytes {
            // A variant without smaller states of its own gets the steepest line, and only if all have passed.
            let all = (0..self.variants.len()).filter_map(|other| self.state_fit(other, fault));
            let worst = all.max_by(|a, b| {
                b.passes()
                    .cmp(&a.passes())
                    .then(a.slope.total_cmp(&b.slope))
            });
            result.state_fit = self.state_fit(variant, fault).or(worst);
            estimate = result
                .state_fit?
                .extend(&estimate, (self.state_bytes - cell.state_bytes) as f64)?;
        }
        let state_growth = self.state_bytes as f64 / cell.state_bytes.max(1) as f64;
        result.extension = Some(state_growth.max(1.0).max(fill.recip()));
        Some(estimate)
    }

    fn state_fit(&self, variant: usize, fault: Fault) -> Option<Fit> {
        let sizes = (0..self.variants.len()).filter(|other| {
            *other == variant || self.variants[*other].smaller_than == Some(variant)
        });
        let points = sizes.filter_map(|other| {
            let (cell, times) = self.crashes(other, fault)?;
            Some((cell.state_bytes as f64, times.median.estimate()?))
        });
        Fit::new(points.collect())
    }
}
