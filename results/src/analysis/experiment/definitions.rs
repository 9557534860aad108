//! Keeps the samples of 0.2.0 and earlier apart from those that were measured with the corrected definitions.
//!
//! The report of an earlier tuning or sweep shows its own samples. Once it is continued, it keeps only its verdicts and the results of its crashes,
//! whose restart times were right, and measures everything else again. The released records keep all samples.

use crate::records::experiment::{Definitions, Experiment, Method};
use crate::records::sweep::Scenario;

const SUPERSEDED: &str = "Shakedown 0.2.0 or earlier began this. Its verdicts are kept, but the figures whose definitions were corrected since then are measured again.";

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
