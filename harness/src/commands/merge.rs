//! `shakedown merge`: combines the parts of a suite run, sweep or exploration into one result.

use crate::campaigns::explore;
use crate::campaigns::merge::{self, PartKind};
use crate::campaigns::sweep::SweepEnd;
use crate::exit::{Result, code_of};
use crate::flags::{Output, ReportFiles, RunsDir};
use clap::Args;
use results::sweep::Target;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Merge {
    /// Directories of the parts, or parent directories such as CI artifacts; the newest part in each is used
    #[arg(value_name = "DIR", required = true)]
    pub parts: Vec<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Merge) -> Result<u8> {
    let (contents, directories) = merge::newest_parts(&args.parts)?;
    match contents {
        PartKind::SuiteRun => {
            let (suite_run, summary, document) = merge::suite(&directories, &args.store.runs)?;
            super::print_result(
                &document,
                &summary,
                (args.output, &args.pages),
                Some(&suite_run.report()),
            )?;
            Ok(super::suite::code_of(summary.outcome))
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
            Ok(code_of(summary.valid))
        }
        PartKind::Sweep => {
            let store = merge::sweep(&directories, &args.store.runs)?;
            super::sweep::report(
                Target::default(),
                (args.output, &args.pages),
                &store,
                SweepEnd::Complete,
            )
        }
    }
}
