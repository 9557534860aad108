//! The [records](record) that a suite writes, and their [layout on disk](store).

pub mod record;
pub mod store;

pub use record::{
    Blame, FailingSeed, Plan, Resolution, Run, RunOutcome, RunReason, ShrinkResult, Test,
    ThresholdResult,
};
pub use store::{SuiteDir, SuiteRunDir};
