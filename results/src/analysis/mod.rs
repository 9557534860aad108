//! Analysis of records: the metrics of a single run, and statistical conclusions from many runs.

pub mod compare;
pub(crate) mod experiment;
pub mod explore;
pub mod measure;
pub mod metrics;

pub mod statistics;
pub(crate) mod story;
pub mod suite;
pub mod trials;
