#![doc = include_str!("../README.md")]
//!
//! ## Modules
//!
//! Start with [`history`], which defines operations, events and the history file format. A [`Checker`] turns a
//! [`History`] into a [`Verdict`] within a [`Budget`]. Checkers do no I/O and read the clock only to enforce their
//! budget, so they give the same results in a real run, in simulation and on a file from another tool.
//!
//! The source of every checker is in the directory `checks/`, and [`checkers_for`] looks them up by name.
//! [`MODELS`] lists them. Other projects use this crate through `shakedown-judge`, which exports the stable names.
//!
//! | module | purpose |
//! |---|---|
//! | [`history`] | events, operations and the native file format |
//! | [`formats`] | parsers for the history formats of other tools |
//! | [`model`] | sequential specifications of objects |
//! | [`linearizability`] | [`Linearizable`](linearizability::Linearizable): the linearizability checker |
//! | [`weak`] | weaker models: sequential consistency, bounded staleness, session guarantees |
//! | [`ledger`] | [`Ledger`](ledger::Ledger): acknowledged writes are durable |
//! | [`store`] | a sequential reference implementation of every operation |
//! | [`crashes`], [`log_patterns`], [`availability`] | run-level checks of server exits, server logs and availability |
//! | [`transactions`] | [`TransactionChecker`](transactions::TransactionChecker): transaction isolation levels |
//! | [`stats`] | [`Stats`](stats::Stats): counts of operation outcomes |
//! | [`generate`] | synthetic histories, valid or with an injected violation |
//! | [`explain`] | minimal, independently verified counterexamples for invalid histories |
//! | [`check_all`] | runs several checkers in isolation from each other |

// The README shows a whole file of tests, which `scripts/try-crate` runs.
#![allow(clippy::test_attr_in_doctest)]

mod check;
mod checks;
mod coverage;
pub mod explain;
pub mod fault_windows;
mod findings;
#[cfg(feature = "formats")]
pub mod formats;
#[cfg(feature = "generate")]
pub mod generate;
mod graph;
pub mod history;
mod meter;
pub mod model;
#[cfg(any(feature = "formats", feature = "generate"))]
mod names;
mod nil_reads;
#[cfg(feature = "page")]
pub mod page;
mod prefixes;
mod recorder;
mod registry;
pub mod store;
mod time_conflict;
mod verdict;
mod violation;

pub use check::check_all;
pub use checks::{
    availability, crashes, ledger, linearizability, log_patterns, stats, transactions, weak,
};
pub use history::{
    Event, History, Key, Mop, MopResult, Op, Outcome, Phase, ProcessId, Reason, Ret, Value,
};
pub use recorder::{CheckResult, Client, Pending, Recorder, Specification};
pub use registry::{MODELS, UnknownModel, checkers_for, property_of};
pub use verdict::{
    Attachment, Budget, Checker, Counts, Crash, Culprit, FailedRecovery, LogMatch, LostAppend,
    OnlineChecker, Outage, UnknownReason, Validity, Verdict, Witness,
};
pub use violation::{Anomaly, Violation};
