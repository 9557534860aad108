//! `shakedown tune`.

mod backups;
pub(super) mod sizing;

use super::experiment::{finish, why_stopped};
use super::sweep::target;
use crate::campaigns::experiment::Reports;
use crate::campaigns::tune::design::is_time;
use crate::campaigns::tune::setup::{self, MIN_TIME, Records};
use crate::campaigns::tune::{Tuner, why_no_disks};
use crate::campaigns::vary::{MAX_COMBINATIONS, check_digit_groups};
use crate::campaigns::{self, descriptions};
use crate::exit::{self, Failure, Result};
use crate::flags::{Deployment, Output, Profile, ReportFiles, RunsDir, heading};
use crate::run::prepare::{self, ValidatedTest};
use crate::run::{machine, prefill, session};
use crate::run_store::remove_data_of_unfinished;
use crate::spec::{Background, Setting, Size, Span, TestSpec};
use clap::Args;
use itertools::Itertools;
use results::conclusion::Item;
use results::dir_lock::DirLock;
use results::experiment::{Report, released};
use results::sweep::{Durability, Scenario};
use results::tune::{Design, Limits, Sizing, Store, Tuning};
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::IntervalSetting;

#[derive(Debug, Args)]
pub struct TuneArgs {
    /// YAML file of a test that provides the system, settings and load; with --resume, the directory of a tuning
    #[arg(value_name = "SPEC|DIR")]
    pub from: Option<PathBuf>,
    /// Recovery time objective: 95 % of recoveries must finish within this time
    #[arg(long, value_name = "TIME")]
    pub rto: Option<Span>,
    /// Recovery point objective: a power loss or a total loss may lose at most this time of writes; 0: no acknowledged
    /// write
    #[arg(long, value_name = "TIME", value_parser = super::sweep::rpo)]
    pub rpo: Option<Span>,
    /// Maximum memory of a server, for example 2GiB
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<Size>,
    /// Maximum 99th percentile of the request latency
    #[arg(long, value_name = "TIME")]
    pub p99: Option<Span>,
    /// Maximum disk usage of a server
    #[arg(long, value_name = "SIZE")]
    pub disk: Option<Size>,
    /// Comma-separated faults that the RTO applies to: kill-all, power-loss, partition, lag, kill-leader, kill-follower; or
    /// lose-everything to tune backups. By default the first four are measured, and the RTO applies to kill-all
    #[arg(long, alias = "nemesis", value_name = "FAULTS", value_delimiter = ',', value_parser = after)]
    pub after: Vec<Scenario>,
    /// Time budget; default: 10m, or 5m if neither a store nor a state is given
    #[arg(long = "for", alias = "time", value_name = "TIME")]
    pub time: Option<Span>,
    /// Take a first look: one sample each of three intervals, with a small state, and no recommendation
    #[arg(long, conflicts_with_all = ["rto", "rpo", "memory", "p99", "disk", "time"])]
    pub quick: bool,
    /// Print the settings and faults that would be measured, and exit
    #[arg(long)]
    pub plan: bool,
    #[command(flatten)]
    pub(crate) resume: crate::flags::Resume,
    /// The setting to vary; default: the snapshot interval
    #[arg(long, value_name = "KEY")]
    pub vary: Option<String>,
    /// Comma-separated values of that setting to compare with the current one
    #[arg(long, requires = "vary", value_delimiter = ',')]
    pub values: Vec<String>,
    /// A second setting whose values each give a curve, for example checkpoint.mode=full,incremental
    #[arg(long, value_name = "KEY=VALUES", value_parser = curves)]
    pub curves: Option<(String, Vec<String>)>,
    /// The values of the settings that are not given; default: stock, or test with a spec file
    #[arg(long, help_heading = heading::SYSTEM)]
    pub(crate) profile: Option<Profile>,
    /// Give every variant this many writes, including those of a given --prefill; this bounds the intervals
    #[arg(long, hide = true, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(500..=1_000_000_000))]
    pub writes: Option<u64>,
    #[command(flatten)]
    pub sizing: Box<sizing::SizingArgs>,
    #[command(flatten)]
    pub deployment: Deployment,
    /// Fixes the operations and the times of faults
    #[arg(long)]
    pub seed: Option<u64>,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

const DEFAULT_TIME: Duration = Duration::from_secs(600);
/// The time of a first look at strata.
const DEMONSTRATION_TIME: Duration = Duration::from_secs(300);

impl TuneArgs {
    fn budget(&self) -> Duration {
        let is_described = self.deployment.system.is_some()
            || fixes_prefill(self)
            || self.curves.is_some()
            // Its work is fixed, so it needs this time only on a very slow machine.
            || self.quick
            || self.after == [Scenario::LoseEverything];
        self.time.map_or(
            if is_described {
                DEFAULT_TIME
            } else {
                DEMONSTRATION_TIME
            },
            |time| time.0,
        )
    }
}

pub fn run(args: &TuneArgs) -> Result<u8> {
    args.resume.check(args.from.as_deref())?;
    args.pages.check()?;
    prepare::set_planning(args.plan);
    if let Some(path) = args.from.as_ref().filter(|path| path.is_dir()) {
        // Wrong flags are refused before the environment is set up.
        resumed(args, path)?;
        let base = TestSpec::read(&Store::spec(path))?;
        let checked = setup::validate(base.clone(), args.binary.clone())?;
        return execute(args, &base, &checked, || reopen(args, path, &checked));
    }
    let mut base = base(args)?;
    let mut checked = setup::validate(base.clone(), args.binary.clone())?;
    let why_own_disk = why_strata_needs_own_disk(args, &checked)?;
    if why_own_disk.is_some() {
        base.settings
            .insert("disk".into(), Setting("power-loss".into()));
        checked = setup::validate(base.clone(), args.binary.clone())?;
    }
    if args.after.contains(&Scenario::LoseEverything) {
        if args.quick {
            return Err(Failure::usage(
                "--quick does not apply to --after lose-everything; shorten that with --for",
            ));
        }
        return backups::run(args, base);
    }
    if let Some(need) = setup::crash_requirement(&checked) {
        // All else has been validated, so only the size of the state can be wrong.
        let why = format!(
            "a state of {} is too large for trials that are whole runs; to predict it from a smaller one, tune needs {need}",
            base.prefill
        );
        base.validate().map_err(|_| Failure::usage(why))?;
    }
    let setting = setting(&checked, args)?;
    check_targets(args, &checked)?;
    check_values(args, &base)?;
    let mut sizing = sizing::new(args, &checked, setting)?;
    if let Some(why) = why_own_disk {
        sizing.left_out.push(format!(
            "strata simulates the power losses itself, with disk=power-loss, because there are no simulated disks: {why}."
        ));
    }
    if args.plan {
        session::preview(&checked, args.output)?;
        let tuning = new_tuning(args, &checked, setting, &sizing)?;
        return print_plan(args, &tuning, &sizing, &checked);
    }
    execute(args, &base, &checked, || {
        let mut tuning = new_tuning(args, &checked, setting, &sizing)?;
        let (runs, binary) = (&args.store.runs, args.binary.as_deref());
        let directory = campaigns::new_dir(runs, "tune", &tuning.system, tuning.seed, binary)?;
        tuning.resume = directory.resume;
        if let Some(design) = &mut tuning.design {
            design.control = repeat_command(args, &directory.path);
        }
        // The header comes last, because a directory with a `tune.json` counts as complete.
        sizing.write(&directory.path)?;
        descriptions::pin(&directory.path, [&base])?;
        let store = Store::create(&directory.path, &serde_yaml::to_string(&base)?, &tuning)?;
        Ok((store, directory.lock))
    })
}

/// Returns why a first look at strata has no simulated disks. It can still show the RPO, because strata can drop its unsynced data
/// itself. That changes how strata writes, so a tuning that gives advice does not do it unasked.
fn why_strata_needs_own_disk(args: &TuneArgs, checked: &ValidatedTest) -> Result<Option<String>> {
    let is_first_look = args.quick && args.after.is_empty();
    let is_strata = checked.system.name() == systems::strata::NAME;
    if !is_first_look || !is_strata || checked.spec.settings.contains_key("disk") {
        return Ok(None);
    }
    Ok(why_no_disks(&session::choose_environment(checked)?.name))
}

/// Runs a tuning in its environment. `open` is called there, and locks its directory.
fn execute(
    args: &TuneArgs,
    base: &TestSpec,
    checked: &ValidatedTest,
    open: impl FnOnce() -> Result<(Store, DirLock)>,
) -> Result<u8> {
    session::with_session(checked, args.output.quiet, async |session| {
        let (store, _lock) = open()?;
        let resume = store.header()?.resume;
        session
            .progress()
            .note(&format!("if this is interrupted: {resume}"));
        let tuner = Tuner {
            base,
            store: &store,
            binary: args.binary.clone(),
        };
        let ran = tuner.run(session).await;
        session.progress().finish();
        let reports = reports(store.path(), why_stopped(session, &ran));
        finish(ran, reports, (args.output, &args.pages))
    })
}

/// Prints the plan for a store of a typical speed. Nothing is started.
fn print_plan(
    args: &TuneArgs,
    tuning: &Tuning,
    sizing: &Sizing,
    checked: &ValidatedTest,
) -> Result<u8> {
    let (experiment, lines) = setup::preview(tuning, sizing, checked)?;
    args.output.print(&experiment, || {
        lines.iter().for_each(|line| super::print_escaped(format_args!("{line}")));
        println!("A pilot measures the speed of the store first, which may shift the intervals and change these estimates.");
    })?;
    Ok(exit::VALID)
}

/// Locks a tuning to resume, and stores its new targets and time, unless it cannot be continued.
fn reopen(args: &TuneArgs, path: &Path, checked: &ValidatedTest) -> Result<(Store, DirLock)> {
    let (store, lock) = (Store::at(path), campaigns::lock(path)?);
    let records = setup::read_with(path, resumed(args, path)?)?;
    // Other targets can be applied to the stored samples whatever has become of the store.
    if records.has_work() {
        let remedy = "pass the original with --binary, or start a new tuning";
        campaigns::can_continue_with(path, &records.tuning.program, &checked.program()?, remedy)?;
        descriptions::pin(path, [&checked.spec])?;
    }
    store.write_header(&records.tuning)?;
    remove_data_of_unfinished(path)?;
    Ok((store, lock))
}

/// Reads a tuning to resume, and applies the new targets and the additional time.
fn resumed(args: &TuneArgs, path: &Path) -> Result<Tuning> {
    if !Store::exists_at(path) {
        return Err(Failure::usage(format!(
            "{} is not a tuning directory: it has no tune.json",
            path.display()
        )));
    }
    if args.deployment.is_given()
        || args.sizing.is_given()
        || args.vary.is_some()
        || args.curves.is_some()
        || args.profile.is_some()
        || args.plan
        || args.quick
        || args.seed.or(args.writes).is_some()
    {
        return Err(Failure::usage(format!(
            "{} has already started: only --rto, --rpo, --memory, --p99, --disk and --for can change",
            path.display()
        )));
    }
    let mut tuning = Store::read(path).map_err(Failure::usage)?;
    let judged = setup::read(path)?.experiment.judged;
    if !args.after.is_empty() && args.after != judged {
        let [given, judged] = [&args.after, &judged].map(|faults| faults.iter().join(","));
        return Err(Failure::usage(format!(
            "--after {given}: {} measures {judged}; start a new tuning for other faults",
            path.display()
        )));
    }
    if let Some(more) = args.time {
        tuning.budget_s += more.0.as_secs_f64() - tuning.left_s();
    }
    tuning.target = target(args.rto, args.rpo).or(tuning.target);
    tuning.limits = limits(args, tuning.limits);
    if tuning.design.is_none() && tuning.limits != Limits::default() {
        return Err(Failure::usage(format!(
            "{} was started by an earlier version: --memory, --p99 and --disk need a new tuning",
            path.display()
        )));
    }
    Ok(tuning)
}

fn limits(args: &TuneArgs, before: Limits) -> Limits {
    Limits {
        memory_bytes: args.memory.map(|size| size.0).or(before.memory_bytes),
        p99_ms: args
            .p99
            .map(|time| time.0.as_secs_f64() * 1e3)
            .or(before.p99_ms),
        disk_bytes: args.disk.map(|size| size.0).or(before.disk_bytes),
    }
}

/// Returns the spec of a tuning without a file. Its load is a stream of writes that two cores sustain with room to spare.
pub(crate) fn default_spec() -> TestSpec {
    TestSpec {
        nodes: 3,
        clients: 6,
        rate: 150,
        prefill: Size(16 << 20),
        background: Some(Background {
            rate: 2_000,
            clients: 24,
            ..Background::default()
        }),
        status_every: Span(Duration::from_millis(20)),
        quiet_period: Span(Duration::from_secs(1)),
        min_ops: 100,
        ..TestSpec::default()
    }
}

/// Returns the spec of all runs.
fn base(args: &TuneArgs) -> Result<TestSpec> {
    let mut spec = args
        .deployment
        .resolve(args.from.as_deref(), default_spec())?;
    spec.name = "tune".into();
    // Maintenance would change the user's data before they are timed. A compaction, for one, discards their history.
    spec.maintenance.get_or_insert(args.sizing.source.is_none());
    // Each run schedules its own faults.
    spec.nemesis.clear();
    spec.schedule.clear();
    args.sizing.apply(&mut spec)?;
    // A file keeps the settings that it was written for, and a tuning of backups times nothing that they change.
    let is_own = args.from.is_none() && !args.after.contains(&Scenario::LoseEverything);
    let profile = args.profile.unwrap_or(if is_own {
        Profile::Stock
    } else {
        Profile::Test
    });
    profile.apply_to(&mut spec, args.binary.clone())?;
    Ok(spec)
}

/// Returns the interval setting that the user named, or else the system's first. One in seconds comes last, because its cycles
/// cannot be hurried, and most are too long for a tuning.
fn setting(checked: &ValidatedTest, args: &TuneArgs) -> Result<IntervalSetting> {
    let settings = checked.system.intervals();
    let requested_key = args.vary.as_ref();
    let others = checked.system.recovery_settings();
    let is_other =
        |key: &str| !args.values.is_empty() || others.iter().any(|(other, _)| *other == key);
    let requested_key = requested_key
        .filter(|key| settings.iter().any(|setting| setting.key == *key) || !is_other(key));
    let found = match requested_key {
        Some(key) => settings.iter().find(|setting| setting.key == key),
        None => settings.iter().min_by_key(|setting| is_time(setting.unit)),
    };
    found.copied().ok_or_else(|| {
        let name = &checked.spec.system;
        let keys: Vec<&str> = settings.iter().map(|setting| setting.key).collect();
        Failure::usage(match (requested_key, keys.is_empty()) {
            (_, true) => format!(
                "system: {name} has no setting for its checkpoint interval; mark one in its description with `means: \
                 interval-entries`"
            ),
            (Some(key), _) => format!(
                "--vary {key}: not an interval of {name}; its intervals are {}. For any other setting, pass the --values to try",
                keys.join(", ")
            ),
            (None, _) => unreachable!("the first of some settings was found"),
        })
    })
}

/// Rejects too short a time, and an RPO that the durability settings rule out.
fn check_targets(args: &TuneArgs, checked: &ValidatedTest) -> Result<()> {
    if args.budget() < MIN_TIME {
        let [requested, min] = [args.budget(), MIN_TIME].map(humantime::format_duration);
        return Err(Failure::usage(format!(
            "--for {requested}: at least {min} are needed for a few runs"
        )));
    }
    let max_loss_s = match checked.system.guarantees().durability {
        Some(Durability::WithinSeconds(seconds)) => seconds,
        Some(Durability::Checkpointed) => f64::MIN_POSITIVE,
        Some(Durability::Always) | None => 0.0,
    };
    match args.rpo {
        Some(rpo) if max_loss_s > rpo.0.as_secs_f64() => Err(Failure::usage(format!(
            "--rpo {rpo}: the settings of {} allow a power loss to lose more than that; for strata, pass --set sync=always, or \
             sync=interval={rpo}",
            checked.spec.system
        ))),
        _ => Ok(()),
    }
}

/// Rejects values and write counts that cannot be tried.
fn check_values(args: &TuneArgs, base: &TestSpec) -> Result<()> {
    let curve_values = args.curves.as_ref().map_or(&[][..], |(_, values)| values);
    if args.values.len().max(1) * curve_values.len().max(1) > MAX_COMBINATIONS {
        return Err(Failure::usage(format!(
            "--values and --curves: more than {MAX_COMBINATIONS} combinations"
        )));
    }
    for (flag, values) in [("--values", &args.values[..]), ("--curves", curve_values)] {
        check_digit_groups(values).map_err(|why| Failure::usage(format!("{flag}: {why}")))?;
    }
    let values = args
        .vary
        .iter()
        .cycle()
        .zip(&args.values)
        .map(|pair| ("--values", pair));
    let curves = args
        .curves
        .iter()
        .flat_map(|(key, values)| values.iter().map(move |value| ("--curves", (key, value))));
    for (flag, (key, value)) in values.chain(curves) {
        let mut spec = base.clone();
        spec.settings.insert(key.clone(), Setting(value.clone()));
        setup::validate(spec, args.binary.clone()).map_err(|failure| failure.context(flag))?;
    }
    let keys = base.prefill.0 / prefill::VALUE;
    match args.writes {
        Some(writes) if fixes_prefill(args) && writes < keys + keys / 10 => {
            Err(Failure::usage(format!(
                "--writes {writes}: the prefill of {} already takes {keys} writes; pass at least 10 % more than that",
                base.prefill
            )))
        }
        _ => Ok(()),
    }
}

fn fixes_prefill(args: &TuneArgs) -> bool {
    args.from.is_some()
        || args.sizing.source.is_some()
        || args.deployment.prefill.or(args.sizing.state).is_some()
}

/// Returns the part of the design that is known before the pilot.
fn design(args: &TuneArgs, checked: &ValidatedTest) -> Design {
    let spec = &checked.spec;
    Design {
        only: args.vary.clone(),
        values: args.values.clone(),
        fixed_writes: args.writes.or(spec
            .overwrites
            .map(|more| more.max(500) + spec.prefill.0 / prefill::VALUE)),
        fixed_prefill: fixes_prefill(args),
        ..setup::design(checked)
    }
}

/// Returns the command that repeats the tuning in a directory.
fn repeat_command(args: &TuneArgs, directory: &Path) -> String {
    let flags = [
        ("--rto", args.rto.map(|time| time.to_string())),
        ("--memory", args.memory.map(|size| size.to_string())),
        ("--p99", args.p99.map(|time| time.to_string())),
        ("--disk", args.disk.map(|size| size.to_string())),
        (
            "--after",
            (!args.after.is_empty()).then(|| args.after.iter().join(",")),
        ),
        ("--for", args.time.map(|time| time.to_string())),
        (
            "--binary",
            args.binary.as_ref().map(|path| path.display().to_string()),
        ),
    ];
    let flags = Vec::from_iter(flags.into_iter().chain(args.sizing.trial_flags()));
    let flags = flags
        .iter()
        .filter_map(|(flag, value)| Some([*flag, value.as_deref()?]));
    let file = Store::spec(directory).display().to_string();
    text::shell::command(
        ["shakedown", "tune", &file]
            .into_iter()
            .chain(flags.flatten())
            .chain(args.quick.then_some("--quick"))
            .chain(args.sizing.shared_machine.then_some("--shared-machine")),
    )
}

/// Returns the header of a new tuning, without the commands that name its directory.
fn new_tuning(
    args: &TuneArgs,
    checked: &ValidatedTest,
    setting: IntervalSetting,
    sizing: &Sizing,
) -> Result<Tuning> {
    let base = &checked.spec;
    let seed = args.seed.unwrap_or_else(prepare::fresh_seed);
    let system = checked.system.name();
    let background = base.background.clone().unwrap_or_default();
    let mut design = design(args, checked);
    design.prefill_bytes = sizing.state_bytes;
    Ok(Tuning {
        name: system.to_owned(),
        seed,
        system: system.to_owned(),
        started: jiff::Timestamp::now().to_string(),
        version: text::RELEASE.into(),
        resume: String::new(),
        program: checked.program()?,
        machine: machine::facts(),
        setting: setting.key.to_owned(),
        unit: setting.unit,
        from: setting.from,
        to: setting.to,
        target: target(args.rto, args.rpo),
        after: sizing.judged[0],
        durability: checked.system.guarantees().durability,
        budget_s: args.budget().as_secs_f64(),
        // About half of the operations of a workload write.
        aimed_per_s: base
            .background
            .as_ref()
            .map_or(base.rate.div_ceil(2), |load| load.rate) as f64,
        limits: limits(args, Limits::default()),
        design: Some(design),
        write_bytes: background.value.0,
        trials: Vec::new(),
    })
}

fn after(name: &str) -> std::result::Result<Scenario, String> {
    // The name that `--nemesis` has for all kinds of kill.
    if name == "kill" {
        return Ok(Scenario::KillAll);
    }
    let mut known = Vec::from(Scenario::ALL);
    known.retain(|scenario| *scenario != Scenario::Control);
    let found = known.iter().find(|scenario| scenario.name() == name);
    found.copied().ok_or_else(|| {
        let names = Vec::from_iter(known.iter().map(|scenario| scenario.name()));
        format!("expected one of {}", names.join(", "))
    })
}

fn curves(text: &str) -> std::result::Result<(String, Vec<String>), String> {
    let (key, values) = text
        .split_once('=')
        .ok_or("expected a setting and its values, such as checkpoint.mode=full,incremental")?;
    Ok((
        key.trim().to_owned(),
        values
            .split(',')
            .map(|value| value.trim().to_owned())
            .unique()
            .collect(),
    ))
}

/// Returns the reports of the trials so far. `stopped` says why they have ended early.
pub(super) fn reports(directory: &Path, stopped: Option<Item>) -> Result<Reports> {
    let Records {
        tuning,
        sizing,
        mut experiment,
    } = setup::read(directory)?;
    experiment.omissions.splice(0..0, stopped);
    let report = Report::new(&experiment);
    Reports::with_advice(
        directory,
        &report,
        report.document(Vec::new()),
        released::tuning_json(&report, &tuning, &sizing),
    )
}
