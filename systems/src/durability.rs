//! Which acknowledged writes a store may lose, and what it offers to check that (docs/durability.md).

use crate::Result;
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use testbed::NodeId;

/// The setting with which a user ignores the declared losses.
pub const CHECK_SETTING: &str = "durability.check";

/// A class of faults at which writes may be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LossCause {
    /// The server process dies.
    Kill,
    /// Unsynced data are lost, by a power loss, a reboot or a disk error.
    PowerLoss,
    /// The leader is lost or cut off.
    Failover,
    /// All disks are lost, and the store restores itself from its bucket.
    LoseEverything,
}

/// The servers that a fault must hit before writes may be lost. One that is out of service at the time counts as well.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum HitServers {
    /// All servers, of which only a minority may be merely out of service.
    #[default]
    All,
    /// All servers, or a leader that no other server replaces.
    ReturningLeader,
    Majority,
    /// The leader, or a majority.
    Leader,
    Any,
}

/// What remains after a loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Remainder {
    /// A prefix of all writes.
    #[default]
    Prefix,
    /// For each key, a prefix of its writes.
    KeyPrefix,
}

/// A loss that the store's settings permit. It never includes a write from before a completed sync.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PermittedLoss {
    pub at: Vec<LossCause>,
    pub servers: HitServers,
    /// Whether a write that has survived one such fault may be lost at another.
    pub again: bool,
    pub max_seconds: Option<f64>,
    pub max_writes: Option<u64>,
    pub keeps: Remainder,
    /// Where the store promises it.
    pub source: Option<String>,
}

/// The result of a store's own integrity check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Integrity {
    Intact,
    /// The check has reported damage, with this output.
    Damaged(String),
}

/// A store that declares its durability, or that can check its own files.
#[async_trait]
pub trait Storage: Send + Sync {
    /// Returns whether the store is an embedded engine, which has one node.
    fn is_library(&self) -> bool;
    /// Returns the losses that the current settings permit. For each cause, the first one applies.
    fn permitted_losses(&self) -> Vec<PermittedLoss>;
    fn can_sync(&self) -> bool;
    /// Makes every write durable that has been acknowledged so far.
    async fn sync(&self) -> Result<()>;
    fn has_integrity_check(&self) -> bool;
    /// Fails if the check gave no result.
    async fn check_integrity(&self, node: &NodeId) -> Result<Integrity>;
}

impl LossCause {
    /// Returns whether it takes whatever the other cause takes. A power loss, for one, also kills the server.
    pub fn includes(self, other: Self) -> bool {
        self == other
            || matches!(
                (self, other),
                (Self::PowerLoss, Self::Kill)
                    | (Self::LoseEverything, Self::Kill | Self::PowerLoss)
            )
    }
}

impl PermittedLoss {
    /// Returns whether it applies to a cause.
    pub fn covers(&self, cause: LossCause) -> bool {
        self.at.iter().any(|declared| cause.includes(*declared))
    }

    pub fn is_bounded(&self) -> bool {
        self.max_seconds.is_some() || self.max_writes.is_some()
    }
}

impl fmt::Display for HitServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::All => "all servers",
            Self::ReturningLeader => "all servers, or a leader that is not replaced",
            Self::Majority => "a majority",
            Self::Leader => "the leader or a majority",
            Self::Any => "any server",
        })
    }
}

/// Formats the bound: `the last 2s`.
impl fmt::Display for PermittedLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self
            .max_seconds
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        match (time, self.max_writes) {
            (Some(time), Some(writes)) => write!(f, "the last {time:?}, up to {writes} writes"),
            (Some(time), None) => write!(f, "the last {time:?}"),
            (None, Some(1)) => f.write_str("the last write"),
            (None, Some(writes)) => write!(f, "the last {writes} writes"),
            (None, None) => f.write_str("everything since the last sync"),
        }
    }
}
