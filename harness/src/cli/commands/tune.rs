//! `shakedown tune`.

mod backups;
pub(super) mod sizing;

use super::experiment::{finish, why_stopped};
use crate::cli::flags::{Deployment, Output, ReportFiles, RunsDir, heading};
use crate::exit::{self, Failure, Result};
use crate::experiment::crash::intervals::is_time;
use crate::experiment::tune::Tuner;
use crate::experiment::tune::setup::{self, MIN_TIME};
use crate::experiment::{Reports, why_no_disks};
use crate::run::load::prefill;
use crate::run::prepare::{self, ValidatedTest};
use crate::run::profile::Profile;
use crate::run::session;
use crate::run_store::remove_data_of_unfinished;
use crate::series::vary::{MAX_COMBINATIONS, check_digit_groups};
use crate::series::{self, descriptions};
use crate::spec::{Background, Setting, Size, Span, TestSpec};
use clap::Args;
use itertools::Itertools;
use results::conclusion::Item;
use results::dir_lock::DirLock;
use results::experiment::{Durability, Experiment, Fault, Kind, Report, Store, Targets, TunePlan};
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
    /// 95 % of returning followers must catch up within this time, while the writes go on
    #[arg(long, value_name = "TIME")]
    pub catch_up: Option<Span>,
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
    /// Comma-separated faults to measure: kill-all, power-loss, partition, lag, kill-leader, pause-leader, kill-follower; or
    /// lose-everything to tune backups; default: the first four
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub after: Vec<Fault>,
    /// Time budget; default: 10m, or 5m if neither a store nor a state is given
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    /// Take a first look: one sample each of three intervals, with a small state, and no recommendation
    #[arg(long, conflicts_with_all = ["rto", "rpo", "memory", "p99", "disk", "time"])]
    pub quick: bool,
    /// Print the settings and faults that would be measured, and exit
    #[arg(long)]
    pub plan: bool,
    #[command(flatten)]
    pub(crate) resume: crate::cli::flags::Resume,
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
/// The fewest writes that each variant gets if the spec has `overwrites`.
const MIN_FIXED_WRITES: u64 = 500;

impl TuneArgs {
    fn targets(&self) -> Targets {
        Targets {
            catch_up_s: self.catch_up.map(|time| time.0.as_secs_f64()),
            p99_s: self.p99.map(|time| time.0.as_secs_f64()),
            memory_bytes: self.memory.map(|size| size.0 as f64),
            disk_bytes: self.disk.map(|size| size.0 as f64),
            ..super::sweep::targets(self.rto, self.rpo)
        }
    }

    fn budget(&self) -> Duration {
        let is_described = self.deployment.system.is_some()
            || fixes_prefill(self)
            || self.curves.is_some()
            // Its work is fixed, so it needs this time only on a very slow machine.
            || self.quick
            || self.after == [Fault::LoseEverything];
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
        let base = TestSpec::read(&Kind::Tuning.spec(path))?;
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
    if args.after.contains(&Fault::LoseEverything) {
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
    setup::check_capacity(&checked)?;
    let setting = setting(&checked, args)?;
    check_targets(args, &checked)?;
    check_values(args, &base)?;
    let (mut experiment, plan) = new_tuning(args, &checked, setting)?;
    if let Some(why) = why_own_disk {
        experiment.remarks.push(format!(
            "strata simulates the power losses itself, with disk=power-loss, because there are no simulated disks: {why}."
        ));
    }
    if args.plan {
        crate::cli::commands::preview_session(&checked, args.output)?;
        return print_plan(args, experiment, plan, &checked);
    }
    execute(args, &base, &checked, || {
        let (runs, binary) = (&args.store.runs, args.binary.as_deref());
        let directory = series::new_dir(runs, "tune", &experiment.system, experiment.seed, binary)?;
        experiment.resume = directory.resume;
        experiment.tuning = Some(plan);
        descriptions::pin(&directory.path, [&base])?;
        Store::at(&directory.path)
            .write(Kind::Tuning.spec_file(), &serde_yaml::to_string(&base)?)?;
        // The experiment comes last, because it marks the directory as complete.
        experiment.write(&directory.path)?;
        Ok((directory.path, experiment, directory.lock))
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
    open: impl FnOnce() -> Result<(PathBuf, Experiment, DirLock)>,
) -> Result<u8> {
    session::with_session(checked, args.output.quiet, async |session| {
        let (directory, mut experiment, _lock) = open()?;
        session
            .progress()
            .note(&format!("if this is interrupted: {}", experiment.resume));
        let tuner = Tuner {
            base,
            directory: &directory,
            binary: args.binary.clone(),
        };
        let ran = tuner.run(session, &mut experiment).await;
        session.progress().finish();
        let reports = reports(&directory, experiment, why_stopped(session, &ran));
        finish(ran, reports, (args.output, &args.pages))
    })
}

/// Prints the plan for a store of a typical speed. Nothing is started.
fn print_plan(
    args: &TuneArgs,
    mut experiment: Experiment,
    plan: TunePlan,
    checked: &ValidatedTest,
) -> Result<u8> {
    let lines = setup::preview(&mut experiment, plan, checked)?;
    args.output.print(&experiment, || {
        lines.iter().for_each(|line| super::print_escaped(format_args!("{line}")));
        println!("A pilot measures the speed of the store first, which may shift the intervals and change these estimates.");
    })?;
    Ok(exit::VALID)
}

/// Locks a tuning to resume, and stores its new targets and time, unless it cannot be continued.
fn reopen(
    args: &TuneArgs,
    path: &Path,
    checked: &ValidatedTest,
) -> Result<(PathBuf, Experiment, DirLock)> {
    let lock = series::lock(path)?;
    let experiment = resumed(args, path)?;
    // Other targets can be applied to the stored samples whatever has become of the store.
    if setup::plan_with_work(&experiment).is_some() {
        let remedy = "pass the original with --binary, or start a new tuning";
        series::can_continue_with(path, &experiment.program, &checked.program()?, remedy)?;
        descriptions::pin(path, [&checked.spec])?;
    }
    experiment.write(path)?;
    remove_data_of_unfinished(path)?;
    Ok((path.to_owned(), experiment, lock))
}

/// Reads a tuning to resume, and applies the new targets and the additional time.
fn resumed(args: &TuneArgs, path: &Path) -> Result<Experiment> {
    if Kind::detect(path) != Some(Kind::Tuning) {
        return Err(Failure::usage(format!(
            "{} is not a tuning directory: it lacks tune.yaml or experiment.json",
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
        || args.seed.is_some()
    {
        return Err(Failure::usage(format!(
            "{} has already started: only --rto, --catch-up, --rpo, --memory, --p99, --disk and --for can change",
            path.display()
        )));
    }
    let mut experiment = Experiment::read(path).map_err(Failure::usage)?;
    let measured = experiment
        .tuning
        .as_ref()
        .map(|plan| plan.faults.clone())
        .unwrap_or_default();
    if !args
        .after
        .iter()
        .all(|fault| experiment.judged.contains(fault))
    {
        let [given, judged] =
            [&args.after, &experiment.judged].map(|faults| faults.iter().join(","));
        return Err(Failure::usage(format!(
            "--after {given}: {} measures {judged}; start a new tuning for other faults",
            path.display()
        )));
    }
    if let Some(more) = args.time {
        experiment.budget_s = Some(experiment.spent_s() + more.0.as_secs_f64());
    }
    experiment.targets = args.targets().or(experiment.targets);
    experiment.judge(args.targets(), &measured);
    Ok(experiment)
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
    let has_own_data = args.sizing.source.is_some() || spec.data.is_some();
    spec.maintenance.get_or_insert(!has_own_data);
    // Each run schedules its own faults.
    spec.nemesis.clear();
    spec.schedule.clear();
    // The minimum of a file is meant for its own `time`, and these runs are far shorter.
    spec.min_ops = spec.min_ops.min(default_spec().min_ops);
    args.sizing.apply(&mut spec, &args.after)?;
    // A file keeps the settings that it was written for, and a tuning of backups times nothing that they change.
    let is_own = args.from.is_none() && !args.after.contains(&Fault::LoseEverything);
    let profile = args.profile.unwrap_or(if is_own {
        Profile::Stock
    } else {
        Profile::Test
    });
    profile.apply_to(&mut spec, args.binary.clone())?;
    Ok(spec)
}

/// Returns the interval setting that the user named, or else the system's first. One in seconds comes last, because its cycles
/// cannot be hurried, and most are too long for a tuning. It is chosen if the write rate never reaches the others.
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
    let found = found.map(|setting| match requested_key {
        Some(_) => *setting,
        None => setup::effective_interval(*setting, checked),
    });
    found.ok_or_else(|| {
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

/// Rejects values that cannot be tried.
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
    Ok(())
}

fn fixes_prefill(args: &TuneArgs) -> bool {
    args.from.is_some()
        || args.sizing.source.is_some()
        || args.deployment.prefill.or(args.sizing.state).is_some()
}

/// Returns the experiment and the plan of a new tuning, as far as they are known before the pilot.
fn new_tuning(
    args: &TuneArgs,
    checked: &ValidatedTest,
    setting: IntervalSetting,
) -> Result<(Experiment, TunePlan)> {
    let axis = args.vary.as_deref().unwrap_or(setting.key);
    if args.curves.as_ref().is_some_and(|(key, _)| key == axis) {
        return Err(Failure::usage(format!(
            "--curves: {axis} is already varied; pass its values with --values"
        )));
    }
    let current = checked.system.setting(setting.key);
    let requested = if axis == setting.key {
        &args.values[..]
    } else {
        &[]
    };
    for value in current.iter().chain(requested) {
        setting.check(value).map_err(Failure::usage)?;
    }
    let (spec, faults) = (
        &checked.spec,
        args.after.iter().copied().unique().collect_vec(),
    );
    let (experiment, plan) = setup::begin(
        checked,
        args.binary.clone(),
        setting.key,
        &faults,
        args.targets(),
    )?;
    let mut experiment = Experiment {
        seed: args.seed.unwrap_or_else(prepare::fresh_seed),
        program: checked.program()?,
        axis: axis.to_owned(),
        budget_s: Some(args.budget().as_secs_f64()),
        is_quick: args.quick,
        ..experiment
    };
    let mut plan = TunePlan {
        axis: axis.to_owned(),
        values: args.values.clone(),
        curves: args.curves.clone(),
        fixed_writes: spec
            .overwrites
            .map(|more| more.max(MIN_FIXED_WRITES) + spec.prefill.0 / prefill::VALUE),
        fixed_prefill: fixes_prefill(args),
        ..plan
    };
    sizing::complete(args, checked, &mut experiment, &mut plan)?;
    plan.design.prefill_bytes = experiment.state_bytes;
    Ok((experiment, plan))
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
pub(super) fn reports(
    directory: &Path,
    mut experiment: Experiment,
    stopped: Option<Item>,
) -> Result<Reports> {
    experiment.omissions.splice(0..0, stopped);
    let report = Report::new(&experiment);
    let json = serde_json::json!({"effects": experiment.effects()});
    Reports::with_advice(directory, &report, report.document(Vec::new()), json)
}
