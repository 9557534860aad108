//! The strata command line. It is available both as `strata` and as `shakedown strata`, so that installing `shakedown`
//! also provides a store to test.

use benchmarks::{Bench, BenchError};
use clap::{Parser, Subcommand};
use strata::cli::Failure;
pub use strata::cli::USAGE;

/// The command line of the program `strata`.
#[derive(Debug, Parser)]
#[command(
    name = "strata",
    version = text::RELEASE,
    about = "A replicated key-value store: checkpoint, delta log and Raft"
)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Store(strata::cli::Command),
    /// Run benchmarks on this machine, alone or against other stores
    #[command(subcommand)]
    Bench(Bench),
    /// Print the build ID: a hash of the sources and compiler settings
    #[command(hide = true)]
    Sources,
}

/// Runs a command and returns the exit code. `called_by` holds the arguments that precede the command.
pub fn run(command: Command, called_by: &'static [&'static str]) -> u8 {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
    let result = match command {
        Command::Store(command) => command.run(),
        Command::Bench(bench) => {
            benchmarks::run_as(&bench, called_by).map_err(|error| match error {
                BenchError::Usage(error) => Failure::usage("bench", &error),
                error => error.to_string().into(),
            })
        }
        Command::Sources => {
            println!("{}", strata::BUILD);
            Ok(())
        }
    };
    match result {
        Ok(()) => 0,
        Err(failure) => {
            eprintln!("{}", failure.message);
            failure.code
        }
    }
}
