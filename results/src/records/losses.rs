//! The writes that a store has lost within its declared durability.

use crate::amounts::{duration, percent, pluralize};
use checker::{Validity, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The measured RPO of one or more runs, beside the declared bound.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct PermittedLosses {
    /// Number of faults that were permitted to take writes, and of those that did.
    pub faults: usize,
    pub faults_with_loss: usize,
    /// The largest loss at one fault.
    pub max_appends: usize,
    pub max_seconds: f64,
    /// What the store may lose, such as `the last 2s`.
    pub bound: String,
    /// Number of successful operations, and of those that a loss may have undone, so that the checks did not require them
    /// to last. Both are 0 in the results of earlier releases.
    pub operations: usize,
    pub excused_operations: usize,
}

impl PermittedLosses {
    /// The check, and the detail of its verdict that holds this record.
    pub const CHECK: &str = "durability";
    pub const DETAIL: &str = "rpo";

    /// Returns the record of a run that has lost nothing else.
    pub fn from_checks(checks: &BTreeMap<String, Verdict>) -> Option<Self> {
        let verdict = checks
            .get(Self::CHECK)
            .filter(|verdict| verdict.valid == Validity::Valid)?;
        Self::deserialize(verdict.details.get(Self::DETAIL)?).ok()
    }

    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            faults: self.faults + other.faults,
            faults_with_loss: self.faults_with_loss + other.faults_with_loss,
            operations: self.operations + other.operations,
            excused_operations: self.excused_operations + other.excused_operations,
            max_appends: self.max_appends.max(other.max_appends),
            bound: if other.max_seconds > self.max_seconds {
                other.bound
            } else {
                self.bound
            },
            max_seconds: self.max_seconds.max(other.max_seconds),
        }
    }
}

impl fmt::Display for PermittedLosses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "writes were lost at {} of {}",
            self.faults_with_loss,
            pluralize(self.faults, "fault")
        )?;
        if self.faults_with_loss > 0 {
            write!(
                f,
                ", at most {} and {} at once",
                pluralize(self.max_appends, "append"),
                duration(self.max_seconds * 1e3)
            )?;
        }
        write!(f, "; the store may lose {}", self.bound)?;
        if self.operations > 0 {
            let share = percent(self.excused_operations as f64 / self.operations as f64);
            write!(f, "; {share} of the operations were excused")?;
        }
        Ok(())
    }
}
