//! The commands, one module each. Every `run` function returns the command's exit code.

pub(crate) mod accept;
pub(crate) mod analyze;
pub(crate) mod bench;
pub(crate) mod bisect;
pub(crate) mod check;
pub(crate) mod cluster;
pub(crate) mod compare;
pub(crate) mod completions;
pub(crate) mod convert;
pub(crate) mod doctor;
pub(crate) mod evidence;
mod experiment;
pub(crate) mod explore;
pub(crate) mod gc;
pub(crate) mod gen_history;
pub(crate) mod heal;
mod history_file;
pub(crate) mod list;
pub(crate) mod man;
pub(crate) mod merge;
pub(crate) mod report;
pub(crate) mod serve;
pub(crate) mod shrink;
pub(crate) mod sim;
pub(crate) mod suite;
pub(crate) mod sweep;
pub(crate) mod system;
pub(crate) mod test;
pub(crate) mod tune;

use crate::cli::flags::{Output, ReportFiles};
use crate::exit::{Failure, Result};
use crate::experiment::FIGURE_FILE;
use crate::progress::Progress;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::prepare::ValidatedTest;
use crate::run::session;
use results::RunDir;
use results::report::Document;
use serde::Serialize;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

/// Does for `--plan` what starts a session: it checks the environment, and names the machines.
fn preview_session(checked: &ValidatedTest, output: Output) -> Result<()> {
    session::choose_environment(checked)?;
    if checked.system.servers().is_none() {
        return Ok(());
    }
    for line in crate::run::environment::machines::planned(&checked.spec)? {
        let line = text::shown::inline(&line);
        if output.json {
            eprintln!("{line}");
        } else {
            println!("{line}");
        }
    }
    Ok(())
}

/// Returns whether standard output should be coloured.
fn colour() -> bool {
    std::io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Returns the number of CPUs that this process may use, or 0 if it is unknown.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(0, |cores| cores.get())
}

/// Returns a progress display that is shown only on a terminal, for commands that are usually fast.
fn progress(quiet: bool) -> Progress {
    Progress::new(quiet || !std::io::stderr().is_terminal())
}

/// Prints a line that may contain user input or server responses, with control characters escaped.
fn print_escaped(line: std::fmt::Arguments<'_>) {
    println!(
        "{}",
        text::shown::lines(&text::shown::inline(&line.to_string()))
    );
}

/// Opens the given run directory, or else the newest run.
fn open_run(named: &Option<PathBuf>, runs: &Path) -> Result<RunDir> {
    let path = named.clone().unwrap_or_else(|| runs.join("latest"));
    let directory = RunDir::open(&path).map_err(Failure::usage)?;
    directory.check_format().map_err(Failure::usage)?;
    Ok(directory)
}

/// Writes a result to the requested report files, and prints it as text or JSON. `report` is the path of its HTML
/// report.
fn print_result(
    document: &Document,
    value: &impl Serialize,
    (output, pages): (Output, &ReportFiles),
    report: Option<&Path>,
) -> Result<()> {
    pages.write(document, report)?;
    output.print(value, || {
        print!("{}", document.terminal(colour()));
        if let Some(path) = report {
            let figure = path.with_file_name(FIGURE_FILE);
            if path.ends_with("report.html") && figure.exists() {
                print_escaped(format_args!("figure: {}", figure.display()));
            }
            print_escaped(format_args!("report: {}", path.display()));
        }
    })
}

/// Prints the result of a run and writes the requested report files.
fn print_run_result(checked: &CheckedRun, output: Output, pages: &ReportFiles) -> Result<()> {
    let report = checked.directory.report();
    print_result(
        &checked.report,
        &checked.results,
        (output, pages),
        Some(&report),
    )
}
