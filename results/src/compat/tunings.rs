//! Converts between an experiment and the released records of a tuning, `trials.jsonl` and `samples.jsonl`.

use crate::Measurement;
use crate::analysis::statistics::median;
use crate::experiment::{
    self, Cell, Definitions, Experiment, MIN_SAMPLES, Method, Metric, PREPARATION, Trial,
};
use crate::records::run_dir::Result;
use crate::sweep::{self, Cost, Recovered, Repeat, Scenario, WaitTime};
use crate::tune::{
    self, CostReadings, Design, Factor, Level, LoadCosts, Outcome, Purpose, Sample, Sizing,
    Tradeoff, TradeoffPoint, Tuning,
};
use itertools::Itertools;

const REPLAYS: &str = "An earlier release began this tuning. Its restarts are replays of one or two crashes for each setting, so they are not independent.";
const UNCONTROLLED: &str = "An earlier release began this tuning. Its runs also differ in length and state size, so they do not isolate the effect of the setting.";

/// Returns the experiment of a tuning that has only the released records.
pub fn from_earlier_tuning(tuning: &Tuning, sizing: &Sizing) -> Experiment {
    let is_controlled = tuning.design.is_some();
    let tuning = &if is_controlled {
        tuning.clone()
    } else {
        with_design(tuning)
    };
    let design = tuning.design.clone().unwrap_or_default();
    let tradeoff = Tradeoff::new(tuning, sizing);
    let mut experiment = Experiment::from_tuning(tuning, sizing);
    let method = if design.method == tune::Method::Restarts {
        Method::Crash
    } else {
        Method::Run
    };
    // Only a tuning that had no answer goes on with its plan.
    if is_controlled && tradeoff.answer.outcome == Outcome::Unsure {
        for variant in (0..design.variants.len()).filter(|variant| sizing.is_first(*variant)) {
            for fault in [Scenario::Control, tuning.after] {
                let number =
                    cell_number(&mut experiment, sizing, &design, (variant, fault, method));
                experiment.cells[number as usize - 1].wanted = if fault == tuning.after {
                    MIN_SAMPLES
                } else {
                    0
                };
            }
        }
    }
    for earlier in &tuning.trials {
        let key = match earlier.purpose {
            Some(Purpose::State { variant, .. }) => Some((variant, Scenario::Control, method)),
            Some(Purpose::Recovery { variant, .. }) => {
                Some((variant, earlier.cell.scenario, method))
            }
            Some(Purpose::Check { variant }) => {
                Some((variant, earlier.cell.scenario, Method::Check))
            }
            _ => None,
        };
        let mut trial = Trial::new(PREPARATION, 0);
        if let Some(key @ (variant, ..)) =
            key.filter(|(variant, ..)| *variant < design.variants.len())
        {
            trial = convert(
                earlier,
                key,
                tradeoff
                    .points
                    .iter()
                    .find(|point| point.variant == variant),
                &experiment,
                tuning,
            );
            trial.cell = cell_number(&mut experiment, sizing, &design, key);
            trial.round = experiment.trials_of(trial.cell).count() as u32 + 1;
        }
        experiment.trials.push(Trial {
            seconds: earlier.seconds,
            definitions: Definitions::Earlier,
            ..trial
        });
    }
    if !is_controlled {
        experiment.remarks.push(UNCONTROLLED.into());
    } else if method == Method::Crash && !tradeoff.points.is_empty() {
        experiment.remarks.push(REPLAYS.into());
    }
    experiment
}

/// Returns whether a tuning of the first two releases has finished.
pub fn has_answer(tuning: &Tuning) -> bool {
    tune::TuningResult::new(tuning).outcome != Outcome::Unsure
}

/// Gives a tuning of the first two releases a variant for each value that it has tried.
fn with_design(tuning: &Tuning) -> Tuning {
    let numbers = tuning
        .trials
        .iter()
        .filter_map(|trial| trial.number)
        .sorted()
        .dedup();
    let levels = Vec::from_iter((1..).zip(numbers).map(|(variant, number)| Level {
        value: tuning.unit.text(number),
        variant,
        number: Some(number),
        ..Level::default()
    }));
    let mut converted = tuning.clone();
    for (round, trial) in (1..).zip(&mut converted.trials) {
        let level = levels.iter().find(|level| level.number == trial.number);
        trial.purpose = level.map(|&Level { variant, .. }| Purpose::Recovery { variant, round });
    }
    let changes = levels
        .iter()
        .map(|level| [(tuning.setting.clone(), level.value.clone())].into());
    converted.design = Some(Design {
        method: tune::Method::Runs,
        variants: [Default::default()].into_iter().chain(changes).collect(),
        factors: vec![Factor {
            name: tuning.setting.clone(),
            unit: Some(tuning.unit),
            levels,
        }],
        ..Design::default()
    });
    converted
}

/// Returns the number of a cell, and adds it if it is new.
fn cell_number(
    experiment: &mut Experiment,
    sizing: &Sizing,
    design: &Design,
    (variant, fault, method): (usize, Scenario, Method),
) -> u32 {
    if let Some(cell) = experiment
        .cells
        .iter()
        .find(|cell| (cell.variant, cell.fault, cell.method) == (variant, fault, method))
    {
        return cell.number;
    }
    let number = experiment.cells.len() as u32 + 1;
    let smaller = sizing.smaller.iter().find(|state| state.variant == variant);
    let state_bytes = smaller.map_or(design.prefill_bytes, |state| state.bytes);
    experiment.cells.push(Cell {
        state_bytes,
        ..Cell::new(number, variant, fault, method)
    });
    number
}

/// Converts a trial. `point` is what the released analysis knows about its variant.
fn convert(
    earlier: &tune::Trial,
    (variant, fault, method): (usize, Scenario, Method),
    point: Option<&TradeoffPoint>,
    experiment: &Experiment,
    tuning: &Tuning,
) -> Trial {
    let mut trial = Trial::default();
    if fault != Scenario::Control || method != Method::Crash {
        trial = Trial::from_run(&earlier.cell, &earlier.repeat);
    }
    if method == Method::Check {
        trial
            .samples
            .retain(|sample| matches!(sample.metric, Metric::Rpo | Metric::WritesAtStake));
    }
    if method != Method::Crash {
        return trial;
    }
    // A restart has no history.
    trial.check = None;
    let Some(point) = point else {
        return trial;
    };
    if fault == Scenario::Control {
        let costs = point.readings.costs;
        trial.add(Metric::BytesPerWrite, costs.bytes_per_write);
        trial.add(Metric::P99, costs.p99_ms.scaled(1e-3));
        trial.add(Metric::Memory, costs.memory_bytes);
        trial.add(Metric::Disk, costs.disk_bytes);
        return trial;
    }
    let has_loss = |other: &Trial| {
        other.value(Metric::Rpo).is_some()
            && experiment
                .cell(other.cell)
                .is_some_and(|cell| cell.variant == variant)
    };
    if let (Some(lost), false) = (point.power_loss, experiment.trials.iter().any(has_loss)) {
        trial.add(Metric::Rpo, lost.seconds());
    }
    let logs = tuning
        .trials
        .iter()
        .filter_map(|other| match other.purpose {
            Some(Purpose::State { variant: of, log }) if of == variant => Some(log? as f64),
            _ => None,
        });
    let log = median(&Vec::from_iter(logs));
    trial.add_value(Metric::Log, log);
    // With `--writes`, the answer was for the log that those writes leave.
    let has_fixed_writes = tuning
        .design
        .as_ref()
        .is_some_and(|design| design.fixed_writes.is_some());
    if fault.hits_all() && !has_fixed_writes {
        trial.add_value(
            Metric::LogFill,
            log.zip(point.interval_writes)
                .map(|(log, interval)| log / interval),
        );
    }
    trial.add_value(Metric::WarmRto, point.warm_ms.map(|ms| ms / 1e3));
    trial
}

/// Appends the released records of a trial. `run` is its record if it was a run.
pub fn record_in_tuning(
    store: &tune::Store,
    tuning: &mut Tuning,
    sizing: &mut Sizing,
    (cell, trial): (Option<&Cell>, &Trial),
    run: Option<Repeat>,
) -> Result<()> {
    let design = tuning.design.clone().unwrap_or_default();
    let variant = cell.map_or(tune::BASELINE, |cell| cell.variant);
    let fault = cell.map_or(tuning.after, |cell| cell.fault);
    let mut repeat = run.unwrap_or_default();
    let purpose = match cell.map(|cell| cell.method) {
        _ if trial.error.is_some() => Purpose::Unfinished,
        None => Purpose::Pilot,
        Some(Method::Crash) if fault == Scenario::Control => {
            let (cost, costs) = load_costs(trial);
            repeat.cost = cost;
            sizing.append(store.path(), Sample::Load { variant, costs })?;
            Purpose::State {
                variant,
                log: trial.value(Metric::Log).map(|log| log as u64),
            }
        }
        Some(Method::Crash) => {
            for sample in supplements(trial, variant) {
                sizing.append(store.path(), sample)?;
            }
            repeat.recoveries.push(recovered(trial, fault));
            if fault == tuning.after {
                Purpose::Recovery {
                    variant,
                    round: trial.round,
                }
            } else {
                Purpose::Pilot
            }
        }
        Some(Method::Run) if fault == tuning.after => Purpose::Recovery {
            variant,
            round: trial.round,
        },
        Some(Method::Run | Method::Check) => Purpose::Check { variant },
    };
    let level = design
        .factors
        .iter()
        .find(|factor| factor.name == tuning.setting)
        .and_then(|factor| factor.level_of(variant));
    let released = tune::Trial {
        cell: sweep::Cell {
            number: tuning.trials.len() as u32 + 1,
            scenario: if fault == Scenario::Control {
                tuning.after
            } else {
                fault
            },
            settings: design.variants.get(variant).cloned().unwrap_or_default(),
            interval: None,
            durability: tuning.durability,
            wanted: 1,
        },
        number: level.and_then(|level| level.number),
        seconds: trial.seconds,
        repeat,
        purpose: Some(purpose),
    };
    store.append(&released)?;
    tuning.trials.push(released);
    Ok(())
}

fn wait_time(trial: &Trial, metric: Metric) -> Option<WaitTime> {
    match trial.readings(metric).next()?.scaled(1e3) {
        Measurement::AtLeast(ms) => Some(WaitTime::LongerThanMs(ms)),
        reading => reading.value().map(WaitTime::Ms),
    }
}

fn recovered(trial: &experiment::Trial, fault: Scenario) -> Recovered {
    if !fault.takes_service() {
        return Recovered {
            restart: wait_time(trial, Metric::CatchUp),
            ..Recovered::default()
        };
    }
    // If one server was timed alone, `restart` is its time without the election.
    let alone = trial
        .value(Metric::Rto)
        .map(|seconds| seconds - trial.value(Metric::Election).unwrap_or(0.0));
    Recovered {
        service: wait_time(trial, Metric::Rto),
        restart: alone.map(|seconds| WaitTime::Ms(1e3 * seconds)),
        ..Recovered::default()
    }
}

fn supplements(trial: &Trial, variant: usize) -> Vec<Sample> {
    let election_s = trial.value(Metric::Election).unwrap_or(0.0);
    let samples = [
        wait_time(trial, Metric::Rpo).map(|lost| Sample::Loss {
            variant,
            lost,
            is_back_at_checkpoint: false,
        }),
        trial.value(Metric::WarmRto).map(|seconds| Sample::Warm {
            variant,
            recovery: WaitTime::Ms(1e3 * (seconds - election_s)),
        }),
        trial
            .value(Metric::Transfers)
            .map(|transfers| Sample::CatchUp {
                variant,
                snapshot: transfers > 0.0,
            }),
        trial
            .value(Metric::RestartCpu)
            .map(|seconds| Sample::Usage {
                variant,
                cpu_ms: 1e3 * seconds,
                read_bytes: trial.value(Metric::RestartReads).map(|bytes| bytes as u64),
            }),
    ];
    samples.into_iter().flatten().collect()
}

fn load_costs(trial: &Trial) -> (Cost, LoadCosts) {
    let reading = |metric| trial.readings(metric).next().unwrap_or_default();
    let totals = CostReadings {
        max_writes_per_s: reading(Metric::Throughput),
        p99_ms: reading(Metric::P99).scaled(1e3),
        bytes_per_write: reading(Metric::BytesPerWrite),
        memory_bytes: reading(Metric::Memory),
        disk_bytes: reading(Metric::Disk),
    };
    let whole = |metric| trial.value(metric).map(|value| value as u64);
    let cost = Cost {
        p99_ms: totals.p99_ms.value(),
        resident_bytes: whole(Metric::Memory),
        disk_bytes: whole(Metric::Disk),
        ..Cost::default()
    };
    let costs = LoadCosts {
        writes_per_s: Vec::from_iter(totals.max_writes_per_s.value()),
        p99_ms: Vec::from_iter(totals.p99_ms.value()),
        disk_bytes_per_write: Vec::from_iter(totals.bytes_per_write.value()),
        memory_bytes: Vec::from_iter(totals.memory_bytes.value()),
        disk_bytes: Vec::from_iter(totals.disk_bytes.value()),
        log_bytes: whole(Metric::LogBytes),
        writes: whole(Metric::Writes),
        totals: Some(totals),
    };
    (cost, costs)
}
