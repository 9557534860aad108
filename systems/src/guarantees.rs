//! The checkpoint and durability guarantees that follow from a system's settings.

pub use checker::history::promises::{Durability, Interval, Unit};

/// What the settings of a system guarantee. A field is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Guarantees {
    pub interval: Option<Interval>,
    pub durability: Option<Durability>,
    /// Whether killing a server loses its unsynced writes, as a power loss would.
    pub kill_loses_unsynced: bool,
}

/// A setting that controls the interval between checkpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IntervalSetting {
    pub key: &'static str,
    pub unit: Unit,
    /// `from` and `to` are the minimum and maximum values that enable checkpoints.
    pub from: u64,
    pub to: u64,
    /// The value that disables checkpoints.
    pub never: Option<&'static str>,
}
