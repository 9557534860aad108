//! The commands, one file each. Each returns its exit code.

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

use crate::exit::{Failure, Result};
use crate::flags::{Output, Pages};
use crate::progress::Progress;
use crate::run::judge::Judged;
use results::Folder;
use results::report::Document;
use serde::Serialize;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

/// Whether standard output takes colour.
fn colour() -> bool {
    std::io::stdout().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Cores that this process may use.
fn cores() -> usize {
    std::thread::available_parallelism().map_or(0, |cores| cores.get())
}

/// Progress of commands that take long only now and then: shown on a terminal, and nowhere else.
fn progress(quiet: bool) -> Progress {
    Progress::new(quiet || !std::io::stderr().is_terminal())
}

/// Prints a line in which there are names of users or answers of servers.
fn say(line: std::fmt::Arguments<'_>) {
    println!("{}", text::shown::word(&line.to_string()));
}

/// The folder of a run that was named, or of the newest.
fn folder(named: &Option<PathBuf>, runs: &Path) -> Result<Folder> {
    let path = named.clone().unwrap_or_else(|| runs.join("latest"));
    Folder::open(&path).map_err(Failure::usage)
}

/// Tells what came of something: in the files that were asked for, and in the terminal or as JSON. `report`: its page.
fn tell(
    said: &Document,
    value: &impl Serialize,
    (output, pages): (Output, &Pages),
    report: Option<&Path>,
) -> Result<()> {
    pages.write(said)?;
    output.print(value, || {
        print!("{}", said.terminal(colour()));
        if let Some(path) = report {
            say(format_args!("report: {}", path.display()));
        }
    })
}

/// Tells the verdict of a run.
fn tell_run(judged: &Judged, output: Output, pages: &Pages) -> Result<()> {
    let report = judged.folder.report();
    tell(
        &judged.said,
        &judged.results,
        (output, pages),
        Some(&report),
    )
}

// Where it was found before.
pub use crate::cli::run;
