//! Converts what earlier releases have stored, when it is read. No other module knows their shapes.
//!
//! Reading changes no file. A migrated experiment is stored in the current format when it is resumed or gets new targets.
//!
//! | release | records of a tuning or a sweep | read by |
//! |---|---|---|
//! | up to 0.2.0 | `tune.json`, `trials.jsonl`, `sizing.json`, `samples.jsonl`; `sweep.json`, `repeats.jsonl` | [`tuning`], [`sweep`], [`repeat`] |
//! | 0.3.0 | those, and `experiment.json` with `measurements.jsonl` | those, and [`unnumbered`] |
//!
//! The tunings and sweeps of 0.2.0 and earlier keep their verdicts, targets, restart times and bounds. They are closed, because
//! several of their figures had definitions that were wrong. [`Definitions`] keeps such figures of runs and suites apart.
//! [`run()`] recovers the facts that runs up to 0.3.0 stored as sentences. [`spec`] renames the fields of their specs.

mod blame;
mod definitions;
mod fault_kinds;
mod finding;
mod repeat;
mod run;
mod spec;
mod sweep;
mod tuning;
mod unnumbered;

pub(crate) use blame::cause_of_failure;
pub use definitions::{Definitions, comparable_series};
pub use fault_kinds::requested_faults;
pub(crate) use finding::read_messages;
pub use finding::{has_whole_cause, known_finding};
pub use run::run;
pub use spec::RENAMED_SPEC_FIELDS;
pub(crate) use spec::spec_with_current_names;
pub use sweep::without_calibration;

use crate::records::experiment::{Experiment, Kind, Store, Targets};
use crate::records::format;
use crate::records::recorded::Program;
use crate::records::run_dir::{Error, Result};
use crate::records::series::Header;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::path::Path;

const EXPERIMENT: &str = "experiment.json";
const CLOSED: &str = "Shakedown 0.2.0 or earlier measured these figures, and some of its definitions were wrong, so no trials can be added. The changelog lists them.";

/// Returns the kind of a directory without `experiment.json`, if it has the header of an earlier tuning or sweep.
pub(crate) fn experiment_kind(directory: &Path) -> Option<Kind> {
    let mut headers = [(sweep::HEADER, Kind::Sweep), (tuning::HEADER, Kind::Tuning)].into_iter();
    let found = headers.find(|(name, _)| directory.join(name).is_file());
    found.map(|(_, kind)| kind)
}

/// Returns whether a directory lacks an experiment in the current format.
pub(crate) fn is_due(directory: &Path) -> Result<bool> {
    if !Store::exists_at(directory) {
        return Ok(true);
    }
    let number: format::Number = format::read(&directory.join(EXPERIMENT), Experiment::FORMAT)?;
    Ok(number.format < Experiment::FORMAT)
}

/// Reads a tuning, a sweep or a comparison of format 0.
pub(crate) fn experiment(directory: &Path) -> Result<Experiment> {
    match experiment_kind(directory) {
        Some(Kind::Tuning) => tuning::read(directory),
        Some(Kind::Sweep) => sweep::read(directory),
        Some(Kind::Comparison) | None => unnumbered::read(directory, |_| {}),
    }
}

/// The fields that `tune.json` and `sweep.json` have in common.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Provenance {
    name: String,
    seed: u64,
    system: String,
    started: String,
    version: String,
    resume: String,
    program: Option<Program>,
    machine: Vec<(String, String)>,
    target: Target,
}

#[derive(Clone, Copy, Default, Deserialize)]
struct Target {
    rto_ms: Option<f64>,
    rpo_s: Option<f64>,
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

impl Provenance {
    /// Returns whether 0.3.0 has begun it. No other release of format 0 has the current definitions.
    fn can_be_continued(&self) -> bool {
        self.version == "0.3.0"
    }

    /// Returns an experiment without variants.
    fn experiment(&self, title: &str) -> Experiment {
        Experiment {
            title: format!("{title} {}", self.name),
            system: self.system.clone(),
            seed: self.seed,
            started: self.started.clone(),
            version: self.version.clone(),
            resume: self.resume.clone(),
            program: self.program.clone(),
            machine: self.machine.clone(),
            ..Experiment::default()
        }
    }
}

fn close(experiment: &mut Experiment) {
    experiment.is_closed = true;
    experiment.tuning = None;
    experiment.remarks.push(CLOSED.into());
}

/// Deserializes a value that was read from `path`.
fn parse<T: DeserializeOwned>(value: &Value, path: &Path) -> Result<T> {
    T::deserialize(value).map_err(|source| Error::Document {
        path: path.to_owned(),
        source,
    })
}
