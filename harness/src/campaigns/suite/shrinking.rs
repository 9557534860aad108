//! Violations are made small in the night that found them: one of each test.

use crate::campaigns::shrink::attempts::Rule;
use crate::campaigns::shrink::{Attempt, AttemptEnd, Search, SearchLimits, kept};
use crate::exit::{At as _, Result};
use crate::run::session::Session;
use results::Folder;
use results::suite::summary::Violation;
use results::suite::{Blame, Night, Summary};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where the suite does not say how long: this, or a part of the budget.
const USUAL: Duration = Duration::from_secs(600);
const PART_OF_BUDGET: u32 = 4;
/// The runs of candidates, beside the nights, while a violation is shrunk.
const CANDIDATES: &str = ".shrinking";

pub fn time(asked: Option<Duration>, budget: Option<Duration>) -> Duration {
    asked
        .or(budget.map(|all| all / PART_OF_BUDGET))
        .unwrap_or(USUAL)
}

/// Of each test that is not `done`, the violation that came again most often.
pub fn due(summary: &Summary, done: &BTreeSet<String>) -> Vec<Violation> {
    let reds = summary
        .reds()
        .into_iter()
        .filter(|red| red.blame == Blame::Store);
    let mut due: Vec<Violation> = reds.filter_map(|red| red.violation.cloned()).collect();
    due.sort_by_key(|violation| std::cmp::Reverse(violation.failed_again));
    let mut seen = done.clone();
    due.retain(|violation| seen.insert(violation.test.clone()));
    due
}

/// As `shakedown shrink` does, which can go on from here.
pub async fn shrink(
    session: &Session,
    night: &Night,
    violation: &Violation,
    binary: Option<PathBuf>,
    time: Duration,
) -> Result<()> {
    let run = night.path().join(&violation.run);
    let search = Search {
        base: kept::base(&Folder::open(&run)?, binary.clone())?.spec,
        checks: violation.checks.iter().cloned().collect(),
        limits: SearchLimits {
            rule: Rule::BY_FREQUENCY,
            time,
        },
        binary,
        runs: night.path().with_file_name(CANDIDATES),
    };
    let mut attempts = kept::attempts(&run)?;
    if attempts.made() == 0 {
        attempts.append(&Attempt {
            spec: search.base.clone(),
            ended: AttemptEnd::Failed,
            because: violation.reason.clone(),
            run: Some(run.clone()),
        })?;
    }
    let shrunk = search.run(session, &mut attempts).await;
    forget_candidates(night.path())?;
    kept::keep(&run, &search, &shrunk?).map(drop)
}

/// They are no runs of the suite: how they ended is all that is kept.
pub fn forget_candidates(night: &Path) -> Result<()> {
    let folder = night.with_file_name(CANDIDATES);
    if folder.exists() {
        crate::run_store::remove_data_of_unfinished(&folder)?;
        std::fs::remove_dir_all(&folder).harness_at(&folder)?;
    }
    Ok(())
}
