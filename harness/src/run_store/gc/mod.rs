//! Garbage collection of the run store.
//!
//! [`mod@survey`] finds the runs and the reasons to keep each, [`policy`] decides which to remove, and [`removal`]
//! removes them.

pub mod policy;
pub mod removal;
pub mod survey;

pub use policy::{Decision, Rules, decide};
pub use survey::{StoredRun, survey};
