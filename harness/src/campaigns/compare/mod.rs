//! Selects, loads and produces the runs of a comparison.
//!
//! [`subject`] loads runs into the two sides, and [`origin`] determines the purpose of each run. [`interleaved`]
//! executes an A/B comparison, whose variants [`alignment`] gives the same faults. The statistics are in
//! [`results::compare`].

pub mod alignment;
pub mod interleaved;
pub mod origin;
pub mod subject;

#[doc(hidden)]
pub use crate::compat::campaigns_compare::*;
