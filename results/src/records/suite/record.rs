//! The records of a suite: a plan that is written first, and then one line for each run.
//!
//! One execution of a suite is a *suite run*, which field and type names call a "night". `suite.json` holds its plan,
//! and `suite.jsonl` gets a line as each run finishes. The parent directory has `history.jsonl`, with the same lines
//! for all suite runs, and `corpus.jsonl`, with the failing seeds.

use crate::migrate::Definitions;
use crate::records::recorded::Program;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The plan of a suite run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Plan {
    /// Name of the suite.
    pub name: String,
    /// Name of the suite run's directory.
    pub night: String,
    /// Base seed for the tests without explicit seeds.
    pub seed: u64,
    /// Start time in UTC, in RFC 3339 format.
    pub started: String,
    /// Version of shakedown.
    pub version: String,
    /// The server program of all tests.
    pub program: Option<Program>,
    /// Facts about the machine, as names and values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machine: Vec<(String, String)>,
    /// The command that resumes this suite run.
    pub resume: String,
    /// The time budget. If it is set, runs are chosen dynamically instead of from the planned seeds.
    pub budget_s: Option<u64>,
    /// How often a seed that found a violation is rerun.
    pub reruns: u32,
    /// The part of the suite that it runs, such as `2/8`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
    /// If it was merged from parts: those that are missing or unfinished, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub incomplete_parts: BTreeMap<String, String>,
    pub tests: Vec<Test>,
}

/// One test of the suite, with defaults applied.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Test {
    pub name: String,
    /// Thresholds by metric, as written.
    pub expect: BTreeMap<String, String>,
    /// The seed of each planned run. With a time budget, more seeds may follow.
    pub seeds: Vec<u64>,
    /// Previously failing seeds, which run first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub corpus: Vec<u64>,
    /// Expected duration of a run.
    pub takes_s: f64,
    /// The complete test spec.
    #[serde(deserialize_with = "crate::migrate::spec_with_current_names")]
    pub spec: serde_json::Value,
}

/// One run: a line of `suite.jsonl` and of `history.jsonl`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    /// Name of the suite run's directory.
    pub night: String,
    /// Position within the suite run, starting at 1.
    pub number: u32,
    pub test: String,
    pub seed: u64,
    pub because: RunReason,
    pub ended: RunOutcome,
    /// The reason for the outcome, in one sentence.
    pub reason: String,
    /// The checks that found a violation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
    pub gates: Vec<ThresholdResult>,
    /// The exact metrics of the run, by name, each in its own unit.
    pub metrics: BTreeMap<String, f64>,
    /// Lower bounds of the censored metrics.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub at_least: BTreeMap<String, f64>,
    /// The definitions of these metrics. 0.3.0 and earlier did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub definitions: Option<Definitions>,
    /// The run directory, relative to that of the suite run. It is empty if the run produced nothing to check.
    pub run: String,
    /// The command that repeats this run.
    pub repeat: String,
    /// Start time in UTC, in RFC 3339 format.
    pub started: String,
    pub took_s: f64,
    /// The likely cause, if the run did not pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blame: Option<Blame>,
    /// Problems with the machine during the run.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[serde(rename = "trouble")]
    pub machine_problems: String,
    pub resolution: Resolution,
    /// A hash of the test's load and faults, or empty if unknown. Metrics of runs with different hashes are not
    /// comparable.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub load: String,
    /// Number of acknowledged writes that a valid run has lost, as the store permits.
    #[serde(skip_serializing_if = "crate::records::recorded::is_zero")]
    pub permitted_losses: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub bounds: crate::records::losses::Bounds,
}

impl Run {
    /// Returns whether it says nothing about the store, because it could not be executed or its machine failed. A resume
    /// repeats such a run.
    pub fn needs_retry(&self) -> bool {
        // No failure of the machine excuses a lost write.
        let has_lost_too_much = self
            .gates
            .iter()
            .any(|gate| gate.metric.starts_with("rpo.") && gate.found.is_some() && !gate.passed);
        match self.ended {
            RunOutcome::Broken => true,
            // A valid run has a blame only if it has not met its thresholds.
            RunOutcome::Valid | RunOutcome::Unknown => {
                self.blame == Some(Blame::Machine) && !has_lost_too_much
            }
            RunOutcome::Invalid => false,
        }
    }

    /// Returns whether both are runs of one test with the same seed, for the same reason.
    pub fn is_same_as(&self, other: &Run) -> bool {
        (&self.test, self.seed, self.because) == (&other.test, other.seed, other.because)
    }
}

/// The likely cause of a failure, and thus where to look first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Blame {
    Store,
    Test,
    Machine,
}

/// The shortest times that a run could observe. 0 means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resolution {
    pub probes_ms: f64,
    pub status_ms: f64,
}

/// The result of shrinking a run, stored as `shrink/smallest.json` in its directory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShrinkResult {
    /// Description of the size of the original run. `to` describes the smallest failing one.
    pub from: String,
    pub to: String,
    /// How many of the `runs` of the smallest spec failed.
    pub failed: u32,
    pub runs: u32,
    /// Whether the search is complete, so that nothing smaller is left to try.
    pub finished: bool,
    /// The command that runs the smallest spec.
    pub repeat: String,
}

/// The reason why a run was executed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunReason {
    /// The run was planned, or the time budget had room for it.
    #[default]
    Planned,
    /// The seed failed in an earlier suite run.
    Corpus,
    /// The same test and seed found a violation, and this run measures how often it reproduces.
    Rerun,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunOutcome {
    Valid,
    Invalid,
    #[default]
    Unknown,
    /// The run could not be executed.
    Broken,
}

/// The result of evaluating one threshold for one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ThresholdResult {
    pub metric: String,
    pub expected: String,
    /// The measured value in the unit of the metric, or `None` if it was not measured.
    pub found: Option<f64>,
    /// Whether `found` is only a lower bound, because recoveries were censored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_least: bool,
    pub passed: bool,
}

/// A failing seed, stored as a line of `corpus.jsonl`. The newest line for a test and seed takes precedence.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailingSeed {
    pub test: String,
    pub seed: u64,
    /// The suite run in which the seed failed.
    pub night: String,
    pub checks: Vec<String>,
    pub reason: String,
    /// The run directory, relative to that of the suite run.
    pub run: String,
    /// The complete spec of the failing test.
    #[serde(deserialize_with = "crate::migrate::spec_with_current_names")]
    pub spec: serde_json::Value,
}

impl FailingSeed {
    /// Creates the entry for a run that found a violation, taking its spec from the plan.
    pub fn from_run(run: &Run, plan: &Plan) -> Self {
        let test = plan.tests.iter().find(|test| test.name == run.test);
        let mut spec = test.map_or(serde_json::Value::Null, |test| test.spec.clone());
        if let Some(fields) = spec.as_object_mut() {
            fields.insert("seed".into(), run.seed.into());
        }
        Self {
            test: run.test.clone(),
            seed: run.seed,
            night: run.night.clone(),
            checks: run.checks.clone(),
            reason: run.reason.clone(),
            run: run.run.clone(),
            spec,
        }
    }
}

impl From<checker::Validity> for RunOutcome {
    fn from(valid: checker::Validity) -> Self {
        match valid {
            checker::Validity::Valid => RunOutcome::Valid,
            checker::Validity::Invalid => RunOutcome::Invalid,
            checker::Validity::Unknown => RunOutcome::Unknown,
        }
    }
}

impl std::fmt::Display for RunOutcome {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            RunOutcome::Valid => "valid",
            RunOutcome::Invalid => "invalid",
            RunOutcome::Unknown => "unknown",
            RunOutcome::Broken => "broken",
        })
    }
}
