//! Runs the tests of a suite that are explorations. Each counts as one run, and continues from the coverage of the
//! test's previous exploration.
//!
//! An exploration reproduces and reduces its own findings, so the suite neither reruns nor shrinks it.
//!
//! With `finds`, it has to rediscover a known bug. It then starts without earlier coverage, reduces nothing, and stops
//! as soon as that check finds a violation, so that its duration is the time to the finding.

use super::runner::expect_violation;
use super::spec::Test;
use crate::campaigns::shrink::search::invalid_checks;
use crate::campaigns::{explore, lock, resume_command, stamp};
use crate::exit::{At as _, Result};
use crate::run::prepare;
use crate::run::session::Session;
use crate::run_store::{self, Contents, remove_data};
use checker::{Validity, Verdict};
use results::RunDir;
use results::explore::{Store, Summary};
use results::suite::{Blame, Run, SuiteRunDir, store};
use std::path::{Path, PathBuf};

/// Explores with the seed of `run`, or resumes an interrupted exploration, and records the result in `run`. Returns
/// the cause of a failure, if it is known.
pub async fn explore(
    session: &Session,
    suite_run: &SuiteRunDir,
    test: &Test,
    binary: Option<PathBuf>,
    run: &mut Run,
) -> Result<Option<Blame>> {
    let spec = test.exploration_spec()?;
    let checked = prepare::check_explorable(spec.clone(), binary.clone())?;
    let mut header = explore::header(&spec, checked.system.as_ref(), run.seed);
    header.without = test.excluded_faults();
    let store = match latest(suite_run, test.name())? {
        Some((store, last))
            if store.path().starts_with(suite_run.path())
                && last.exploration.seed == run.seed
                && !last.exploration.finished =>
        {
            store
        }
        last => {
            let starts_fresh = test.finds.is_some();
            let last =
                last.filter(|(_, last)| !starts_fresh && last.exploration.has_subject_of(&header));
            header.earlier = last.map_or(Vec::new(), |(_, last)| last.coverage_to_continue());
            header.environment = session.environment().to_owned();
            (header.time_s, header.reduces) = (spec.time.0.as_secs_f64(), !starts_fresh);
            header.program = checked.program()?;
            let name = format!("{}-{}", stamp(jiff::Timestamp::now()), run.seed);
            let directory = suite_run.path().join(test.name()).join(name);
            header.resume = resume_command("explore", &directory, binary.as_deref());
            Store::create(&directory, &serde_yaml::to_string(&spec)?, &header)?
        }
    };
    let _lock = lock(store.path())?;
    let directory = store.path();
    let expected_violation =
        |summary: &Summary| violation_of(test.finds.as_ref()?, summary, directory);
    let is_done = |summary: &Summary| expected_violation(summary).is_some();
    let (summary, _) = explore::search_until(&store, binary, session, &is_done).await?;
    let relative = directory
        .strip_prefix(suite_run.path())
        .unwrap_or(directory);
    (run.ended, run.run) = (summary.valid.into(), relative.display().to_string());
    let absolute = std::path::absolute(directory).harness_at(directory)?;
    run.repeat = results::explore::repeat_command(&summary, &absolute).unwrap_or_default();
    if let Some(first) = summary.findings.first() {
        let results = RunDir::open(&directory.join(&first.finding.run))?.read_results()?;
        run.checks = invalid_checks(&results).into_iter().collect();
    }
    let found = expected_violation(&summary);
    let mut rounds = summary.rounds.iter();
    let undecided = rounds.find(|round| round.valid != Some(Validity::Valid));
    let is_unknown = summary.valid == Validity::Unknown;
    let cause = undecided
        .filter(|_| is_unknown)
        .and_then(|round| round.blame);
    run.reason = summary.reason;
    let finds = test.finds.as_ref();
    let missed = finds.and_then(|check| expect_violation(run, check, found.as_ref()));
    Ok(missed.or(cause))
}

/// Returns the verdict of the first round in which this check found a violation.
fn violation_of(check: &str, summary: &Summary, directory: &Path) -> Option<Verdict> {
    let mut invalid =
        (summary.rounds.iter()).filter(|round| round.valid == Some(Validity::Invalid));
    invalid.find_map(|round| {
        let run = RunDir::open(&directory.join(&round.run)).ok()?;
        let verdict = run.read_results().ok()?.checks.remove(check)?;
        (verdict.valid == Validity::Invalid).then_some(verdict)
    })
}

/// Removes the servers' data that an exploration has kept with its findings.
pub fn remove_data_of_findings(directory: &Path) -> Result<()> {
    for found in run_store::walk(directory) {
        if let (run, Contents::Run) = found? {
            remove_data(&run)?;
        }
    }
    Ok(())
}

/// Returns the newest readable exploration of a test, from this suite run or an earlier one.
fn latest(suite_run: &SuiteRunDir, test: &str) -> Result<Option<(Store, Summary)>> {
    let suite_runs = store::suite_runs(suite_run.path().parent().unwrap_or(suite_run.path()))?;
    Ok(suite_runs.iter().rev().find_map(|suite_run| {
        let entries = std::fs::read_dir(suite_run.join(test)).ok()?.flatten();
        let mut directories = Vec::from_iter(entries.map(|entry| entry.path()));
        directories.sort();
        directories.iter().rev().find_map(|directory| {
            let store = Store::at(directory);
            let summary = store.summary().ok()?;
            Some((store, summary))
        })
    }))
}
