//! Walks the runs directory, classifies its subdirectories, and removes server data from runs.

pub(crate) mod gc;
pub(crate) mod shared_run;

use crate::exit::{At as _, Result};
use results::dir_lock::DirLock;
use results::experiment::Kind;
use std::fs;
use std::path::{Path, PathBuf};

/// Maximum depth of the walk. The runs of a suite have five directories above them.
const MAX_DEPTH: usize = 8;

/// The manifest of a base state in the cache of tunings.
pub(crate) const CACHED_STATE: &str = "cached-state.txt";

/// The kind of a directory, identified by the files that are written first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    Run,
    /// One run of a suite.
    SuiteRun,
    Sweep,
    Tuning,
    /// A comparison and its runs.
    Comparison,
    Other,
}

impl Contents {
    pub fn detect(directory: &Path) -> Self {
        let has = |name: &str| directory.join(name).exists();
        match Kind::detect(directory) {
            Some(Kind::Sweep) => Self::Sweep,
            Some(Kind::Tuning) => Self::Tuning,
            Some(Kind::Comparison) => Self::Comparison,
            None if has("suite.json") => Self::SuiteRun,
            None if has("compare.html") => Self::Comparison,
            None if has("spec.yaml") || (has("results.json") && has("history.jsonl")) => Self::Run,
            None => Self::Other,
        }
    }
}

/// Iterates over `root` and its subdirectories in path order, without descending into runs. Symbolic links are not
/// followed, because `latest` would yield a run twice. An unreadable directory yields an error, and the walk continues.
pub fn walk(root: &Path) -> impl Iterator<Item = Result<(PathBuf, Contents)>> {
    let mut stack = vec![(root.to_owned(), 0)];
    std::iter::from_fn(move || {
        let (path, depth) = stack.pop()?;
        let contents = Contents::detect(&path);
        let is_leaf = contents == Contents::Run || path.join(CACHED_STATE).exists();
        // The root may contain a spec.yaml without being a run.
        if depth == 0 || (!is_leaf && depth < MAX_DEPTH) {
            let below = match subdirectories(&path) {
                Ok(below) => below,
                Err(error) if depth == 0 => return Some(Err(error).usage_at(&path)),
                Err(error) => return Some(Err(error).harness_at(&path)),
            };
            // These create and delete server data in `states` while they run.
            let is_data = |path: &PathBuf| {
                matches!(contents, Contents::Tuning | Contents::Comparison)
                    && path.ends_with("states")
            };
            stack.extend(
                below
                    .into_iter()
                    .filter(|path| !is_data(path))
                    .rev()
                    .map(|path| (path, depth + 1)),
            );
        }
        Some(Ok((path, contents)))
    })
}

fn subdirectories(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // `file_type` does not follow symbolic links.
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Removes the servers' data from a run directory, since hundreds of runs would fill the disk. The logs and everything
/// needed to check and repeat the run are kept.
pub fn remove_data(run: &Path) -> Result<()> {
    let nodes = run.join("nodes");
    if !nodes.is_dir() {
        return Ok(());
    }
    for node in subdirectories(&nodes).harness_at(&nodes)? {
        for data in subdirectories(&node).harness_at(&node)? {
            fs::remove_dir_all(&data).harness_at(&data)?;
        }
    }
    Ok(())
}

/// Like [`remove_data`], for all runs under `directory` that were killed or failed to start.
pub fn remove_data_of_unfinished(directory: &Path) -> Result<()> {
    for found in walk(directory) {
        if let (run, Contents::Run) = found?
            && !run.join("results.json").exists()
            && let Some(_lock) = DirLock::take(&run).harness_at(&run)?
            && nemesis::heal(&run)?.is_clean()
        {
            remove_data(&run)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_walk_skips_links_and_the_contents_of_runs() {
        let root = tempfile::tempdir().unwrap();
        for (directory, file) in [
            ("a/1/nodes/n1", "log"),
            ("a/1", "spec.yaml"),
            ("s/runs/b/2", "spec.yaml"),
            ("s", "sweep.yaml"),
            ("s", "experiment.json"),
        ] {
            std::fs::create_dir_all(root.path().join(directory)).unwrap();
            std::fs::write(root.path().join(directory).join(file), "").unwrap();
        }
        std::os::unix::fs::symlink("a/1", root.path().join("latest")).unwrap();
        let found = walk(root.path()).map(|directory| {
            let (path, contents) = directory.unwrap();
            let below = path.strip_prefix(root.path()).unwrap();
            (below.display().to_string(), contents)
        });
        use Contents::{Other, Run, Sweep};
        let expected = [
            ("", Other),
            ("a", Other),
            ("a/1", Run),
            ("s", Sweep),
            ("s/runs", Other),
            ("s/runs/b", Other),
            ("s/runs/b/2", Run),
        ];
        let expected = expected.map(|(path, contents)| (path.to_owned(), contents));
        assert_eq!(Vec::from_iter(found), expected);
        let missing = walk(&root.path().join("missing")).next();
        assert_eq!(missing.unwrap().unwrap_err().code(), crate::exit::USAGE);
    }
}
