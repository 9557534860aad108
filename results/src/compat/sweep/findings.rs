//! Collects all findings of a sweep.

use super::calibrated::replayed_per_s;
use super::cost::{Costs, costs};
use super::curves::{Chart, Unplaced, charts, unplaced};
use super::effects::{CellEffect, effects};
use super::loss::{Loss, is_allowed, losses};
use super::optimum::{Optimum, Overhead, optima, overheads};
use super::recommend::{Recommendation, recommend};
use crate::amounts::{count, pluralize};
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
    let recovery_count = |cell: &Cell| sweep.recoveries_of(cell.number).count() as u32;
    let faulty = sweep
        .cells
        .iter()
        .filter(|cell| cell.scenario != Scenario::Control);
    let empty = faulty
        .clone()
        .filter(|cell| recovery_count(cell) == 0)
        .count();
    let incomplete = faulty
        .filter(|cell| (1..cell.wanted).contains(&recovery_count(cell)))
        .count();
    let (wanted, missing) = (
        sweep.recoveries_wanted,
        missing(&sweep.calibration).join(", "),
    );
    let (started, failed): (Vec<_>, Vec<_>) = sweep
        .repeats
        .iter()
        .partition(|repeat| !repeat.run.is_empty());
    let all_runs = costs.iter().filter(|cost| cost.bytes_of_all_runs).count();
    let without_checkpoints = |cost: &&Costs| cost.bytes_per_entry.is_none() && cost.runs > 0;
    let without_checkpoints = costs.iter().filter(without_checkpoints).count();
    let saturated = costs
        .iter()
        .filter(|cost| cost.runs > 0 && cost.p99_ms.is_none())
        .count();
    let allowed_losses = sweep
        .repeats
        .iter()
        .filter(|repeat| allowed(sweep, repeat))
        .count();
    let unknown = started
        .iter()
        .filter(|repeat| repeat.valid == checker::Validity::Unknown);
    let unknown = unknown.unique_by(|repeat| &repeat.run).count();
    let is_checkpoint_sweep = !sweep.varies_backups() && !sweep.only_restores();
    let remarks = [
        (empty > 0).then(|| format!("No recovery has been measured yet in {}.", pluralize(empty, "cell"))),
        (incomplete > 0).then(|| format!("Fewer recoveries than requested were measured in {}.", pluralize(incomplete, "cell"))),
        (wanted < MIN_RECOVERIES).then(|| format!(
            "The results are preliminary: a reliable curve needs at least {MIN_RECOVERIES} recoveries per cell, and this sweep requested {wanted}."
        )),
        (is_checkpoint_sweep && !missing.is_empty()).then(|| format!("Not calibrated: {missing}. Predictions that need these parameters are omitted.")),
        (!failed.is_empty()).then(|| format!("{} failed to start.", pluralize(failed.len(), "run"))),
        (is_checkpoint_sweep && all_runs > 0).then(|| format!(
            "For {}, the checkpoint bytes come from all runs, because the controls were too short to include enough \
            checkpoints.", pluralize(all_runs, "setting")
        )),
        (is_checkpoint_sweep && without_checkpoints > 0).then(|| format!(
            "For {}, the bytes of checkpoints were not measured: no run included one, or the store does not report their size.", pluralize(without_checkpoints, "setting")
        )),
        (saturated > 0).then(|| format!("The latency of {} was not measured, because the clients did not reach their rate.", pluralize(saturated, "setting"))),
        (allowed_losses > 0).then(|| format!(
            "In {}, a power loss dropped writes that the durability settings do not protect. Such a history is invalid as \
            expected, and does not count as a violation.", pluralize(allowed_losses, "run")
        )),
        (unknown > 0).then(|| format!("The results include the recovery times of {} with an unknown verdict.", pluralize(unknown, "run"))),
    ];
    let mut remarks = Vec::from_iter(remarks.into_iter().flatten());
    for chart in charts
        .iter()
        .filter(|chart| is_checkpoint_sweep && chart.scenario.restarts())
    {
        remarks.extend(fit_warning(chart));
    }
    let fits_poorly = |chart: &Chart| {
        chart
            .fit
            .replay_r_squared
            .is_some_and(|r| r < MIN_R_SQUARED)
    };
    if charts.iter().any(fits_poorly) {
        remarks.extend(speed_warning(sweep));
    }
    remarks.extend(sweep.left_out.iter().map(|what| format!("Skipped: {what}")));
    remarks
}

/// Returns a warning if the machine's speed differed between the calibration and the cells, which invalidates
/// predictions.
fn speed_warning(sweep: &Sweep) -> Option<String> {
    const MIN_RATIO: f64 = 1.15;
    let restarts = sweep.repeats.iter().flat_map(|repeat| &repeat.recoveries);
    let cells = replayed_per_s(restarts)?.mean;
    let calibrated = sweep.calibration.replay_per_s?.mean;
    let ratio = (cells / calibrated).max(calibrated / cells);
    (ratio >= MIN_RATIO).then(|| {
        format!(
            "The machine's speed varied: servers replayed {} entries/s in the runs of the cells, {} in the calibration \
            runs.",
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
    let replays_log = chart
        .curves
        .iter()
        .flat_map(|curve| &curve.places)
        .flat_map(|curve_cell| &curve_cell.points)
        .any(|point| {
            point
                .predicted
                .is_some_and(|prediction| prediction.replay_ms > 0.0)
        });
    if !replays_log {
        return None;
    }
    let intervals = chart.curves.iter().map(|curve| curve.places.len()).max();
    match fit.replay_r_squared {
        Some(r) if r >= MIN_R_SQUARED => None,
        // Too few intervals for a curve.
        None if intervals.is_none_or(|count| count < 3) => None,
        Some(r) => Some(format!(
            "Prediction of {name}: R² is {r:.2} over the {} cells dominated by replay, below the expected 0.9; measured \
            minus predicted is {:+.0} ms on average.",
            fit.replay_cells,
            fit.residual_ms.unwrap_or_default()
        )),
        None => Some(format!(
            "Prediction of {name}: replay dominates in only {}, too few to assess the fit. Add longer intervals.",
            pluralize(fit.replay_cells as usize, "cell")
        )),
    }
}

fn missing(calibration: &Calibration) -> Vec<&'static str> {
    let metrics = [
        (calibration.replay_per_s.is_none(), "replay rate"),
        (
            calibration.load_per_s.is_none() && !calibration.loads_nothing,
            "load rate",
        ),
        (calibration.write_per_s.is_none(), "write rate"),
        (calibration.restart_ms.is_none(), "restart of one server"),
        (
            calibration.cold_start_ms.is_none(),
            "restart of all servers",
        ),
        (calibration.failover_ms.is_none(), "failover"),
        (calibration.install_per_s.is_none(), "snapshot install rate"),
    ];
    let missing = metrics.into_iter().filter(|(missing, _)| *missing);
    missing.map(|(_, name)| name).collect()
}
