//! The stored records of a tuning.

mod design;
mod record;
mod sizing;
mod store;

pub use design::{Design, Factor, Level, Limits, Method, Purpose, STATE_SIZE, TODAY};
pub use record::{Trial, Tuning};
pub use sizing::{LoadCosts, Sample, Sizing, SmallerState};
pub use store::Store;
