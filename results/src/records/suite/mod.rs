//! The [records](record) that a suite writes, and their [layout on disk](store).

pub mod record;
pub mod store;

pub use record::{Because, Blame, Ended, Failing, Gate, Plan, Resolution, Run, Smallest, Test};
pub use store::{Night, SuiteFolder};

#[deprecated(note = "renamed to SuiteFolder")]
pub type Place = SuiteFolder;
