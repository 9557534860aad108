//! What a night came to: the verdict, the violations with how often they come again, the thresholds missed.

use super::readings::keep;
use super::regression::{self, Watch};
use super::trend::Shift;
use crate::amounts::several;
use crate::analysis::metrics;
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::{median, proportion};
use crate::records::folder::{Result, read_document, write_document};
use crate::records::recorded::Program;
use crate::records::suite::{Because, Ended, Night, Plan, Resolution, Run, Smallest, Test};
use ::text::shown::capital;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// `results.json` of a night.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Summary {
    pub name: String,
    pub night: String,
    pub seed: u64,
    pub started: String,
    pub version: String,
    pub program: Option<Program>,
    pub outcome: Outcome,
    /// The outcome in a sentence.
    pub sentence: String,
    /// All that was to run has run, or the budget of time is used up.
    pub finished: bool,
    /// The command that goes on with a night that did not finish.
    pub resume: String,
    pub tests: Vec<Tested>,
    pub violations: Vec<Violation>,
    /// Runs that were planned and not made.
    pub missing: Vec<Missing>,
    /// What else is to be said, one sentence each.
    pub remarks: Vec<String>,
    /// Where measures changed their level over the nights; they don't count for the outcome.
    pub shifts: Vec<Shift>,
    /// In the order in which they were made.
    pub runs: Vec<Run>,
    /// How each threshold `no regression` stands.
    pub watched: Vec<Watch>,
    /// Folders of its runs that are no longer there, as of when it was read.
    #[serde(skip)]
    pub removed: BTreeSet<String>,
}

/// The later is the worse.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Every run was valid and met its thresholds.
    Valid,
    /// A run proved nothing, or was planned and not made.
    #[default]
    Unknown,
    /// A threshold was missed.
    Missed,
    /// A violation was proved.
    Invalid,
    /// A run could not be made.
    Broken,
}

/// A test of the night. Reruns are left out of its figures: they are of seeds that fail.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tested {
    pub name: String,
    pub runs: u32,
    pub valid: u32,
    pub invalid: u32,
    pub unknown: u32,
    pub broken: u32,
    /// Thresholds as written.
    pub expect: BTreeMap<String, String>,
    /// Runs that missed each threshold.
    pub missed: BTreeMap<String, u32>,
    /// Over the runs that have the measure.
    pub medians: BTreeMap<String, f64>,
    /// Medians that fall on a run of which only a bound is known: they are at least that.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub at_least: BTreeMap<String, f64>,
    pub resolution: Resolution,
}

/// A seed that failed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Violation {
    pub test: String,
    pub seed: u64,
    pub checks: Vec<String>,
    pub reason: String,
    pub run: String,
    pub repeat: String,
    /// Of the reruns.
    pub failed_again: u32,
    pub reruns: u32,
    /// None: it was not shrunk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smallest: Option<Smallest>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Missing {
    pub test: String,
    pub seed: u64,
    pub because: Because,
}

impl Summary {
    /// Of a plan and the runs that were made. `cut`: it ended before it was through.
    pub fn of(plan: &Plan, runs: Vec<Run>, cut: bool, remarks: Vec<String>) -> Self {
        let runs = counted(runs);
        let missing = missing(plan, &runs);
        let mut summary = Self {
            name: plan.name.clone(),
            night: plan.night.clone(),
            seed: plan.seed,
            started: plan.started.clone(),
            version: plan.version.clone(),
            program: plan.program.clone(),
            resume: plan.resume.clone(),
            finished: !cut && missing.is_empty(),
            tests: plan.tests.iter().map(|test| tested(test, &runs)).collect(),
            violations: violations(&runs),
            missing,
            remarks,
            runs,
            ..Self::default()
        };
        summary.outcome = summary.worst();
        summary.sentence = summary.in_words();
        summary
    }

    /// Judges the thresholds `no regression`. `history`: the runs of all nights, this one included.
    pub fn hold_against(&mut self, history: &[Run]) {
        self.watched = regression::watch(self, history);
        self.outcome = self.worst();
        self.sentence = self.in_words();
    }

    pub fn regressed(&self) -> impl Iterator<Item = &Watch> {
        self.watched.iter().filter(|watch| watch.since.is_some())
    }

    /// How much was done, in the words that are used wherever a night is shown.
    pub fn size(&self) -> String {
        let made = self.made().count();
        let size = format!(
            "{}, {}",
            several(self.tests.len(), "test"),
            several(made, "run")
        );
        match self.runs.len() - made {
            0 => size,
            reruns => format!("{size} and {}", several(reruns, "rerun")),
        }
    }

    fn worst(&self) -> Outcome {
        let regressed = self.regressed().map(|_| Outcome::Missed);
        let missing = self.missing.iter().map(|_| Outcome::Unknown);
        // A violation that only a rerun proved is one all the same.
        let proved = self.violations.iter().map(|_| Outcome::Invalid);
        let all = self.made().map(outcome_of).chain(regressed).chain(missing);
        // Nothing was shown where nothing ran.
        all.chain(proved).max().unwrap_or_default()
    }

    /// How many runs ended so, reruns left out.
    pub fn count(&self, ended: Ended) -> usize {
        self.made().filter(|run| run.ended == ended).count()
    }

    /// Runs that are no reruns.
    pub fn made(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| run.because != Because::Rerun)
    }

    /// Runs that missed a threshold.
    pub fn missed(&self) -> impl Iterator<Item = &Run> {
        self.made().filter(|run| run.missed().next().is_some())
    }

    /// The outcome as a sentence that stands alone.
    pub fn said(&self) -> String {
        capital(&self.sentence) + "."
    }

    fn in_words(&self) -> String {
        let mut parts = Vec::new();
        let mut part = |n: usize, one: &str, many: &str| match n {
            0 => {}
            1 => parts.push(format!("1 {one}")),
            n => parts.push(format!("{n} {many}")),
        };
        part(
            self.violations.len(),
            "seed proved a violation",
            "seeds proved violations",
        );
        part(
            self.count(Ended::Broken),
            "run could not be made",
            "runs could not be made",
        );
        part(
            self.missed().count(),
            "run missed a threshold",
            "runs missed thresholds",
        );
        part(
            self.regressed().count(),
            "measure regressed",
            "measures regressed",
        );
        part(
            self.count(Ended::Unknown),
            "run proved nothing",
            "runs proved nothing",
        );
        part(
            self.missing.len(),
            "planned run was not made",
            "planned runs were not made",
        );
        let all = self.made().count();
        match (parts.is_empty(), all) {
            (true, 0) => "no run was made".to_owned(),
            (true, 1) => "the only run is valid and met its thresholds".to_owned(),
            (true, _) => format!("all {all} runs are valid and met their thresholds"),
            (false, 1) => format!("of 1 run: {}", parts.join(", ")),
            (false, _) => format!("of {all} runs: {}", parts.join(", ")),
        }
    }
}

/// Without those that could not be made and were made later, when the night went on.
fn counted(runs: Vec<Run>) -> Vec<Run> {
    let key = |run: &Run| (run.test.clone(), run.seed, run.because);
    let superseded = |at: usize, run: &Run| {
        run.ended == Ended::Broken
            && run.because != Because::Rerun
            && runs[at + 1..].iter().any(|later| key(later) == key(run))
    };
    let counted = (0..).zip(&runs).filter(|(at, run)| !superseded(*at, run));
    counted.map(|(_, run)| run.clone()).collect()
}

/// What a single run means for the night.
pub fn outcome_of(run: &Run) -> Outcome {
    let verdict = match run.ended {
        Ended::Valid => Outcome::Valid,
        Ended::Invalid => Outcome::Invalid,
        Ended::Unknown => Outcome::Unknown,
        Ended::Broken => Outcome::Broken,
    };
    match run.missed().next() {
        Some(_) => verdict.max(Outcome::Missed),
        None => verdict,
    }
}

fn missing(plan: &Plan, runs: &[Run]) -> Vec<Missing> {
    // A budget says how long, not what.
    if plan.budget_s.is_some() {
        return Vec::new();
    }
    let made = |one: &Missing| {
        let same =
            |run: &Run| (&run.test, run.seed, run.because) == (&one.test, one.seed, one.because);
        runs.iter().any(same)
    };
    let planned = plan.tests.iter().flat_map(|test| {
        let corpus = test.corpus.iter().map(|seed| (Because::Corpus, *seed));
        let seeds = corpus.chain(test.seeds.iter().map(|seed| (Because::Planned, *seed)));
        seeds.map(|(because, seed)| Missing {
            test: test.name.clone(),
            seed,
            because,
        })
    });
    planned.filter(|one| !made(one)).collect()
}

fn tested(test: &Test, runs: &[Run]) -> Tested {
    let mut tested = Tested {
        name: test.name.clone(),
        expect: test.expect.clone(),
        ..Tested::default()
    };
    let mut readings: BTreeMap<&str, Vec<Reading>> = BTreeMap::new();
    let of_test = |run: &&Run| run.test == test.name && run.because != Because::Rerun;
    for run in runs.iter().filter(of_test) {
        tested.runs += 1;
        if run.ended != Ended::Broken {
            tested.resolution = run.resolution;
        }
        *match run.ended {
            Ended::Valid => &mut tested.valid,
            Ended::Invalid => &mut tested.invalid,
            Ended::Unknown => &mut tested.unknown,
            Ended::Broken => &mut tested.broken,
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
        let invalid = run.ended == Ended::Invalid;
        match known {
            // What could not be made says nothing of the rate.
            Some(violation) if run.because == Because::Rerun && run.ended != Ended::Broken => {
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
    /// How often it comes again, in words. None: it was not run again.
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

impl Night {
    pub fn write_results(&self, summary: &Summary) -> Result<()> {
        write_document(&self.results(), summary)
    }

    /// What it came to, or has come to so far, and which of its runs are gone.
    pub fn summary(&self) -> Result<Summary> {
        let mut summary = match self.read_results()? {
            Some(summary) => summary,
            None => Summary::of(&self.header()?, self.lines()?, true, Vec::new()),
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

    /// `None`: there are none yet.
    pub fn read_results(&self) -> Result<Option<Summary>> {
        let path = self.results();
        match path.exists() {
            true => read_document(&path).map(Some),
            false => Ok(None),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
