//! What lies in the folder of all runs: one walk for everything that looks for something there, and what campaigns
//! remove of their runs.

use crate::exit::{At as _, Result};
use results::hold::Hold;
use std::fs;
use std::path::{Path, PathBuf};

/// Runs lie at most so deep: those of a suite have five folders above them.
const DEPTH: usize = 8;

/// What a folder holds, told by the files that are written first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    Run,
    /// A night of a suite.
    Night,
    Sweep,
    Tuning,
    /// Runs that were made in turns, and what their comparison says.
    Comparison,
    Other,
}

impl Contents {
    pub fn of(folder: &Path) -> Self {
        let has = |name: &str| folder.join(name).exists();
        match () {
            () if has("sweep.json") => Self::Sweep,
            () if has("tune.json") => Self::Tuning,
            () if has("suite.json") => Self::Night,
            () if has("compare.html") => Self::Comparison,
            () if has("spec.yaml") || (has("results.json") && has("history.jsonl")) => Self::Run,
            () => Self::Other,
        }
    }
}

/// This folder and those below it, in the order of their paths, but none below a run. Links are not followed: `latest`
/// would show a run twice. One that can't be read is an error, and the walk goes on.
pub fn folders(root: &Path) -> impl Iterator<Item = Result<(PathBuf, Contents)>> {
    let mut waiting = vec![(root.to_owned(), 0)];
    std::iter::from_fn(move || {
        let (path, depth) = waiting.pop()?;
        let contents = Contents::of(&path);
        // The first one may have a spec.yaml that is no run's.
        if depth == 0 || (contents != Contents::Run && depth < DEPTH) {
            let below = match folders_in(&path) {
                Ok(below) => below,
                Err(error) if depth == 0 => return Some(Err(error).usage_at(&path)),
                Err(error) => return Some(Err(error).harness_at(&path)),
            };
            // The servers' data of a tuning come and go.
            let is_data = |path: &PathBuf| contents == Contents::Tuning && path.ends_with("states");
            waiting.extend(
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

fn folders_in(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        // The type is that of a link itself.
        if entry.file_type()?.is_dir() {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

/// Removes the servers' data from the folder of a run: that of hundreds would fill the disk. Their logs stay, and all else by
/// which the run is judged and repeated.
pub fn remove_data(run: &Path) -> Result<()> {
    let nodes = run.join("nodes");
    if !nodes.is_dir() {
        return Ok(());
    }
    for node in folders_in(&nodes).harness_at(&nodes)? {
        for data in folders_in(&node).harness_at(&node)? {
            fs::remove_dir_all(&data).harness_at(&data)?;
        }
    }
    Ok(())
}

/// The same of runs below a folder that were killed or could not be made.
pub fn remove_data_of_unfinished(folder: &Path) -> Result<()> {
    for found in folders(folder) {
        if let (run, Contents::Run) = found?
            && !run.join("results.json").exists()
            && let Some(_hold) = Hold::take(&run).harness_at(&run)?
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
    fn what_lies_below_a_run_or_behind_a_link_is_not_shown() {
        let root = tempfile::tempdir().unwrap();
        for (folder, file) in [
            ("a/1/nodes/n1", "log"),
            ("a/1", "spec.yaml"),
            ("s/runs/b/2", "spec.yaml"),
            ("s", "sweep.json"),
        ] {
            std::fs::create_dir_all(root.path().join(folder)).unwrap();
            std::fs::write(root.path().join(folder).join(file), "").unwrap();
        }
        std::os::unix::fs::symlink("a/1", root.path().join("latest")).unwrap();
        let found = folders(root.path()).map(|folder| {
            let (path, contents) = folder.unwrap();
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
        let missing = folders(&root.path().join("missing")).next();
        assert_eq!(missing.unwrap().unwrap_err().code(), crate::exit::USAGE);
    }
}
