//! Finds the runs of a store, and what speaks for keeping each.
//!
//! Only folders with a `spec.yaml` of ours are runs; links are not followed. Records of suites and sweeps are not
//! runs and are never candidates. A folder that was made for a run which never began holds nothing but the harness's log:
//! it is found too, and told apart.

use crate::exit::{At as _, Failure, Result};
use crate::run_store::{self, Contents};
use jiff::Timestamp;
use results::hold::Hold;
use results::lines::read_lines;
use results::suite::store::CORPUS;
use results::suite::{Failing, Night};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A run that did not finish and was written to within this may still be going on, whatever its lock says.
const QUIET: Duration = Duration::from_secs(3_600);

/// A run of the store.
#[derive(Clone, Debug)]
pub struct StoredRun {
    pub path: PathBuf,
    /// Runs of one name: of a test of a suite, those of all nights.
    pub group: String,
    pub age: Duration,
    /// What it takes on the disk.
    pub bytes: u64,
    pub finished: bool,
    /// It was made for a run that never began.
    pub empty: bool,
    pub claims: BTreeSet<Claim>,
}

/// What speaks for keeping a run. The first one is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    GoingOn,
    Latest,
    Failed,
    Corpus,
    Sweep,
    Suite,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Claim::GoingOn => "it may be going on",
            Claim::Latest => "runs/latest points at it",
            Claim::Failed => "it failed",
            Claim::Corpus => "a seed that failed refers to it",
            Claim::Sweep => "it belongs to a sweep or an exploration",
            Claim::Suite => "it belongs to a suite",
        })
    }
}

/// All runs below `runs`, in the order of their paths.
pub fn survey(runs: &Path) -> Result<Vec<StoredRun>> {
    let root = fs::canonicalize(runs).usage_at(runs)?;
    let latest = fs::canonicalize(root.join("latest")).ok();
    let mut found: Vec<StoredRun> = Vec::new();
    // What the records of suites say of their runs.
    let mut claimed: BTreeSet<(PathBuf, Claim)> = BTreeSet::new();
    // The suites and sweeps above a folder.
    let mut above: Vec<(PathBuf, Claim)> = Vec::new();
    for folder in run_store::folders(&root) {
        let (folder, contents) = folder?;
        above.retain(|(place, _)| folder.starts_with(place));
        match contents {
            Contents::Run => {
                if let Some(started) = started(&folder) {
                    found.push(stored(folder, started, false, &root, above.last())?);
                }
            }
            Contents::Night => {
                let runs = Night::at(&folder).lines().map_err(Failure::usage)?;
                let red = runs
                    .iter()
                    .filter(|run| run.blame.is_some() || run.missed().next().is_some());
                claimed.extend(red.map(|run| (folder.join(&run.run), Claim::Failed)));
                above.push((folder, Claim::Suite));
            }
            Contents::Sweep | Contents::Tuning => above.push((folder, Claim::Sweep)),
            // The rounds of an exploration in a night belong to that night.
            _ if above.is_empty() && results::explore::Store::is_one(&folder) => {
                above.push((folder, Claim::Sweep));
            }
            Contents::Comparison | Contents::Other => {
                let corpus = read_lines::<Failing>(&folder.join(CORPUS)).map_err(Failure::usage)?;
                let failing = corpus.items.iter();
                let runs = failing.map(|one| folder.join(&one.night).join(&one.run));
                claimed.extend(runs.map(|run| (run, Claim::Corpus)));
                let begun = made_for_nothing(&folder).harness_at(&folder)?;
                if begun.is_some() {
                    found.push(stored(folder, begun, true, &root, above.last())?);
                }
            }
        }
    }
    claimed.extend(latest.map(|latest| (latest, Claim::Latest)));
    for run in found.iter_mut().filter(|run| !run.empty) {
        let claims = [Claim::Latest, Claim::Failed, Claim::Corpus].into_iter();
        let of_run = claims.filter(|claim| claimed.contains(&(run.path.clone(), *claim)));
        run.claims.extend(of_run);
    }
    Ok(found)
}

/// What is known of a run; `above`: the suite or sweep that it belongs to.
fn stored(
    path: PathBuf,
    started: Option<Timestamp>,
    empty: bool,
    root: &Path,
    above: Option<&(PathBuf, Claim)>,
) -> Result<StoredRun> {
    let (bytes, touched) = size(&path)?;
    let results = path.join("results.json");
    let finished = results.is_file();
    let now = SystemTime::now();
    let since = |time: SystemTime| now.duration_since(time).unwrap_or_default();
    let free = Hold::take(&path).harness_at(&path)?.is_some();
    let mut claims = BTreeSet::new();
    if !free || (!finished && !empty && since(touched) < QUIET) {
        claims.insert(Claim::GoingOn);
    }
    if finished && !is_harmless(&results) {
        claims.insert(Claim::Failed);
    }
    if !empty {
        claims.extend(above.map(|(_, claim)| *claim));
    }
    Ok(StoredRun {
        group: group(&path, root, above),
        age: started.map_or_else(|| since(touched), |time| since(time.into())),
        path,
        bytes,
        finished,
        empty,
        claims,
    })
}

/// The folder of its name, without that of the night.
fn group(run: &Path, root: &Path, above: Option<&(PathBuf, Claim)>) -> String {
    let parent = run.parent().unwrap_or(root);
    let below = |path: &Path, root: &Path| {
        let below = path.strip_prefix(root).unwrap_or(path);
        below.display().to_string()
    };
    match above {
        Some((night, Claim::Suite)) => {
            let suite = night.parent().unwrap_or(night);
            // The rounds of an exploration lie deeper in the directory of their test.
            let path = below(parent, night);
            let test = path.split('/').next().unwrap_or_default();
            format!("{}/{test}", below(suite, root))
        }
        _ => below(parent, root),
    }
}

/// Of a run of ours, when it began, if it says so; none: this is no run of ours.
fn started(folder: &Path) -> Option<Option<Timestamp>> {
    let spec = folder.join("spec.yaml");
    if !fs::symlink_metadata(&spec).ok()?.is_file() {
        return None;
    }
    let text = fs::read_to_string(spec).ok()?;
    // As loosely as possible: other versions have other fields.
    let value: serde_yaml::Value = text::yaml::parse(&text, "spec.yaml").ok()?;
    let ours = value.get("spec")?.get("workloads").is_some() && value.get("argv").is_some();
    let run = value
        .get("run")
        .filter(|run| ours && run.get("seed").is_some())?;
    Some(
        run.get("started")
            .and_then(|time| time.as_str()?.parse().ok()),
    )
}

/// When the run was to begin for which a folder was made, if that is all that it tells: it is named as the folder of a run,
/// and holds at most the harness's log and empty folders of nodes. Whatever else lies in it is somebody's.
fn made_for_nothing(folder: &Path) -> std::io::Result<Option<Timestamp>> {
    let name = folder.file_name().and_then(|name| name.to_str());
    let Some(begun) = name.and_then(begun) else {
        return Ok(None);
    };
    let mut waiting = vec![folder.to_owned()];
    while let Some(path) = waiting.pop() {
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let is_log = path == folder && entry.file_name() == "shakedown.log";
            match entry.file_type()? {
                kind if kind.is_dir() => waiting.push(entry.path()),
                kind if kind.is_file() && is_log => {}
                _ => return Ok(None),
            }
        }
    }
    Ok(Some(begun))
}

/// The time in the name of a run's folder: `20261122T000000Z-7`, or `20261122T000000Z-7.2`.
fn begun(name: &str) -> Option<Timestamp> {
    let (time, seed) = name.split_once('-')?;
    let plain = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let time = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", time).ok()?;
    let time = time.to_zoned(jiff::tz::TimeZone::UTC).ok()?;
    seed.split('.').all(plain).then(|| time.timestamp())
}

/// Whether the results say that nothing wrong was found. What can't be read is kept.
fn is_harmless(results: &Path) -> bool {
    let text = fs::read_to_string(results).unwrap_or_default();
    let value: Option<serde_json::Value> = serde_json::from_str(&text).ok();
    let valid = value
        .as_ref()
        .and_then(|value| value.get("valid")?.as_str());
    matches!(valid, Some("valid" | "unknown"))
}

/// Bytes on the disk, and when anything in it was written last.
fn size(folder: &Path) -> Result<(u64, SystemTime)> {
    let (mut bytes, mut touched) = (0, SystemTime::UNIX_EPOCH);
    let mut waiting = vec![folder.to_owned()];
    while let Some(path) = waiting.pop() {
        let meta = match fs::symlink_metadata(&path) {
            // A run that goes on has files that come and go.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            meta => meta.harness_at(&path)?,
        };
        bytes += meta.blocks() * 512;
        touched = touched.max(meta.modified().harness_at(&path)?);
        if meta.is_dir() {
            for entry in fs::read_dir(&path).harness_at(&path)? {
                waiting.push(entry.harness_at(&path)?.path());
            }
        }
    }
    Ok((bytes, touched))
}

#[cfg(test)]
mod tests;
