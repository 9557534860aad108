//! `shakedown analyze`: checks and measures a recorded run again.

use crate::cli::flags::{CheckLimits, Output, ReportFiles, RunsDir};
use crate::exit::Result;
use crate::progress::Progress;
use crate::run::checks::evaluation;
use crate::spec::stored::SavedSpec;
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Analyze {
    /// Run directory; default: the newest run
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub limits: CheckLimits,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Analyze) -> Result<u8> {
    let directory = super::open_run(&args.run, &args.store.runs)?;
    let stored = SavedSpec::read(&directory)?;
    crate::run_store::shared_run::prepare_analysis(&directory)?;
    let mut spec = stored.spec;
    spec.check_time = args.limits.check_time.unwrap_or(spec.check_time);
    spec.check_memory = args.limits.check_memory.unwrap_or(spec.check_memory);
    let progress = Progress::new(args.output.quiet);
    let checked = evaluation::evaluate(directory, &spec, &progress)?;
    progress.finish();
    super::print_run_result(&checked, args.output, &args.pages)?;
    Ok(checked.results.conclusion.status().exit_code())
}
