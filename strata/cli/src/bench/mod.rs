//! `strata bench`: benchmarks of strata's parts, which run in this process. `shakedown compare` measures whole
//! clusters.
//!
//! Each subcommand has one file. They share [`engine`], a state machine of a given size, and [`report`], which prints
//! the results with the parameters and caveats needed to interpret them. To add a subcommand, write a file with an
//! `Args` struct and a `run` that returns a [`report::Report`], and add it to [`Bench`] and [`run`].

mod amount;
mod archive;
mod capture;
mod engine;
mod increment;
mod install;
mod memory;
mod replay;
mod report;
mod restore;
mod scratch;

use anyhow::Result;
use clap::{Args, Subcommand};
use report::Report;
use scratch::Scratch;
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub enum Bench {
    /// How long a capture pauses the state machine, by state size
    Capture(capture::Capture),
    /// Size of an incremental checkpoint relative to the changed pages
    Increment(increment::Increment),
    /// Speed of loading a checkpoint
    Restore(restore::Restore),
    /// Speed of reading and applying the log at startup
    Replay(replay::Replay),
    /// Bytes archived for a change, and restore speed compared with a plain download
    Archive(archive::Archive),
    /// Bytes that InstallSnapshot sends compared with a full snapshot, and resends after a broken connection
    Install(install::Install),
    /// Resident bytes per byte of data, at rest and while a checkpoint is held
    Memory(memory::Memory),
}

/// Options that every subcommand accepts.
#[derive(Debug, Args)]
struct Common {
    /// Parent directory for the temporary data directories
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Print one JSON document on standard output
    #[arg(long)]
    json: bool,
}

/// Runs a benchmark, and prints its report.
pub fn run(bench: &Bench) -> Result<()> {
    match bench {
        Bench::Capture(capture) => measure(&capture.common, |_| capture.run()),
        Bench::Increment(increment) => measure(&increment.common, |dir| increment.run(dir)),
        Bench::Restore(restore) => measure(&restore.common, |dir| restore.run(dir)),
        Bench::Replay(replay) => measure(&replay.common, |dir| replay.run(dir)),
        Bench::Archive(archive) => measure(&archive.common, |dir| archive.run(dir)),
        Bench::Install(install) => measure(&install.common, |dir| install.run(dir)),
        Bench::Memory(memory) => measure(&memory.common, |_| memory.run()),
    }
}

/// Runs a benchmark in a temporary directory, and prints its report.
fn measure(common: &Common, run: impl FnOnce(&Scratch) -> Result<Report>) -> Result<()> {
    let scratch = Scratch::new(common.dir.as_deref())?;
    let report = run(&scratch)?;
    if common.json {
        println!("{}", report.json());
    } else {
        print!("{}", report.text());
    }
    Ok(())
}
