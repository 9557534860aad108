//! What a sweep has shown about the RTO and the RPO of one combination of settings.
//!
//! Its faults come at random times, so they rarely hit the worst moment. A loss is therefore a lower bound of the RPO, unless it
//! confirms a bound that follows from the settings.

use super::backups::BackupCell;
use super::loss::{Loss, Verdict};
use super::waiting::Summary;
use super::{Costs, Findings};
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::sweep::{Cell, Durability, Interval, Scenario, Sweep, Target, WaitTime};
use serde::Serialize;

/// The readings of one of the [`Recommendation`](super::Recommendation)'s candidates.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Assessment {
    /// The number of its control cell.
    pub cell: u32,
    /// The 95th percentile of its slowest scenario.
    pub rto_ms: Measurement,
    pub rpo_s: Measurement,
    /// Whether it meets all targets.
    pub status: TargetStatus,
}

impl Findings {
    /// Returns the assessment of each candidate of the recommendation, in the same order.
    pub fn assessments(&self, sweep: &Sweep) -> Vec<Assessment> {
        let assess = |cell: u32| {
            let costs = self.costs.iter().find(|costs| costs.cell == cell)?;
            Some(Assessment::new(
                sweep,
                sweep.cell(cell)?,
                costs,
                &self.losses,
                self.recommendation.target,
            ))
        };
        self.recommendation
            .judged
            .iter()
            .filter_map(|candidate| assess(candidate.cell))
            .collect()
    }

    /// Returns whether any setting meets the targets.
    pub fn status(&self, sweep: &Sweep) -> TargetStatus {
        let statuses = self
            .assessments(sweep)
            .into_iter()
            .map(|assessment| assessment.status);
        statuses.min().unwrap_or(TargetStatus::Undecided)
    }
}

impl Assessment {
    pub(super) fn new(
        sweep: &Sweep,
        control: &Cell,
        costs: &Costs,
        losses: &[Loss],
        target: Target,
    ) -> Self {
        let (rto_ms, rpo_s) = (rto_ms(sweep, control), rpo_s(sweep, control, costs, losses));
        let targets = [(rto_ms, target.rto_ms), (rpo_s, target.rpo_s)].into_iter();
        let statuses = targets.filter_map(|(reading, limit)| Some(reading.against(limit?)));
        Self {
            cell: control.number,
            rto_ms,
            rpo_s,
            status: statuses.max().unwrap_or(TargetStatus::Met),
        }
    }
}

/// Returns the largest of some values. A part that is missing may be larger still.
fn worst(parts: &[Measurement]) -> Measurement {
    let known = Vec::from_iter(parts.iter().copied().filter(|part| part.value().is_some()));
    let max = Measurement::combine(&known, |values| values.iter().copied().reduce(f64::max));
    if known.len() < parts.len() {
        max.as_lower_bound()
    } else {
        max
    }
}

fn rto_ms(sweep: &Sweep, control: &Cell) -> Measurement {
    let cells = sweep
        .cells
        .iter()
        .filter(|cell| cell.belongs_to(control) && cell.scenario != Scenario::Control);
    let p95 = |cell: &Cell| {
        let times = sweep.waited(cell.number, cell.scenario.measure());
        let missing = sweep.recoveries_of(cell.number).count() - times.len();
        if missing == 0 || times.is_empty() {
            return Summary::new(&times)
                .p95
                .map_or_else(Measurement::default, |p95| p95.reading().into());
        }
        // The percentile is lowest if the recoveries without a time were instant.
        let instant = std::iter::repeat_n(WaitTime::Ms(0.0), missing);
        let lowest = Summary::new(&Vec::from_iter(times.into_iter().chain(instant))).p95;
        lowest.map_or_else(Measurement::default, |p95| Measurement::AtLeast(p95.ms))
    };
    worst(&Vec::from_iter(cells.map(p95)))
}

fn rpo_s(sweep: &Sweep, control: &Cell, costs: &Costs, losses: &[Loss]) -> Measurement {
    let is_own = |loss: &&Loss| {
        sweep
            .cell(loss.cell)
            .is_some_and(|cell| cell.belongs_to(control))
    };
    let own = losses.iter().filter(is_own);
    let mut parts = Vec::from_iter(
        own.clone()
            .filter(|loss| loss.scenario.may_lose())
            .map(|loss| reading(sweep, loss, costs)),
    );
    if parts.is_empty() && control.durability != Some(Durability::Checkpointed) {
        // A loss that does not depend on the interval can be taken from another.
        let others = losses.iter().filter(|loss| {
            loss.scenario == Scenario::PowerLoss && loss.durability == control.durability
        });
        parts.extend(others.map(|loss| match reading(sweep, loss, costs) {
            Measurement::Measured(seconds) | Measurement::Predicted(seconds) => {
                Measurement::Predicted(seconds)
            }
            _ => Measurement::default(),
        }));
    }
    // A power loss takes at least what a kill takes.
    let kills = own.filter(|loss| loss.scenario == Scenario::KillAll && loss.lost > 0);
    match (worst(&parts), kills.map(observed_s).reduce(f64::max)) {
        (found, Some(seconds)) if found.value().is_none_or(|bound| bound < seconds) => {
            Measurement::AtLeast(seconds)
        }
        (found, _) => found,
    }
}

/// Returns the period that was certainly lost. A single lost write must miss an RPO of 0.
fn observed_s(loss: &Loss) -> f64 {
    if loss.lost > 0 {
        loss.least_seconds.max(f64::MIN_POSITIVE)
    } else {
        0.0
    }
}

/// Returns the RPO according to one cell.
fn reading(sweep: &Sweep, loss: &Loss, costs: &Costs) -> Measurement {
    if loss.runs == 0 {
        return Measurement::default();
    }
    let observed = observed_s(loss);
    let faults = sweep
        .repeats_of(loss.cell)
        .filter(|run| !run.recoveries.is_empty())
        .count();
    if loss.runs < faults as u64 || loss.verdict == Verdict::Beyond {
        return Measurement::AtLeast(observed);
    }
    let backups = BackupCell::all(sweep, &Default::default());
    let bound = match (
        backups
            .iter()
            .find(|backup| backup.cell.number == loss.cell),
        loss.durability,
    ) {
        (Some(backup), _) => backup.worst_rpo_s(),
        (None, Some(Durability::WithinSeconds(seconds))) => Some(seconds),
        // A checkpoint holds the state at the time when it started.
        (None, Some(Durability::Checkpointed)) => period_s(costs)
            .zip(costs.checkpoint_ms)
            .map(|(period, ms)| period + ms / 1e3),
        (None, Some(Durability::Always) | None) if loss.lost == 0 => {
            return Measurement::Measured(0.0);
        }
        (None, Some(Durability::Always) | None) => None,
    };
    bound.map_or(Measurement::AtLeast(observed), |bound| {
        Measurement::Predicted(bound.max(observed))
    })
}

/// Returns the seconds between two checkpoints.
fn period_s(costs: &Costs) -> Option<f64> {
    match costs.interval? {
        Interval::Entries(entries) => Some(entries as f64 / costs.entries_per_s?.mean),
        Interval::Seconds(seconds) => Some(seconds),
        Interval::Bytes(_) | Interval::Never => None,
    }
}
