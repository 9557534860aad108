//! The one door to files: nothing else of `serve` opens any.
//!
//! A name from outside becomes an [`Id`] or a [`Name`] first, which hold plain components only. What they lead to is
//! resolved and must lie below the store, so that a link can't lead out of it. Only files whose names a run, a
//! sweep or a suite writes are opened, and only regular ones.

use crate::run_store::{self, Contents};
use itertools::Itertools;
use results::{Folder, explore};
use std::fmt;
use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Longer addresses are nobody's.
const LENGTH_MAX: usize = 1_024;

const FILES: [&str; 31] = [
    "report.html",
    "results.json",
    "spec.yaml",
    "history.jsonl",
    "history.jsonl.zst",
    "faults.jsonl",
    "probes.jsonl",
    "status.jsonl",
    "processes.jsonl",
    "crash-points.jsonl",
    "junit.xml",
    "shakedown.log",
    "report.md",
    "summary.md",
    "sweep.json",
    "tune.json",
    "tune.yaml",
    "trials.jsonl",
    "sweep.yaml",
    "repeats.jsonl",
    "calibration.jsonl",
    "suite.json",
    "suite.jsonl",
    "explore.json",
    "explore.yaml",
    "rounds.jsonl",
    "finding.yaml",
    "compare.html",
    "compare.json",
    "compare.md",
    "index.html",
];

/// A folder below the store: plain components, never empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id(String);

/// A file below such a folder, out of those that are shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name(String);

impl Id {
    /// The folder above, and its own name.
    pub fn split(&self) -> (&str, &str) {
        self.0.rsplit_once('/').unwrap_or(("", &self.0))
    }

    pub fn parse(text: &str) -> Option<Self> {
        let text = text.strip_suffix('/').unwrap_or(text);
        (text.len() <= LENGTH_MAX && text.split('/').all(plain)).then(|| Self(text.to_owned()))
    }
}

impl Name {
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('/').collect();
        let ends = |part: &str, ending: &str| plain(part) && part.ends_with(ending);
        let shown = match parts.as_slice() {
            [file] => FILES.contains(file),
            ["shrink", "smallest.yaml"] => true,
            ["plots", file] => ends(file, ".svg"),
            ["nodes", node, file] => plain(node) && ends(file, ".log"),
            _ => false,
        };
        shown.then(|| Self(text.to_owned()))
    }

    /// Splits an address into folder and file: the longest folder for which the rest is a file that is shown.
    pub fn split(path: &str) -> Option<(Id, Self)> {
        let parts: Vec<&str> = path.split('/').collect();
        (1..=3.min(parts.len().saturating_sub(1))).find_map(|tail| {
            let (folder, file) = parts.split_at(parts.len() - tail);
            Some((Id::parse(&folder.join("/"))?, Self::parse(&file.join("/"))?))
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

/// Whether a component can only name an entry of its folder.
fn plain(part: &str) -> bool {
    let letter = |c: char| c.is_ascii_alphanumeric() || "-_.+=,@".contains(c);
    !part.is_empty() && !part.starts_with('.') && part.chars().all(letter)
}

/// The folder of the runs. Read only.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
}

/// What a walk through the store found.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    pub runs: Vec<Id>,
    /// Directories of sweeps, suites and explorations.
    pub collections: Vec<Id>,
}

impl Listing {
    /// The runs in a folder.
    pub fn below(&self, folder: &Id) -> impl Iterator<Item = &Id> {
        let below = format!("{folder}/");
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

    /// The folder itself, resolved; `None` where there is none, or it lies elsewhere.
    pub fn folder(&self, id: &Id) -> Option<PathBuf> {
        let path = self.inside(Path::new(&id.0))?;
        path.is_dir().then_some(path)
    }

    pub fn run(&self, id: &Id) -> Option<Folder> {
        Folder::open(&self.folder(id)?).ok()
    }

    /// Returns the exploration in this directory, unless one of its records is something that [`Self::open`] refuses.
    pub(super) fn exploration(&self, id: &Id) -> Option<explore::Store> {
        self.metadata(id, "explore.json")?;
        let directory = self.folder(id)?;
        let has_rounds = fs::symlink_metadata(directory.join("rounds.jsonl")).is_ok();
        let is_readable = !has_rounds || self.metadata(id, "rounds.jsonl").is_some();
        is_readable.then(|| explore::Store::at(&directory))
    }

    /// Opens a file for reading.
    pub fn open(&self, id: &Id, name: &Name) -> io::Result<(File, Metadata)> {
        let missing = || io::Error::from(io::ErrorKind::NotFound);
        let path = Path::new(&id.0).join(&name.0);
        let path = self.inside(&path).ok_or_else(missing)?;
        // Before opening: that of a pipe would wait for a writer.
        if !fs::symlink_metadata(&path)?.is_file() {
            return Err(missing());
        }
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        match metadata.is_file() {
            true => Ok((file, metadata)),
            false => Err(missing()),
        }
    }

    pub fn metadata(&self, id: &Id, name: &str) -> Option<Metadata> {
        let path = self.inside(&Path::new(&id.0).join(&Name::parse(name)?.0))?;
        fs::symlink_metadata(path).ok().filter(Metadata::is_file)
    }

    /// When the last of these files was changed.
    pub fn newest(&self, id: &Id, names: &[&str]) -> Option<SystemTime> {
        let files = names.iter().filter_map(|name| self.metadata(id, name));
        files.map(|file| changed(&file)).max()
    }

    /// The files of a folder that are shown, with their lengths.
    pub fn files(&self, id: &Id) -> Vec<results::web::run::File> {
        let mut names: Vec<String> = FILES.iter().map(|name| (*name).to_owned()).collect();
        let Some(folder) = self.folder(id) else {
            return Vec::new();
        };
        names.extend(entries(&folder.join("plots")).map(|file| format!("plots/{file}")));
        names.push("shrink/smallest.yaml".into());
        for node in entries(&folder.join("nodes")) {
            let logs = entries(&folder.join("nodes").join(&node));
            names.extend(logs.map(|file| format!("nodes/{node}/{file}")));
        }
        let present = names.into_iter().filter_map(|name| {
            let bytes = self.metadata(id, &name)?.len();
            Some(results::web::run::File { name, bytes })
        });
        present.collect()
    }

    /// All runs and collections whose names are plain.
    pub fn find(&self) -> io::Result<Listing> {
        let mut found = Listing::default();
        match fs::read_dir(&self.root) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
            read => read.map(drop)?,
        }
        // A folder may vanish, or be closed to us, while others are looked at.
        for (path, contents) in run_store::folders(&self.root).flatten() {
            let below = path.strip_prefix(&self.root).ok().and_then(Path::to_str);
            match (contents, below.and_then(Id::parse)) {
                (Contents::Other, Some(id)) if explore::Store::is_one(&path) => {
                    found.collections.push(id);
                }
                (Contents::Other, _) | (_, None) => {}
                (Contents::Run, Some(id)) => found.runs.push(id),
                (_, Some(id)) => found.collections.push(id),
            }
        }
        Ok(found)
    }

    fn inside(&self, path: &Path) -> Option<PathBuf> {
        let root = self.root.canonicalize().ok()?;
        let path = root.join(path).canonicalize().ok()?;
        (path != root && path.starts_with(&root)).then_some(path)
    }
}

/// Plain names in a folder, in order; none if it can't be read.
fn entries(folder: &Path) -> impl Iterator<Item = String> + use<> {
    let read = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = read.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(|name| plain(name)).sorted()
}

/// When a file was changed last.
pub fn changed(metadata: &Metadata) -> SystemTime {
    metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests;
