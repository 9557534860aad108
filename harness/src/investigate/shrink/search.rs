//! Runs candidates until no smaller one fails or the time is up.

use super::attempts::{AttemptEnd, Attempts, CandidateRun, Count, Rule};
use super::frequency::{NextStep, next};
use crate::exit::{Failure, Result};
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::series::{ConsecutiveErrors, expected_time};
use crate::spec::TestSpec;
use checker::Validity;
use itertools::Itertools;
use results::amounts::pluralize;
use results::{MachineFailure, Results};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A search for a smaller failing run.
pub(crate) struct ShrinkSearch {
    /// The spec of the run to shrink, with its seed and an explicit fault schedule.
    pub base: TestSpec,
    /// The checks that failed in the original run.
    pub checks: BTreeSet<String>,
    pub limits: SearchLimits,
    /// Path of the server executable, if it is not the built-in one.
    pub binary: Option<PathBuf>,
    /// Directory in which the candidate runs are stored.
    pub runs: PathBuf,
}

#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    pub rule: Rule,
    /// Time budget. A run starts only if it is expected to finish within it.
    pub time: Duration,
}

/// The result of a search.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct ShrinkOutcome {
    pub ended: StopReason,
    /// The smallest spec that is known to fail, or the original spec if the failure did not reproduce.
    pub smallest: TestSpec,
    /// How often the smallest spec failed.
    pub reproduced: Count,
    /// Total number of runs, including those of earlier searches.
    pub runs: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum StopReason {
    /// No single reduction of the result fails.
    Smallest,
    TimeIsUp,
    Interrupted,
    /// The original run did not fail again, so smaller ones were not tried.
    NotReproduced,
}

impl ShrinkSearch {
    /// Runs the search, resuming from `attempts`.
    pub async fn run(&self, session: &Session, attempts: &mut Attempts) -> Result<ShrinkOutcome> {
        let started = Instant::now();
        let mut errors = ConsecutiveErrors::default();
        let rule = self.limits.rule;
        let (ended, smallest) = loop {
            let (candidate, smallest, trial) =
                match next(&self.base, rule, |spec| attempts.failures(spec)) {
                    NextStep::Run(run) => (run.candidate, run.smallest, run.trial),
                    NextStep::End(why, smallest) => break (why, *smallest),
                };
            if started.elapsed() + expected_time(&candidate) > self.limits.time {
                break (StopReason::TimeIsUp, smallest);
            }
            let count = attempts.count_of(&candidate);
            session.progress().note(&format!(
                "run {}: {trial}: {}",
                attempts.made() + 1,
                summarize_size(&candidate)
            ));
            let attempt = self.attempt(session, candidate).await?;
            if session.interrupt().happened() {
                // An interrupted run is inconclusive.
                break (StopReason::Interrupted, smallest);
            }
            let attempt = match attempt {
                Ok(attempt) => attempt,
                // The run says nothing about the candidate, so it is not recorded.
                Err(cause) if errors.should_stop(false) => {
                    let why = "repeat the command to continue";
                    return Err(Failure::harness(why).caused_by(cause));
                }
                Err(cause) => {
                    session.progress().note(&format!("{cause}; trying again"));
                    continue;
                }
            };
            let failed = count.failed + u32::from(attempt.ended == AttemptEnd::Failed);
            session.progress().note(&format!(
                "{} ({failed} of {} failed)",
                attempt.because,
                count.runs + 1
            ));
            if errors.should_stop(attempt.ended != AttemptEnd::Broken) {
                return Err(Failure::harness(format!(
                    "{errors}; last error: {}",
                    attempt.because
                )));
            }
            attempts.add(&attempt)?;
        };
        Ok(ShrinkOutcome {
            ended,
            reproduced: attempts.count_of(&smallest),
            smallest,
            runs: attempts.made(),
        })
    }

    /// Runs a candidate. Returns the failure of the machine instead, if one has left the run undecided.
    async fn attempt(
        &self,
        session: &Session,
        candidate: TestSpec,
    ) -> Result<std::result::Result<CandidateRun, MachineFailure>> {
        let seed = candidate.seed.unwrap_or_default();
        let checked = session
            .execute(candidate.clone(), seed, self.binary.clone(), &self.runs)
            .await;
        let (ended, because, run) = match checked {
            Ok(checked) => {
                let (ended, because) = self.classify(&checked.results);
                remove_data(checked.directory.path())?;
                if let Some(cause) = checked.results.machine_failure {
                    return Ok(Err(cause));
                }
                (ended, because, Some(checked.directory.path().to_owned()))
            }
            // The candidate is malformed, for example because a fault refers to one that was removed.
            Err(failure @ Failure::Usage(_)) if candidate != self.base => {
                (AttemptEnd::Passed, format!("invalid spec: {failure}"), None)
            }
            // Retrying does not fix a usage error.
            Err(failure @ Failure::Usage(_)) => return Err(failure),
            Err(failure) => match failure.machine_failure() {
                Some(cause) => return Ok(Err(cause.clone())),
                None => (AttemptEnd::Broken, failure.to_string(), None),
            },
        };
        Ok(Ok(CandidateRun {
            spec: candidate,
            ended,
            because,
            run,
        }))
    }

    fn classify(&self, results: &Results) -> (AttemptEnd, String) {
        let invalid = invalid_checks(results);
        let names = invalid.iter().cloned().join(", ");
        if !self.checks.is_disjoint(&invalid) {
            return (AttemptEnd::Failed, format!("fails: {names}"));
        }
        match results.valid {
            Validity::Invalid => (
                AttemptEnd::FailedOtherwise,
                format!("fails other checks: {names}"),
            ),
            _ => (
                AttemptEnd::Passed,
                format!("does not fail: {}", results.reason),
            ),
        }
    }
}

/// Returns the names of the checks that found a violation.
pub fn invalid_checks(results: &Results) -> BTreeSet<String> {
    results
        .checks
        .iter()
        .filter(|(_, verdict)| verdict.valid == Validity::Invalid)
        .map(|(name, _)| name.clone())
        .collect()
}

/// Describes the size of a run.
pub(crate) fn summarize_size(spec: &TestSpec) -> String {
    format!(
        "{}, {}, {} clients, {} ops/s, {}",
        pluralize(spec.schedule.len(), "fault"),
        spec.time,
        spec.clients,
        spec.rate,
        spec.workloads.join("+")
    )
}
