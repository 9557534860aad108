//! `shakedown sim`: runs strata's replicas on simulated disks, network and clocks, once for each seed.

use crate::cli::flags::Output;
use crate::exit::{Failure, Result, UNKNOWN, VALID};
use crate::simulated::Simulated;
use crate::spec::Span;
use clap::Args;
use results::conclusion::{Conclusion, Outcome, Subject};
use serde_json::{Map, Value, json};
use simulation::campaign::{self, Detection, Summary};
use simulation::{Options, Report};
use std::io::IsTerminal;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use strata::bugs::Bug;

#[derive(Clone, Debug, Args)]
pub struct Sim {
    /// Number of seeds [default: 1000]; for planted bugs, the number of trials, each with its own seeds [default: 3]
    #[arg(long, value_name = "N", conflicts_with = "seed")]
    pub repeats: Option<u64>,
    /// First seed
    #[arg(long, default_value_t = 0)]
    pub from: u64,
    /// Run this workload instead of the simulation's own clients; join several with +
    #[arg(long, value_name = "NAME", conflicts_with_all = ["bug", "bugs"])]
    pub workload: Option<String>,
    /// Run only this seed and print its details
    #[arg(long, conflicts_with = "from")]
    pub seed: Option<u64>,
    /// Stop after this time, for example 5m
    #[arg(long = "for")]
    pub time: Option<Span>,
    /// Stop at the first violation
    #[arg(long)]
    pub fail_fast: bool,
    /// Number of threads; default: one per CPU
    #[arg(long)]
    pub threads: Option<usize>,
    /// Plant this bug and count the seeds until it is found (needs a build with `--features bugs`)
    #[arg(
        long,
        value_name = "NAME",
        conflicts_with = "seed",
        help_heading = "Planted bugs"
    )]
    pub bug: Option<String>,
    /// Plant every known bug in turn and print a table of the results
    #[arg(long, conflicts_with_all = ["seed", "bug"], help_heading = "Planted bugs")]
    pub bugs: bool,
    /// Maximum number of seeds per trial
    #[arg(long, default_value_t = 10_000, help_heading = "Planted bugs")]
    pub limit: u64,
    /// List the planted bugs with their sources
    #[arg(long, help_heading = "Planted bugs")]
    pub list_bugs: bool,
    #[command(flatten)]
    pub output: Output,
}

/// The default of `--repeats`.
const DEFAULT_SEEDS: u64 = 1_000;
/// The default of `--repeats` for planted bugs.
const DEFAULT_TRIALS: u64 = 3;
/// Interval between progress lines when standard error is not a terminal.
const HEARTBEAT: Duration = Duration::from_secs(10);

pub fn run(args: &Sim) -> Result<u8> {
    if args.list_bugs {
        return list(args);
    }
    if args.bugs || args.bug.is_some() {
        return hunt(args);
    }
    if let Some(name) = &args.workload {
        workload(name)?;
    }
    match args.seed {
        Some(seed) => run_one(args, seed),
        None => run_many(args),
    }
}

fn workload(name: &str) -> Result<Box<dyn workloads::Workload>> {
    let workload =
        workloads::by_name(name).map_err(|error| Failure::usage(format!("workload: {error}")))?;
    if workload.blocks().contains(&workloads::keys::WATCH) {
        Err(Failure::usage(
            "workload: watch: strata has no subscriptions",
        ))
    } else {
        Ok(workload)
    }
}

/// Simulates one seed, with the workload's clients if `--workload` is given.
fn simulate(args: &Sim, seed: u64) -> Report {
    let options = Options::from_seed(seed);
    match args.workload.as_deref().map(workload) {
        Some(Ok(workload)) => {
            let load = Simulated::new(workload, seed, options.clients);
            simulation::run_with(seed, &options, Box::new(load))
        }
        // An unknown workload name has already been rejected.
        Some(Err(_)) | None => simulation::run(seed, &options),
    }
}

fn threads(args: &Sim) -> usize {
    args.threads.unwrap_or_else(super::cores).max(1)
}

/// Simulates one seed and prints its details.
fn run_one(args: &Sim, seed: u64) -> Result<u8> {
    let started_at = Instant::now();
    let options = Options::from_seed(seed);
    let report = simulate(args, seed);
    let document = json!({
        "seed": seed, "violation": report.violation.as_ref().map(ToString::to_string),
        "trace": format!("{:016x}", report.trace), "events": report.events,
        "simulated_ms": report.simulated_ms, "acknowledged": report.acknowledged,
        "undecided": report.undecided,
    });
    args.output.print_line(&document, || {
        let simulated = report.simulated_ms as f64 / 1e3;
        println!("{options:#?}");
        println!(
            "seed {seed}: {} events, {simulated:.1} s simulated in {:.2} s, {} requests acknowledged, trace {:016x}",
            report.events,
            started_at.elapsed().as_secs_f64(),
            report.acknowledged,
            report.trace
        );
        match &report.violation {
            None if report.undecided => println!("not decided by the checkers"),
            None => println!("no violation"),
            Some(violation) => println!("VIOLATION at {simulated:.3} s: {violation}"),
        }
    })?;
    let outcome = match (&report.violation, report.undecided) {
        (Some(_), _) => Outcome::Violated,
        (None, true) => Outcome::NotJudged,
        (None, false) => Outcome::Passed,
    };
    let mut conclusion = Conclusion::default();
    conclusion.add(Subject::Run, format!("with seed {seed}"), outcome, "");
    Ok(conclusion.status().exit_code())
}

fn run_many(args: &Sim) -> Result<u8> {
    let seed_count = args.repeats.unwrap_or(DEFAULT_SEEDS);
    if seed_count == 0 {
        return Err(Failure::usage("--repeats must be at least 1"));
    }
    let timed_out = AtomicBool::new(false);
    let last_shown = Mutex::new(Instant::now());
    let terminal = std::io::stderr().is_terminal();
    let started_at = Instant::now();
    let limit = args.time.as_ref().map(|span| span.0);
    let progress = |seeds: u64, violations: usize| {
        if limit.is_some_and(|limit| started_at.elapsed() >= limit) {
            timed_out.store(true, Ordering::Relaxed);
        }
        let Ok(mut last) = last_shown.lock() else {
            return;
        };
        let every = if terminal {
            Duration::from_millis(200)
        } else {
            HEARTBEAT
        };
        if last.elapsed() >= every {
            *last = Instant::now();
            let rate = seeds as f64 / started_at.elapsed().as_secs_f64();
            let end = if terminal { "\r" } else { "\n" };
            eprint!(
                "{seeds} of {} seeds, {rate:.0}/s, {violations} violations{end}",
                seed_count
            );
        }
    };
    let summary = campaign::run_seeds(
        args.from,
        seed_count,
        threads(args),
        args.fail_fast,
        &timed_out,
        &progress,
        &|seed| simulate(args, seed),
    );
    if terminal {
        eprintln!();
    }
    let document = document(args, &summary);
    args.output
        .print_line(&document, || print_summary(args, &summary))?;
    let decided = summary.seeds - summary.undecided;
    let mut conclusion = Conclusion::default();
    for (seeds, outcome) in [
        (summary.violations.len() as u64, Outcome::Violated),
        (summary.undecided, Outcome::NotJudged),
        (decided, Outcome::Passed),
    ] {
        if seeds > 0 {
            conclusion.add(Subject::Run, format!("of {seeds} seeds"), outcome, "");
        }
    }
    Ok(conclusion.status().exit_code())
}

/// Returns the seeds per second, and the simulated seconds per real second.
fn speed(summary: &Summary) -> (f64, f64) {
    let seconds = summary.elapsed.as_secs_f64();
    let simulated = summary.simulated.as_secs_f64();
    (summary.seeds as f64 / seconds, simulated / seconds)
}

fn document(args: &Sim, summary: &Summary) -> Value {
    let coverage = summary.coverage.all();
    let coverage = coverage.map(|(path, times, _)| (path.to_owned(), Value::from(times)));
    let violations = summary.violations.iter().map(|report| {
        let violation = report.violation.as_ref().map(ToString::to_string);
        json!({"seed": report.seed, "violation": violation})
    });
    let (rate, ratio) = speed(summary);
    json!({
        "first": args.from, "seeds": summary.seeds, "seconds": summary.elapsed.as_secs_f64(),
        "seeds_per_s": rate, "simulated_s": summary.simulated.as_secs_f64(),
        "simulated_per_real": ratio, "events": summary.events,
        "acknowledged": summary.acknowledged, "undecided": summary.undecided,
        "violations": Vec::from_iter(violations), "coverage": Map::from_iter(coverage),
    })
}

fn print_summary(args: &Sim, summary: &Summary) {
    let (rate, ratio) = speed(summary);
    print!("{}", summary.coverage);
    println!(
        "\n{} seeds from {} in {:.1} s: {rate:.1} seeds/s, {ratio:.0} s simulated per second ({} threads); \
         {} events, {} requests acknowledged",
        summary.seeds,
        args.from,
        summary.elapsed.as_secs_f64(),
        threads(args),
        summary.events,
        summary.acknowledged
    );
    if summary.undecided > 0 {
        println!(
            "{} histories were not decided by the checkers",
            summary.undecided
        );
    }
    if summary.violations.is_empty() {
        println!("no violation");
    }
    for report in summary.violations.iter().take(10) {
        if let Some(violation) = &report.violation {
            println!("\nVIOLATION in seed {}: {violation}", report.seed);
            let workload = args.workload.as_ref();
            let workload = workload.map_or(String::new(), |name| format!(" --workload {name}"));
            println!("repeat: shakedown sim{workload} --seed {}", report.seed);
        }
    }
    if summary.violations.len() > 10 {
        println!("\n... and {} more", summary.violations.len() - 10);
    }
}

fn list(args: &Sim) -> Result<u8> {
    let bugs = Bug::ALL.iter();
    let bugs = bugs
        .map(|bug| json!({"name": bug.name(), "what": bug.description(), "source": bug.source()}));
    args.output.print_line(&Vec::from_iter(bugs), || {
        for bug in Bug::ALL {
            println!(
                "{:<32} {} ({})",
                bug.name(),
                bug.description(),
                bug.source()
            );
        }
    })?;
    Ok(VALID)
}

fn hunt(args: &Sim) -> Result<u8> {
    let trials = args.repeats.unwrap_or(DEFAULT_TRIALS).max(1);
    let selected_bugs: Vec<Bug> = match &args.bug {
        None => Bug::ALL.to_vec(),
        Some(name) => {
            let bug = Bug::from_name(name).ok_or_else(|| {
                Failure::usage(format!(
                    "no planted bug is named {name:?}; `shakedown sim --list-bugs` shows all"
                ))
            })?;
            vec![bug]
        }
    };
    let never_stop = AtomicBool::new(false);
    let mut detections: Vec<(Bug, Detection)> = Vec::new();
    for bug in selected_bugs {
        let hunt = campaign::detect(bug, trials, args.limit, &never_stop).ok_or_else(|| {
            Failure::usage(
                "this build has no planted bugs; use `cargo run --release --features bugs -- sim --bugs`",
            )
        })?;
        eprintln!(
            "{}: found in {} of {} trials",
            bug.name(),
            hunt.found(),
            hunt.trials.len()
        );
        detections.push((bug, hunt));
    }
    let rows = detections.iter().map(|(bug, hunt)| {
        json!({
            "bug": bug.name(), "trials": hunt.trials.len(), "found": hunt.found(),
            "median_seeds": hunt.median().map(|median| median.0),
            "median_seconds": hunt.median().map(|median| median.1),
            "limit": args.limit, "seed": hunt.first_violation.as_ref().map(|violation| violation.0),
            "violation": hunt.first_violation.as_ref().map(|violation| &violation.1),
        })
    });
    args.output.print_line(&Vec::from_iter(rows), || {
        println!("| bug | what is wrong | published as | found | median seeds | median seconds |");
        println!("|---|---|---|---|---|---|");
        for (bug, hunt) in &detections {
            let (seeds, seconds) = hunt.median().map_or(
                (format!("> {}", args.limit), "-".to_owned()),
                |(seeds, seconds)| (seeds.to_string(), format!("{seconds:.2}")),
            );
            println!(
                "| `{}` | {} | {} | {} of {} | {seeds} | {seconds} |",
                bug.name(),
                bug.description(),
                bug.source(),
                hunt.found(),
                hunt.trials.len()
            );
        }
        if let [(_, hunt)] = detections.as_slice()
            && let Some((seed, violation)) = &hunt.first_violation
        {
            println!("\nseed {seed}: {violation}");
        }
    })?;
    let all = detections
        .iter()
        .all(|(_, hunt)| hunt.found() == hunt.trials.len());
    Ok(if all { VALID } else { UNKNOWN })
}
