//! Recovery time against the checkpoint interval: measured points beside the predicted line.

use super::predicted::{self, Predicted};
pub(super) use super::rank;
use super::waiting::Summary;
use crate::analysis::statistics::line::r_squared;
use crate::analysis::statistics::mean;
use crate::records::sweep::{Calibration, Cell, Interval, Measure, Scenario, Sweep, WaitTime};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The curves of one scenario and measure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chart {
    pub scenario: Scenario,
    pub measure: Measure,
    /// One per combination of the settings other than the interval.
    pub curves: Vec<Curve>,
    pub fit: Fit,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Curve {
    /// The settings besides the interval, as `checkpoint.mode=full`; empty if there are none.
    pub name: String,
    /// The cells, ordered from the shortest interval to no checkpoints at all.
    pub places: Vec<CurveCell>,
}

/// A cell in its curve.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CurveCell {
    pub cell: u32,
    pub interval: Interval,
    pub points: Vec<Point>,
    pub summary: Summary,
    /// Mean prediction for its points, given the checkpoint age that each fault hit.
    pub predicted_ms: Option<f64>,
    /// Prediction for faults that hit all checkpoint ages uniformly.
    pub expected_ms: Option<f64>,
    /// Means over the recoveries, by phase.
    pub phases_ms: BTreeMap<String, f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Point {
    pub waited: WaitTime,
    pub predicted: Option<Predicted>,
    pub replayed_entries: Option<u64>,
}

/// How well the means of the cells match their predictions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fit {
    /// Number of cells that have both a mean and a prediction.
    pub cells: u64,
    pub r_squared: Option<f64>,
    /// Number of cells in which replay is at least half of the prediction.
    pub replay_cells: u64,
    pub replay_r_squared: Option<f64>,
    /// Mean of measured minus predicted, over all cells.
    pub residual_ms: Option<f64>,
}

/// Returns all charts that have data.
pub fn charts(sweep: &Sweep) -> Vec<Chart> {
    let interval_names = interval_settings(sweep);
    let mut charts = Vec::new();
    for scenario in Scenario::ALL {
        for measure in Measure::ALL
            .into_iter()
            .filter(|measure| measure.applies_to(scenario))
        {
            charts.extend(chart(sweep, &interval_names, scenario, measure));
        }
    }
    charts
}

/// The recoveries of a cell whose checkpoint interval is unknown, so that it cannot be plotted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Unplaced {
    pub scenario: Scenario,
    pub measure: Measure,
    /// The settings, such as `down-after.ms=500`.
    pub settings: String,
    pub summary: Summary,
}

pub fn unplaced(sweep: &Sweep) -> Vec<Unplaced> {
    let cells = sweep.cells.iter().filter(|cell| cell.interval.is_none());
    let measured = cells.flat_map(|cell| {
        let measures = Measure::ALL.into_iter();
        let applicable = measures.filter(|measure| measure.applies_to(cell.scenario));
        applicable.map(move |measure| (cell, measure))
    });
    let waits = measured.filter_map(|(cell, measure)| {
        let waited = sweep.waited(cell.number, measure);
        (!waited.is_empty()).then(|| Unplaced {
            scenario: cell.scenario,
            measure,
            settings: others(sweep, cell, &[]),
            summary: Summary::new(&waited),
        })
    });
    waits.collect()
}

fn chart(
    sweep: &Sweep,
    interval_names: &[&str],
    scenario: Scenario,
    measure: Measure,
) -> Option<Chart> {
    let mut curves: Vec<Curve> = Vec::new();
    let cells: Vec<(&Cell, Interval)> = sweep
        .cells
        .iter()
        .filter(|cell| cell.scenario == scenario)
        .filter_map(|cell| Some((cell, cell.interval?)))
        .collect();
    // Settings that all cells share do not distinguish curves.
    let common = sweep.varied.iter().map(String::as_str).filter(|name| {
        let mut values = cells.iter().map(|(cell, _)| cell.settings.get(*name));
        values.all_equal()
    });
    let omitted: Vec<&str> = interval_names.iter().copied().chain(common).collect();
    for (cell, interval) in cells {
        let name = others(sweep, cell, &omitted);
        let curve_cell = curve_cell(sweep, cell, interval, measure);
        match curves.iter_mut().find(|curve| curve.name == name) {
            Some(curve) => curve.places.push(curve_cell),
            None => curves.push(Curve {
                name,
                places: vec![curve_cell],
            }),
        }
    }
    for curve in &mut curves {
        let ranks = |curve_cell: &CurveCell| rank(curve_cell.interval);
        curve.places.sort_by(|a, b| ranks(a).total_cmp(&ranks(b)));
    }
    let points = || curves.iter().flat_map(|curve| &curve.places);
    let fit = Fit::new(points());
    let shown = points().any(|curve_cell| !curve_cell.points.is_empty());
    shown.then_some(Chart {
        scenario,
        measure,
        curves,
        fit,
    })
}

/// Returns the varied settings that determine the interval: cells that differ only in one of them have different
/// intervals.
pub fn interval_settings(sweep: &Sweep) -> Vec<&str> {
    let differ_only_in = |a: &Cell, b: &Cell, name: &str| {
        a.settings.get(name) != b.settings.get(name)
            && sweep
                .varied
                .iter()
                .all(|other| other == name || a.settings.get(other) == b.settings.get(other))
    };
    let determines_interval = |name: &&str| {
        let mut pairs = sweep.cells.iter().cartesian_product(&sweep.cells);
        pairs.any(|(a, b)| a.interval != b.interval && differ_only_in(a, b, name))
    };
    sweep
        .varied
        .iter()
        .map(String::as_str)
        .filter(determines_interval)
        .collect()
}

/// Formats the settings of a cell except those in `excluded`, as in `checkpoint.mode=full sync=always`.
pub fn others(sweep: &Sweep, cell: &Cell, excluded: &[&str]) -> String {
    let mut settings = sweep.varied.iter().filter_map(|name| {
        let value = cell.settings.get(name)?;
        (!excluded.contains(&name.as_str())).then(|| format!("{name}={value}"))
    });
    settings.join(" ")
}

fn curve_cell(sweep: &Sweep, cell: &Cell, interval: Interval, measure: Measure) -> CurveCell {
    let calibration: &Calibration = &sweep.calibration;
    let recoveries: Vec<_> = sweep.recoveries_of(cell.number).collect();
    let points: Vec<Point> = recoveries
        .iter()
        .filter_map(|recovered| {
            Some(Point {
                waited: measure.value_in(recovered)?,
                predicted: predicted::predict(calibration, cell.scenario, measure, recovered),
                replayed_entries: recovered.replayed_entries,
            })
        })
        .collect();
    let waited: Vec<WaitTime> = points.iter().map(|point| point.waited).collect();
    let predictions: Option<Vec<f64>> = points
        .iter()
        .map(|point| point.predicted.map(|prediction| prediction.total_ms()))
        .collect();
    let phases = recoveries
        .iter()
        .flat_map(|recovery| recovery.phases_ms.clone());
    let phases = phases.into_group_map();
    CurveCell {
        cell: cell.number,
        interval,
        summary: Summary::new(&waited),
        points,
        predicted_ms: predictions.and_then(|all| mean(&all)),
        expected_ms: predicted::expected(calibration, cell, measure)
            .map(|prediction| prediction.total_ms()),
        phases_ms: phases
            .into_iter()
            .filter_map(|(name, all)| Some((name, mean(&all)?)))
            .collect(),
    }
}

impl CurveCell {
    /// Returns whether replay is at least half of the total prediction for its recoveries.
    pub fn is_mostly_replay(&self) -> bool {
        let predictions = || self.points.iter().filter_map(|point| point.predicted);
        let replay: f64 = predictions().map(|prediction| prediction.replay_ms).sum();
        let total: f64 = predictions().map(|prediction| prediction.total_ms()).sum();
        total > 0.0 && replay * 2.0 >= total
    }
}

impl Fit {
    fn new<'a>(curve_cells: impl Iterator<Item = &'a CurveCell>) -> Self {
        let known: Vec<(&CurveCell, (f64, f64))> = curve_cells
            .filter_map(|curve_cell| {
                Some((
                    curve_cell,
                    (curve_cell.summary.mean_ms?, curve_cell.predicted_ms?),
                ))
            })
            .collect();
        let all: Vec<(f64, f64)> = known.iter().map(|(_, pair)| *pair).collect();
        let replay: Vec<(f64, f64)> = known
            .iter()
            .filter(|(curve_cell, _)| curve_cell.is_mostly_replay())
            .map(|(_, pair)| *pair)
            .collect();
        let residuals: Vec<f64> = all
            .iter()
            .map(|(measured, predicted)| measured - predicted)
            .collect();
        // R² is meaningless for two points.
        let explained = |pairs: &[(f64, f64)]| match pairs.len() {
            0..=2 => None,
            _ => r_squared(pairs.iter().copied()),
        };
        Self {
            cells: all.len() as u64,
            r_squared: explained(&all),
            replay_cells: replay.len() as u64,
            replay_r_squared: explained(&replay),
            residual_ms: mean(&residuals),
        }
    }
}
