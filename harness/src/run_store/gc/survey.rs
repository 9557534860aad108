//! Finds the runs in a run store and the reasons to keep each.
//!
//! Only directories with the name of a run and a `spec.yaml` written by shakedown are runs, and symlinks are not followed. The records of
//! suites and sweeps are never candidates for removal. The directory of a run that never started holds only the harness
//! log. It is reported too, and marked as empty.

use crate::exit::{At as _, Failure, Result};
use crate::run_store::{self, Contents};
use jiff::Timestamp;
use results::RunDir;
use results::dir_lock::DirLock;
use results::lines::read_lines;
use results::suite::store::CORPUS;
use results::suite::{FailingSeed, SuiteRunDir};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// An unfinished run that was modified within this time may still be in progress, even if it is not locked.
const IDLE_LIMIT: Duration = Duration::from_secs(3_600);

/// A run in the run store.
#[derive(Clone, Debug)]
pub struct StoredRun {
    pub path: PathBuf,
    /// The group for retention: the run's name. The runs of a suite's test form one group across all suite runs.
    pub group: String,
    pub age: Duration,
    /// Disk usage.
    pub bytes: u64,
    pub finished: bool,
    /// Whether the directory was created for a run that never started.
    pub empty: bool,
    pub claims: BTreeSet<Claim>,
}

/// A reason to keep a run. If there are several, the first is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    GoingOn,
    Latest,
    Failed,
    /// The run was killed before its history was checked, and that may hold a violation.
    Unchecked,
    Corpus,
    Sweep,
    Suite,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Claim::GoingOn => "it may still be running",
            Claim::Latest => "runs/latest points at it",
            Claim::Failed => "it failed",
            Claim::Unchecked => "its history has not been checked; `shakedown analyze` does that",
            Claim::Corpus => "a failing seed in the corpus refers to it",
            Claim::Sweep => "it belongs to a sweep or an exploration",
            Claim::Suite => "it belongs to a suite",
        })
    }
}

/// Returns all runs below `runs`, sorted by path.
pub fn survey(runs: &Path) -> Result<Vec<StoredRun>> {
    let root = fs::canonicalize(runs).usage_at(runs)?;
    let latest = fs::canonicalize(root.join("latest")).ok();
    let mut found: Vec<StoredRun> = Vec::new();
    // Claims on runs that come from the records of suites.
    let mut claimed: BTreeSet<(PathBuf, Claim)> = BTreeSet::new();
    // The suites and sweeps that contain the current directory.
    let mut enclosing: Vec<(PathBuf, Claim)> = Vec::new();
    for dir in run_store::walk(&root) {
        let (dir, contents) = dir?;
        enclosing.retain(|(parent_dir, _)| dir.starts_with(parent_dir));
        match contents {
            Contents::Run => {
                if let Some(started) = started(&dir) {
                    found.push(stored(dir, started, false, &root, enclosing.last())?);
                }
            }
            Contents::SuiteRun => {
                let runs = SuiteRunDir::at(&dir).lines().map_err(Failure::usage)?;
                let failed_runs = runs
                    .iter()
                    .filter(|run| run.blame.is_some() || run.gates.iter().any(|gate| !gate.passed));
                claimed.extend(failed_runs.map(|run| (dir.join(&run.run), Claim::Failed)));
                enclosing.push((dir, Claim::Suite));
            }
            Contents::Sweep | Contents::Tuning => enclosing.push((dir, Claim::Sweep)),
            // Its report links to its runs, as that of a sweep does.
            Contents::Comparison if dir.join("sides.json").is_file() => {
                enclosing.push((dir, Claim::Sweep))
            }
            // The rounds of an exploration within a suite run belong to that suite run.
            _ if enclosing.is_empty() && results::explore::Store::exists_at(&dir) => {
                enclosing.push((dir, Claim::Sweep));
            }
            _ if dir.join(run_store::CACHED_STATE).is_file() => {
                // A cached state is complete, and nothing depends on it.
                found.push(StoredRun {
                    finished: true,
                    claims: BTreeSet::new(),
                    ..stored(dir, None, false, &root, None)?
                });
            }
            Contents::Comparison | Contents::Other => {
                let corpus =
                    read_lines::<FailingSeed>(&dir.join(CORPUS)).map_err(Failure::usage)?;
                let failing = corpus.items.iter();
                let runs = failing
                    .map(|failing_seed| dir.join(&failing_seed.night).join(&failing_seed.run));
                claimed.extend(runs.map(|run| (run, Claim::Corpus)));
                let start_time = never_started(&dir).harness_at(&dir)?;
                if start_time.is_some() {
                    found.push(stored(dir, start_time, true, &root, enclosing.last())?);
                }
            }
        }
    }
    claimed.extend(latest.map(|latest| (latest, Claim::Latest)));
    for run in found.iter_mut().filter(|run| !run.empty) {
        let claims = [Claim::Latest, Claim::Failed, Claim::Corpus].into_iter();
        let run_claims = claims.filter(|claim| claimed.contains(&(run.path.clone(), *claim)));
        run.claims.extend(run_claims);
    }
    Ok(found)
}

/// Inspects a run. `enclosing` is the suite run or sweep that contains it.
fn stored(
    path: PathBuf,
    started: Option<Timestamp>,
    empty: bool,
    root: &Path,
    enclosing: Option<&(PathBuf, Claim)>,
) -> Result<StoredRun> {
    let (bytes, modified_at) = size(&path)?;
    let results = path.join("results.json");
    let finished = results.is_file();
    let now = SystemTime::now();
    let since = |time: SystemTime| now.duration_since(time).unwrap_or_default();
    let is_unlocked = DirLock::take(&path).harness_at(&path)?.is_some();
    let mut claims = BTreeSet::new();
    if !is_unlocked || (!finished && !empty && since(modified_at) < IDLE_LIMIT) {
        claims.insert(Claim::GoingOn);
    }
    if finished && !has_no_violation(&results) {
        claims.insert(Claim::Failed);
    }
    if !finished && has_history(&path) {
        claims.insert(Claim::Unchecked);
    }
    if !empty {
        claims.extend(enclosing.map(|(_, claim)| *claim));
    }
    Ok(StoredRun {
        group: group(&path, root, enclosing),
        age: since(
            started
                .and_then(|time| time.try_into().ok())
                .unwrap_or(modified_at),
        ),
        path,
        bytes,
        finished,
        empty,
        claims,
    })
}

/// Returns the retention group of a run: its parent directory, without the component that names the suite run.
fn group(run: &Path, root: &Path, enclosing: Option<&(PathBuf, Claim)>) -> String {
    let parent = run.parent().unwrap_or(root);
    let relative = |path: &Path, root: &Path| {
        let relative = path.strip_prefix(root).unwrap_or(path);
        relative.display().to_string()
    };
    match enclosing {
        Some((suite_run, Claim::Suite)) => {
            let suite = suite_run.parent().unwrap_or(suite_run);
            // The rounds of an exploration are nested deeper in the directory of their test.
            let path = relative(parent, suite_run);
            let test = path.split('/').next().unwrap_or_default();
            format!("{}/{test}", relative(suite, root))
        }
        _ => relative(parent, root),
    }
}

/// Returns `None` if the directory is not a shakedown run, and otherwise its start time, if that was recorded.
fn started(dir: &Path) -> Option<Option<Timestamp>> {
    // A user may keep a copy of a run's spec in a directory of their own.
    start_time(dir.file_name()?.to_str()?)?;
    let spec = dir.join("spec.yaml");
    if !fs::symlink_metadata(&spec).ok()?.is_file() {
        return None;
    }
    let text = fs::read_to_string(spec).ok()?;
    // Parse as loosely as possible, because other versions write different fields.
    let value: serde_yaml::Value = text::yaml::parse(&text, "spec.yaml").ok()?;
    let is_shakedown_spec =
        value.get("spec")?.get("workloads").is_some() && value.get("argv").is_some();
    let run = value
        .get("run")
        .filter(|run| is_shakedown_spec && run.get("seed").is_some())?;
    Some(
        run.get("started")
            .and_then(|time| time.as_str()?.parse().ok()),
    )
}

/// Returns the time in the directory's name if its run never started: it is named like a run directory and holds at
/// most the harness log and empty subdirectories. Any other file may belong to the user.
fn never_started(dir: &Path) -> std::io::Result<Option<Timestamp>> {
    let name = dir.file_name().and_then(|name| name.to_str());
    let Some(start_time) = name.and_then(start_time) else {
        return Ok(None);
    };
    let mut pending = vec![dir.to_owned()];
    while let Some(path) = pending.pop() {
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let is_log = path == dir && entry.file_name() == "shakedown.log";
            match entry.file_type()? {
                kind if kind.is_dir() => pending.push(entry.path()),
                kind if kind.is_file() && is_log => {}
                _ => return Ok(None),
            }
        }
    }
    Ok(Some(start_time))
}

/// Parses the time in the name of a run directory, such as `20261122T000000Z-7` or `20261122T000000Z-7.2`.
fn start_time(name: &str) -> Option<Timestamp> {
    let (time, seed) = name.split_once('-')?;
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let time = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", time).ok()?;
    let time = jiff::tz::Offset::UTC.to_timestamp(time).ok()?;
    seed.split('.').all(is_number).then_some(time)
}

/// Returns whether the results report no violation. Unreadable results count as a violation, so the run is kept.
fn has_no_violation(results: &Path) -> bool {
    let text = fs::read_to_string(results).unwrap_or_default();
    let value: Option<serde_json::Value> = serde_json::from_str(&text).ok();
    let valid = value
        .as_ref()
        .and_then(|value| value.get("valid")?.as_str());
    matches!(valid, Some("valid" | "unknown"))
}

fn has_history(run: &Path) -> bool {
    RunDir::open(run).is_ok_and(|run| run.history().exists() || run.history_compressed().exists())
}

/// Returns the disk usage of a directory in bytes, and its latest modification time.
fn size(dir: &Path) -> Result<(u64, SystemTime)> {
    let (mut bytes, mut modified_at) = (0, SystemTime::UNIX_EPOCH);
    let mut pending = vec![dir.to_owned()];
    while let Some(path) = pending.pop() {
        let meta = match fs::symlink_metadata(&path) {
            // Files may disappear while a run is in progress.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            meta => meta.harness_at(&path)?,
        };
        bytes += meta.blocks() * 512;
        modified_at = modified_at.max(meta.modified().harness_at(&path)?);
        if meta.is_dir() {
            for entry in fs::read_dir(&path).harness_at(&path)? {
                pending.push(entry.harness_at(&path)?.path());
            }
        }
    }
    Ok((bytes, modified_at))
}

#[cfg(test)]
mod tests;
