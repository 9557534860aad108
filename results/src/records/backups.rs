//! The metrics that the `backups` check reports in addition to its verdict.

use checker::{Attachment, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The backups of one run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupMetrics {
    /// Number of backups that reported success. `incremental` is how many of them were incremental.
    pub taken: u64,
    pub incremental: u64,
    /// Number of failed attempts. Faults are expected to cause some.
    pub failed: u64,
    /// Total size of the successful backups. `seconds` is their total duration.
    pub bytes: u64,
    pub seconds: f64,
    pub losses: Vec<LossMetrics>,
}

/// One loss of all data, followed by a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LossMetrics {
    pub fault: u32,
    /// The backup that was restored.
    pub backup: u32,
    /// Time from the start of that backup until the loss.
    pub backup_age_s: f64,
    /// Acknowledged appends that the backup lacks. `None` if it was not restored, or there were no appends.
    pub lost_writes: Option<u64>,
    /// Time from the acknowledgement of the first lost append until the loss.
    pub lost_seconds: Option<f64>,
}

impl Attachment for BackupMetrics {
    const KEY: &'static str = "backups";
}

impl BackupMetrics {
    /// Returns the metrics of a run that has taken backups.
    pub fn from_checks(checks: &BTreeMap<String, Verdict>) -> Option<Self> {
        checks.values().find_map(Verdict::attachment)
    }
}
