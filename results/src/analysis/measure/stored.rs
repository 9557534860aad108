//! Reads and writes the results in a run directory.

use super::Results;
use crate::records::recorded::Recorded;
use crate::records::run_dir::{Error, Result, RunDir, io_error, write_document};
use checker::History;
use std::fs;

impl RunDir {
    pub fn write_results(&self, results: &Results) -> Result<()> {
        write_document(&self.results(), results)
    }

    pub fn read_results(&self) -> Result<Results> {
        let path = self.results();
        let text = fs::read_to_string(&path).map_err(io_error("read", &path))?;
        Results::parse(&text).map_err(|source| Error::Document { path, source })
    }

    /// Loads the records of an earlier run, completed from its results, so that it can be plotted or measured again.
    /// The caller supplies the `history` and may replace the verdicts.
    pub fn recorded(&self, results: &Results, history: History) -> Result<Recorded> {
        let mut samples = self.read_status()?.items;
        samples.sort_by_key(|sample| sample.time);
        Ok(Recorded {
            run: results.run.clone(),
            history,
            faults: self.read_faults()?.items,
            probes: self.read_probes()?.items,
            samples,
            marks: results.marks,
            verdicts: results.checks.clone(),
            ledgers: results.rpo.ledgers.clone(),
            method: results.method,
        })
    }
}
