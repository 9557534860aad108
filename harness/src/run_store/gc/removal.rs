//! Removes a run directory. Files are deleted in an order such that a crash at any point leaves what looks like an
//! unfinished run, which the next collection finds again. Files that a user has added to the directory stay.

use super::survey::StoredRun;
use crate::exit::{At as _, Result};
use results::dir_lock::DirLock;
use std::fs;
use std::io;

/// Everything that shakedown writes into a run directory.
const ENTRIES: &[&str] = &[
    "backups.jsonl",
    "bucket.jsonl",
    "catch-ups.jsonl",
    "crash-points.jsonl",
    "durability.jsonl",
    "episodes.json",
    "failed-steps.jsonl",
    "faults.jsonl",
    "finding-round.yaml",
    "finding-scenario.yaml",
    "finding-timed.yaml",
    "finding.yaml",
    "history.jsonl",
    "history.jsonl.zst",
    "junit.xml",
    "log-offsets.jsonl",
    "machine.json",
    "nodes",
    "plots",
    "probes.jsonl",
    "processes.jsonl",
    "recovery.jsonl",
    "replay.yaml",
    "replicas.json",
    "report.html",
    "results.json",
    "scenario.yaml",
    "shakedown.log",
    "shrink",
    "simulated-disk.json",
    "spec.yaml",
    "status.jsonl",
    "system",
    "system.yaml",
    "traffic.jsonl",
    "tunnel-breaks.jsonl",
    "write-probes.jsonl",
];

/// Returns whether shakedown has written this entry of a run directory, or was killed while it wrote it.
fn is_own(name: &str) -> bool {
    let is_temporary = |entry| name.starts_with(entry) && name.ends_with(".tmp");
    ENTRIES
        .iter()
        .any(|entry| name == *entry || is_temporary(*entry))
}

/// Removes a run. Returns `false` and keeps it if it has been locked since the survey, or if it cannot be healed.
pub fn remove(run: &StoredRun) -> Result<bool> {
    let path = &run.path;
    let Some(_lock) = DirLock::take(path).harness_at(path)? else {
        return Ok(false);
    };
    if !run.finished {
        // Stop the run's processes before deleting the records that identify them.
        let healed = nemesis::heal(path)?;
        if !healed.is_clean() {
            return Ok(false);
        }
    }
    // Without `results.json` the run counts as unfinished, and without `spec.yaml` it is no longer recognized.
    let deletion_order = |name: &std::ffi::OsStr| match name.to_str() {
        Some("results.json") => 0,
        Some("spec.yaml" | crate::run_store::CACHED_STATE) => 2,
        _ => 1,
    };
    let entries = fs::read_dir(path).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    let mut entries = entries.harness_at(path)?;
    // The entries of a cached state are the directories of its nodes.
    let is_state = path.join(crate::run_store::CACHED_STATE).exists();
    let count = entries.len();
    entries.retain(|entry| is_state || is_own(&entry.file_name().to_string_lossy()));
    let has_other_files = entries.len() < count;
    entries.sort_by_key(|entry| deletion_order(&entry.file_name()));
    for entry in entries {
        // Remove a symlink itself, never its target.
        let removed = entry.file_type().and_then(|kind| {
            if kind.is_dir() {
                fs::remove_dir_all(entry.path())
            } else {
                fs::remove_file(entry.path())
            }
        });
        removed.harness_at(path)?;
    }
    if !has_other_files {
        fs::remove_dir(path).harness_at(path)?;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::path::Path;
    use std::time::Duration;

    fn found(path: &Path) -> StoredRun {
        StoredRun {
            path: path.to_owned(),
            group: "a".into(),
            age: Duration::ZERO,
            bytes: 1,
            finished: true,
            empty: false,
            claims: BTreeSet::new(),
        }
    }

    #[test]
    fn removal_deletes_the_files_of_a_run_but_not_symlink_targets() {
        let root = tempfile::tempdir().unwrap();
        let outside = root.path().join("outside");
        fs::create_dir_all(&outside).unwrap();
        fs::write(outside.join("precious"), "x").unwrap();
        let run = root.path().join("a/1");
        fs::create_dir_all(run.join("nodes/n1")).unwrap();
        for file in ["spec.yaml", "results.json", "nodes/n1/log"] {
            fs::write(run.join(file), "x").unwrap();
        }
        std::os::unix::fs::symlink(&outside, run.join("system")).unwrap();
        std::os::unix::fs::symlink(&outside, run.join("nodes/link")).unwrap();
        assert!(remove(&found(&run)).unwrap());
        assert!(!run.exists() && outside.join("precious").exists());
    }

    #[test]
    fn a_locked_run_is_not_removed() {
        let root = tempfile::tempdir().unwrap();
        let _lock = DirLock::take(root.path()).unwrap();
        assert!(!remove(&found(root.path())).unwrap());
        assert!(root.path().exists());
    }
}
