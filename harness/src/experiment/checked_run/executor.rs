//! Executes the runs of sweeps and tunings, and turns each into trials.

use super::shared::{CellSegment, PlannedRun, SegmentOutcome};
use crate::exit::{Failure, Result};
use crate::experiment::machine_error;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::series::{ConsecutiveErrors, can_continue_with};
use checker::Validity;
use results::experiment::Trial;
use results::{BucketUsage, Program};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Initial estimate of the time that a run needs besides its load: deployment, final reads and checking.
const OVERHEAD: Duration = Duration::from_secs(9);

#[derive(Default)]
pub struct RunExecutor {
    /// The directory that run names are relative to. Runs are created in `runs`.
    directory: PathBuf,
    runs: PathBuf,
    binary: Option<PathBuf>,
    /// The server program when the series started.
    program: Option<Program>,
    finished: u32,
    overhead: Duration,
    prefill: Duration,
    errors: ConsecutiveErrors,
}

impl RunExecutor {
    pub fn new(
        directory: &Path,
        runs: PathBuf,
        binary: Option<PathBuf>,
        program: Option<Program>,
    ) -> Self {
        Self {
            directory: directory.to_owned(),
            runs,
            binary,
            program,
            ..Self::default()
        }
    }

    /// Uses the mean prefill time of these specs for estimates until a run has finished.
    pub(crate) fn with_estimates_for<'a>(
        mut self,
        specs: impl ExactSizeIterator<Item = &'a crate::spec::TestSpec>,
    ) -> Self {
        let count = specs.len().max(1) as u32;
        self.prefill = specs
            .map(crate::run::load::prefill::expected_time)
            .sum::<Duration>()
            / count;
        self
    }

    /// Estimates the total duration of a run with this much load.
    pub fn total(&self, load: Duration) -> Duration {
        load + self
            .overhead
            .checked_div(self.finished)
            .unwrap_or(OVERHEAD + self.prefill)
    }

    /// Executes a run and returns a trial for each cell that it has reached, or `None` if it was interrupted without a violation. A
    /// run that fails to start gives trials with an error. Several such failures in a row are an error, and so is a failure of the
    /// machine.
    pub(super) async fn execute(
        &mut self,
        session: &Session,
        planned: &PlannedRun<'_>,
    ) -> Result<Option<Vec<Trial>>> {
        let (spec, seed) = (planned.spec.clone(), planned.segments[0].task.seed);
        let started_at = Instant::now();
        let checked = session
            .execute(spec, seed, self.binary.clone(), &self.runs)
            .await;
        let is_interrupted = session.interrupt().happened();
        let mut trials = match checked {
            Ok(checked) => {
                let overhead = started_at.elapsed().saturating_sub(planned.expected);
                let trials = self.extract_trials(session, planned, &checked, overhead)?;
                if !trials.iter().any(has_violation) {
                    remove_data(checked.directory.path())?;
                    if is_interrupted {
                        return Ok(None);
                    }
                }
                if let Some(failure) = checked.results.machine_failure {
                    return Err(machine_error(failure));
                }
                trials
            }
            Err(_) if is_interrupted => return Ok(None),
            Err(failure @ Failure::Harness(_)) => {
                if failure.machine_failure().is_some() || self.errors.should_stop(false) {
                    return Err(failure);
                }
                let reason = format!("the run failed: {failure}");
                session.progress().note(&reason);
                planned
                    .segments
                    .iter()
                    .map(|segment| failed(segment, &reason))
                    .collect()
            }
            Err(failure) => return Err(failure),
        };
        for trial in &mut trials {
            trial.is_shared = planned.segments.len() > 1;
        }
        Ok(Some(trials))
    }

    /// `overhead` is the time that the run took beyond its load.
    fn extract_trials(
        &mut self,
        session: &Session,
        planned: &PlannedRun<'_>,
        checked: &CheckedRun,
        overhead: Duration,
    ) -> Result<Vec<Trial>> {
        self.errors = ConsecutiveErrors::default();
        // If the program was rebuilt during the series, the results would mix two builds.
        let (directory, now) = (checked.directory.path(), &checked.recorded.run.program);
        can_continue_with(directory, &self.program, now, "this run is discarded")
            .map_err(Failure::harness)?;
        self.finished += 1;
        self.overhead += overhead;
        let relative = directory.strip_prefix(&self.directory).unwrap_or(directory);
        let longest_upload_s =
            BucketUsage::read(directory).and_then(|usage| usage.longest_upload_s);
        let outcomes = planned.outcomes(checked);
        let has_explained_loop = planned.segments.iter().zip(&outcomes).any(|(segment, outcome)| {
            matches!((outcome, segment.plan.replication),
                (SegmentOutcome::Observed(run), Some(replication)) if run.has_explained_loop(replication))
        });
        let (mut trials, mut recoveries) = (Vec::new(), 0);
        for (segment, outcome) in planned.segments.iter().zip(outcomes) {
            match outcome {
                SegmentOutcome::Observed(mut run) => {
                    run.check.repeat = checked.recorded.run.repeat.clone();
                    run.check.run = relative.display().to_string();
                    run.cost.longest_upload_s = longest_upload_s;
                    if segment.plan.cell.backup_interval_s().is_some() {
                        run.count_backups(&checked.results);
                    }
                    recoveries += run.recoveries.len();
                    if has_explained_loop {
                        run.set_loop_aside(&checked.results);
                    }
                    let mut trial = Trial::from_run(&segment.plan.cell, segment.task.number, &run);
                    if let Some(replication) = segment.plan.replication {
                        trial.add_races(replication, segment.plan.cell.fault, &run);
                    }
                    trials.push(trial);
                }
                // The settings need not be the cause: a server may also fail to recover from an earlier fault.
                SegmentOutcome::NotApplied => trials.push(failed(
                    segment,
                    "the restart that applies the settings did not succeed",
                )),
                // The cell is still due, and gets its turn in the next run.
                SegmentOutcome::NotReached => {}
            }
        }
        let faults: u32 = planned
            .segments
            .iter()
            .map(|segment| segment.task.faults)
            .sum();
        let (valid, reason) = (checked.results.valid, &checked.results.reason);
        let verdict = if has_explained_loop {
            "snapshot loop".to_owned()
        } else {
            valid.to_string()
        };
        session.progress().note(&format!(
            "{verdict}: {reason}; recoveries measured: {recoveries} of {faults}"
        ));
        Ok(trials)
    }
}

fn failed(segment: &CellSegment<'_>, reason: &str) -> Trial {
    Trial {
        error: Some(reason.to_owned()),
        ..Trial::new(segment.task.cell, segment.task.number)
    }
}

fn has_violation(trial: &Trial) -> bool {
    trial
        .check
        .as_ref()
        .is_some_and(|check| check.verdict == Validity::Invalid)
}
