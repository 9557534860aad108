//! The conditions under which a leader brings a follower up to date.

use serde::{Deserialize, Serialize};

/// What decides whether a follower that needs a snapshot can rejoin. Amounts of log are in writes of the spec's size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replication {
    /// The write rate that the user has asked about.
    pub writes_per_s: f64,
    /// Whether that is the rate of the background writes. Otherwise it is estimated from the rate of all operations.
    pub is_rate_exact: bool,
    /// Whether the index of the log grows by one with each write.
    pub index_counts_writes: bool,
    /// The log that a leader keeps after a compaction, as its description declares it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retained_writes: Option<f64>,
    /// Whether the first index in a status is the server's own, and not an estimate.
    pub shows_retention: bool,
    /// The log between two compactions, if it does not depend on the write rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_writes: Option<f64>,
    /// Set if a leader does not compact its log while it sends a snapshot, nor for this long afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold_s: Option<f64>,
    /// The writes per second that a leader can send to all followers together, if its link is limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link_writes_per_s: Option<f64>,
    pub followers: u32,
}
