//! `shakedown suite`: runs the tests of a suite file. One execution of a suite is a suite run.

use crate::cli::flags::{Output, ReportFiles, RunsDir, check_writable, heading};
use crate::exit::{self, Failure, Result};
use crate::run::environment::machine;
use crate::run::{prepare, session};
use crate::series::part::Part;
use crate::series::{can_continue_with, descriptions, stamp};
use crate::spec::Span;
use crate::suite::runner::FinishedSuiteRun;
use crate::suite::runner::{self, SuiteRunner, approximate_duration};
use crate::suite::spec::{Overrides, Resolution};
use crate::suite::{self, Copies, TestSuite};
use clap::Args;
use results::suite::store::{Corpus, History, SuiteDir, SuiteRunDir, peek};
use results::suite::{FailingSeed, Links, Plan, RunOutcome, overview};
use results::{Program, run_dir};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct SuiteArgs {
    /// YAML file with the tests
    pub spec: PathBuf,
    /// Print the planned runs and their estimated duration, and exit
    #[arg(long)]
    pub plan: bool,
    /// Print which tests have been failing in recent suite runs, since when and why, and exit
    #[arg(long, conflicts_with_all = ["plan", "resume", "junit"])]
    pub recent_failures: bool,
    /// Print how often each known bug was found and its control passed, over all suite runs, and exit
    #[arg(long, conflicts_with_all = ["plan", "recent_failures", "resume", "junit"])]
    pub known_bugs: bool,
    /// Directory with the releases that the tests name, each as SYSTEM-RELEASE
    #[arg(
        long,
        value_name = "DIR",
        env = "SHAKEDOWN_RELEASES",
        default_value = "releases",
        help_heading = heading::SYSTEM
    )]
    pub releases: PathBuf,
    /// Number of runs of each test; default: from the suite file
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000), help_heading = "Selection")]
    pub repeats: Option<u32>,
    /// Maximum number of times to run a test that misses its known bug
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100), help_heading = "Selection")]
    pub attempts: u32,
    /// Maximum number of clusters at once, for explorations and for tests that measure no time [default: 1 for tests; as
    /// `explore` for explorations]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub jobs: Option<u16>,
    /// Resume the newest suite run if it did not finish
    #[arg(long)]
    pub resume: bool,
    /// Time budget, for example 6h; every test must run once, and then those with the fewest runs go first
    #[arg(
        long = "for",
        alias = "time",
        value_name = "TIME",
        help_heading = "Selection"
    )]
    pub time: Option<Span>,
    /// Number of reruns of a failing seed, to measure its failure rate; default: from the suite file
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=1_000), help_heading = "After a violation")]
    pub reruns: Option<u32>,
    /// Time budget for shrinking violations, 0s for none; default: from the suite file, else a quarter of --for, else
    /// 10m
    #[arg(long, value_name = "TIME", help_heading = "After a violation")]
    pub shrink: Option<Span>,
    /// Neither shrink violations nor reduce the findings of explorations; the same as --shrink 0s
    #[arg(long, conflicts_with = "shrink", help_heading = "After a violation")]
    no_shrink: bool,
    /// Keep the servers' data of runs that did not pass; logs are always kept
    #[arg(long, help_heading = heading::OUTPUT)]
    pub keep_data: bool,
    /// Base seed for tests that do not list their own seeds
    #[arg(long, help_heading = "Selection")]
    pub seed: Option<u64>,
    /// Run only this test and its control; may be repeated
    #[arg(long, value_name = "TEST", help_heading = "Selection")]
    pub only: Vec<String>,
    /// Run only this part of the tests, for example 2/8; `shakedown merge` combines the parts
    #[arg(long, value_name = "PART/PARTS", help_heading = "Selection")]
    pub part: Option<Part>,
    /// Environment: auto, netns, loopback, ssh or vagrant
    #[arg(long, help_heading = heading::SYSTEM)]
    pub env: Option<String>,
    /// For ssh, the file that lists the machines; for vagrant, the directory of the Vagrantfile
    #[arg(long, visible_alias = "hosts", value_name = "PATH", help_heading = heading::SYSTEM)]
    inventory: Option<PathBuf>,
    /// System for every test that does not vary it
    #[arg(long, help_heading = heading::SYSTEM)]
    system: Option<String>,
    /// A setting of the system for every test; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SYSTEM)]
    pub settings: Vec<String>,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN", help_heading = heading::SYSTEM)]
    pub binary: Option<PathBuf>,
    /// Also write the JUnit report to this file, starting when the suite run begins
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub junit: Option<PathBuf>,
    /// Copy the reports, and what it takes to repeat each failure, to this directory, for a CI job to upload
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    export: Option<PathBuf>,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &SuiteArgs) -> Result<u8> {
    crate::run::prepare::set_planning(args.plan);
    let overrides = Overrides {
        env: args.env.clone(),
        settings: args.settings.clone(),
        only: args.only.clone(),
        part: args.part,
        reruns: args.reruns,
        repeats: args.repeats,
        releases: args.binary.is_none().then(|| args.releases.clone()),
        keep_missing: args.known_bugs,
    };
    let copies = Copies {
        junit: args.junit.clone(),
        html: args.pages.html.clone(),
        markdown: args.pages.markdown.clone(),
    };
    args.pages.check()?;
    args.junit.as_deref().map(check_writable).transpose()?;
    if !args.plan {
        copies.withdraw()?;
        if let Some(export) = &args.export {
            suite::export::check(export, std::slice::from_ref(&args.spec))?;
        }
    }
    let resolution = Resolution {
        system: args.system.clone(),
        inventory: args.inventory.clone(),
        is_earlier: false,
    };
    let mut suite = TestSuite::read(&args.spec, &overrides, &resolution)?;
    suite.shrink = (args.no_shrink.then_some(Span(Duration::ZERO)))
        .or(args.shrink)
        .or(suite.shrink);
    if args.known_bugs {
        let board =
            suite::board::Board::load(&suite, &SuiteDir::path_of(&args.store.runs, &suite.name))?;
        super::print_result(
            &board.document(&args.spec),
            &board,
            (args.output, &args.pages),
            None,
        )?;
        return Ok(exit::VALID);
    }
    if args.recent_failures {
        let directory = SuiteDir::path_of(&args.store.runs, &suite.name);
        let all = suite::latest_suite_runs(&directory)?;
        let findings = suite::latest_findings(&directory, &all);
        let report_document = overview::document(&suite.name, &all, &findings, Links::Nowhere);
        super::print_result(&report_document, &all, (args.output, &args.pages), None)?;
        return Ok(exit::VALID);
    }
    let checked = suite.check(args.binary.as_ref(), &args.spec.display().to_string())?;
    if args.plan {
        crate::cli::commands::preview_session(&checked, args.output)?;
        return print_plan(args, &suite);
    }
    session::with_session(&checked, args.output.quiet, async |session| {
        let jobs = args.jobs.map(usize::from);
        let session = &session.with_jobs(jobs)?;
        let suite_dir = suite::open(&args.store.runs, &suite.name)?;
        let history = suite_dir.history().map_err(read_failure)?;
        let corpus = suite_dir.corpus(&history).map_err(read_failure)?;
        if args.resume
            && let Some((_, plan)) = suite_dir.unfinished().map_err(read_failure)?
            && !has_planned_tests(&suite, &plan)?
        {
            let earlier = TestSuite::read(
                &args.spec,
                &overrides,
                &Resolution {
                    is_earlier: true,
                    ..resolution
                },
            )?;
            if has_planned_tests(&earlier, &plan)? {
                suite.tests = earlier.tests;
            }
        }
        // Tests of known bugs and of specific releases have their own programs, which their runs record.
        let is_shared = suite
            .tests
            .iter()
            .all(|test| test.release.is_none() && test.known.is_none());
        let program = checked.program()?.filter(|_| is_shared);
        let (suite_run, plan) =
            resume_or_start(args, &suite, &suite_dir, &history, &corpus, program)?;
        descriptions::pin(suite_run.path(), suite.tests.iter().map(|test| &test.spec))?;
        let mut remarks = orphaned_seed_remarks(&corpus.failing, &suite, args);
        remarks.extend(suite.left_out.iter().cloned());
        remarks.extend(suite.deviations(args.binary.as_ref(), &args.spec.display().to_string())?);
        session.progress().note(&format!(
            "suite {}, seed {}, directory {}; to resume after an interruption: {}",
            suite.name,
            plan.seed,
            suite_run.path().display(),
            plan.resume
        ));
        let runner = SuiteRunner {
            suite: &suite,
            plan: &plan,
            directory: &suite_run,
            history,
            corpus,
            budget: args.time.map(|time| time.0),
            binary: args.binary.clone(),
            remarks,
            copies,
            keep_data: args.keep_data,
        };
        let executed = async {
            let FinishedSuiteRun {
                mut summary,
                history,
            } = runner
                .run(session, args.attempts, jobs.unwrap_or(1))
                .await?;
            session.progress().finish();
            let report_document = suite::conclude(&suite_run, &mut summary, &history)?;
            suite::deliver(
                &suite_run,
                &summary,
                args.junit.as_deref(),
                args.export.as_deref(),
            )?;
            super::print_result(
                &report_document,
                &summary,
                (args.output, &args.pages),
                Some(&suite_run.report()),
            )?;
            Ok(summary.conclusion.status().exit_code())
        };
        exit::unless_violated(executed.await, || {
            let runs = suite_run.lines().unwrap_or_default();
            runs.iter().any(|run| run.ended == RunOutcome::Invalid)
        })
    })
}

/// Returns the suite run to resume, or starts a new one.
fn resume_or_start(
    args: &SuiteArgs,
    suite: &TestSuite,
    suite_dir: &SuiteDir,
    history: &History,
    corpus: &Corpus,
    program: Option<Program>,
) -> Result<(SuiteRunDir, Plan)> {
    if args.resume
        && let Some((suite_run, plan)) = suite_dir.unfinished().map_err(read_failure)?
    {
        let remedy = "pass the original with --binary, or omit --resume to start a new suite run";
        can_continue_with(suite_run.path(), &plan.program, &program, remedy)?;
        check_unchanged(suite, args, &plan, &suite_run)?;
        return Ok((suite_run, plan));
    }
    let seed = args.seed.or(suite.seed);
    let seed = seed.unwrap_or_else(prepare::fresh_seed);
    let now = jiff::Timestamp::now();
    let suite_run = suite_dir.begin(&stamp(now))?;
    let plan = Plan {
        night: suite_run.name(),
        started: now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
        machine: machine::facts(),
        budget_s: args.time.map(|time| time.0.as_secs()),
        part: args.part.map(|part| part.to_string()),
        resume: suite::resume_command(std::env::args()),
        program,
        ..runner::plan_runs(suite, seed, &corpus.failing, &history.runs)?
    };
    // Write the plan before any test runs, so that the suite run can be resumed.
    suite_run.write_header(&plan)?;
    Ok((suite_run, plan))
}

/// Returns a remark if failing seeds belong to tests that were removed from the suite, so that they are not silently
/// forgotten.
fn orphaned_seed_remarks(
    failing: &[FailingSeed],
    suite: &TestSuite,
    args: &SuiteArgs,
) -> Vec<String> {
    let known = |name: &str| suite.tests.iter().any(|test| test.name() == name);
    let names = failing.iter().map(|failing| failing.test.as_str());
    let names: BTreeSet<&str> = names.filter(|name| !known(name)).collect();
    // With --only and --part, the other tests are excluded on purpose.
    if names.is_empty() || !args.only.is_empty() || args.part.is_some() {
        Vec::new()
    } else {
        vec![format!(
            "Some failing seeds belong to tests that are no longer in the suite: {}.",
            Vec::from_iter(names).join(", ")
        )]
    }
}

/// Classifies a read error. A malformed record was edited by hand and is a usage error; anything else is a harness
/// failure.
fn read_failure(error: run_dir::Error) -> Failure {
    match error {
        run_dir::Error::Line { .. } | run_dir::Error::Document { .. } => Failure::usage(error),
        other => other.into(),
    }
}

fn has_planned_tests(suite: &TestSuite, original: &Plan) -> Result<bool> {
    let now = runner::plan_runs(suite, original.seed, &[], &[])?;
    let tests = |plan: &Plan| {
        let tests = plan.tests.clone().into_iter();
        Vec::from_iter(tests.map(|test| (test.name, test.seeds, test.expect, test.spec)))
    };
    Ok(tests(&now) == tests(original))
}

/// Checks that a resumed suite run has the same seed, budget and tests that it started with.
fn check_unchanged(
    suite: &TestSuite,
    args: &SuiteArgs,
    original: &Plan,
    suite_run: &SuiteRunDir,
) -> Result<()> {
    let seed = args.seed.or(suite.seed);
    let changed_part = match () {
        () if seed.is_some_and(|seed| seed != original.seed) => "the seed",
        () if args.time.is_some() != original.budget_s.is_some() => "the use of --for",
        () if !has_planned_tests(suite, original)? => "the suite",
        () => return Ok(()),
    };
    Err(Failure::usage(format!(
        "--resume: {changed_part} has changed since {} started; omit --resume to start a new suite run",
        suite_run.path().display()
    )))
}

fn print_plan(args: &SuiteArgs, suite: &TestSuite) -> Result<u8> {
    let seed = args.seed.or(suite.seed);
    let suite_dir = SuiteDir::path_of(&args.store.runs, &suite.name);
    let (failing, history) = peek(&suite_dir).map_err(read_failure)?;
    let plan_seed = seed.unwrap_or_else(prepare::fresh_seed);
    let mut plan = runner::plan_runs(suite, plan_seed, &failing, &history)?;
    plan.budget_s = args.time.map(|time| time.0.as_secs());
    args.output.print(&plan, || {
        print!("{}", results::suite::plan(&plan));
        let runs = |test: &results::suite::Test| test.seeds.len() + test.corpus.len();
        let tests = plan.tests.iter();
        let all: f64 = tests.map(|test| runs(test) as f64 * test.takes_s).sum();
        match args.time {
            Some(time) => println!("each test once, and then those with the fewest runs so far, for {time}"),
            None => println!(
                "{} runs, about {}; a violation adds {} reruns of its seed, and the time to shrink it",
                plan.tests.iter().map(runs).sum::<usize>(),
                approximate_duration(Duration::from_secs_f64(all)),
                plan.reruns
            ),
        }
        if seed.is_none() {
            println!("each suite run draws new seeds; use --seed {plan_seed} to get these");
        }
    })?;
    Ok(exit::VALID)
}
