//! Tunings of format 0, whose plan and targets are spread over `tune.json`, `sizing.json` and `samples.jsonl`.
//!
//! Those of 0.3.0 have their trials in the experiment. The trials of earlier releases are converted from `trials.jsonl`.

use super::repeat::{Repeat, WaitTime};
use super::{Provenance, close, parse, unnumbered};
use crate::analysis::experiment::CellSetup;
use crate::analysis::statistics::median;
use crate::records::experiment::{
    BASELINE, Cell, Experiment, Fault, Method, Metric, PREPARATION, Store, Targets, Trial, TunePlan,
};
use crate::records::lines::read_lines;
use crate::records::measurement::{Measurement, MissingReason};
use crate::records::run_dir::{Result, read_document};
use checker::history::promises::Unit;
use itertools::Itertools;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::path::Path;

pub(super) const HEADER: &str = "tune.json";
/// The fields of the plan that had another name.
const RENAMED: [(&str, &str); 3] = [
    ("setting", "interval_setting"),
    ("aimed_per_s", "requested_writes_per_s"),
    ("away_s", "downtime_s"),
];
const REPLAYS: &str = "An earlier release began this tuning. Its restarts are replays of one or two crashes for each setting, so they are not independent.";
const UNCONTROLLED: &str = "An earlier release began this tuning. Its runs also differ in length and state size, so they do not isolate the effect of the setting.";

/// The fields of `tune.json`, of its `design` and of `sizing.json` that are not part of the [`TunePlan`].
#[derive(Deserialize)]
struct Tuning {
    #[serde(flatten)]
    provenance: Provenance,
    unit: Unit,
    after: Fault,
    budget_s: f64,
    #[serde(default)]
    limits: Limits,
    /// The first two releases have no design, and thus no method.
    method: Option<StoredMethod>,
    only: Option<String>,
    state_bytes: Option<u64>,
    #[serde(default)]
    factors: Vec<Factor>,
    #[serde(default)]
    conditions: Vec<(String, String)>,
    #[serde(default)]
    judged: Vec<Fault>,
    #[serde(default)]
    left_out: Vec<String>,
    #[serde(default)]
    is_quick: bool,
}

#[derive(Default, Deserialize)]
struct Limits {
    p99_ms: Option<f64>,
    memory_bytes: Option<f64>,
    disk_bytes: Option<f64>,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum StoredMethod {
    Restarts,
    Runs,
}

#[derive(Deserialize)]
struct Factor {
    name: String,
    unit: Option<Unit>,
    levels: Vec<Level>,
}

#[derive(Deserialize)]
struct Level {
    value: String,
    variant: usize,
    number: Option<u64>,
    /// Number of writes between two checkpoints.
    interval: Option<f64>,
}

/// A line of `samples.jsonl`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
enum Supplement {
    EmptyRestarts {
        variant: usize,
        cluster_ms: Vec<f64>,
        server_ms: Vec<f64>,
    },
    Warm {
        variant: usize,
        recovery: WaitTime,
    },
    PowerLoss {
        variant: usize,
        lost: WaitTime,
    },
    #[serde(other)]
    Unused,
}

/// A line of `trials.jsonl`.
#[derive(Deserialize)]
struct StoredTrial {
    cell: CellSetup,
    /// The value of the interval.
    number: Option<u64>,
    seconds: f64,
    repeat: Repeat,
    purpose: Option<Purpose>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
enum Purpose {
    /// The writing of a state, which ended with this many entries since the last checkpoint.
    State {
        variant: usize,
        log: Option<u64>,
    },
    Recovery {
        variant: usize,
    },
    Check {
        variant: usize,
    },
    #[serde(other)]
    Preparation,
}

/// All records of a tuning but its experiment.
struct Records {
    tuning: Tuning,
    plan: TunePlan,
    supplements: Vec<Supplement>,
    trials: Vec<StoredTrial>,
}

pub(super) fn read(directory: &Path) -> Result<Experiment> {
    let mut records = Records::read(directory)?;
    // 0.3.0 wrote the design last, to mark the experiment as complete.
    let mut experiment = if records.plan.design.is_laid_out() && Store::exists_at(directory) {
        unnumbered::read(directory, |_| {})?
    } else if records.tuning.provenance.can_be_continued() {
        records.unplanned()
    } else {
        records.converted()
    };
    let Records { tuning, plan, .. } = records;
    // A resume stored new targets and more time only in `tune.json`.
    experiment.budget_s = Some(tuning.budget_s);
    experiment.targets = Targets {
        p99_s: tuning.limits.p99_ms.map(|ms| ms / 1e3),
        memory_bytes: tuning.limits.memory_bytes,
        disk_bytes: tuning.limits.disk_bytes,
        ..tuning.provenance.target.into()
    };
    if !experiment.is_closed {
        experiment.tuning = Some(plan);
    }
    Ok(experiment)
}

impl Records {
    fn read(directory: &Path) -> Result<Self> {
        let (path, sizing) = (directory.join(HEADER), directory.join("sizing.json"));
        // No field occurs in two of the three records, so they are merged and then sorted into the new ones.
        let mut fields: Map<String, Value> = read_document(&path)?;
        if let Some(Value::Object(design)) = fields.remove("design") {
            fields.extend(design);
        }
        if sizing.exists() {
            fields.extend(read_document::<Map<_, _>>(&sizing)?);
        }
        for (former, name) in RENAMED {
            if let Some(value) = fields.remove(former) {
                fields.insert(name.into(), value);
            }
        }
        let fields = Value::Object(fields);
        let tuning: Tuning = parse(&fields, &path)?;
        let mut plan = TunePlan {
            design: parse(&fields, &path)?,
            ..parse(&fields, &path)?
        };
        plan.axis = tuning.only.clone().unwrap_or(plan.interval_setting.clone());
        let factor = tuning
            .factors
            .iter()
            .find(|factor| factor.name == plan.axis);
        let levels = factor.into_iter().flat_map(|factor| &factor.levels);
        plan.design.unit = factor.and_then(|factor| factor.unit);
        plan.design.intervals = levels
            .map(|level| (level.value.clone(), level.number))
            .collect();

        let supplements = read_lines(&directory.join("samples.jsonl"))?.items;
        for supplement in &supplements {
            if let Supplement::EmptyRestarts {
                variant,
                cluster_ms,
                server_ms,
            } = supplement
                && let Some(alone_ms) = median(server_ms)
            {
                let elections = cluster_ms.iter().map(|ms| (ms - alone_ms).max(0.0));
                plan.elections_ms.insert(*variant, elections.collect());
            }
        }
        let trials = read_lines(&directory.join("trials.jsonl"))?.items;
        Ok(Self {
            tuning,
            plan,
            supplements,
            trials,
        })
    }

    /// Returns the experiment without cells. Each stored trial has one of its own, with nothing but its time.
    fn unplanned(&self) -> Experiment {
        let (tuning, plan) = (&self.tuning, &self.plan);
        let preparation = |stored: &StoredTrial| Trial {
            seconds: stored.seconds,
            ..Trial::new(PREPARATION, 0)
        };
        Experiment {
            axis: plan.axis.clone(),
            judged: tuning.judged.clone(),
            is_quick: tuning.is_quick,
            state_bytes: tuning.state_bytes.unwrap_or(plan.design.prefill_bytes),
            conditions: tuning.conditions.clone(),
            remarks: tuning.left_out.clone(),
            trials: self.trials.iter().map(preparation).collect(),
            ..tuning.provenance.experiment("Tuning")
        }
    }

    /// Returns the experiment of a tuning of 0.2.0 or earlier.
    fn converted(&mut self) -> Experiment {
        if self.tuning.method.is_none() {
            self.add_design();
        }
        let mut experiment = Experiment {
            variants: self.plan.variants(),
            judged: vec![self.tuning.after],
            ..self.unplanned()
        };
        let method = match self.tuning.method {
            Some(StoredMethod::Restarts) => Method::Crash,
            Some(StoredMethod::Runs) | None => Method::Run,
        };
        for (position, stored) in self.trials.iter().enumerate() {
            let (variant, fault, method) = match stored.purpose {
                Some(Purpose::State { variant, .. }) => (variant, Fault::Control, method),
                Some(Purpose::Recovery { variant }) => (variant, stored.cell.fault, method),
                Some(Purpose::Check { variant }) => (variant, stored.cell.fault, Method::Check),
                Some(Purpose::Preparation) | None => continue,
            };
            if variant >= experiment.variants.len() {
                continue;
            }
            let cell = self.cell(&mut experiment, variant, fault, method);
            let round = experiment.trials_of(cell.number).count() as u32 + 1;
            experiment.trials[position] = Trial {
                cell: cell.number,
                round,
                seconds: stored.seconds,
                ..self.trial(stored, &cell, round)
            };
        }
        match self.tuning.method {
            None => experiment.remarks.push(UNCONTROLLED.into()),
            Some(StoredMethod::Restarts) => experiment.remarks.push(REPLAYS.into()),
            Some(StoredMethod::Runs) => {}
        }
        close(&mut experiment);
        experiment
    }

    /// Gives a tuning of the first two releases a variant for each interval that it has tried.
    fn add_design(&mut self) {
        let (unit, design) = (self.tuning.unit, &mut self.plan.design);
        let numbers = self.trials.iter().filter_map(|trial| trial.number);
        design.unit = Some(unit);
        design.variants = vec![Default::default()];
        for number in numbers.sorted().dedup() {
            let (variant, value) = (design.variants.len(), unit.text(number));
            design
                .variants
                .push([(self.plan.axis.clone(), value.clone())].into());
            design.intervals.insert(value, Some(number));
            for trial in self
                .trials
                .iter_mut()
                .filter(|trial| trial.number == Some(number))
            {
                trial.purpose = Some(Purpose::Recovery { variant });
            }
        }
    }

    /// Returns a cell of the experiment, and adds it if it is new.
    fn cell(
        &self,
        experiment: &mut Experiment,
        variant: usize,
        fault: Fault,
        method: Method,
    ) -> Cell {
        let is_same =
            |cell: &&Cell| (cell.variant, cell.fault, cell.method) == (variant, fault, method);
        if let Some(known) = experiment.cells.iter().find(is_same) {
            return known.clone();
        }
        let design = &self.plan.design;
        let cell = Cell {
            state_bytes: design
                .smaller_state(variant)
                .map_or(design.prefill_bytes, |state| state.bytes),
            ..Cell::new(experiment.cells.len() as u32 + 1, variant, fault, method)
        };
        experiment.cells.push(cell.clone());
        cell
    }

    fn trial(&self, stored: &StoredTrial, cell: &Cell, round: u32) -> Trial {
        let mut trial = stored.repeat.trial(&stored.cell);
        match cell.method {
            Method::Run => {}
            Method::Check => trial
                .samples
                .retain(|sample| matches!(sample.metric, Metric::Rpo | Metric::WritesAtStake)),
            Method::Crash if cell.fault == Fault::Control => return costs(&stored.repeat),
            Method::Crash => {
                // A restart has no history.
                trial.check = None;
                self.add_log(&mut trial, cell);
                if round == 1 {
                    self.add_supplements(&mut trial, cell.variant);
                }
            }
        }
        trial
    }

    fn add_log(&self, trial: &mut Trial, cell: &Cell) {
        let logs = self.trials.iter().filter_map(|other| match other.purpose {
            Some(Purpose::State { variant, log }) if variant == cell.variant => Some(log? as f64),
            _ => None,
        });
        let log = median(&logs.collect_vec());
        trial.add_value(Metric::Log, log);
        // With fixed writes, the answer was for the log that those writes leave.
        if cell.fault.hits_all() && self.plan.fixed_writes.is_none() {
            let mut levels = self.tuning.factors.iter().flat_map(|factor| &factor.levels);
            let interval = levels.find_map(|level| {
                if level.variant == cell.variant {
                    level.interval
                } else {
                    None
                }
            });
            trial.add_value(
                Metric::LogFill,
                log.zip(interval).map(|(log, interval)| log / interval),
            );
        }
    }

    /// Adds the warm restarts and the power losses of a variant.
    fn add_supplements(&self, trial: &mut Trial, own: usize) {
        let elections = &self.plan.elections_ms;
        let elections = elections.get(&own).or(elections.get(&BASELINE));
        let election_s = elections.and_then(|ms| median(ms)).unwrap_or(0.0) / 1e3;
        for supplement in &self.supplements {
            match *supplement {
                Supplement::Warm { variant, recovery } if variant == own => {
                    let alone_s = recovery.seconds().value();
                    trial.add_value(Metric::WarmRto, alone_s.map(|seconds| seconds + election_s));
                }
                // The server was empty, and a checkpoint takes longer with the user's data.
                Supplement::PowerLoss { variant, lost } if variant == own => match lost.seconds() {
                    Measurement::Measured(0.0) => trial.add_value(Metric::Rpo, Some(0.0)),
                    seconds => trial.add(Metric::Rpo, seconds.as_lower_bound()),
                },
                _ => {}
            }
        }
    }
}

/// Returns the costs of writing a state. Those releases timed writes from their sending, and counted the memory of one process.
fn costs(repeat: &Repeat) -> Trial {
    let (cost, mut trial) = (&repeat.cost, Trial::default());
    let bytes = |bytes: Option<u64>| Measurement::from(bytes.map(|bytes| bytes as f64));
    trial.add(
        Metric::BytesPerWrite,
        Measurement::Missing(MissingReason::EarlierRelease),
    );
    trial.add(
        Metric::P99,
        Measurement::from(cost.p99_ms).scaled(1e-3).as_lower_bound(),
    );
    trial.add(Metric::Memory, bytes(cost.resident_bytes).as_lower_bound());
    trial.add(Metric::Disk, bytes(cost.disk_bytes));
    trial
}
