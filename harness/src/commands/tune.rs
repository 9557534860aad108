//! `shakedown tune`.

mod backups;
mod sizing;

use super::sweep::target;
use crate::campaigns;
use crate::campaigns::tune::Tuner;
use crate::campaigns::tune::design::is_time;
use crate::campaigns::tune::setup::{self, MIN_TIME};
use crate::exit::{self, At as _, Failure, Result};
use crate::flags::{Deployment, Output, ReportFiles, RunsDir};
use crate::run::prepare::{self, ValidatedTest};
use crate::run::{machine, prefill, session};
use crate::spec::{Background, Setting, Size, Span, TestSpec};
use clap::Args;
use results::sweep::{Durability, Scenario};
use results::tune::{Design, Limits, Method, Outcome, Sizing, Store, Tradeoff, Tuning};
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
    /// The fault to recover from: kill-all, power-loss, kill-leader, kill-follower, partition, lag, or lose-everything
    /// to tune backups
    #[arg(long, value_name = "FAULT", default_value = "kill-all", value_parser = after)]
    pub after: Scenario,
    /// Time budget; default: 10m
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    #[command(flatten)]
    pub(crate) resume: crate::flags::Resume,
    /// The only setting to vary; default: the checkpoint interval, and other settings that may change a recovery
    #[arg(long, value_name = "KEY")]
    pub vary: Option<String>,
    /// Comma-separated values of that setting to compare with the current one
    #[arg(long, requires = "vary", value_delimiter = ',')]
    pub values: Vec<String>,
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

pub fn run(args: &TuneArgs) -> Result<u8> {
    args.resume.check(args.from.as_deref())?;
    let existing = match &args.from {
        Some(path) if path.is_dir() => Some((path, resumed(args, path)?)),
        _ => None,
    };
    let base = match &existing {
        Some((path, _)) => TestSpec::read(&Store::spec(path))?,
        None => base(args)?,
    };
    let checked = setup::validate(base.clone(), args.binary.clone())?;
    if let Some(need) = setup::restart_requirement(args.after, &checked) {
        // All else has been validated, so only the size of the state can be wrong.
        base.validate().map_err(|_| {
            Failure::usage(format!(
                "a state of {} is too large for trials that are whole runs; to predict it from a smaller one, tune needs {need}",
                base.prefill
            ))
        })?;
    }
    if args.after == Scenario::LoseEverything && existing.is_none() {
        return backups::run(args, base);
    }
    let setting = setting(&checked, existing.as_ref().map(|(_, tuning)| tuning), args)?;
    if existing.is_none() {
        check_targets(args, &checked)?;
        check_values(args, &base)?;
    }
    let sizing = match existing {
        Some(_) => None,
        None => Some(sizing::new(args, &checked, setting)?),
    };
    session::with_session(&checked, args.output.quiet, async |session| {
        let store = match (&existing, &sizing) {
            (Some((path, _)), _) => Store::at(path),
            (None, Some(sizing)) => {
                sizing::check_environment(sizing, session.environment())?;
                if let Some(need) = setup::restart_requirement(args.after, &checked) {
                    session.progress().note(&format!(
                        "each trial is a whole run of all servers: cold restarts need {need}"
                    ));
                }
                begin(args, &base, &checked, setting, sizing)?
            }
            (None, None) => unreachable!("a new tuning has a sizing"),
        };
        let _lock = campaigns::lock(store.path())?;
        if let Some((_, tuning)) = &existing {
            store.write_header(tuning).map_err(Failure::usage)?;
        }
        let resume = Store::read(store.path())?.resume;
        session
            .progress()
            .note(&format!("if this is interrupted: {resume}"));
        let engine = Tuner {
            base: &base,
            store: &store,
            binary: args.binary.clone(),
        };
        engine.run(session).await?;
        session.progress().finish();
        report(args, &store)
    })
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
        || args.seed.or(args.writes).is_some()
    {
        return Err(Failure::usage(format!(
            "{} has already started: only --rto, --rpo, --memory, --p99, --disk and --for can change",
            path.display()
        )));
    }
    let mut tuning = Store::read(path).map_err(Failure::usage)?;
    // The released field has a default, so only the command line shows whether that value was given.
    let is_given = args.after != Scenario::KillAll
        || std::env::args_os().any(|arg| arg == "--after" || arg == "--after=kill-all");
    if is_given && args.after != tuning.after {
        return Err(Failure::usage(format!(
            "--after {}: {} measures {}; start a new tuning for another fault",
            args.after,
            path.display(),
            tuning.after
        )));
    }
    if let Some(more) = args.time {
        tuning.budget_s += more.0.as_secs_f64() - tuning.left_s();
    }
    let target = target(args.rto, args.rpo);
    tuning.target.rto_ms = target.rto_ms.or(tuning.target.rto_ms);
    tuning.target.rpo_s = target.rpo_s.or(tuning.target.rpo_s);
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

/// Returns the spec of all runs. Without a file, the load is a stream of writes that two cores sustain with room to
/// spare.
fn base(args: &TuneArgs) -> Result<TestSpec> {
    let mut spec = match &args.from {
        Some(path) => TestSpec::read(path)?,
        None => TestSpec {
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
        .with_defaults_of(args.deployment.system.as_deref())?,
    };
    spec.name = "tune".into();
    // Maintenance would change the user's data before they are timed. A compaction, for one, discards their history.
    spec.maintenance.get_or_insert(args.sizing.source.is_none());
    // Each run schedules its own faults.
    spec.nemesis.clear();
    spec.schedule.clear();
    args.deployment.apply_to(&mut spec)?;
    args.sizing.apply(&mut spec)?;
    Ok(spec)
}

/// Returns the interval setting that the user named, or else the system's first. One in seconds comes last, because its cycles
/// cannot be hurried, and most are too long for a tuning.
fn setting(
    checked: &ValidatedTest,
    existing: Option<&Tuning>,
    args: &TuneArgs,
) -> Result<IntervalSetting> {
    let settings = checked.system.intervals();
    let requested_key = existing
        .map(|tuning| &tuning.setting)
        .or(args.vary.as_ref());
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

/// Rejects a missing target, and an RPO that the durability settings rule out.
fn check_targets(args: &TuneArgs, checked: &ValidatedTest) -> Result<()> {
    if args.rto.is_none() && limits(args, Limits::default()) == Limits::default() {
        return Err(Failure::usage(
            "--rto is missing: pass the maximum recovery time, for example --rto 2s",
        ));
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
    for (key, value) in args.vary.iter().cycle().zip(&args.values) {
        let mut spec = base.clone();
        spec.settings.insert(key.clone(), Setting(value.clone()));
        setup::validate(spec, args.binary.clone())
            .map_err(|failure| failure.context("--values"))?;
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
fn design(args: &TuneArgs, checked: &ValidatedTest, directory: &Path) -> Design {
    let (design, spec) = (setup::design(args.after, checked), &checked.spec);
    let flags = [
        ("--rto", args.rto.map(|time| time.to_string())),
        ("--memory", args.memory.map(|size| size.to_string())),
        ("--p99", args.p99.map(|time| time.to_string())),
        ("--disk", args.disk.map(|size| size.to_string())),
        (
            "--after",
            (args.after != Scenario::KillAll).then(|| args.after.to_string()),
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
    Design {
        only: args.vary.clone(),
        values: args.values.clone(),
        fixed_writes: args.writes.or(spec
            .overwrites
            .map(|more| more.max(500) + spec.prefill.0 / prefill::VALUE)
            .filter(|_| design.method == Method::Restarts)),
        fixed_prefill: fixes_prefill(args),

        control: text::shell::command(
            ["shakedown", "tune", &file]
                .into_iter()
                .chain(flags.flatten())
                .chain(args.sizing.shared_machine.then_some("--shared-machine")),
        ),
        ..design
    }
}

fn begin(
    args: &TuneArgs,
    base: &TestSpec,
    checked: &ValidatedTest,
    setting: IntervalSetting,
    sizing: &Sizing,
) -> Result<Store> {
    let time = args.time.map_or(DEFAULT_TIME, |time| time.0);
    if time < MIN_TIME {
        let [requested, min] = [time, MIN_TIME].map(humantime::format_duration);
        return Err(Failure::usage(format!(
            "--for {requested}: at least {min} are needed for a few runs"
        )));
    }
    let seed = args.seed.unwrap_or_else(prepare::fresh_seed);
    let system = checked.system.name();
    let (runs, binary) = (&args.store.runs, args.binary.as_deref());
    let (path, resume) = campaigns::new_dir(runs, "tune", system, seed, binary);
    let background = base.background.clone().unwrap_or_default();
    let mut design = design(args, checked, &path);
    design.prefill_bytes = sizing.state_bytes;
    // Write the sizing first, because a directory with a `tune.json` counts as complete.
    std::fs::create_dir_all(&path).usage_at(&path)?;
    sizing.write(&path).map_err(Failure::usage)?;
    let tuning = Tuning {
        name: system.to_owned(),
        seed,
        system: system.to_owned(),
        started: jiff::Timestamp::now().to_string(),
        version: text::RELEASE.into(),
        resume,
        program: checked.program()?,
        machine: machine::facts(),
        setting: setting.key.to_owned(),
        unit: setting.unit,
        from: setting.from,
        to: setting.to,
        target: target(args.rto, args.rpo),
        after: args.after,
        durability: checked.system.guarantees().durability,
        budget_s: time.as_secs_f64(),
        // About half of the operations of a workload write.
        aimed_per_s: base
            .background
            .as_ref()
            .map_or(base.rate.div_ceil(2), |load| load.rate) as f64,
        limits: limits(args, Limits::default()),
        design: Some(design),
        write_bytes: background.value.0,
        trials: Vec::new(),
    };
    Store::create(&path, &serde_yaml::to_string(base)?, &tuning).map_err(Failure::usage)
}

fn after(name: &str) -> std::result::Result<Scenario, String> {
    let mut known = Vec::from(Scenario::ALL);
    known.retain(|scenario| *scenario != Scenario::Control);
    let found = known.iter().find(|scenario| scenario.name() == name);
    found.copied().ok_or_else(|| {
        let names = Vec::from_iter(known.iter().map(|scenario| scenario.name()));
        format!("expected one of {}", names.join(", "))
    })
}

/// Writes the report of the trials so far, and prints it.
fn report(args: &TuneArgs, store: &Store) -> Result<u8> {
    let tuning = Store::read(store.path()).map_err(Failure::usage)?;
    let sizing = Sizing::read(store.path()).map_err(Failure::usage)?;
    let sizing = sizing.unwrap_or_else(|| Sizing::converted(&tuning));
    let tradeoff = Tradeoff::new(&tuning, &sizing);
    let (result, document) = (&tradeoff.answer, tradeoff.document(&tuning, &sizing));
    let json = serde_json::json!({
        "tuning": tuning,
        "trials": tuning.trials,
        "answer": result,
        "outcome": result.outcome,
        "sentence": tradeoff.sentence(&tuning, &sizing),
        "effects": result.controlled.as_ref().map_or(&[][..], |found| &found.effects),
        "sizing": (!sizing.is_converted).then_some(&sizing),
        "tradeoff": tradeoff,
    });
    store.write("results.json", &serde_json::to_string_pretty(&json)?)?;
    store.write("report.html", &document.html())?;
    super::print_result(
        &document,
        &json,
        (args.output, &args.pages),
        Some(&store.report()),
    )?;
    Ok(match result.outcome {
        _ if !result.violations.is_empty() => exit::INVALID,
        Outcome::Found | Outcome::Indifferent => exit::VALID,
        Outcome::Impossible => exit::THRESHOLD,
        Outcome::Unsure => exit::UNKNOWN,
    })
}
