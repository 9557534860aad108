//! Reads the input of shrinking from a run directory, and stores the results in its `shrink` subdirectory.

use super::search::describe_size;
use super::{Attempts, Search, Shrunk, StopReason};
use crate::campaigns::command_line;
use crate::campaigns::explore::TIMED_SPEC;
use crate::exit::{At as _, Result};
use crate::run::prepare::{self, ValidatedSpec};
use crate::spec::Spec;
use crate::spec::stored::StoredSpec;
use results::RunDir;
use results::run_dir::replace;
use results::suite::ShrinkResult;
use std::path::{Path, PathBuf};

#[doc(hidden)]
pub use crate::compat::campaigns_shrink_storage::*;

const SHRINK_DIR: &str = "shrink";
const RESULT: &str = "smallest.json";

/// Returns the spec of the run, with its planned faults as an explicit schedule and `-shrink` appended to its name.
pub fn base(directory: &RunDir, binary: Option<PathBuf>) -> Result<ValidatedSpec> {
    let run = StoredSpec::read(directory)?.run;
    // Read the spec as a repeat would, with the store description that was saved with the run.
    let mut spec = Spec::read(&directory.spec())?;
    spec.seed = Some(run.seed);
    if spec.scenario_entry().is_some() {
        let timed = directory.path().join(TIMED_SPEC);
        if !timed.exists() {
            let why = "this run follows a scenario, which has no schedule to shrink. `shakedown explore --scenario FILE` \
                       reduces the violations that a scenario causes";
            return Err(why).usage_at(directory.path());
        }
        let timed = Spec::read(&timed)?;
        (spec.nemesis, spec.schedule, spec.time) = (Vec::new(), timed.schedule, timed.time);
    }
    let checked = prepare::check(spec.clone(), binary.clone())?;
    spec.schedule =
        prepare::plan_for(&spec, &checked.kinds, run.seed, checked.system.as_ref())?.faults;
    if !spec.name.ends_with("-shrink") {
        spec.name.push_str("-shrink");
    }
    spec.validate()?;
    prepare::check(spec, binary)
}

/// Opens the record of the attempts to shrink this run.
pub fn attempts(run: &Path) -> Result<Attempts> {
    let shrink_dir = run.join(SHRINK_DIR);
    std::fs::create_dir_all(&shrink_dir).harness_at(&shrink_dir)?;
    Attempts::open(&shrink_dir.join("attempts.jsonl"))
}

/// Saves the smallest spec, provided that it has failed at least once, and returns its path.
pub fn save(run: &Path, search: &Search, shrunk: &Shrunk) -> Result<PathBuf> {
    let spec = run.join(SHRINK_DIR).join("smallest.yaml");
    if shrunk.reproduced.failed > 0 {
        write(&spec, &shrunk.smallest)?;
        let smallest = ShrinkResult {
            from: describe_size(&search.base),
            to: describe_size(&shrunk.smallest),
            failed: shrunk.reproduced.failed,
            runs: shrunk.reproduced.runs,
            finished: shrunk.ended == StopReason::Smallest,
            repeat: command_line("test", &spec, search.binary.as_deref()),
        };
        replace(
            &spec.with_file_name(RESULT),
            &serde_json::to_vec_pretty(&smallest)?,
        )?;
    }
    Ok(spec)
}

/// Returns the saved result, if the run has been shrunk.
pub fn smallest(run: &Path) -> Option<ShrinkResult> {
    serde_json::from_slice(&std::fs::read(run.join(SHRINK_DIR).join(RESULT)).ok()?).ok()
}

pub fn write(path: &Path, spec: &Spec) -> Result<()> {
    let text = serde_yaml::to_string(&spec.with_absolute_paths())?;
    Ok(replace(path, text.as_bytes())?)
}
