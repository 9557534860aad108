//! Runs the tests of a suite that are explorations. Each counts as one run, and continues from the coverage of the
//! test's previous exploration.
//!
//! An exploration reproduces and reduces its own findings, so the suite neither reruns nor shrinks it.
//!
//! With `finds`, it has to rediscover a known bug. It then starts without earlier coverage, reduces nothing, and stops
//! as soon as that check finds a violation, so that its duration is the time to the finding. A control with a
//! signature runs in the same way.

use super::runner::expect_violation;
use super::signature::{self, Signature};
use super::spec::TestCase;
use crate::campaigns::shrink::search::invalid_checks;
use crate::campaigns::{explore, lock, resume_command, stamp};
use crate::exit::{At as _, Result};
use crate::run::prepare;
use crate::run::session::Session;
use crate::run_store::{self, Contents, remove_data};
use checker::Validity;
use results::RunDir;
use results::explore::{Round, Store, Summary};
use results::suite::{Blame, Run, RunOutcome, SuiteRunDir, store};
use std::path::{Path, PathBuf};

/// Explores with the seed of `run`, or resumes an interrupted exploration, and records the result in `run`. Returns
/// the cause of a failure, if it is known.
pub async fn explore(
    session: &Session,
    suite_run: &SuiteRunDir,
    test: &TestCase,
    binary: Option<PathBuf>,
    run: &mut Run,
) -> Result<Option<Blame>> {
    let spec = test.exploration_spec()?;
    let checked = prepare::check_explorable(spec.clone(), binary.clone())?;
    let mut header = explore::header(&spec, checked.system.as_ref(), run.seed);
    let options = test.exploration.clone().unwrap_or_default();
    header.own_scenarios = options.scenario_names();
    (header.without, header.only) = (options.without, options.only);
    let known_bug = options
        .signature
        .or(test.finds.clone().map(Signature::from_check));
    let store = match latest(suite_run, test.name())? {
        Some((store, last))
            if store.path().starts_with(suite_run.path())
                && last.exploration.seed == run.seed
                && !last.exploration.finished =>
        {
            store
        }
        last => {
            let starts_fresh = known_bug.is_some();
            let last =
                last.filter(|(_, last)| !starts_fresh && last.exploration.has_subject_of(&header));
            header.earlier = last.map_or(Vec::new(), |(_, last)| last.coverage_to_continue());
            header.environment = session.environment().to_owned();
            (header.time_s, header.reduces) = (spec.time.0.as_secs_f64(), !starts_fresh);
            header.program = checked.program()?;
            let name = format!("{}-{}", stamp(jiff::Timestamp::now()), run.seed);
            let directory = suite_run.path().join(test.name()).join(name);
            header.resume = resume_command("explore", &directory, binary.as_deref());
            let store = Store::create(&directory, &serde_yaml::to_string(&spec)?, &header)?;
            for (scenario, text) in &options.scenarios {
                explore::library::store(store.path(), scenario.name(), text)?;
            }
            store
        }
    };
    let _lock = lock(store.path())?;
    let directory = store.path();
    let expected_violation = |rounds: &[Round]| known_bug.as_ref()?.find(rounds, directory);
    let is_done = |summary: &Summary| {
        known_bug.is_some()
            && summary.valid == Validity::Invalid
            && signature::read_rounds(&store)
                .is_ok_and(|rounds| expected_violation(&rounds).is_some())
    };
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
    let rounds = signature::read_rounds(&store)?;
    let found = expected_violation(&rounds);
    let undecided = rounds
        .iter()
        .find(|round| round.valid != Some(Validity::Valid));
    let is_unknown = summary.valid == Validity::Unknown;
    let cause = undecided
        .filter(|_| is_unknown)
        .and_then(|round| round.blame);
    run.reason = summary.reason;
    if let Some(bug) = known_bug.as_ref().filter(|bug| !bug.texts.is_empty()) {
        signature::set_outcome(run, bug, found.as_ref(), &rounds);
    }
    // A search that was cut short has not missed its bug.
    if known_bug.is_some() && run.ended == RunOutcome::Valid && !summary.exploration.finished {
        run.ended = RunOutcome::Unknown;
    }
    let finds = test.finds.as_ref();
    let missed = finds.and_then(|check| expect_violation(run, check, found.as_ref()));
    Ok(missed.or(cause))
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
