//! The archive: everything that a cluster needs, on storage that outlives all of its servers.
//!
//! The leader of a shard archives it: the log that is committed, every moment, and checkpoints now and then, each an
//! increment over the newest one that the archive has, whoever wrote that. [`crate::replica`] decides when and what
//! (its `archiving`), [`writer`] carries it out. [`restore`] makes data folders out of an archive alone.
//!
//! Order that survives a crash after every step: the parts of a checkpoint file are there before a manifest names it; the
//! manifest is one object that is made if there is none of its number ([`Objects::create`]); only then does go what no
//! kept restore point needs. Whoever finds the number taken by a later leader archives no more.
//!
//! Each shard is archived by itself. Several come back together to a global snapshot, which cuts the log of each where they fit
//! together ([`crate::machine::Cut`]).
//!
//! [`objects`] is what is asked of storage, [`place`] which storage a URL means ([`remote`], [`webhdfs`]), [`layout`] the
//! names of objects, [`manifest`] and [`entries`] their bytes, [`upload`] how files become objects, [`joined`] how small pieces of the
//! log become large ones. [`catalog`] finds the clusters of an archive and [`stock`] what there is of each; [`plan`] chooses from
//! that for a restore. [`named`] keeps restore points under a name, and [`running`] asks whether a cluster still runs.

pub mod catalog;
pub mod entries;
pub mod joined;
pub mod layout;
pub mod manifest;
pub mod named;
pub mod objects;
pub mod place;
mod plan;
mod remote;
pub mod restore;
mod retention;
pub mod running;
pub mod stock;
#[cfg(test)]
mod storage_tests;
#[cfg(test)]
mod tests;
mod upload;
pub mod verify;
mod webhdfs;
pub mod writer;

pub use manifest::Manifest;
pub use objects::{MemoryObjects, Objects};
pub use writer::{ArchiveReport, ArchiveWork, Claim, Order, Writer};
#[allow(deprecated)]
pub use writer::{Report, Work};

use crate::checkpoint::{CheckpointError, Keep};
use crate::log::LogError;
use crate::store::StoreError;
use std::time::Duration;

/// The only shard of most clusters. Its manifests say whether there are others.
pub const FIRST_SHARD: u32 = 0;

#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The storage did not do it now; it may later.
    #[error("{object}: {why}")]
    Failed { object: String, why: String },
    #[error("{object}: there is no such object")]
    Missing { object: String },
    #[error("{object}: corrupt: {what}")]
    Corrupt { object: String, what: String },
    /// There was more than can be restored; `left` asks for the most that can.
    #[error("{what}. What is left can be restored with {}, or with --accept-loss", left.flags())]
    Incomplete {
        what: String,
        left: Box<restore::Wanted>,
    },
    /// What was asked for can't be; the text says what to do.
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

/// How a server archives.
#[derive(Clone, Debug)]
pub struct Settings {
    pub url: String,
    /// The log is archived this often.
    pub every: Duration,
    /// A checkpoint is archived this often, if anything changed.
    pub checkpoint_every: Duration,
    /// Bytes per second that checkpoints are archived at.
    pub rate: u64,
    /// Bytes of the log that wait for an archive that can't be reached.
    pub backlog_bytes: u64,
    pub keep: Keep,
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

    /// The object that is damaged or gone, if that is what is wrong.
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
