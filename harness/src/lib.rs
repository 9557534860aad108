//! The `shakedown` command, which deploys a store, runs workloads and faults against it, and checks the results.
//!
//! The modules form layers, and each uses only those below it:
//!
//! | layer | what it does |
//! |---|---|
//! | [`cli`] | parses the flags and prints the results, with one module for each command |
//! | `merge`, `serve` | combine the parts of a series, and show the runs in a browser |
//! | `suite` | runs a list of tests, typically every night |
//! | `experiment` | measures variants of a store under faults, for `tune`, `sweep` and `compare` |
//! | `investigate` | shrinks and bisects a failure, and packs its evidence |
//! | `explore` | searches for failures, by crashing the store at its crash points |
//! | `series`, `simulated` | have what all resumable series of runs share, and run a workload in strata's simulation |
//! | `run` | executes one run; `run::execute` lists its phases |
//! | `run_store` | walks, shares and cleans the runs directory |
//! | `spec` | holds the settings of a run, without their secrets |
//! | `progress`, `interrupt`, `log` | deal with the terminal, signals and the log file |
//! | `exit` | defines the exit codes and the errors |

pub mod cli;
#[cfg(test)]
mod documents;
mod exit;
mod experiment;
mod explore;
mod interrupt;
mod investigate;
#[cfg(test)]
mod layers;
mod log;
mod merge;
mod progress;
mod run;
mod run_store;
mod series;
mod serve;
mod simulated;
mod spec;
mod suite;
