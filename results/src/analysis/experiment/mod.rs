//! Analyzes an experiment, whichever command has run it.
//!
//! [`estimate`] reduces the samples of one metric, [`prediction`] extends them to a longer log or a larger state, and
//! [`correctness`] combines verdicts. A [`Summary`] has all that for each variant, and [`advice`] chooses among the variants.
//! [`sources`] builds an experiment from the records of a sweep or a tuning, and [`definitions`] keeps those of earlier releases apart.
//!
//! A comparison has [`standings`] in place of a summary, and a [`ranking`] in place of advice. [`failover`] extracts its samples from runs.
//! For all of them, [`conclusion`] lists what was judged and what was not.

mod advice;
mod conclusion;
mod correctness;
mod definitions;
mod estimate;
mod failover;
mod prediction;
mod ranking;
mod sources;
mod standings;
mod summary;
#[cfg(test)]
pub(crate) mod synthetic;
#[cfg(test)]
mod tests;

pub use advice::{Advice, Outcome};
pub use correctness::Correctness;
pub use estimate::{Estimate, MIN_SAMPLES, relative_half_width};
pub use prediction::Fit;
pub(crate) use sources::rank;
pub use standings::{CheckCounts, Standing, Standings, StandingsRow};
pub use summary::{COSTS, FaultResult, Row, Summary, TargetResult};
