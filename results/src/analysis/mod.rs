//! What records come to: measures of a run, and conclusions from many runs.

pub mod compare;
pub mod explore;
pub mod measure;
pub mod metrics;
pub mod statistics;
pub mod suite;
pub mod sweep;
pub mod trials;
pub mod tune;
