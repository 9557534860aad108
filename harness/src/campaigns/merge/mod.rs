//! Parts of a suite, a sweep or an exploration that several machines ran, put together as if one had run them all.

mod explorations;
mod suites;
mod sweeps;

pub(crate) use explorations::exploration;
pub use suites::suite;
pub use sweeps::sweep;

use crate::exit::{At as _, Failure, Result};
use crate::run_store::{self, Contents};
use itertools::Itertools;
use results::explore;
use std::fs;
use std::path::{Path, PathBuf};

/// What is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Suite,
    Sweep,
}

/// Like [`Kind`], which cannot get new variants, with explorations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartKind {
    Night,
    Sweep,
    Exploration,
}

/// The folder of the newest night or sweep in or below each of these, all of one kind.
pub fn parts(named: &[PathBuf]) -> Result<(Kind, Vec<PathBuf>)> {
    match newest_parts(named)? {
        (PartKind::Night, parts) => Ok((Kind::Suite, parts)),
        (PartKind::Sweep, parts) => Ok((Kind::Sweep, parts)),
        (PartKind::Exploration, parts) => {
            Err("this is an exploration, not a night or a sweep").usage_at(&parts[0])
        }
    }
}

/// Like [`parts`], with explorations. One that is a test of a night counts as part of that night.
pub(crate) fn newest_parts(named: &[PathBuf]) -> Result<(PartKind, Vec<PathBuf>)> {
    let mut found: Option<(PartKind, Vec<PathBuf>)> = None;
    for folder in named {
        let mut parts: Vec<(PathBuf, PartKind)> = Vec::new();
        for below in run_store::folders(folder) {
            let (path, contents) = below?;
            let is_nested = parts.last().is_some_and(|(last, _)| path.starts_with(last));
            let kind = match contents {
                Contents::Night => PartKind::Night,
                Contents::Sweep => PartKind::Sweep,
                _ if explore::Store::is_one(&path) && !is_nested => PartKind::Exploration,
                _ => continue,
            };
            parts.push((path, kind));
        }
        let newest = parts
            .into_iter()
            .max_by(|a, b| a.0.file_name().cmp(&b.0.file_name()));
        let Some((newest, kind)) = newest else {
            return Err("there is neither a night of a suite nor a sweep nor an exploration in it")
                .usage_at(folder);
        };
        let (first, all) = found.get_or_insert((kind, Vec::new()));
        if *first != kind {
            return Err("explorations, suites and sweeps can't be merged with each other")
                .usage_at(&newest);
        }
        if all.contains(&newest) {
            return Err("named twice").usage_at(&newest);
        }
        all.push(newest);
    }
    found.ok_or_else(|| Failure::usage("no folder was named"))
}

const BUILD_ONCE: &str = "build once, for all machines";

/// Brings the folder of a run along, and says where it is now. Machines that began in the same second have folders of the
/// same name: writing into one that is there would change what it shares with another part.
fn keep(from: &Path, to: &Path, run: &str) -> Result<String> {
    if run.is_empty() {
        return Ok(String::new());
    }
    let names = std::iter::once(run.to_owned()).chain((2..).map(|n| format!("{run}.{n}")));
    let mut free = names.filter(|name| !to.join(name).exists());
    let name = free.next().unwrap_or_default();
    copy(&from.join(run), &to.join(&name))?;
    Ok(name)
}

/// A folder with all that is in it; files share their disk space with the old ones where that can be.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type()?;
        if kind.is_dir() {
            copy(&from, &to)?;
        } else if kind.is_file() && fs::hard_link(&from, &to).is_err() {
            fs::copy(&from, &to)?;
        }
    }
    Ok(())
}

/// `2 cores, AMD EPYC`: what tells machines apart in a sentence.
fn in_words(machine: &[(String, String)]) -> String {
    let of = |name: &str| machine.iter().find(|(known, _)| known == name);
    let cores = of("cores").map(|(_, cores)| format!("{cores} cores"));
    let processor = of("processor").map(|(_, processor)| processor.clone());
    let words = cores.into_iter().chain(processor).join(", ");
    results::amounts::or_else(words, "an unknown machine")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_the_same_name_stay_apart_and_as_they_were() {
        let root = tempfile::tempdir().unwrap();
        let place = |name: &str| root.path().join(name);
        for part in ["one", "two"] {
            fs::create_dir_all(place(part).join("runs/a")).unwrap();
            fs::write(place(part).join("runs/a/seed"), part).unwrap();
        }
        let kept = ["one", "two"].map(|part| keep(&place(part), &place("all"), "runs/a").unwrap());
        assert_eq!(kept, ["runs/a", "runs/a.2"]);
        let read = |path: PathBuf| fs::read_to_string(path.join("seed")).unwrap();
        assert_eq!(read(place("one/runs/a")), "one");
        assert_eq!(read(place("all").join(&kept[1])), "two");
    }
}
