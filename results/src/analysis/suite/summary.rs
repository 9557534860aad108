//! The summary of a suite run: its verdict, its violations with their reproduction rates, and the missed thresholds.

use super::readings::keep;
use super::regression::{self, RegressionStatus};
use super::trend::Shift;
use crate::amounts::pluralize;
use crate::analysis::explore::FindingStatus;
use crate::analysis::metrics;
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::{median, proportion};
use crate::records::conclusion::{Conclusion, Status};
use crate::records::losses::describe_permitted;
use crate::records::measurement::TargetStatus;
use crate::records::recorded::Program;
use crate::records::run_dir::{Result, read_document, write_document};
use crate::records::suite::store::FINDINGS;
use crate::records::suite::{
    Plan, Resolution, Run, RunOutcome, RunReason, ShrinkResult, SuiteRunDir, Test,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The contents of the `results.json` of a suite run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, remote = "Self")]
pub struct Summary {
    pub name: String,
    /// Name of the suite run's directory.
    pub night: String,
    pub seed: u64,
    pub started: String,
    pub version: String,
    pub program: Option<Program>,
    /// The status of `conclusion`.
    pub outcome: Outcome,
    /// The outcome in one sentence.
    pub sentence: String,
    pub conclusion: Conclusion,
    /// Whether it ran to its end, and has left nothing for a resume to do.
    pub finished: bool,
    /// The command that resumes an unfinished suite run.
    pub resume: String,
    pub tests: Vec<TestSummary>,
    pub violations: Vec<Violation>,
    /// Planned runs that did not begin, or were interrupted. With a time budget, one run of each test is planned.
    pub missing: Vec<Missing>,
    /// The parts that a merge lacked, or that had not finished, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub incomplete_parts: BTreeMap<String, String>,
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

impl Serialize for Summary {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

/// The verdict is derived again from the other fields, because earlier releases stored no conclusion.
impl<'de> Deserialize<'de> for Summary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let mut summary = Self::deserialize(deserializer)?;
        summary.derive_verdict();
        Ok(summary)
    }
}

/// The outcome of a suite run, or of one of its runs. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Every run was valid and met its thresholds.
    Valid,
    /// A run was inconclusive, a threshold was undecided, or a planned run has no result.
    #[default]
    Unknown,
    /// A run could not be executed. That makes its suite run unknown.
    Broken,
    /// A threshold was missed.
    Missed,
    /// A violation was found.
    Invalid,
}

impl From<Status> for Outcome {
    fn from(status: Status) -> Self {
        match status {
            Status::Valid => Self::Valid,
            Status::Unknown => Self::Unknown,
            Status::Missed => Self::Missed,
            Status::Invalid => Self::Invalid,
        }
    }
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
        let needs_retry = |run: &Run| run.needs_retry() && run.because != RunReason::Rerun;
        let is_complete =
            missing.is_empty() && plan.incomplete_parts.is_empty() && !runs.iter().any(needs_retry);
        let mut summary = Self {
            name: plan.name.clone(),
            night: plan.night.clone(),
            seed: plan.seed,
            started: plan.started.clone(),
            version: plan.version.clone(),
            program: plan.program.clone(),
            resume: plan.resume.clone(),
            finished: !interrupted && is_complete,
            incomplete_parts: plan.incomplete_parts.clone(),
            tests: plan.tests.iter().map(|test| tested(test, &runs)).collect(),
            violations: violations(&runs),
            missing,
            remarks,
            runs,
            ..Self::default()
        };
        summary.derive_verdict();
        summary
    }

    /// Evaluates the `no regression` thresholds. `history` holds the runs of all suite runs, including this one.
    pub fn check_regressions(&mut self, history: &[Run]) {
        self.watched = regression::watch(self, history);
        let restart = super::trend::restart_remark(self, history);
        self.remarks
            .extend(restart.filter(|remark| !self.remarks.contains(remark)));
        self.derive_verdict();
    }

    fn derive_verdict(&mut self) {
        self.conclusion = self.conclude();
        self.outcome = self.conclusion.status().into();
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

    /// Returns the number of runs with this outcome, excluding reruns.
    pub fn count(&self, ended: RunOutcome) -> usize {
        self.original_runs()
            .filter(|run| run.ended == ended)
            .count()
    }

    /// Returns all runs except reruns.
    pub(crate) fn original_runs(&self) -> impl Iterator<Item = &Run> {
        self.runs
            .iter()
            .filter(|run| run.because != RunReason::Rerun)
    }

    /// Returns the runs that missed a threshold.
    pub fn missed(&self) -> impl Iterator<Item = &Run> {
        self.original_runs()
            .filter(|run| run.missed().next().is_some())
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
        // An inconclusive run is counted once, whatever it has left undecided.
        let judged = (self.original_runs())
            .filter(|run| matches!(run.ended, RunOutcome::Valid | RunOutcome::Invalid));
        part(
            judged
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
        // The runs of a test without any result are counted as that test.
        let unrun = Vec::from_iter(self.tests.iter().filter(|test| test.runs == 0));
        let missing =
            (self.missing.iter()).filter(|run| unrun.iter().all(|test| test.name != run.test));
        part(
            missing.count(),
            "planned run has no result",
            "planned runs have no result",
        );
        part(unrun.len(), "test has no result", "tests have no result");
        part(
            (self.watched.iter())
                .filter(|watch| watch.outcome().status() == Some(Status::Unknown))
                .count(),
            "regression threshold was not judged",
            "regression thresholds were not judged",
        );
        let all = self.original_runs().count();
        part(
            self.incomplete_parts.len(),
            "part is missing or unfinished",
            "parts are missing or unfinished",
        );
        if all == 0 {
            parts.clear();
        } else if parts.is_empty() && !self.finished {
            parts.push("all are valid so far, but the suite run has not finished".to_owned());
        }
        let sentence = match (parts.is_empty(), all) {
            (true, 0) => "no run has a result".to_owned(),
            (true, 1) => "the only run is valid and met its thresholds".to_owned(),
            (true, _) => format!("all {all} runs are valid and met their thresholds"),
            (false, 1) => format!("of 1 run: {}", parts.join(", ")),
            (false, _) => format!("of {all} runs: {}", parts.join(", ")),
        };
        match self.original_runs().map(|run| run.permitted_losses).sum() {
            0 => sentence,
            lost => format!("{sentence}; {}", describe_permitted(lost)),
        }
    }
}

/// Removes the runs that were retried when the suite run was resumed.
fn without_superseded(runs: Vec<Run>) -> Vec<Run> {
    let superseded = |at: usize, run: &Run| {
        run.needs_retry()
            && run.because != RunReason::Rerun
            && runs[at + 1..].iter().any(|later| later.is_same_as(run))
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
    let thresholds = run.gates.iter().map(|gate| match run.status_of(gate) {
        TargetStatus::Met => Outcome::Valid,
        TargetStatus::Undecided => Outcome::Unknown,
        TargetStatus::Missed => Outcome::Missed,
    });
    thresholds.fold(verdict, Outcome::max)
}

fn missing(plan: &Plan, runs: &[Run]) -> Vec<Missing> {
    // A time budget chooses its own seeds, so any run of a test will do.
    let has_budget = plan.budget_s.is_some();
    let completed = |expected: &Missing| {
        let is_any_seed = has_budget && expected.because == RunReason::Planned;
        runs.iter().any(|run| {
            (&run.test, run.because) == (&expected.test, expected.because)
                && (is_any_seed || run.seed == expected.seed)
        })
    };
    let max_seeds = if has_budget { 1 } else { usize::MAX };
    let planned = plan.tests.iter().flat_map(|test| {
        let corpus = test.corpus.iter().map(|seed| (RunReason::Corpus, *seed));
        let seeds = test.seeds.iter().take(max_seeds);
        let seeds = corpus.chain(seeds.map(|seed| (RunReason::Planned, *seed)));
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
            Some(violation) if run.because == RunReason::Rerun && !run.needs_retry() => {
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
        self.check_format()?;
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
