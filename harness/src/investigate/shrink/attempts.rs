//! Records the outcome of each candidate run in an append-only file.

use crate::exit::Result;
use crate::spec::TestSpec;
use results::lines::{self, Lines};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// One run of a candidate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CandidateRun {
    /// The spec that was run, including its schedule and seed.
    pub spec: TestSpec,
    pub ended: AttemptEnd,
    /// The checks that found a violation, or the reason why there is no verdict.
    pub because: String,
    /// The run directory, or `None` if the run produced nothing to check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AttemptEnd {
    /// A check that failed in the original run failed again.
    Failed,
    /// The run was invalid, but only in checks that had not failed in the original run.
    FailedOtherwise,
    /// The run was valid or inconclusive.
    Passed,
    /// The run could not be executed.
    Broken,
}

/// The criterion by which a candidate counts as failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Maximum number of runs of a candidate.
    pub repeats: u32,
    /// Minimum number of these runs that must fail.
    pub least: u32,
}

impl Rule {
    /// Derives the number of runs from the observed failure rate instead of using a fixed number.
    pub const BY_FREQUENCY: Self = Self {
        repeats: 0,
        least: 0,
    };
}

/// All attempts so far.
pub struct Attempts {
    lines: Lines<CandidateRun>,
    /// Whether each run failed, keyed by the serialized candidate.
    failures: HashMap<String, Vec<bool>>,
    runs: usize,
}

/// The numbers of failures and of runs of a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Count {
    pub failed: u32,
    pub runs: u32,
}

impl Attempts {
    /// Opens the file and loads the attempts of earlier searches.
    pub fn open(path: &Path) -> Result<Self> {
        let mut attempts = Self {
            lines: Lines::open(path.to_owned())?,
            failures: HashMap::new(),
            runs: 0,
        };
        for attempt in lines::read_lines::<CandidateRun>(path)?.items {
            attempts.record(&attempt)?;
        }
        Ok(attempts)
    }

    pub(crate) fn add(&mut self, attempt: &CandidateRun) -> Result<()> {
        self.lines.append(attempt)?;
        self.lines.sync()?;
        self.record(attempt)
    }

    /// Returns the number of runs, including those of earlier searches.
    pub fn made(&self) -> usize {
        self.runs
    }

    pub(crate) fn count_of(&self, candidate: &TestSpec) -> Count {
        Count::from_failures(&self.failures(candidate))
    }

    pub(super) fn failures(&self, candidate: &TestSpec) -> Vec<bool> {
        key(candidate)
            .ok()
            .and_then(|key| self.failures.get(&key).cloned())
            .unwrap_or_default()
    }

    fn record(&mut self, attempt: &CandidateRun) -> Result<()> {
        let failures = self.failures.entry(key(&attempt.spec)?).or_default();
        failures.push(attempt.ended == AttemptEnd::Failed);
        self.runs += 1;
        Ok(())
    }
}

impl Count {
    pub(super) fn from_failures(failures: &[bool]) -> Self {
        Self {
            failed: failures.iter().filter(|failed| **failed).count() as u32,
            runs: failures.len() as u32,
        }
    }

    /// Returns whether the candidate counts as failing, or `None` if more runs are needed to decide.
    pub fn fails(self, rule: Rule) -> Option<bool> {
        if self.failed >= rule.least {
            return Some(true);
        }
        let left = rule.repeats.saturating_sub(self.runs);
        (self.failed + left < rule.least).then_some(false)
    }
}

fn key(spec: &TestSpec) -> Result<String> {
    Ok(serde_json::to_string(spec)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(rate: u64, ended: AttemptEnd) -> CandidateRun {
        CandidateRun {
            spec: TestSpec {
                rate,
                ..TestSpec::default()
            },
            ended,
            because: "register".into(),
            run: None,
        }
    }

    #[test]
    fn a_candidate_is_decided_as_soon_as_its_outcome_is_certain() {
        let rule = Rule {
            repeats: 3,
            least: 2,
        };
        let fails = |failed, runs| Count { failed, runs }.fails(rule);
        assert_eq!(fails(0, 0), None);
        assert_eq!(fails(1, 2), None);
        assert_eq!(fails(2, 2), Some(true));
        assert_eq!(fails(0, 2), Some(false));
        assert_eq!(fails(1, 3), Some(false));
    }

    #[test]
    fn attempts_are_reloaded_even_if_the_last_line_is_torn() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("attempts.jsonl");
        let mut attempts = Attempts::open(&path).unwrap();
        attempts.add(&attempt(100, AttemptEnd::Failed)).unwrap();
        attempts.add(&attempt(100, AttemptEnd::Passed)).unwrap();
        attempts
            .add(&attempt(50, AttemptEnd::FailedOtherwise))
            .unwrap();
        drop(attempts);
        let mut text = std::fs::read_to_string(&path).unwrap();
        text.push_str("{\"spec\":{\"ra");
        std::fs::write(&path, text).unwrap();

        let again = Attempts::open(&path).unwrap();
        let count = |rate| again.count_of(&attempt(rate, AttemptEnd::Passed).spec);
        assert_eq!(again.made(), 3);
        assert_eq!(count(100), Count { failed: 1, runs: 2 });
        assert_eq!(count(50), Count { failed: 0, runs: 1 });
        assert_eq!(count(25), Count::default());
    }
}
