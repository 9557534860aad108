//! The typed reason of an unknown verdict, for code that must act on it. The verdict's `reason` is only for people.

use crate::meter::Exhausted;
use crate::{Validity, Verdict};
use serde::{Deserialize, Serialize};

/// Why a check was neither valid nor invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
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
    /// Its key among the details. [`Verdict`] is the return type of a released trait, so it cannot get another field.
    pub const DETAIL: &str = "unknown_reason";

    /// Returns an unknown verdict with this reason, and a sentence that explains it.
    pub fn verdict(self, explanation: impl Into<String>) -> Verdict {
        Verdict::unknown(explanation).with(Self::DETAIL, serde_json::json!(self))
    }

    /// Returns whether the checker stopped before it had an answer, so that the history may hold a violation.
    pub fn is_giving_up(self) -> bool {
        matches!(
            self,
            Self::TimeLimit | Self::MemoryLimit | Self::WorkLimit | Self::CheckerFailed
        )
    }
}

impl Verdict {
    /// Returns why the verdict is unknown, or `None` if it is valid or invalid.
    pub fn unknown_reason(&self) -> Option<UnknownReason> {
        if self.valid != Validity::Unknown {
            return None;
        }
        let stored = self.details.get(UnknownReason::DETAIL);
        let stored = stored.and_then(|reason| UnknownReason::deserialize(reason).ok());
        Some(stored.unwrap_or(UnknownReason::Other))
    }

    pub(crate) fn too_little_data(explanation: impl Into<String>) -> Self {
        UnknownReason::TooLittleData.verdict(explanation)
    }

    /// Makes the verdict unknown, and keeps its details.
    pub(crate) fn make_unknown(&mut self, reason: UnknownReason, explanation: String) {
        self.valid = Validity::Unknown;
        self.reason = explanation;
        self.details
            .insert(UnknownReason::DETAIL.into(), serde_json::json!(reason));
    }
}

impl Exhausted {
    pub fn verdict(&self) -> Verdict {
        let reason = match self {
            Self::Time { .. } => UnknownReason::TimeLimit,
            Self::Memory { .. } => UnknownReason::MemoryLimit,
        };
        reason.verdict(self.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_survives_storage_and_does_not_depend_on_the_wording() {
        let stored = serde_json::to_string(&UnknownReason::WorkLimit.verdict("anything")).unwrap();
        let verdict: Verdict = serde_json::from_str(&stored).unwrap();
        assert_eq!(verdict.unknown_reason(), Some(UnknownReason::WorkLimit));
        let untyped = Verdict::unknown("time ran out");
        assert_eq!(untyped.unknown_reason(), Some(UnknownReason::Other));
        assert_eq!(Verdict::valid().unknown_reason(), None);
    }
}
