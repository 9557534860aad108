//! Everything that can be refused is refused here, by name, before anything is started.

use super::plan::{OTHER_FAULTS_TIME, plan};
use super::program::{self, Binary};
use super::{crash_points, filesystem, machines, upgrade, workload};
use crate::exit::{Failure, Result};
use crate::spec::repeat::Repeat;
use crate::spec::{Setting, Size, Span, Spec};
use itertools::Itertools;
use nemesis::explore::Explorer;
use nemesis::{Kind, Surroundings};
use results::Program;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use systems::described::{Described, Description};
use testbed::disk::NO_DISKS;
use testbed::doctor::Wanted;
use testbed::environments;

/// Probes by a client program come no more often: each that waits for an answer takes a process.
const PROGRAMS_PROBE: Span = Span(Duration::from_millis(100));

/// A follower is held away for so long at the most, until the log does not reach back to it.
const LAG_SECONDS: u64 = 25;

/// What was asked for and checked as far as possible without touching anything.
pub struct Checked {
    pub spec: Spec,
    pub system: Arc<dyn System>,
    pub kinds: Vec<Kind>,
    /// Whether nobody asked for certain faults: of the usual ones, the run takes those that can be had.
    any_faults: bool,
    /// Why the others of the usual faults can't be had.
    missing: Vec<String>,
    pub(super) binary: Binary,
    /// Present if the run is a round of an exploration.
    pub(super) explorer: Option<Arc<Explorer>>,
}

/// Like [`check`], for the rounds of an exploration.
pub(crate) fn check_explorable(spec: Spec, binary: Option<PathBuf>) -> Result<Checked> {
    // Of the usual faults, rounds take those that are possible. The others are drawn without regard to the round's length.
    let nemesis = if spec.nemesis == Spec::default().nemesis {
        Vec::new()
    } else {
        spec.nemesis
    };
    let time = spec.time;
    let mut checked = check(
        Spec {
            nemesis,
            time: OTHER_FAULTS_TIME,
            stretch: None,
            ..spec
        },
        binary,
    )?;
    (checked.spec.time, checked.spec.stretch) = (time, spec.stretch);
    if checked.system.servers().is_none() {
        return Err(Failure::usage(format!(
            "system {} has no servers to explore",
            checked.spec.system
        )));
    }
    let mut place = place(&checked.spec, wanted(&checked.spec)?);
    let environment = super::session::choose(&checked)?;
    if environment.name == "loopback" {
        place.no_disks.get_or_insert(format!(
            "the environment is loopback ({}), and {NO_DISKS}",
            environment.why
        ));
    }
    match place.no_disks {
        Some(why) => Err(Failure::usage(format!(
            "an exploration needs faulty disks, but {why}. `shakedown doctor` says how to get them"
        ))),
        None => Ok(checked),
    }
}

/// Checks everything that can be checked without touching anything. All that make runs or only print what they would
/// be go through here, so that a plan is refused for the same reasons as a run.
pub fn check(mut spec: Spec, binary: Option<PathBuf>) -> Result<Checked> {
    upgrade::add_fault(&mut spec);
    let wanted = wanted(&spec)?;
    let described = systems::registry::described(&spec.system).map_err(Failure::usage)?;
    let mut kinds: Vec<Kind> = match spec.schedule.as_slice() {
        [] => spec.nemesis.iter().map(|name| kind(name)).try_collect()?,
        faults => faults.iter().map(|one| one.kind).sorted().dedup().collect(),
    };
    workload::by_names(&spec.workloads)?;
    // The variable is there for strata; a flag means the system that it stands beside.
    let of_strata =
        |path: &PathBuf| std::env::var_os("STRATA_BIN").is_some_and(|own| own == *path.as_os_str());
    let binary = match binary.filter(|path| described.is_none() || !of_strata(path)) {
        Some(path) => Binary::Named(path),
        None if wanted.elsewhere() && described.is_none() => {
            Binary::Beside(program::beside("strata")?)
        }
        None => Binary::Carried,
    };
    let with_settings = |spec: &Spec| {
        let options = systems::registry::Options {
            binary: binary.path().map(Path::to_owned),
            settings: spec.system_settings(),
        };
        let system = match described {
            Some(description) => Described::at(description, options, wanted.elsewhere())
                .map(|system| Arc::new(system) as _),
            None => systems::by_name(&spec.system, options),
        };
        system.map_err(Failure::usage)
    };
    let mut system = with_settings(&spec)?;
    let can_archive = system.settings().iter().any(|known| known.key == "archive");
    if nemesis::need_archive(&kinds) && system.archive().is_none() && can_archive {
        // Where nobody said where to, it is kept beside the nodes.
        spec.settings
            .insert("archive".into(), Setting("folder".into()));
        system = with_settings(&spec)?;
    }
    upgrade::offer(&spec, system.as_ref())?;
    let usual = workload::usual(system.as_ref());
    if described.is_some() && spec.workloads == Spec::default().workloads && !usual.is_empty() {
        spec.workloads = usual;
    }
    workload::check_served(&spec.workloads, system.as_ref())?;
    let by_program =
        |description: &Description| description.client.is_some() || description.maelstrom.is_some();
    if described.is_some_and(by_program) {
        spec.probe_every = spec.probe_every.max(PROGRAMS_PROBE);
    }
    spec.fit(described)?;
    if system.shares_folder() && wanted.elsewhere() {
        return Err(Failure::usage(format!(
            "env: {} uses {{shared}}, a folder that only nodes on this machine have in common",
            system.name()
        )));
    }
    // Such programs keep everything in memory, and mostly send it all to each other.
    if described.is_some_and(|description| description.maelstrom.is_some())
        && spec.prefill == Spec::default().prefill
    {
        spec.prefill = Size(0);
    }
    if system.servers().is_none() && !kinds.is_empty() {
        return Err(Failure::usage(format!(
            "nemesis: system {} has no servers to break; use --nemesis none",
            spec.system
        )));
    }
    if wanted.elsewhere() && nemesis::need_archive_disk(&kinds) {
        return Err(Failure::usage(
            "nemesis: archive needs a disk that all nodes share, as those of netns do",
        ));
    }
    if kinds.contains(&Kind::Clock)
        && !wanted.elsewhere()
        && described.and_then(Description::image_name).is_some()
    {
        return Err(Failure::usage(
            "nemesis: clock: programs of an image can't load this machine's libfaketime; use ssh or vagrant",
        ));
    }
    let place = place(&spec, wanted);
    let any_faults =
        described.is_some() && spec.schedule.is_empty() && spec.nemesis == Spec::default().nemesis;
    let mut missing = Vec::new();
    if any_faults {
        (kinds, missing) = nemesis::available(&kinds, &place, system.as_ref());
        let has_indexes = system
            .monitor()
            .is_some_and(|monitor| monitor.tells_log_start());
        if kinds.contains(&Kind::Lag) && !has_indexes {
            kinds.retain(|kind| *kind != Kind::Lag);
            missing.push(format!(
                "lag: {} does not report where its log begins, so this fault has to write much; ask for it with --nemesis lag",
                system.name()
            ));
        }
    }
    nemesis::check_at(&kinds, &place, system.as_ref())
        .map_err(|error| Failure::usage(format!("nemesis: {error}")))?;
    if let Some(backups) = super::backups::wanted(&spec, &kinds, system.as_ref()) {
        backups.check_installed().map_err(Failure::usage)?;
    }
    plan(&spec, &kinds, 0)?;
    nemesis::check_schedule(&spec.schedule, system.as_ref())
        .map_err(|error| Failure::usage(format!("schedule: {error}")))?;
    filesystem::check(&spec, system.as_ref())?;
    crash_points::check(&spec, &place)?;
    check_scheduled_settings(&spec, with_settings)?;
    if system.servers().is_some() {
        machines::check(wanted, &spec)?;
    }
    Ok(Checked {
        spec,
        system,
        kinds,
        any_faults,
        missing,
        binary,
        explorer: None,
    })
}

/// Tries the settings that faults bring, in their order, on systems that never run.
fn check_scheduled_settings(
    spec: &Spec,
    system: impl Fn(&Spec) -> Result<Arc<dyn System>>,
) -> Result<()> {
    let mut then = spec.clone();
    for (number, fault) in (1..)
        .zip(&spec.schedule)
        .filter(|(_, fault)| !fault.settings.is_empty())
    {
        let refused = |why: String| {
            Failure::usage(format!("schedule: fault {number} ({}): {why}", fault.kind))
        };
        let changed = fault.settings.clone().into_iter();
        then.settings
            .extend(changed.map(|(name, value)| (name, Setting(value))));
        let system = system(&then).map_err(|why| refused(why.to_string()))?;
        if let Some(servers) = system.servers() {
            servers
                .set(&fault.settings)
                .map_err(|why| refused(why.to_string()))?;
        }
    }
    Ok(())
}

/// Why a follower can't be left behind by so few writes, if it can't.
fn no_lag(spec: &Spec, system: &dyn System) -> Option<String> {
    let kept = system.monitor()?.entries_kept()?;
    // About half of the operations write.
    let writes = spec.rate / 2 + spec.background.as_ref().map_or(0, |writes| writes.rate);
    let seconds = kept / writes.max(1);
    (seconds > LAG_SECONDS).then(|| {
        format!(
            "lag: the servers keep {kept} log entries, and with some {writes} writes a second it takes {seconds} s until \
             those that a follower needs are gone"
        )
    })
}

/// What faults will find there, as far as it is known before the environment is made.
fn place(spec: &Spec, wanted: Wanted) -> Surroundings {
    Surroundings {
        name: spec.env.clone(),
        nodes: spec.nodes,
        cuts: true,
        no_shapes: wanted
            .description()
            .filter(|known| !known.shapes)
            .map(|_| environments::NO_SHAPES.into()),
        reboots: wanted.elsewhere(),
        no_disks: match wanted.description() {
            Some(known) if !known.disks => Some(NO_DISKS.into()),
            Some(known) if known.elsewhere => None,
            _ => testbed::disk::unavailable(),
        },
        no_clocks: match wanted.description() {
            Some(known) if known.elsewhere => None,
            Some(known) if known.name != "netns" => Some(environments::NO_CLOCKS.into()),
            _ => testbed::netns::clock::unavailable(),
        },
    }
}

/// The environment that the spec wants, as the testbed names it.
pub fn wanted(spec: &Spec) -> Result<Wanted> {
    spec.env
        .parse()
        .map_err(|error| Failure::usage(format!("env: {error}")))
}

fn kind(name: &str) -> Result<Kind> {
    name.parse()
        .map_err(|error| Failure::usage(format!("nemesis: {error}")))
}

impl Checked {
    /// The kinds of fault that a run in this environment has, and why it does without others of the usual ones.
    pub fn faults_in(&self, environment: &str) -> Result<(Vec<Kind>, Vec<String>)> {
        let (mut kinds, mut missing) = (self.kinds.clone(), self.missing.clone());
        if !self.any_faults {
            return Ok((kinds, missing));
        }
        if let Some(why) = no_lag(&self.spec, self.system.as_ref()) {
            kinds.retain(|kind| *kind != Kind::Lag);
            missing.push(why);
        }
        let place = Surroundings {
            name: environment.to_owned(),
            ..place(&self.spec, wanted(&self.spec)?)
        };
        let (had, more) = nemesis::available(&kinds, &place, self.system.as_ref());
        missing.extend(more);
        Ok((had, missing))
    }

    /// Returns those of these kinds of fault that are possible in this environment.
    pub(crate) fn available(&self, kinds: &[Kind], environment: &str) -> Result<Vec<Kind>> {
        let place = Surroundings {
            name: environment.to_owned(),
            ..place(&self.spec, wanted(&self.spec)?)
        };
        Ok(nemesis::available(kinds, &place, self.system.as_ref()).0)
    }

    /// All settings that the servers are told: those of the spec, and the defaults of the others.
    pub fn settings(&self) -> BTreeMap<String, String> {
        let told = self
            .system
            .settings()
            .into_iter()
            .filter(|setting| setting.default != systems::SERVERS_OWN);
        let defaults = told.map(|setting| (setting.key.to_owned(), setting.default.to_owned()));
        defaults.chain(self.spec.system_settings()).collect()
    }

    /// If the file at `path` is the spec of a run, says what is different now.
    pub fn tell_differences(&self, path: &Path) {
        if path.is_file()
            && let Ok(text) = crate::spec::settings(path)
            && let Some(repeat) = Repeat::of(&text, path)
        {
            let program = self.program().ok().flatten();
            for difference in repeat.differences(&self.spec, self.system.as_ref(), program) {
                eprintln!("repeat: {}", text::shown::lines(&difference));
            }
        }
    }

    /// What the servers run, if the system has any.
    pub fn program(&self) -> Result<Option<Program>> {
        self.binary.program(&self.spec, self.system.as_ref())
    }
}
