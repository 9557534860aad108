//! Reads and writes the directory of an experiment.

use crate::migrate;
use crate::records::experiment::{Experiment, Kind, Store};
use crate::records::run_dir::Result;
use std::path::Path;

impl Kind {
    /// Returns the kind of the experiment in a directory, if it has one.
    pub fn detect(directory: &Path) -> Option<Self> {
        if !Store::exists_at(directory) {
            return migrate::experiment_kind(directory);
        }
        let mut kinds = [Self::Tuning, Self::Sweep, Self::Comparison].into_iter();
        kinds.find(|kind| kind.spec(directory).is_file())
    }
}

impl Experiment {
    /// Reads the experiment in a directory with its trials so far. It writes nothing, so the experiment may still be running.
    pub fn read(directory: &Path) -> Result<Self> {
        let mut experiment = if migrate::is_due(directory)? {
            migrate::experiment(directory)?
        } else {
            let store = Store::at(directory);
            Self {
                trials: store.lines()?,
                ..store.header()?
            }
        };
        experiment.earlier_trials = experiment.trials.len();
        Ok(experiment)
    }

    /// Stores it in a locked directory, which must happen before a trial is appended there. If the directory is new or has an
    /// earlier format, the trials are written too.
    pub fn write(&self, directory: &Path) -> Result<()> {
        let store = Store::at(directory);
        if migrate::is_due(directory)? {
            store.replace(self, &self.trials)
        } else {
            store.write_header(self)
        }
    }
}
