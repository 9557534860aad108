//! `shakedown sweep`.

use super::experiment::{finish, stopped, why_stopped};
use crate::cli::flags::{Deployment, Output, ReportFiles, RunsDir, heading};
use crate::exit::{self, Failure, Result};
use crate::experiment::sweep::SweepRunner;
use crate::experiment::sweep::grid::{self, SweepGrid};
use crate::experiment::sweep::spec::{RESERVED_FIELDS, SweepSpec};
use crate::experiment::{End, Reports, checked_run};
use crate::run::environment::machine;
use crate::run::profile::Profile;
use crate::run::{prepare, session};
use crate::run_store::remove_data_of_unfinished;
use crate::series::part::Part;
use crate::series::{self, descriptions};
use crate::spec::Span;
use clap::Args;
use results::amounts::pluralize;
use results::conclusion::Item;
use results::dir_lock::DirLock;
use results::experiment::{Experiment, Kind, Report, Store, Targets, Trial, backup_sections};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

#[derive(Debug, Args)]
pub struct SweepArgs {
    /// YAML file that defines the sweep; with --resume, the directory of a sweep
    #[arg(value_name = "SPEC|DIR")]
    pub sweep: PathBuf,
    /// Print the grid and the estimated duration, and exit
    #[arg(long)]
    pub plan: bool,
    /// Only regenerate the report; needs the directory of a sweep
    #[arg(long, conflicts_with_all = ["plan", "cell"])]
    pub report: bool,
    /// Add one run of this cell, and run nothing else; needs the directory of a sweep
    #[arg(long, value_name = "NUMBER")]
    pub cell: Option<u32>,
    /// Number of recoveries in each cell; overrides the spec
    #[arg(long, value_name = "N")]
    pub repeats: Option<u32>,
    /// Stop a cell early once its mean has this relative precision, such as 0.1; the least precise cells run first
    #[arg(long, value_name = "SHARE")]
    pub precision: Option<f64>,
    /// Number of runs without faults for each combination of settings; overrides the spec
    #[arg(long, value_name = "N")]
    pub controls: Option<u32>,
    /// Recommend the cheapest setting with which 95 % of recoveries finish within this time
    #[arg(long, value_name = "TIME")]
    pub rto: Option<Span>,
    /// Recommend only settings with which a power loss loses at most this time of writes; 0: no acknowledged write
    #[arg(long, value_name = "TIME", value_parser = rpo)]
    pub rpo: Option<Span>,
    /// Start no run that would not finish within this time; the sweep can be resumed later
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    #[command(flatten)]
    pub(crate) resume: crate::cli::flags::Resume,
    /// Run only this part of the settings, such as 2/8; give all machines the same --seed and combine the results with
    /// `shakedown merge`
    #[arg(long, value_name = "PART/PARTS")]
    pub part: Option<Part>,
    #[command(flatten)]
    pub(crate) deployment: Deployment,
    /// The values of the settings that are not given; default: test
    #[arg(long, help_heading = heading::SYSTEM)]
    pub(crate) profile: Option<Profile>,
    /// Fixes the order of runs, their operations and the times of their faults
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

pub fn run(args: &SweepArgs) -> Result<u8> {
    args.resume.check(Some(&args.sweep))?;
    crate::run::prepare::set_planning(args.plan);
    args.pages.check()?;
    let resumed = args.sweep.is_dir();
    run_spec(args, &read(args, resumed)?, resumed)
}

/// Runs a sweep of this spec: a new one, or the one whose directory the arguments name.
pub(super) fn run_spec(args: &SweepArgs, spec: &SweepSpec, resumed: bool) -> Result<u8> {
    let targets = targets(args.rto, args.rpo);
    if resumed && (args.report || is_closed(args)?) {
        return report(args, targets);
    }
    let grid = grid::build(spec, &args.binary)?;
    let seed = spec.seed.unwrap_or_else(prepare::fresh_seed);
    if args.plan {
        crate::cli::commands::preview_session(&grid.base, args.output)?;
        return print_plan(args, &grid, seed);
    }
    args.cell.map(|cell| grid.check_cell(cell)).transpose()?;
    session::with_session(&grid.base, args.output.quiet, async |session| {
        let (directory, _lock) = if resumed {
            (args.sweep.clone(), series::lock(&args.sweep)?)
        } else {
            begin(args, spec, &grid, seed)?
        };
        let mut experiment = Experiment::read(&directory).map_err(Failure::usage)?;
        let remedy = "pass the original with --binary, or start a new sweep";
        series::can_continue_with(
            &args.sweep,
            &experiment.program,
            &grid.base.program()?,
            remedy,
        )?;
        descriptions::pin(&directory, grid.plans.iter().map(|plan| &plan.spec))?;
        // A sweep that was merged from too few parts gets the cells of the others.
        if experiment.cells.len() < grid.plans.len() {
            experiment = grid.experiment(experiment);
        }
        experiment.targets = targets.or(experiment.targets);
        experiment.write(&directory)?;
        remove_data_of_unfinished(&directory)?;
        session
            .progress()
            .note(&format!("if this is interrupted: {}", experiment.resume));
        let runner = SweepRunner {
            grid: &grid,
            directory: &directory,
            binary: args.binary.clone(),
            until: args.time.map(|time| Instant::now() + time.0),
        };
        let ran = runner.run(session, &mut experiment, args.cell).await;
        session.progress().finish();
        let is_early = matches!(ran, Ok(End::Early));
        let stopped = why_stopped(session, &ran).or(is_early.then(|| stopped("the time ran out")));
        let reports = reports(&directory, experiment, stopped);
        finish(ran.map(drop), reports, (args.output, &args.pages))
    })
}

/// Returns whether the sweep to resume takes no further runs, so that it can only be reported.
fn is_closed(args: &SweepArgs) -> Result<bool> {
    let is_closed = Experiment::read(&args.sweep)
        .map_err(Failure::usage)?
        .is_closed;
    if is_closed && args.cell.is_some() {
        return Err(Failure::usage(format!(
            "--cell: the figures in {} cannot be mixed with those of this release; start a new sweep",
            args.sweep.display()
        )));
    }
    Ok(is_closed && !args.plan)
}

/// Writes the reports again, and stores the targets that were given.
fn report(args: &SweepArgs, targets: Targets) -> Result<u8> {
    // A sweep that is running keeps its own targets.
    let lock = (targets != Targets::default()).then(|| series::lock(&args.sweep));
    let mut experiment = Experiment::read(&args.sweep).map_err(Failure::usage)?;
    experiment.targets = targets.or(experiment.targets);
    if let Some(Ok(_)) = &lock {
        experiment.write(&args.sweep)?;
    }
    finish(
        Ok(()),
        reports(&args.sweep, experiment, None),
        (args.output, &args.pages),
    )
}

pub(super) fn targets(rto: Option<Span>, rpo: Option<Span>) -> Targets {
    Targets {
        rto_s: rto.map(|span| span.0.as_secs_f64()),
        rpo_s: rpo.map(|span| span.0.as_secs_f64()),
        ..Targets::default()
    }
}

/// Reads the spec from its file, with the flags applied, or from the directory of a sweep that is resumed.
fn read(args: &SweepArgs, resumed: bool) -> Result<SweepSpec> {
    if !resumed {
        if args.cell.is_some() || args.report {
            let flag = if args.report { "--report" } else { "--cell" };
            let why = format!("{} is not a sweep directory", args.sweep.display());
            return Err(Failure::usage(format!("{flag}: {why}")));
        }
        let mut spec = SweepSpec::read(&args.sweep)?;
        spec.check_axes()?;
        if args.rpo.is_some()
            && !spec
                .scenarios
                .iter()
                .any(|planned| planned.fault.may_lose())
        {
            return Err(Failure::usage(
                "--rpo: none of the sweep's scenarios measures lost writes; add `power-loss` to `scenarios`",
            ));
        }
        resolve_base(args, &mut spec)?;
        return Ok(SweepSpec {
            recoveries: args.repeats.unwrap_or(spec.recoveries),
            controls: args.controls.unwrap_or(spec.controls),
            seed: args.seed.or(spec.seed),
            part: args.part.or(spec.part),
            precision: args.precision.or(spec.precision),
            shared: Some(spec.shared.unwrap_or(true)),
            ..spec
        });
    }
    let fixed_flags = [
        (args.repeats.is_some(), "--repeats"),
        (args.controls.is_some(), "--controls"),
        (args.seed.is_some(), "--seed"),
        (args.part.is_some(), "--part"),
        (args.precision.is_some(), "--precision"),
        (
            args.deployment.is_given(),
            "--system, --set or another flag of the system",
        ),
        (args.profile.is_some(), "--profile"),
    ];
    if let Some((_, flag)) = fixed_flags.iter().find(|(is_set, _)| *is_set) {
        return Err(Failure::usage(format!(
            "{flag}: the sweep in {} has already started, so its spec cannot change",
            args.sweep.display()
        )));
    }
    let path = Kind::Sweep.spec(&args.sweep);
    if !path.is_file() {
        return Err(Failure::usage(format!(
            "{} is not a sweep directory: it has no sweep.yaml",
            args.sweep.display()
        )));
    }
    SweepSpec::read(&path)
}

/// Writes the flags and the defaults of the store into the base, so that the sweep resumes as it has started.
fn resolve_base(args: &SweepArgs, spec: &mut SweepSpec) -> Result<()> {
    let flags = &args.deployment;
    let inventory = flags
        .inventory
        .as_deref()
        .map(std::path::absolute)
        .transpose()?;
    let fields = serde_json::json!({
        "system": flags.system, "env": flags.env, "inventory": inventory, "nodes": flags.nodes, "prefill": flags.prefill,
    });
    // Either flag alone overrides what contradicts it in the file.
    match (flags.env.as_deref(), &inventory) {
        (None, Some(_)) => drop(spec.base.remove("env")),
        (Some(env), None) if crate::run::environment::machines::is_local(env) => {
            drop(spec.base.remove("inventory"))
        }
        _ => {}
    }
    for (name, value) in fields.as_object().into_iter().flatten() {
        if !value.is_null() {
            spec.base
                .insert(name.as_str().into(), serde_yaml::to_value(value)?);
        }
    }
    // A reserved field is an error in the file, but a store's defaults may have one.
    spec.base_spec()?;
    crate::spec::resolve::add_store_defaults(&mut spec.base)?;
    spec.base
        .retain(|field, _| !RESERVED_FIELDS.iter().any(|reserved| field == reserved));

    let mut base = spec.base_spec()?;
    base.set_all(&flags.settings)?;
    if let Some(profile) = args.profile {
        profile.apply_to(&mut base, args.binary.clone())?;
    }
    if !base.settings.is_empty() {
        spec.base
            .insert("settings".into(), serde_yaml::to_value(&base.settings)?);
    }
    Ok(())
}

fn begin(
    args: &SweepArgs,
    spec: &SweepSpec,
    grid: &SweepGrid,
    seed: u64,
) -> Result<(PathBuf, DirLock)> {
    let (runs, binary) = (&args.store.runs, args.binary.as_deref());
    let directory = series::new_dir(runs, "sweep", &spec.name, seed, binary)?;
    let stored = SweepSpec {
        seed: Some(seed),
        ..spec.clone()
    };
    let experiment = grid.experiment(Experiment {
        title: format!("Sweep {}", spec.name),
        seed,
        system: grid.base.spec.system.clone(),
        started: jiff::Timestamp::now().to_string(),
        version: text::RELEASE.into(),
        resume: directory.resume,
        program: grid.base.program()?,
        machine: machine::facts(),
        targets: targets(args.rto, args.rpo),
        ..Experiment::default()
    });
    Store::at(&directory.path).write(Kind::Sweep.spec_file(), &serde_yaml::to_string(&stored)?)?;
    // The experiment comes last, because it marks the directory as complete.
    experiment.write(&directory.path)?;
    Ok((directory.path, directory.lock))
}

fn print_plan(args: &SweepArgs, grid: &SweepGrid, seed: u64) -> Result<u8> {
    let experiment = grid.experiment(Experiment {
        seed,
        ..Experiment::default()
    });
    let (runs, estimate) = checked_run::estimate(&experiment, &grid.pace, &grid.plans);
    let cells = Vec::from_iter(grid.plans.iter().map(|plan| &plan.cell));
    let document = serde_json::json!({
        "cells": cells, "left_out": grid.left_out, "runs": runs, "estimate_s": estimate.as_secs(),
    });
    args.output.print(&document, || {
        for plan in &grid.plans {
            let cell = &plan.cell;
            let title = checked_run::title(cell.fault, &cell.settings);
            super::print_escaped(format_args!(
                "{:>4}  {title:<50} {}",
                cell.number,
                pluralize(plan.runs() as usize, "run")
            ));
        }
        for line in &grid.left_out {
            super::print_escaped(format_args!("skipped: {line}"));
        }
        println!(
            "{}, {}, about {}",
            pluralize(grid.plans.len(), "cell"),
            pluralize(runs, "run"),
            humantime::format_duration(estimate)
        );
    })?;
    Ok(exit::VALID)
}

/// Parses a duration, or 0 without a unit.
pub(super) fn rpo(text: &str) -> std::result::Result<Span, String> {
    match text {
        "0" => Ok(Span(Duration::ZERO)),
        text => text.parse(),
    }
}

/// Returns the reports of the runs so far. `stopped` says why they have ended early.
pub(super) fn reports(
    directory: &Path,
    mut experiment: Experiment,
    stopped: Option<Item>,
) -> Result<Reports> {
    experiment.omissions.splice(0..0, stopped);
    let usage = |trial: &Trial| {
        let run = &trial.check.as_ref()?.run;
        Some((
            run.clone(),
            results::BucketUsage::read(&directory.join(run))?,
        ))
    };
    let buckets = experiment.trials.iter().filter_map(usage).collect();
    let report = Report::new(&experiment);
    let document = report.document(backup_sections(&experiment, &buckets));
    let mut json = serde_json::json!({});
    if !buckets.is_empty() {
        json["buckets"] = serde_json::json!(buckets);
    }
    Reports::with_advice(directory, &report, document, json)
}
