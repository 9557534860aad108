//! The typed reason of an unknown verdict, for code that must act on it. The verdict's `reason` is only for people.

use crate::meter::Exhausted;
use crate::{Validity, Verdict};
use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// Why a check was neither valid nor invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnknownReason {
    /// The check found nothing wrong, but the history lacks what it needs, such as a final read.
    TooLittleData,
    TimeLimit,
    MemoryLimit,
    /// A search reached its limit of steps.
    WorkLimit,
    /// The checker panicked, or its own verification rejected its result.
    CheckerFailed,
    /// Anything else, such as an ambiguous or malformed history. It is also the reason of verdicts that were stored without one.
    #[serde(other)]
    Other,
}

impl UnknownReason {
    /// Returns whether the checker stopped before it had an answer, so that the history may hold a violation.
    pub fn is_giving_up(self) -> bool {
        matches!(
            self,
            Self::TimeLimit | Self::MemoryLimit | Self::WorkLimit | Self::CheckerFailed
        )
    }
}

impl Verdict {
    /// Returns an unknown verdict with its reason, and a sentence that explains it.
    pub fn unknown(reason: UnknownReason, explanation: impl Into<String>) -> Self {
        let mut verdict = Self::valid();
        verdict.make_unknown(reason, explanation.into());
        verdict
    }

    pub fn too_little_data(explanation: impl Into<String>) -> Self {
        Self::unknown(UnknownReason::TooLittleData, explanation)
    }

    /// Returns the verdict on events that cannot be paired into operations.
    pub(crate) fn malformed(error: impl Display) -> Self {
        Self::unknown(UnknownReason::Other, format!("not a history: {error}"))
    }

    /// Makes the verdict unknown. It keeps its witness and its statistics, but not the headline of its violation.
    pub fn make_unknown(&mut self, reason: UnknownReason, explanation: String) {
        self.valid = Validity::Unknown;
        self.unknown_reason = Some(reason);
        self.reason = explanation;
        self.headline = None;
    }

    /// Makes the verdict invalid. It keeps its statistics.
    pub fn make_invalid(&mut self, reason: String) {
        self.valid = Validity::Invalid;
        self.unknown_reason = None;
        self.reason = reason;
    }

    /// Returns why the verdict is unknown, or `None` if it is valid or invalid.
    pub fn unknown_reason(&self) -> Option<UnknownReason> {
        let reason = self.unknown_reason.unwrap_or(UnknownReason::Other);
        (self.valid == Validity::Unknown).then_some(reason)
    }
}

impl Exhausted {
    pub fn verdict(&self) -> Verdict {
        let reason = match self {
            Self::Time { .. } => UnknownReason::TimeLimit,
            Self::Memory { .. } => UnknownReason::MemoryLimit,
        };
        Verdict::unknown(reason, self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_survives_storage_and_does_not_depend_on_the_wording() {
        let verdict = Verdict::unknown(UnknownReason::WorkLimit, "anything");
        let stored = serde_json::to_string(&verdict).unwrap();
        let verdict: Verdict = serde_json::from_str(&stored).unwrap();
        assert_eq!(verdict.unknown_reason(), Some(UnknownReason::WorkLimit));
        let untyped = r#"{"valid": "unknown", "reason": "time ran out"}"#;
        let untyped: Verdict = serde_json::from_str(untyped).unwrap();
        assert_eq!(untyped.unknown_reason(), Some(UnknownReason::Other));
        assert_eq!(Verdict::valid().unknown_reason(), None);
    }
}
