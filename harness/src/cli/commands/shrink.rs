//! `shakedown shrink`: reduces an invalid run to a smaller spec that still fails, or the findings that an exploration has left.

use crate::cli::flags::{Output, ReportFiles, RunsDir, heading};
use crate::exit::{At as _, Failure, INVALID, Result, UNKNOWN};
use crate::explore;
use crate::investigate::shrink::attempts::Rule;
use crate::investigate::shrink::search::{invalid_checks, summarize_size};
use crate::investigate::shrink::{SearchLimits, ShrinkOutcome, ShrinkSearch, StopReason, storage};
use crate::run::{prepare, session};
use crate::series::{can_continue_with, lock};
use crate::spec::{Span, TestSpec};
use clap::Args;
use results::RunDir;
use results::explore::Store;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct Shrink {
    /// Directory of an invalid run, or of an exploration with findings; shrinking it again resumes the search
    pub run: PathBuf,
    /// Maximum number of runs per candidate; default: derived from the failure rate, or 3 with --min-failures
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub repeats: Option<u32>,
    /// Minimum number of runs in which a candidate must fail; default: 1 with --repeats
    #[arg(long, value_name = "RUNS", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub min_failures: Option<u32>,
    /// Time budget; no run is started that would exceed it
    #[arg(long = "for", value_name = "TIME", default_value = "1h")]
    pub time: Span,
    /// Also write the smaller spec to this file
    #[arg(long, value_name = "YAML", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Shrink) -> Result<u8> {
    if Store::exists_at(&args.run) {
        return reduce_findings(args);
    }
    let rule = match (args.repeats, args.min_failures) {
        (None, None) => Rule::BY_FREQUENCY,
        (repeats, min_failures) => Rule {
            repeats: repeats.unwrap_or(3),
            least: min_failures.unwrap_or(1),
        },
    };
    if rule.least > rule.repeats {
        return Err(Failure::usage(format!(
            "--min-failures {}: more than --repeats {}",
            rule.least, rule.repeats
        )));
    }
    let directory = RunDir::open(&args.run).map_err(Failure::usage)?;
    let results = directory.read_results().map_err(Failure::usage)?;
    let checks = invalid_checks(&results);
    if checks.is_empty() {
        let why = "no check proved a violation, so there is nothing to shrink";
        return Err(format!("{why} ({})", results.reason)).usage_at(directory.path());
    }
    args.out
        .as_deref()
        .map(crate::cli::flags::check_writable)
        .transpose()?;
    let checked = storage::base_test(&directory, args.binary.clone())?;
    session::with_session(&checked, args.output.quiet, async |session| {
        checked.print_differences(&directory.spec());
        let mut attempts = storage::attempts(directory.path())?;
        let search = ShrinkSearch {
            base: checked.spec.clone(),
            checks,
            limits: SearchLimits {
                rule,
                time: args.time.0,
            },
            binary: args.binary.clone(),
            runs: args.store.runs.clone(),
        };
        let shrunk = search.run(session, &mut attempts).await?;
        session.progress().finish();
        let smallest = storage::save_smallest(directory.path(), &search, &shrunk)?;
        if let Some(path) = args.out.as_ref().filter(|_| shrunk.reproduced.failed > 0) {
            crate::series::create_parent(path)?;
            storage::write_spec(path, &shrunk.smallest)?;
        }
        print(args, &search.base, &shrunk, &smallest)?;
        Ok(match shrunk.reproduced.failed {
            0 => UNKNOWN,
            _ => INVALID,
        })
    })
}

fn reduce_findings(args: &Shrink) -> Result<u8> {
    if args.repeats.is_some() || args.min_failures.is_some() || args.out.is_some() {
        let why = "--repeats, --min-failures and --out are for a single run. An exploration takes only --for and --binary";
        return Err(why).usage_at(&args.run);
    }
    let store = Store::at(&args.run.canonicalize().usage_at(&args.run)?);
    if store.summary()?.findings.is_empty() {
        return Err("this exploration has no findings, so there is nothing to shrink")
            .usage_at(&args.run);
    }
    let spec = TestSpec::read(&Store::spec(store.path()))?;
    let checked = prepare::check_explorable(spec, args.binary.clone())?;
    session::with_session(&checked, args.output.quiet, async |session| {
        let _lock = lock(store.path())?;
        let advice = "the findings are of the earlier one";
        can_continue_with(
            store.path(),
            &store.header()?.program,
            &checked.program()?,
            advice,
        )?;
        let reduced = explore::reduce_remaining(&store, args.binary.clone(), session, args.time.0);
        let (summary, document) = reduced.await?;
        session.progress().finish();
        let output = (args.output, &ReportFiles::default());
        super::print_result(&document, &summary, output, Some(&store.report()))?;
        Ok(summary.conclusion.status().exit_code())
    })
}

fn print(args: &Shrink, base: &TestSpec, shrunk: &ShrinkOutcome, smallest: &Path) -> Result<()> {
    let mut document = serde_json::to_value(shrunk)?;
    document["from"] = serde_json::to_value(base)?;
    if shrunk.reproduced.failed > 0 {
        document["spec_file"] = smallest.display().to_string().into();
    }
    let yaml = serde_yaml::to_string(&shrunk.smallest)?;
    args.output.print(&document, || {
        println!(
            "{}",
            match shrunk.ended {
                StopReason::Smallest => "nothing smaller fails",
                StopReason::TimeIsUp => "time ran out; repeat the command to continue",
                StopReason::Interrupted => "interrupted; repeat the command to continue",
                StopReason::NotReproduced =>
                    "the run did not fail again, so it can't be shrunk; more --repeats may help",
            }
        );
        println!("from      {}", summarize_size(base));
        println!("to        {}", summarize_size(&shrunk.smallest));
        println!(
            "fails in  {} of {} runs ({} runs in total)",
            shrunk.reproduced.failed, shrunk.reproduced.runs, shrunk.runs
        );
        if shrunk.reproduced.failed > 0 {
            println!("\n{yaml}");
            super::print_escaped(format_args!(
                "repeat: {}",
                crate::series::command_line("test", smallest, args.binary.as_deref())
            ));
        }
    })
}
