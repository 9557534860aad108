//! A task in the queue of an experiment. `campaigns::experiment` orders them.

/// A pending run of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    pub cell: u32,
    /// The number of the run within its cell, from 1.
    pub number: u32,
    pub faults: u32,
    pub seed: u64,
}
