//! Merges the parts of a suite, a sweep or an exploration that ran on several machines into a single result.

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

/// The kind of series to merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PartKind {
    SuiteRun,
    Sweep,
    Exploration,
}

/// Returns the newest series in or below each of these directories. All must be of the same kind.
/// An exploration within a suite run counts as part of that suite run.
pub(crate) fn newest_parts(directories: &[PathBuf]) -> Result<(PartKind, Vec<PathBuf>)> {
    if let Some(only) = enclosing_suite_run(directories) {
        return Ok((PartKind::SuiteRun, vec![only]));
    }
    let mut found: Option<(PartKind, Vec<PathBuf>)> = None;
    for dir in directories {
        let mut parts: Vec<(PathBuf, PartKind)> = Vec::new();
        for below in run_store::walk(dir) {
            let (path, contents) = below?;
            let is_nested = parts.last().is_some_and(|(last, _)| path.starts_with(last));
            let kind = match contents {
                Contents::SuiteRun => PartKind::SuiteRun,
                Contents::Sweep => PartKind::Sweep,
                _ if explore::Store::exists_at(&path) && !is_nested => PartKind::Exploration,
                _ => continue,
            };
            parts.push((path, kind));
        }
        let newest = parts
            .into_iter()
            .max_by(|a, b| a.0.file_name().cmp(&b.0.file_name()));
        let Some((newest, kind)) = newest else {
            return Err("contains no suite run, sweep or exploration").usage_at(dir);
        };
        let (first, all) = found.get_or_insert((kind, Vec::new()));
        if *first != kind {
            return Err("explorations, suites and sweeps cannot be merged with each other")
                .usage_at(&newest);
        }
        if all.contains(&newest) {
            return Err("listed twice").usage_at(&newest);
        }
        crate::run_store::shared_run::learn_below(&newest)?;
        all.push(newest);
    }
    found.ok_or_else(|| Failure::usage("no directory was given"))
}

/// Returns the suite run of which these are subdirectories. If only one part was uploaded, GitHub unpacks it into the download
/// directory itself, so that `parts/*/` names its contents.
fn enclosing_suite_run(directories: &[PathBuf]) -> Option<PathBuf> {
    let parent = directories
        .iter()
        .map(|directory| directory.parent())
        .all_equal_value()
        .ok()??;
    let (path, contents) = run_store::walk(parent).next()?.ok()?;
    (path == parent && matches!(contents, Contents::SuiteRun)).then_some(path)
}

const BUILD_ONCE: &str = "use the same build on all machines";

/// Copies a run directory and returns its new relative path.
///
/// Machines that started in the same second produce the same name, so a name that is taken gets a suffix. Writing into
/// the existing directory would modify files that are hard-linked to another part.
fn copy_run(from: &Path, to: &Path, run: &str) -> Result<String> {
    if run.is_empty() {
        return Ok(String::new());
    }
    let names = std::iter::once(run.to_owned()).chain((2..).map(|n| format!("{run}.{n}")));
    let mut free = names.filter(|name| !to.join(name).exists());
    let name = free.next().unwrap_or_default();
    copy(&from.join(run), &to.join(&name))?;
    Ok(name)
}

/// Copies a directory recursively, using hard links where possible.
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

/// Describes a machine briefly, for example as `2 cores, AMD EPYC`.
fn describe_machine(machine: &[(String, String)]) -> String {
    let fact = |name: &str| machine.iter().find(|(known, _)| known == name);
    let cores = fact("cores").map(|(_, cores)| format!("{cores} cores"));
    let cpu = fact("processor").map(|(_, cpu)| cpu.clone());
    let description = cores.into_iter().chain(cpu).join(", ");
    results::amounts::or_else(description, "an unknown machine")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_with_the_same_name_do_not_overwrite_each_other() {
        let root = tempfile::tempdir().unwrap();
        let in_root = |name: &str| root.path().join(name);
        for part in ["one", "two"] {
            fs::create_dir_all(in_root(part).join("runs/a")).unwrap();
            fs::write(in_root(part).join("runs/a/seed"), part).unwrap();
        }
        let copied =
            ["one", "two"].map(|part| copy_run(&in_root(part), &in_root("all"), "runs/a").unwrap());
        assert_eq!(copied, ["runs/a", "runs/a.2"]);
        let read = |path: PathBuf| fs::read_to_string(path.join("seed")).unwrap();
        assert_eq!(read(in_root("one/runs/a")), "one");
        assert_eq!(read(in_root("all").join(&copied[1])), "two");
    }
}
