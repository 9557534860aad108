//! Decides what a tuning varies and how much it measures. `variants` chooses the values, `planner` lays out the cells, and `estimate`
//! says what they cost. `retention` changes the plan after a loop of snapshots.

mod estimate;
mod planner;
pub(super) mod retention;
#[cfg(test)]
mod tests;
mod variants;

pub(crate) use planner::{Layout, Planner};

/// Maximum state of a run that only checks consistency. It loads its own.
pub(super) const MAX_CHECK_STATE_BYTES: u64 = 4 << 20;
/// The same for the cycles that are watched until the worst moment comes. A longer cycle is hurried, unless it follows a timer.
pub(super) const WATCHED_SHARE: f64 = 0.25;
/// Average number of cycles until the end of one is found by watching.
pub(super) const CYCLES_TO_ALIGN: f64 = 2.5;
/// Share of a crash trial's time in which the store completes checkpoint cycles before its crash. The first round has none, and each
/// further one this much more.
pub(super) const AGEING_SHARE: f64 = 0.12;
/// The load stays below this share of the store's throughput, so that all variants can sustain it.
const HEADROOM: f64 = 0.8;
