//! Collects all findings of a sweep.

use super::calibrated::replayed_per_s;
use super::cost::{Costs, costs};
use super::curves::{Chart, Unplaced, charts, unplaced};
use super::effects::{CellEffect, effects};
use super::loss::{Loss, is_allowed, losses};
use super::optimum::{Optimum, Overhead, optima, overheads};
use super::recommend::{Recommendation, recommend};
use crate::amounts::count;
use crate::records::sweep::{Calibration, Cell, Repeat, Scenario, Sweep, Target};
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// The `findings` in a sweep's `results.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Findings {
    pub charts: Vec<Chart>,
    #[serde(default)]
    pub unplaced: Vec<Unplaced>,
    #[serde(default)]
    pub effects: Vec<CellEffect>,
    pub losses: Vec<Loss>,
    pub costs: Vec<Costs>,
    pub recommendation: Recommendation,
    pub calibration: Calibration,
    /// The overhead of a checkpoint, for each combination of the other settings.
    #[serde(default)]
    pub overheads: Vec<Overhead>,
    pub optima: Vec<Optimum>,
    /// Missing data and other caveats, one sentence each.
    pub remarks: Vec<String>,
    /// The cell and the directory of each run that proved a violation.
    pub violations: Vec<(u32, String)>,
}

/// Minimum R² at which the measured means count as matching their predictions.
const MIN_R_SQUARED: f64 = 0.9;
/// Minimum number of recoveries per cell for a curve that is fit to publish.
const MIN_RECOVERIES: u32 = 20;

pub fn analyse(sweep: &Sweep, target: Target) -> Findings {
    let charts = charts(sweep);
    let costs = costs(sweep);
    let losses = losses(sweep);
    let recommendation = recommend(sweep, &costs, &losses, target);
    let overheads = overheads(&costs, &sweep.calibration);
    let violations: Vec<(u32, String)> = sweep
        .repeats
        .iter()
        .filter(|repeat| repeat.valid == checker::Validity::Invalid)
        .filter(|repeat| !allowed(sweep, repeat))
        // One run may have served several cells.
        .unique_by(|repeat| &repeat.run)
        .map(|repeat| (repeat.cell, repeat.run.clone()))
        .collect();
    Findings {
        remarks: remarks(sweep, &charts, &costs),
        charts,
        unplaced: unplaced(sweep),
        effects: effects(sweep),
        losses,
        costs,
        recommendation,
        calibration: sweep.calibration.clone(),
        optima: optima(&overheads, &sweep.calibration),
        overheads,
        violations,
    }
}

fn allowed(sweep: &Sweep, repeat: &Repeat) -> bool {
    let cell = sweep.cell(repeat.cell);
    cell.is_some_and(|cell| is_allowed(cell, repeat))
}

fn remarks(sweep: &Sweep, charts: &[Chart], costs: &[Costs]) -> Vec<String> {
    let found = |cell: &Cell| sweep.recoveries_of(cell.number).count() as u32;
    let faulty = sweep
        .cells
        .iter()
        .filter(|cell| cell.scenario != Scenario::Control);
    let empty = faulty.clone().filter(|cell| found(cell) == 0).count();
    let few = faulty
        .filter(|cell| (1..cell.wanted).contains(&found(cell)))
        .count();
    let (wanted, missing) = (
        sweep.recoveries_wanted,
        missing(&sweep.calibration).join(", "),
    );
    let (made, broken): (Vec<_>, Vec<_>) =
        sweep.repeats.iter().partition(|one| !one.run.is_empty());
    let all_runs = costs.iter().filter(|cost| cost.bytes_of_all_runs).count();
    let unseen = |cost: &&Costs| cost.bytes_per_entry.is_none() && cost.runs > 0;
    let unseen = costs.iter().filter(unseen).count();
    let as_promised = sweep
        .repeats
        .iter()
        .filter(|one| allowed(sweep, one))
        .count();
    let unknown = made
        .iter()
        .filter(|one| one.valid == checker::Validity::Unknown);
    let unknown = unknown.unique_by(|one| &one.run).count();
    let of_checkpoints = !sweep.varies_backups();
    let remarks = [
        (empty > 0).then(|| format!("{empty} cells have no recovery yet: they are empty below.")),
        (few > 0).then(|| format!("{few} cells have fewer recoveries than were wanted.")),
        (wanted < MIN_RECOVERIES).then(|| format!(
            "{wanted} recoveries in a cell are a first look: {MIN_RECOVERIES} are the least for a curve to publish."
        )),
        (of_checkpoints && !missing.is_empty()).then(|| format!("Not calibrated: {missing}. What needs it has no prediction.")),
        (!broken.is_empty()).then(|| format!("{} runs could not be made.", broken.len())),
        (of_checkpoints && all_runs > 0).then(|| format!(
            "For {all_runs} settings the bytes of checkpoints are those of all their runs: the controls were too short for a few \
             checkpoints."
        )),
        (of_checkpoints && unseen > 0).then(|| format!(
            "For {unseen} settings no run was long enough for a checkpoint: what checkpoints cost with them is not known."
        )),
        (as_promised > 0).then(|| format!(
            "{as_promised} runs lost writes that their settings let a loss of power take: their histories are invalid, as they \
             must be, and do not count as violations."
        )),
        (unknown > 0).then(|| format!("{unknown} runs were judged unknown: their durations are shown all the same.")),
    ];
    let mut remarks = Vec::from_iter(remarks.into_iter().flatten());
    for chart in charts
        .iter()
        .filter(|chart| of_checkpoints && chart.scenario.restarts())
    {
        remarks.extend(fit_warning(chart));
    }
    let is_off = |chart: &Chart| {
        chart
            .fit
            .replay_r_squared
            .is_some_and(|r| r < MIN_R_SQUARED)
    };
    if charts.iter().any(is_off) {
        remarks.extend(speed_warning(sweep));
    }
    remarks.extend(
        sweep
            .left_out
            .iter()
            .map(|what| format!("Left out: {what}")),
    );
    remarks
}

/// Returns a warning if the machine's speed differed between the calibration and the cells, which invalidates
/// predictions.
fn speed_warning(sweep: &Sweep) -> Option<String> {
    const MATTERS: f64 = 1.15;
    let restarts = sweep.repeats.iter().flat_map(|repeat| &repeat.recoveries);
    let cells = replayed_per_s(restarts)?.mean;
    let calibrated = sweep.calibration.replay_per_s?.mean;
    let ratio = (cells / calibrated).max(calibrated / cells);
    (ratio >= MATTERS).then(|| {
        format!(
            "The machine was not equally fast: servers replayed {} entries/s in the runs of the cells, {} in those that \
             predictions are made of.",
            count(cells as u64),
            count(calibrated as u64)
        )
    })
}

/// Returns a warning if the prediction of a chart fits poorly or cannot be assessed.
fn fit_warning(chart: &Chart) -> Option<String> {
    let name = format!("{} of {}", chart.measure.name(), chart.scenario);
    let fit = &chart.fit;
    // The warning only concerns recoveries that replay a log.
    let depends = chart
        .curves
        .iter()
        .flat_map(|curve| &curve.places)
        .flat_map(|place| &place.points)
        .any(|point| point.predicted.is_some_and(|one| one.replay_ms > 0.0));
    if !depends {
        return None;
    }
    let intervals = chart.curves.iter().map(|curve| curve.places.len()).max();
    match fit.replay_r_squared {
        Some(r) if r >= MIN_R_SQUARED => None,
        // Too few intervals for a curve.
        None if intervals.is_none_or(|count| count < 3) => None,
        Some(r) => Some(format!(
            "Prediction of {name}: R² is {r:.2} over the {} cells that mostly replay, where 0.9 was aimed at; measured \
             minus predicted is {:+.0} ms on average.",
            fit.replay_cells,
            fit.residual_ms.unwrap_or_default()
        )),
        None => Some(format!(
            "Prediction of {name}: replaying is at least half of it in {} cells only, so it can't be said how well \
             durations follow it; longer intervals would tell.",
            fit.replay_cells
        )),
    }
}

fn missing(calibration: &Calibration) -> Vec<&'static str> {
    let figures = [
        (calibration.replay_per_s.is_none(), "rate of replay"),
        (
            calibration.load_per_s.is_none() && !calibration.loads_nothing,
            "rate of loading",
        ),
        (calibration.write_per_s.is_none(), "rate of writing"),
        (calibration.restart_ms.is_none(), "restart of one server"),
        (
            calibration.cold_start_ms.is_none(),
            "restart of all servers",
        ),
        (calibration.failover_ms.is_none(), "failover"),
        (calibration.install_per_s.is_none(), "installing an image"),
    ];
    let missing = figures.into_iter().filter(|(missing, _)| *missing);
    missing.map(|(_, name)| name).collect()
}
