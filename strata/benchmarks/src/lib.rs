//! `strata bench`: benchmarks of strata, alone and in comparison with etcd and Redis.
//!
//! Each subcommand has one file. [`puts`], [`checkpoint`], [`restart`] and [`failover`] run server processes.
//! [`capture`], [`increment`], [`archive`], [`restore`], [`replay`], [`install`] and [`memory`] run the [`engine`] in
//! this process. They share these modules:
//!
//! - [`server`] starts strata, etcd and Redis as child processes that exit with this one.
//! - [`client`] sends requests to them ([`http`], [`resp`], `grpc`), and [`load`] does so in a closed loop.
//! - [`state`] defines the preloaded data.
//! - [`report`] prints the results, with the parameters and caveats needed to interpret them.
//!
//! Runs of different systems alternate, so that they see similar conditions. Each pair of runs gives a ratio, and the
//! result is the median and range of the ratios. To add a subcommand, write a file with an `Args` struct and a `run`
//! that returns a [`report::Report`], and add it to [`Bench`] and [`run`].

mod amount;
mod archive;
mod capture;
mod checkpoint;
mod client;
mod engine;
mod failover;
#[cfg(feature = "etcd-grpc")]
mod grpc;
mod http;
mod increment;
mod install;
mod load;
mod memory;
mod puts;
mod replay;
mod report;
mod resp;
mod restart;
mod restore;
mod scratch;
mod server;
mod state;

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use report::Report;
use scratch::Scratch;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

#[derive(Debug, Subcommand)]
pub enum Bench {
    /// Write throughput and latency of a cluster, optionally compared with etcd
    Puts(puts::Puts),
    /// Write throughput during a checkpoint, by capture strategy, optionally compared with Redis
    Checkpoint(checkpoint::Checkpoint),
    /// Time from process start to the first served read, optionally compared with Redis
    Restart(restart::Restart),
    /// Time from killing the leader to the next acknowledged write, optionally compared with etcd
    Failover(failover::Failover),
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

/// Why a benchmark failed.
#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    #[error("{0}")]
    Usage(String),
    /// A system returned an error or an unexpected response.
    #[error("{what}: unexpected response {answer:?}")]
    Answer { what: String, answer: String },
    #[error("{0:#}")]
    Failed(anyhow::Error),
}

fn usage(text: impl Into<String>) -> anyhow::Error {
    BenchError::Usage(text.into()).into()
}

fn unexpected(what: impl Into<String>, response: impl Into<String>) -> anyhow::Error {
    let (what, response) = (what.into(), response.into());
    BenchError::Answer {
        what,
        answer: response,
    }
    .into()
}

/// The arguments that precede strata's subcommands in the running program: none for `strata` itself, or the name of the
/// command that embeds it.
static CALLED_BY: OnceLock<&'static [&'static str]> = OnceLock::new();

/// Returns the arguments that make the running program act as strata.
fn called_by() -> &'static [&'static str] {
    CALLED_BY.get().copied().unwrap_or_default()
}

/// Runs a benchmark from a program that acts as strata when it is given the arguments `called_by`.
pub fn run_as(bench: &Bench, called_by: &'static [&'static str]) -> Result<(), BenchError> {
    // A process calls this only once, so the value cannot be set already.
    let _ = CALLED_BY.set(called_by);
    run(bench)
}

pub fn run(bench: &Bench) -> Result<(), BenchError> {
    let result = match bench {
        Bench::Puts(puts) => measure(&puts.common, |dir| wait_for(puts.run(dir))),
        Bench::Checkpoint(checkpoint) => {
            measure(&checkpoint.common, |dir| wait_for(checkpoint.run(dir)))
        }
        Bench::Restart(restart) => measure(&restart.common, |dir| wait_for(restart.run(dir))),
        Bench::Failover(failover) => measure(&failover.common, |dir| wait_for(failover.run(dir))),
        Bench::Capture(capture) => measure(&capture.common, |_| capture.run()),
        Bench::Increment(increment) => measure(&increment.common, |dir| increment.run(dir)),
        Bench::Restore(restore) => measure(&restore.common, |dir| restore.run(dir)),
        Bench::Replay(replay) => measure(&replay.common, |dir| replay.run(dir)),
        Bench::Archive(archive) => measure(&archive.common, |dir| archive.run(dir)),
        Bench::Install(install) => measure(&install.common, |dir| install.run(dir)),
        Bench::Memory(memory) => measure(&memory.common, |_| memory.run()),
    };
    result.map_err(|error| error.downcast().unwrap_or_else(BenchError::Failed))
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

/// Blocks on the benchmark in this thread, because etcd and Redis are killed when the thread that started them exits.
fn wait_for(run: impl Future<Output = Result<Report>>) -> Result<Report> {
    let runtime = tokio::runtime::Runtime::new().context("cannot start the async runtime")?;
    runtime.block_on(run)
}

/// Polls `done` every `pause` until it returns a value, or fails on a timeout.
async fn until<T>(
    what: &str,
    limit: Duration,
    pause: Duration,
    mut done: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let started_at = Instant::now();
    loop {
        if let Some(value) = done().await? {
            return Ok(value);
        }
        if started_at.elapsed() > limit {
            bail!("timed out after {limit:?} waiting for {what}");
        }
        tokio::time::sleep(pause).await;
    }
}
