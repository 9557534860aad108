//! `shakedown merge`: combines the parts of a suite run, sweep or exploration into one result.

use crate::cli::flags::{Output, ReportFiles, RunsDir, heading};
use crate::exit::{Failure, Result};
use crate::explore;
use crate::merge::{self, PartKind};
use crate::suite;
use clap::Args;
use results::experiment::Experiment;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Merge {
    /// Directories of the parts, or parent directories such as CI artifacts; the newest part in each is used
    #[arg(value_name = "DIR", required = true)]
    pub parts: Vec<PathBuf>,
    /// Also write the JUnit report of a merged suite run to this file
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    junit: Option<PathBuf>,
    /// Copy the reports, and what it takes to repeat each failure, to this directory, for a CI job to upload
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    export: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Merge) -> Result<u8> {
    let (contents, directories) = merge::newest_parts(&args.parts)?;
    if contents != PartKind::SuiteRun && (args.junit.is_some() || args.export.is_some()) {
        return Err(Failure::usage(
            "--junit and --export are for the parts of a suite run",
        ));
    }
    if let Some(export) = &args.export {
        suite::export::check(export, &directories)?;
    }
    match contents {
        PartKind::SuiteRun => {
            let (suite_run, summary, document) = merge::suite(&directories, &args.store.runs)?;
            suite::deliver(
                &suite_run,
                &summary,
                args.junit.as_deref(),
                args.export.as_deref(),
            )?;
            super::print_result(
                &document,
                &summary,
                (args.output, &args.pages),
                Some(&suite_run.report()),
            )?;
            Ok(summary.conclusion.status().exit_code())
        }
        PartKind::Exploration => {
            let store = merge::exploration(&directories, &args.store.runs)?;
            let summary = store.summary()?;
            super::print_result(
                &explore::publish(&store, &summary)?,
                &summary,
                (args.output, &args.pages),
                Some(&store.report()),
            )?;
            Ok(summary.conclusion.status().exit_code())
        }
        PartKind::Sweep => {
            let directory = merge::sweep(&directories, &args.store.runs)?;
            let reports = super::sweep::reports(&directory, Experiment::read(&directory)?, None);
            super::experiment::finish(Ok(()), reports, (args.output, &args.pages))
        }
    }
}
