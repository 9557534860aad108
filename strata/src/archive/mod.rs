//! The archive: a continuous backup on storage that survives the loss of all servers.
//!
//! Each shard's leader archives the committed log continuously and checkpoints periodically. Each checkpoint is
//! incremental to the newest one in the archive, whichever leader wrote that. [`crate::replica`] (its `archiving`
//! module) decides what to archive and when, and [`writer`] does the I/O. [`restore`] creates data directories from an
//! archive alone.
//!
//! The order of writes is crash safe. The parts of a checkpoint file are uploaded before a manifest lists it. The
//! manifest is a single object, created only if its number is unused ([`Objects::create`]). Obsolete objects are
//! removed only after that. A leader that finds the number taken by a later leader stops archiving.
//!
//! Each shard is archived independently. Several shards are restored to a global snapshot, which is a consistent cut
//! across their logs ([`crate::machine::Cut`]).
//!
//! - [`objects`] is the storage interface, and [`location`] maps a URL to an implementation ([`remote`], [`webhdfs`]).
//! - [`layout`] defines object names, and [`manifest`] and [`entries`] their formats.
//! - [`upload`] splits files into objects, and [`joined`] merges small log chunks (called "pieces" in the API).
//! - [`catalog`] finds the clusters in an archive, [`inventory`] lists the objects of a shard, and [`plan`] selects
//!   the objects for a restore.
//! - [`named`] manages named restore points, and [`running`] checks whether an archived cluster is still running.

pub(crate) mod catalog;
pub(crate) mod entries;
pub(crate) mod inventory;
pub mod joined;
pub mod layout;
pub mod location;
pub(crate) mod manifest;
pub(crate) mod named;
pub(crate) mod objects;
mod plan;
mod remote;
pub mod restore;
mod retention;
pub(crate) mod running;
#[cfg(test)]
mod storage_tests;
#[cfg(test)]
mod tests;
mod upload;
pub(crate) mod verify;
mod webhdfs;
pub mod writer;

pub use manifest::Manifest;
pub use objects::{MemoryObjects, Objects};
pub use writer::{ArchiveReport, ArchiveRequest, ArchiveWork, Claim, Writer};

use crate::checkpoint::{CheckpointError, RetentionPolicy};
use crate::log::LogError;
use crate::store::StoreError;
use std::time::Duration;

/// The first shard, and the only one in most clusters. Its manifests record whether there are others.
pub const FIRST_SHARD: u32 = 0;

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The storage request failed. A retry may succeed.
    #[error("{object}: {why}")]
    Failed { object: String, why: String },
    #[error("{object}: there is no such object")]
    Missing { object: String },
    #[error("{object}: corrupt: {what}")]
    Corrupt { object: String, what: String },
    /// The requested state was archived but cannot be restored. `left` selects the newest state that can.
    #[error("{what}. What is left can be restored with {}, or with --accept-loss", left.flags())]
    Incomplete {
        what: String,
        left: Box<restore::RestoreTarget>,
    },
    /// The request cannot be fulfilled. The message says what to do.
    #[error("{0}")]
    Refused(String),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

pub type Result<T> = std::result::Result<T, ArchiveError>;

/// A server's archive settings.
#[derive(Clone, Debug)]
pub struct Settings {
    pub url: String,
    /// Interval at which the log is archived.
    pub every: Duration,
    /// Interval at which a checkpoint is archived, if anything changed.
    pub checkpoint_every: Duration,
    /// Upload rate for checkpoints, in bytes per second.
    pub rate: u64,
    /// Maximum bytes of log retained for an unreachable archive.
    pub backlog_bytes: u64,
    pub keep: RetentionPolicy,
}

impl ArchiveError {
    fn failed(object: &str, why: impl ToString) -> Self {
        Self::Failed {
            object: if object.is_empty() { "/" } else { object }.to_owned(),
            why: why.to_string(),
        }
    }

    fn missing(object: &str) -> Self {
        let object = object.to_owned();
        Self::Missing { object }
    }

    /// Returns the name of the object if this error reports a corrupt or missing one.
    fn damaged(&self) -> Option<&str> {
        match self {
            Self::Missing { object } | Self::Corrupt { object, .. } => Some(object),
            _ => None,
        }
    }

    fn corrupt(object: &str, what: impl Into<String>) -> Self {
        Self::Corrupt {
            object: object.to_owned(),
            what: what.into(),
        }
    }
}
