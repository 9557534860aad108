//! Executes the runs of sweeps and tunings, and extracts the record of each.

use super::shared::SweepRun;
use crate::campaigns::experiment::machine_error;
use crate::campaigns::{ConsecutiveErrors, can_continue_with};
use crate::exit::{Failure, Result};
use crate::run::evaluation::CheckedRun;
use crate::run::session::Session;
use crate::run_store::remove_data;

use checker::Validity;
use results::sweep::{Cell, Repeat, Scenario};
use results::{Program, Recorded, Results};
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
    /// The server program when the campaign started.
    program: Option<Program>,
    finished: u32,
    overhead: Duration,
    prefill: Duration,
    errors: ConsecutiveErrors,
}

/// What a run has measured and exercised for one cell. A count is `None` if the store does not report it.
#[derive(Clone, Default)]
pub(crate) struct CellRecord {
    pub repeat: Repeat,
    pub operations: Option<u64>,
    pub checkpoints: Option<u64>,
    pub transfers: Option<u64>,
    /// Whether the run ended before the cell's turn.
    pub is_skipped: bool,
}

impl CellRecord {
    pub fn skipped() -> Self {
        let repeat = Repeat {
            valid: Validity::Unknown,
            reason: "the run ended before the turn of this cell".into(),
            ..Repeat::default()
        };
        Self {
            repeat,
            is_skipped: true,
            ..Self::default()
        }
    }

    /// `recorded` and `results` cover only the cell's part of the run.
    pub fn new(scenario: Scenario, recorded: &Recorded, results: &Results) -> Self {
        let invoked = recorded
            .history
            .events
            .iter()
            .filter(|event| event.phase == checker::Phase::Invoke);
        // The final reads belong to all cells of a run.
        let operations = invoked
            .filter(|event| event.time < recorded.marks.load_end)
            .count();
        let catch_ups = Vec::from_iter(results.faults.iter().flat_map(|fault| &fault.returns));
        Self {
            repeat: results::sweep::repeat(scenario, recorded, results),
            is_skipped: false,
            operations: Some(operations as u64),
            checkpoints: recorded
                .samples
                .iter()
                .any(|sample| sample.checkpoints_written.is_some())
                .then_some(results.checkpoints.all.written),
            transfers: (!catch_ups.is_empty()
                || recorded
                    .samples
                    .iter()
                    .any(|sample| sample.snapshots_installed.is_some()))
            .then(|| catch_ups.iter().map(|catch_up| catch_up.images).sum()),
        }
    }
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

    /// Executes a run and returns a record for each of its cells, or `None` if it was interrupted without a violation. A run
    /// that fails to start is recorded without results; several such failures in a row are an error, and so is a failure of the
    /// machine.
    pub(crate) async fn execute(
        &mut self,
        session: &Session,
        planned: &SweepRun<'_>,
        seed: u64,
    ) -> Result<Option<Vec<CellRecord>>> {
        let (spec, started_at) = (planned.spec.clone(), Instant::now());
        let checked = session
            .execute(spec, seed, self.binary.clone(), &self.runs)
            .await;
        let is_interrupted = session.interrupt().happened();
        let (records, failure_reason) = match checked {
            Ok(checked) => {
                let overhead = started_at.elapsed().saturating_sub(planned.expected);
                let (records, has_violation) =
                    self.extract_records(session, planned, &checked, overhead)?;
                if is_interrupted && !has_violation {
                    return Ok(None);
                }
                if let Some(failure) = checked.results.machine_failure {
                    return Err(machine_error(failure));
                }
                // The settings need not be the cause: a server may also fail to recover from an earlier fault.
                let failure_reason = "the restart that applies the settings did not succeed";
                (records, failure_reason.to_owned())
            }
            Err(_) if is_interrupted => return Ok(None),
            Err(failure @ Failure::Harness(_)) => {
                if failure.machine_failure().is_some() || self.errors.should_stop(false) {
                    return Err(failure);
                }
                let failure_reason = format!("the run failed: {failure}");
                session.progress().note(&failure_reason);
                (vec![None; planned.pieces.len()], failure_reason)
            }
            Err(failure) => return Err(failure),
        };
        let records = planned.pieces.iter().zip(records).map(|(segment, record)| {
            let mut record = record.unwrap_or_else(|| CellRecord {
                repeat: Repeat {
                    seed,
                    valid: Validity::Unknown,
                    reason: failure_reason.clone(),
                    ..Repeat::default()
                },
                ..CellRecord::default()
            });
            (record.repeat.cell, record.repeat.number) =
                (segment.point.cell.number, segment.task.number);
            record
        });
        Ok(Some(records.collect()))
    }

    /// Extracts the record of each cell, and whether the run has proved a violation. `overhead` is the time that the run took beyond its load.
    fn extract_records(
        &mut self,
        session: &Session,
        planned: &SweepRun<'_>,
        checked: &CheckedRun,
        overhead: Duration,
    ) -> Result<(Vec<Option<CellRecord>>, bool)> {
        self.errors = ConsecutiveErrors::default();
        // If the program was rebuilt during the campaign, the results would mix two builds.
        let (directory, now) = (checked.folder.path(), &checked.recorded.run.program);
        can_continue_with(directory, &self.program, now, "this run is discarded")
            .map_err(Failure::harness)?;
        self.finished += 1;
        self.overhead += overhead;
        let relative = directory.strip_prefix(&self.directory).unwrap_or(directory);
        let mut records = planned.records(
            checked,
            &crate::run::evaluation::supplement(&checked.folder)?,
        );
        let (mut recoveries, mut faults, mut has_violation) = (0, 0, false);
        for (segment, record) in planned.pieces.iter().zip(&mut records) {
            faults += segment.task.faults;
            if let Some(CellRecord { repeat, .. }) = record {
                repeat.again = checked.recorded.run.repeat.clone();
                repeat.run = relative.display().to_string();
                repeat.cost.longest_upload_s =
                    results::BucketUsage::read(directory).and_then(|usage| usage.longest_upload_s);
                if segment.point.cell.backup_interval_s().is_some() {
                    repeat.count_backups(&checked.results);
                }
                recoveries += repeat.recoveries.len();
                has_violation |= repeat.valid == Validity::Invalid
                    && !results::sweep::is_allowed(&segment.point.cell, repeat);
            }
        }
        let (valid, reason) = (checked.results.valid, &checked.results.reason);
        session.progress().note(&format!(
            "{valid}: {reason}; recoveries measured: {recoveries} of {faults}"
        ));
        if !has_violation {
            remove_data(directory)?;
        }
        Ok((records, has_violation))
    }
}
