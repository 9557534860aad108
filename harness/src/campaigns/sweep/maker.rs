//! One run of a cell after the other, and what is kept of each: for all that learn from many runs.

use super::grid::Point;
use super::queue::Task;
use super::schedule::Schedule;
use super::shared::PlannedRun;
use crate::campaigns::{Unmade, same_program};
use crate::exit::{Failure, Result};
use crate::run::judge::Judged;
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::spec::Spec;
use checker::Validity;
use results::Program;
use results::sweep::{Cell, Repeat};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// What a run takes besides its load, until it is known better: deploying, final reads, judging.
const OVERHEAD: Duration = Duration::from_secs(9);

#[derive(Default)]
pub struct Maker {
    /// The folder that the names of runs are relative to, and the one that they are made in.
    folder: PathBuf,
    runs: PathBuf,
    binary: Option<PathBuf>,
    /// What it was when all this began.
    program: Option<Program>,
    made: u32,
    besides: Duration,
    prefill: Duration,
    unmade: Unmade,
}

/// What a run of one cell is for.
pub struct Wanted<'a> {
    pub cell: &'a Cell,
    /// Counts from 1 in its cell.
    pub number: u32,
    pub faults: u32,
    pub seed: u64,
    /// How long its load takes, as a rule.
    pub expected: Duration,
}

impl Maker {
    pub fn new(
        folder: &Path,
        runs: PathBuf,
        binary: Option<PathBuf>,
        program: Option<Program>,
    ) -> Self {
        Self {
            folder: folder.to_owned(),
            runs,
            binary,
            program,
            ..Self::default()
        }
    }

    /// Reckons with the mean prefill of these specs until a run has been made.
    pub fn expecting<'a>(
        mut self,
        specs: impl ExactSizeIterator<Item = &'a crate::spec::Spec>,
    ) -> Self {
        let count = specs.len().max(1) as u32;
        self.prefill = specs
            .map(crate::run::prefill::expected_time)
            .sum::<Duration>()
            / count;
        self
    }

    /// How long a run with so much load takes in all.
    pub fn total(&self, load: Duration) -> Duration {
        load + self
            .besides
            .checked_div(self.made)
            .unwrap_or(OVERHEAD + self.prefill)
    }

    /// Makes a run and keeps what it tells of each cell, in their order; `None` if it was interrupted. A run that could not be
    /// made is kept as one that brought nothing; several in a row are an error.
    pub async fn make_shared(
        &mut self,
        session: &Session,
        planned: &PlannedRun<'_>,
        seed: u64,
    ) -> Result<Option<Vec<Repeat>>> {
        let (spec, began) = (planned.spec.clone(), Instant::now());
        let judged = session
            .run(spec, seed, self.binary.clone(), &self.runs)
            .await;
        if session.interrupt().happened() {
            return Ok(None);
        }
        let (made, why_not) = match judged {
            Ok(judged) => {
                let besides = began.elapsed().saturating_sub(planned.expected);
                let why_not = "the servers could not be started with these settings";
                (
                    self.keep(session, planned, &judged, besides)?,
                    why_not.to_owned(),
                )
            }
            Err(Failure::Harness(error)) if !self.unmade.is_too_much(false) => {
                let why_not = format!("no run could be made: {error:#}");
                session.progress().note(&why_not);
                (vec![None; planned.pieces.len()], why_not)
            }
            Err(failure) => return Err(failure),
        };
        let nothing = || Repeat {
            seed,
            valid: Validity::Unknown,
            reason: why_not.clone(),
            ..Repeat::default()
        };
        let repeats = planned.pieces.iter().zip(made).map(|(piece, made)| Repeat {
            cell: piece.point.cell.number,
            number: piece.task.number,
            ..made.unwrap_or_else(nothing)
        });
        Ok(Some(repeats.collect()))
    }

    /// What a run told of each cell. `besides`: what it took beyond its load.
    fn keep(
        &mut self,
        session: &Session,
        planned: &PlannedRun<'_>,
        judged: &Judged,
        besides: Duration,
    ) -> Result<Vec<Option<Repeat>>> {
        self.unmade = Unmade::default();
        // Built anew in the middle, it would be compared with itself.
        let (folder, now) = (judged.folder.path(), &judged.recorded.run.program);
        same_program(folder, &self.program, now, "this run is left out")
            .map_err(Failure::harness)?;
        self.made += 1;
        self.besides += besides;
        let relative = folder.strip_prefix(&self.folder).unwrap_or(folder);
        let mut repeats = planned.repeats(judged);
        let (mut recoveries, mut faults, mut is_allowed) = (0, 0, false);
        for (piece, repeat) in planned.pieces.iter().zip(&mut repeats) {
            faults += piece.task.faults;
            if let Some(repeat) = repeat {
                repeat.again = judged.recorded.run.repeat.clone();
                repeat.run = relative.display().to_string();
                if piece.point.cell.backup_interval_s().is_some() {
                    repeat.count_backups(&judged.results);
                }
                recoveries += repeat.recoveries.len();
                is_allowed |= results::sweep::is_allowed(&piece.point.cell, repeat);
            }
        }
        let (valid, reason) = (judged.results.valid, &judged.results.reason);
        session.progress().note(&format!(
            "{valid}: {reason}; {recoveries} of {faults} faults recovered from"
        ));
        if valid != Validity::Invalid || is_allowed {
            remove_data(folder)?;
        }
        Ok(repeats)
    }

    /// The same of a run that is one cell's alone, with the faults of its spec.
    pub async fn make(
        &mut self,
        session: &Session,
        spec: Spec,
        wanted: Wanted<'_>,
    ) -> Result<Option<Repeat>> {
        let (cell, faults, seed) = (wanted.cell, wanted.faults, wanted.seed);
        let planned = Schedule {
            faults: spec.schedule.clone(),
            expected: wanted.expected,
            time: spec.time,
        };
        let task = Task {
            cell: cell.number,
            number: wanted.number,
            faults,
            seed,
        };
        let point = Point {
            cell: cell.clone(),
            spec,
            recoveries: faults,
            per_run: faults,
            common: None,
        };
        let made = self
            .make_shared(session, &PlannedRun::own(&point, task, planned), seed)
            .await?;
        Ok(made.and_then(|mut made| made.pop()))
    }
}
