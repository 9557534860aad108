//! Removes a run directory. Files are deleted in an order such that a crash at any point leaves what looks like an
//! unfinished run, which the next collection finds again.

use super::survey::StoredRun;
use crate::exit::{At as _, Result};
use results::dir_lock::DirLock;
use std::fs;
use std::io;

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
    fs::remove_dir(path).harness_at(path)?;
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
        std::os::unix::fs::symlink(&outside, run.join("link")).unwrap();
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
