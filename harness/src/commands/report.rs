//! `shakedown report`: regenerates the reports of a checked run or an exploration.

use crate::campaigns::explore;
use crate::exit::{Failure, Result, VALID};
use crate::flags::{Output, ReportFiles, RunsDir};
use crate::run::evaluation;
use clap::Args;
use results::explore::Store;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Report {
    /// Directory of a run or of an exploration; default: the newest run
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Report) -> Result<u8> {
    let (document, report) =
        if let Some(path) = args.run.as_ref().filter(|path| Store::exists_at(path)) {
            let store = Store::at(path);
            let summary = store.summary().map_err(Failure::usage)?;
            (explore::publish(&store, &summary)?, store.report())
        } else {
            let directory = super::open_run(&args.run, &args.store.runs)?;
            let results = directory.read_results()?;
            let recorded =
                directory.recorded(&results, evaluation::read_history(&directory.history())?)?;
            (
                evaluation::write_reports(&directory, &recorded, &results)?,
                directory.report(),
            )
        };
    args.pages.write(&document)?;
    let page = serde_json::json!({ "report": report });
    args.output.print_line(&page, || {
        super::print_escaped(format_args!("{}", report.display()))
    })?;
    Ok(VALID)
}
