//! Ties a series to the descriptions that it started with, so that a resume does not mix the runs of two different stores.
//!
//! The directory of the series gets the hash of each description and of the files that it names. The server program has a check of
//! its own, [`same_program`](super::same_program), because `--binary` can supply the original from another path.

use crate::exit::{At as _, Result};
use crate::spec::TestSpec;
use itertools::Itertools;
use results::run_dir::replace;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use systems::described::{add_imports, named_files};
use systems::registry;
use testbed::content;

const FILE: &str = "descriptions.json";

/// A description, or one of its files.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Source {
    /// The field `system` of a spec.
    system: String,
    /// A path that is absolute, or relative to the description. It is `None` for the description itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
struct Hashed {
    #[serde(flatten)]
    source: Source,
    sha256: String,
}

/// Refuses to continue the series in a locked directory if one of its descriptions has changed. A series that has no hashes
/// yet, because it is new or an earlier release began it, gets those of `specs`.
pub(crate) fn pin<'a>(
    directory: &Path,
    specs: impl IntoIterator<Item = &'a TestSpec>,
) -> Result<()> {
    let Some(pinned) = read(directory)? else {
        let hashed = sources(specs).into_iter().filter_map(|source| {
            let sha256 = source.hash()?;
            Some(Hashed { source, sha256 })
        });
        return write(directory, &Vec::from_iter(hashed));
    };
    let has_changed = |pinned: &&Hashed| pinned.source.hash().as_ref() != Some(&pinned.sha256);
    match pinned.iter().find(has_changed) {
        Some(changed) => Err(format!(
            "{} has changed since this was started, so its runs would not be comparable: undo the change, or start again without --resume",
            changed.source
        ))
        .usage_at(directory),
        None => Ok(()),
    }
}

/// Returns the hashes of a spec's description and of the files that it names. A built-in store has none.
pub(crate) fn hashes(spec: &TestSpec) -> Vec<String> {
    sources([spec]).iter().filter_map(Source::hash).collect()
}

/// Returns the hashes of the parts of a series, for [`Merged::write`]. Refuses parts whose descriptions differ.
pub(crate) fn merge(parts: &[PathBuf]) -> Result<Merged> {
    let mut all: Vec<Hashed> = Vec::new();
    for part in parts {
        for hashed in read(part)?.unwrap_or_default() {
            match all.iter().find(|known| known.source == hashed.source) {
                None => all.push(hashed),
                Some(known) if known.sha256 == hashed.sha256 => {}
                Some(_) => {
                    let why = format!("{} differs from that of an earlier part", hashed.source);
                    return Err(why).usage_at(part);
                }
            }
        }
    }
    Ok(Merged(all))
}

/// The hashes that the parts of a series agree on.
pub(crate) struct Merged(Vec<Hashed>);

impl Merged {
    pub fn write(&self, directory: &Path) -> Result<()> {
        write(directory, &self.0)
    }
}

fn read(directory: &Path) -> Result<Option<Vec<Hashed>>> {
    let path = directory.join(FILE);
    if !path.exists() {
        return Ok(None);
    }
    serde_json::from_slice(&std::fs::read(&path).harness_at(&path)?).usage_at(&path)
}

fn write(directory: &Path, hashed: &[Hashed]) -> Result<()> {
    if hashed.is_empty() {
        return Ok(());
    }
    let text = serde_json::to_vec_pretty(hashed)?;
    Ok(replace(&directory.join(FILE), &text)?)
}

/// Returns the descriptions of these specs, and the files that they name with the specs' settings.
fn sources<'a>(specs: impl IntoIterator<Item = &'a TestSpec>) -> Vec<Source> {
    let mut named: BTreeMap<&str, (&Path, BTreeSet<PathBuf>)> = BTreeMap::new();
    for spec in specs {
        // A spec that cannot run has no samples to protect.
        let Ok(Some(description)) = registry::described(&spec.system) else {
            continue;
        };
        let (_, files) = named
            .entry(&spec.system)
            .or_insert((&description.directory, BTreeSet::new()));
        if let Ok(settings) = description.resolve_settings(&spec.system_settings()) {
            files.extend(named_files(description, &settings));
        }
    }
    let mut sources = Vec::new();
    for (system, (directory, files)) in named {
        let (installed, adjacent): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|path| path.is_absolute());
        let mut files = Vec::from_iter(adjacent.iter().map(|path| directory.join(path)));
        add_imports(&mut files);
        files.extend(installed.into_iter().filter(|path| is_data_file(path)));
        let files = files
            .iter()
            .map(|path| path.strip_prefix(directory).unwrap_or(path))
            .filter(|path| path.to_str().is_some())
            .map(|path| Some(path.to_owned()));
        sources.extend(std::iter::once(None).chain(files).map(|file| Source {
            system: system.to_owned(),
            file,
        }));
    }
    sources.into_iter().unique().collect()
}

/// Returns whether a file is neither an installed program, nor one of the kernel's pseudo-files, which have length 0.
fn is_data_file(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.len() > 0 && file.permissions().mode() & 0o111 == 0)
}

impl Source {
    /// Returns `None` if it cannot be read.
    fn hash(&self) -> Option<String> {
        let description = registry::described(&self.system).ok()??;
        match &self.file {
            None => Some(content::sha256(description.text.as_bytes())),
            Some(file) => content::from_file(&description.directory.join(file))
                .ok()
                .map(|content| content.sha256),
        }
    }
}

impl std::fmt::Display for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(file) = &self.file {
            write!(f, "the file {} of ", file.display())?;
        }
        write!(f, "the description {}", self.system)
    }
}
