//! `experiment.json` and `measurements.jsonl` as 0.3.0 wrote them. Two of its figures were wrong, and are corrected here.

use super::{EXPERIMENT, close, parse};
use crate::analysis::experiment::BACKUP_INTERVAL;
use crate::records::experiment::{Experiment, Fault, Method, Metric, PREPARATION, Trial};
use crate::records::lines::read_lines;
use crate::records::measurement::Measurement;
use crate::records::run_dir::{Result, read_document};
use crate::records::series::Header;
use checker::Validity;
use serde::Deserialize;
use serde_json::Value;
use std::path::Path;

const SYNCED: &str = "Shakedown 0.3.0 began this tuning, and synced the store's files just before each power loss. Those recovery times and RPOs are left out, and a resume measures them again.";

#[derive(Deserialize)]
struct StoredTrial {
    #[serde(flatten)]
    trial: Trial,
    /// It is absent if 0.3.0 has measured the trial.
    definitions: Option<Definitions>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Definitions {
    Current,
    /// The trial was converted from the records of 0.2.0 or earlier.
    Earlier,
    /// Likewise, and its samples were discarded when the experiment was continued.
    Superseded,
}

/// Reads and corrects an experiment. `complete` may add to its trials before that.
pub(super) fn read(directory: &Path, complete: impl FnOnce(&mut Experiment)) -> Result<Experiment> {
    let path = directory.join(EXPERIMENT);
    let mut header: Value = read_document(&path)?;
    let cells = header.get_mut("cells").and_then(Value::as_array_mut);
    for cell in cells.into_iter().flatten() {
        if cell["is_pause"] == true {
            cell["fault"] = Fault::PauseLeader.name().into();
        }
    }
    let mut experiment: Experiment = parse(&header, &path)?;
    let stored = read_lines::<StoredTrial>(&directory.join(Experiment::LINES))?.items;
    let definitions = Vec::from_iter(stored.iter().map(|stored| stored.definitions));
    experiment.trials = stored.into_iter().map(|stored| stored.trial).collect();
    complete(&mut experiment);
    for (position, definitions) in definitions.into_iter().enumerate() {
        match definitions {
            None => correct(&mut experiment, position),
            Some(Definitions::Superseded) => discard(&mut experiment.trials[position]),
            Some(Definitions::Earlier) if !experiment.is_closed => close(&mut experiment),
            Some(Definitions::Earlier | Definitions::Current) => {}
        }
    }
    Ok(experiment)
}

/// Corrects the trial of 0.3.0 at this position.
fn correct(experiment: &mut Experiment, position: usize) {
    let Some(cell) = experiment.cell(experiment.trials[position].cell).cloned() else {
        return;
    };
    let trial = &mut experiment.trials[position];
    let has_backups = experiment.variants[cell.variant]
        .settings
        .contains_key(BACKUP_INTERVAL);
    if cell.fault == Fault::LoseEverything && !has_backups {
        // It took the interval between uploads for the RPO, although an upload itself takes time.
        for sample in &mut trial.samples {
            if let (Metric::Rpo, Measurement::Predicted(seconds)) = (sample.metric, sample.reading)
            {
                sample.reading = Measurement::AtLeast(seconds);
            }
        }
    }
    // It synced the files when it copied them, which it did whenever the crash of a power loss also served as a kill.
    let served_as_kill = experiment.cells.iter().any(|other| {
        (other.variant, other.fault, other.method) == (cell.variant, Fault::KillAll, Method::Crash)
    });
    let was_synced =
        (cell.fault, cell.method) == (Fault::PowerLoss, Method::Crash) && served_as_kill;
    // A server that has not even recovered from a kill must not get a clean record.
    if was_synced && trial.error.is_none() {
        discard(trial);
        if !experiment.remarks.iter().any(|remark| remark == SYNCED) {
            experiment.remarks.push(SYNCED.into());
        }
    }
}

/// Removes the samples of a trial, so that it becomes due again. Its time still counts, and a violation stays with its cell.
fn discard(trial: &mut Trial) {
    trial.samples.clear();
    if trial
        .check
        .as_ref()
        .is_none_or(|check| check.verdict != Validity::Invalid)
    {
        trial.cell = PREPARATION;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::experiment::{Cell, Variant};

    #[test]
    fn an_rpo_that_was_predicted_without_the_upload_becomes_a_bound() {
        let mut trial = Trial::new(1, 1);
        trial.add(Metric::Rpo, Measurement::Predicted(2.0));
        let mut experiment = Experiment {
            variants: vec![Variant::default()],
            cells: vec![Cell::new(1, 0, Fault::LoseEverything, Method::Run)],
            trials: vec![trial],
            ..Experiment::default()
        };
        correct(&mut experiment, 0);
        let rpo = experiment.trials[0].readings(Metric::Rpo);
        assert_eq!(Vec::from_iter(rpo), [Measurement::AtLeast(2.0)]);
    }

    #[test]
    fn a_comparison_keeps_its_frozen_leader_and_its_loads_for_speed() {
        let directory = tempfile::tempdir().unwrap();
        let mut cell = serde_json::json!(Cell::new(1, 0, Fault::KillLeader, Method::Run));
        cell["is_pause"] = true.into();
        let variant = serde_json::json!({"side": {"unavailable": {"none": "why"}}});
        let header = serde_json::json!({"cells": [cell], "variants": [variant]});
        std::fs::write(directory.path().join(EXPERIMENT), header.to_string()).unwrap();
        let experiment = Experiment::read(directory.path()).unwrap();
        assert_eq!(experiment.cells[0].fault, Fault::PauseLeader);
        let side = experiment.variants[0].side.as_ref().unwrap();
        assert_eq!(side.unavailable[&Fault::Control], "why");
    }
}
