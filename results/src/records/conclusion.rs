//! The conclusion of a command: everything that the user asked to have judged, and how each item ended.
//!
//! The first line of the output, the exit code, the badge of the page, JUnit and the JSON all derive from a
//! [`Conclusion`]. A command only lists its items. It must list what was *asked for*, and not what happened to run, so
//! that a test, a part or a cell without a record is [`Outcome::NotJudged`] instead of absent.

use checker::Validity;
use serde::{Deserialize, Serialize};
use std::fmt;

use super::measurement::TargetStatus;

/// What a command was asked to judge, and how each item ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "Stored", from = "Stored")]
pub struct Conclusion {
    pub items: Vec<Item>,
}

/// One thing that the user asked to have judged.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub subject: Subject,
    pub name: String,
    pub outcome: Outcome,
    /// Why it ended so, as a clause without a final period. It is empty if the item simply passed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The kind of an [`Item`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Subject {
    /// A test of a suite, or one of its runs.
    Test,
    /// A run as a whole: whether it lasted as long as it was asked to, on a healthy machine.
    Run,
    /// A part of a series that was split with `--part`.
    Part,
    Fault,
    Check,
    /// A condition under which a run has tested enough.
    Gate,
    /// A limit on a metric, including `no regression`.
    Threshold,
    /// The RTO or the RPO that a setting is to meet.
    Target,
    /// One fault with one variant of an experiment.
    Cell,
    /// A limit that a store declares on what it may lose.
    Bound,
    /// A finding of an exploration.
    Finding,
}

/// How an [`Item`] ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Passed,
    /// It passed only because the store declares what happened, such as a loss. The first line gives the reason.
    Tolerated,
    /// It could not fail in this run, and the user did not ask for more: a bound that is longer than the run, or a
    /// trend in its first nights. It is listed, and does not change the status.
    NotTested,
    /// It was asked for, and did not run or was not decided.
    NotJudged,
    /// A threshold or a target was missed.
    Missed,
    /// A violation was proved.
    Violated,
}

/// The status of a whole [`Conclusion`]. The variants are ordered by precedence, so `max` combines them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Valid,
    Unknown,
    Missed,
    Invalid,
}

impl Conclusion {
    /// Adds an item.
    pub fn add(
        &mut self,
        subject: Subject,
        name: impl Into<String>,
        outcome: Outcome,
        reason: impl Into<String>,
    ) {
        self.items.push(Item {
            subject,
            name: name.into(),
            outcome,
            reason: reason.into(),
        });
    }

    /// Returns the worst status of its items. If nothing was judged at all, the status is unknown.
    pub fn status(&self) -> Status {
        let statuses = self.items.iter().filter_map(|item| item.outcome.status());
        statuses.max().unwrap_or(Status::Unknown)
    }

    /// Returns the items that ended in this way.
    pub fn with_outcome(&self, outcome: Outcome) -> impl Iterator<Item = &Item> {
        self.items
            .iter()
            .filter(move |item| item.outcome == outcome)
    }

    /// Returns the first item that has the status of the whole, unless that is valid.
    pub fn decisive(&self) -> Option<&Item> {
        let status = self.status();
        if status == Status::Valid {
            return None;
        }
        self.items
            .iter()
            .find(|item| item.outcome.status() == Some(status))
    }
}

impl Outcome {
    /// Returns what it contributes to the status of a conclusion.
    pub fn status(self) -> Option<Status> {
        match self {
            Self::Passed | Self::Tolerated => Some(Status::Valid),
            Self::NotTested => None,
            Self::NotJudged => Some(Status::Unknown),
            Self::Missed => Some(Status::Missed),
            Self::Violated => Some(Status::Invalid),
        }
    }
}

impl Status {
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Unknown => 2,
            Self::Missed => 3,
        }
    }
}

impl From<Validity> for Outcome {
    fn from(validity: Validity) -> Self {
        match validity {
            Validity::Valid => Self::Passed,
            Validity::Unknown => Self::NotJudged,
            Validity::Invalid => Self::Violated,
        }
    }
}

/// A run or an exploration has no thresholds, so its status is its verdict.
impl From<Status> for Validity {
    fn from(status: Status) -> Self {
        match status {
            Status::Valid => Self::Valid,
            Status::Unknown => Self::Unknown,
            Status::Missed | Status::Invalid => Self::Invalid,
        }
    }
}

impl From<TargetStatus> for Outcome {
    fn from(status: TargetStatus) -> Self {
        match status {
            TargetStatus::Met => Self::Passed,
            TargetStatus::Undecided => Self::NotJudged,
            TargetStatus::Missed => Self::Missed,
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Missed => "threshold missed",
            Self::Invalid => "invalid",
        })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Test => "test",
            Self::Run => "run",
            Self::Part => "part",
            Self::Fault => "fault",
            Self::Check => "check",
            Self::Gate => "gate",
            Self::Threshold => "threshold",
            Self::Target => "target",
            Self::Cell => "cell",
            Self::Bound => "bound",
            Self::Finding => "finding",
        })
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Passed => "passed",
            Self::Tolerated => "tolerated",
            Self::NotTested => "not tested",
            Self::NotJudged => "not judged",
            Self::Missed => "missed",
            Self::Violated => "violated",
        })
    }
}

/// Formats it as in `part 2/2: not judged: it is not among the inputs`.
impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.subject, self.name, self.outcome)?;
        if !self.reason.is_empty() {
            write!(f, ": {}", self.reason)?;
        }
        Ok(())
    }
}

/// A conclusion in JSON. The status is there for scripts, and is derived again when the items are read.
#[derive(Serialize, Deserialize)]
struct Stored {
    status: Status,
    items: Vec<Item>,
}

impl From<Conclusion> for Stored {
    fn from(conclusion: Conclusion) -> Self {
        Self {
            status: conclusion.status(),
            items: conclusion.items,
        }
    }
}

impl From<Stored> for Conclusion {
    fn from(stored: Stored) -> Self {
        Self {
            items: stored.items,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::*;
    use super::*;

    fn exit_code(outcomes: &[Outcome]) -> u8 {
        let mut conclusion = Conclusion::default();
        for outcome in outcomes {
            conclusion.add(Subject::Check, "ledger", *outcome, "");
        }
        conclusion.status().exit_code()
    }

    #[test]
    fn a_violation_outranks_a_missed_threshold_which_outranks_what_was_not_judged() {
        assert_eq!(exit_code(&[Passed, NotJudged, Violated, Missed]), 1);
        assert_eq!(exit_code(&[Passed, Missed, NotJudged]), 3);
        assert_eq!(exit_code(&[Passed, NotJudged, Tolerated]), 2);
        assert_eq!(exit_code(&[Passed, NotTested, Tolerated]), 0);
    }

    #[test]
    fn a_command_that_judged_nothing_is_unknown() {
        assert_eq!(exit_code(&[]), 2);
        assert_eq!(exit_code(&[NotTested]), 2);
    }
}
