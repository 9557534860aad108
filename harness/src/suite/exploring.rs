//! Runs the tests of a suite that are explorations. Each counts as one run, and continues from the coverage of the
//! test's previous exploration.
//!
//! An exploration reproduces and reduces its own findings, so the suite neither reruns nor shrinks it.
//!
//! With `finds`, it has to rediscover a known bug. It then starts without earlier coverage, reduces nothing, and stops
//! as soon as that check finds a violation, so that its duration is the time to the finding. A control with a
//! signature runs in the same way.

use super::signature::{self, Expectation, Signature};
use super::spec::TestCase;
use crate::exit::{At as _, Result};
use crate::explore;
use crate::investigate::shrink::search::invalid_checks;
use crate::run::prepare;
use crate::run::session::Session;
use crate::run_store::{self, Contents, remove_data};
use crate::series::{lock, resume_command, stamp};
use checker::Validity;
use results::RunDir;
use results::explore::{FindingStatus, Round, Store, Summary};
use results::suite::{Blame, Run, SuiteRunDir, store};
use std::path::{Path, PathBuf};

/// Explores with the seed of `run`, or resumes an interrupted exploration, and records the result in `run`. Returns
/// the cause of a failure, if it is known.
pub async fn explore(
    session: &Session,
    suite_run: &SuiteRunDir,
    (test, reduces): (&TestCase, bool),
    binary: Option<PathBuf>,
    run: &mut Run,
) -> Result<Option<Blame>> {
    let spec = test.exploration_spec()?;
    let checked = prepare::check_explorable(spec.clone(), binary.clone())?;
    let mut header = explore::header(&spec, checked.system.as_ref(), run.seed);
    let options = test.exploration.clone().unwrap_or_default();
    explore::require_coverage(&mut header, options.min_coverage);
    header.own_scenarios = options.scenario_names();
    (header.without, header.only) = (options.without, options.only);
    header.part = options.part.map(|part| part.to_string());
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
            header
                .history
                .extend(last.iter().flat_map(|(_, last)| last.history.clone()));
            let last =
                last.filter(|(_, last)| !starts_fresh && last.exploration.has_subject_of(&header));
            header
                .earlier_functions
                .extend(last.iter().flat_map(|(_, last)| last.functions.reached()));
            header.earlier = last.map_or(Vec::new(), |(_, last)| last.coverage_to_continue());
            header.environment = session.environment().to_owned();
            (header.time_s, header.reduces) = (spec.time.0.as_secs_f64(), reduces && !starts_fresh);
            if let Some(note) = options.known.mismatch(&header.system) {
                session.progress().note(&note);
            }
            explore::add_known(&mut header, &checked, &options.known, options.is_strict)?;
            let name = format!("{}-{}", stamp(jiff::Timestamp::now()), run.seed);
            let directory = suite_run.path().join(test.name()).join(name);
            header.resume = resume_command("explore", &directory, binary.as_deref());
            let store = Store::create(&directory, &serde_yaml::to_string(&spec)?, &header)?;
            for (scenario, text) in &options.scenarios {
                explore::library::store(store.path(), scenario.name(), text)?;
            }
            options.known.store(store.path())?;
            store
        }
    };
    let _lock = lock(store.path())?;
    let directory = store.path();
    let expected_violation = |rounds: &[Round]| known_bug.as_ref()?.find(rounds, directory);
    let is_done = |summary: &Summary| {
        known_bug.is_some()
            && (summary.rounds.iter()).any(|round| round.valid == Some(Validity::Invalid))
            && signature::read_rounds(&store)
                .is_ok_and(|rounds| expected_violation(&rounds).is_some())
    };
    let (summary, _) = explore::search(&store, binary, session, &is_done).await?;
    let mut statuses = record(suite_run, &store, &summary, run)?;
    let rounds = signature::read_rounds(&store)?;
    let undecided = rounds
        .iter()
        .find(|round| round.valid != Some(Validity::Valid));
    let is_unknown = summary.valid == Validity::Unknown;
    let mut blame = undecided
        .filter(|_| is_unknown)
        .and_then(|round| round.blame);
    if let Some(bug) = &known_bug {
        let expectation = Expectation {
            bug,
            is_control: test.finds.is_none(),
            tolerates_others: options.tolerates_others,
        };
        blame = expectation
            .apply(run, &mut statuses, &summary, (&rounds, directory))
            .or(blame);
    }
    add_findings(suite_run, statuses)?;
    Ok(blame)
}

/// Records the result of an exploration in `run`, and returns its findings as rows of the suite run.
pub(crate) fn record(
    suite_run: &SuiteRunDir,
    store: &Store,
    summary: &Summary,
    run: &mut Run,
) -> Result<Vec<FindingStatus>> {
    let directory = store.path();
    let relative = directory
        .strip_prefix(suite_run.path())
        .unwrap_or(directory);
    (run.ended, run.run) = (summary.valid.into(), relative.display().to_string());
    let absolute = std::path::absolute(directory).harness_at(directory)?;
    run.repeat = results::explore::repeat_command(summary, &absolute).unwrap_or_default();
    run.reason.clone_from(&summary.reason);
    let losses = summary.permitted_losses().unwrap_or_default();
    (run.permitted_losses, run.bounds) = (losses.appends, losses.bounds);
    if let Some(first) = summary.findings.first() {
        let results = RunDir::open(&directory.join(&first.finding.run))?.read_results()?;
        run.checks = invalid_checks(&results).into_iter().collect();
    }
    let mut statuses = results::explore::statuses(summary, &absolute);
    for status in &mut statuses {
        status.test.clone_from(&run.test);
        for path in [&mut status.run, &mut status.spec]
            .into_iter()
            .filter(|path| !path.is_empty())
        {
            *path = format!("{}/{path}", run.run);
        }
    }
    Ok(statuses)
}

/// Adds rows to the findings of a suite run. They replace those of the test's earlier explorations, unless those are worse.
pub(crate) fn add_findings(
    suite_run: &SuiteRunDir,
    mut statuses: Vec<FindingStatus>,
) -> Result<()> {
    let mut all = suite_run.findings()?;
    let is_same = |one: &FindingStatus, other: &FindingStatus| {
        (&one.test, &one.name) == (&other.test, &other.name)
    };
    let stays =
        |old: &FindingStatus, new: &FindingStatus| old.state.is_failure() && old.state < new.state;
    all.retain(|old| {
        statuses
            .iter()
            .all(|new| !is_same(old, new) || stays(old, new))
    });
    statuses.retain(|new| all.iter().all(|old| !is_same(old, new)));
    all.append(&mut statuses);
    all.sort_by_key(FindingStatus::rank);
    Ok(suite_run.write_findings(&all)?)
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
