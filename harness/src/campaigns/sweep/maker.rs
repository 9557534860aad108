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

/// How a run came out.
enum Made {
    Interrupted,
    /// It could not be made: why.
    Nothing(String),
    Run(Box<Judged>),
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
            made: 0,
            besides: Duration::ZERO,
            prefill: Duration::ZERO,
            unmade: Unmade::default(),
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
        let nothing = |reason: &str| Repeat {
            seed,
            valid: Validity::Unknown,
            reason: reason.to_owned(),
            ..Repeat::default()
        };
        let (spec, load) = (planned.spec.clone(), planned.expected);
        let judged = match self.run(session, spec, seed, load).await? {
            Made::Interrupted => return Ok(None),
            Made::Nothing(reason) => {
                let repeats = planned.pieces.iter().map(|piece| Repeat {
                    cell: piece.point.cell.number,
                    number: piece.task.number,
                    ..nothing(&reason)
                });
                return Ok(Some(repeats.collect()));
            }
            Made::Run(judged) => judged,
        };
        let (mut repeats, mut recoveries, mut faults) = (Vec::new(), 0, 0);
        let mut is_allowed = false;
        for (piece, repeat) in planned.pieces.iter().zip(planned.repeats(&judged)) {
            let cell = &piece.point.cell;
            let repeat = match repeat {
                Some(repeat) => Repeat {
                    again: judged.recorded.run.repeat.clone(),
                    run: self.relative(judged.folder.path()),
                    ..repeat
                },
                None => nothing("the servers could not be started with these settings"),
            };
            recoveries += repeat.recoveries.len();
            faults += piece.task.faults;
            is_allowed |= results::sweep::is_allowed(cell, &repeat);
            repeats.push(Repeat {
                cell: cell.number,
                number: piece.task.number,
                ..repeat
            });
        }
        let (valid, reason) = (judged.results.valid, &judged.results.reason);
        session.progress().note(&format!(
            "{valid}: {reason}; {recoveries} of {faults} faults recovered from"
        ));
        if valid != Validity::Invalid || is_allowed {
            remove_data(judged.folder.path())?;
        }
        Ok(Some(repeats))
    }

    /// The same of a run that is one cell's alone, with the faults of its spec.
    pub async fn make(
        &mut self,
        session: &Session,
        spec: Spec,
        wanted: Wanted<'_>,
    ) -> Result<Option<Repeat>> {
        let Wanted {
            cell,
            number,
            faults,
            seed,
            expected,
        } = wanted;
        let planned = Schedule {
            faults: spec.schedule.clone(),
            expected,
            time: spec.time,
        };
        let task = Task {
            cell: cell.number,
            number,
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

    /// `load`: how long it is expected to take.
    async fn run(
        &mut self,
        session: &Session,
        spec: Spec,
        seed: u64,
        load: Duration,
    ) -> Result<Made> {
        let began = Instant::now();
        let judged = session
            .run(spec, seed, self.binary.clone(), &self.runs)
            .await;
        if session.interrupt().happened() {
            return Ok(Made::Interrupted);
        }
        let judged = match judged {
            Ok(judged) => judged,
            Err(Failure::Harness(error)) if !self.unmade.is_too_much(false) => {
                let reason = format!("no run could be made: {error:#}");
                session.progress().note(&reason);
                return Ok(Made::Nothing(reason));
            }
            Err(failure) => return Err(failure),
        };
        self.unmade = Unmade::default();
        // Built anew in the middle, it would be compared with itself.
        let (folder, now) = (judged.folder.path(), &judged.recorded.run.program);
        same_program(folder, &self.program, now, "this run is left out")
            .map_err(Failure::harness)?;
        self.made += 1;
        self.besides += began.elapsed().saturating_sub(load);
        Ok(Made::Run(Box::new(judged)))
    }

    fn relative(&self, run: &Path) -> String {
        let relative = run.strip_prefix(&self.folder).unwrap_or(run);
        relative.display().to_string()
    }
}
