//! `shakedown report`: regenerates the reports in a directory of any kind.

use crate::cli::flags::{Output, ReportFiles, RunsDir};
use crate::exit::{Failure, Result, VALID};
use crate::experiment::Reports;
use crate::experiment::compare::trials;
use crate::explore;
use crate::run::checks::evaluation;
use crate::suite;
use clap::Args;
use results::experiment::{Experiment, Kind};
use results::explore::Store;
use results::report::Document;
use results::suite::SuiteRunDir;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub struct Report {
    /// Directory of a run, a tuning, a sweep, a comparison, a suite run or an exploration; default: the newest run
    pub run: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Report) -> Result<u8> {
    crate::run_store::shared_run::learn_below(
        &args.run.clone().unwrap_or(args.store.runs.join("latest")),
    )?;
    let campaign = args.run.as_deref().map(campaign).transpose()?.flatten();
    let (document, report) = match campaign {
        Some(written) => written,
        None => {
            let directory = super::open_run(&args.run, &args.store.runs)?;
            let results = directory.read_results()?;
            let recorded =
                directory.recorded(&results, evaluation::read_history(&directory.history())?)?;
            (
                evaluation::write_reports(&directory, &recorded, &results)?,
                directory.report(),
            )
        }
    };
    args.pages.write(&document, Some(&report))?;
    let page = serde_json::json!({ "report": report });
    args.output.print_line(&page, || {
        super::print_escaped(format_args!("{}", report.display()))
    })?;
    Ok(VALID)
}

/// Writes the reports of a series, and returns its document and its page. Returns `None` for any other directory.
fn campaign(path: &Path) -> Result<Option<(Document, PathBuf)>> {
    let write = |reports: Reports| reports.write().map(|()| reports.document);
    let document = if Store::exists_at(path) {
        let store = Store::at(path);
        explore::publish(&store, &store.summary().map_err(Failure::usage)?)?
    } else if let Some(kind) = Kind::detect(path) {
        let experiment = Experiment::read(path).map_err(Failure::usage)?;
        write(match kind {
            Kind::Tuning => super::tune::reports(path, experiment, None)?,
            Kind::Sweep => super::sweep::reports(path, experiment, None)?,
            Kind::Comparison => trials::reports(path, experiment, None)?,
        })?
    } else if SuiteRunDir::exists_at(path) {
        suite::rewrite(&SuiteRunDir::at(path))?
    } else {
        return super::compare::rewrite(path);
    };
    Ok(Some((document, path.join("report.html"))))
}
