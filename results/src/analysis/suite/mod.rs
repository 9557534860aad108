//! Analysis of suite runs. The public API and the stored files call a suite run a "night".
//!
//! [`expect`] parses thresholds such as `rto.steady_p95: "< 5s"`, and [`summary`] counts the runs of a suite run, and `conclusion` derives its verdict.
//! [`failures`] explains each failure, and `blame` attributes it to the store, the test or the machine. [`trend`] finds
//! change points over all suite runs, and [`regression`] compares the latest ones with their predecessors.

mod blame;
mod conclusion;
pub mod expect;
pub mod failures;
mod readings;
pub mod regression;
pub mod summary;
pub mod trend;

pub use expect::Expectations;
pub use summary::{Outcome, Summary};
