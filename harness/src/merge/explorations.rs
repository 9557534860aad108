//! Merges the explorations of one store that ran on several machines.

use super::{BUILD_ONCE, copy_run};
use crate::exit::{At as _, Failure, Result};
use crate::explore::{known, library};
use crate::series::part::{self, Part};
use crate::series::{descriptions, new_dir, same_program};
use crate::spec;
use itertools::Itertools;
use results::explore::{Entry, Exploration, SiteCoverage, Store};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Creates one exploration below `runs` with the rounds and findings of all parts.
pub(crate) fn exploration(directories: &[PathBuf], runs: &Path) -> Result<Store> {
    let mut merged = merge_headers(directories)?;
    let descriptions = descriptions::merge(directories)?;
    let directory = new_dir(runs, "explore", &merged.name, merged.seed, None)?;
    descriptions.write(&directory.path)?;
    merged.resume = directory.resume;
    combine(merged, directories, directory.path)
}

/// Creates one exploration at `path` from those of a test in the parts of a suite run. A part may have several, each of which
/// continues the one before it.
pub(super) fn of_suite(parts: &[Vec<PathBuf>], path: PathBuf) -> Result<Store> {
    let mut merged = merge_headers(&Vec::from_iter(parts.iter().map(|part| part[0].clone())))?;
    for later in parts.iter().flat_map(|part| &part[1..]) {
        let header = Store::at(later).header().map_err(Failure::usage)?;
        merged.time_s += header.time_s;
        merged.finished &= header.finished;
    }
    combine(merged, &parts.concat(), path)
}

fn combine(mut merged: Exploration, directories: &[PathBuf], path: PathBuf) -> Result<Store> {
    let lines = directories
        .iter()
        .map(|path| Store::at(path).lines())
        .try_collect();
    let lines: Vec<Vec<Entry>> = lines.map_err(Failure::usage)?;
    let spec = spec::settings(&Store::spec(&directories[0]))?;
    // Mark the merged exploration as finished only after all runs have been copied.
    let finished = std::mem::take(&mut merged.finished);
    let store = Store::create(&path, &spec, &merged)?;
    for (scenario, text) in library::stored(&directories[0], &merged)? {
        library::store(&path, scenario.name(), &text)?;
    }
    let reproducers = directories[0].join(known::file::STORED);
    if reproducers.is_dir() {
        super::copy(&reproducers, &path.join(known::file::STORED))?;
    }
    for (directory, entries) in directories.iter().zip(lines) {
        let mut copied = BTreeMap::new();
        for mut entry in entries {
            relocate(&mut entry, |run| {
                // `shakedown gc` may have removed the run directory.
                if !copied.contains_key(run) && directory.join(run).exists() {
                    copied.insert(run.to_owned(), copy_run(directory, &path, run)?);
                }
                Ok(copied.get(run).map_or(run, String::as_str).to_owned())
            })?;
            store.append(&entry)?;
        }
    }
    merged.finished = finished;
    store.write_header(&merged)?;
    Ok(store)
}

/// Replaces the directory of every run that an entry refers to.
fn relocate(entry: &mut Entry, mut new_path: impl FnMut(&str) -> Result<String>) -> Result<()> {
    match entry {
        Entry::Round(round) => {
            round.run = new_path(&round.run)?;
            round.repeats = round.repeats.as_deref().map(&mut new_path).transpose()?;
        }
        Entry::Finding(finding) => {
            (finding.round, finding.run) = (new_path(&finding.round)?, new_path(&finding.run)?);
            if let Some((run, file)) = finding.spec.rsplit_once('/') {
                finding.spec = format!("{}/{file}", new_path(run)?);
            }
            for attempt in &mut finding.attempts {
                attempt.run = new_path(&attempt.run)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Returns the merged header, or an error if the parts do not belong together.
fn merge_headers(directories: &[PathBuf]) -> Result<Exploration> {
    let headers = directories
        .iter()
        .map(|path| Store::at(path).header())
        .try_collect();
    let headers: Vec<Exploration> = headers.map_err(Failure::usage)?;
    let mut merged = headers[0].clone();
    spec::check_name(&merged.name).usage_at(&directories[0])?;
    for (position, (header, directory)) in headers.iter().zip(directories).enumerate().skip(1) {
        same_program(directory, &merged.program, &header.program, BUILD_ONCE)?;
        if !header.has_subject_of(&merged) {
            let why = format!(
                "its system, nodes, file system, excluded faults or settings differ from those of {}",
                directories[0].display()
            );
            return Err(why).usage_at(directory);
        }
        if header.known != merged.known {
            return Err(format!(
                "its known findings differ from those of {}",
                directories[0].display()
            ))
            .usage_at(directory);
        }
        let is_same = |other: &Exploration| {
            other.part == header.part && (other.part.is_some() || other.started == header.started)
        };
        if let Some(other) = headers[..position].iter().position(is_same) {
            let why = format!(
                "it is the same part as {}; give each machine its own --part",
                directories[other].display()
            );
            return Err(why).usage_at(directory);
        }
        merged.time_s += header.time_s;
        merged.finished &= header.finished;
        merge_coverage(&mut merged.earlier, &header.earlier);
        merged
            .earlier_functions
            .extend(header.earlier_functions.iter().cloned());
    }
    let parts = headers.iter().filter_map(|header| header.part.as_ref());
    let parts: Vec<Part> =
        (parts.map(|part| part.parse()).try_collect()).map_err(Failure::usage)?;
    let missing = part::missing(&parts).map_err(Failure::usage)?;
    // An input may itself be the result of a merge.
    let inherited = headers
        .iter()
        .flat_map(|header| header.missing_parts.clone());
    let missing = missing.iter().map(Part::to_string).chain(inherited);
    merged.missing_parts = missing.unique().collect();
    merged.part = None;
    Ok(merged)
}

/// Merges coverage. Parts may share earlier explorations, so this takes the larger of two tallies to avoid double
/// counting.
fn merge_coverage(merged: &mut Vec<SiteCoverage>, others: &[SiteCoverage]) {
    for other in others {
        let Some(known) = merged.iter_mut().find(|known| known.site == other.site) else {
            merged.push(other.clone());
            continue;
        };
        for (action, tally) in &other.actions {
            let larger = known.actions.entry(action.clone()).or_default();
            if tally.tried > larger.tried {
                *larger = *tally;
            }
        }
    }
}
