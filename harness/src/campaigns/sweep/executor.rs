//! Executes the runs of sweeps and tunings, and extracts the record of each.

use super::grid::GridPoint;
use super::queue::Task;
use super::schedule::Schedule;
use super::shared::SweepRun;
use crate::campaigns::{ConsecutiveErrors, same_program};
use crate::exit::{Failure, Result};
use crate::run::evaluation::CheckedRun;
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::spec::TestSpec;
use checker::Validity;
use results::Program;
use results::sweep::{Cell, Repeat};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

#[doc(hidden)]
pub use crate::compat::campaigns_sweep_executor::*;

/// Initial estimate of the time that a run needs besides its load: deployment, final reads and checking.
const OVERHEAD: Duration = Duration::from_secs(9);

#[derive(Default)]
pub struct RunExecutor {
    /// The directory that run names are relative to. Runs are created in `runs`.
    directory: PathBuf,
    runs: PathBuf,
    binary: Option<PathBuf>,
    /// The server program when the campaign started.
    program: Option<Program>,
    finished: u32,
    overhead: Duration,
    prefill: Duration,
    errors: ConsecutiveErrors,
}

/// The parameters of a run that serves a single cell.
pub struct RunRequest<'a> {
    pub cell: &'a Cell,
    /// The number of the run within its cell, from 1.
    pub number: u32,
    pub faults: u32,
    pub seed: u64,
    /// Expected duration of its load.
    pub expected: Duration,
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
            .map(crate::run::prefill::expected_time)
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

    /// Executes a run and returns a record for each of its cells, or `None` if it was interrupted. A run that fails to
    /// start is recorded without results; several such failures in a row are an error.
    pub(crate) async fn execute(
        &mut self,
        session: &Session,
        planned: &SweepRun<'_>,
        seed: u64,
    ) -> Result<Option<Vec<Repeat>>> {
        let (spec, started_at) = (planned.spec.clone(), Instant::now());
        let checked = session
            .execute(spec, seed, self.binary.clone(), &self.runs)
            .await;
        if session.interrupt().happened() {
            return Ok(None);
        }
        let (records, failure_reason) = match checked {
            Ok(checked) => {
                let overhead = started_at.elapsed().saturating_sub(planned.expected);
                let failure_reason = "the servers could not be started with these settings";
                (
                    self.extract_records(session, planned, &checked, overhead)?,
                    failure_reason.to_owned(),
                )
            }
            Err(Failure::Harness(error)) if !self.errors.should_stop(false) => {
                let failure_reason = format!("the run failed: {error:#}");
                session.progress().note(&failure_reason);
                (vec![None; planned.pieces.len()], failure_reason)
            }
            Err(failure) => return Err(failure),
        };
        let empty_record = || Repeat {
            seed,
            valid: Validity::Unknown,
            reason: failure_reason.clone(),
            ..Repeat::default()
        };
        let repeats = planned
            .pieces
            .iter()
            .zip(records)
            .map(|(segment, records)| Repeat {
                cell: segment.point.cell.number,
                number: segment.task.number,
                ..records.unwrap_or_else(empty_record)
            });
        Ok(Some(repeats.collect()))
    }

    /// Extracts the record of each cell. `overhead` is the time that the run took beyond its load.
    fn extract_records(
        &mut self,
        session: &Session,
        planned: &SweepRun<'_>,
        checked: &CheckedRun,
        overhead: Duration,
    ) -> Result<Vec<Option<Repeat>>> {
        self.errors = ConsecutiveErrors::default();
        // If the program was rebuilt during the campaign, the results would mix two builds.
        let (directory, now) = (checked.folder.path(), &checked.recorded.run.program);
        same_program(directory, &self.program, now, "this run is discarded")
            .map_err(Failure::harness)?;
        self.finished += 1;
        self.overhead += overhead;
        let relative = directory.strip_prefix(&self.directory).unwrap_or(directory);
        let mut repeats = planned.repeats(
            checked,
            &crate::run::evaluation::supplement(&checked.folder)?,
        );
        let (mut recoveries, mut faults, mut is_allowed) = (0, 0, false);
        for (segment, repeat) in planned.pieces.iter().zip(&mut repeats) {
            faults += segment.task.faults;
            if let Some(repeat) = repeat {
                repeat.again = checked.recorded.run.repeat.clone();
                repeat.run = relative.display().to_string();
                if segment.point.cell.backup_interval_s().is_some() {
                    repeat.count_backups(&checked.results);
                }
                recoveries += repeat.recoveries.len();
                is_allowed |= results::sweep::is_allowed(&segment.point.cell, repeat);
            }
        }
        let (valid, reason) = (checked.results.valid, &checked.results.reason);
        session.progress().note(&format!(
            "{valid}: {reason}; recoveries measured: {recoveries} of {faults}"
        ));
        if valid != Validity::Invalid || is_allowed {
            remove_data(directory)?;
        }
        Ok(repeats)
    }

    /// Like [`Self::execute`], for a run of a single cell with the faults of `spec`.
    pub(crate) async fn execute_cell(
        &mut self,
        session: &Session,
        spec: TestSpec,
        wanted: RunRequest<'_>,
    ) -> Result<Option<Repeat>> {
        let (cell, faults, seed) = (wanted.cell, wanted.faults, wanted.seed);
        let planned = Schedule {
            faults: spec.schedule.iter().cloned().map(Into::into).collect(),
            expected: wanted.expected,
            time: spec.time,
        };
        let task = Task {
            cell: cell.number,
            number: wanted.number,
            faults,
            seed,
        };
        let point = GridPoint {
            cell: cell.clone(),
            spec,
            recoveries: faults,
            per_run: faults,
            common: None,
        };
        let records = self
            .execute(session, &SweepRun::own(&point, task, planned), seed)
            .await?;
        Ok(records.and_then(|mut records| records.pop()))
    }
}
