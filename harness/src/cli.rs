//! The command line. Each command defines its flags in its own file under [`commands`](crate::cli::commands), and shared
//! flags are in [`flags`](crate::cli::flags).
//!
//! The doc comments on commands and flags are the `--help` text and the reference; `docs/` does not repeat them.

pub(crate) mod commands;
mod entry;
pub(crate) mod flags;
mod help;
mod overwrites;
mod parser;

pub use entry::main;

use crate::cli::commands::{
    accept, analyze, bench, bisect, check, cluster, compare, completions, convert, doctor,
    evidence, explore, gc, gen_history, heal, list, man, merge, report, serve, shrink, sim, suite,
    sweep, system, test, tune,
};
use crate::exit::{self, Result};
use clap::{Args, CommandFactory, Subcommand};
use std::net::SocketAddr;

#[derive(Debug)]
pub struct Cli {
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a cluster under load and faults, check the history, and measure recovery
    #[command(after_help = help::TEST, after_long_help = help::after(exit::HELP, help::TEST))]
    Test(Box<test::Test>),
    /// Crash a store at every file operation of its snapshots and recovery
    #[command(after_help = help::EXPLORE, after_long_help = help::after(exit::HELP, help::EXPLORE))]
    Explore(Box<explore::Explore>),
    /// Check and measure a recorded run again
    #[command(after_long_help = exit::HELP)]
    Analyze(analyze::Analyze),
    /// Compare the correctness, recovery and speed of stores; or compare recorded runs
    #[command(after_help = help::COMPARE)]
    Compare(compare::Compare),
    /// Check a history file against a consistency model
    #[command(after_help = help::CHECK, after_long_help = help::after(exit::HELP, help::CHECK))]
    Check(check::Check),
    /// Convert a history file to shakedown's JSON Lines format
    Convert(convert::Convert),
    /// Generate a synthetic history, optionally with a violation
    GenHistory(gen_history::GenHistory),
    /// Regenerate the report of a run or an exploration and print its path
    Report(report::Report),
    /// List systems and their settings, workloads, faults, models and environments
    List(list::List),
    /// Check which features work on this machine, and how to enable the others
    Doctor(doctor::Doctor),
    /// Start, inspect or stop a local strata cluster
    Cluster(cluster::Cluster),
    /// Clean up the processes and faults that a killed run left behind
    Heal(heal::Heal),
    /// Remove old runs, keeping failures (a dry run without --delete)
    #[command(after_help = help::GC)]
    Gc(gc::Gc),
    /// Benchmark the interpreter and the checkers
    Bench(bench::Bench),
    /// Reduce an invalid run to a smaller test that still fails
    #[command(after_help = help::SHRINK, after_long_help = help::after(exit::HELP, help::SHRINK))]
    Shrink(shrink::Shrink),
    /// Pack an invalid run or an exploration's findings into a bug report
    Evidence(evidence::Evidence),
    /// Mark findings as known, so that they no longer fail explorations
    #[command(after_help = help::ACCEPT)]
    Accept(accept::Accept),
    /// Find the first program, release or commit that fails a test, even a flaky one
    #[command(after_help = help::BISECT, after_long_help = help::after(bisect::HELP, help::BISECT))]
    Bisect(bisect::Bisect),
    /// Run a test over a grid of settings and faults to compare cost and recovery
    #[command(after_help = help::SWEEP, after_long_help = help::after(exit::HELP, help::SWEEP))]
    Sweep(sweep::SweepArgs),
    /// Find the snapshot interval that meets a recovery time objective
    #[command(after_help = help::TUNE, after_long_help = help::after(exit::HELP, help::TUNE))]
    Tune(tune::TuneArgs),
    /// Run many tests with thresholds, JUnit output and trends over time
    #[command(after_help = help::SUITE)]
    Suite(suite::SuiteArgs),
    /// Merge the parts of a suite, sweep or exploration that ran on several machines
    #[command(after_long_help = exit::HELP)]
    Merge(merge::Merge),
    /// Browse runs, reports, comparisons and trends in a local web server
    Serve(serve::Serve),
    /// Write and validate the description of your own store
    #[command(after_help = help::SYSTEM)]
    System(system::System),
    /// Run the built-in store: its server, data tools and benchmarks
    Strata(Strata),
    /// Connect a Maelstrom program to the other nodes (used internally)
    #[command(name = systems::maelstrom::BUILT_IN.0, hide = true)]
    MaelstromNode(MaelstromNode),
    /// Execute a program inside a container image (used internally)
    #[command(name = testbed::container::COMMAND, hide = true)]
    InContainer {
        /// The container, in JSON
        container: String,
        /// The program and its arguments
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Print a shell completion script
    Completions(completions::Completions),
    /// Write the manual pages
    Man(man::Man),
    /// Test strata in a deterministic simulation of disks, network and clocks
    #[command(after_help = help::SIM, after_long_help = help::after(exit::HELP, help::SIM))]
    Sim(sim::Sim),
}

/// Runs a command and returns its exit code.
fn run(cli: Cli) -> Result<u8> {
    match cli.command {
        Command::Test(args) => test::run(&args),
        Command::Explore(args) => explore::run(&args),
        Command::Analyze(args) => analyze::run(&args),
        Command::Compare(args) => compare::run(&args),
        Command::Check(args) => check::run(&args),
        Command::Convert(args) => convert::run(&args),
        Command::GenHistory(args) => gen_history::run(&args),
        Command::Report(args) => report::run(&args),
        Command::List(args) => list::run(&args),
        Command::Doctor(args) => doctor::run(&args),
        Command::Cluster(args) => cluster::run(&args),
        Command::Heal(args) => heal::run(&args),
        Command::Gc(args) => gc::run(&args),
        Command::Bench(args) => bench::run(&args),
        Command::Merge(args) => merge::run(&args),
        Command::Serve(args) => serve::run(&args),
        Command::Shrink(args) => shrink::run(&args),
        Command::Evidence(args) => evidence::run(&args),
        Command::Accept(args) => accept::run(&args),
        Command::Bisect(args) => bisect::run(&args),
        Command::Suite(args) => suite::run(&args),
        Command::Sim(args) => sim::run(&args),
        Command::Completions(args) => completions::run(&args, Cli::command()),
        Command::Man(args) => man::run(&args, Cli::command()),
        Command::Strata(args) => Ok(strata_cli::run(args.command)),
        Command::MaelstromNode(args) => {
            let node = systems::maelstrom::node::Node {
                name: args.name,
                listen: args.listen,
                peers: args.peers,
                program: args.program,
            };
            Ok(node.run()? as u8)
        }
        Command::InContainer { container, command } => {
            Ok(testbed::container::run(&container, &command))
        }
        Command::Sweep(args) => sweep::run(&args),
        Command::System(args) => system::run(&args),
        Command::Tune(args) => tune::run(&args),
    }
}

#[derive(Debug, Args)]
pub struct Strata {
    #[command(subcommand)]
    pub command: strata_cli::Command,
}

#[derive(Debug, Args)]
pub struct MaelstromNode {
    /// Name of this node
    pub name: String,
    /// Address to receive messages on
    pub listen: SocketAddr,
    /// Name and address of another node
    #[arg(long = "peer", value_name = "NAME=ADDRESS", value_parser = peer)]
    pub peers: Vec<(String, SocketAddr)>,
    /// The program and its arguments
    #[arg(last = true, required = true)]
    pub program: Vec<String>,
}

fn peer(text: &str) -> std::result::Result<(String, SocketAddr), String> {
    let parts = text.split_once('=');
    let peer = parts.and_then(|(name, address)| Some((name.to_owned(), address.parse().ok()?)));
    peer.ok_or_else(|| "expected NAME=ADDRESS:PORT".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
