//! Sweeps: the same runs over a grid of settings and faults.
//!
//! A sweep builds an experiment from its [`grid`], and the loop in `campaigns::experiment` runs it. Cells share a deployment where
//! they can ([`shared`]).

pub mod executor;
pub mod grid;
pub mod queue;
pub mod schedule;
pub mod shared;
pub mod shared_setup;
pub mod spec;

use super::experiment::runs::{Planner, Runs, others_suffix, pair_with_points};
use super::experiment::{self, Measure, Measured};
use crate::exit::Result;
use crate::run::session::Session;
use checker::Validity;
use executor::RunExecutor;
use grid::{GridPoint, SweepGrid};
use queue::Task;
use results::Program;
use results::experiment::{Experiment, PREPARATION, Trial};
use results::sweep::{CalibrationRun, Repeat, Scenario, Store, Sweep};
use shared::MAX_LOAD_TIME;
use spec::SweepSpec;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Runs or resumes the sweep in a directory.
pub(crate) struct SweepRunner<'a> {
    pub spec: &'a SweepSpec,
    pub grid: &'a SweepGrid,
    pub store: &'a Store,
    pub seed: u64,
    pub binary: Option<PathBuf>,
    /// The server program when the sweep started.
    pub program: Option<Program>,
    /// No run is started that would not finish by this time.
    pub until: Option<Instant>,
}

/// Why a sweep stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepEnd {
    /// Every cell has its recoveries, or has used up its runs.
    Complete,
    /// It was interrupted or ran out of time.
    Early,
}

/// Measures the cells of a sweep, and appends each run to `repeats.jsonl`.
struct SweepRuns<'a> {
    runs: Runs<'a>,
    store: &'a Store,
}

impl Measure for SweepRuns<'_> {
    async fn measure(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Measured>>> {
        self.runs.measure(experiment, tasks, until).await
    }

    fn record(&mut self, _: &Experiment, _: &Trial, run: Option<Repeat>) -> Result<()> {
        Ok(run.map_or(Ok(()), |run| self.store.append(&run))?)
    }
}

impl SweepRunner<'_> {
    /// Executes the remaining runs.
    pub async fn run(&self, session: &Session) -> Result<SweepEnd> {
        let (mut experiment, mut executor) = (self.experiment()?, self.executor());
        if self
            .calibrate(session, &mut executor, &mut experiment)
            .await?
            == SweepEnd::Early
        {
            return Ok(SweepEnd::Early);
        }
        if !experiment::queue::due(&experiment).is_empty() {
            experiment::supersede_earlier_samples(self.store.path(), &mut experiment)?;
        }
        let mut measure = self.measure(session, &mut executor)?;
        experiment::run(
            session,
            Some(&results::experiment::Store::at(self.store.path())),
            &mut experiment,
            &mut measure,
            self.until,
        )
        .await
    }

    /// Executes one more run of a cell.
    pub async fn again(&self, session: &Session, point: &GridPoint) -> Result<SweepEnd> {
        let (mut experiment, mut executor, start) =
            (self.experiment()?, self.executor(), Instant::now());
        let mut measure = self.measure(session, &mut executor)?;
        experiment::supersede_earlier_samples(self.store.path(), &mut experiment)?;
        let tasks = Vec::from_iter(
            experiment
                .cell(point.cell.number)
                .map(|cell| experiment::queue::task(&experiment, cell, 1)),
        );
        let Some(measured) = measure.measure(&experiment, &tasks, self.until).await? else {
            return Ok(SweepEnd::Early);
        };
        experiment::record(
            Some(&results::experiment::Store::at(self.store.path())),
            &mut experiment,
            &mut measure,
            measured,
            start,
        )?;
        Ok(SweepEnd::Complete)
    }

    /// Reads the experiment, and stores it if the directory has none yet, or was merged without some of the cells.
    fn experiment(&self) -> Result<Experiment> {
        let (directory, sweep) = (self.store.path(), Store::read(self.store.path())?);
        let stored = Experiment::read_sweep(directory, &sweep)?;
        let has_all_cells = stored.cells.len() >= self.grid.points.len();
        if results::experiment::Store::exists_at(directory) && has_all_cells {
            return Ok(stored);
        }
        let mut experiment = Experiment {
            earlier_trials: stored.trials.len(),
            trials: stored.trials,
            ..planned(&sweep, &self.grid.points)
        };
        let mut settings = self.grid.base.settings();
        // The default interval between backups is that of our tests, which is nobody's current one.
        if !self
            .grid
            .base
            .spec
            .settings
            .contains_key(systems::backups::INTERVAL_SETTING)
        {
            settings.remove(systems::backups::INTERVAL_SETTING);
        }
        for variant in &mut experiment.variants {
            variant.is_current = variant
                .settings
                .iter()
                .all(|(key, value)| settings.get(key) == Some(value));
        }
        experiment::describe(&mut experiment, &self.grid.base);
        experiment.write(directory)?;
        Ok(experiment)
    }

    fn measure<'a>(
        &'a self,
        session: &'a Session,
        executor: &'a mut RunExecutor,
    ) -> Result<SweepRuns<'a>> {
        // The rate is fixed before the first cell runs, so a resumed sweep gets the same value.
        let measured = Store::read(self.store.path())?
            .calibration
            .write_per_s
            .map(|measured| measured.mean);
        // Sweeps that an earlier version started keep their original pauses.
        let write_per_s = if self.spec.is_shared() {
            measured.or(target_rate(self.grid))
        } else {
            measured
        };
        let runs = Runs {
            session,
            spec: self.spec,
            points: &self.grid.points,
            executor,
            write_per_s,
        };
        Ok(SweepRuns {
            runs,
            store: self.store,
        })
    }

    /// Executes the remaining runs of the field `calibrate`. They are no cells, and serve only the predictions in `findings`.
    async fn calibrate(
        &self,
        session: &Session,
        executor: &mut RunExecutor,
        experiment: &mut Experiment,
    ) -> Result<SweepEnd> {
        loop {
            let done = self.store.calibrated()?;
            let is_done = |task: &Task| {
                done.iter()
                    .any(|run| run.case == task.cell && run.repeat.number == task.number)
            };
            let mut tasks = calibrations(self.spec, self.grid, self.seed);
            tasks.retain(|(_, task)| !is_done(task));
            let Some((case, first)) = tasks.first() else {
                return Ok(SweepEnd::Complete);
            };
            let next = Planner {
                spec: self.spec,
                write_per_s: None,
                max_load: MAX_LOAD_TIME,
            }
            .next(&tasks);
            let end = Instant::now() + executor.total(next.expected);
            if session.interrupt().happened() || self.until.is_some_and(|until| end > until) {
                return Ok(SweepEnd::Early);
            }
            let (cases, scenario) = (self.grid.cases.len(), case.cell.scenario);
            session.progress().note(&format!(
                "calibration {} of {cases}, run {}: {scenario}{}",
                first.cell,
                first.number,
                others_suffix(&next)
            ));
            let Some(records) = executor.execute(session, &next, first.seed).await? else {
                return Ok(SweepEnd::Early);
            };
            for (segment, record) in next.pieces.iter().zip(records) {
                let (scenario, repeat) = (segment.point.cell.scenario, record.repeat);
                // It belongs to no cell, but its violation counts like any other.
                let check = Trial::from_run(&segment.point.cell, &repeat).check;
                if check
                    .as_ref()
                    .is_some_and(|check| check.verdict == Validity::Invalid)
                {
                    let trial = Trial {
                        check,
                        ..Trial::new(PREPARATION, 0)
                    };
                    results::experiment::Store::at(self.store.path()).append(&trial)?;
                    experiment.trials.push(trial);
                }
                self.store.append_calibration(&CalibrationRun {
                    scenario,
                    case: repeat.cell,
                    repeat,
                })?;
            }
        }
    }

    fn executor(&self) -> RunExecutor {
        let (runs, binary) = (self.store.runs(), self.binary.clone());
        RunExecutor::new(self.store.path(), runs, binary, self.program.clone())
            .with_estimates_for(self.grid.points.iter().map(|point| &point.spec))
    }
}

/// Returns the experiment of a sweep, with the numbers of samples that its grid asks for.
pub(crate) fn planned(sweep: &Sweep, points: &[GridPoint]) -> Experiment {
    let cells = points.iter().map(|point| point.cell.clone()).collect();
    let mut experiment = Experiment::from_sweep(&Sweep {
        cells,
        ..sweep.clone()
    });
    for (cell, point) in experiment.cells.iter_mut().zip(points) {
        cell.wanted = point.recoveries;
        cell.per_trial = if cell.fault == Scenario::Control {
            1
        } else {
            point.per_run.max(1)
        };
    }
    experiment
}

fn calibrations<'a>(
    spec: &SweepSpec,
    grid: &'a SweepGrid,
    seed: u64,
) -> Vec<(&'a GridPoint, Task)> {
    let runs = grid.cases.iter().flat_map(|case| {
        (1..=spec.calibrations).map(move |number| (case, calibration(case, number, seed)))
    });
    runs.collect()
}

fn calibration(case: &GridPoint, number: u32, seed: u64) -> Task {
    let name = format!("calibration {}, run {number}", case.cell.number);
    Task {
        cell: case.cell.number,
        number,
        faults: case.per_run,
        seed: workloads::seed::derive(seed, &name) % 1_000_000_000,
    }
}

/// Returns the write rate of the spec, which is used until runs have measured the real one.
fn target_rate(grid: &SweepGrid) -> Option<f64> {
    let background = grid.points.first()?.spec.background.as_ref()?;
    Some(background.rate as f64)
}

/// Estimates the number of runs for the cells, and the duration of the whole sweep.
pub(crate) fn estimate_runs(spec: &SweepSpec, grid: &SweepGrid, seed: u64) -> (usize, Duration) {
    let executor =
        RunExecutor::default().with_estimates_for(grid.points.iter().map(|point| &point.spec));
    let planner = Planner {
        spec,
        write_per_s: target_rate(grid),
        max_load: MAX_LOAD_TIME,
    };
    let calibration_runs = planner.runs(calibrations(spec, grid, seed));
    let tasks = experiment::queue::due(&planned(
        &Sweep {
            seed,
            ..Sweep::default()
        },
        &grid.points,
    ));
    let runs = planner.runs(pair_with_points(&tasks, &grid.points));
    let all = calibration_runs.iter().chain(&runs);
    let time: Duration = all.map(|load| executor.total(*load)).sum();
    (runs.len(), Duration::from_secs(time.as_secs()))
}
