//! Keeps the samples of earlier releases apart from those that were measured with the corrected definitions.
//!
//! A tuning of 0.3.0 loses the samples of its power losses as soon as it is read, if they were only kills.
//!
//! The report of a tuning or sweep of 0.2.0 or earlier shows its own samples. Once it is continued, it keeps only its verdicts and the results of its crashes,
//! whose restart times were right, and measures everything else again. The released records keep all samples.

use crate::records::experiment::{Definitions, Experiment, Method};
use crate::records::sweep::Scenario;

const SUPERSEDED: &str = "Shakedown 0.2.0 or earlier began this. Its verdicts are kept, but the figures whose definitions were corrected since then are measured again.";
const SYNCED: &str = "Shakedown 0.3.0 began this tuning, and synced the store's files just before each power loss. Those recovery times and RPOs are left out, and a resume measures them again.";

impl Definitions {
    /// Returns the definitions by which a version of shakedown measures.
    pub(super) fn from_release(version: &str) -> Self {
        if version.starts_with("0.1.") || version.starts_with("0.2.") {
            Self::Earlier
        } else {
            Self::Current
        }
    }
}

impl Experiment {
    /// Discards the samples of the power losses that could not lose anything. 0.3.0 synced the files when it copied them, which
    /// it did whenever the same crash also served as a kill.
    pub(super) fn supersede_synced_power_losses(&mut self) {
        let crashes = |fault| {
            let cells = self.cells.iter();
            cells.filter(move |cell| cell.method == Method::Crash && cell.fault == fault)
        };
        let synced = crashes(Scenario::PowerLoss)
            .filter(|cell| crashes(Scenario::KillAll).any(|kill| kill.variant == cell.variant));
        let synced = Vec::from_iter(synced.map(|cell| cell.number));
        for trial in &mut self.trials {
            if trial.definitions != Definitions::Unrecorded {
                continue;
            }
            // A server that has not even recovered from a kill must not get a clean record.
            if !synced.contains(&trial.cell) || trial.error.is_some() {
                trial.definitions = Definitions::Current;
                continue;
            }
            trial.samples.clear();
            trial.definitions = Definitions::Superseded;
            if !self.remarks.iter().any(|remark| remark == SYNCED) {
                self.remarks.push(SYNCED.into());
            }
        }
    }

    pub fn has_earlier_samples(&self) -> bool {
        self.trials
            .iter()
            .any(|trial| trial.definitions == Definitions::Earlier)
    }

    /// Discards the samples whose definitions were corrected, so that they become due again.
    pub fn supersede_earlier_samples(&mut self) {
        let earlier = self
            .trials
            .iter_mut()
            .filter(|trial| trial.definitions == Definitions::Earlier);
        for trial in earlier {
            trial.definitions = Definitions::Current;
            let Some(cell) = self.cells.iter_mut().find(|cell| cell.number == trial.cell) else {
                continue;
            };
            // Neither has a corrected time or cost. No later trial measures their RPO, which is already marked if it is only a bound.
            let is_restart = cell.method == Method::Crash && cell.fault.hits_all();
            if is_restart || cell.method == Method::Check {
                continue;
            }
            trial.samples.clear();
            trial.definitions = Definitions::Superseded;
            if cell.fault == Scenario::Control {
                cell.wanted = cell.wanted.max(1);
            }
        }
        self.remarks.push(SUPERSEDED.into());
    }
}
