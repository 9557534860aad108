//! The anomalies that the checkers recognize. The reason of an invalid verdict and its [headline](crate::explain::headline)
//! are both formatted from a [`Violation`].

use crate::Verdict;
use crate::transactions::AnomalyKind;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Declares [`Anomaly`], with the phrase by which messages name each.
macro_rules! anomalies {
    ($($variant:ident $phrase:literal,)+) => {
        /// A kind of violation.
        #[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Anomaly {
            $($variant,)+
            /// An anomaly of transactions, under its name in the literature.
            #[serde(untagged)]
            Transactional(AnomalyKind),
        }

        impl Anomaly {
            /// All anomalies except those of transactions.
            pub const NAMED: &[Self] = &[$(Self::$variant,)+];
        }

        impl fmt::Display for Anomaly {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$variant => f.write_str($phrase),)+
                    Self::Transactional(kind) => kind.fmt(f),
                }
            }
        }
    };
}

anomalies! {
    StaleRead "stale read",
    UnwrittenValue "read of an unwritten value",
    AbortedRead "read of a failed write",
    LinearizabilityViolation "linearizability violation",
    LostWrite "lost write",
    FailedAppendSurvived "failed appends that took effect",
    PhantomElement "elements that were never appended",
    DuplicateAppend "duplicate elements",
    ReorderedAppend "appends out of order",
    ContradictedRead "reads that contradict the final list",
    StaleListRead "stale reads",
    PartialBatch "half a batch",
    Outage "outage",
    ServerCrash "server crash",
    AntiDependencyCycle "G2",
    InternalInconsistency "internal inconsistency",
    WriteConflict "write conflict",
    InconsistentSnapshotRead "inconsistent snapshot read",
    IsolationViolation "isolation violation",
    LongFork "long fork",
    DirtyRead "dirty read",
    CircularInformationFlow "circular information flow (G1c)",
    UnknownAccount "unknown account",
    NegativeBalance "negative balance",
    InvalidBalance "invalid balance",
    WrongBalance "wrong balance",
    WrongTotal "wrong total",
    CausalityViolation "causality violation",
    CausalReverse "causal reverse",
    CausalCycle "the causal order has a cycle",
    SessionGuaranteeViolation "session guarantee violation",
    NonMonotonicRead "non-monotonic read",
    CrossedReads "no order of these reads makes all values monotonic",
    NotANumber "not a number",
    NonNumericRead "non-numeric read",
    ReadOutOfBounds "read out of bounds",
    DivergedCounter "counter did not converge",
    LostElement "lost element",
    DuplicateElement "duplicate element",
    UnexpectedElement "unexpected element",
    LostValue "lost value",
    DuplicateDelivery "duplicate delivery",
    UnexpectedValue "unexpected value",
    DuplicateId "duplicate id",
    LostMessage "lost message",
    UnexpectedMessage "unexpected message",
    LostRecord "lost record",
    SkippedRecord "skipped record",
    DuplicateRecord "duplicate record",
    UnexpectedRecord "unexpected record",
    ReorderedRecord "records out of order",
    NonMonotonicPoll "non-monotonic poll",
    LostEvent "lost event",
    SkippedEvent "skipped event",
    DuplicateEvent "duplicate event",
    UnexpectedEvent "unexpected event",
    ReorderedEvent "reordered event",
    RepeatedEvent "repeated or out-of-order event",
    WatchersDisagree "watchers disagree",
    EventBeforeStart "event before the start of a watch",
    EarlyProgress "early progress notification",
}

/// One instance of an anomaly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Violation {
    pub anomaly: Anomaly,
    /// The words that follow the anomaly's phrase, such as `in log 3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// A clause that says what was observed.
    pub description: String,
}

impl Anomaly {
    /// Returns its stable name, such as `lost-write`.
    pub fn name(self) -> String {
        serde_json::json!(self)
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    pub fn seen(self, description: String) -> Violation {
        Violation {
            anomaly: self,
            subject: None,
            description,
        }
    }
}

impl Violation {
    pub fn about(self, subject: String) -> Self {
        Self {
            subject: Some(subject),
            ..self
        }
    }

    /// Returns the part of the message before the description, such as `lost record in log 3`.
    pub fn title(&self) -> String {
        match &self.subject {
            Some(subject) => format!("{} {subject}", self.anomaly),
            None => self.anomaly.to_string(),
        }
    }

    pub fn verdict(&self) -> Verdict {
        self.verdict_with_reason(self.to_string())
    }

    /// Returns the verdict of a checker whose reason says more than the violation.
    pub(crate) fn verdict_with_reason(&self, reason: String) -> Verdict {
        let mut verdict = Verdict::invalid(reason);
        verdict.violation = Some(self.clone());
        verdict
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.title(), self.description)
    }
}

impl Verdict {
    /// Returns the anomaly, if the checker has recognized it.
    pub fn anomaly(&self) -> Option<Anomaly> {
        self.violation.as_ref().map(|violation| violation.anomaly)
    }

    /// Appends text to the reason, and to the description of the violation.
    pub(crate) fn append(&mut self, text: &str) {
        self.reason += text;
        if let Some(violation) = &mut self.violation {
            violation.description += text;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_keeps_its_violation_whatever_the_user_text_contains() {
        let transactional = Anomaly::Transactional("G1c".to_owned().try_into().unwrap());
        for (anomaly, name, phrase) in [
            (Anomaly::LostRecord, "lost-record", "lost record"),
            (transactional, "G1c", "G1c"),
        ] {
            let violation = anomaly
                .seen("it is gone".into())
                .about("in log a: b".into());
            let mut verdict = violation.verdict();
            assert_eq!(verdict.reason, format!("{phrase} in log a: b: it is gone"));
            assert_eq!(serde_json::json!(verdict)["violation"]["anomaly"], name);
            assert_eq!(verdict.violation, Some(violation));
            verdict.append(" (twice)");
            assert_eq!(verdict.violation.unwrap().to_string(), verdict.reason);
        }
    }
}
