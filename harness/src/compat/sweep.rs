//! The released structs of a sweep.

use super::convert_all;
use super::queue;
use super::runs::ValidatedSpec;
use super::spec::Spec;
use crate::campaigns::sweep::executor::{RunExecutor, RunRequest};
use crate::campaigns::sweep::grid::{self as current_grid, GridPoint, SweepGrid};
use crate::campaigns::sweep::queue::Task;
use crate::campaigns::sweep::schedule::Schedule;
use crate::campaigns::sweep::shared::{CellSegment, SegmentBounds, SweepRun};
use crate::campaigns::sweep::shared_setup::SharedSetup;
use crate::campaigns::sweep::spec::SweepSpec;
use crate::campaigns::sweep::{SweepEnd, SweepRunner, estimate_runs};
use crate::campaigns::vary::apply_values;
use crate::exit::Result;
use crate::run::evaluation::CheckedRun;
use crate::run::session::Session;
use results::sweep::{Cell, Repeat, Scenario, Store};
use results::{Program, Results, RunInterval};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use systems::System;

/// The cells of a sweep, and the spec that their runs derive from.
pub struct Grid {
    pub points: Vec<Point>,
    pub left_out: Vec<String>,
    pub varied: Vec<String>,
    pub cases: Vec<Point>,
    pub base: ValidatedSpec,
}

/// A cell and the parameters of its runs.
#[derive(Clone)]
pub struct Point {
    pub cell: Cell,
    pub spec: Spec,
    pub recoveries: u32,
    pub per_run: u32,
    pub common: Option<SharedSetup>,
}

convert_fields!(Point, GridPoint: cell spec recoveries per_run common);

impl Grid {
    fn current(&self) -> SweepGrid {
        SweepGrid {
            points: convert_all(&self.points),
            left_out: self.left_out.clone(),
            varied: self.varied.clone(),
            cases: convert_all(&self.cases),
            base: self.base.current(),
        }
    }

    pub fn point(&self, number: u32) -> Result<&Point> {
        Ok(&self.points[self.current().position(number)?])
    }
}

impl Point {
    fn current(&self) -> GridPoint {
        self.clone().into()
    }

    pub fn runs(&self) -> u32 {
        self.current().runs()
    }
}

pub fn grid(sweep: &SweepSpec, binary: &Option<PathBuf>) -> Result<Grid> {
    let grid = current_grid::build(sweep, binary)?;
    Ok(Grid {
        points: grid.points.into_iter().map(Point::from).collect(),
        left_out: grid.left_out,
        varied: grid.varied,
        cases: grid.cases.into_iter().map(Point::from).collect(),
        base: grid.base.into(),
    })
}

pub fn estimate(spec: &SweepSpec, grid: &Grid, seed: u64) -> (usize, Duration) {
    estimate_runs(spec, &grid.current(), seed)
}

pub fn planned(points: &[Point], done: &[Repeat], seed: u64) -> Vec<Task> {
    queue::planned_tasks(&convert_all(points), done, seed)
}

pub fn by_need(tasks: Vec<Task>, points: &[Point], done: &[Repeat], precision: f64) -> Vec<Task> {
    queue::sort_by_need(tasks, &convert_all(points), done, precision)
}

pub fn extra_runs(points: &[Point], done: &[Repeat], seed: u64) -> Vec<Task> {
    queue::extra_tasks(&convert_all(points), done, seed)
}

pub fn next(point: &Point, done: &[Repeat], seed: u64) -> Task {
    queue::next_task(&point.current(), done, seed)
}

pub fn apply(
    spec: &mut Spec,
    system: &dyn System,
    values: &BTreeMap<String, String>,
) -> Result<()> {
    spec.update(|spec| apply_values(spec, system, values))
}

/// Runs or resumes the sweep in a directory.
pub struct SweepEngine<'a> {
    pub spec: &'a SweepSpec,
    pub grid: &'a Grid,
    pub store: &'a Store,
    pub seed: u64,
    pub binary: Option<PathBuf>,
    pub program: Option<Program>,
    pub until: Option<Instant>,
}

impl SweepEngine<'_> {
    fn current<'a>(&'a self, grid: &'a SweepGrid) -> SweepRunner<'a> {
        SweepRunner {
            spec: self.spec,
            grid,
            store: self.store,
            seed: self.seed,
            binary: self.binary.clone(),
            program: self.program.clone(),
            until: self.until,
        }
    }

    pub async fn run(&self, session: &Session) -> Result<SweepEnd> {
        self.current(&self.grid.current()).run(session).await
    }

    pub async fn again(&self, session: &Session, point: &Point) -> Result<SweepEnd> {
        self.current(&self.grid.current())
            .again(session, &point.current())
            .await
    }
}

/// A planned run, with a segment for each cell that it serves.
pub struct PlannedRun<'a> {
    pub pieces: Vec<RunSegment<'a>>,
    pub spec: Spec,
    pub expected: Duration,
    is_own: bool,
}

/// The part of a run that belongs to one cell.
pub struct RunSegment<'a> {
    pub point: &'a Point,
    pub task: Task,
    bounds: SegmentBounds,
}

impl<'a> PlannedRun<'a> {
    /// `tasks` has the released point of each segment's task.
    fn from_current(run: SweepRun<'_>, tasks: &[(&'a Point, Task)]) -> Self {
        let segment = |segment: &CellSegment| {
            let (point, task) = *tasks.iter().find(|(_, task)| *task == segment.task)?;
            Some(RunSegment {
                point,
                task,
                bounds: segment.bounds,
            })
        };
        Self {
            pieces: run.pieces.iter().filter_map(segment).collect(),
            spec: run.spec.into(),
            expected: run.expected,
            is_own: run.is_own,
        }
    }

    fn points(&self) -> Vec<GridPoint> {
        self.pieces
            .iter()
            .map(|segment| segment.point.current())
            .collect()
    }

    fn current<'p>(&self, points: &'p [GridPoint]) -> SweepRun<'p> {
        let segments = self.pieces.iter().zip(points);
        SweepRun {
            pieces: segments
                .map(|(segment, point)| segment.current(point))
                .collect(),
            spec: self.spec.current(),
            expected: self.expected,
            is_own: self.is_own,
        }
    }

    pub fn own(point: &'a Point, task: Task, planned: Schedule) -> Self {
        Self::from_current(
            SweepRun::own(&point.current(), task, planned),
            &[(point, task)],
        )
    }

    pub fn shared(
        sweep: &SweepSpec,
        tasks: &[(&'a Point, Task)],
        write_per_s: Option<f64>,
        max: Duration,
        seed: u64,
    ) -> Option<Self> {
        let owned = Vec::from_iter(tasks.iter().map(|(point, task)| (point.current(), *task)));
        let borrowed = Vec::from_iter(owned.iter().map(|(point, task)| (point, *task)));
        let run = SweepRun::shared(sweep, &borrowed, write_per_s, max, seed)?;
        Some(Self::from_current(run, tasks))
    }

    pub fn repeats(&self, checked: &CheckedRun) -> Vec<Option<Repeat>> {
        // The released signature has no error, and the directory of a caller's run may hold nothing.
        let supplement = crate::run::evaluation::supplement(&checked.folder).unwrap_or_default();
        let records = self.current(&self.points()).records(checked, &supplement);
        records
            .into_iter()
            .map(|record| Some(record?.repeat))
            .collect()
    }
}

impl RunSegment<'_> {
    fn current<'p>(&self, point: &'p GridPoint) -> CellSegment<'p> {
        CellSegment {
            point,
            task: self.task,
            bounds: self.bounds,
        }
    }

    pub fn interval(&self, results: &Results) -> Option<RunInterval> {
        self.current(&self.point.current()).interval(results)
    }

    pub fn at_stake(&self, interval: &RunInterval, results: &Results) -> Option<RunInterval> {
        self.current(&self.point.current())
            .at_stake(interval, results)
    }
}

impl RunExecutor {
    pub fn expecting<'a>(self, specs: impl ExactSizeIterator<Item = &'a Spec>) -> Self {
        self.with_estimates_for(Vec::from_iter(specs.map(Spec::current)).iter())
    }

    pub async fn make_shared(
        &mut self,
        session: &Session,
        planned: &PlannedRun<'_>,
        seed: u64,
    ) -> Result<Option<Vec<Repeat>>> {
        let records = self
            .execute(session, &planned.current(&planned.points()), seed)
            .await?;
        Ok(records.map(|records| records.into_iter().map(|record| record.repeat).collect()))
    }

    pub async fn make(
        &mut self,
        session: &Session,
        spec: Spec,
        wanted: RunRequest<'_>,
    ) -> Result<Option<Repeat>> {
        let spec = crate::spec::TestSpec::from(spec);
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
        Ok(records.and_then(|mut records| Some(records.pop()?.repeat)))
    }
}

impl SharedSetup {
    pub fn from_spec(spec: &Spec, scenario: Scenario, system: &dyn System) -> Option<Self> {
        Self::new(&spec.current(), scenario, system)
    }
}

impl SweepSpec {
    pub fn base(&self) -> Result<Spec> {
        self.base_spec().map(Spec::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use testbed::disk::Filesystem;

    #[test]
    fn a_released_sweep_plans_a_shared_run_of_its_own_points_and_keeps_the_filesystem() {
        let text = "{shared: true, base: {filesystem: posix}, vary: {checkpoint.every: [100, 200]}, scenarios: [kill-all]}";
        let sweep = SweepSpec::parse(text, "my.yaml").unwrap();
        let grid = grid(&sweep, &Some("/bin/true".into())).unwrap();
        assert_eq!(grid.point(3).unwrap().cell.number, 3);
        assert!(grid.point(5).is_err());

        let tasks = planned(&grid.points, &[], 1).into_iter();
        let tasks = Vec::from_iter(tasks.map(|task| (grid.point(task.cell).unwrap(), task)));
        let run = PlannedRun::shared(&sweep, &tasks, None, Duration::from_secs(600), 1).unwrap();
        assert_eq!(run.pieces.len(), 4);
        assert!(
            run.pieces
                .iter()
                .all(|segment| segment.point.cell.number == segment.task.cell)
        );
        assert_eq!(run.spec.filesystem(), Some(Filesystem::Posix));
    }
}
