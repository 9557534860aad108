//! Turns the arguments of a comparison into one spec for each side, with the same load in all.

use crate::exit::{At as _, Failure, Result};
use crate::run::load::workload;
use crate::run::prepare::{self, ValidatedTest};
use crate::run::profile::Profile;
use crate::spec::{Adaptable, Background, Setting, Size, Span, TestSpec};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A report with more columns could not be read, and its rounds would take hours.
const MAX_SIDES: usize = 16;
/// The checked load. It is light, so that it does not slow down a recovery.
const NODES: usize = 3;
const CLIENTS: usize = 9;
const RATE: u64 = 200;
const MIN_OPERATIONS: u64 = 50;
const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// A side as the user has written it: `STORE[:KEY=VALUE,...]`.
#[derive(Debug, Default, PartialEq)]
struct Argument {
    system: String,
    name: Option<String>,
    program: Option<PathBuf>,
    settings: BTreeMap<String, String>,
}

/// What the flags set for all sides.
pub(crate) struct Common<'a> {
    pub settings: &'a [String],
    pub profile: Profile,
    pub env: Option<&'a str>,
    pub inventory: Option<&'a Path>,
    pub nodes: Option<usize>,
    pub state: Size,
    /// The rate at which latency and CPU are compared, and the size of the values of all loads for speed.
    pub write_rate: u64,
    pub value_size: Size,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SideSpec {
    pub name: String,
    /// The spec of its runs, without faults. Its `background` only describes the loads for speed.
    pub spec: TestSpec,
    pub binary: Option<PathBuf>,
    /// Why it cannot run on this machine, such as a program that is not installed.
    pub error: Option<String>,
}

impl SideSpec {
    /// Returns a new instance of its system.
    pub fn validate(&self) -> Result<ValidatedTest> {
        prepare::validate(self.spec.clone(), self.binary.clone())
    }
}

impl Argument {
    fn parse(text: &str) -> std::result::Result<Self, String> {
        let (system, options) = match text.split_once(':') {
            Some(parts) if !Path::new(text).is_file() => parts,
            _ => (text, ""),
        };
        let mut argument = Self {
            system: system.to_owned(),
            ..Self::default()
        };
        for option in split_options(options) {
            let assignment = option
                .split_once('=')
                .map(|(key, value)| (key.trim(), value.trim()));
            match assignment.filter(|(key, value)| !key.is_empty() && !value.is_empty()) {
                Some(("name", name)) => argument.name = Some(name.to_owned()),
                Some(("program" | "binary", path)) => {
                    argument.program = Some(text::shell::expand_home(path).into())
                }
                Some((key, value)) => drop(
                    argument
                        .settings
                        .insert(key.to_owned(), text::shell::expand_home(value)),
                ),
                None => {
                    return Err(format!(
                        "expected KEY=VALUE, not {option:?}. Write a comma in a value as \\,"
                    ));
                }
            }
        }
        Ok(argument)
    }

    /// Returns its name, or else its store with what the user has changed.
    fn name(&self, store: &str) -> String {
        let settings = self
            .settings
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        let changes = self
            .program
            .iter()
            .map(|path| path.display().to_string())
            .chain(settings);
        self.name
            .clone()
            .unwrap_or_else(|| std::iter::once(store.to_owned()).chain(changes).join(" "))
    }
}

/// Splits at each comma that does not follow a backslash.
fn split_options(text: &str) -> Vec<String> {
    let mut options: Vec<String> = Vec::new();
    for part in text.split(',') {
        match options.last_mut() {
            Some(last) if last.ends_with('\\') => {
                last.replace_range(last.len() - 1.., &format!(",{part}"))
            }
            _ => options.push(part.to_owned()),
        }
    }
    options.retain(|option| !option.trim().is_empty());
    options
}

/// Returns the sides. A mistake in an argument is an error, but a side whose programs are missing only has its `error` set.
pub(crate) fn resolve(arguments: &[String], common: &Common<'_>) -> Result<Vec<SideSpec>> {
    if arguments.len() > MAX_SIDES {
        return Err(Failure::usage(format!(
            "{} sides were given, but a comparison can have at most {MAX_SIDES}",
            arguments.len()
        )));
    }
    let mut shared = TestSpec::default();
    shared.set_all(common.settings)?;
    let mut sides: Vec<SideSpec> = arguments
        .iter()
        .map(|text| side(text, common, &shared.settings).map_err(|failure| failure.context(text)))
        .try_collect()?;
    if let Some(key) = shared.settings.keys().find(|key| {
        sides
            .iter()
            .all(|side| !side.spec.settings.contains_key(*key))
    }) {
        return Err(Failure::usage(format!(
            "--set {key}: no side has this setting; see `shakedown list`"
        )));
    }
    if let Some(errors) =
        Option::<Vec<_>>::from_iter(sides.iter().map(|side| side.error.as_deref()))
    {
        return Err(Failure::usage(errors.join("\n")));
    }
    let given = Vec::from_iter(sides.iter().map(|side| side.name.clone()));
    let mut taken = given.clone();
    for (position, side) in sides.iter_mut().enumerate() {
        if given[..position].contains(&side.name) {
            let mut numbered = (2..).map(|number| format!("{} ({number})", given[position]));
            side.name = numbered
                .find(|name| !taken.contains(name))
                .unwrap_or_default();
            taken.push(side.name.clone());
        }
        // This names the directory of its runs.
        let store = side.spec.name.clone();
        side.spec.name = format!("{}-{store}", position + 1);
    }
    align(&mut sides)?;
    Ok(sides)
}

fn side(text: &str, common: &Common<'_>, shared: &BTreeMap<String, Setting>) -> Result<SideSpec> {
    let mut argument = Argument::parse(text).map_err(Failure::usage)?;
    let mut system = argument.system.clone();
    if let Some(file) = systems::registry::file(&argument.system) {
        if !file.exists() {
            return Err(Failure::usage(
                "there is no such description, and no such directory of runs",
            ));
        }
        // The comparison may be resumed from another directory.
        system = std::path::absolute(file)
            .usage_at(file)?
            .display()
            .to_string();
    }
    let description = systems::registry::described(&system).map_err(Failure::usage)?;
    let (store, known) = match description {
        Some(description) => (description.system.as_str(), description.docs()),
        None => systems::by_name(&system, Default::default())
            .map(|system| (system.name(), system.settings()))
            .map_err(Failure::usage)?,
    };
    let base = TestSpec {
        nodes: NODES,
        clients: CLIENTS,
        rate: RATE,
        ..TestSpec::default()
    }
    .with_defaults_of(Some(&system))?;
    let mut spec = TestSpec {
        name: store.to_owned(),
        system,
        env: common.env.map_or(base.env.clone(), str::to_owned),
        inventory: common.inventory.map(std::path::absolute).transpose()?,
        nodes: common.nodes.unwrap_or(base.nodes),
        prefill: common.state,
        bulk_writes: true,
        background: Some(Background {
            rate: common.write_rate,
            value: common.value_size,
            ..Background::default()
        }),
        nemesis: Vec::new(),
        schedule: Vec::new(),
        quiet_period: Span(QUIET_PERIOD),
        min_ops: MIN_OPERATIONS.min(base.min_ops),
        ..base
    };
    spec.settings.extend(
        shared
            .clone()
            .into_iter()
            .filter(|(key, _)| known.iter().any(|setting| setting.key == key)),
    );
    spec.settings.extend(
        argument
            .settings
            .iter()
            .map(|(key, value)| (key.clone(), Setting(value.clone()))),
    );
    spec.conceal_secrets();
    // They are part of its name.
    for (key, value) in &mut argument.settings {
        value.clone_from(&spec.settings[key].0);
    }
    spec.validate()?;
    prepare::requested_environment_kind(&spec)?;
    if let Some(description) = description {
        description
            .resolve_settings(&spec.system_settings())
            .map_err(Failure::usage)?;
    }
    let mut program = argument.program.clone();
    if program.is_none() && description.is_none() {
        program = std::env::var_os("STRATA_BIN").map(PathBuf::from);
    }
    let binary = program
        .map(|path| {
            if path.is_file() {
                std::path::absolute(path)
            } else {
                Ok(path)
            }
        })
        .transpose()?;
    let mut side = SideSpec {
        name: argument.name(store),
        spec,
        binary,
        error: None,
    };
    match common
        .profile
        .apply_to(&mut side.spec, side.binary.clone())
        .and_then(|()| side.validate())
    {
        Ok(checked) if checked.system.servers().is_none() => {
            return Err(Failure::usage("it has no servers to compare"));
        }
        Ok(checked) => side.spec = checked.spec,
        Err(failure) if description.is_some() => side.error = Some(failure.to_string()),
        Err(failure) => return Err(failure),
    }
    Ok(side)
}

/// Gives all sides the load and the probes that the slowest can bear, and the workloads that all support.
fn align(sides: &mut [SideSpec]) -> Result<()> {
    let mut sides = Vec::from_iter(sides.iter_mut().filter(|side| side.error.is_none()));
    let systems: Vec<_> = sides
        .iter()
        .map(|side| side.validate().map(|checked| checked.system))
        .try_collect()?;
    let is_common = |name: &String| {
        systems.iter().all(|system| {
            workload::check_served(std::slice::from_ref(name), system.as_ref()).is_ok()
        })
    };
    let offered = sides.iter().flat_map(|side| side.spec.workloads.clone());
    let kind = |name: &String| name.split(':').next().map(str::to_owned);
    let workloads = Vec::from_iter(
        offered
            .filter(|name| name != "batches" && is_common(name))
            .sorted()
            .unique_by(kind),
    );
    if workloads.is_empty() {
        return Err(Failure::usage(
            "the sides have no workload in common, so they cannot get the same operations",
        ));
    }
    let specs = Vec::from_iter(sides.iter().map(|side| side.spec.clone()));
    for (spec, system) in sides.iter_mut().map(|side| &mut side.spec).zip(&systems) {
        crate::run::load::prefill::remove_unsupported(spec, system.as_ref());
        spec.workloads.clone_from(&workloads);
        spec.make_explicit(Adaptable::Workloads);
        for other in &specs {
            (spec.rate, spec.clients, spec.min_ops) = (
                spec.rate.min(other.rate),
                spec.clients.min(other.clients),
                spec.min_ops.min(other.min_ops),
            );
            (spec.probe_every, spec.status_every) = (
                spec.probe_every.max(other.probe_every),
                spec.status_every.max(other.status_every),
            );
            spec.deadline = spec.deadline.max(other.deadline);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolved(arguments: &[&str], settings: &[&str]) -> Result<Vec<SideSpec>> {
        let owned = |texts: &[&str]| Vec::from_iter(texts.iter().map(|text| (*text).to_owned()));
        let settings = &owned(settings);
        let common = Common {
            settings,
            profile: Profile::Stock,
            env: None,
            inventory: None,
            nodes: None,
            state: Size(1 << 20),
            write_rate: 100,
            value_size: Size(64),
        };
        resolve(&owned(arguments), &common)
    }

    /// Writes a description with these further fields, and returns its path.
    fn description(directory: &Path, program: &str, fields: &str) -> String {
        let path = directory.join(format!("{program}.yaml"));
        let text = format!(
            "{{system: small, port: 1, server: {{start: [{program}]}}, operations: {{read: {{get: /, value: text}}, write: {{put: '/{{value}}'}}}}, {fields}}}"
        );
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    #[test]
    fn a_side_has_settings_a_program_and_a_name() {
        let expected = Argument {
            system: "./a.yaml".into(),
            name: Some("my build".into()),
            program: Some("bin/a".into()),
            settings: [
                ("gates".into(), "A=1,B=2".into()),
                ("sync".into(), "interval=5ms".into()),
            ]
            .into(),
        };
        assert_eq!(
            Argument::parse(
                r"./a.yaml:name=my build, sync=interval=5ms,program=bin/a,gates=A=1\,B=2"
            ),
            Ok(expected)
        );
        assert_eq!(Argument::parse("etcd:"), Argument::parse("etcd"));
        assert!(
            Argument::parse("etcd:a=1,2")
                .unwrap_err()
                .contains("KEY=VALUE")
        );
    }

    #[test]
    fn sides_start_from_stock_and_get_distinct_names() {
        let sides = resolved(
            &["strata", "strata:checkpoint.every=50", "strata"],
            &["sync=never"],
        )
        .unwrap();
        assert_eq!(
            Vec::from_iter(sides.iter().map(|side| &*side.name)),
            ["strata", "strata checkpoint.every=50", "strata (2)"]
        );
        let setting =
            |key: &str| Vec::from_iter(sides.iter().map(|side| &*side.spec.settings[key].0));
        assert_eq!(setting("checkpoint.every"), ["10000", "50", "10000"]);
        assert_eq!(setting("sync"), ["never"; 3]);
    }

    #[test]
    fn a_numbered_name_avoids_those_of_the_other_sides() {
        let sides = ["strata:name=a", "strata:name=a", "strata:name=a (2)"];
        let sides = resolved(&sides, &[]).unwrap();
        assert_eq!(
            Vec::from_iter(sides.iter().map(|side| &*side.name)),
            ["a", "a (3)", "a (2)"]
        );
    }

    #[test]
    fn all_sides_get_the_same_load() {
        let directory = tempfile::tempdir().unwrap();
        let slow = description(directory.path(), "sh", "defaults: {rate: 30}");
        for side in resolved(&["strata", &slow], &["sync=never"]).unwrap() {
            let spec = side.validate().unwrap().spec;
            assert_eq!(
                (spec.rate, spec.workloads),
                (30, vec!["register:cas=0".to_owned()])
            );
        }
    }

    #[test]
    fn a_mistake_is_refused_but_a_missing_program_only_affects_its_side() {
        let directory = tempfile::tempdir().unwrap();
        let missing = description(directory.path(), "no-such-program", "");
        let sides = resolved(&["strata", &missing], &[]).unwrap();
        assert!(
            sides[0].error.is_none()
                && sides[1].error.as_ref().unwrap().contains("no-such-program")
        );
        for (arguments, settings, expected) in [
            (&["strata", "strate"][..], &[][..], "strate"),
            (&["strata", "runs/monday"], &[], "no such directory"),
            (&["strata", "etcd:elektion.ms=1"], &[], "unknown setting"),
            (&["strata:sync=sometimes"], &[], "sometimes"),
            (&["strata", "null"], &[], "no servers"),
            (&["strata"], &["tick.ms=1"], "no side has this setting"),
            (&[&missing], &[], "no-such-program"),
            (&["strata"; 17], &[], "at most 16"),
        ] {
            let error = resolved(arguments, settings).err().expect("it is refused");
            assert!(
                error.code() == crate::exit::USAGE && error.to_string().contains(expected),
                "{error}"
            );
        }
    }
}
