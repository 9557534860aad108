//! The writes that a store has lost within its declared durability.

use super::conclusion::{Conclusion, Outcome, Subject};
use crate::amounts::{count, duration, percent, pluralize};
use checker::{Attachment, Validity, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The measured RPO of one or more runs, beside the declared bound.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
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
    /// Number of appends that all faults together have taken.
    #[serde(skip_serializing_if = "super::recorded::is_zero")]
    pub appends: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub bounds: Bounds,
}

/// For each declared bound, such as `the last 2s`, whether any fault came late enough that a loss could have exceeded it.
pub type Bounds = BTreeMap<String, bool>;

/// Combines the bounds of several faults or runs. One that any of them has tested counts as tested.
pub(crate) fn merge_bounds<'a>(all: impl IntoIterator<Item = (&'a String, &'a bool)>) -> Bounds {
    let mut merged = Bounds::new();
    for (bound, is_tested) in all {
        *merged.entry(bound.clone()).or_default() |= is_tested;
    }
    merged
}

/// Lists the bounds in a conclusion, each with a name that begins with `prefix`.
pub(crate) fn add_bounds(conclusion: &mut Conclusion, prefix: &str, bounds: &Bounds) {
    for (bound, is_tested) in bounds {
        let name = format!("{prefix}{bound}");
        if *is_tested {
            conclusion.add(Subject::Bound, name, Outcome::Passed, "");
        } else {
            let why =
                "the store never ran for that long before a fault, so no loss could exceed it";
            conclusion.add(Subject::Bound, name, Outcome::NotTested, why);
        }
    }
}

/// Returns the clause with which a valid result reports its lost writes.
pub(crate) fn describe_permitted(lost: u64) -> String {
    let writes = match lost {
        1 => "1 acknowledged write was".to_owned(),
        _ => format!("{} acknowledged writes were", count(lost)),
    };
    format!("{writes} lost, as the store permits")
}

/// What one crash has taken.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CrashLoss {
    /// The name of the crash.
    pub at: String,
    pub writes: usize,
    /// The time from the first lost acknowledgement to the last.
    pub seconds: f64,
}

impl Attachment for CrashLoss {
    const KEY: &'static str = "losses";
}

impl Attachment for PermittedLosses {
    const KEY: &'static str = "rpo";
}

impl PermittedLosses {
    /// The check whose verdict holds this record.
    pub const CHECK: &str = "durability";

    /// Returns the record of a run that has lost nothing else.
    pub fn from_checks(checks: &BTreeMap<String, Verdict>) -> Option<Self> {
        let verdict = checks
            .get(Self::CHECK)
            .filter(|verdict| verdict.valid == Validity::Valid)?;
        let mut losses: Self = verdict.attachment()?;
        let at_each_crash: Vec<CrashLoss> = verdict.attachment().unwrap_or_default();
        losses.appends = at_each_crash.iter().map(|loss| loss.writes as u64).sum();
        Some(losses)
    }

    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            appends: self.appends + other.appends,
            bounds: merge_bounds(self.bounds.iter().chain(&other.bounds)),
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
