//! Selects the scenarios of an exploration. The user's own are copied into its directory, so that it can be resumed.

use crate::exit::{At as _, Failure, Result};
use crate::spec::{self, scenario};
use nemesis::scenario::Scenario;
use results::explore::{Exploration, Store};
use std::path::{Path, PathBuf};

const DIRECTORY: &str = "scenarios";

/// Reads the user's scenarios, and returns each with its text. One that has the name of a built-in scenario replaces it.
pub(crate) fn read_own(files: &[PathBuf]) -> Result<Vec<(Scenario, String)>> {
    let mut own: Vec<(Scenario, String)> = Vec::new();
    for file in files {
        let read = scenario::read(file)?;
        if own.iter().any(|(other, _)| other.name() == read.name()) {
            return Err("another scenario has the same file name. Rename one of them")
                .usage_at(file);
        }
        own.push((read, spec::settings(file)?));
    }
    Ok(own)
}

/// Rejects names that belong to no scenario. `field` is the flag or field that lists them.
pub(crate) fn check_names(field: &str, names: &[String], own: &[(Scenario, String)]) -> Result<()> {
    let own = own.iter().map(|(scenario, _)| scenario.name());
    let mut known = Vec::from_iter(own);
    for scenario in Scenario::built_in() {
        known.push(scenario.name());
    }
    match names.iter().find(|name| !known.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => Err(Failure::usage(format!(
            "{field}: there is no scenario `{name}`{}. `shakedown list` shows the built-in ones",
            text::similar::hint(name, known)
        ))),
    }
}

fn path(directory: &Path, name: &str) -> PathBuf {
    directory.join(DIRECTORY).join(format!("{name}.yaml"))
}

/// Copies one of the user's scenarios into the directory of an exploration.
pub(crate) fn store(directory: &Path, name: &str, text: &str) -> Result<()> {
    let file = path(directory, name);
    std::fs::create_dir_all(directory.join(DIRECTORY)).harness_at(&file)?;
    std::fs::write(&file, text).harness_at(&file)
}

/// Reads the user's scenarios from the directory of an exploration.
pub(crate) fn stored(directory: &Path, header: &Exploration) -> Result<Vec<(Scenario, String)>> {
    let names = &header.own_scenarios;
    names.iter().try_for_each(|name| spec::check_name(name))?;
    read_own(&Vec::from_iter(
        names.iter().map(|name| path(directory, name)),
    ))
}

/// Returns the scenarios that an exploration runs, the user's own first.
pub(super) fn selected(store: &Store, header: &Exploration) -> Result<Vec<Scenario>> {
    let lists =
        |names: &[String], scenario: &Scenario| names.iter().any(|name| name == scenario.name());
    let own = stored(store.path(), header)?
        .into_iter()
        .map(|(scenario, _)| scenario);
    let built_in = Scenario::built_in().filter(|scenario| !lists(&header.own_scenarios, scenario));
    let is_selected = |scenario: &Scenario| {
        (header.only.is_empty() || lists(&header.only, scenario))
            && !lists(&header.without, scenario)
    };
    Ok(own.chain(built_in.cloned()).filter(is_selected).collect())
}
