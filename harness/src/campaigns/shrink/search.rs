//! Runs the candidates until nothing smaller fails, or the time is up.

use super::attempts::{Attempt, AttemptEnd, Attempts, Count, Rule};
use super::frequency::{Turn, next};
use crate::campaigns::{Unmade, expected_time};
use crate::exit::{Failure, Result};
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::spec::Spec;
use checker::Validity;
use itertools::Itertools;
use results::Results;
use results::amounts::several;
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A search for a smaller run.
pub struct Search {
    /// The run to shrink, with its faults as a schedule and its seed.
    pub base: Spec,
    /// The checks that proved its violation.
    pub checks: BTreeSet<String>,
    pub limits: SearchLimits,
    /// The system's program, if not the one that this program carries.
    pub binary: Option<PathBuf>,
    /// Folder that keeps the runs.
    pub runs: PathBuf,
}

#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    pub rule: Rule,
    /// No run is begun that would not end within this.
    pub time: Duration,
}

/// What a search came to.
#[derive(Clone, Debug, Serialize)]
pub struct Shrunk {
    pub ended: Why,
    /// The smallest spec that is known to fail; what was begun with if that never failed again.
    pub smallest: Spec,
    /// How often that one failed.
    pub reproduced: Count,
    /// Runs that were made, by earlier searches too.
    pub runs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    /// No single step leads to a smaller one that fails.
    Smallest,
    TimeIsUp,
    Interrupted,
    /// The run itself did not fail again, so nothing can be said of smaller ones.
    NotReproduced,
}

impl Search {
    /// Goes on from what `attempts` holds.
    pub async fn run(&self, session: &Session, attempts: &mut Attempts) -> Result<Shrunk> {
        let begun = Instant::now();
        let mut unmade = Unmade::default();
        let rule = self.limits.rule;
        let (ended, smallest) = loop {
            let (candidate, smallest, trial) =
                match next(&self.base, rule, |spec| attempts.failures(spec)) {
                    Turn::Run(run) => (run.candidate, run.smallest, run.trial),
                    Turn::End(why, smallest) => break (why, *smallest),
                };
            if begun.elapsed() + expected_time(&candidate) > self.limits.time {
                break (Why::TimeIsUp, smallest);
            }
            let count = attempts.count(&candidate);
            session.progress().note(&format!(
                "run {}: {trial}: {}",
                attempts.made() + 1,
                in_words(&candidate)
            ));
            let attempt = self.attempt(session, candidate).await?;
            if session.interrupt().happened() {
                // A run that was cut short tells nothing.
                break (Why::Interrupted, smallest);
            }
            let failed = count.failed + u32::from(attempt.ended == AttemptEnd::Failed);
            session.progress().note(&format!(
                "{} ({failed} of {} failed)",
                attempt.because,
                count.runs + 1
            ));
            if unmade.is_too_much(attempt.ended != AttemptEnd::Broken) {
                return Err(Failure::harness(format!(
                    "{unmade}; the last: {}",
                    attempt.because
                )));
            }
            attempts.append(&attempt)?;
        };
        Ok(Shrunk {
            ended,
            reproduced: attempts.count(&smallest),
            smallest,
            runs: attempts.made(),
        })
    }

    async fn attempt(&self, session: &Session, candidate: Spec) -> Result<Attempt> {
        let seed = candidate.seed.unwrap_or_default();
        let judged = session
            .run(candidate.clone(), seed, self.binary.clone(), &self.runs)
            .await;
        let (ended, because, run) = match judged {
            Ok(judged) => {
                let (ended, because) = self.judge(&judged.results);
                remove_data(judged.folder.path())?;
                (ended, because, Some(judged.folder.path().to_owned()))
            }
            // A fault may refer to one that was left out.
            Err(failure @ Failure::Usage(_)) if candidate != self.base => {
                (AttemptEnd::Passed, format!("is no test: {failure}"), None)
            }
            // What the user got wrong stays wrong.
            Err(failure @ Failure::Usage(_)) => return Err(failure),
            Err(failure) => (AttemptEnd::Broken, failure.to_string(), None),
        };
        Ok(Attempt {
            spec: candidate,
            ended,
            because,
            run,
        })
    }

    fn judge(&self, results: &Results) -> (AttemptEnd, String) {
        let invalid = invalid_checks(results);
        let names = invalid.iter().cloned().join(", ");
        if !self.checks.is_disjoint(&invalid) {
            return (AttemptEnd::Failed, format!("fails: {names}"));
        }
        match results.valid {
            Validity::Invalid => (
                AttemptEnd::FailedOtherwise,
                format!("fails otherwise: {names}"),
            ),
            _ => (
                AttemptEnd::Passed,
                format!("does not fail: {}", results.reason),
            ),
        }
    }
}

/// The checks that proved a violation.
pub fn invalid_checks(results: &Results) -> BTreeSet<String> {
    results
        .checks
        .iter()
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
        .map(|(name, _)| name.clone())
        .collect()
}

/// The size of a run, in words.
pub fn in_words(spec: &Spec) -> String {
    format!(
        "{}, {}, {} clients, {} ops/s, {}",
        several(spec.schedule.len(), "fault"),
        spec.time,
        spec.clients,
        spec.rate,
        spec.workloads.join("+")
    )
}

#[deprecated(note = "it is called SearchLimits")]
pub type Limits = SearchLimits;
