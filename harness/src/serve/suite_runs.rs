//! A cache of the summaries of suite runs ("nights"), which reloads a summary when its file changes.

use super::rows;
use super::store::{Id, Store, changed};
use checker::Validity;
use parking_lot::Mutex;
use results::explore::FindingStatus;
use results::suite::{Blame, RunReason, Summary};
use results::web::row::{Row, State};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::SystemTime;

/// The modification time and length of a file.
type Stamp = (SystemTime, u64);

#[derive(Default)]
pub struct SuiteRuns(Mutex<HashMap<Id, (Stamp, Arc<Summary>)>>);

/// Returns the findings of a suite run's explorations.
pub fn findings(store: &Store, id: &Id) -> Vec<FindingStatus> {
    let text = rows::text(store, id, results::suite::store::FINDINGS).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

impl SuiteRuns {
    fn read(&self, store: &Store, id: &Id) -> Option<Arc<Summary>> {
        store.metadata(id, "suite.json")?;
        let file = store.metadata(id, "results.json")?;
        let stamp = (changed(&file), file.len());
        let mut cache = self.0.lock();
        if cache.get(id).is_none_or(|(known, _)| *known != stamp) {
            let mut summary: Summary =
                serde_json::from_str(&rows::text(store, id, "results.json").ok()?).ok()?;
            summary.night = id.split().1.to_owned();
            cache.insert(id.clone(), (stamp, Arc::new(summary)));
        }
        cache.get(id).map(|(_, summary)| summary.clone())
    }

    /// Returns the summary, or `None` if the directory is not a suite run or its results cannot be read.
    pub fn one(&self, store: &Store, id: &Id) -> Option<Summary> {
        let mut summary = Summary::clone(&*self.read(store, id)?);
        let is_gone = |run: &&String| {
            Id::parse(&format!("{id}/{run}"))
                .and_then(|run| store.directory(&run))
                .is_none()
        };
        summary.removed = summary
            .runs
            .iter()
            .map(|run| &run.run)
            .filter(is_gone)
            .cloned()
            .collect();
        Some(summary)
    }

    /// Adds what the enclosing suite run has recorded about a run.
    pub fn complete(&self, store: &Store, mut row: Row) -> Row {
        if let Some(id) = row.id.rsplitn(3, '/').nth(2).and_then(Id::parse)
            && let Some(suite_run) = self.read(store, &id)
        {
            let directory = id.to_string();
            if let Some(run) = suite_run
                .runs
                .iter()
                .find(|run| run.run == row.id[directory.len() + 1..])
            {
                row.is_rerun = run.because == RunReason::Rerun;
                let adds_information = match row.state {
                    State::Judged(Validity::Valid) => true,
                    State::Judged(Validity::Unknown) => run.gates.iter().any(|gate| !gate.passed),
                    _ => false,
                };
                let describe = |blame: Blame| format!("[{blame}] {}", run.failure_reasons());
                row.missed = run.blamed().filter(|_| adds_information).map(describe);
            }
            row.night = Some(directory);
        }
        row
    }
}
