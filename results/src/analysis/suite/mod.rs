//! What a suite came to.
//!
//! [`expect`] reads thresholds such as `rto.steady_p95: "< 5s"`, [`summary`] turns the runs of a night into a verdict,
//! [`reds`] says of each test why it did not pass and whose fault that is. [`trend`] looks over all nights, and
//! [`regression`] holds a night against those before it.

pub mod expect;
mod readings;
pub mod reds;
pub mod regression;
pub mod summary;
pub mod trend;

pub use expect::Expectations;
pub use summary::{Outcome, Summary};
