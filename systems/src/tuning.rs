//! The interface that `shakedown tune` uses to build a large state quickly and to measure its log.

use crate::backups::Backup;
use crate::{Error, Result};
use async_trait::async_trait;
use checker::Op;
use std::path::Path;
use std::time::{Duration, SystemTime};
use testbed::NodeId;

/// The state of a server's log, as read from its data directory. Unknown values are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogFiles {
    /// Log index of the newest checkpoint; 0 if there is no checkpoint yet.
    pub checkpoint_index: Option<u64>,
    /// Size of the newest checkpoint.
    pub checkpoint_bytes: Option<u64>,
    /// When the newest checkpoint was written.
    pub checkpoint_modified: Option<SystemTime>,
    /// Size of the log that a restart replays.
    pub log_bytes: Option<u64>,
    /// Number of entries that a restart replays.
    pub log_entries: Option<u64>,
}

/// A system whose state can be cloned: a new cluster, in another directory and with other settings, starts from copies of the
/// data directories of an earlier one.
#[async_trait]
pub trait Tunable: Send + Sync {
    /// Returns whether data that was written with one value of this setting cannot be used with another.
    fn is_part_of_state(&self, _setting: &str) -> bool {
        false
    }

    /// Inspects a data directory on this machine.
    fn log_files(&self, _data: &Path) -> LogFiles {
        LogFiles::default()
    }

    /// Inspects the log of a running server, on any machine.
    async fn inspect_log(&self, _node: &NodeId) -> Result<LogFiles> {
        Ok(LogFiles::default())
    }

    /// Returns the name of the only file of a backup, if backups consist of one file.
    fn backup_file(&self) -> Option<&str> {
        None
    }

    /// Copies such a file to a node on this machine, and returns it as a backup that can be restored.
    async fn import_backup(&self, _file: &Path) -> Result<Backup> {
        Err(Error::Failed("backups cannot be imported".into()))
    }

    /// Restores an imported backup without the changes that an ordinary restore makes to the data, such as a compaction. Returns
    /// `false`, and does nothing, if the ordinary restore makes none.
    async fn restore_unchanged(&self, _backup: &Backup) -> Result<bool> {
        Ok(false)
    }

    /// Adapts a copy of a foreign data directory, so that the stopped server of this node can start on it and accept its clients.
    async fn prepare_copy(&self, _node: &NodeId, _timeout: Duration) -> Result<()> {
        Ok(())
    }

    /// Returns the number of keys on a server, if the store loads all of them when it starts and can count them.
    async fn count_keys(&self, _node: &NodeId) -> Result<Option<u64>> {
        Ok(None)
    }

    /// Returns the maximum number of writes in a batch, or `None` if batches are not supported.
    fn batch_size(&self) -> Option<usize> {
        None
    }

    /// Sends writes to a server in a single request.
    async fn write_batch(&self, node: &NodeId, _writes: &[Op], _timeout: Duration) -> Result<()> {
        Err(Error::Failed(format!("{node}: batches are not supported")))
    }
}
