//! Analyzes an experiment, whichever command has run it.
//!
//! [`estimate`] reduces the samples of one metric, [`prediction`] extends them to a longer log or a larger state, and
//! [`correctness`] combines verdicts. A [`Summary`] has all that for each variant, and [`advice`] chooses among the variants.
//! [`layout`] builds the variants and the cells. An [`observation`] is what a run shows about one cell, and [`run_trial`] makes a
//! trial of it. [`rejoin`] decides whether followers get back in step.
//!
//! A comparison has [`standings`] in place of a summary, and a [`ranking`] in place of advice. [`failover`] extracts its samples from runs.
//! For all of them, [`conclusion`] lists what was judged and what was not.

mod advice;
mod ageing;
mod backups;
mod conclusion;
mod correctness;
mod effects;
mod estimate;
mod failover;
mod layout;
mod loss;
mod observation;
mod prediction;
mod ranking;
mod rejoin;
mod run_trial;
mod standings;
mod stored;
mod summary;
#[cfg(test)]
pub(crate) mod synthetic;
mod targets;
#[cfg(test)]
mod tests;

pub use advice::{Advice, Outcome};
pub(crate) use backups::BackupCell;
pub use correctness::Correctness;
pub use estimate::{Estimate, MIN_SAMPLES, relative_half_width};
pub(crate) use layout::BACKUP_INTERVAL;
pub use layout::{CellSetup, rank};
pub use observation::{Cost, Observation, ObservedRecovery};
pub use prediction::Fit;
pub use rejoin::Rejoin;
pub use standings::{CheckCounts, Standing, Standings, StandingsRow};
pub use summary::{COSTS, FaultResult, Row, Summary};
pub use targets::{Doubt, MIN_FAILOVERS, Recoveries, TargetResult};
