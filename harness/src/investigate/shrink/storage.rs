//! Reads the input of shrinking from a run directory, and stores the results in its `shrink` subdirectory.

use super::search::summarize_size;
use super::{Attempts, ShrinkOutcome, ShrinkSearch, StopReason};
use crate::exit::{At as _, Result};
use crate::explore::TIMED_SPEC;
use crate::run::prepare::{self, ValidatedTest};
use crate::series::command_line;
use crate::spec::TestSpec;
use crate::spec::stored::SavedSpec;
use results::RunDir;
use results::run_dir::replace;
use results::suite::ShrinkResult;
use std::path::{Path, PathBuf};

const SHRINK_DIR: &str = "shrink";
const RESULT: &str = "smallest.json";

/// Returns the spec of the run, with its planned faults as an explicit schedule and `-shrink` appended to its name.
pub(crate) fn base_test(directory: &RunDir, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    let run = SavedSpec::read(directory)?.run;
    // Read the spec as a repeat would, with the store description that was saved with the run.
    let mut spec = TestSpec::read(&directory.spec())?;
    spec.seed = Some(run.seed);
    if spec.scenario_entry().is_some() {
        let timed = directory.path().join(TIMED_SPEC);
        if !timed.exists() {
            let why = "this run follows a scenario, which has no schedule to shrink. `shakedown explore --scenario FILE` \
                       reduces the violations that a scenario causes";
            return Err(why).usage_at(directory.path());
        }
        let timed = TestSpec::read(&timed)?;
        (spec.nemesis, spec.schedule, spec.time) = (Vec::new(), timed.schedule, timed.time);
    }
    let checked = prepare::validate(spec.clone(), binary.clone())?;
    spec.schedule =
        prepare::plan_for(&spec, &checked.kinds, run.seed, checked.system.as_ref())?.faults;
    if !spec.name.ends_with("-shrink") {
        spec.name.push_str("-shrink");
    }
    spec.validate()?;
    prepare::validate(spec, binary)
}

/// Opens the record of the attempts to shrink this run.
pub fn attempts(run: &Path) -> Result<Attempts> {
    let shrink_dir = run.join(SHRINK_DIR);
    std::fs::create_dir_all(&shrink_dir).harness_at(&shrink_dir)?;
    Attempts::open(&shrink_dir.join("attempts.jsonl"))
}

/// Saves the smallest spec, provided that it has failed at least once, and returns its path.
pub(crate) fn save_smallest(
    run: &Path,
    search: &ShrinkSearch,
    shrunk: &ShrinkOutcome,
) -> Result<PathBuf> {
    let spec = run.join(SHRINK_DIR).join("smallest.yaml");
    if shrunk.reproduced.failed > 0 {
        write_spec(&spec, &shrunk.smallest)?;
        let smallest = ShrinkResult {
            from: summarize_size(&search.base),
            to: summarize_size(&shrunk.smallest),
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

pub(crate) fn write_spec(path: &Path, spec: &TestSpec) -> Result<()> {
    let text = serde_yaml::to_string(&spec.with_absolute_paths())?;
    Ok(replace(path, text.as_bytes())?)
}
