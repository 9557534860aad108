//! Merges the explorations of one store that ran on several machines.

use super::{BUILD_ONCE, copy_run};
use crate::campaigns::{new_dir, same_program};
use crate::exit::{At as _, Failure, Result};
use crate::spec;
use itertools::Itertools;
use results::explore::{Entry, Exploration, SiteCoverage, Store};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Creates one exploration below `runs` with the rounds and findings of all parts.
pub(crate) fn exploration(directories: &[PathBuf], runs: &Path) -> Result<Store> {
    let parts = Vec::from_iter(directories.iter().map(|path| Store::at(path)));
    let headers = parts.iter().map(Store::header).try_collect();
    let headers: Vec<Exploration> = headers.map_err(Failure::usage)?;
    let lines = parts.iter().map(Store::lines).try_collect();
    let lines: Vec<Vec<Entry>> = lines.map_err(Failure::usage)?;
    let mut all = joined(&headers, directories)?;
    spec::check_name(&all.name).usage_at(&directories[0])?;
    let path;
    (path, all.resume) = new_dir(runs, "explore", &all.name, all.seed, None);
    let spec = spec::settings(&Store::spec(&directories[0]))?;
    // It counts as finished only when all runs have been copied.
    let finished = std::mem::take(&mut all.finished);
    let store = Store::create(&path, &spec, &all)?;
    for (directory, entries) in directories.iter().zip(lines) {
        let mut retained = BTreeMap::new();
        for mut entry in entries {
            relocate(&mut entry, |run| {
                // `gc` may have removed it.
                if !retained.contains_key(run) && directory.join(run).exists() {
                    retained.insert(run.to_owned(), copy_run(directory, &path, run)?);
                }
                Ok(retained.get(run).map_or(run, String::as_str).to_owned())
            })?;
            store.append(&entry)?;
        }
    }
    all.finished = finished;
    store.write_header(&all)?;
    Ok(store)
}

/// Replaces the directory of every run that an entry refers to.
fn relocate(entry: &mut Entry, mut moved: impl FnMut(&str) -> Result<String>) -> Result<()> {
    match entry {
        Entry::Round(round) => round.run = moved(&round.run)?,
        Entry::Finding(finding) => {
            (finding.round, finding.run) = (moved(&finding.round)?, moved(&finding.run)?);
            if let Some((run, file)) = finding.spec.rsplit_once('/') {
                finding.spec = format!("{}/{file}", moved(run)?);
            }
            for attempt in &mut finding.attempts {
                attempt.run = moved(&attempt.run)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// Returns the merged header, or an error if the parts do not belong together.
fn joined(headers: &[Exploration], directories: &[PathBuf]) -> Result<Exploration> {
    let mut all = headers[0].clone();
    for (position, (header, directory)) in headers.iter().zip(directories).enumerate().skip(1) {
        same_program(directory, &all.program, &header.program, BUILD_ONCE)?;
        if !header.has_subject_of(&all) {
            let why = format!(
                "its system, nodes, file system, excluded faults or settings differ from those of {}",
                directories[0].display()
            );
            return Err(why).usage_at(directory);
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
        all.time_s += header.time_s;
        all.finished &= header.finished;
        merge_coverage(&mut all.earlier, &header.earlier);
    }
    all.part = None;
    Ok(all)
}

/// Merges coverage. Parts may share earlier explorations, so this takes the larger of two tallies to avoid double
/// counting.
fn merge_coverage(all: &mut Vec<SiteCoverage>, others: &[SiteCoverage]) {
    for other in others {
        let Some(known) = all.iter_mut().find(|known| known.site == other.site) else {
            all.push(other.clone());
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
