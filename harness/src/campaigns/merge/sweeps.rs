//! Merges the parts of a sweep whose cells were distributed over several machines.

use super::{BUILD_ONCE, copy_run, describe_machine};
use crate::campaigns::sweep::spec::SweepSpec;
use crate::campaigns::{descriptions, new_dir, same_program};
use crate::exit::{At as _, Failure, Result};
use results::conclusion::Subject;
use results::experiment::Experiment;
use results::sweep::{Repeat, Store, Sweep, Target};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Merges the parts into a new sweep below `runs`.
pub fn sweep(dirs: &[PathBuf], runs: &Path) -> Result<Store> {
    let mut parts: Vec<(Sweep, SweepSpec)> = Vec::new();
    for dir in dirs {
        let spec = SweepSpec::read(&Store::spec(dir))?;
        parts.push((Store::read(dir).map_err(Failure::usage)?, spec));
    }
    let (first, spec) = &parts[0];
    let without_part = |spec: &SweepSpec| SweepSpec {
        part: None,
        ..spec.clone()
    };
    let mut merged = Sweep {
        cells: Vec::new(),
        machine: Vec::new(),
        repeats: Vec::new(),
        ..first.clone()
    };
    for ((part, part_spec), dir) in parts.iter().zip(dirs) {
        same_program(dir, &first.program, &part.program, BUILD_ONCE)?;
        // The version decides whether the samples may be mixed with those of a later resumption.
        merged.version = merged.version.min(part.version.clone());
        merged.target = strictest(merged.target, part.target);
        if without_part(part_spec) != without_part(spec) {
            let why = format!(
                "its sweep.yaml differs from that of {}; give all parts the same file and the same --seed",
                dirs[0].display()
            );
            return Err(why).usage_at(dir);
        }
        let numbers = part.cells.iter().map(|cell| cell.number.to_string());
        let cells = format!("cells {}", Vec::from_iter(numbers).join(", "));
        merged
            .machine
            .push((cells, describe_machine(&part.machine)));
        for cell in &part.cells {
            if merged.cells.iter().any(|known| known.number == cell.number) {
                let why = format!("cell {} was run in another part as well", cell.number);
                return Err(why).usage_at(dir);
            }
            merged.cells.push(cell.clone());
        }
    }
    merged.cells.sort_by_key(|cell| cell.number);
    let present = Vec::from_iter(parts.iter().filter_map(|(_, spec)| spec.part));
    let missing = crate::campaigns::part::missing(&present).map_err(Failure::usage)?;
    let descriptions = descriptions::merge(dirs)?;
    let directory = new_dir(runs, "sweep", &first.name, first.seed, None)?;
    let path = directory.path;
    descriptions.write(&path)?;
    merged.resume = directory.resume;
    let store = Store::create(&path, &serde_yaml::to_string(&without_part(spec))?, &merged)?;
    let mut experiment = Experiment::from_sweep(&merged);
    for ((part, _), dir) in parts.iter().zip(dirs) {
        let from = Store::at(dir);
        // One run may have measured several cells.
        let mut copied: BTreeMap<String, String> = BTreeMap::new();
        let mut copy_once = |run: &str| -> Result<String> {
            if let Some(known) = copied.get(run) {
                return Ok(known.clone());
            }
            let name = copy_run(dir, &path, run)?;
            copied.insert(run.to_owned(), name.clone());
            Ok(name)
        };
        for mut calibrated in from.calibrated()? {
            calibrated.repeat.run = copy_once(&calibrated.repeat.run)?;
            store.append_calibration(&calibrated)?;
        }
        for repeat in &part.repeats {
            store.append(&Repeat {
                run: copy_once(&repeat.run)?,
                ..repeat.clone()
            })?;
        }
        let mut own = Experiment::read_sweep(dir, part)?;
        for check in own
            .trials
            .iter_mut()
            .filter_map(|trial| trial.check.as_mut())
        {
            check.run = copy_once(&check.run)?;
        }
        absorb(&mut experiment, own);
    }
    let has_current_samples = experiment
        .trials
        .iter()
        .any(|trial| trial.definitions.is_current());
    if has_current_samples && experiment.has_earlier_samples() {
        experiment.supersede_earlier_samples();
    }
    for part in missing {
        experiment.omit(
            Subject::Part,
            part.to_string(),
            "it is not among the inputs",
        );
    }
    experiment.write(&path)?;
    Ok(store)
}

/// Returns the targets that imply those of both parts.
fn strictest(a: Target, b: Target) -> Target {
    let min = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(f64::min);
    Target {
        rto_ms: min(a.rto_ms, b.rto_ms),
        rpo_s: min(a.rpo_s, b.rpo_s),
    }
}

/// Adds the trials of a part, and what its machine knew about the store.
fn absorb(experiment: &mut Experiment, part: Experiment) {
    for own in &part.cells {
        let Some(cell) = experiment
            .cells
            .iter_mut()
            .find(|cell| cell.number == own.number)
        else {
            continue;
        };
        cell.per_trial = own.per_trial;
        let (variant, known) = (
            &mut experiment.variants[cell.variant],
            &part.variants[own.variant],
        );
        (variant.is_current, variant.config_lines) = (known.is_current, known.config_lines.clone());
    }
    (experiment.conditions, experiment.deviations) = (part.conditions, part.deviations);
    // A part may itself have been merged from too few parts.
    experiment.omissions.extend(part.omissions);
    experiment.trials.extend(part.trials);
}
