//! Chooses the next run of a suite from the runs so far and the remaining time. This module does no I/O.
//!
//! Reruns of a new violation come first, then the seeds that failed in earlier suite runs, then the planned runs. Every
//! test runs once before any test runs twice, so that an interrupted suite run has still covered all tests. With a time
//! budget, the runs after that use the test and the seed that have been run least often over all suite runs.

use super::spec::{Seeds, TestCase, TestSuite};
use crate::series::expected_time;
use itertools::Itertools;
use results::suite::{Plan, Run, RunOutcome, RunReason};
use std::collections::HashSet;
use std::time::Duration;

/// Number of recent runs of a test from which the duration of the next one is estimated.
const RECENT_RUNS: usize = 20;
/// Maximum number of seeds per test that are rerun, so that a build that always fails does not use up all the time.
pub const RERUN_SEEDS: usize = 3;

/// The run to execute next.
#[derive(Clone, Debug, PartialEq)]
pub struct NextRun {
    /// Index into the suite's tests.
    pub test: usize,
    pub seed: u64,
    pub because: RunReason,
}

/// The state from which the next run is chosen.
pub(crate) struct Scheduler<'a> {
    pub suite: &'a TestSuite,
    pub plan: &'a Plan,
    /// The runs so far in this suite run.
    pub made: &'a [Run],
    /// How many of `made` predate the current invocation. Those among them that say nothing about the store are retried.
    pub earlier: usize,
    /// The runs of all suite runs, including this one.
    pub history: &'a [Run],
    /// The remaining time budget, or `None` if there is no budget.
    pub left: Option<Duration>,
}

impl Scheduler<'_> {
    /// Returns the next run, or `None` if the suite run is complete or no remaining run fits in the budget.
    pub fn next(&self) -> Option<NextRun> {
        let fits = |next: &NextRun| self.fits(next.test);
        let rarest = self.least_run();
        self.reruns()
            .chain(self.retries())
            .chain(self.corpus())
            .chain(self.planned())
            .chain(rarest)
            .find(fits)
    }

    /// Estimates the duration of a run of the test. See [`estimate_duration`].
    pub fn takes(&self, test: usize) -> Duration {
        estimate_duration(&self.suite.tests[test], self.history)
    }

    fn fits(&self, test: usize) -> bool {
        self.left.is_none_or(|left| self.takes(test) <= left)
    }

    fn reruns(&self) -> impl Iterator<Item = NextRun> {
        let mut seen = vec![0; self.suite.tests.len()];
        let violations = self
            .made
            .iter()
            .filter(|run| run.ended == RunOutcome::Invalid && run.because != RunReason::Rerun);
        violations.filter_map(move |run| {
            let test = self.position(&run.test);
            let test = test.filter(|test| !self.suite.tests[*test].is_exploration())?;
            seen[test] += 1;
            let previous_reruns = self.made.iter().filter(|other| {
                other.because == RunReason::Rerun
                    && (&other.test, other.seed) == (&run.test, run.seed)
            });
            let pending =
                seen[test] <= RERUN_SEEDS && previous_reruns.count() < self.plan.reruns as usize;
            pending.then_some(NextRun {
                test,
                seed: run.seed,
                because: RunReason::Rerun,
            })
        })
    }

    fn retries(&self) -> impl Iterator<Item = NextRun> {
        let earlier = self.made.iter().enumerate().take(self.earlier);
        earlier.filter_map(|(at, run)| {
            let is_retried = self.made[at + 1..]
                .iter()
                .any(|later| later.is_same_as(run));
            let is_due = run.needs_retry() && run.because != RunReason::Rerun && !is_retried;
            is_due.then_some(NextRun {
                test: self.position(&run.test)?,
                seed: run.seed,
                because: run.because,
            })
        })
    }

    fn corpus(&self) -> impl Iterator<Item = NextRun> {
        let tests = self.plan.tests.iter();
        let seeds = tests.flat_map(|test| test.corpus.iter().map(|seed| (&test.name, *seed)));
        seeds.filter_map(|(name, seed)| self.pending(name, seed, RunReason::Corpus))
    }

    fn planned(&self) -> impl Iterator<Item = NextRun> {
        let rounds = match self.left {
            // With a budget, `least_run` chooses the runs instead.
            Some(_) => 0,
            None => {
                let seeds = self.plan.tests.iter().map(|test| test.seeds.len());
                seeds.max().unwrap_or_default()
            }
        };
        (0..rounds).flat_map(move |round| {
            let tests = self.plan.tests.iter();
            tests.filter_map(move |test| {
                self.pending(&test.name, *test.seeds.get(round)?, RunReason::Planned)
            })
        })
    }

    fn pending(&self, test: &str, seed: u64, because: RunReason) -> Option<NextRun> {
        let made = (self.made.iter())
            .any(|run| (run.test.as_str(), run.seed, run.because) == (test, seed, because));
        let test = self.position(test)?;
        (!made).then_some(NextRun {
            test,
            seed,
            because,
        })
    }

    /// Returns a run for each test: first for those that this suite run still lacks, and then by how often the test has run.
    /// Empty unless there is a time budget.
    fn least_run(&self) -> Vec<NextRun> {
        if self.left.is_none() {
            return Vec::new();
        }
        let has_run = |test: usize| {
            let name = self.suite.tests[test].name();
            (self.made.iter()).any(|run| run.test == name && run.because == RunReason::Planned)
        };
        (0..self.suite.tests.len())
            .sorted_by_key(|test| (has_run(*test), self.runs_of(*test).count()))
            .map(|test| NextRun {
                test,
                seed: self.least_run_seed(test),
                because: RunReason::Planned,
            })
            .collect()
    }

    fn least_run_seed(&self, test: usize) -> u64 {
        match &self.suite.tests[test].seeds {
            Seeds::These(seeds) => {
                let times = |seed| self.runs_of(test).filter(|run| run.seed == seed).count();
                let min = seeds.iter().copied().min_by_key(|seed| times(*seed));
                min.unwrap_or_default()
            }
            Seeds::Derived(_) => {
                let derived = |n| self.suite.tests[test].derived(self.plan.seed, n);
                let used: HashSet<u64> = self.runs_of(test).map(|run| run.seed).collect();
                // There is one more candidate than used seeds, so at least one candidate is unused.
                let mut candidates = (0..=used.len() as u64).map(derived);
                let fresh = candidates.find(|seed| !used.contains(seed));
                fresh.unwrap_or_else(|| derived(0))
            }
        }
    }

    fn runs_of(&self, test: usize) -> impl Iterator<Item = &Run> {
        let name = self.suite.tests[test].name();
        self.history
            .iter()
            .filter(move |run| run.test == name && run.because != RunReason::Rerun)
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.suite.tests.iter().position(|test| test.name() == name)
    }
}

/// Estimates the duration of a run of a test: its nominal duration or its longest recent run, whichever is longer.
pub(crate) fn estimate_duration(test: &TestCase, history: &[Run]) -> Duration {
    let nominal = expected_time(&test.spec);
    let test_runs = history.iter().rev().filter(|run| {
        run.test == test.name() && matches!(run.ended, RunOutcome::Valid | RunOutcome::Invalid)
    });
    let longest = test_runs
        .take(RECENT_RUNS)
        .filter_map(|run| Duration::try_from_secs_f64(run.took_s).ok())
        .max();
    nominal.max(longest.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::super::spec::Overrides;
    use super::*;

    const SUITE: &str = "{name: s, reruns: 2, defaults: {time: 10s, quiet_period: 1s, nemesis: []},
        tests: [{name: a, repeats: 2}, {name: b}, {name: c, seeds: [5, 6]}]}";

    fn suite() -> TestSuite {
        TestSuite::parse(SUITE, "s.yaml", &Overrides::default()).unwrap()
    }

    fn plan(suite: &TestSuite, corpus: &[u64]) -> Plan {
        Plan {
            seed: 1,
            reruns: suite.reruns,
            tests: suite
                .tests
                .iter()
                .map(|test| results::suite::Test {
                    name: test.name().to_owned(),
                    seeds: test.seeds(1),
                    corpus: match test.name() {
                        "b" => corpus.to_vec(),
                        _ => Vec::new(),
                    },
                    ..Default::default()
                })
                .collect(),
            ..Plan::default()
        }
    }

    fn run(test: &str, seed: u64, because: RunReason, ended: RunOutcome) -> Run {
        Run {
            test: test.into(),
            seed,
            because,
            ended,
            took_s: 3.0,
            ..Run::default()
        }
    }

    /// Simulates a suite run whose outcomes are given by `ended`. Returns `test seed reason` for each run.
    fn suite_run(
        corpus: &[u64],
        left: Option<u64>,
        ended: impl Fn(&NextRun) -> RunOutcome,
    ) -> Vec<String> {
        let suite = suite();
        let plan = plan(&suite, corpus);
        let mut made: Vec<Run> = Vec::new();
        let mut log = Vec::new();
        loop {
            let spent = 16 * made.len() as u64;
            let state = Scheduler {
                suite: &suite,
                plan: &plan,
                made: &made,
                earlier: 0,
                history: &made,
                left: left.map(|left| Duration::from_secs(left.saturating_sub(spent))),
            };
            let Some(next) = state.next() else {
                return log;
            };
            let name = suite.tests[next.test].name();
            let seed = match next.seed {
                small @ 0..100 => small.to_string(),
                derived => format!("#{}", derived - suite.tests[next.test].derived(1, 0)),
            };
            log.push(format!("{name} {seed} {:?}", next.because).to_lowercase());
            made.push(run(name, next.seed, next.because, ended(&next)));
            assert!(made.len() < 50, "{log:?}");
        }
    }

    #[test]
    fn every_test_runs_once_before_any_runs_twice() {
        assert_eq!(
            suite_run(&[], None, |_| RunOutcome::Valid),
            [
                "a #0 planned",
                "b #0 planned",
                "c 5 planned",
                "a #1 planned",
                "c 6 planned"
            ]
        );
    }

    #[test]
    fn seeds_that_failed_before_come_first() {
        let log = suite_run(&[77], None, |_| RunOutcome::Valid);
        assert_eq!(log[..2], ["b 77 corpus", "a #0 planned"]);
    }

    #[test]
    fn a_violation_is_rerun_immediately_and_a_limited_number_of_times() {
        let log = suite_run(&[], None, |next| match next.seed {
            5 => RunOutcome::Invalid,
            _ => RunOutcome::Valid,
        });
        assert_eq!(
            log[2..],
            [
                "c 5 planned",
                "c 5 rerun",
                "c 5 rerun",
                "a #1 planned",
                "c 6 planned"
            ]
        );
    }

    #[test]
    fn a_budget_picks_the_least_run_test_and_starts_only_runs_that_fit() {
        // Each run takes 16 s.
        let log = suite_run(&[], Some(16 * 5 + 15), |_| RunOutcome::Valid);
        assert_eq!(
            log,
            [
                "a #0 planned",
                "b #0 planned",
                "c 5 planned",
                "a #1 planned",
                "b #1 planned"
            ]
        );
        assert_eq!(suite_run(&[], Some(15), |_| RunOutcome::Valid), [""; 0]);
    }

    #[test]
    fn earlier_suite_runs_count_when_choosing_under_a_budget() {
        let suite = suite();
        let plan = plan(&suite, &[]);
        let mut history = Vec::new();
        for _ in 0..3 {
            history.push(run("a", 9, RunReason::Planned, RunOutcome::Valid));
            history.push(run("b", 9, RunReason::Planned, RunOutcome::Valid));
        }
        history.push(run("c", 5, RunReason::Planned, RunOutcome::Valid));
        let state = Scheduler {
            suite: &suite,
            plan: &plan,
            made: &[],
            earlier: 0,
            history: &history,
            left: Some(Duration::from_secs(100)),
        };
        let next = state.next().unwrap();
        assert_eq!((next.test, next.seed), (2, 6));

        // A test that is far behind still waits until the others have run once.
        let made = [run("c", 6, RunReason::Planned, RunOutcome::Valid)];
        let state = Scheduler {
            made: &made,
            ..state
        };
        assert_eq!(state.next().unwrap().test, 0);
    }

    #[test]
    fn a_broken_run_is_retried_on_resume() {
        let suite = suite();
        let plan = plan(&suite, &[]);
        let first = suite.tests[0].derived(1, 0);
        let made = [run("a", first, RunReason::Planned, RunOutcome::Broken)];
        let next = |earlier| {
            let state = Scheduler {
                suite: &suite,
                plan: &plan,
                made: &made,
                earlier,
                history: &made,
                left: None,
            };
            state.next().unwrap().test
        };
        assert_eq!([next(0), next(1)], [1, 0]);
    }

    #[test]
    fn a_recent_slow_run_raises_the_time_estimate() {
        let suite = suite();
        let slow = Run {
            took_s: 40.0,
            ..run("a", 1, RunReason::Planned, RunOutcome::Valid)
        };
        assert_eq!(
            estimate_duration(&suite.tests[0], &[slow]),
            Duration::from_secs(40)
        );
        assert_eq!(
            estimate_duration(&suite.tests[1], &[]),
            Duration::from_secs(16)
        );
    }
}
