//! Analysis of records: the metrics of a single run, and statistical conclusions from many runs.

pub mod compare;
pub mod explore;
pub mod measure;
pub mod metrics;
pub(crate) mod recommendation;
pub mod statistics;
pub(crate) mod story;
pub mod suite;
pub mod sweep;
pub mod trials;
pub mod tune;
