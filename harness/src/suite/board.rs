//! The scoreboard of known bugs: how often each was found, and how often its control was valid, over all suite runs.

use super::{TestCase, TestSuite, releases};
use crate::exit::{Failure, Result};
use crate::spec::TestSpec;
use crate::spec::stored::SavedSpec;
use itertools::Itertools;
use results::amounts::pluralize;
use results::explore::Store;
use results::report::document::{Document, Rows, Section, Text, cited, code};
use results::suite::store::{self, SuiteRunDir};
use results::suite::{Plan, Run, RunOutcome, RunReason};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::Path;

/// The known violation that a test is expected to find.
#[derive(Clone, Debug, Serialize)]
pub struct KnownViolation {
    pub what: String,
    /// Whether the store's authors document this behavior.
    pub trade_off: bool,
    pub by: Option<String>,
    pub source: Option<String>,
}

#[derive(Serialize)]
pub struct Board {
    name: String,
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    test: String,
    #[serde(flatten)]
    known: KnownViolation,
    found: Tally,
    control: Option<Tally>,
    /// The differences between the control and the test.
    changed: Vec<String>,
}

#[derive(Default, Serialize)]
struct Tally {
    runs: usize,
    /// Runs that found the bug or, for a control, were valid.
    passed: usize,
    /// Runs that were inconclusive or could not be executed.
    undecided: usize,
    /// Median duration of a passing run, including deployment and checks.
    median_s: Option<f64>,
    releases: BTreeSet<String>,
}

/// Returns the name of a test's control.
pub fn control_of(test: &str) -> String {
    format!("{test}-control")
}

/// Normalizes a planned spec for comparison. Returns it without its environment and, for an exploration, the excluded
/// faults and the signature.
fn comparable(
    mut planned: serde_json::Value,
) -> Option<(TestSpec, Option<[serde_json::Value; 3]>)> {
    let fields = planned.as_object_mut()?;
    fields.remove("env");
    let options =
        ["without", "signature", "logged"].map(|field| fields.remove(field).unwrap_or_default());
    let options = fields.remove("explore").map(|_| options);
    Some((serde_json::from_value(planned).ok()?, options))
}

fn version(run: &Path) -> Option<String> {
    if Store::exists_at(run) {
        return version(&run.join(&Store::at(run).summary().ok()?.rounds.first()?.run));
    }
    let stored = SavedSpec::read(&results::RunDir::open(run).ok()?).ok()?;
    let mut facts = stored.run.machine.into_iter();
    facts
        .find(|(name, _)| name.starts_with("version of"))
        .map(|(_, version)| version)
}

impl Tally {
    /// Counts the runs that used the test's current spec and release.
    fn from_history(test: &TestCase, suite_runs: &[(SuiteRunDir, Plan, Vec<Run>)]) -> Self {
        let (mut tally, mut seconds) = (Self::default(), Vec::new());
        for (suite_run, plan, runs) in suite_runs {
            let planned = plan
                .tests
                .iter()
                .find(|planned| planned.name == test.name());
            let planned = planned.and_then(|planned| comparable(planned.spec.clone()));
            if planned.is_none() || planned != test.planned_spec().ok().and_then(comparable) {
                continue;
            }
            for run in runs
                .iter()
                .filter(|run| run.test == test.name() && run.because == RunReason::Planned)
            {
                let version = version(&suite_run.path().join(&run.run));
                if let (Some(version), Some(release)) = (&version, &test.release)
                    && !releases::matches_release(version, release)
                {
                    continue;
                }
                tally.releases.extend(
                    version
                        .as_deref()
                        .and_then(releases::number)
                        .map(str::to_owned),
                );
                tally.runs += 1;
                match run.ended {
                    RunOutcome::Valid => seconds.push(run.took_s),
                    RunOutcome::Invalid => {}
                    RunOutcome::Unknown | RunOutcome::Broken => tally.undecided += 1,
                }
            }
        }
        if tally.releases.is_empty() {
            tally.releases.extend(test.release.clone());
        }
        Self {
            passed: seconds.len(),
            median_s: results::statistics::median(&seconds),
            ..tally
        }
    }

    fn describe(&self) -> String {
        match (self.runs, self.undecided) {
            (0, _) => "not run".to_owned(),
            (runs, 0) => format!("{} of {runs}", self.passed),
            (runs, undecided) => format!("{} of {runs}, {undecided} unknown", self.passed),
        }
    }
}

fn changed(test: &TestCase, control: &TestCase) -> Vec<String> {
    let mut changed = Vec::from_iter(
        control
            .release
            .clone()
            .filter(|_| control.release != test.release),
    );
    let (test_spec, control_spec) = (&test.spec, &control.spec);
    let settings = test_spec.system_settings();
    let overridden = control_spec
        .system_settings()
        .into_iter()
        .filter(|(name, value)| settings.get(name) != Some(value));
    changed.extend(overridden.map(|(name, value)| format!("{name}={value}")));
    if (&control_spec.schedule, &control_spec.nemesis) != (&test_spec.schedule, &test_spec.nemesis)
    {
        let is_fault_free = control_spec.schedule.is_empty() && control_spec.nemesis.is_empty();
        changed.push(
            if is_fault_free {
                "no fault"
            } else {
                "other faults"
            }
            .to_owned(),
        );
    }
    if control_spec.workloads != test_spec.workloads {
        changed.push(control_spec.workloads.join("+"));
    }
    changed
}

impl Board {
    /// Reads the scoreboard from `dir`, the directory that holds the suite runs.
    pub(crate) fn load(suite: &TestSuite, dir: &Path) -> Result<Self> {
        let mut suite_runs = Vec::new();
        for directory in store::suite_runs(dir)? {
            let suite_run = SuiteRunDir::at(&directory);
            let (plan, mut runs) = (suite_run.header()?, suite_run.lines()?);
            runs.extend(super::attempts::misses(&suite_run)?);
            suite_runs.push((suite_run, plan, runs));
        }
        let rows = suite.tests.iter().filter_map(|test| {
            let control = suite
                .tests
                .iter()
                .find(|other| other.name() == control_of(test.name()));
            Some(Row {
                known: test.known.clone()?,
                test: test.name().to_owned(),
                found: Tally::from_history(test, &suite_runs),
                control: control.map(|control| Tally::from_history(control, &suite_runs)),
                changed: control
                    .map(|control| changed(test, control))
                    .unwrap_or_default(),
            })
        });
        let rows: Vec<Row> = rows.collect();
        if rows.is_empty() {
            return Err(Failure::usage(
                "--known-bugs: no test has `finds` together with `bug`, `trade_off` or `control`",
            ));
        }
        Ok(Self {
            name: suite.name.clone(),
            rows,
        })
    }

    pub fn document(&self, file: &Path) -> Document {
        let table = |trade_off: bool| {
            Rows::new(
                self.rows
                    .iter()
                    .filter(|row| row.known.trade_off == trade_off),
            )
            .text("test", |row| code(&row.test))
            .wide(true)
            .text("what happens", |row| {
                cited(
                    &row.known.what,
                    row.known.source.as_deref().unwrap_or_default(),
                )
            })
            .text("reported by", |row| {
                row.known.by.clone().unwrap_or_default()
            })
            .wide(false)
            .text("release", |row| row.found.releases.iter().join(", "))
            .number("found in", |row| row.found.describe())
            .number("run time", |row| {
                row.found
                    .median_s
                    .map(|time| format!("{time:.0} s"))
                    .unwrap_or_default()
            })
            .text("control", |row| row.changed.join(", "))
            .number("valid in", |row| {
                row.control
                    .as_ref()
                    .map(Tally::describe)
                    .unwrap_or_default()
            })
        };
        let found = self.rows.iter().filter(|row| row.found.passed > 0).count();
        let command = [
            "shakedown",
            "suite",
            &file.to_string_lossy(),
            "--only",
            "TEST",
        ];
        Document {
            title: self.name.clone(),
            heading: self.name.as_str().into(),
            conclusions: vec![Text::from(format!(
                "{found} of {} found at least once.",
                pluralize(self.rows.len(), "known violation")
            ))],
            commands: vec![("run one with", text::shell::command(command))],
            sections: vec![
                Section::new("bugs", "Bugs").push(table(false)),
                Section::new("trade-offs", "Documented trade-offs").push(table(true)),
            ],
            ..Document::default()
        }
    }
}
