//! The checks, one per file or directory, and the list of those that can be selected by name.
//!
//! A check of histories implements [`Checker`](crate::Checker) and declares a [`Definition`]. [`unique_ids`] is a short
//! example, and `docs/extending.md` shows how to add one. [`stats`] is part of every selection. [`availability`],
//! [`crashes`] and [`log_patterns`] check other records of a run, so they are not listed.

mod adya_g2;
pub mod availability;
mod bank;
mod batches;
mod broadcast;
mod causal;
mod causal_reverse;
pub(crate) mod convergent_counter;
pub(crate) mod counter_bounds;
pub mod crashes;
pub(crate) mod kafka;
pub mod ledger;
pub mod linearizability;
pub mod log_patterns;
mod long_fork;
pub(crate) mod monotonic;
mod set_full;
pub mod stats;
mod subscriptions;
mod timestamped;
mod total_queue;
pub mod transactions;
mod transfers;
mod unique_ids;
pub mod weak;

use crate::model::catalogue;
use crate::registry::Definition;

/// Every model that can be selected, in alphabetical order of the names.
pub(crate) const ALL: &[&Definition] = &[
    &adya_g2::DEFINITION,
    &bank::DEFINITION,
    &batches::DEFINITION,
    &weak::BOUNDED_STALENESS,
    &broadcast::DEFINITION,
    &catalogue::CAS_REGISTER,
    &causal::DEFINITION,
    &causal_reverse::DEFINITION,
    &catalogue::COUNTER,
    &counter_bounds::DEFINITION,
    &catalogue::FENCED_LOCK,
    &catalogue::FIFO_QUEUE,
    &convergent_counter::G_COUNTER,
    &kafka::DEFINITION,
    &catalogue::KEY_VALUE,
    &ledger::DEFINITION,
    &catalogue::LINEARIZABLE_BANK,
    &transactions::LIST_APPEND,
    &catalogue::LOG,
    &long_fork::DEFINITION,
    &monotonic::DEFINITION,
    &catalogue::MULTI_REGISTER,
    &catalogue::MUTEX,
    &convergent_counter::PN_COUNTER,
    &catalogue::REGISTER,
    &transactions::RW_REGISTER,
    &catalogue::SEMAPHORE,
    &weak::SEQUENTIAL,
    &weak::SESSION,
    &catalogue::SET,
    &set_full::DEFINITION,
    &catalogue::STACK,
    &timestamped::DEFINITION,
    &total_queue::DEFINITION,
    &transfers::DEFINITION,
    &unique_ids::DEFINITION,
    &subscriptions::DEFINITION,
];
