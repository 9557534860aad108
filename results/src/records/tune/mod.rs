//! The stored records of a tuning.

mod design;
mod record;
mod sizing;
mod store;

pub use design::{BASELINE, Design, Factor, Level, Limits, Method, Purpose, STATE_SIZE};
pub use record::{Trial, Tuning};
pub use sizing::{CostReadings, LoadCosts, Sample, Sizing, SmallerState};
pub use store::Store;
