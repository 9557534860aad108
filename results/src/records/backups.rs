//! What the check `backups` reports beside its verdict.

use checker::Verdict;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The backups of one run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupFigures {
    /// Backups that reported success, and the incremental ones among them.
    pub taken: u64,
    pub incremental: u64,
    /// Attempts that failed, which faults may well cause.
    pub failed: u64,
    /// Total size and duration of those that were taken.
    pub bytes: u64,
    pub seconds: f64,
    pub losses: Vec<LossFigures>,
}

/// One loss of everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LossFigures {
    pub fault: u32,
    /// The backup that was restored.
    pub backup: u32,
    /// From the start of that backup until the loss.
    pub backup_age_s: f64,
    /// Acknowledged appends that the backup lacks. `None` if it was not restored, or there were no appends.
    pub lost_writes: Option<u64>,
    /// From the acknowledgement of the first of them until the loss.
    pub lost_seconds: Option<f64>,
}

impl BackupFigures {
    /// The name of the check, which is also the key of these figures in its details.
    pub const DETAIL: &str = "backups";

    /// Returns the figures of a run that has taken backups.
    pub fn from_checks(checks: &BTreeMap<String, Verdict>) -> Option<Self> {
        let figures = checks.get(Self::DETAIL)?.details.get(Self::DETAIL)?;
        Self::deserialize(figures).ok()
    }
}
