//! Sweeps of format 0, which have their grid in `sweep.json` and a line for each run in `repeats.jsonl`.

use super::repeat::Repeat;
use super::{Provenance, Target, close, unnumbered};
use crate::analysis::experiment::CellSetup;
use crate::records::experiment::{Experiment, Store, Targets};
use crate::records::lines::read_lines;
use crate::records::run_dir::{Result, read_document};
use serde::Deserialize;
use serde_json::Value;
use std::path::Path;

pub(super) const HEADER: &str = "sweep.json";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Sweep {
    #[serde(flatten)]
    provenance: Provenance,
    varied: Vec<String>,
    precision: Option<f64>,
    cells: Vec<StoredCell>,
    left_out: Vec<String>,
}

#[derive(Deserialize)]
struct StoredCell {
    #[serde(flatten)]
    setup: CellSetup,
    #[serde(default)]
    wanted: u32,
}

pub(super) fn read(directory: &Path) -> Result<Experiment> {
    let sweep: Sweep = read_document(&directory.join(HEADER))?;
    let repeats: Vec<Repeat> = read_lines(&directory.join("repeats.jsonl"))?.items;
    let mut experiment = if Store::exists_at(directory) {
        unnumbered::read(directory, |experiment| sweep.add_runs(experiment, &repeats))?
    } else if sweep.provenance.can_be_continued() {
        // It was killed before its first run, and a resume lays it out again.
        sweep.provenance.experiment("Sweep")
    } else {
        let mut experiment = sweep.experiment();
        sweep.add_runs(&mut experiment, &repeats);
        close(&mut experiment);
        experiment
    };
    experiment.targets = Targets::from(sweep.provenance.target).or(reported_targets(directory));
    Ok(experiment)
}

/// Returns the targets of the last report, which is the only place where the releases kept them.
fn reported_targets(directory: &Path) -> Targets {
    let results: Value = read_document(&directory.join("results.json")).unwrap_or_default();
    let before_0_3 = || Target::deserialize(&results["findings"]["recommendation"]["target"]);
    Targets::deserialize(&results["experiment"]["targets"])
        .or_else(|_| before_0_3().map(Targets::from))
        .unwrap_or_default()
}

impl Sweep {
    fn experiment(&self) -> Experiment {
        let left_out = self.left_out.iter().map(|what| format!("Left out: {what}"));
        let mut experiment = Experiment {
            precision: self.precision,
            remarks: left_out.collect(),
            ..self.provenance.experiment("Sweep")
        };
        let grid = Vec::from_iter(self.cells.iter().map(|cell| cell.setup.clone()));
        experiment.set_grid(&grid, &self.varied);
        for (cell, stored) in experiment.cells.iter_mut().zip(&self.cells) {
            cell.wanted = stored.wanted;
        }
        experiment
    }

    /// Adds a trial for each run that has none. The trials of 0.3.0 get what only their runs' records have.
    fn add_runs(&self, experiment: &mut Experiment, repeats: &[Repeat]) {
        for repeat in repeats {
            let Some(cell) = self
                .cells
                .iter()
                .find(|cell| cell.setup.number == repeat.cell)
            else {
                continue;
            };
            let mut trial = repeat.trial(&cell.setup);
            let mut known = experiment.trials.iter_mut();
            if let Some(known) =
                known.find(|known| (known.cell, known.round) == (trial.cell, trial.round))
            {
                known.run_interval = trial.run_interval;
                known.backups = trial.backups;
                continue;
            }
            let shares_run = |other: &Repeat| other.run == repeat.run && other.cell != repeat.cell;
            trial.is_shared = !repeat.run.is_empty() && repeats.iter().any(shares_run);
            experiment.trials.push(trial);
        }
    }
}

/// Returns a sweep's spec without the fields `calibrate` and `calibrations`, or `None` if it has neither. Every stored spec of
/// format 0 has them. Their lines become empty, so that errors keep their line numbers.
pub fn without_calibration(spec: &str) -> Option<String> {
    let is_field = |line: &str| line.starts_with("calibrate:") || line.starts_with("calibrations:");
    if !spec.lines().any(is_field) {
        return None;
    }
    let (mut kept, mut is_in_field) = (String::new(), false);
    for line in spec.lines() {
        let continues_field = line.is_empty() || line.starts_with([' ', '-', '#', ']']);
        is_in_field = is_field(line) || is_in_field && continues_field;
        if !is_in_field {
            kept.push_str(line);
        }
        kept.push('\n');
    }
    Some(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_fields_of_the_calibration_are_removed_from_a_spec() {
        let spec = "gap: 1s\ncalibrate:\n- scenario: lag\n  with: {}\ncalibrations: 2\nscenarios:\n- lag\n";
        let kept = without_calibration(spec).unwrap();
        assert_eq!(kept, "gap: 1s\n\n\n\n\nscenarios:\n- lag\n");
        assert_eq!(without_calibration(&kept), None);
    }
}
