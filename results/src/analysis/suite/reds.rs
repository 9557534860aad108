//! The failures ("reds") of a suite run: why a test did not pass, and whether the store, the test or the machine is to
//! blame. HTML reports, JUnit files and annotations all take their text from here.

use super::summary::{Outcome, Summary, Violation, outcome_of};
use crate::records::suite::{Blame, Ended, Run};
use itertools::Itertools;
use std::cmp::Reverse;
use std::fmt;

/// Suffix of the reason of a run whose test has `finds` but found no violation.
pub const NOT_FOUND: &str = "had to find a violation and found none";

/// Checks that a correct store can fail on an unhealthy machine. All others check responses, which no machine problem
/// excuses.
const HEALTH_CHECKS: [&str; 3] = ["availability", "crashes", "log-patterns"];

/// Substrings that assign the blame for an inconclusive or broken run. The first one that occurs in its reason decides.
const BLAME_PATTERNS: [(&str, Blame); 15] = [
    ("no space left", Blame::Machine),
    ("quota exceeded", Blame::Machine),
    ("too many open files", Blame::Machine),
    ("cannot allocate memory", Blame::Machine),
    ("address already in use", Blame::Machine),
    ("read-only file system", Blame::Machine),
    ("helper", Blame::Machine),
    ("with its machine", Blame::Machine),
    ("logs could not be downloaded", Blame::Machine),
    // Older versions recorded missing logs with these words.
    ("from their machines", Blame::Machine),
    ("the run was cut short", Blame::Machine),
    ("nobody asked", Blame::Test),
    ("availability: ", Blame::Store),
    ("every-fault-healed: ", Blame::Store),
    ("ever succeeded", Blame::Store),
];

/// One reason why a test did not pass.
#[derive(Clone, Debug)]
pub struct Red<'a> {
    pub test: &'a str,
    pub outcome: Outcome,
    pub blame: Blame,
    pub reason: String,
    /// The failing run, or `None` for a regression, which spans several runs.
    pub run: Option<&'a Run>,
    pub violation: Option<&'a Violation>,
}

impl Run {
    /// Returns the recorded blame, or infers it from the record. Returns `None` if the run passed.
    pub fn blamed(&self) -> Option<Blame> {
        self.blame.or_else(|| self.blame_or(Blame::Machine))
    }

    /// Infers the blame. `fallback` applies if the run could not be executed and its reason does not indicate a cause.
    pub fn blame_or(&self, fallback: Blame) -> Option<Blame> {
        let reason = self.reason.to_lowercase();
        let pattern = BLAME_PATTERNS
            .iter()
            .find(|(pattern, _)| reason.contains(pattern));
        let pattern = pattern.map(|(_, blame)| *blame);
        let wrong_response = self
            .checks
            .iter()
            .any(|check| !HEALTH_CHECKS.contains(&check.as_str()));
        Some(match self.ended {
            _ if outcome_of(self) == Outcome::Valid => return None,
            Ended::Invalid if reason.ends_with(NOT_FOUND) => Blame::Test,
            Ended::Invalid if wrong_response => Blame::Store,
            _ if !self.trouble.is_empty() => Blame::Machine,
            Ended::Invalid => Blame::Store,
            Ended::Broken => pattern.unwrap_or(fallback),
            Ended::Unknown if pattern.is_some() => return pattern,
            _ if self.missed().any(|gate| gate.found.is_some()) => Blame::Store,
            // The test has a threshold on a metric that it does not measure, or did too little to be conclusive.
            Ended::Valid | Ended::Unknown => Blame::Test,
        })
    }

    /// Returns the reasons why the run did not pass, most severe first.
    pub fn complaint(&self) -> String {
        let misses = self.misses();
        let parts = match self.ended {
            Ended::Valid => [misses.as_str(), "", &self.trouble],
            Ended::Unknown => [misses.as_str(), &self.reason, &self.trouble],
            Ended::Invalid | Ended::Broken => [self.reason.as_str(), &misses, &self.trouble],
        };
        parts.into_iter().filter(|part| !part.is_empty()).join("; ")
    }
}

impl Summary {
    /// Returns the failures, most severe first.
    pub fn reds(&self) -> Vec<Red<'_>> {
        let failed_runs = self.made().filter_map(|run| {
            let mut violations = self
                .violations
                .iter()
                .filter(|_| run.ended == Ended::Invalid);
            Some(Red {
                test: &run.test,
                outcome: outcome_of(run),
                blame: run.blamed()?,
                reason: run.complaint(),
                run: Some(run),
                violation: violations.find(|one| (&one.test, one.seed) == (&run.test, run.seed)),
            })
        });
        let regressed = self.regressed().map(|watch| Red {
            test: &watch.test,
            outcome: Outcome::Missed,
            blame: Blame::Store,
            reason: format!("{} {}", watch.metric, watch.sentence),
            run: None,
            violation: None,
        });
        let mut reds: Vec<Red> = failed_runs.chain(regressed).collect();
        // Violations come before broken runs, and shrunk violations before the others.
        reds.sort_by_key(|red| {
            Reverse((red.violation.map(|one| one.smallest.is_some()), red.outcome))
        });
        reds
    }
}

impl Red<'_> {
    /// Returns sentences about the reproduction rate and the result of shrinking.
    pub fn details(&self) -> Vec<String> {
        let again = self.violation.and_then(Violation::reproduction);
        let smallest = self
            .violation
            .and_then(|violation| violation.smallest.as_ref());
        let smallest = smallest.map(|smallest| {
            let more = if smallest.finished {
                ""
            } else {
                "; shrinking ran out of time"
            };
            if smallest.from == smallest.to {
                format!("no smaller test failed{more}")
            } else {
                format!(
                    "shrunk from ({}) to ({}), which failed in {} of {}{more}",
                    smallest.from,
                    smallest.to,
                    smallest.failed,
                    crate::amounts::several(smallest.runs as usize, "run")
                )
            }
        });
        again.into_iter().chain(smallest).collect()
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
            let words = text::shell::split(repeat)?;
            let dir = words.get(2)?.strip_suffix("/spec.yaml")?;
            let binary = words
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

impl fmt::Display for Red<'_> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::suite::Gate;

    #[test]
    fn each_failure_is_attributed_to_the_store_the_test_or_the_machine() {
        use {Blame::*, Ended::*};
        let full = "the disk is full";
        for (ended, reason, trouble, found, blame) in [
            (Valid, "6 checks passed", full, None, None),
            (Invalid, "ledger: 3 lost", full, None, Some(Store)),
            (Invalid, "crashes: n1 ended", full, None, Some(Machine)),
            // This happens under the fault that fills a server's disk.
            (Invalid, "crashes: No space left", "", None, Some(Store)),
            (Invalid, NOT_FOUND, "", None, Some(Test)),
            (Unknown, "enough-operations: 3", "", None, Some(Test)),
            (Unknown, "availability: not back", "", None, Some(Store)),
            (
                Unknown,
                "helpers: ended",
                "",
                Some(Some(1.0)),
                Some(Machine),
            ),
            (
                Broken,
                "n1: No space left on device",
                "",
                None,
                Some(Machine),
            ),
            (
                Unknown,
                "log-patterns: some logs could not be downloaded: n1",
                "",
                None,
                Some(Machine),
            ),
            (Broken, "no leader", "", None, Some(Store)),
            (Valid, "", "", Some(Some(1.0)), Some(Store)),
            (Valid, "", full, Some(Some(1.0)), Some(Machine)),
            (Valid, "", "", Some(None), Some(Test)),
        ] {
            let missed = |found| Gate {
                metric: "rpo.lost".into(),
                expected: "== 0".into(),
                found,
                at_least: false,
                passed: false,
            };
            let run = Run {
                ended,
                reason: reason.into(),
                checks: reason.split(':').take(1).map(str::to_owned).collect(),
                trouble: trouble.into(),
                gates: Vec::from_iter(found.map(missed)),
                ..Run::default()
            };
            assert_eq!(run.blame_or(Store), blame, "{run:?}");
        }
    }
}
