//! Shrinks one violation of each test, within the suite run that found it.

use crate::exit::{At as _, Result};
use crate::investigate::shrink::attempts::{CandidateRun, Rule};
use crate::investigate::shrink::{AttemptEnd, SearchLimits, ShrinkSearch, storage};
use crate::run::session::Session;
use results::RunDir;
use results::suite::summary::Violation;
use results::suite::{Blame, SuiteRunDir, Summary};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default time for shrinking. With a time budget, the default is the budget divided by `BUDGET_DIVISOR`.
const DEFAULT_TIME: Duration = Duration::from_secs(600);
const BUDGET_DIVISOR: u32 = 4;
/// Temporary directory for candidate runs, next to the directories of the suite runs.
const CANDIDATES: &str = ".shrinking";

pub fn time(requested: Option<Duration>, budget: Option<Duration>) -> Duration {
    requested
        .or(budget.map(|all| all / BUDGET_DIVISOR))
        .unwrap_or(DEFAULT_TIME)
}

/// Returns the most reproducible violation of each test that is not in `done`.
pub fn pending(summary: &Summary, done: &BTreeSet<String>) -> Vec<Violation> {
    let failures = summary
        .failures()
        .into_iter()
        .filter(|failure| failure.blame == Blame::Store);
    let mut pending: Vec<Violation> = failures
        .filter_map(|failure| failure.violation.cloned())
        .collect();
    pending.sort_by_key(|violation| std::cmp::Reverse(violation.failed_again));
    let mut seen = done.clone();
    pending.retain(|violation| seen.insert(violation.test.clone()));
    pending
}

/// Shrinks a violation in the same way as `shakedown shrink`, which can resume the search later.
pub async fn shrink(
    session: &Session,
    suite_run: &SuiteRunDir,
    violation: &Violation,
    binary: Option<PathBuf>,
    time: Duration,
) -> Result<()> {
    let run = suite_run.path().join(&violation.run);
    let search = ShrinkSearch {
        base: storage::base_test(&RunDir::open(&run)?, binary.clone())?.spec,
        checks: violation.checks.iter().cloned().collect(),
        limits: SearchLimits {
            rule: Rule::BY_FREQUENCY,
            time,
        },
        binary,
        runs: suite_run.path().with_file_name(CANDIDATES),
    };
    let mut attempts = storage::attempts(&run)?;
    if attempts.made() == 0 {
        attempts.add(&CandidateRun {
            spec: search.base.clone(),
            ended: AttemptEnd::Failed,
            because: violation.reason.clone(),
            run: Some(run.clone()),
        })?;
    }
    let shrunk = search.run(session, &mut attempts).await;
    remove_candidates(suite_run.path())?;
    storage::save_smallest(&run, &search, &shrunk?).map(drop)
}

/// Removes the candidate runs. They are not part of the suite, so only their outcomes are kept.
pub fn remove_candidates(suite_run: &Path) -> Result<()> {
    let dir = suite_run.with_file_name(CANDIDATES);
    if dir.exists() {
        crate::run_store::remove_data_of_unfinished(&dir)?;
        std::fs::remove_dir_all(&dir).harness_at(&dir)?;
    }
    Ok(())
}
