#![doc = include_str!("../README.md")]
//!
//! ## Modules
//!
//! Start at [`history`]: what clients did and saw, and the files that keep it. A [`Checker`] turns a
//! [`History`] into a [`Verdict`] within a [`Budget`]. Checkers do no I/O and read no clock
//! besides the one that ends their budget: they give the same
//! answers in a real run, in simulation and on somebody else's file.
//!
//! | where | what |
//! |---|---|
//! | [`history`] | events, operations, our own file format |
//! | [`formats`] | histories of other tools |
//! | [`model`] | objects as one client sees them |
//! | [`special`] | answers for some objects that need no search |
//! | [`linearizability`] | [`Linearizable`](linearizability::Linearizable): did it look like one object? |
//! | [`weak`] | what weaker systems promise: sequential consistency, bounded staleness, session guarantees |
//! | [`ledger`] | [`Ledger`](ledger::Ledger): is what was acknowledged still there? |
//! | [`store`] | what every operation does when one client at a time asks for it |
//! | [`set_full`] | [`SetFull`](set_full::SetFull): what became of each element of a set |
//! | [`bank`] | [`Bank`](bank::Bank): no read sees money made or lost |
//! | [`transfers`] | [`Transfers`](transfers::Transfers): in the end none was, where there is no read of all accounts |
//! | [`unique_ids`] | [`UniqueIds`](unique_ids::UniqueIds): no id is given twice |
//! | [`counter_bounds`] | [`CounterBounds`](counter_bounds::CounterBounds): reads lie within what was added |
//! | [`monotonic`] | [`Monotonic`](monotonic::Monotonic): values never go back |
//! | [`total_queue`] | [`TotalQueue`](total_queue::TotalQueue): what goes in comes out, once |
//! | [`kafka`], [`broadcast`] | messages: logs with offsets, and delivery to everybody |
//! | [`timestamped`], [`adya_g2`] | transactions that tell their commit order, and those that read by a predicate |
//! | [`long_fork`] | [`LongFork`](long_fork::LongFork): all see the writes in one order |
//! | [`causal`] | [`Causal`](causal::Causal): whoever sees an effect sees its causes |
//! | [`causal_reverse`] | [`CausalReverse`](causal_reverse::CausalReverse): no later write is seen without an earlier |
//! | [`crashes`], [`log_patterns`], [`availability`] | judges of a whole run: servers, their logs, the service |
//! | [`transactions`] | [`Transactional`](transactions::Transactional): which isolation did they have? |
//! | [`stats`] | [`Stats`](stats::Stats): how operations ended |
//! | [`generate`] | histories made up, right or with a planted violation |
//! | [`explain`] | why a history is invalid: the few operations that show it, verified and drawn |
//! | [`check_all`] | all of them, none able to spoil the others |

// The README shows a whole file of tests, which `scripts/try-crate` runs.
#![allow(clippy::test_attr_in_doctest)]

pub mod adya_g2;
pub mod availability;
pub mod bank;
pub mod broadcast;
pub mod causal;
pub mod causal_reverse;
mod check;
mod convergent_counter;
pub mod counter_bounds;
mod coverage;
pub mod crashes;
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
pub mod kafka;
pub mod ledger;
pub mod linearizability;
pub mod log_patterns;
pub mod long_fork;
mod meter;
pub mod model;
pub mod monotonic;
#[cfg(any(feature = "formats", feature = "generate"))]
mod names;
#[cfg(feature = "page")]
pub mod page;
mod recorder;
mod registry;
pub mod set_full;
pub mod special;
pub mod stats;
pub mod store;
pub mod subscriptions;
pub mod timestamped;
pub mod total_queue;
pub mod transactions;
pub mod transfers;
pub mod unique_ids;
mod verdict;
pub mod weak;

pub use check::check_all;
pub use history::{
    Event, History, Key, Mop, Op, Outcome, Phase, ProcessId, Reason, Ret, Seen, Value,
};
pub use recorder::{Client, Judgement, Pending, Recorder, Specification};
pub use registry::{MODELS, UnknownModel, checkers_for};
pub use verdict::{Budget, Checker, Validity, Verdict, Watch};
