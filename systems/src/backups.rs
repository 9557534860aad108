//! Backups that are taken at intervals, and the restore of a whole cluster from one of them.
//!
//! Unlike an [`Archive`], which a store keeps up to date by itself, backups are taken by the harness.

use crate::Result;
use async_trait::async_trait;
use std::time::{Duration, Instant};
use testbed::NodeId;

/// The setting with the number of seconds from the start of one backup to the start of the next.
pub const INTERVAL_SETTING: &str = "backup.seconds";

/// A backup that has reported success.
#[derive(Clone, Debug)]
pub struct Backup {
    /// Sequence number, starting at 1. Failed backups also consume a number.
    pub number: u32,
    /// The backups that this incremental backup builds on, the full one first. Empty for a full backup.
    pub bases: Vec<u32>,
    /// The servers that it was taken on.
    pub nodes: Vec<NodeId>,
    pub began: Instant,
    pub finished: Instant,
    pub bytes: u64,
}

/// Why a cluster was not restored.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RestoreError {
    /// A restored server exited.
    #[error("{0}")]
    Failed(String),
    /// A step of the restore failed. That proves the backup unusable only if the step accepts another backup.
    #[error("{0}")]
    Refused(String),
    /// Something timed out or went wrong outside the store, which proves nothing about the backup.
    #[error("{0}")]
    Undecided(String),
}

impl From<crate::Error> for RestoreError {
    fn from(error: crate::Error) -> Self {
        Self::Undecided(error.to_string())
    }
}

/// How backups are taken and checked.
#[derive(Clone, Copy, Debug)]
pub struct BackupPolicy {
    pub interval: Duration,
    /// Maximum duration of a backup, and of each part of a restore.
    pub timeout: Duration,
    /// Whether every backup is restored after the run, or only the last one and those that faults have used.
    pub verifies_all: bool,
    /// Whether a backup captures all keys at the same instant, rather than each key at a different time.
    pub is_point_in_time: bool,
}

/// Systems that keep an archive.
#[async_trait]
pub trait Archive: Send + Sync {
    /// Replaces the data directory of a stopped server with the newest state in the archive. Returns a summary of what
    /// was restored.
    async fn restore(&self, node: &NodeId, limit: Duration) -> Result<String>;
    /// Returns whether the archive is in [`crate::archive_dir`], where faults can be injected into it.
    fn is_in_run(&self) -> bool;
}

/// Systems that can be backed up and restored.
#[async_trait]
pub trait Backups: Send + Sync {
    fn policy(&self) -> BackupPolicy;
    /// Returns an error that names a program that backups need and that is not installed.
    fn check_installed(&self) -> Result<()>;
    /// Takes the next backup, full or incremental. Returns `None` if backups are suspended before it finishes.
    async fn take(&self) -> Result<Option<Backup>>;
    /// Returns the backups that have succeeded, the oldest first.
    fn taken(&self) -> Vec<Backup>;
    /// Returns the newest backup of the current cluster. Backups of a cluster that has since been lost are ignored.
    fn newest(&self) -> Option<Backup>;
    /// Abandons the backup in progress, and takes no more until a restore is complete or [`Self::resume`] is called.
    fn suspend(&self);
    fn resume(&self);
    /// Deletes the files of all backups except those in `retained`.
    async fn remove_except(&self, retained: &[u32]) -> Result<()>;
    /// Replaces the data of all servers, which must be stopped. Clients are refused until the restore is complete.
    async fn restore(&self, backup: &Backup) -> std::result::Result<(), RestoreError>;
    /// Forms a cluster of the restored servers, as after their first start, if they do not do so by themselves.
    async fn bootstrap(&self) -> std::result::Result<(), RestoreError> {
        Ok(())
    }
    /// Completes the restore once the servers have been started. Returns whether this step loaded the data.
    async fn load(&self, backup: &Backup) -> std::result::Result<bool, RestoreError>;
}
