//! The released methods of [`Explorer`] that the program no longer calls.

use crate::explore::Explorer;
use std::time::Duration;

impl Explorer {
    /// Does nothing. Every round tries what is untried first.
    #[deprecated(note = "all rounds have the same scheduler")]
    pub fn prefer_coverage(&self) {}

    #[deprecated(note = "all rounds have the same scheduler")]
    pub fn is_for_coverage(&self) -> bool {
        false
    }

    /// Decides whether the next round has a long checkpoint interval, which the caller then sets. Without this call,
    /// every scenario runs in every round.
    pub fn choose_rare_snapshots(&self) -> bool {
        crate::internal::plan_round(self, true, false, &crate::Kind::ALL).has_rare_snapshots
    }

    /// Returns how long it last took from the end of a fault until the servers were verified.
    pub fn recovery_time(&self) -> Duration {
        self.state().recovery
    }
}
