//! The command line: its commands, each with its flags in a file of its own, and what several share in [`flags`](crate::flags).
//! These texts are the reference: docs repeat none of them.

mod parser;

use crate::commands::{
    analyze, bench, bisect, check, cluster, compare, completions, convert, doctor, evidence,
    explore, gc, gen_history, heal, list, man, merge, report, serve, shrink, sim, suite, sweep,
    system, test, tune,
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
    /// Deploy a cluster, load it, break it, judge it, measure its recovery
    #[command(after_long_help = exit::HELP, arg = parser::filesystem_flag())]
    Test(Box<test::Test>),
    /// Crash a store at every file operation of its snapshots and its recovery, and report what breaks
    #[command(after_long_help = exit::HELP)]
    Explore(Box<explore::Explore>),
    /// Judge and measure a recorded run again
    #[command(after_long_help = exit::HELP)]
    Analyze(analyze::Analyze),
    /// Compare runs, sweeps or suites: what changed, by how much, how surely
    Compare(compare::Compare),
    /// Judge a history file
    #[command(after_long_help = exit::HELP)]
    Check(check::Check),
    /// Write a history file in our own format
    Convert(convert::Convert),
    /// Make up a history file: of any length, of many models, with a violation if wanted
    GenHistory(gen_history::GenHistory),
    /// Write the report of a recorded run or an exploration again and say where it is
    Report(report::Report),
    /// List systems with their settings, workloads, faults, models and environments
    List(list::List),
    /// Say what this machine can do, and how to get the rest
    Doctor(doctor::Doctor),
    /// Keep a cluster running on this machine
    Cluster(cluster::Cluster),
    /// Undo what a killed harness may have left behind
    Heal(heal::Heal),
    /// Remove runs that nobody needs; failures stay, and nothing is touched without --delete
    Gc(gc::Gc),
    /// Measure what the harness itself costs
    Bench(bench::Bench),
    /// Make an invalid run smaller: fewer faults, less time and load, and it still fails
    #[command(after_long_help = exit::HELP)]
    Shrink(shrink::Shrink),
    /// Pack an invalid run, or the findings of an exploration, for the maintainers of the store
    Evidence(evidence::Evidence),
    /// Find the first of several programs, releases or commits that fails a test, even if it fails seldom
    #[command(after_long_help = bisect::HELP)]
    Bisect(bisect::Bisect),
    /// Run one test over a grid of settings and faults: what a setting costs, and what it buys
    #[command(after_long_help = exit::HELP)]
    Sweep(sweep::SweepArgs),
    /// Find the checkpoint setting that meets a recovery time at the least cost
    #[command(after_long_help = exit::HELP)]
    Tune(tune::TuneArgs),
    /// Run many tests: thresholds, seeds that failed before first, JUnit, a page, the trend over nights
    Suite(suite::SuiteArgs),
    /// Join the parts of a suite, a sweep or an exploration that several machines ran
    #[command(after_long_help = exit::HELP)]
    Merge(merge::Merge),
    /// Show the runs as web pages, on this machine only: list, nights, reports, live runs, comparisons, trends
    Serve(serve::Serve),
    /// Test a store of your own: try its description, or begin one
    System(system::System),
    /// Run the store that this program carries: a server, its data folders, its benchmarks
    Strata(Strata),
    /// Connect a program of Maelstrom's with other nodes: its servers run this
    #[command(name = systems::maelstrom::CARRIED.0, hide = true)]
    MaelstromNode(MaelstromNode),
    /// Become a program in an image: servers and clients begin as this
    #[command(name = testbed::container::COMMAND, hide = true)]
    InContainer {
        /// The container, in JSON
        container: String,
        /// The program and its arguments
        #[arg(last = true)]
        command: Vec<String>,
    },
    /// Print what a shell needs to complete these commands
    Completions(completions::Completions),
    /// Write the manual pages
    Man(man::Man),
    /// Play strata's replicas on simulated disks, network and clocks, seed after seed
    #[command(after_long_help = exit::HELP)]
    Sim(sim::Sim),
}

/// Runs a command; its exit code.
pub fn run(cli: Cli) -> Result<u8> {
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
        Command::Bisect(args) => bisect::run(&args),
        Command::Suite(args) => suite::run(&args),
        Command::Sim(args) => sim::run(&args),
        Command::Completions(args) => completions::run(&args, Cli::command()),
        Command::Man(args) => man::run(&args, Cli::command()),
        Command::Strata(args) => Ok(::cluster::cli::run(
            args.command,
            &[systems::strata::CARRIED.0],
        )),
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
    pub command: ::cluster::cli::Command,
}

#[derive(Debug, Args)]
pub struct MaelstromNode {
    /// Its name
    pub name: String,
    /// Where it takes messages
    pub listen: SocketAddr,
    /// Another node, and where it is reached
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

// Where they were found before.
pub use crate::flags::{Deployment, Input, Output, override_with};

#[deprecated(note = "it is called flags::CheckLimits")]
pub type Limits = crate::flags::CheckLimits;

#[deprecated(note = "it is called flags::RunsFolder")]
pub type Store = crate::flags::RunsFolder;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
