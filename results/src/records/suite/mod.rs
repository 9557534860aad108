//! The [lines](record) that are written as a suite goes on, and their [place on disk](store).

pub mod record;
pub mod store;

pub use record::{Because, Blame, Ended, Failing, Gate, Plan, Resolution, Run, Smallest, Test};
pub use store::{Night, SuiteFolder};

#[deprecated(note = "it is called SuiteFolder")]
pub type Place = SuiteFolder;
