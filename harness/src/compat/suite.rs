//! The released structs of a suite, which cannot get new fields. Each function converts them and calls its successor.

use crate::campaigns::suite::Copies;
use crate::campaigns::suite::board::{Board, KnownViolation};
use crate::campaigns::suite::choice::{NextRun, Scheduler, estimate_duration};
use crate::campaigns::suite::runner::{FinishedSuiteRun, SuiteRunner, plan_runs};
use crate::campaigns::suite::spec::{ExplorationOptions, Overrides, Seeds, TestCase, TestSuite};
use crate::exit::{Failure, Result};
use crate::run::prepare::ValidatedSpec;
use crate::run::session::Session;
use crate::spec::{Setting, Span, Spec};
use results::suite::store::{Corpus, History, SuiteRunDir};
use results::suite::{Expectations, FailingSeed, Plan, Run};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The setting by which a released [`Test`] is an exploration. Its value lists the excluded faults.
const EXPLORE: &str = "suite:explore";

/// A named list of tests with their seeds and thresholds.
#[derive(Clone, Debug)]
pub struct Suite {
    pub name: String,
    /// Base seed for tests without explicit seeds. If `None`, each suite run uses new seeds.
    pub seed: Option<u64>,
    /// How often a seed that found a violation is rerun.
    pub reruns: u32,
    /// Maximum number of previously failing seeds to run first.
    pub corpus: usize,
    /// Time for shrinking violations in each suite run, or `None` for the default.
    pub shrink: Option<Span>,
    pub tests: Vec<Test>,
    /// The skipped tests with the reasons, one sentence each.
    pub left_out: Vec<String>,
}

impl Suite {
    pub fn read(path: &Path, overrides: &Overrides) -> Result<Self> {
        Self::from_current(TestSuite::read(path, overrides)?)
    }

    /// Parses a suite. `origin` is the path of its file, for error messages and relative paths.
    pub fn parse(text: &str, origin: &str, overrides: &Overrides) -> Result<Self> {
        Self::from_current(TestSuite::parse(text, origin, overrides)?)
    }

    /// Validates every test, and returns the one that determines the environment.
    pub fn check(&self, binary: Option<&PathBuf>, origin: &str) -> Result<ValidatedSpec> {
        self.to_current().check(binary, origin).map(Into::into)
    }

    fn from_current(suite: TestSuite) -> Result<Self> {
        Ok(Self {
            tests: Result::from_iter(suite.tests.into_iter().map(Test::from_current))?,
            name: suite.name,
            seed: suite.seed,
            reruns: suite.reruns,
            corpus: suite.corpus,
            shrink: suite.shrink,
            left_out: suite.left_out,
        })
    }

    fn to_current(&self) -> TestSuite {
        TestSuite {
            tests: self.tests.iter().map(Test::to_current).collect(),
            name: self.name.clone(),
            seed: self.seed,
            reruns: self.reruns,
            corpus: self.corpus,
            shrink: self.shrink,
            left_out: self.left_out.clone(),
        }
    }
}

/// A test of a suite.
#[derive(Clone, Debug)]
pub struct Test {
    /// The test spec, whose name is the name of the test.
    pub spec: Spec,
    pub seeds: Seeds,
    pub expect: Expectations,
    /// The check that is expected to find a violation, for a store or settings with a known bug.
    pub finds: Option<String>,
    /// Description of the known violation, for the scoreboard.
    pub known: Option<KnownViolation>,
    /// The release of the store to test. `binary` is its executable, unless that release is the installed one.
    pub release: Option<String>,
    pub binary: Option<PathBuf>,
}

impl Test {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Returns a hash of the load and the faults.
    pub fn load(&self) -> String {
        self.to_current().load()
    }

    /// Returns the seeds of the test's planned runs.
    pub fn seeds(&self, suite_seed: u64) -> Vec<u64> {
        self.to_current().seeds(suite_seed)
    }

    /// Returns the n-th seed of a test without explicit seeds.
    pub fn derived(&self, suite_seed: u64, n: u64) -> u64 {
        self.to_current().derived(suite_seed, n)
    }

    fn from_current(mut test: TestCase) -> Result<Self> {
        if let Some(options) = test.exploration.take() {
            let newer_fields = [
                ("signature", options.signature.is_some()),
                ("scenarios", !options.scenarios.is_empty()),
                ("only", !options.only.is_empty()),
            ];
            if let Some((field, _)) = newer_fields.iter().find(|(_, is_set)| *is_set) {
                return Err(Failure::usage(format!(
                    "test {}: {field}: the Rust API has no such field. Run the suite with `shakedown suite`",
                    test.name()
                )));
            }
            test.spec
                .settings
                .insert(EXPLORE.into(), Setting(options.without.join(",")));
        }
        Ok(Self {
            spec: test.spec.into(),
            seeds: test.seeds,
            expect: test.expect,
            finds: test.finds,
            known: test.known,
            release: test.release,
            binary: test.binary,
        })
    }

    fn to_current(&self) -> TestCase {
        let mut test = self.clone();
        let exploration = test
            .spec
            .settings
            .remove(EXPLORE)
            .map(|list| ExplorationOptions {
                without: list.0.split_terminator(',').map(str::to_owned).collect(),
                ..ExplorationOptions::default()
            });
        TestCase {
            spec: test.spec.into(),
            seeds: test.seeds,
            expect: test.expect,
            finds: test.finds,
            known: test.known,
            release: test.release,
            binary: test.binary,
            exploration,
        }
    }
}

/// A suite run that is ready to start or resume.
pub struct Runner<'a> {
    pub suite: &'a Suite,
    pub plan: &'a Plan,
    /// The directory of the suite run.
    pub night: &'a SuiteRunDir,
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

impl Runner<'_> {
    /// Runs the suite, resuming from the runs that are already recorded in its directory.
    pub async fn run(self, session: &Session) -> Result<FinishedSuiteRun> {
        let runner = SuiteRunner {
            suite: &self.suite.to_current(),
            plan: self.plan,
            directory: self.night,
            history: self.history,
            corpus: self.corpus,
            budget: self.budget,
            binary: self.binary,
            remarks: self.remarks,
            copies: self.copies,
            keep_data: self.keep_data,
        };
        runner.run(session, 1, 1).await
    }
}

/// The state from which the next run is chosen.
pub struct SchedulerState<'a> {
    pub suite: &'a Suite,
    pub plan: &'a Plan,
    /// The runs so far in this suite run.
    pub made: &'a [Run],
    /// How many of `made` predate the current invocation. The broken ones among them are retried.
    pub earlier: usize,
    /// The runs of all suite runs, including this one.
    pub history: &'a [Run],
    /// The remaining time budget, or `None` if there is no budget.
    pub left: Option<Duration>,
}

impl SchedulerState<'_> {
    /// Returns the next run, or `None` if the suite run is complete or no remaining run fits in the budget.
    pub fn next(&self) -> Option<NextRun> {
        let scheduler = Scheduler {
            suite: &self.suite.to_current(),
            plan: self.plan,
            made: self.made,
            earlier: self.earlier,
            history: self.history,
            left: self.left,
        };
        scheduler.next()
    }

    /// Estimates the duration of a run of the test with this index.
    pub fn takes(&self, test: usize) -> Duration {
        takes(&self.suite.tests[test], self.history)
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.suite.tests.iter().position(|test| test.name() == name)
    }
}

/// Estimates the duration of a run of a test.
pub fn takes(test: &Test, history: &[Run]) -> Duration {
    estimate_duration(&test.to_current(), history)
}

/// Returns the plan of a suite run. `corpus` holds the previously failing seeds of all tests.
pub fn plan(suite: &Suite, seed: u64, corpus: &[FailingSeed], history: &[Run]) -> Result<Plan> {
    plan_runs(&suite.to_current(), seed, corpus, history)
}

impl Board {
    /// Reads the scoreboard from `dir`, the directory that holds the suite runs.
    pub fn read(suite: &Suite, dir: &Path) -> Result<Self> {
        Self::load(&suite.to_current(), dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_suite_keeps_its_explorations_and_refuses_a_signature() {
        let parse = |fields: &str| {
            let text = format!("{{name: s, tests: [{{name: a, explore: 1m, {fields}}}]}}");
            Suite::parse(&text, "s.yaml", &Overrides::default())
        };
        let planned = plan(&parse("without: [disk-full]").unwrap(), 1, &[], &[]).unwrap();
        let spec = &planned.tests[0].spec;
        assert_eq!([&spec["explore"], &spec["without"][0]], ["1m", "disk-full"]);
        let refusal = parse("finds: ledger, signature: [lost]").unwrap_err();
        assert!(
            refusal.to_string().contains("test a: signature"),
            "{refusal}"
        );
    }
}
