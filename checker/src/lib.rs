#![doc = include_str!("../README.md")]
//!
//! ## Modules
//!
//! Start with [`history`], which defines operations, events and the history file format. A [`Checker`] turns a
//! [`History`] into a [`Verdict`] within a [`Budget`]. Checkers do no I/O and read the clock only to enforce their
//! budget, so they give the same results in a real run, in simulation and on a file from another tool.
//!
//! The source of every checker is in the directory `checks/`, and [`checkers_for`] looks them up by name.
//!
//! | module | purpose |
//! |---|---|
//! | [`history`] | events, operations and the native file format |
//! | [`formats`] | parsers for the history formats of other tools |
//! | [`model`] | sequential specifications of objects |
//! | [`special`] | linearizability algorithms for specific objects that need no search |
//! | [`linearizability`] | [`Linearizable`](linearizability::Linearizable): the linearizability checker |
//! | [`weak`] | weaker models: sequential consistency, bounded staleness, session guarantees |
//! | [`ledger`] | [`Ledger`](ledger::Ledger): acknowledged writes are durable |
//! | [`store`] | a sequential reference implementation of every operation |
//! | [`set_full`] | [`SetFull`](set_full::SetFull): no set element is lost, stale or duplicated |
//! | [`bank`] | [`Bank`](bank::Bank): every read of all accounts has the same total |
//! | [`transfers`] | [`Transfers`](transfers::Transfers): the final balances are correct, for stores without atomic reads |
//! | [`unique_ids`] | [`UniqueIds`](unique_ids::UniqueIds): no id is generated twice |
//! | [`counter_bounds`] | [`CounterBounds`](counter_bounds::CounterBounds): counter reads lie within the bounds set by the adds |
//! | [`monotonic`] | [`Monotonic`](monotonic::Monotonic): values never decrease |
//! | [`total_queue`] | [`TotalQueue`](total_queue::TotalQueue): every enqueued value is dequeued exactly once |
//! | [`kafka`], [`broadcast`] | messaging: logs with offsets, and delivery to all nodes |
//! | [`timestamped`], [`adya_g2`] | transactions with commit timestamps, and transactions with predicate reads |
//! | [`long_fork`] | [`LongFork`](long_fork::LongFork): all reads observe writes in the same order |
//! | [`causal`] | [`Causal`](causal::Causal): causal consistency |
//! | [`causal_reverse`] | [`CausalReverse`](causal_reverse::CausalReverse): no read sees a later write without an earlier one |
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
mod guided;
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
pub mod special;
pub mod store;
mod unknown;
mod verdict;
mod violation;

pub use check::check_all;
pub use checks::{
    adya_g2, availability, bank, broadcast, causal, causal_reverse, counter_bounds, crashes, kafka,
    ledger, linearizability, log_patterns, long_fork, monotonic, set_full, stats, subscriptions,
    timestamped, total_queue, transactions, transfers, unique_ids, weak,
};
pub use history::{
    Event, History, Key, Mop, MopResult, Op, Outcome, Phase, ProcessId, Reason, Ret, Value,
};
pub use recorder::{CheckResult, Client, Pending, Recorder, Specification};
pub use registry::{MODELS, UnknownModel, checkers_for, property_of};
pub use unknown::UnknownReason;
pub use verdict::{Budget, Checker, OnlineChecker, Validity, Verdict};
