//! What the samples of a comparison show about each side: a row for each metric, and the verdicts of its runs.

use super::estimate::Estimate;
use super::ranking;
use super::rejoin::{middle, within_capacity};
use crate::analysis::statistics::median;
use crate::records::experiment::{Check, Experiment, Fault, Metric, Trial};
use crate::records::measurement::Measurement;
use checker::Validity;
use itertools::Itertools;
use serde::Serialize;

/// The rows of a report with all faults.
const ROWS: [(Fault, Metric); 20] = {
    use Fault::*;
    [
        (KillLeader, Metric::Rto),
        (PauseLeader, Metric::Rto),
        (Partition, Metric::Rto),
        (KillLeader, Metric::Downtime),
        (PauseLeader, Metric::Downtime),
        (Partition, Metric::Downtime),
        (KillAll, Metric::Rto),
        (KillFollower, Metric::CatchUp),
        (Lag, Metric::CatchUp),
        (Lag, Metric::RejoinRate),
        (KillLeader, Metric::LostWrites),
        (PauseLeader, Metric::LostWrites),
        (Partition, Metric::LostWrites),
        (PowerLoss, Metric::LostWrites),
        (Control, Metric::Throughput),
        (Control, Metric::P50),
        (Control, Metric::P99),
        (Control, Metric::Cpu),
        (Control, Metric::Memory),
        (Control, Metric::Disk),
    ]
};

/// Its lists of sides are in the order of [`Experiment::variants`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Standings {
    pub names: Vec<String>,
    pub checks: Vec<CheckCounts>,
    pub rows: Vec<StandingsRow>,
}

/// The runs of one side, by verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct CheckCounts {
    pub valid: Vec<Check>,
    /// The runs that show nothing but an anomaly that the store documents.
    pub trade_offs: Vec<Check>,
    pub violations: Vec<Check>,
    pub unknown: Vec<Check>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StandingsRow {
    pub fault: Fault,
    pub metric: Metric,
    pub sides: Vec<Standing>,
    /// The side that was shown to be better than all others to which the row applies.
    pub best: Option<usize>,
}

/// One metric of one side.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Standing {
    /// For lost writes, it is the maximum instead, so that a loss in one round shows.
    pub median: Measurement,
    pub samples: Vec<Measurement>,
    /// The round of each sample, and the directory of its run if it had one.
    pub rounds: Vec<(u32, Option<String>)>,
    /// Why the row does not apply to the side.
    pub not_applicable: Option<String>,
    /// The error of the last trial that failed.
    pub error: Option<String>,
}

impl Standings {
    pub fn new(experiment: &Experiment) -> Self {
        let sides = 0..experiment.variants.len();
        let was_requested = |fault: Fault| {
            let mut facts = experiment
                .variants
                .iter()
                .filter_map(|variant| variant.side.as_ref());
            facts.any(|side| side.unavailable.contains_key(&fault))
                || experiment.cells.iter().any(|cell| cell.fault == fault)
        };
        let is_shown = |&(fault, metric): &(Fault, Metric)| {
            // These come with the time of their fault, whose row says why there is none.
            let is_secondary = matches!(metric, Metric::Downtime | Metric::RejoinRate);
            let mut trials = experiment.trials.iter();
            was_requested(fault)
                && (!is_secondary || trials.any(|trial| trial.value(metric).is_some()))
        };
        let rows = Vec::from_iter(ROWS.into_iter().filter(is_shown));
        let row = |&(fault, metric): &(Fault, Metric)| {
            let sides = Vec::from_iter(
                sides
                    .clone()
                    .map(|side| Standing::new(experiment, side, fault, metric)),
            );
            let (positions, samples): (Vec<usize>, Vec<&[Measurement]>) = sides
                .iter()
                .enumerate()
                .filter(|(_, side)| side.not_applicable.is_none())
                .map(|(position, side)| (position, &side.samples[..]))
                .unzip();
            let best = ranking::best(metric, &samples, rows.len()).map(|best| positions[best]);
            StandingsRow {
                fault,
                metric,
                sides,
                best,
            }
        };
        Self {
            names: experiment
                .variants
                .iter()
                .map(|variant| variant.name.clone())
                .collect(),
            checks: sides
                .clone()
                .map(|side| CheckCounts::new(experiment, side))
                .collect(),
            rows: rows.iter().map(row).collect(),
        }
    }

    pub fn row(&self, fault: Fault, metric: Metric) -> Option<&StandingsRow> {
        self.rows
            .iter()
            .find(|row| (row.fault, row.metric) == (fault, metric))
    }
}

impl Experiment {
    /// Returns the trials of one side of a comparison with one fault.
    pub(crate) fn trials_with(
        &self,
        side: usize,
        fault: Fault,
    ) -> impl Iterator<Item = &Trial> + Clone {
        let cells = self
            .cells
            .iter()
            .filter(move |cell| cell.variant == side && cell.fault == fault);
        cells.flat_map(|cell| self.trials_of(cell.number))
    }
}

impl CheckCounts {
    fn new(experiment: &Experiment, side: usize) -> Self {
        let is_own = |trial: &&Trial| {
            experiment
                .cell(trial.cell)
                .is_some_and(|cell| cell.variant == side)
        };
        let checks = experiment
            .trials
            .iter()
            .filter(is_own)
            .filter(|trial| {
                !(trial.check.as_ref().is_some_and(Check::is_undecided)
                    && experiment.is_replaced(trial))
            })
            .filter_map(|trial| trial.check.as_ref());
        let mut counts = Self::default();
        for check in checks.unique_by(|check| &check.run) {
            let list = match check.verdict {
                Validity::Valid => &mut counts.valid,
                Validity::Unknown => &mut counts.unknown,
                Validity::Invalid if check.trade_off.is_some() => &mut counts.trade_offs,
                Validity::Invalid => &mut counts.violations,
            };
            list.push(check.clone());
        }
        counts
    }

    pub fn runs(&self) -> usize {
        self.valid.len() + self.trade_offs.len() + self.violations.len() + self.unknown.len()
    }
}

impl Standing {
    pub fn new(experiment: &Experiment, side: usize, fault: Fault, metric: Metric) -> Self {
        let mut standing = Self::default();
        let trials = experiment.trials_with(side, fault);
        for trial in trials.clone() {
            for sample in trial.readings(metric) {
                standing.samples.push(sample);
                standing.rounds.push((
                    trial.round,
                    trial.check.as_ref().map(|check| check.run.clone()),
                ));
            }
            standing.error = trial.error.clone().or(standing.error);
        }
        standing.median = if metric == Metric::LostWrites {
            Estimate::worst(standing.samples.clone()).reading
        } else if metric == Metric::RejoinRate {
            let sustained = Self::new(experiment, side, Fault::Control, Metric::Throughput);
            for sample in &mut standing.samples {
                *sample = within_capacity(*sample, sustained.median.value());
            }
            middle(standing.samples.clone())
        } else {
            // A sample without a value may have had any, so the others do not give the median.
            Measurement::combine(&standing.samples, median)
        };
        let unavailable = experiment.variants[side]
            .side
            .as_ref()
            .and_then(|side| side.unavailable.get(&fault));
        let has_worked = trials.into_iter().any(|trial| trial.error.is_none());
        standing.not_applicable = match unavailable {
            _ if experiment.why_not_started(side).is_some() => Some("did not start".into()),
            Some(why) => Some(why.clone()),
            None if metric == Metric::LostWrites && has_worked && standing.samples.is_empty() => {
                Some("counting them needs the workload `ledger` on every side".into())
            }
            None => None,
        };
        standing
    }

    /// Returns the smallest and the largest value.
    pub fn range(&self) -> Option<(f64, f64)> {
        self.samples
            .iter()
            .filter_map(|sample| sample.value())
            .minmax()
            .into_option()
    }
}
