//! Validates a spec against its system and environment before anything is started.

use super::plan::{OTHER_FAULTS_TIME, fault_plan};
use super::{crash_points, upgrade};
use crate::exit::{Failure, Result};
use crate::progress::warn;
use crate::run::environment::program::{self, Binary};
use crate::run::environment::{filesystem, machines};
use crate::run::load::workload;
use crate::spec::repeat::RepeatedRun;
use crate::spec::{Adaptable, Setting, Size, Span, TestSpec};
use itertools::Itertools;
use nemesis::explore::Explorer;
use nemesis::scenario::Scenario;
use nemesis::{Capabilities, FaultKind};
use results::Program;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::System;
use systems::described::{Described, Description};
use testbed::disk::NO_DISKS;
use testbed::doctor::EnvironmentKind;
use testbed::environments;

/// Minimum interval between probes through a client program, where each pending probe occupies a process, and over TLS,
/// where it needs a handshake. Those could keep a cluster so busy that its requests go on timing out.
const MIN_COSTLY_PROBE_INTERVAL: Span = Span(Duration::from_millis(100));

/// Maximum time for which `lag` holds a follower back while it waits for the leader to truncate its log.
const MAX_LAG_SECONDS: u64 = 25;

/// A spec that has been validated as far as possible without side effects.
#[derive(Clone)]
pub(crate) struct ValidatedTest {
    pub spec: TestSpec,
    pub system: Arc<dyn System>,
    pub kinds: Vec<FaultKind>,
    /// Whether a fault that the environment lacks is left out instead of refused.
    pub skips_unavailable_faults: bool,
    /// For each default fault that is unavailable, the reason.
    pub missing: Vec<String>,
    pub binary: Binary,
    /// Present if the run is a round of an exploration, or repeats a scenario.
    pub explorer: Option<Arc<Explorer>>,
}

static IS_PLANNING: AtomicBool = AtomicBool::new(false);

/// Declares whether this process's command only prints a plan. [`validate`] then pulls no image.
pub(crate) fn set_planning(is_planning: bool) {
    IS_PLANNING.store(is_planning, Ordering::Relaxed);
}

/// Like [`validate`], for the rounds of an exploration.
pub(crate) fn check_explorable(spec: TestSpec, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    let described = systems::registry::described(&spec.system).map_err(Failure::usage)?;
    if is_maelstrom(described) && spec.is_automatic(Adaptable::Nemesis) {
        return Err(Failure::usage(format!(
            "an exploration kills servers, and {} is a Maelstrom program, which need not keep its state on disk. If it does, \
             name its faults, as in --nemesis kill,pause,partition",
            spec.system
        )));
    }
    if spec.data.is_some() {
        return Err(Failure::usage(
            "data: an exploration starts many clusters, and its findings are made to be shared, so it cannot use your data",
        ));
    }
    // Rounds add the available default faults themselves. Explicitly chosen faults are planned independently of the
    // round's length.
    let nemesis = if spec.is_automatic(Adaptable::Nemesis) {
        Vec::new()
    } else {
        spec.nemesis
    };
    let time = spec.time;
    let mut checked = validate(
        TestSpec {
            nemesis,
            time: OTHER_FAULTS_TIME,
            fault_time_scale: None,
            ..spec
        },
        binary,
    )?;
    (checked.spec.time, checked.spec.fault_time_scale) = (time, spec.fault_time_scale);
    if checked.system.servers().is_none() {
        return Err(Failure::usage(format!(
            "system {} has no servers to explore",
            checked.spec.system
        )));
    }
    let mut capabilities = capabilities(&checked.spec, requested_environment_kind(&checked.spec)?);
    let environment = super::session::choose_environment(&checked)?;
    if environment.name == "loopback" {
        capabilities.no_disks.get_or_insert(format!(
            "the environment is loopback ({}), and {NO_DISKS}",
            environment.why
        ));
    }
    match capabilities.no_disks {
        Some(why) => Err(Failure::usage(format!(
            "an exploration needs simulated disks, but {why}. `shakedown doctor` explains how to enable them"
        ))),
        None => Ok(checked),
    }
}

/// Returns why the first fault of a spec's schedule, which has this kind, cannot be injected in an environment, if that is so.
pub(crate) fn why_impossible(
    spec: TestSpec,
    binary: Option<PathBuf>,
    kind: FaultKind,
    environment: &str,
) -> Option<String> {
    match validate(spec, binary).and_then(|checked| checked.why_unavailable(kind, environment)) {
        Ok(why) => why,
        // Validation names the field of the spec, which the user of a tuning or a comparison has not written.
        Err(failure) => Some(
            failure
                .to_string()
                .trim_start_matches("nemesis: ")
                .to_owned(),
        ),
    }
}

/// Validates everything that can be validated without side effects. Both runs and `--plan` call this, so they reject
/// the same specs.
pub(crate) fn validate(mut spec: TestSpec, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    upgrade::add_fault(&mut spec);
    spec.env = spec.environment().to_owned();
    let environment_kind = requested_environment_kind(&spec)?;
    let described = systems::registry::described(&spec.system).map_err(Failure::usage)?;
    let scenario = spec.scenario()?;
    let mut kinds: Vec<FaultKind> = match spec.schedule.as_slice() {
        [] if scenario.is_some() => Vec::new(),
        [] => spec.nemesis.iter().map(|name| kind(name)).try_collect()?,
        faults => faults
            .iter()
            .map(|planned| planned.kind)
            .sorted()
            .dedup()
            .collect(),
    };
    // Two names, such as `kill-leader` and `kill-all`, may have the same kind.
    if spec
        .nemesis
        .iter()
        .any(|name| super::plan::targeted_fault(name).is_some())
    {
        kinds = kinds.into_iter().unique_by(|kind| kind.name()).collect();
    }
    workload::by_names(&spec.workloads)?;
    // `STRATA_BIN` applies only to strata, whereas `--binary` applies to whichever system is tested.
    let is_strata_bin = |path: &PathBuf| {
        std::env::var_os("STRATA_BIN").is_some_and(|strata_bin| strata_bin == *path.as_os_str())
    };
    let binary = match binary.filter(|path| described.is_none() || !is_strata_bin(path)) {
        Some(path) => Binary::Named(path),
        None if environment_kind.is_remote() && described.is_none() => {
            Binary::Sibling(program::sibling("strata")?)
        }
        None => Binary::BuiltIn,
    };
    let with_settings = |spec: &TestSpec| {
        let options = systems::registry::Options {
            binary: binary.path().map(Path::to_owned),
            settings: spec.system_settings(),
            startup_timeout: spec.startup_timeout.map(|timeout| timeout.0),
        };
        let is_in_registry = |description: &Description| {
            description
                .source()
                .is_some_and(|source| source.path().is_none())
        };
        let system = match described {
            Some(description)
                if is_in_registry(description) && IS_PLANNING.load(Ordering::Relaxed) =>
            {
                Described::uninstalled(description, &options.settings)
                    .map(|system| Arc::new(system) as _)
            }
            Some(description) => Described::new(description, options, environment_kind.is_remote())
                .map(|system| Arc::new(system) as _),
            None => systems::by_name(&spec.system, options),
        };
        system.map_err(Failure::usage)
    };
    let mut system = with_settings(&spec)?;
    let can_archive = system.settings().iter().any(|known| known.key == "archive");
    if nemesis::need_archive(&kinds) && system.archive().is_none() && can_archive {
        // By default, the archive is a directory next to the nodes' directories.
        spec.settings
            .insert("archive".into(), Setting("folder".into()));
        system = with_settings(&spec)?;
    }
    upgrade::offer(&spec, system.as_ref())?;
    if let Some(description) = described {
        adapt_workloads(&mut spec, system.as_ref());
        warn_of_ambiguous_units(&spec, description);
    }
    workload::check_served(&spec.workloads, system.as_ref())?;
    crate::run::load::traffic::check(&spec, system.as_ref())?;
    let has_costly_probes = |store: &Description| {
        store.client.is_some() || store.maelstrom.is_some() || store.uses_tls()
    };
    if described.is_some_and(has_costly_probes) {
        spec.probe_every = spec.probe_every.max(MIN_COSTLY_PROBE_INTERVAL);
    }
    spec.adapt_to(described)?;
    if described.is_some_and(Description::is_library)
        && spec.nodes != 1
        && system.bucket_writers() != systems::Writers::Concurrent
    {
        return Err(Failure::usage(format!(
            "nodes: {} is a library, so it runs on one node; pass --nodes 1",
            system.name()
        )));
    }
    if system.bucket_use().is_some() && environment_kind.is_remote() {
        return Err(Failure::usage(format!(
            "env: {} uses the run's bucket, which only nodes on this machine can reach",
            system.name()
        )));
    }
    if system.properties().uses_shared_dir && environment_kind.is_remote() {
        return Err(Failure::usage(format!(
            "env: {} uses {{shared}}, a directory that only nodes on this machine can share",
            system.name()
        )));
    }
    // Most Maelstrom programs send all of their state to each other.
    if is_maelstrom(described) && spec.is_automatic(Adaptable::Prefill) {
        spec.prefill = Size(0);
    }
    if system.servers().is_none() && (!kinds.is_empty() || scenario.is_some()) {
        return Err(Failure::usage(format!(
            "nemesis: system {} has no servers to inject faults into; use --nemesis none",
            spec.system
        )));
    }
    if environment_kind.is_remote() && nemesis::need_archive_disk(&kinds) {
        return Err(Failure::usage(
            "nemesis: archive needs a disk that all nodes share, as those of netns do",
        ));
    }
    if kinds.contains(&FaultKind::Clock)
        && !environment_kind.is_remote()
        && described.and_then(Description::image_name).is_some()
    {
        return Err(Failure::usage(
            "nemesis: clock: programs in a container image can't load this machine's libfaketime; use ssh or vagrant",
        ));
    }
    let capabilities = capabilities(&spec, environment_kind);
    if let Some(scenario) = &scenario
        && let Some(why) = scenario.why_unavailable(&capabilities, system.as_ref())
    {
        let name = scenario.name();
        return Err(Failure::usage(format!(
            "nemesis: cannot run the scenario `{name}`: {why}"
        )));
    }
    let skips_unavailable_faults =
        described.is_some() && spec.schedule.is_empty() && spec.is_automatic(Adaptable::Nemesis);
    let mut missing = Vec::new();
    if skips_unavailable_faults {
        (kinds, missing) = nemesis::available(&kinds, &capabilities, system.as_ref());
        let has_indexes = system
            .monitor()
            .is_some_and(|monitor| monitor.reports_log_start());
        if kinds.contains(&FaultKind::Lag) && !has_indexes {
            kinds.retain(|kind| *kind != FaultKind::Lag);
            missing.push(format!(
                "lag: {} does not report where its log begins, so this fault needs many writes; enable it with --nemesis lag",
                system.name()
            ));
        }
        if is_maelstrom(described) {
            kinds.retain(|kind| *kind != FaultKind::Kill);
            missing.push(format!(
                "kill: {} is a Maelstrom program, which need not keep its state on disk; if it does, enable this fault with --nemesis",
                system.name()
            ));
        }
    }
    nemesis::check(&kinds, &capabilities, system.as_ref())
        .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
    if let Some(backups) = crate::run::checks::backups::wanted(&spec, &kinds, system.as_ref()) {
        backups.check_installed().map_err(Failure::usage)?;
    }
    fault_plan(&spec, &kinds, 0)?;
    nemesis::check_faults(&spec.schedule, system.as_ref())
        .map_err(|error| Failure::usage(format!("schedule: {error}")))?;
    filesystem::check(&spec, system.as_ref())?;
    super::data::check(&spec, system.as_ref())?;
    crash_points::check(&spec, &capabilities)?;
    check_scheduled_settings(&spec, with_settings)?;
    if system.servers().is_some() {
        machines::validate(environment_kind, &spec)?;
    }
    Ok(ValidatedTest {
        spec,
        system,
        kinds,
        skips_unavailable_faults,
        missing,
        binary,
        explorer: scenario.map(|scenario| Arc::new(Explorer::repeating(scenario))),
    })
}

/// Gives a described store the workloads that it supports, unless others were chosen.
fn adapt_workloads(spec: &mut TestSpec, system: &dyn System) {
    let supported = workload::defaults_for(system);
    if spec.is_automatic(Adaptable::Workloads) && !supported.is_empty() {
        spec.workloads = supported;
    }
}

/// Returns whether the store is a program for Maelstrom. Maelstrom kills no node by default, so its programs keep their state in memory.
fn is_maelstrom(described: Option<&Description>) -> bool {
    described.is_some_and(|description| description.maelstrom.is_some())
}

fn warn_of_ambiguous_units(spec: &TestSpec, description: &Description) {
    for (key, value) in &spec.settings {
        let setting = description.settings.get(key);
        if let Some(remark) = setting.and_then(|setting| setting.ambiguous_unit(&value.0)) {
            warn(&format!("{key}: {remark}"));
        }
    }
}

/// Validates the settings that scheduled faults change, by applying them in order to systems that are never started.
fn check_scheduled_settings(
    spec: &TestSpec,
    system: impl Fn(&TestSpec) -> Result<Arc<dyn System>>,
) -> Result<()> {
    let mut updated_spec = spec.clone();
    for (number, fault) in (1..)
        .zip(&spec.schedule)
        .filter(|(_, fault)| !fault.settings.is_empty())
    {
        let refused = |why: String| {
            Failure::usage(format!("schedule: fault {number} ({}): {why}", fault.kind))
        };
        let changed = fault.settings.clone().into_iter();
        updated_spec
            .settings
            .extend(changed.map(|(name, value)| (name, Setting(value))));
        let system = system(&updated_spec).map_err(|why| refused(why.to_string()))?;
        if let Some(servers) = system.servers() {
            servers
                .set(&fault.settings)
                .map_err(|why| refused(why.to_string()))?;
        }
    }
    Ok(())
}

/// Returns an explanation if the write rate is too low for `lag` to leave a follower behind the start of the log.
fn why_lag_is_unavailable(spec: &TestSpec, system: &dyn System) -> Option<String> {
    let retained = system.monitor()?.retained_entries()?;
    // About half of the operations write.
    let writes = spec.rate / 2 + spec.background.as_ref().map_or(0, |writes| writes.rate);
    let seconds = retained / writes.max(1);
    (seconds > MAX_LAG_SECONDS).then(|| {
        format!(
            "lag: the servers keep {retained} log entries, and at about {writes} writes per second it takes {seconds} s until \
             those that a follower needs are gone"
        )
    })
}

/// Returns the environment's support for faults, as far as it is known before the environment is created.
fn capabilities(spec: &TestSpec, environment_kind: EnvironmentKind) -> Capabilities {
    Capabilities {
        name: spec.env.clone(),
        nodes: spec.nodes,
        cuts: true,
        no_shapes: environment_kind
            .description()
            .filter(|known| !known.shapes)
            .map(|_| environments::NO_TRAFFIC_SHAPING.into()),
        reboots: environment_kind.is_remote(),
        no_disks: match environment_kind.description() {
            Some(known) if !known.disks => Some(NO_DISKS.into()),
            Some(known) if known.elsewhere => None,
            _ => testbed::disk::unavailable(),
        },
        no_clocks: match environment_kind.description() {
            Some(known) if known.elsewhere => None,
            Some(known) if known.name != "netns" => Some(environments::NO_CLOCKS.into()),
            _ => testbed::netns::clock::unavailable(),
        },
    }
}

/// Parses the environment that the spec requests.
pub(crate) fn requested_environment_kind(spec: &TestSpec) -> Result<EnvironmentKind> {
    spec.environment()
        .parse()
        .map_err(|error| Failure::usage(format!("env: {error}")))
}

fn kind(name: &str) -> Result<FaultKind> {
    if let Some((kind, _)) = super::plan::targeted_fault(name) {
        return Ok(kind);
    }
    nemesis::parse_kind(name).map_err(|error| {
        let scenarios = Scenario::built_in().map(Scenario::name);
        Failure::usage(match text::similar::closest(name, scenarios) {
            Some(scenario) => {
                format!("nemesis: unknown fault `{name}`; did you mean the scenario `{scenario}`?")
            }
            None => format!("nemesis: {error}"),
        })
    })
}

impl ValidatedTest {
    /// Returns the scenario that the run repeats.
    pub(crate) fn scenario(&self) -> Option<Scenario> {
        self.explorer.as_ref()?.repeated_scenario()
    }

    /// Returns the kinds of fault that a run uses in this environment, and the reasons why other default faults are
    /// unavailable.
    pub fn faults_in(&self, environment: &str) -> Result<(Vec<FaultKind>, Vec<String>)> {
        let (mut kinds, mut missing) = (self.kinds.clone(), self.missing.clone());
        if !self.skips_unavailable_faults {
            return Ok((kinds, missing));
        }
        if let Some(why) = why_lag_is_unavailable(&self.spec, self.system.as_ref()) {
            kinds.retain(|kind| *kind != FaultKind::Lag);
            missing.push(why);
        }
        let capabilities = Capabilities {
            name: environment.to_owned(),
            ..capabilities(&self.spec, requested_environment_kind(&self.spec)?)
        };
        let (supported, unsupported) =
            nemesis::available(&kinds, &capabilities, self.system.as_ref());
        missing.extend(unsupported);
        Ok((supported, missing))
    }

    /// Returns those of these kinds of fault that are possible in this environment.
    pub(crate) fn available(
        &self,
        kinds: &[FaultKind],
        environment: &str,
    ) -> Result<Vec<FaultKind>> {
        let capabilities = Capabilities {
            name: environment.to_owned(),
            ..capabilities(&self.spec, requested_environment_kind(&self.spec)?)
        };
        Ok(nemesis::available(kinds, &capabilities, self.system.as_ref()).0)
    }

    /// Returns why a kind of fault is impossible in this environment, if it is.
    pub(crate) fn why_unavailable(
        &self,
        kind: FaultKind,
        environment: &str,
    ) -> Result<Option<String>> {
        let capabilities = Capabilities {
            name: environment.to_owned(),
            ..capabilities(&self.spec, requested_environment_kind(&self.spec)?)
        };
        Ok(
            nemesis::available(&[kind], &capabilities, self.system.as_ref())
                .1
                .pop(),
        )
    }

    /// Returns all settings that are passed to the servers: those of the spec, and defaults for the rest.
    pub fn settings(&self) -> BTreeMap<String, String> {
        let passed = self
            .system
            .settings()
            .into_iter()
            .filter(|setting| setting.default != systems::SERVER_DEFAULT);
        let defaults = passed.map(|setting| (setting.key.to_owned(), setting.default.to_owned()));
        defaults.chain(self.spec.system_settings()).collect()
    }

    /// If `path` is the stored spec of an earlier run, prints what has changed since that run.
    pub fn print_differences(&self, path: &Path) {
        if path.is_file()
            && let Ok(text) = crate::spec::settings(path)
            && let Some(repeat) = RepeatedRun::load(&text, path)
        {
            let program = self.program().ok().flatten();
            for difference in repeat.differences(&self.spec, self.system.as_ref(), program) {
                eprintln!("repeat: {}", text::shown::lines(&difference));
            }
        }
    }

    /// Returns the server program, if the system has one.
    pub fn program(&self) -> Result<Option<Program>> {
        self.binary.program(&self.spec, self.system.as_ref())
    }
}
