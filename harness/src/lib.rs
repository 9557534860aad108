//! The `shakedown` command, which deploys a store, runs workloads and faults against it, and checks the results.
//!
//! The crate has three layers, each of which depends only on those below it:
//!
//! | layer | modules |
//! |---|---|
//! | commands | [`cli`] defines the command line, [`commands`] has one module per command, and [`flags`] has their shared flags; [`serve`] is the web server, and [`gc`] selects runs to remove |
//! | [`campaigns`] | resumable series of runs: suites, sweeps, tunings, A/B comparisons, shrinking |
//! | runs | `run::execute` lists the phases of a run; a [`spec`] holds its settings, the [`interpreter`] performs its operations, and [`watch`] monitors availability |
//!
//! [`exit`] defines the exit codes, [`run_store`] walks the runs directory, `secrets` keeps secrets out of it, and [`simulated`] runs workloads in
//! strata's simulation.

pub mod campaigns;
pub mod cli;
pub mod commands;
#[cfg(test)]
mod documents;
pub mod exit;
pub mod flags;
pub mod gc;
pub mod interpreter;
pub mod interrupt;
pub mod log;
pub mod progress;
pub mod run;
pub mod run_store;
mod secrets;
pub mod serve;
pub mod simulated;
pub mod spec;
pub mod watch;
