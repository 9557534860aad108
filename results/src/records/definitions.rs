//! The versions of the metrics' definitions. Values of one metric are compared only if its definition was the same.

use serde::{Deserialize, Serialize};

/// A version of the definitions. The variants are in chronological order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Definitions {
    /// Those of 0.2.0 and earlier.
    Original,
    /// Those of 0.3.0, in which latency counts from when a request was due, and outages count from writes.
    FromDueTime,
    /// A request that timed out counts in the latency.
    WithTimeouts,
}

impl Definitions {
    pub const CURRENT: Self = Self::WithTimeouts;
}
