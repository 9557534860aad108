//! The conclusion of a single run: its checks, its gates, the faults that it skipped, and the losses that its store permits.

use super::Results;
use super::gates::NO_FAULT_SKIPPED;
use crate::records::conclusion::{Conclusion, Outcome, Subject};
use crate::records::losses::{self, PermittedLosses};
use checker::{Validity, Verdict};
use std::collections::BTreeMap;

impl Results {
    /// Derives the conclusion from the checks and the gates, and the verdict from the conclusion.
    pub fn conclude(&mut self) {
        self.conclusion = self.list_items(&self.checks);
        self.valid = self.conclusion.status().into();
        let lost = self.permitted_losses();
        if lost > 0 {
            let (name, reason) = ("lost-writes", losses::describe_permitted(lost));
            (self.conclusion).add(Subject::Check, name, Outcome::Tolerated, reason);
        }
        if let Some(declared) = PermittedLosses::from_checks(&self.checks) {
            losses::add_bounds(&mut self.conclusion, "", &declared.bounds);
        }
    }

    /// Lists these checks, and its own gates.
    pub(super) fn list_items(&self, checks: &BTreeMap<String, Verdict>) -> Conclusion {
        let mut conclusion = Conclusion::default();
        for (name, verdict) in checks {
            let reason = match verdict.valid {
                Validity::Valid => "",
                Validity::Invalid | Validity::Unknown => verdict.first_line(),
            };
            conclusion.add(Subject::Check, name, verdict.valid.into(), reason);
        }
        for (name, gate) in &self.gates {
            if gate.passed {
                conclusion.add(Subject::Gate, name, Outcome::Passed, "");
            } else if name == NO_FAULT_SKIPPED {
                for (fault, why) in &self.run.skipped_faults {
                    conclusion.add(Subject::Fault, fault, Outcome::NotJudged, why);
                }
            } else {
                conclusion.add(Subject::Gate, name, Outcome::NotJudged, &gate.reason);
            }
        }
        conclusion
    }

    /// Returns the number of acknowledged writes that a valid run has lost: at the faults that its store declares, or by a restore.
    pub fn permitted_losses(&self) -> u64 {
        if self.valid != Validity::Valid {
            return 0;
        }
        // The check follows every list through the run, whereas the RPO counts what the final reads of the ledgers lack.
        let declared = PermittedLosses::from_checks(&self.checks).unwrap_or_default();
        declared.appends.max(self.rpo.lost)
    }

    /// Returns the first line of its report, without the verdict.
    pub fn first_line(&self) -> String {
        let tolerated = self.conclusion.with_outcome(Outcome::Tolerated);
        tolerated.fold(self.reason.clone(), |line, item| {
            format!("{line}; {}", item.reason)
        })
    }
}
