//! The command line of the `strata` program, which combines the store ([`strata`]) and its benchmarks.
//! `shakedown strata` runs the same commands.

mod bench;

use bench::Bench;
use clap::{Parser, Subcommand};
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
    /// Run benchmarks of strata's parts on this machine
    #[command(subcommand)]
    Bench(Bench),
    /// Print the build ID: a hash of the sources and compiler settings
    #[command(hide = true)]
    Sources,
}

/// Runs a command and returns the exit code.
pub fn run(command: Command) -> u8 {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
    let result = match command {
        Command::Store(command) => command.run(),
        Command::Bench(bench) => bench::run(&bench).map_err(|error| format!("{error:#}").into()),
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
