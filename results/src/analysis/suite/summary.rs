//! The summary of a suite run: its verdict, its violations with their reproduction rates, and the missed thresholds.

use super::readings::keep;
use super::regression::{self, RegressionStatus};
use super::trend::Shift;
use crate::amounts::pluralize;
use crate::analysis::explore::FindingStatus;
use crate::analysis::metrics;
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::{median, proportion};
use crate::records::measurement::TargetStatus;
use crate::records::recorded::Program;
use crate::records::run_dir::{Result, read_document, write_document};
use crate::records::suite::store::FINDINGS;
use crate::records::suite::{
    Plan, Resolution, Run, RunOutcome, RunReason, ShrinkResult, SuiteRunDir, Test,
};
use ::text::shown::capitalize;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

#[doc(hidden)]
pub use crate::compat::analysis_suite_summary::*;

/// The contents of the `results.json` of a suite run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    pub name: String,
    /// Name of the suite run's directory.
    pub night: String,
    pub seed: u64,
    pub started: String,
    pub version: String,
    pub program: Option<Program>,
    pub outcome: Outcome,
    /// The outcome in one sentence.
    pub sentence: String,
    /// Whether all planned runs were executed or the time budget was used up.
    pub finished: bool,
    /// The command that resumes an unfinished suite run.
    pub resume: String,
    pub tests: Vec<TestSummary>,
    pub violations: Vec<Violation>,
    /// Planned runs that were not executed.
    pub missing: Vec<Missing>,
    /// Additional remarks, one sentence each.
    pub remarks: Vec<String>,
    /// Change points of metrics over the suite's history. They do not affect the outcome.
    pub shifts: Vec<Shift>,
    /// All runs, in execution order.
    pub runs: Vec<Run>,
    /// The state of each `no regression` threshold.
    pub watched: Vec<RegressionStatus>,
    /// The run directories that no longer existed when this summary was read.
    #[serde(skip)]
    pub removed: BTreeSet<String>,
}

/// The outcome of a suite run. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Every run was valid and met its thresholds.
    Valid,
    /// A run was inconclusive, a threshold was undecided, or a planned run was not executed.
    #[default]
    Unknown,
    /// A threshold was missed.
    Missed,
    /// A violation was found.
    Invalid,
    /// A run could not be executed.
    Broken,
}

/// The results of one test in a suite run. Reruns are excluded, because they are biased toward failing seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestSummary {
    pub name: String,
    pub runs: u32,
    pub valid: u32,
    pub invalid: u32,
    pub unknown: u32,
    pub broken: u32,
    /// The thresholds as written, by metric.
    pub expect: BTreeMap<String, String>,
    /// Number of runs that missed each threshold.
    pub missed: BTreeMap<String, u32>,
    /// The median of each metric over the runs that measured it.
    pub medians: BTreeMap<String, f64>,
    /// Lower bounds of the medians that fall on a censored value.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub at_least: BTreeMap<String, f64>,
    pub resolution: Resolution,
}

/// A seed that produced a violation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Violation {
    pub test: String,
    pub seed: u64,
    pub checks: Vec<String>,
    pub reason: String,
    pub run: String,
    pub repeat: String,
    /// How many of the reruns failed.
    pub failed_again: u32,
    pub reruns: u32,
    /// The result of shrinking, if the run was shrunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smallest: Option<ShrinkResult>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Missing {
    pub test: String,
    pub seed: u64,
    pub because: RunReason,
}

impl Summary {
    /// Summarizes the runs of a plan. `interrupted` is set if the suite run stopped before it was complete.
    pub fn new(plan: &Plan, runs: Vec<Run>, interrupted: bool, remarks: Vec<String>) -> Self {
        let runs = without_superseded(runs);
        let missing = missing(plan, &runs);
        let mut summary = Self {
            name: plan.name.clone(),
            night: plan.night.clone(),
            seed: plan.seed,
            started: plan.started.clone(),
            version: plan.version.clone(),
            program: plan.program.clone(),
            resume: plan.resume.clone(),
            finished: !interrupted && missing.is_empty(),
            tests: plan.tests.iter().map(|test| tested(test, &runs)).collect(),
            violations: violations(&runs),
            missing,
            remarks,
            runs,
            ..Self::default()
        };
        summary.outcome = summary.worst();
        summary.sentence = summary.describe();
        summary
    }

    /// Evaluates the `no regression` thresholds. `history` holds the runs of all suite runs, including this one.
    pub fn check_regressions(&mut self, history: &[Run]) {
        self.watched = regression::watch(self, history);
        let restart = super::trend::restart_remark(self, history);
        self.remarks
            .extend(restart.filter(|remark| !self.remarks.contains(remark)));
        self.outcome = self.worst();
        self.sentence = self.describe();
    }

    pub fn regressed(&self) -> impl Iterator<Item = &RegressionStatus> {
        self.watched.iter().filter(|watch| watch.since.is_some())
    }

    /// Describes the numbers of tests, runs and reruns. All reports of a suite run use this text.
    pub fn size(&self) -> String {
        let completed = self.original_runs().count();
        let size = format!(
            "{}, {}",
            pluralize(self.tests.len(), "test"),
            pluralize(completed, "run")
        );
        match self.runs.len() - completed {
            0 => size,
            reruns => format!("{size} and {}", pluralize(reruns, "rerun")),
        }
    }

    fn worst(&self) -> Outcome {
        let regressed = self.regressed().map(|_| Outcome::Missed);
        let missing = self.missing.iter().map(|_| Outcome::Unknown);
        // A violation counts even if only a rerun found it.
        let proved = self.violations.iter().map(|_| Outcome::Invalid);
        let all = self
            .original_runs()
            .map(outcome_of)
            .chain(regressed)
            .chain(missing);
        // Without any run, the outcome is unknown.
        all.chain(proved).max().unwrap_or_default()
    }

    /// Returns the number of runs with this outcome, excluding reruns.
    pub fn count(&self, ended: RunOutcome) -> usize {
        self.original_runs()
            .filter(|run| run.ended == ended)
            .count()
    }

    /// Returns all runs except reruns.
    pub fn original_runs(&self) -> impl Iterator<Item = &Run> {
        self.runs
            .iter()
            .filter(|run| run.because != RunReason::Rerun)
    }

    /// Returns the runs that missed a threshold.
    pub fn missed(&self) -> impl Iterator<Item = &Run> {
        self.original_runs()
            .filter(|run| run.missed().next().is_some())
    }

    /// Returns the outcome as a complete sentence.
    pub fn sentence(&self) -> String {
        capitalize(&self.sentence) + "."
    }

    fn describe(&self) -> String {
        let mut parts = Vec::new();
        let mut part = |n: usize, singular: &str, plural: &str| match n {
            0 => {}
            1 => parts.push(format!("1 {singular}")),
            n => parts.push(format!("{n} {plural}")),
        };
        part(
            self.violations.len(),
            "seed proved a violation",
            "seeds proved violations",
        );
        part(
            self.count(RunOutcome::Broken),
            "run could not be executed",
            "runs could not be executed",
        );
        part(
            self.missed().count(),
            "run missed a threshold",
            "runs missed thresholds",
        );
        part(
            self.original_runs()
                .filter(|run| run.undecided().next().is_some())
                .count(),
            "run left a threshold undecided",
            "runs left thresholds undecided",
        );
        part(
            self.regressed().count(),
            "metric regressed",
            "metrics regressed",
        );
        part(
            self.count(RunOutcome::Unknown),
            "run was inconclusive",
            "runs were inconclusive",
        );
        part(
            self.missing.len(),
            "planned run was not executed",
            "planned runs were not executed",
        );
        let all = self.original_runs().count();
        match (parts.is_empty(), all) {
            (true, 0) => "no run was executed".to_owned(),
            (true, 1) => "the only run is valid and met its thresholds".to_owned(),
            (true, _) => format!("all {all} runs are valid and met their thresholds"),
            (false, 1) => format!("of 1 run: {}", parts.join(", ")),
            (false, _) => format!("of {all} runs: {}", parts.join(", ")),
        }
    }
}

/// Removes the broken runs that were retried when the suite run was resumed.
fn without_superseded(runs: Vec<Run>) -> Vec<Run> {
    let key = |run: &Run| (run.test.clone(), run.seed, run.because);
    let superseded = |at: usize, run: &Run| {
        run.ended == RunOutcome::Broken
            && run.because != RunReason::Rerun
            && runs[at + 1..].iter().any(|later| key(later) == key(run))
    };
    let without_superseded = (0..).zip(&runs).filter(|(at, run)| !superseded(*at, run));
    without_superseded.map(|(_, run)| run.clone()).collect()
}

/// Returns the outcome that a single run contributes to its suite run.
pub fn outcome_of(run: &Run) -> Outcome {
    let verdict = match run.ended {
        RunOutcome::Valid => Outcome::Valid,
        RunOutcome::Invalid => Outcome::Invalid,
        RunOutcome::Unknown => Outcome::Unknown,
        RunOutcome::Broken => Outcome::Broken,
    };
    let thresholds = run.gates.iter().map(|gate| match gate.status() {
        TargetStatus::Met => Outcome::Valid,
        TargetStatus::Undecided => Outcome::Unknown,
        TargetStatus::Missed => Outcome::Missed,
    });
    thresholds.fold(verdict, Outcome::max)
}

fn missing(plan: &Plan, runs: &[Run]) -> Vec<Missing> {
    // With a time budget, there is no fixed set of runs that could be missing.
    if plan.budget_s.is_some() {
        return Vec::new();
    }
    let completed = |expected: &Missing| {
        let same = |run: &Run| {
            (&run.test, run.seed, run.because) == (&expected.test, expected.seed, expected.because)
        };
        runs.iter().any(same)
    };
    let planned = plan.tests.iter().flat_map(|test| {
        let corpus = test.corpus.iter().map(|seed| (RunReason::Corpus, *seed));
        let seeds = corpus.chain(test.seeds.iter().map(|seed| (RunReason::Planned, *seed)));
        seeds.map(|(because, seed)| Missing {
            test: test.name.clone(),
            seed,
            because,
        })
    });
    planned.filter(|expected| !completed(expected)).collect()
}

fn tested(test: &Test, runs: &[Run]) -> TestSummary {
    let mut tested = TestSummary {
        name: test.name.clone(),
        expect: test.expect.clone(),
        ..TestSummary::default()
    };
    let mut readings: BTreeMap<&str, Vec<Reading>> = BTreeMap::new();
    let is_counted = |run: &&Run| run.test == test.name && run.because != RunReason::Rerun;
    for run in runs.iter().filter(is_counted) {
        tested.runs += 1;
        if run.ended != RunOutcome::Broken {
            tested.resolution = run.resolution;
        }
        *match run.ended {
            RunOutcome::Valid => &mut tested.valid,
            RunOutcome::Invalid => &mut tested.invalid,
            RunOutcome::Unknown => &mut tested.unknown,
            RunOutcome::Broken => &mut tested.broken,
        } += 1;
        for gate in run.missed() {
            *tested.missed.entry(gate.metric.clone()).or_default() += 1;
        }
        for metric in metrics::ALL {
            let reading = run.reading(metric.name);
            readings.entry(metric.name).or_default().extend(reading);
        }
    }
    for (name, readings) in readings {
        if let Some(median) = censored::quantile(&readings, median) {
            keep(median, name, &mut tested.medians, &mut tested.at_least);
        }
    }
    tested
}

fn violations(runs: &[Run]) -> Vec<Violation> {
    let mut found: Vec<Violation> = Vec::new();
    for run in runs {
        let known = found
            .iter_mut()
            .find(|violation| violation.test == run.test && violation.seed == run.seed);
        let invalid = run.ended == RunOutcome::Invalid;
        match known {
            // A rerun that could not be executed says nothing about the failure rate.
            Some(violation)
                if run.because == RunReason::Rerun && run.ended != RunOutcome::Broken =>
            {
                violation.reruns += 1;
                violation.failed_again += u32::from(invalid);
            }
            Some(_) => {}
            None if invalid => found.push(Violation {
                test: run.test.clone(),
                seed: run.seed,
                checks: run.checks.clone(),
                reason: run.reason.clone(),
                run: run.run.clone(),
                repeat: run.repeat.clone(),
                ..Violation::default()
            }),
            None => {}
        }
    }
    found
}

impl Violation {
    /// Describes how often the violation reproduced, or returns `None` if it was not rerun.
    pub fn reproduction(&self) -> Option<String> {
        if self.reruns == 0 {
            return None;
        }
        let bounds = proportion::interval(self.failed_again.into(), self.reruns.into(), 0.95);
        Some(format!(
            "failed again in {} of {} reruns (95 %: {:.0} to {:.0} % of runs)",
            self.failed_again,
            self.reruns,
            bounds.low * 100.0,
            bounds.high * 100.0
        ))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Outcome::Valid => "valid",
            Outcome::Unknown => "unknown",
            Outcome::Missed => "threshold missed",
            Outcome::Invalid => "invalid",
            Outcome::Broken => "broken",
        })
    }
}

impl SuiteRunDir {
    pub fn write_results(&self, summary: &Summary) -> Result<()> {
        write_document(&self.results(), summary)
    }

    /// Returns the final or current summary, with the removed runs marked.
    pub fn summary(&self) -> Result<Summary> {
        let mut summary = match self.read_results()? {
            Some(summary) => summary,
            None => Summary::new(&self.header()?, self.lines()?, true, Vec::new()),
        };
        self.mark_removed(&mut summary);
        Ok(summary)
    }

    pub fn mark_removed(&self, summary: &mut Summary) {
        let runs = summary.runs.iter().map(|run| &run.run);
        summary.removed = runs
            .filter(|run| !self.path().join(run).exists())
            .cloned()
            .collect();
    }

    /// Returns the findings of its explorations, the worst first.
    pub fn findings(&self) -> Result<Vec<FindingStatus>> {
        let path = self.path().join(FINDINGS);
        if path.exists() {
            read_document(&path)
        } else {
            Ok(Vec::new())
        }
    }

    pub fn write_findings(&self, findings: &[FindingStatus]) -> Result<()> {
        write_document(&self.path().join(FINDINGS), &findings)
    }

    /// Reads `results.json`, or returns `None` if it does not exist yet.
    pub fn read_results(&self) -> Result<Option<Summary>> {
        let path = self.results();
        if path.exists() {
            read_document(&path).map(Some)
        } else {
            Ok(None)
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
