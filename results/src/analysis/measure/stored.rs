//! Reads and writes the results in a run directory.

use super::Results;
use crate::records::format;
use crate::records::recorded::Recorded;
use crate::records::run_dir::{Error, Result, RunDir, io_error, write_document};
use checker::History;
use std::fs;

impl Results {
    /// Returns the current format number of a run's directory.
    pub(super) fn format() -> u32 {
        1
    }
}

impl RunDir {
    /// Refuses a run whose format is newer than this release, which would misread it and overwrite its results.
    pub fn check_format(&self) -> Result<()> {
        let path = self.results();
        // A run that was killed has no results.
        format::check(
            &fs::read_to_string(&path).unwrap_or_default(),
            &path,
            Results::format(),
        )
    }

    pub fn write_results(&self, results: &Results) -> Result<()> {
        write_document(&self.results(), results)
    }

    pub fn read_results(&self) -> Result<Results> {
        let path = self.results();
        let text = fs::read_to_string(&path).map_err(io_error("read", &path))?;
        format::check(&text, &path, Results::format())?;
        Results::parse(&text).map_err(|source| Error::Document { path, source })
    }

    /// Loads the records of an earlier run, completed from its results, so that it can be plotted or measured again.
    /// The caller supplies the `history`, and may set the rate and replace the verdicts.
    pub fn recorded(&self, results: &Results, history: History) -> Result<Recorded> {
        let mut samples = self.read_status()?.items;
        samples.sort_by_key(|sample| sample.time);
        Ok(Recorded {
            run: results.run.clone(),
            history,
            faults: self.read_faults()?.items,
            probes: self.read_probes()?.items,
            write_probes: self.read_write_probes()?.items,
            catch_ups: self.read_catch_ups()?.items,
            rate: None,
            samples,
            marks: results.marks,
            verdicts: results.checks.clone(),
            ledgers: results.rpo.ledgers.clone(),
            method: results.method,
        })
    }
}
