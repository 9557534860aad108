//! Builds an experiment from the records of a sweep or of a tuning, and a trial from the record of a run.

use crate::amounts::{format_interval, or_else};
use crate::analysis::statistics::median;
use crate::analysis::sweep::{Verdict, is_allowed, loss};
use crate::records::experiment::{
    Cell, Check, Definitions, Experiment, Method, Metric, Store, Targets, Trial, Variant,
};
use crate::records::measurement::Measurement;
use crate::records::run_dir::Result;
use crate::records::sweep::{
    self, Durability, Interval, Measure, Repeat, Scenario, Sweep, Target, WaitTime,
};
use crate::records::tune::{BASELINE, STATE_SIZE, Sample, Sizing, Tuning};
use checker::Validity;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::path::Path;

/// With fewer checkpoints in a run, over all servers, their bytes depend on whether one happens to fall into it.
const MIN_CHECKPOINTS: u64 = 6;

/// Returns a sort key for intervals, which normally all have the same unit.
pub(crate) fn rank(interval: Interval) -> f64 {
    match interval {
        Interval::Entries(entries) => entries as f64,
        Interval::Bytes(bytes) => bytes as f64,
        Interval::Seconds(seconds) => seconds,
        Interval::Never => f64::INFINITY,
    }
}

/// Formats a size in the largest unit that divides it.
fn exact_size(bytes: u64) -> String {
    let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    let (name, unit) = units
        .into_iter()
        .find(|(_, unit)| bytes > 0 && bytes.is_multiple_of(*unit))
        .unwrap_or(("B", 1));
    format!("{}{name}", bytes / unit)
}

impl From<Target> for Targets {
    fn from(target: Target) -> Self {
        Self {
            rto_s: target.rto_ms.map(|ms| ms / 1e3),
            rpo_s: target.rpo_s,
            ..Self::default()
        }
    }
}

impl From<&Tuning> for Targets {
    fn from(tuning: &Tuning) -> Self {
        let limits = tuning.limits;
        Self {
            p99_s: limits.p99_ms.map(|ms| ms / 1e3),
            memory_bytes: limits.memory_bytes.map(|bytes| bytes as f64),
            disk_bytes: limits.disk_bytes.map(|bytes| bytes as f64),
            ..tuning.target.into()
        }
    }
}

impl WaitTime {
    /// Converts it to a reading in seconds.
    pub fn seconds(self) -> Measurement {
        Measurement::from(self.reading()).scaled(1e-3)
    }
}

impl Variant {
    /// `interval` is the one that the setting `axis` determines, if it does.
    pub(crate) fn new(
        settings: BTreeMap<String, String>,
        axis: &str,
        interval: Option<Interval>,
    ) -> Self {
        let assignment = |(key, value): (&String, &String)| match interval {
            // The store's own setting may count in another unit.
            Some(Interval::Bytes(bytes)) if *value == bytes.to_string() => {
                format!("{key}={}", exact_size(bytes))
            }
            _ if value.is_empty() || value.contains(' ') => format!("{key}=\"{value}\""),
            _ => format!("{key}={value}"),
        };
        let label = interval
            .map(format_interval)
            .or(settings.get(axis).cloned());
        Self {
            name: or_else(
                settings.iter().map(assignment).join(" "),
                "the current settings",
            ),
            label: or_else(label.unwrap_or_default(), "default"),
            curve: settings
                .iter()
                .filter(|(key, _)| *key != axis)
                .map(assignment)
                .join(" "),
            interval,
            settings,
            ..Self::default()
        }
    }
}

impl Experiment {
    /// Reads the experiment in a directory. Returns `None` if it has none, like those of earlier releases.
    pub fn read(directory: &Path) -> Result<Option<Self>> {
        if !Store::exists_at(directory) {
            return Ok(None);
        }
        let store = Store::at(directory);
        let mut experiment = Self {
            trials: store.lines()?,
            ..store.header()?
        };
        experiment.correct_unrecorded_definitions();
        experiment.earlier_trials = experiment.trials.len();
        Ok(Some(experiment))
    }

    /// Writes it with all its trials, in place of any other.
    pub fn write(&self, directory: &Path) -> Result<()> {
        Store::at(directory).replace(self, &self.trials)
    }

    /// Reads the experiment of the sweep in a directory.
    pub fn read_sweep(directory: &Path, sweep: &Sweep) -> Result<Self> {
        let mut experiment = Self::read(directory)?.unwrap_or_else(|| Self::from_sweep(sweep));
        experiment.add_missing_runs(sweep);
        Ok(experiment)
    }

    /// Returns the experiment of a sweep, with a trial for each of its runs.
    pub fn from_sweep(sweep: &Sweep) -> Self {
        let interval_setting = interval_setting(sweep);
        let axis = interval_setting
            .or(sweep.varied.first())
            .cloned()
            .unwrap_or_default();
        let (mut variants, mut cells) = (Vec::<Variant>::new(), Vec::new());
        for cell in &sweep.cells {
            let known = variants
                .iter()
                .position(|variant| variant.settings == cell.settings);
            let variant = known.unwrap_or(variants.len());
            if known.is_none() {
                let has_interval = interval_setting.is_some() || sweep.varied.is_empty();
                let interval = if has_interval { cell.interval } else { None };
                variants.push(Variant {
                    durability: cell.durability,
                    ..Variant::new(cell.settings.clone(), &axis, interval)
                });
            }
            cells.push(Cell {
                wanted: cell.wanted,
                ..Cell::new(cell.number, variant, cell.scenario, Method::Run)
            });
        }
        let faults = cells
            .iter()
            .map(|cell| cell.fault)
            .filter(|fault| *fault != Scenario::Control);
        let mut experiment = Self {
            title: format!("Sweep {}", sweep.name),
            system: sweep.system.clone(),
            seed: sweep.seed,
            started: sweep.started.clone(),
            version: sweep.version.clone(),
            resume: sweep.resume.clone(),
            program: sweep.program.clone(),
            machine: sweep.machine.clone(),
            judged: faults.unique().collect(),
            precision: sweep.precision,
            targets: sweep.target.into(),
            remarks: sweep
                .left_out
                .iter()
                .map(|what| format!("Left out: {what}"))
                .collect(),
            axis,
            variants,
            cells,
            ..Self::default()
        };
        experiment.add_missing_runs(sweep);
        experiment
    }

    /// Adds the runs of a sweep that have no trial, because an earlier release recorded them, or a kill came between the two lines.
    fn add_missing_runs(&mut self, sweep: &Sweep) {
        for repeat in &sweep.repeats {
            let is_known = self
                .trials_of(repeat.cell)
                .any(|trial| trial.round == repeat.number);
            if let (Some(cell), false) = (sweep.cell(repeat.cell), is_known) {
                let is_shared = sweep
                    .repeats
                    .iter()
                    .any(|other| other.run == repeat.run && other.cell != repeat.cell);
                self.trials.push(Trial {
                    is_shared: is_shared && !repeat.run.is_empty(),
                    definitions: Definitions::from_release(&sweep.version),
                    ..Trial::from_run(cell, repeat)
                });
            }
        }
        self.earlier_trials = self.trials.len();
    }

    /// Returns the variants and the targets of a tuning, without cells.
    pub fn from_tuning(tuning: &Tuning, sizing: &Sizing) -> Self {
        let design = tuning.design.clone().unwrap_or_default();
        let axis = design.only.clone().unwrap_or(tuning.setting.clone());
        let factor = design.factors.iter().find(|factor| factor.name == axis);
        let varied = design
            .variants
            .iter()
            .flat_map(BTreeMap::keys)
            .chain([&axis])
            .filter(|key| *key != STATE_SIZE);
        let current = BTreeMap::from_iter(
            varied.filter_map(|key| Some((key.clone(), design.settings.get(key)?.clone()))),
        );
        let variants = design.variants.iter().enumerate().map(|(index, changes)| {
            let mut settings = current.clone();
            settings.extend(changes.clone());
            let level = factor.and_then(|factor| {
                factor
                    .levels
                    .iter()
                    .find(|level| Some(&level.value) == settings.get(&axis))
            });
            let unit = factor.and_then(|factor| factor.unit);
            let interval = unit.zip(level).map(|(unit, level)| {
                level
                    .number
                    .map_or(Interval::Never, |number| unit.interval(number))
            });
            let smaller = sizing.smaller.iter().find(|state| state.variant == index);
            let mut variant = Variant::new(settings, &axis, interval);
            if let (Some(checker::history::promises::Unit::Percent), Some(level)) = (unit, level) {
                variant.label = format!("{} %", level.value);
            }
            Variant {
                durability: tuning.durability,
                is_current: index == BASELINE,
                smaller_than: smaller.map(|state| state.full),
                ..variant
            }
        });
        Self {
            title: format!("Tuning {}", tuning.system),
            system: tuning.system.clone(),
            seed: tuning.seed,
            started: tuning.started.clone(),
            version: tuning.version.clone(),
            resume: tuning.resume.clone(),
            program: tuning.program.clone(),
            machine: tuning.machine.clone(),
            variants: variants.collect(),
            judged: vec![tuning.after],
            targets: tuning.into(),
            budget_s: Some(tuning.budget_s),
            state_bytes: sizing.state_bytes,
            conditions: design.conditions.clone(),
            axis,
            ..Self::default()
        }
    }
}

/// Returns the varied setting that determines the interval: its value follows from the interval, and the other way round.
fn interval_setting(sweep: &Sweep) -> Option<&String> {
    let determines_interval = |name: &&String| {
        let cells = Vec::from_iter(
            sweep
                .cells
                .iter()
                .filter(|cell| cell.settings.contains_key(*name)),
        );
        let agree = |a: &sweep::Cell, b: &sweep::Cell| {
            (a.settings[*name] == b.settings[*name]) == (a.interval == b.interval)
        };
        cells
            .iter()
            .all(|a| a.interval.is_some() && cells.iter().all(|b| agree(a, b)))
    };
    let value_count = |name: &&String| {
        sweep
            .cells
            .iter()
            .filter_map(|cell| cell.settings.get(*name))
            .unique()
            .count()
    };
    let most_values = sweep.varied.iter().map(|name| value_count(&name)).max()?;
    // A setting with one value agrees with any interval that is not varied.
    let candidates = sweep
        .varied
        .iter()
        .filter(|name| value_count(name) > 1 || most_values == 1);
    candidates
        .filter(determines_interval)
        .max_by_key(value_count)
}

impl Cell {
    /// Returns a required cell that takes one sample in each trial, and wants none yet.
    pub fn new(number: u32, variant: usize, fault: Scenario, method: Method) -> Self {
        Self {
            number,
            variant,
            fault,
            is_pause: false,
            method,
            wanted: 0,
            per_trial: 1,
            priority: 0,
            estimate_s: 0.0,
            state_bytes: 0,
        }
    }
}

impl Trial {
    /// Converts the record of a cell's part of a run.
    pub fn from_run(cell: &sweep::Cell, repeat: &Repeat) -> Self {
        let mut trial = Self::new(repeat.cell, repeat.number);
        if repeat.run.is_empty() && repeat.recoveries.is_empty() {
            trial.error = Some(repeat.reason.clone());
            return trial;
        }
        let fault = cell.scenario;
        for recovery in &repeat.recoveries {
            for (measure, metric) in [
                (Measure::Service, Metric::Rto),
                (Measure::Restart, Metric::CatchUp),
            ] {
                let time = measure.value_in(recovery).map(WaitTime::seconds);
                if measure == fault.measure() || measure.applies_to(fault) && time.is_some() {
                    trial.add(metric, time.unwrap_or_default());
                }
            }
        }
        if fault == Scenario::Control {
            trial.add_costs(cell, repeat);
        } else if let Some(rpo) = rpo(cell, repeat) {
            trial.add(Metric::Rpo, rpo);
            trial.add(
                Metric::WritesAtStake,
                Measurement::Measured(repeat.acknowledged as f64),
            );
        }
        let mut check = Check {
            verdict: repeat.valid,
            reason: repeat.reason.clone(),
            run: repeat.run.clone(),
            repeat: repeat.again.clone(),
            ..Check::default()
        };
        if repeat.valid == Validity::Invalid && is_allowed(cell, repeat) {
            (check.verdict, check.permitted_losses) = (Validity::Unknown, repeat.lost);
            check.reason = "the power loss took writes that the settings do not protect, so the history cannot be checked".into();
        } else if repeat.valid == Validity::Valid
            && fault != Scenario::Control
            && repeat.recoveries.is_empty()
        {
            check.verdict = Validity::Unknown;
            check.reason = format!("{fault} did not take effect");
        } else if repeat.valid == Validity::Valid {
            check.permitted_losses = repeat.lost;
        }
        trial.check = Some(check);
        trial
    }

    fn add_costs(&mut self, cell: &sweep::Cell, repeat: &Repeat) {
        let cost = &repeat.cost;
        let lacks_checkpoint = matches!(cell.interval, Some(Interval::Entries(entries)) if (1..entries).contains(&cost.entries));
        for (metric, value) in [
            (Metric::P99, cost.p99_ms.map(|ms| ms / 1e3)),
            (
                Metric::Memory,
                cost.resident_bytes.map(|bytes| bytes as f64),
            ),
            (Metric::Disk, cost.disk_bytes.map(|bytes| bytes as f64)),
        ] {
            let reading = Measurement::from(value);
            self.add(
                metric,
                if lacks_checkpoint {
                    reading.as_lower_bound()
                } else {
                    reading
                },
            );
        }
        if cost.entries > 0 && !lacks_checkpoint {
            self.add(
                Metric::Throughput,
                Measurement::Measured(cost.entries_per_s),
            );
            if cost.checkpoint_bytes > 0 && cost.checkpoints >= MIN_CHECKPOINTS
                || cell.interval == Some(Interval::Never)
            {
                self.add(
                    Metric::CheckpointBytesPerWrite,
                    Measurement::Measured(cost.checkpoint_bytes as f64 / cost.entries as f64),
                );
            }
        }
    }
}

/// Returns what a run shows of the RPO, if its fault could show anything.
///
/// The fault comes at a random time, so a loss is a lower bound unless it confirms a bound that follows from the settings.
fn rpo(cell: &sweep::Cell, repeat: &Repeat) -> Option<Measurement> {
    let is_informative = cell.scenario.may_lose() || cell.scenario.hits_all() && repeat.lost > 0;
    if !is_informative || repeat.recoveries.is_empty() {
        return None;
    }
    if repeat.acknowledged == 0 {
        return Some(Measurement::default());
    }
    // A single lost write must miss an RPO of 0.
    let observed = if repeat.lost > 0 {
        repeat.lost_span_seconds.max(f64::MIN_POSITIVE)
    } else {
        0.0
    };
    let checkpoint_s = repeat.cost.checkpoint_ms.map(|ms| ms / 1e3);
    let is_beyond = match cell.scenario {
        Scenario::PowerLoss => loss::verdict(cell.durability, repeat) == Verdict::Beyond,
        _ => repeat.valid == Validity::Invalid,
    };
    let bound = match (cell.scenario, cell.backup_interval_s(), cell.durability) {
        _ if is_beyond => None,
        (Scenario::KillAll, ..) => None,
        // The worst moment is just before the next backup has finished. Backups cannot overlap.
        (Scenario::LoseEverything, Some(interval_s), _) => {
            checkpoint_s.map(|backup_s| interval_s.max(backup_s) + backup_s)
        }
        // The same holds for uploads.
        (Scenario::LoseEverything, None, Some(Durability::WithinSeconds(interval_s))) => {
            (repeat.cost.longest_upload_s).map(|upload_s| interval_s.max(upload_s) + upload_s)
        }
        (_, _, Some(Durability::WithinSeconds(seconds))) => Some(seconds),
        // A checkpoint holds the state at the time when it started.
        (Scenario::PowerLoss, _, Some(Durability::Checkpointed)) => period_s(cell, repeat)
            .zip(checkpoint_s)
            .map(|(period, write)| period + write),
        _ if repeat.lost == 0 => return Some(Measurement::Measured(0.0)),
        _ => None,
    };
    Some(bound.map_or(Measurement::AtLeast(observed), |bound| {
        Measurement::Predicted(bound.max(observed))
    }))
}

/// Returns the seconds between two checkpoints.
fn period_s(cell: &sweep::Cell, repeat: &Repeat) -> Option<f64> {
    match cell.interval? {
        Interval::Entries(entries) if repeat.cost.entries_per_s > 0.0 => {
            Some(entries as f64 / repeat.cost.entries_per_s)
        }
        Interval::Seconds(seconds) => Some(seconds),
        _ => None,
    }
}

impl Sizing {
    /// Returns by how much each restart of an empty cluster exceeded the median restart of an empty server. A variant without
    /// measurements of its own has those of the current settings.
    pub fn elections_ms(&self, variant: usize) -> Vec<f64> {
        let measured = |of: usize| {
            self.samples.iter().find_map(|sample| match sample {
                Sample::EmptyRestarts {
                    variant,
                    cluster_ms,
                    server_ms,
                } if *variant == of => {
                    let alone_ms = median(server_ms)?;
                    Some(Vec::from_iter(
                        cluster_ms.iter().map(|ms| (ms - alone_ms).max(0.0)),
                    ))
                }
                _ => None,
            })
        };
        let smaller = self.smaller.iter().find(|state| state.variant == variant);
        let own = measured(smaller.map_or(variant, |state| state.full));
        own.or_else(|| measured(BASELINE)).unwrap_or_default()
    }
}
