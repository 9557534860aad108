//! Attributes the failure of a run to the store, the test or the machine.
//!
//! The suite runner determines the cause from the run's checks and gates, and records the result.

use super::summary::{Outcome, outcome_of};
use crate::analysis::measure::{Results, deciding_check};
use crate::records::suite::{Blame, Run, RunOutcome};
use checker::{Validity, Verdict};

/// Checks that a correct store can fail on an unhealthy machine. All others check responses, which no machine problem
/// excuses.
const HEALTH_CHECKS: [&str; 3] = ["availability", "crashes", "log-patterns"];

/// The `strerror` messages that indicate a problem with the machine. Servers and other programs report errors only as text.
const OS_ERRORS: [&str; 6] = [
    "no space left",
    "quota exceeded",
    "too many open files",
    "cannot allocate memory",
    "address already in use",
    "read-only file system",
];

impl Blame {
    /// Returns the cause of an unknown verdict, if the check or gate that decided it indicates one.
    pub fn for_inconclusive(results: &Results) -> Option<Self> {
        if results.valid != Validity::Unknown {
            return None;
        }
        if let Some((check, verdict)) = deciding_check(&results.checks, Validity::Unknown) {
            return Self::for_unknown_check(check, verdict, results);
        }
        let (name, gate) = results.gates.iter().find(|(_, gate)| !gate.passed)?;
        Self::for_os_error(&gate.reason).or((name == "every-fault-healed").then_some(Self::Store))
    }

    /// Returns the cause of one check's unknown verdict, if it indicates one.
    pub fn for_unknown_check(check: &str, verdict: &Verdict, results: &Results) -> Option<Self> {
        let run = &results.run;
        let counts = &verdict.counts;
        let has_operations = counts
            .outcomes
            .as_ref()
            .is_some_and(|outcomes| !outcomes.is_empty());
        let cause = match check {
            "helpers" | "history" => Some(Self::Machine),
            "steps" | "simulated-disk" => Some(Self::Test),
            // The check had servers to monitor, so an unknown verdict means that one went down with its host.
            "crashes" if counts.servers > Some(0) => Some(Self::Machine),
            "log-patterns" if !run.missing_logs.is_empty() => Some(Self::Machine),
            "availability" if !run.failed_helpers.is_empty() => Some(Self::Machine),
            "availability" if counts.attempts.unwrap_or(0) == 0 => Some(Self::Test),
            "availability" => Some(Self::Store),
            // The check saw operations, so an unknown verdict means that one kind of operation never succeeded.
            "stats" if has_operations => Some(Self::Store),
            _ => None,
        };
        Self::for_os_error(&verdict.reason).or(cause)
    }

    /// Blames the machine if a message quotes an error of the operating system such as a full disk.
    pub fn for_os_error(message: &str) -> Option<Self> {
        let message = message.to_lowercase();
        let is_quoted = OS_ERRORS.iter().any(|error| message.contains(error));
        is_quoted.then_some(Self::Machine)
    }
}

impl Run {
    /// Returns the recorded blame, or infers it from the record. Returns `None` if the run passed.
    pub fn blamed(&self) -> Option<Blame> {
        self.blame
            .or_else(|| self.blame_given(crate::migrate::cause_of_failure(self)))
    }

    /// Returns the blame, or `None` if the run passed. `cause` is the known cause of a run that was inconclusive or could not
    /// be executed, or [`Blame::Test`] if the run missed the violation that it had to find.
    pub fn blame_given(&self, cause: Option<Blame>) -> Option<Blame> {
        let wrong_response = self
            .checks
            .iter()
            .any(|check| !HEALTH_CHECKS.contains(&check.as_str()));
        Some(match self.ended {
            _ if outcome_of(self) == Outcome::Valid => return None,
            RunOutcome::Invalid if cause == Some(Blame::Test) => Blame::Test,
            RunOutcome::Invalid if wrong_response => Blame::Store,
            _ if !self.machine_problems.is_empty() => Blame::Machine,
            RunOutcome::Invalid => Blame::Store,
            RunOutcome::Broken => cause.unwrap_or(Blame::Machine),
            RunOutcome::Unknown if cause.is_some() => return cause,
            _ if self.missed().next().is_some() => Blame::Store,
            // The test has a threshold on a metric that it does not measure, or did too little to be conclusive.
            RunOutcome::Valid | RunOutcome::Unknown => Blame::Test,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::measure::measure;
    use crate::analysis::suite::failures::NOT_FOUND;
    use crate::records::recorded::Recorded;
    use crate::records::suite::ThresholdResult;
    use checker::UnknownReason;

    #[test]
    fn a_stored_failure_is_attributed_to_the_store_the_test_or_the_machine() {
        use {Blame::*, RunOutcome::*};
        let full = "the disk is full";
        for (ended, reason, problem, found, blame) in [
            (Valid, "6 checks passed", full, None, None),
            (Invalid, "ledger: 3 lost", full, None, Some(Store)),
            (Invalid, "crashes: n1 ended", full, None, Some(Machine)),
            // This happens under the fault that fills a server's disk.
            (Invalid, "crashes: No space left", "", None, Some(Store)),
            (Invalid, NOT_FOUND, "", None, Some(Test)),
            (Unknown, "enough-operations: 3", "", None, Some(Test)),
            (Unknown, "availability: not back", "", None, Some(Store)),
            (
                Unknown,
                "helpers: ended",
                "",
                Some(Some(1.0)),
                Some(Machine),
            ),
            (
                Broken,
                "n1: No space left on device",
                "",
                None,
                Some(Machine),
            ),
            (
                Unknown,
                "log-patterns: some logs could not be downloaded: n1",
                "",
                None,
                Some(Machine),
            ),
            (Broken, "no leader", "", None, Some(Machine)),
            (Valid, "", "", Some(Some(1.0)), Some(Store)),
            (Valid, "", full, Some(Some(1.0)), Some(Machine)),
            (Valid, "", "", Some(None), Some(Test)),
        ] {
            let missed = |found| ThresholdResult {
                metric: "rpo.lost".into(),
                expected: "== 0".into(),
                found,
                at_least: false,
                passed: false,
            };
            let run = Run {
                ended,
                reason: reason.into(),
                checks: reason.split(':').take(1).map(str::to_owned).collect(),
                machine_problems: problem.into(),
                gates: Vec::from_iter(found.map(missed)),
                ..Run::default()
            };
            assert_eq!(run.blamed(), blame, "{run:?}");
        }
    }

    #[test]
    fn an_inconclusive_run_is_attributed_by_its_check_and_not_by_its_wording() {
        use Blame::*;
        let unknown = || {
            Verdict::unknown(
                UnknownReason::Other,
                "availability: a helper never ever succeeded",
            )
        };
        for (check, verdict, cause) in [
            ("helpers", unknown(), Some(Machine)),
            ("history", unknown(), Some(Machine)),
            ("crashes", unknown().with("servers", 3), Some(Machine)),
            ("crashes", unknown().with("servers", 0), None),
            ("availability", unknown().with("attempts", 0), Some(Test)),
            ("availability", unknown().with("attempts", 9), Some(Store)),
            (
                "stats",
                unknown().with(
                    "by_f",
                    serde_json::json!({"read": {"ok": 0, "fail": 9, "info": 0}}),
                ),
                Some(Store),
            ),
            ("stats", unknown().with("by_f", serde_json::json!({})), None),
            ("log-patterns", unknown(), None),
            ("linearizable", unknown(), None),
            (
                "recovery",
                Verdict::unknown(UnknownReason::Other, "n1: Too many open files"),
                Some(Machine),
            ),
        ] {
            let results = measure(&Recorded {
                verdicts: [(check.to_owned(), verdict)].into(),
                ..Recorded::default()
            });
            assert_eq!(Blame::for_inconclusive(&results), cause, "{check}");
        }
    }
}
