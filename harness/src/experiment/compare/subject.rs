//! Loads the two sides of a comparison from paths.
//!
//! A path is either a run directory or a directory with runs below it, such as that of a suite, a sweep or a test name.
//! A run that is named directly must have finished. Within a directory, unfinished runs and runs that are unsuitable
//! for comparison are omitted and counted.

use super::origin::{CellInterval, Origin, Origins};
use crate::exit::{At as _, Failure, Result};
use crate::run::checks::evaluation::{fixed_rate, measure_interval, read_history};
use crate::run_store::{self, Contents};
use crate::spec::stored::{self, SavedSpec};
use itertools::Itertools;
use results::RunDir;
use results::compare::aligned::{self};
use results::compare::circumstances::{BOOTS, MACHINE};
use results::compare::environments::ENVIRONMENT;
use results::compare::{Comparison, Entry, Side};
use results::migrate::{Definitions, comparable_series};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Prefix of the machine facts that hold a store's version. They describe the system under test, not the machine.
const VERSION_PREFIX: &str = "version of ";

/// Spec fields that need not match, because they do not affect the metrics or are compared separately.
const IGNORED_FIELDS: [&str; 13] = [
    "explicit",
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

/// One side of a comparison, and a sentence for each kind of run that was omitted.
pub struct LoadedSide {
    pub side: Side,
    pub left_out: Vec<String>,
}

/// Loads all runs under `paths`. With `recoveries`, also reads their histories for the overlay plots.
pub fn side(label: &str, paths: &[PathBuf], recoveries: bool) -> Result<LoadedSide> {
    let mut runs = Vec::new();
    let mut left_out = Vec::new();
    let mut origins = Origins::default();
    for path in paths {
        if RunDir::open(path).is_ok() {
            runs.extend(entries(path, recoveries, &origins.origin_of(path)?)?);
            continue;
        }
        let mut nested_runs = Vec::new();
        for directory in run_store::walk(path) {
            let (directory, contents) = directory?;
            if contents == Contents::Run {
                nested_runs.push(directory);
            }
        }
        if nested_runs.is_empty() {
            return Err("neither a run directory nor a directory that contains runs")
                .usage_at(path);
        }
        let mut excluded: BTreeMap<&str, usize> = BTreeMap::new();
        for run in nested_runs {
            let origin = if is_finished(&run) {
                origins.origin_of(&run)?
            } else {
                Origin::Aside("did not finish")
            };
            match origin {
                Origin::Aside(why) => *excluded.entry(why).or_default() += 1,
                origin => runs.extend(entries(&run, recoveries, &origin)?),
            }
        }
        let describe = |(why, count): (&str, usize)| {
            format!(
                "{}: {} that {why}",
                path.display(),
                results::amounts::pluralize(count, "run")
            )
        };
        left_out.extend(excluded.into_iter().map(describe));
    }
    if runs.is_empty() {
        return Err(Failure::usage(format!("{label}: no finished run")));
    }
    let side = Side {
        label: label.to_owned(),
        runs,
    };
    Ok(LoadedSide { side, left_out })
}

/// Compares two sides and lists the runs that were omitted from either.
pub fn compared(base: LoadedSide, new: LoadedSide, intended: bool) -> Comparison {
    let mut comparison =
        results::compare::compare(&base.side, &new.side, intended, results::compare::ALPHA);
    let left_out = base.left_out.into_iter().chain(new.left_out);
    comparison.left_out.extend(left_out);
    comparison
}

fn is_finished(run: &Path) -> bool {
    RunDir::open(run).is_ok_and(|directory| directory.results().exists())
}

/// Returns one entry for the run, or one for each cell if it measured several.
fn entries(path: &Path, recoveries: bool, origin: &Origin) -> Result<Vec<Entry>> {
    let Origin::Cells(cells) = origin else {
        return Ok(vec![entry(path, recoveries, origin)?]);
    };
    let whole = entry(path, false, &Origin::Own)?;
    let directory = RunDir::open(path).map_err(Failure::usage)?;
    let recorded = recorded(&directory, &whole.results)?;
    let cell_entry = |measured: &CellInterval| {
        let (part, mut results) = measure_interval(&measured.interval, &recorded, &whole.results);
        results.run.name = measured.cell.fault.to_string();
        let mut circumstances = whole.circumstances.clone();
        // The duration is random, because it depends on the times of the faults.
        circumstances.remove("time");
        let kinds = Vec::from_iter(results.faults.iter().map(|fault| fault.kind.to_string()));
        circumstances.insert("faults".into(), faults(kinds.iter()));
        let mut subject = whole.subject.clone();
        subject.retain(|name, _| !measured.varied.contains(name));
        // Spec fields are already among the circumstances.
        let is_field = |name: &str| {
            let field = name.split('.').next().unwrap_or(name);
            circumstances.contains_key(field)
        };
        let settings = measured.cell.settings.iter();
        let settings = settings.filter(|(name, _)| !is_field(name));
        subject.extend(settings.map(|(name, value)| (name.clone(), value.clone())));
        Entry {
            path: whole.path.clone(),
            recoveries: if recoveries {
                aligned::recoveries(&part)
            } else {
                Vec::new()
            },
            circumstances,
            subject,
            results,
        }
    };
    Ok(cells.iter().map(cell_entry).collect())
}

fn entry(path: &Path, recoveries: bool, origin: &Origin) -> Result<Entry> {
    let directory = RunDir::open(path).map_err(Failure::usage)?;
    if !directory.results().exists() {
        let why = "the run did not finish; check it with: shakedown analyze";
        return Err(format!("{why} {}", path.display())).usage_at(path);
    }
    let mut results = directory.read_results().map_err(Failure::usage)?;
    if Definitions::from_results(&results) < Definitions::CURRENT && directory.history().exists() {
        // A baseline from an earlier release stays usable, with its verdict and the corrected metrics.
        let measured = results::measure(&recorded(&directory, &results)?);
        results = results::Results {
            latency: measured.latency,
            availability: measured.availability,
            rto: measured.rto,
            faults: measured.faults,
            ..results
        };
    }
    // A comparison shows the settings, among which an earlier release has stored secrets.
    let stored = crate::run_store::shared_run::SharedRun::open(&directory)?.stored;
    let recoveries = if recoveries && !results.faults.is_empty() && directory.history().exists() {
        aligned::recoveries(&recorded(&directory, &results)?)
    } else {
        Vec::new()
    };
    let mut circumstances = circumstances(&stored)?;
    if let Origin::Cell(scenario) = origin {
        // The duration of such a run is random, because it depends on the times of the faults.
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

fn recorded(directory: &RunDir, results: &results::Results) -> Result<results::Recorded> {
    let history = read_history(&directory.history())?;
    let mut recorded = directory
        .recorded(results, history)
        .map_err(Failure::usage)?;
    recorded.rate = fixed_rate(directory, &SavedSpec::read(directory)?.spec);
    Ok(recorded)
}

fn circumstances(stored: &SavedSpec) -> Result<BTreeMap<String, String>> {
    let run = &stored.run;
    let mut facts = BTreeMap::new();
    for (name, value) in &run.machine {
        // The load average and the clock offsets change from minute to minute.
        let is_volatile = name == "load at start" || name.starts_with("clock of ");
        if !is_volatile && !name.starts_with(VERSION_PREFIX) {
            facts.insert(format!("{MACHINE}{name}"), value.clone());
        }
    }
    facts.insert(ENVIRONMENT.into(), run.environment.clone());
    if let Some(boots) = stored.host.get(stored::BOOTS) {
        facts.insert(BOOTS.into(), boots.clone());
    }
    facts.insert(
        "version of shakedown".into(),
        comparable_series(&run.version).into(),
    );
    let spec = serde_json::to_value(&stored.spec)?;
    for (name, value) in spec.as_object().into_iter().flatten() {
        if !IGNORED_FIELDS.contains(&name.as_str()) {
            facts.insert(name.clone(), format_value(value));
        }
    }
    // Use the configured fault kinds, because a short run may not have injected all of them. Exclude unsupported kinds.
    let mut kinds: Vec<String> = match stored.spec.schedule.as_slice() {
        [] => stored.spec.nemesis.clone(),
        faults => faults.iter().map(|fault| fault.kind.to_string()).collect(),
    };
    kinds.retain(|kind| !run.unavailable_faults.contains(kind));
    let may_lose_power =
        |kind: &String| kind.starts_with("power-loss") || kind == crate::spec::scenario::STORED;
    if !kinds.iter().any(may_lose_power) {
        facts.remove("filesystem");
    }
    facts.insert("faults".into(), faults(kinds.iter()));
    Ok(facts)
}

fn subject(stored: &SavedSpec) -> BTreeMap<String, String> {
    let mut facts = stored.spec.system_settings();
    facts.insert("system".into(), stored.spec.system.clone());
    let machine = stored.run.machine.iter();
    facts.extend(
        machine
            .filter(|(name, _)| name.starts_with(VERSION_PREFIX))
            .cloned(),
    );
    if let Some(program) = &stored.run.program {
        // A separate executable and the built-in server are the same store if they were built from the same sources.
        let sources = stored.host.get(stored::SOURCES);
        let sources = sources.and_then(|sources| sources.get(..program.short().len()));
        let hash = sources.unwrap_or(program.short());
        facts.insert("program".into(), format!("sha256 {hash}"));
    }
    facts
}

fn format_value(value: &serde_json::Value) -> String {
    match value {
        serde_json::Value::String(text) => text.clone(),
        serde_json::Value::Array(items) => items.iter().map(format_value).join("+"),
        other => other.to_string(),
    }
}

fn faults<'a>(kinds: impl Iterator<Item = &'a String>) -> String {
    results::amounts::or_else(kinds.sorted().dedup().join("+"), "none")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::TestSpec;

    #[test]
    fn a_directory_without_runs_is_a_usage_error() {
        let directory = tempfile::tempdir().unwrap();
        let failure = side("base", &[directory.path().to_owned()], false)
            .err()
            .unwrap();
        assert_eq!(failure.code(), crate::exit::USAGE);
        assert!(
            failure.to_string().contains("neither a run directory"),
            "{failure}"
        );
    }

    #[test]
    fn the_error_for_an_unfinished_run_suggests_analyze() {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "cut", 1).unwrap();
        directory.write_spec("spec: {}\n").unwrap();
        let run_error = side("base", &[directory.path().to_owned()], false)
            .err()
            .unwrap();
        assert!(
            run_error.to_string().contains("shakedown analyze"),
            "{run_error}"
        );
        let root_error = side("base", &[root.path().to_owned()], false)
            .err()
            .unwrap();
        assert_eq!(root_error.to_string(), "base: no finished run");
    }

    #[test]
    fn the_store_version_is_part_of_the_subject_not_of_the_machine() {
        let text = "{spec: {system: etcd}, argv: [], host: {}, method: {}, run: {name: t, seed: 1, machine: [[cores, '2'], \
                    [version of etcd, '3.4']]}}";
        let stored = SavedSpec::parse(text, "spec.yaml").unwrap();
        assert_eq!(subject(&stored)["version of etcd"], "3.4");
        let machine = circumstances(&stored).unwrap();
        let machine: Vec<_> = machine
            .keys()
            .filter(|name| name.starts_with(MACHINE))
            .collect();
        assert_eq!(machine, ["host: cores", ENVIRONMENT]);
    }

    #[test]
    fn an_unsupported_fault_is_not_among_the_circumstances() {
        let text = "{spec: {}, argv: [], host: {}, method: {}, run: {name: t, seed: 1, unavailable_faults: [lag]}}";
        let stored = SavedSpec::parse(text, "spec.yaml").unwrap();
        assert_eq!(
            circumstances(&stored).unwrap()["faults"],
            "kill+partition+pause"
        );
    }

    #[test]
    fn all_ignored_fields_exist_in_the_spec() {
        let full = TestSpec {
            seed: Some(1),
            inventory: Some("hosts.yaml".into()),
            fail_fast: true,
            schedule: Vec::new(),
            explicit: [crate::spec::Adaptable::Prefill].into(),
            ..TestSpec::default()
        };
        let fields = serde_json::to_value(full).unwrap();
        for name in IGNORED_FIELDS {
            // An empty schedule is not serialized.
            assert!(name == "schedule" || fields.get(name).is_some(), "{name}");
        }
    }
}
