//! Safe access to the files of the run store. The rest of `serve` opens them only through this module.
//!
//! An untrusted path is first parsed into an [`Id`] or a [`Name`], which allow only plain components. The path is then
//! canonicalized and must be inside the store, so that a symlink cannot escape it. Only regular files with names that a
//! run, a sweep or a suite writes are opened.

use crate::run_store::{self, Contents};
use itertools::Itertools;
use results::{RunDir, explore};
use std::fmt;
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Maximum length of an [`Id`].
const MAX_ID_BYTES: usize = 1_024;

const SERVED_FILES: [&str; 33] = [
    "report.html",
    "results.json",
    results::suite::store::FINDINGS,
    "spec.yaml",
    "history.jsonl",
    "history.jsonl.zst",
    "faults.jsonl",
    "probes.jsonl",
    "write-probes.jsonl",
    "catch-ups.jsonl",
    "status.jsonl",
    "processes.jsonl",
    "crash-points.jsonl",
    "junit.xml",
    "shakedown.log",
    "report.md",
    "summary.md",
    "tune.yaml",
    "sweep.yaml",
    "suite.json",
    "suite.jsonl",
    "explore.json",
    "explore.yaml",
    "rounds.jsonl",
    "experiment.json",
    "measurements.jsonl",
    "sides.json",
    "samples.csv",
    "finding.yaml",
    "compare.html",
    "compare.json",
    "compare.md",
    "index.html",
];

/// The path of a directory relative to the store. It is never empty and has only plain components.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(String);

/// The path of a file relative to such a directory, restricted to the files that may be served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name(String);

impl Id {
    /// Returns the parent path and the last component.
    pub fn split(&self) -> (&str, &str) {
        self.0.rsplit_once('/').unwrap_or(("", &self.0))
    }

    pub fn parse(text: &str) -> Option<Self> {
        let text = text.strip_suffix('/').unwrap_or(text);
        (text.len() <= MAX_ID_BYTES && text.split('/').all(is_plain)).then(|| Self(text.to_owned()))
    }
}

impl Name {
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('/').collect();
        let has_extension = |part: &str, ending: &str| is_plain(part) && part.ends_with(ending);
        let is_served = match parts.as_slice() {
            [file] => SERVED_FILES.contains(file),
            ["shrink", "smallest.yaml"] => true,
            ["plots", file] => has_extension(file, ".svg"),
            ["nodes", node, file] => is_plain(node) && has_extension(file, ".log"),
            _ => false,
        };
        is_served.then(|| Self(text.to_owned()))
    }

    /// Splits a URL path into a directory and a file, choosing the longest directory for which the rest is a valid
    /// name.
    pub fn split(path: &str) -> Option<(Id, Self)> {
        let parts: Vec<&str> = path.split('/').collect();
        (1..=3.min(parts.len().saturating_sub(1))).find_map(|tail| {
            let (directory, file) = parts.split_at(parts.len() - tail);
            Some((
                Id::parse(&directory.join("/"))?,
                Self::parse(&file.join("/"))?,
            ))
        })
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns whether a path component is safe, so that it can only name an entry of its directory.
fn is_plain(part: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.+=,@".contains(c);
    !part.is_empty() && !part.starts_with('.') && part.chars().all(is_allowed)
}

/// Read-only access to the directory that holds the runs.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

/// The result of scanning the store.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    pub runs: Vec<Id>,
    /// Directories of sweeps, suites and explorations.
    pub collections: Vec<Id>,
}

impl Listing {
    /// Returns the runs below a directory.
    pub fn below(&self, directory: &Id) -> impl Iterator<Item = &Id> {
        let below = format!("{directory}/");
        self.runs
            .iter()
            .filter(move |run| run.0.starts_with(&below))
    }
}

impl Store {
    pub fn new(root: PathBuf) -> Self {
        Self { root }
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the canonical path of a directory, or `None` if it does not exist or is outside the store.
    pub fn directory(&self, id: &Id) -> Option<PathBuf> {
        let path = self.resolve_inside(Path::new(&id.0))?;
        path.is_dir().then_some(path)
    }

    pub fn run(&self, id: &Id) -> Option<RunDir> {
        RunDir::open(&self.directory(id)?).ok()
    }

    /// Returns the exploration in this directory, unless [`Self::open`] would reject one of its record files.
    pub(super) fn exploration(&self, id: &Id) -> Option<explore::Store> {
        self.metadata(id, "explore.json")?;
        let directory = self.directory(id)?;
        let has_rounds = fs::symlink_metadata(directory.join("rounds.jsonl")).is_ok();
        let is_readable = !has_rounds || self.metadata(id, "rounds.jsonl").is_some();
        is_readable.then(|| explore::Store::at(&directory))
    }

    /// Opens a file for reading.
    pub fn open(&self, id: &Id, name: &Name) -> io::Result<(File, Metadata)> {
        let missing = || io::Error::from(io::ErrorKind::NotFound);
        let path = Path::new(&id.0).join(&name.0);
        let path = self.resolve_inside(&path).ok_or_else(missing)?;
        // Check before opening, because opening a FIFO would block until it has a writer.
        if !fs::symlink_metadata(&path)?.is_file() {
            return Err(missing());
        }
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        if metadata.is_file() {
            Ok((file, metadata))
        } else {
            Err(missing())
        }
    }

    pub fn metadata(&self, id: &Id, name: &str) -> Option<Metadata> {
        let path = self.resolve_inside(&Path::new(&id.0).join(&Name::parse(name)?.0))?;
        fs::symlink_metadata(path).ok().filter(Metadata::is_file)
    }

    /// Returns the latest modification time of these files.
    pub fn newest(&self, id: &Id, names: &[&str]) -> Option<SystemTime> {
        let files = names.iter().filter_map(|name| self.metadata(id, name));
        files.map(|file| changed(&file)).max()
    }

    /// Lists the files of a directory that may be served, with their sizes.
    pub fn files(&self, id: &Id) -> Vec<results::web::run::File> {
        let mut names: Vec<String> = SERVED_FILES.iter().map(|name| (*name).to_owned()).collect();
        let Some(directory) = self.directory(id) else {
            return Vec::new();
        };
        names.extend(entries(&directory.join("plots")).map(|file| format!("plots/{file}")));
        names.push("shrink/smallest.yaml".into());
        for node in entries(&directory.join("nodes")) {
            let logs = entries(&directory.join("nodes").join(&node));
            names.extend(logs.map(|file| format!("nodes/{node}/{file}")));
        }
        let present = names.into_iter().filter_map(|name| {
            let bytes = self.metadata(id, &name)?.len();
            Some(results::web::run::File { name, bytes })
        });
        present.collect()
    }

    /// Finds all runs and collections whose paths have only plain components.
    pub fn find(&self) -> io::Result<Listing> {
        let mut found = Listing::default();
        match fs::read_dir(&self.root) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            read => read.map(drop)?,
        }
        // Ignore directories that disappear during the scan or are not readable.
        for (path, contents) in run_store::walk(&self.root).flatten() {
            let below = path.strip_prefix(&self.root).ok().and_then(Path::to_str);
            match (contents, below.and_then(Id::parse)) {
                (Contents::Other, Some(id)) if explore::Store::exists_at(&path) => {
                    found.collections.push(id);
                }
                (Contents::Other, _) | (_, None) => {}
                (Contents::Run, Some(id)) => found.runs.push(id),
                (_, Some(id)) => found.collections.push(id),
            }
        }
        Ok(found)
    }

    fn resolve_inside(&self, path: &Path) -> Option<PathBuf> {
        let root = self.root.canonicalize().ok()?;
        let path = root.join(path).canonicalize().ok()?;
        (path != root && path.starts_with(&root)).then_some(path)
    }
}

/// Returns the sorted plain names in a directory, or nothing if it cannot be read.
fn entries(directory: &Path) -> impl Iterator<Item = String> + use<> {
    let read = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = read.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| is_plain(name)).sorted()
}

/// Returns the modification time of a file.
pub fn changed(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests;
