//! Merges the parts of a sweep whose cells were distributed over several machines.

use super::{BUILD_ONCE, copy_run, describe_machine};
use crate::exit::{At as _, Failure, Result};
use crate::experiment::sweep::spec::SweepSpec;
use crate::series::{descriptions, new_dir, same_program};
use itertools::Itertools;
use results::conclusion::Subject;
use results::experiment::{Experiment, Kind, Store, Targets};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Merges the parts into a new sweep below `runs`, and returns its directory.
pub fn sweep(dirs: &[PathBuf], runs: &Path) -> Result<PathBuf> {
    let (mut parts, mut specs) = (Vec::new(), Vec::new());
    for dir in dirs {
        specs.push(SweepSpec::read(&Kind::Sweep.spec(dir))?);
        parts.push(Experiment::read(dir).map_err(Failure::usage)?);
    }
    let without_part = |spec: &SweepSpec| SweepSpec {
        part: None,
        ..spec.clone()
    };
    let spec = without_part(&specs[0]);
    let mut grid = BTreeMap::new();
    for (part, part_spec, dir) in itertools::izip!(&parts, &specs, dirs) {
        same_program(dir, &parts[0].program, &part.program, BUILD_ONCE)?;
        if without_part(part_spec) != spec {
            let why = format!(
                "its sweep.yaml differs from that of {}; give all parts the same file and the same --seed",
                dirs[0].display()
            );
            return Err(why).usage_at(dir);
        }
        for cell in &part.cells {
            if grid.insert(cell.number, part.setup(cell)).is_some() {
                let why = format!("cell {} was run in another part as well", cell.number);
                return Err(why).usage_at(dir);
            }
        }
    }
    let present = Vec::from_iter(specs.iter().filter_map(|spec| spec.part));
    let missing = crate::series::part::missing(&present).map_err(Failure::usage)?;
    let descriptions = descriptions::merge(dirs)?;
    let directory = new_dir(runs, "sweep", &spec.name, parts[0].seed, None)?;
    let path = directory.path;
    descriptions.write(&path)?;
    let mut merged = Experiment {
        resume: directory.resume,
        machine: Vec::new(),
        omissions: Vec::new(),
        trials: Vec::new(),
        ..parts[0].clone()
    };
    merged.set_grid(&grid.into_values().collect_vec(), &spec.varied());
    for (mut part, dir) in parts.into_iter().zip(dirs) {
        copy_runs(&mut part, dir, &path)?;
        absorb(&mut merged, part);
    }
    for part in missing {
        merged.omit(
            Subject::Part,
            part.to_string(),
            "it is not among the inputs",
        );
    }
    Store::at(&path).write(Kind::Sweep.spec_file(), &serde_yaml::to_string(&spec)?)?;
    merged.write(&path)?;
    Ok(path)
}

/// Copies the runs of a part, and makes its trials refer to the copies.
fn copy_runs(part: &mut Experiment, from: &Path, to: &Path) -> Result<()> {
    // One run may have measured several cells.
    let mut copies: BTreeMap<String, String> = BTreeMap::new();
    for check in part
        .trials
        .iter_mut()
        .filter_map(|trial| trial.check.as_mut())
    {
        if !copies.contains_key(&check.run) {
            copies.insert(check.run.clone(), copy_run(from, to, &check.run)?);
        }
        check.run = copies[&check.run].clone();
    }
    Ok(())
}

/// Returns the targets that imply those of both parts.
fn strictest(a: Targets, b: Targets) -> Targets {
    let min = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(f64::min);
    Targets {
        rto_s: min(a.rto_s, b.rto_s),
        rpo_s: min(a.rpo_s, b.rpo_s),
        ..Targets::default()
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
        cell.wanted = own.wanted;
        cell.per_trial = own.per_trial;
        let (variant, known) = (
            &mut experiment.variants[cell.variant],
            &part.variants[own.variant],
        );
        (variant.is_current, variant.config_lines) = (known.is_current, known.config_lines.clone());
    }
    let cells = part.cells.iter().map(|cell| cell.number).join(", ");
    experiment
        .machine
        .push((format!("cells {cells}"), describe_machine(&part.machine)));
    experiment.targets = strictest(experiment.targets, part.targets);
    experiment.is_closed |= part.is_closed;
    experiment.remarks = experiment
        .remarks
        .drain(..)
        .chain(part.remarks)
        .unique()
        .collect();
    (experiment.conditions, experiment.deviations) = (part.conditions, part.deviations);
    // A part may itself have been merged from too few parts.
    experiment.omissions.extend(part.omissions);
    experiment.trials.extend(part.trials);
}
