//! What is kept of the runs of a tuning.

mod design;
mod record;
mod store;

pub use design::{Design, Factor, Level, Limits, Method, Purpose, STATE_SIZE, TODAY};
pub use record::{Trial, Tuning};
pub use store::Store;
