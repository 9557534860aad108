//! The failures of a suite run: why a test did not pass, and whether the store, the test or the machine is to blame.
//! HTML reports, JUnit files and annotations all take their text from here.

use super::summary::{Outcome, Summary, Violation, outcome_of};
use crate::analysis::explore::FindingStatus;
use crate::records::conclusion::Status;
use crate::records::suite::{Blame, Run, RunOutcome};
use itertools::Itertools;
use std::cmp::Reverse;
use std::fmt;

/// Suffix of the reason of a run whose test has `finds` but found no violation.
pub const NOT_FOUND: &str = "had to find a violation and found none";

/// One reason why a test did not pass.
#[derive(Clone, Debug)]
pub struct TestFailure<'a> {
    pub test: &'a str,
    pub outcome: Outcome,
    pub blame: Blame,
    pub reason: String,
    /// The failing run, or `None` for a regression, which spans several runs.
    pub run: Option<&'a Run>,
    pub violation: Option<&'a Violation>,
}

impl Run {
    /// Returns the reasons why the run did not pass, most severe first.
    pub fn failure_reasons(&self) -> String {
        let misses = self.misses();
        let parts = match self.ended {
            RunOutcome::Valid => [misses.as_str(), "", &self.machine_problems],
            RunOutcome::Unknown => [misses.as_str(), &self.reason, &self.machine_problems],
            RunOutcome::Invalid | RunOutcome::Broken => {
                [self.reason.as_str(), &misses, &self.machine_problems]
            }
        };
        let mut parts = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty()));
        let last = parts.pop();
        // A reason may be a complete sentence. Remove its period if another clause follows.
        let clauses = parts.into_iter().map(|part| part.trim_end_matches('.'));
        clauses.chain(last).join("; ")
    }
}

impl Summary {
    /// Returns the failures, most severe first.
    pub fn failures(&self) -> Vec<TestFailure<'_>> {
        let failed_runs = self.original_runs().filter_map(|run| {
            let mut violations = self
                .violations
                .iter()
                .filter(|_| run.ended == RunOutcome::Invalid);
            Some(TestFailure {
                test: &run.test,
                outcome: outcome_of(run),
                blame: run.blamed()?,
                reason: run.failure_reasons(),
                run: Some(run),
                violation: violations
                    .find(|candidate| (&candidate.test, candidate.seed) == (&run.test, run.seed)),
            })
        });
        let trends = self.watched.iter().filter_map(|watch| {
            let (outcome, blame) = match watch.outcome().status()? {
                Status::Missed => (Outcome::Missed, Blame::Store),
                Status::Unknown if self.has_valid_run(&watch.test) => {
                    (Outcome::Unknown, Blame::Test)
                }
                _ => return None,
            };
            Some(TestFailure {
                test: &watch.test,
                outcome,
                blame,
                reason: format!("{} {}", watch.metric, watch.sentence),
                run: None,
                violation: None,
            })
        });
        let mut failures: Vec<TestFailure> = failed_runs.chain(trends).collect();
        // Violations come before broken runs, and shrunk violations before the others.
        failures.sort_by_key(|failure| {
            Reverse((
                failure
                    .violation
                    .map(|candidate| candidate.smallest.is_some()),
                failure.outcome,
            ))
        });
        failures
    }

    fn has_valid_run(&self, test: &str) -> bool {
        (self.original_runs()).any(|run| run.test == test && run.ended == RunOutcome::Valid)
    }
}

impl TestFailure<'_> {
    /// Returns whether rows of the table of findings say what has failed.
    pub(crate) fn is_among(&self, findings: &[FindingStatus]) -> bool {
        let is_own = |status: &FindingStatus| status.test == self.test && status.state.is_failure();
        self.outcome == Outcome::Invalid && findings.iter().any(is_own)
    }

    /// Returns sentences about the reproduction rate and the result of shrinking.
    pub fn details(&self) -> Vec<String> {
        let reproduction_note = self.violation.and_then(Violation::reproduction);
        let smallest = self
            .violation
            .and_then(|violation| violation.smallest.as_ref());
        let smallest = smallest.map(|smallest| {
            let timeout_note = if smallest.finished {
                ""
            } else {
                "; shrinking ran out of time"
            };
            if smallest.from == smallest.to {
                format!("no smaller test failed{timeout_note}")
            } else {
                format!(
                    "shrunk from ({}) to ({}), which failed in {} of {}{timeout_note}",
                    smallest.from,
                    smallest.to,
                    smallest.failed,
                    crate::amounts::pluralize(smallest.runs as usize, "run")
                )
            }
        });
        reproduction_note.into_iter().chain(smallest).collect()
    }

    /// Returns the commands that reproduce the failure, smallest test first.
    pub fn commands(&self) -> Vec<(&'static str, String)> {
        let smallest = self
            .violation
            .and_then(|violation| violation.smallest.as_ref());
        let smaller = smallest.filter(|smallest| smallest.from != smallest.to);
        let repeat = self
            .run
            .map(|run| &run.repeat)
            .filter(|repeat| !repeat.is_empty());
        let can_shrink = self.violation.is_some()
            && self.blame == Blame::Store
            && smallest.is_none_or(|smallest| !smallest.finished);
        let shrink = repeat.filter(|_| can_shrink).and_then(|repeat| {
            let args = text::shell::arguments(repeat)?;
            let dir = args.get(2)?.strip_suffix("/spec.yaml")?;
            let binary = args
                .iter()
                .map(String::as_str)
                .skip_while(|word| *word != "--binary");
            Some(text::shell::command(
                ["shakedown", "shrink", dir].into_iter().chain(binary),
            ))
        });
        let commands = [
            ("smallest", smaller.map(|smallest| smallest.repeat.clone())),
            ("repeat with", repeat.cloned()),
            ("shrink with", shrink),
        ];
        commands
            .into_iter()
            .filter_map(|(what, command)| Some((what, command?)))
            .collect()
    }

    /// Formats the failure as plain text for CI servers.
    pub fn lines(&self) -> String {
        let seed = self.run.map(|run| format!("seed {}", run.seed));
        let commands = self.commands().into_iter();
        let commands = commands
            .map(|(what, command)| format!("{}: {command}", what.trim_end_matches(" with")));
        let lines = [self.to_string()]
            .into_iter()
            .chain(seed)
            .chain(self.details());
        lines.chain(commands).join("\n")
    }
}

impl fmt::Display for TestFailure<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}] {}", self.blame, self.reason)
    }
}

impl fmt::Display for Blame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Blame::Store => "store",
            Blame::Test => "test",
            Blame::Machine => "machine",
        })
    }
}
