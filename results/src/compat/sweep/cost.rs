//! Computes the cost of each setting without faults, from the control runs.

use crate::analysis::statistics;
use crate::analysis::statistics::{bootstrap, mean};
use crate::records::sweep::{Cell, Cost, Interval, Scenario, Sweep};
use serde::{Deserialize, Serialize};

/// The costs of one combination of settings: means over its controls, with 95 % bootstrap intervals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Costs {
    pub cell: u32,
    pub interval: Option<Interval>,
    /// The settings besides the interval.
    pub name: String,
    pub runs: u64,
    pub entries_per_s: Option<Spread>,
    /// Throughput relative to that without checkpoints, if that was measured with otherwise equal settings.
    pub kept: Option<Spread>,
    pub p50_ms: Option<Spread>,
    pub p99_ms: Option<Spread>,
    /// Checkpoint bytes of all servers per committed entry. `None` if no run was long enough for a checkpoint, or the
    /// store does not report their size.
    pub bytes_per_entry: Option<f64>,
    /// Whether `bytes_per_entry` covers all runs with these settings, because the controls had too few checkpoints.
    #[serde(default)]
    pub bytes_of_all_runs: bool,
    pub checkpoints: Option<f64>,
    pub write_amplification: Option<f64>,
    pub longest_pause_ms: Option<f64>,
    pub checkpoint_ms: Option<f64>,
    pub disk_bytes: Option<f64>,
    pub resident_bytes: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Spread {
    pub mean: f64,
    /// `None` if there are fewer than two values.
    pub low: Option<f64>,
    pub high: Option<f64>,
}

const SEED: u64 = 12;

impl Spread {
    fn from_samples(values: &[f64]) -> Option<Self> {
        let interval = bootstrap::interval(values, 0.95, SEED, mean);
        Some(Self::new(mean(values)?, interval))
    }

    pub(crate) fn new(mean: f64, interval: Option<statistics::Interval>) -> Self {
        let (low, high) = interval.map(|bounds| (bounds.low, bounds.high)).unzip();
        Self { mean, low, high }
    }
}

/// Returns the costs of all controls, in the order of the cells.
pub fn costs(sweep: &Sweep) -> Vec<Costs> {
    let interval_names = super::curves::interval_settings(sweep);
    let name = |cell: &Cell| super::curves::others(sweep, cell, &interval_names);
    let controls: Vec<(&Cell, String)> = sweep
        .cells
        .iter()
        .filter(|cell| cell.scenario == Scenario::Control)
        .map(|cell| (cell, name(cell)))
        .collect();
    let counts_checkpoints = (sweep.repeats.iter())
        .any(|run| run.cost.checkpoints > 0 || run.cost.longest_pause_ms.is_some());
    // A system that does not report its commit index has no rate.
    let rates = |cell: &Cell| -> Vec<f64> {
        let known = |cost: &Cost| Some(cost.entries_per_s).filter(|rate| *rate > 0.0);
        run_costs(sweep, cell).filter_map(known).collect()
    };
    controls
        .iter()
        .map(|(cell, name)| {
            let without = controls.iter().find(|(other, other_name)| {
                other.interval == Some(Interval::Never) && other_name == name
            });
            let relative_throughput = without.and_then(|(without, _)| {
                let (with, without) = (rates(cell), rates(without));
                let ratio = |a: &[f64], b: &[f64]| Some(mean(a)? / mean(b).filter(|m| *m > 0.0)?);
                let interval = bootstrap::interval_of_two((&with, &without), 0.95, SEED, ratio);
                Some(Spread::new(ratio(&with, &without)?, interval))
            });
            let metric = |value: fn(&Cost) -> Option<f64>| {
                Vec::from_iter(run_costs(sweep, cell).filter_map(value))
            };
            let (bytes_per_entry, bytes_of_all_runs) = bytes_per_entry(sweep, cell);
            let max = |value: fn(&Cost) -> Option<f64>| metric(value).into_iter().reduce(f64::max);
            Costs {
                cell: cell.number,
                interval: cell.interval,
                name: name.clone(),
                runs: run_costs(sweep, cell).count() as u64,
                entries_per_s: Spread::from_samples(&rates(cell)),
                kept: relative_throughput,
                p50_ms: Spread::from_samples(&metric(|cost| cost.p50_ms)),
                p99_ms: Spread::from_samples(&metric(|cost| cost.p99_ms)),
                bytes_per_entry,
                bytes_of_all_runs,
                checkpoints: if counts_checkpoints {
                    mean(&metric(|cost| Some(cost.checkpoints as f64)))
                } else {
                    None
                },
                write_amplification: mean(&metric(|cost| cost.write_amplification)),
                longest_pause_ms: max(|cost| cost.longest_pause_ms),
                checkpoint_ms: mean(&metric(|cost| cost.checkpoint_ms)),
                disk_bytes: max(|cost| cost.disk_bytes.map(|bytes| bytes as f64)),
                resident_bytes: max(|cost| cost.resident_bytes.map(|bytes| bytes as f64)),
            }
        })
        .collect()
}

/// Minimum number of checkpoints per run, over all servers. With fewer, the cost depends on whether one happens to fall
/// into the run.
const MIN_CHECKPOINTS: f64 = 10.0;

/// Returns the checkpoint bytes per entry, and whether all runs with the control's settings were needed for it.
fn bytes_per_entry(sweep: &Sweep, control: &Cell) -> (Option<f64>, bool) {
    let sum = |costs: &[&Cost], metric: fn(&Cost) -> u64| {
        costs.iter().copied().map(metric).sum::<u64>() as f64
    };
    let checkpoints = |costs| sum(costs, |cost| cost.checkpoints);
    let ratio = |costs| {
        let entries = sum(costs, |cost| cost.entries);
        let bytes = sum(costs, |cost| cost.checkpoint_bytes);
        (entries > 0.0 && (bytes > 0.0 || control.interval == Some(Interval::Never)))
            .then(|| bytes / entries)
    };
    let control_costs = Vec::from_iter(run_costs(sweep, control));
    if control.interval == Some(Interval::Never)
        || checkpoints(&control_costs) >= MIN_CHECKPOINTS * control_costs.len() as f64
    {
        return (ratio(&control_costs), false);
    }
    let matching = sweep.cells.iter().filter(|cell| cell.belongs_to(control));
    let all = Vec::from_iter(matching.flat_map(|cell| run_costs(sweep, cell)));
    let bytes = ratio(&all);
    (bytes, bytes.is_some())
}

/// Returns the costs of the cell's runs, except those that failed to start.
fn run_costs<'a>(sweep: &'a Sweep, cell: &Cell) -> impl Iterator<Item = &'a Cost> {
    let repeats = sweep.repeats_of(cell.number);
    repeats.filter_map(|repeat| (!repeat.run.is_empty()).then_some(&repeat.cost))
}
