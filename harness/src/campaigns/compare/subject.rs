//! From paths to the sides of a comparison.
//!
//! A path is a run folder, or a folder that holds runs somewhere below: that of a suite, of a sweep, or of all
//! runs of one name. A run that was named must be whole; below a folder, runs that did not finish and those that
//! were not made to be compared are left out and counted.

use super::origin::{Origin, Origins, Served};
use crate::exit::{At as _, Failure, Result};
use crate::run::judge::{judge_stretch, read_history};
use crate::run_store::{self, Contents};
use crate::spec::stored::{self, Stored};
use itertools::Itertools;
use results::Folder;
use results::compare::aligned::{self};
use results::compare::circumstances::{BOOTS, MACHINE};
use results::compare::environments::ENVIRONMENT;
use results::compare::{Comparison, Entry, Side};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How what a machine says of the stores on it begins: of what is tested, and not of the machine.
const VERSION: &str = "version of ";

/// Of a run: fields that say nothing of what was measured, or are told apart in another way.
const NO_CIRCUMSTANCE: [&str; 12] = [
    "name",
    "seed",
    "env",
    "inventory",
    "system",
    "settings",
    "nemesis",
    "schedule",
    "check_time",
    "check_memory",
    "min_ops",
    "fail_fast",
];

/// A side, and what was left out, one sentence each.
pub struct Read {
    pub side: Side,
    pub left_out: Vec<String>,
}

/// Reads all runs of the paths. `recoveries`: also their histories, for the overlays.
pub fn side(label: &str, paths: &[PathBuf], recoveries: bool) -> Result<Read> {
    let mut runs = Vec::new();
    let mut left_out = Vec::new();
    let mut origins = Origins::default();
    for path in paths {
        if Folder::open(path).is_ok() {
            runs.extend(entries(path, recoveries, &origins.of(path)?)?);
            continue;
        }
        let mut below = Vec::new();
        for folder in run_store::folders(path) {
            let (folder, contents) = folder?;
            if contents == Contents::Run {
                below.push(folder);
            }
        }
        if below.is_empty() {
            return Err("neither a run folder nor a folder with runs").usage_at(path);
        }
        let mut aside: BTreeMap<&str, usize> = BTreeMap::new();
        for run in below {
            let origin = match is_whole(&run) {
                true => origins.of(&run)?,
                false => Origin::Aside("did not finish"),
            };
            match origin {
                Origin::Aside(why) => *aside.entry(why).or_default() += 1,
                origin => runs.extend(entries(&run, recoveries, &origin)?),
            }
        }
        let told =
            |(why, count): (&str, usize)| format!("{}: {count} runs that {why}", path.display());
        left_out.extend(aside.into_iter().map(told));
    }
    if runs.is_empty() {
        return Err(Failure::usage(format!("{label}: no run that finished")));
    }
    let side = Side {
        label: label.to_owned(),
        runs,
    };
    Ok(Read { side, left_out })
}

/// The comparison of two sides, with what was left out of them.
pub fn compared(base: Read, new: Read, intended: bool) -> Comparison {
    let mut comparison = results::compare::compare(&base.side, &new.side, intended);
    let left_out = base.left_out.into_iter().chain(new.left_out);
    comparison.left_out.extend(left_out);
    comparison
}

fn is_whole(run: &Path) -> bool {
    Folder::open(run).is_ok_and(|folder| folder.results().exists())
}

/// One, or one for each cell that the run served.
fn entries(path: &Path, recoveries: bool, origin: &Origin) -> Result<Vec<Entry>> {
    let Origin::Cells(cells) = origin else {
        return Ok(vec![entry(path, recoveries, origin)?]);
    };
    let whole = entry(path, false, &Origin::Own)?;
    let folder = Folder::open(path).map_err(Failure::usage)?;
    let recorded = recorded(&folder, &whole.results)?;
    let of_cell = |served: &Served| {
        let (part, mut results) = judge_stretch(&served.stretch, &recorded, &whole.results);
        results.run.name = served.cell.scenario.to_string();
        let mut circumstances = whole.circumstances.clone();
        // How long it lasted was drawn with the moments of its faults.
        circumstances.remove("time");
        let kinds = results.faults.iter().map(|fault| &fault.kind);
        circumstances.insert("faults".into(), faults(kinds));
        let mut subject = whole.subject.clone();
        subject.retain(|name, _| !served.varied.contains(name));
        // Fields of the test are among the circumstances already.
        let is_field = |name: &str| {
            let field = name.split('.').next().unwrap_or(name);
            circumstances.contains_key(field)
        };
        let settings = served.cell.settings.iter();
        let settings = settings.filter(|(name, _)| !is_field(name));
        subject.extend(settings.map(|(name, value)| (name.clone(), value.clone())));
        Entry {
            path: whole.path.clone(),
            recoveries: match recoveries {
                true => aligned::recoveries(&part),
                false => Vec::new(),
            },
            circumstances,
            subject,
            results,
        }
    };
    Ok(cells.iter().map(of_cell).collect())
}

fn entry(path: &Path, recoveries: bool, origin: &Origin) -> Result<Entry> {
    let folder = Folder::open(path).map_err(Failure::usage)?;
    if !folder.results().exists() {
        let why = "the run did not finish; judge it with: shakedown analyze";
        return Err(format!("{why} {}", path.display())).usage_at(path);
    }
    let mut results = folder.read_results().map_err(Failure::usage)?;
    let stored = Stored::read(&folder)?;
    let recoveries = match recoveries && !results.faults.is_empty() && folder.history().exists() {
        true => aligned::recoveries(&recorded(&folder, &results)?),
        false => Vec::new(),
    };
    let mut circumstances = circumstances(&stored)?;
    if let Origin::Cell(scenario) = origin {
        // How long such a run lasts is drawn with the moments of its faults.
        circumstances.remove("time");
        results.run.name.clone_from(scenario);
    }
    Ok(Entry {
        path: path.display().to_string(),
        circumstances,
        subject: subject(&stored),
        recoveries,
        results,
    })
}

fn recorded(folder: &Folder, results: &results::Results) -> Result<results::Recorded> {
    let history = read_history(&folder.history())?;
    folder.recorded(results, history).map_err(Failure::usage)
}

fn circumstances(stored: &Stored) -> Result<BTreeMap<String, String>> {
    let run = &stored.run;
    let mut named = BTreeMap::new();
    for (name, value) in &run.machine {
        // The load and the clocks differ from minute to minute.
        let differs = name == "load at start" || name.starts_with("clock of ");
        if !differs && !name.starts_with(VERSION) {
            named.insert(format!("{MACHINE}{name}"), value.clone());
        }
    }
    named.insert(ENVIRONMENT.into(), run.environment.clone());
    if let Some(boots) = stored.host.get(stored::BOOTS) {
        named.insert(BOOTS.into(), boots.clone());
    }
    named.insert("version of shakedown".into(), run.version.clone());
    let spec = serde_json::to_value(&stored.spec)?;
    for (name, value) in spec.as_object().into_iter().flatten() {
        if !NO_CIRCUMSTANCE.contains(&name.as_str()) {
            named.insert(name.clone(), plain(value));
        }
    }
    // What its faults were drawn from, since a short run may not have had all of it; but not what it could not have.
    let mut kinds: Vec<String> = match stored.spec.schedule.as_slice() {
        [] => stored.spec.nemesis.clone(),
        faults => faults.iter().map(|fault| fault.kind.to_string()).collect(),
    };
    kinds.retain(|kind| {
        let missing = format!("Fault {kind}: ");
        !run.not_exercised
            .iter()
            .any(|said| said.starts_with(&missing))
    });
    named.insert("faults".into(), faults(kinds.iter()));
    Ok(named)
}

fn subject(stored: &Stored) -> BTreeMap<String, String> {
    let mut named = stored.spec.system_settings();
    named.insert("system".into(), stored.spec.system.clone());
    let machine = stored.run.machine.iter();
    named.extend(
        machine
            .filter(|(name, _)| name.starts_with(VERSION))
            .cloned(),
    );
    if let Some(program) = &stored.run.program {
        // A file and a part of `shakedown` that were built of the same sources are the same store.
        let sources = stored.host.get(stored::SOURCES);
        let sources = sources.and_then(|sources| sources.get(..program.short().len()));
        let hash = sources.unwrap_or(program.short());
        named.insert("program".into(), format!("sha256 {hash}"));
    }
    named
}

fn plain(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Array(items) => items.iter().map(plain).join("+"),
        other => other.to_string(),
    }
}

fn faults<'a>(kinds: impl Iterator<Item = &'a String>) -> String {
    results::amounts::or_else(kinds.sorted().dedup().join("+"), "none")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn a_folder_without_runs_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let failure = side("base", &[folder.path().to_owned()], false)
            .err()
            .unwrap();
        assert_eq!(failure.code(), crate::exit::USAGE);
        assert!(
            failure.to_string().contains("neither a run folder"),
            "{failure}"
        );
    }

    #[test]
    fn a_run_that_did_not_finish_says_how_to_judge_it() {
        let root = tempfile::tempdir().unwrap();
        let folder = Folder::create(root.path(), "cut", 1).unwrap();
        folder.write_spec("spec: {}\n").unwrap();
        let named = side("base", &[folder.path().to_owned()], false)
            .err()
            .unwrap();
        assert!(named.to_string().contains("shakedown analyze"), "{named}");
        let below = side("base", &[root.path().to_owned()], false)
            .err()
            .unwrap();
        assert_eq!(below.to_string(), "base: no run that finished");
    }

    #[test]
    fn the_version_of_a_store_is_compared_and_not_where_it_ran() {
        let text = "{spec: {system: etcd}, argv: [], host: {}, method: {}, run: {name: t, seed: 1, machine: [[cores, '2'], \
                    [version of etcd, '3.4']]}}";
        let stored = Stored::parse(text, "spec.yaml").unwrap();
        assert_eq!(subject(&stored)["version of etcd"], "3.4");
        let machine = circumstances(&stored).unwrap();
        let machine: Vec<_> = machine
            .keys()
            .filter(|name| name.starts_with(MACHINE))
            .collect();
        assert_eq!(machine, ["host: cores", ENVIRONMENT]);
    }

    #[test]
    fn a_fault_that_was_asked_for_and_could_not_be_had_is_no_circumstance() {
        let text = "{spec: {}, argv: [], host: {}, method: {}, run: {name: t, seed: 1, not_exercised: ['Fault lag: no log.']}}";
        let stored = Stored::parse(text, "spec.yaml").unwrap();
        assert_eq!(
            circumstances(&stored).unwrap()["faults"],
            "kill+partition+pause"
        );
    }

    #[test]
    fn fields_that_are_no_circumstance_are_fields() {
        let full = Spec {
            seed: Some(1),
            inventory: Some("hosts.yaml".into()),
            fail_fast: true,
            schedule: Vec::new(),
            ..Spec::default()
        };
        let fields = serde_json::to_value(full).unwrap();
        for name in NO_CIRCUMSTANCE {
            // An empty schedule is not written.
            assert!(name == "schedule" || fields.get(name).is_some(), "{name}");
        }
    }
}
