//! `shakedown bench` without a subcommand: measures the interpreter's throughput with clients that respond at once. The
//! history is written to disk as in any run.

use crate::cli::flags::Output;
use crate::exit::{Failure, Result, VALID};
use crate::run::load::interpreter::{Clock, Interpreter, Recorder};
use crate::run::session;
use checker::history::Header;
use clap::Args;
use std::time::{Duration, Instant};
use systems::System;
use testbed::NodeId;
use tokio::sync::{mpsc, watch};
use workloads::generator::Limit;

#[derive(Debug, Args)]
pub struct BenchInterpreter {
    /// Operations to perform
    #[arg(long, default_value_t = 500_000)]
    pub ops: u64,
    /// Number of clients
    #[arg(long, default_value_t = 32)]
    pub clients: usize,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &BenchInterpreter) -> Result<u8> {
    if args.clients == 0 || args.ops == 0 {
        return Err(Failure::usage("--clients and --ops must be at least 1"));
    }
    let (done, elapsed, bytes) = session::runtime()?.block_on(measure(args))?;
    let rate = done as f64 / elapsed.as_secs_f64();
    let cores = crate::cli::commands::cores();
    let (seconds, clients) = (elapsed.as_secs_f64(), args.clients);
    let document = serde_json::json!({
        "ops_per_s": rate, "n": done, "seconds": seconds, "clients": clients,
        "history_bytes": bytes, "cores": cores,
    });
    args.output.print_line(&document, || {
        println!(
            "{rate:.0} operations/s through the interpreter (n {done}, {seconds:.1} s, {clients} null clients, {} of \
             history, {cores} cores)",
            results::amounts::size(bytes)
        )
    })?;
    Ok(VALID)
}

/// Returns the number of completed operations, the elapsed time, and the size of the history in bytes.
async fn measure(args: &BenchInterpreter) -> Result<(u64, Duration, u64)> {
    let system = systems::Null::new();
    let mut clients = Vec::new();
    for _ in 0..args.clients {
        clients.push(system.connect(&NodeId::numbered(1)).await?);
    }
    let workload = workloads::by_name("register").map_err(Failure::usage)?;
    let header = Header {
        version: 1,
        workload: "register".into(),
        model: workload.model().to_owned(),
    };
    // The file is unlinked at once, so it disappears however this process exits.
    let file = tempfile::NamedTempFile::new()?;
    let mut recorder = Recorder::create(file.path(), header)?;
    let history = file.into_file();
    let (_notes, received) = mpsc::unbounded_channel();
    let mut interpreter =
        Interpreter::new(Clock::start(), clients, Duration::from_secs(1), received);
    let counts = interpreter.counts();
    let mut generator = Limit::new(args.ops, workload.generator(1));
    let (_stop, mut stopped) = watch::channel(false);
    let started_at = Instant::now();
    interpreter
        .run(&mut generator, &mut recorder, &mut stopped)
        .await?;
    recorder.finish()?;
    let elapsed = started_at.elapsed();
    let counts = *counts.borrow();
    let done = counts.ok + counts.fail + counts.info;
    Ok((done, elapsed, history.metadata()?.len()))
}
