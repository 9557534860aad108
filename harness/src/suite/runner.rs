//! Executes a suite run: runs the tests, and records each run as it finishes. `batch` runs some side by side.

use super::choice::{self, Scheduler};
use super::spec::{TestCase, TestSuite};
use super::{Copies, attempts, batch, exploring, shrinking};
use crate::exit::{Failure, Result};
use crate::investigate::shrink::search::invalid_checks;
use crate::progress::Progress;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::checks::machine_failure;
use crate::run::session::Session;
use crate::run_store::{remove_data, remove_data_of_unfinished};
use crate::series::ConsecutiveErrors;
use crate::series::blame::blame_for;
use checker::{Validity, Verdict};
use futures::future::join_all;
use itertools::Itertools;
use results::PermittedLosses;
use results::suite::failures::NOT_FOUND;
use results::suite::store::{Corpus, History, SuiteRunDir};
use results::suite::summary::{Violation, outcome_of};
use results::suite::{self, Blame, FailingSeed, Plan, Run, RunOutcome, RunReason, Summary};
use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A suite run that is ready to start or resume.
pub(crate) struct SuiteRunner<'a> {
    pub suite: &'a TestSuite,
    pub plan: &'a Plan,
    /// The directory of the suite run.
    pub directory: &'a SuiteRunDir,
    pub history: History,
    pub corpus: Corpus,
    /// Time budget. A run starts only if it is expected to finish within it.
    pub budget: Option<Duration>,
    /// Path of the server executable, if it is not the built-in one.
    pub binary: Option<PathBuf>,
    /// Remarks to include in the summary regardless of the outcome, one sentence each.
    pub remarks: Vec<String>,
    pub copies: Copies,
    /// Whether to keep the servers' data of runs that did not pass.
    pub keep_data: bool,
}

/// Returns the plan of a suite run. `corpus` holds the previously failing seeds of all tests.
pub(crate) fn plan_runs(
    suite: &TestSuite,
    seed: u64,
    corpus: &[FailingSeed],
    history: &[Run],
) -> Result<Plan> {
    let mut corpus_slots = suite.corpus;
    let mut tests = Vec::new();
    for test in &suite.tests {
        let seeds = test.seeds(seed);
        let failing = corpus
            .iter()
            .filter(|failing| failing.test == test.name() && !seeds.contains(&failing.seed));
        // Rerunning an exploration's seed would not inject at the same points.
        let failing = failing.filter(|_| !test.is_exploration());
        let failing: Vec<u64> = failing
            .map(|failing| failing.seed)
            .take(corpus_slots)
            .collect();
        corpus_slots -= failing.len();
        tests.push(suite::Test {
            name: test.name().to_owned(),
            expect: (test.expect.iter())
                .map(|(metric, text)| (metric.to_owned(), text.to_owned()))
                .collect(),
            seeds,
            corpus: failing,
            takes_s: choice::estimate_duration(test, history).as_secs_f64(),
            spec: test.planned_spec()?,
        });
    }
    Ok(Plan {
        name: suite.name.clone(),
        seed,
        version: text::RELEASE.to_owned(),
        reruns: suite.reruns,
        tests,
        ..Plan::default()
    })
}

/// The runs of a batch that are not recorded yet, each with its result unless it must be repeated alone. Violations come first.
type Batch = VecDeque<(choice::NextRun, Option<Run>)>;

fn has_violation(batch: &Batch) -> bool {
    let mut results = batch.iter().filter_map(|(_, run)| run.as_ref());
    results.any(|run| run.ended == RunOutcome::Invalid)
}

/// The result of a suite run.
pub struct FinishedSuiteRun {
    pub summary: Summary,
    /// The runs of all suite runs, including this one.
    pub history: Vec<Run>,
}

impl SuiteRunner<'_> {
    /// Runs the suite, resuming from the runs that are already recorded in its directory.
    /// A test that misses its known bug gets up to `max_attempts` runs, and up to `jobs` tests that measure no time run at once.
    pub async fn run(
        mut self,
        session: &Session,
        max_attempts: u32,
        jobs: usize,
    ) -> Result<FinishedSuiteRun> {
        let started_at = Instant::now();
        let mut completed = self.directory.lines()?;
        let earlier = completed.len();
        let mut errors = ConsecutiveErrors::default();
        let mut interrupted = false;
        let left =
            |budget: Option<Duration>| budget.map(|all| all.saturating_sub(started_at.elapsed()));
        let mut shrink_budget = shrinking::time(self.suite.shrink.map(|time| time.0), self.budget);
        let explorations = self.suite.tests.iter().filter(|test| test.is_exploration());
        let mut shrunk = BTreeSet::from_iter(explorations.map(|test| test.name().to_owned()));
        report_cleanup(session, self.clean_up_after_kill());
        let mut batch = Batch::new();
        while !interrupted || has_violation(&batch) {
            let mut partial_summary = Summary::new(self.plan, completed.clone(), true, Vec::new());
            super::publish::complete(self.directory, &mut partial_summary, &self.history.runs);
            super::write_reports(self.directory, &partial_summary, &[])?;
            self.copies.renew(self.directory)?;
            let pending = shrinking::pending(&partial_summary, &shrunk);
            // Reserve time for shrinking only after every test has run once.
            let all_ran = partial_summary.tests.iter().all(|test| test.runs > 0);
            let reserved = if all_ran && !pending.is_empty() {
                shrink_budget
            } else {
                Duration::ZERO
            };
            let state = Scheduler {
                suite: self.suite,
                plan: self.plan,
                made: &completed,
                earlier,
                history: &self.history.runs,
                left: left(self.budget).map(|left| left.saturating_sub(reserved)),
            };
            if batch.is_empty() {
                batch = self
                    .execute_batch(session, batch::choose(&state, jobs))
                    .await?;
            }
            let (next, mut executed) = batch
                .pop_front()
                .map_or((state.next(), None), |(next, run)| (Some(next), run));
            let Some(next) = next else {
                let Some(violation) = pending.first().filter(|_| !shrink_budget.is_zero()) else {
                    break;
                };
                let time = left(self.budget).map_or(shrink_budget, |left| left.min(shrink_budget));
                let shrink_started = Instant::now();
                self.shrink(session, violation, time / pending.len() as u32)
                    .await;
                shrink_budget = shrink_budget.saturating_sub(shrink_started.elapsed());
                shrunk.insert(violation.test.clone());
                interrupted = session.interrupt().happened();
                continue;
            };
            let test = &self.suite.tests[next.test];
            session.progress().note(&self.announcement(&state, &next));
            let number = completed.len() as u32 + 1;
            let mut attempt = 1;
            let run = loop {
                let run = match executed.take() {
                    Some(run) => Run { number, ..run },
                    None => self.execute(session, test, &next, number, false).await?.0,
                };
                session.progress().note(&describe_outcome(&run));
                let fits = left(self.budget).is_none_or(|left| state.takes(next.test) <= left);
                let may_repeat = attempt < max_attempts && fits && !session.interrupt().happened();
                if !may_repeat || !attempts::is_miss(test, &run) {
                    break run;
                }
                attempts::record_miss(self.directory, &run)?;
                attempt += 1;
                session.progress().note(&format!(
                    "attempt {attempt} of {max_attempts}: {}",
                    run.test
                ));
            };
            if attempt > 1 {
                self.remarks.push(format!(
                    "Test {} ran {attempt} times, because it missed its known bug.",
                    run.test
                ));
            }
            interrupted = session.interrupt().happened();
            // An interrupted run is discarded unless it found a violation.
            if interrupted && run.ended != RunOutcome::Invalid {
                break;
            }
            self.directory.append(&run)?;
            self.history.append(&run)?;
            if run.ended == RunOutcome::Invalid && run.because != RunReason::Rerun {
                self.corpus
                    .append(&FailingSeed::from_run(&run, self.plan))?;
            }
            if test.is_exploration() && run.ended == RunOutcome::Valid {
                let remark = format!(
                    "Exploration {}: {}.",
                    run.test,
                    run.reason.trim_end_matches('.')
                );
                self.remarks.push(remark);
            }
            let should_abort = errors.should_stop(run.ended != RunOutcome::Broken);
            completed.push(run);
            if should_abort {
                self.remarks
                    .push(format!("The suite run was aborted: {errors}."));
                interrupted = true;
            }
        }
        if session.interrupt().happened() {
            self.remarks
                .push("The suite run was interrupted.".to_owned());
        }
        let mut summary = Summary::new(self.plan, completed, interrupted, self.remarks);
        if !interrupted {
            let tests = summary.missing.iter().map(|run| &run.test).unique();
            let remarks = Vec::from_iter(tests.map(|test| describe_shortage(self.plan, test)));
            summary.remarks.extend(remarks);
        }
        Ok(FinishedSuiteRun {
            summary,
            history: self.history.runs,
        })
    }

    fn binary_for(&self, name: &str) -> Option<PathBuf> {
        let test = self.suite.tests.iter().find(|test| test.name() == name);
        self.binary.clone().or_else(|| test?.binary.clone())
    }

    /// Removes what a killed process left behind in this suite run or the previous one.
    fn clean_up_after_kill(&self) -> Result<()> {
        shrinking::remove_candidates(self.directory.path())?;
        let Some(suite_dir) = self.directory.path().parent().filter(|_| !self.keep_data) else {
            return Ok(());
        };
        suite::store::suite_runs(suite_dir)?
            .iter()
            .rev()
            .take(2)
            .try_for_each(|suite_run| remove_data_of_unfinished(suite_run))
    }

    /// Shrinks a violation. An error becomes a remark and does not change the verdict.
    async fn shrink(&mut self, session: &Session, violation: &Violation, time: Duration) {
        let what = format!("{}, seed {}", violation.test, violation.seed);
        session.progress().note(&format!(
            "shrinking {what}, for up to {}",
            approximate_duration(time)
        ));
        let shrunk = shrinking::shrink(
            session,
            self.directory,
            violation,
            self.binary_for(&violation.test),
            time,
        );
        if let Err(failure) = shrunk.await {
            self.remarks
                .push(format!("Test {what} could not be shrunk: {failure}."));
        }
    }

    /// Executes runs side by side. Returns each with its result, if that does not depend on the load of the machine.
    async fn execute_batch(&self, session: &Session, runs: Vec<choice::NextRun>) -> Result<Batch> {
        if !runs.is_empty() {
            let names = runs.iter().map(|next| self.suite.tests[next.test].name());
            session
                .progress()
                .phase("batch", &names.format(", ").to_string());
        }
        let executions = runs
            .iter()
            .map(|next| self.execute(session, &self.suite.tests[next.test], next, 0, true));
        let results: Vec<(Run, bool)> = Result::from_iter(join_all(executions).await)?;
        let results = results
            .into_iter()
            .map(|(run, is_conclusive)| is_conclusive.then_some(run));
        let mut batch = Vec::from_iter(runs.into_iter().zip(results));
        // After an interrupt, only violations are recorded.
        batch.sort_by_key(|(_, run)| {
            run.as_ref()
                .is_none_or(|run| run.ended != RunOutcome::Invalid)
        });
        Ok(batch.into())
    }

    /// Executes a run. Also returns whether its result stands if other runs have shared the machine.
    async fn execute(
        &self,
        session: &Session,
        test: &TestCase,
        next: &choice::NextRun,
        number: u32,
        is_in_batch: bool,
    ) -> Result<(Run, bool)> {
        let mut is_only_late = false;
        let started_at = Instant::now();
        let started = jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ");
        let mut run = Run {
            night: self.plan.night.clone(),
            number,
            test: test.name().to_owned(),
            seed: next.seed,
            because: next.because,
            started: started.to_string(),
            load: test.load(),
            ..Run::default()
        };
        let binary = self.binary_for(test.name());
        let completed = if test.is_exploration() {
            let reduces = self.suite.shrink.is_none_or(|time| !time.0.is_zero());
            exploring::explore(session, self.directory, (test, reduces), binary, &mut run).await
        } else if is_in_batch {
            let (runs, silent) = (self.directory.path().to_owned(), Progress::new(true));
            let checked = session
                .run_beside(test.spec.clone(), next.seed, binary, runs, silent, None)
                .await;
            is_only_late =
                (checked.iter()).any(|checked| machine_failure::is_only_late(&checked.results));
            // Its times are left out of the trends.
            checked.map(|checked| self.record_results(&mut run, test, &checked))
        } else {
            let run_with_checks =
                session.execute(test.spec.clone(), next.seed, binary, self.directory.path());
            run_with_checks.await.map(|checked| {
                run.measured(&checked.results);
                self.record_results(&mut run, test, &checked)
            })
        };
        run.took_s = (started_at.elapsed().as_secs_f64() * 1e3).round() / 1e3;
        let cause = match completed {
            Ok(cause) => cause,
            // A usage error aborts at once, unless that would hide the results of earlier runs.
            Err(failure @ Failure::Usage(_)) if number == 1 => return Err(failure),
            Err(failure) => {
                run.ended = RunOutcome::Broken;
                run.reason = failure.to_string();
                Some(blame_for(&failure))
            }
        };
        run.blame = run.blame_given(cause);
        if run.blame.is_none() || !self.keep_data {
            report_cleanup(
                session,
                match run.ended {
                    RunOutcome::Broken => remove_data_of_unfinished(self.directory.path()),
                    _ if test.is_exploration() => {
                        exploring::remove_data_of_findings(&self.directory.path().join(&run.run))
                    }
                    _ => remove_data(&self.directory.path().join(&run.run)),
                },
            );
        }
        let is_conclusive = batch::is_conclusive(&run, is_only_late);
        Ok((run, is_conclusive))
    }

    /// Records the results in `run`, and returns the cause of a failure if it is known.
    fn record_results(
        &self,
        run: &mut Run,
        test: &TestCase,
        run_with_checks: &CheckedRun,
    ) -> Option<Blame> {
        let results = &run_with_checks.results;
        run.ended = results.valid.into();
        run.reason = results.reason.clone();
        run.machine_problems = results.run.machine_problems.iter().join("; ");
        run.checks = invalid_checks(results).into_iter().collect();
        run.permitted_losses = results.permitted_losses();
        let declared = PermittedLosses::from_checks(&results.checks);
        run.bounds = declared.unwrap_or_default().bounds;
        let finds = test.finds.as_ref();
        let missed =
            finds.and_then(|check| expect_violation(run, check, results.checks.get(check)));
        run.gates = test.expect.evaluate(results);
        run.repeat = run_with_checks.recorded.run.repeat.clone();
        // Neither path is canonicalized, so both start with the same run store prefix.
        let path = run_with_checks.directory.path();
        let relative = path.strip_prefix(self.directory.path()).unwrap_or(path);
        run.run = relative.display().to_string();
        missed.or_else(|| Blame::for_inconclusive(results))
    }

    fn announcement(&self, state: &Scheduler<'_>, next: &choice::NextRun) -> String {
        let is_rerun = next.because == RunReason::Rerun;
        let matching = state
            .made
            .iter()
            .filter(|run| (run.because == RunReason::Rerun) == is_rerun);
        let (what, number) = (if is_rerun { "rerun" } else { "run" }, matching.count() + 1);
        let name = self.suite.tests[next.test].name();
        let why = match next.because {
            RunReason::Planned => "",
            RunReason::Corpus => ", a seed that failed before",
            RunReason::Rerun => ", to see how often it fails",
        };
        let left = match (state.left, next.because) {
            (Some(left), _) => left,
            // Reruns are not part of the plan.
            (None, RunReason::Rerun) => self.left(state) + state.takes(next.test),
            (None, _) => self.left(state),
        };
        format!(
            "{what} {number}: {name}, seed {}{why}; about {} left",
            next.seed,
            approximate_duration(left)
        )
    }

    /// Estimates the total duration of the remaining planned runs.
    fn left(&self, state: &Scheduler<'_>) -> Duration {
        let summary = Summary::new(self.plan, state.made.to_vec(), true, Vec::new());
        let missing = summary.missing.iter();
        let tests = missing.filter_map(|missing| state.position(&missing.test));
        tests.map(|test| state.takes(test)).sum()
    }
}

/// Returns the remark on a test for which the time budget had no room.
fn describe_shortage(plan: &Plan, name: &str) -> String {
    let test = plan.tests.iter().find(|test| test.name == name);
    let takes = Duration::from_secs_f64(test.map_or(0.0, |test| test.takes_s));
    format!(
        "A run of test {name} takes about {}, and did not fit into the time that was left. Raise --for.",
        approximate_duration(takes)
    )
}

/// Reports a failed cleanup as a note, because leftover data is no reason to abort a suite run.
fn report_cleanup(session: &Session, result: Result<()>) {
    if let Err(failure) = result {
        session
            .progress()
            .note(&format!("cannot remove the servers' data: {failure}"));
    }
}

/// Sets the outcome of a run in which `check` is expected to find a violation. Returns the blame if it found none.
pub(super) fn expect_violation(
    run: &mut Run,
    check: &str,
    found: Option<&Verdict>,
) -> Option<Blame> {
    if let Some(found) = found.filter(|verdict| verdict.valid == Validity::Invalid) {
        run.ended = RunOutcome::Valid;
        // The run's overall reason may come from another check.
        let violation = found.first_line();
        run.reason = format!("found the expected violation: {check}: {violation}");
        let others = run
            .checks
            .drain(..)
            .filter(|other| other != check)
            .join(", ");
        if !others.is_empty() {
            run.reason += &format!(" (also invalid: {others})");
        }
    } else if run.ended == RunOutcome::Valid {
        run.ended = RunOutcome::Invalid;
        run.reason = format!("`{check}` {NOT_FOUND}");
        run.checks = [check.to_owned()].into();
        return Some(Blame::Test);
    }
    None
}

/// Formats a duration in seconds if it is under two minutes, and to the minute otherwise.
pub fn approximate_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
    }
}

fn describe_outcome(run: &Run) -> String {
    match run.blame {
        Some(blame) => format!("{}: [{blame}] {}", outcome_of(run), run.failure_reasons()),
        None => format!("{}: {}", run.ended, run.reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn run_with_checks(checks: &[(&str, Verdict)]) -> Run {
        let checks = checks.iter().cloned();
        let checks = checks.map(|(name, verdict)| (name.to_owned(), verdict));
        let checks: BTreeMap<String, Verdict> = checks.collect();
        let invalid = |verdict: &Verdict| verdict.valid == Validity::Invalid;
        let mut run = Run {
            ended: if checks.values().any(invalid) {
                RunOutcome::Invalid
            } else {
                RunOutcome::Valid
            },
            reason: "the overall reason".into(),
            ..Run::default()
        };
        let cause = expect_violation(&mut run, "ledger", checks.get("ledger"));
        run.blame = run.blame_given(cause);
        run
    }

    #[test]
    fn an_expected_violation_is_reported_with_the_reason_of_its_check() {
        let lost = ("ledger", Verdict::invalid("7 appends are missing"));
        let outage = ("availability", Verdict::invalid("no request succeeded"));
        let run = run_with_checks(&[outage.clone(), lost]);
        assert_eq!(run.ended, RunOutcome::Valid);
        assert_eq!(
            run.reason,
            "found the expected violation: ledger: 7 appends are missing"
        );
        let none = run_with_checks(&[("ledger", Verdict::valid())]);
        assert_eq!(none.ended, RunOutcome::Invalid);
        assert_eq!(none.checks, ["ledger"]);
        assert_eq!(none.blame, Some(Blame::Test));
        let another = run_with_checks(&[outage, ("ledger", Verdict::valid())]);
        assert_eq!(another.ended, RunOutcome::Invalid);
    }
}
