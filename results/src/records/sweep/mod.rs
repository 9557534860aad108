//! The stored records of a sweep.

mod record;
mod store;
mod target;

pub use record::{
    Calibration, Cell, Cost, Durability, Interval, Measured, Recovered, Repeat, Scenario, Sweep,
    WaitTime,
};
pub use store::{CalibrationRun, Store};
pub use target::{Measure, Target};
