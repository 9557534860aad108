//! What shrinking takes from the folder of a run, and what it keeps below it.

use super::search::in_words;
use super::{Attempts, Search, Shrunk, Why};
use crate::campaigns::command_line;
use crate::exit::{At as _, Result};
use crate::run::prepare::{self, Checked};
use crate::spec::Spec;
use crate::spec::stored::Stored;
use results::Folder;
use results::folder::replace;
use results::suite::Smallest;
use std::path::{Path, PathBuf};

const FOLDER: &str = "shrink";
const RESULT: &str = "smallest.json";

/// The spec of the run with its faults as they were planned, under a name of its own.
pub fn base(folder: &Folder, binary: Option<PathBuf>) -> Result<Checked> {
    let run = Stored::read(folder)?.run;
    // As a repeat reads it: with the description that the run has kept.
    let mut spec = Spec::read(&folder.spec())?;
    spec.seed = Some(run.seed);
    let checked = prepare::check(spec.clone(), binary.clone())?;
    spec.schedule =
        prepare::plan_for(&spec, &checked.kinds, run.seed, checked.system.as_ref())?.faults;
    if !spec.name.ends_with("-shrink") {
        spec.name.push_str("-shrink");
    }
    spec.validate()?;
    prepare::check(spec, binary)
}

/// What has been tried of this run.
pub fn attempts(run: &Path) -> Result<Attempts> {
    let kept = run.join(FOLDER);
    std::fs::create_dir_all(&kept).harness_at(&kept)?;
    Attempts::open(&kept.join("attempts.jsonl"))
}

/// Keeps the smallest spec, if any failed; says where.
pub fn keep(run: &Path, search: &Search, shrunk: &Shrunk) -> Result<PathBuf> {
    let spec = run.join(FOLDER).join("smallest.yaml");
    if shrunk.reproduced.failed > 0 {
        write(&spec, &shrunk.smallest)?;
        let smallest = Smallest {
            from: in_words(&search.base),
            to: in_words(&shrunk.smallest),
            failed: shrunk.reproduced.failed,
            runs: shrunk.reproduced.runs,
            finished: shrunk.ended == Why::Smallest,
            repeat: command_line("test", &spec, search.binary.as_deref()),
        };
        replace(
            &spec.with_file_name(RESULT),
            &serde_json::to_vec_pretty(&smallest)?,
        )?;
    }
    Ok(spec)
}

/// What was kept, if the run was shrunk.
pub fn smallest(run: &Path) -> Option<Smallest> {
    serde_json::from_slice(&std::fs::read(run.join(FOLDER).join(RESULT)).ok()?).ok()
}

pub fn write(path: &Path, spec: &Spec) -> Result<()> {
    let text = serde_yaml::to_string(&spec.with_absolute_paths())?;
    Ok(replace(path, text.as_bytes())?)
}
