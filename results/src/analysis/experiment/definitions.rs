//! Keeps the samples of earlier releases apart from those that were measured with the corrected definitions.
//!
//! A tuning of 0.3.0 loses the samples of its power losses as soon as it is read, if they were only kills. The RPO that
//! 0.3.0 predicted for an upload interval becomes a lower bound.
//!
//! The report of a tuning or sweep of 0.2.0 or earlier shows its own samples. Once it is continued, it keeps only its verdicts and the results of its crashes,
//! whose restart times were right, and measures everything else again. The released records keep all samples.

use crate::analysis::sweep::backups::BACKUP_INTERVAL;
use crate::records::experiment::{Definitions, Experiment, Method, Metric};
use crate::records::measurement::Measurement;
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
    /// Corrects the trials that 0.3.0 has recorded.
    pub(super) fn correct_unrecorded_definitions(&mut self) {
        self.bound_rpos_without_uploads();
        self.supersede_synced_power_losses();
    }

    /// 0.3.0 took the interval between uploads for the RPO, although an upload itself takes time.
    fn bound_rpos_without_uploads(&mut self) {
        let uploads = self.cells.iter().filter(|cell| {
            cell.fault == Scenario::LoseEverything
                && !self.variants[cell.variant]
                    .settings
                    .contains_key(BACKUP_INTERVAL)
        });
        let uploads = Vec::from_iter(uploads.map(|cell| cell.number));
        let trials = self.trials.iter_mut().filter(|trial| {
            trial.definitions == Definitions::Unrecorded && uploads.contains(&trial.cell)
        });
        for sample in trials.flat_map(|trial| &mut trial.samples) {
            if let (Metric::Rpo, Measurement::Predicted(seconds)) = (sample.metric, sample.reading)
            {
                sample.reading = Measurement::AtLeast(seconds);
            }
        }
    }

    /// Discards the samples of the power losses that could not lose anything. 0.3.0 synced the files when it copied them, which
    /// it did whenever the same crash also served as a kill.
    fn supersede_synced_power_losses(&mut self) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::experiment::{Cell, Trial, Variant};
    use crate::records::sweep::{self, Durability, Recovered, Repeat};

    /// Returns the trial of a loss of all disks, with an upload every 2 s.
    fn upload_trial(longest_upload_s: Option<f64>) -> Trial {
        let cell = sweep::Cell {
            number: 1,
            scenario: Scenario::LoseEverything,
            settings: Default::default(),
            interval: None,
            durability: Some(Durability::WithinSeconds(2.0)),
            wanted: 1,
        };
        let mut repeat = Repeat {
            cell: 1,
            acknowledged: 100,
            recoveries: vec![Recovered::default()],
            ..Repeat::default()
        };
        repeat.cost.longest_upload_s = longest_upload_s;
        Trial::from_run(&cell, &repeat)
    }

    fn rpo(trial: &Trial) -> Vec<Measurement> {
        trial.readings(Metric::Rpo).collect()
    }

    #[test]
    fn the_rpo_of_an_upload_interval_includes_the_upload() {
        assert_eq!(rpo(&upload_trial(Some(0.5))), [Measurement::Predicted(2.5)]);
        assert_eq!(rpo(&upload_trial(Some(3.0))), [Measurement::Predicted(6.0)]);
        assert_eq!(rpo(&upload_trial(None)), [Measurement::AtLeast(0.0)]);
    }

    #[test]
    fn only_the_rpo_that_was_predicted_without_the_upload_becomes_a_bound() {
        let trials = [Definitions::Unrecorded, Definitions::Current].map(|definitions| Trial {
            definitions,
            ..upload_trial(Some(0.0))
        });
        let mut experiment = Experiment {
            variants: vec![Variant::default()],
            cells: vec![Cell::new(1, 0, Scenario::LoseEverything, Method::Run)],
            trials: trials.into(),
            ..Experiment::default()
        };
        experiment.correct_unrecorded_definitions();
        assert_eq!(rpo(&experiment.trials[0]), [Measurement::AtLeast(2.0)]);
        assert_eq!(rpo(&experiment.trials[1]), [Measurement::Predicted(2.0)]);
    }
}
