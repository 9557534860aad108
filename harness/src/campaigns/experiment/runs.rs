//! Measures cells in runs whose clients are checked. As many cells as possible [share](crate::campaigns::sweep::shared) a run.

use super::{Measured, queue};
use crate::campaigns::sweep::executor::RunExecutor;
use crate::campaigns::sweep::grid::{self, GridPoint};
use crate::campaigns::sweep::queue::Task;
use crate::campaigns::sweep::schedule::{self, Schedule};
use crate::campaigns::sweep::shared::{MAX_LOAD_TIME, SweepRun};
use crate::campaigns::sweep::spec::SweepSpec;
use crate::exit::Result;
use crate::run::session::Session;
use crate::spec::Span;
use results::amounts::pluralize;
use results::experiment::{Experiment, Method, Metric, Trial};
use std::time::{Duration, Instant};

pub(crate) struct Runs<'a> {
    pub session: &'a Session,
    /// The pace of the faults.
    pub spec: &'a SweepSpec,
    /// The spec of each cell that is measured in runs.
    pub points: &'a [GridPoint],
    pub executor: &'a mut RunExecutor,
    pub write_per_s: Option<f64>,
}

impl Runs<'_> {
    /// Executes the run of the first task. Returns `None` if it was interrupted, or would not end by `until`.
    pub async fn measure(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Measured>>> {
        let mut tasks = pair_with_points(tasks, self.points);
        let Some(&(point, first)) = tasks.first() else {
            return Ok(None);
        };
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        // The load leaves time for the deployment and the check.
        let max_load = left.map_or(MAX_LOAD_TIME, |left| {
            MAX_LOAD_TIME.min(left.saturating_sub(self.executor.total(Duration::ZERO)))
        });
        let planner = Planner {
            spec: self.spec,
            write_per_s: self.write_per_s,
            max_load,
        };
        let remaining: Duration = planner
            .runs(tasks.clone())
            .iter()
            .map(|load| self.executor.total(*load))
            .sum();
        if queue::runs_alone(experiment, first.cell) {
            tasks.truncate(1);
        } else {
            tasks.retain(|(_, task)| !queue::runs_alone(experiment, task.cell));
        }
        let next = planner.next(&tasks);
        if left.is_some_and(|left| self.executor.total(next.expected) > left) {
            return Ok(None);
        }
        let uses_budget = experiment.budget_s.is_some() && !experiment.is_quick;
        let left = Span::whole_seconds(if uses_budget {
            left.unwrap_or(remaining)
        } else {
            remaining
        });
        let title = grid::title(point.cell.scenario, &point.cell.settings);
        self.session.progress().note(&format!(
            "{left} left; cell {}, run {}: {title}{}",
            first.cell,
            first.number,
            others_suffix(&next)
        ));
        self.execute(experiment, &next).await
    }

    pub async fn execute(
        &mut self,
        experiment: &Experiment,
        run: &SweepRun<'_>,
    ) -> Result<Option<Vec<Measured>>> {
        let Some(records) = self
            .executor
            .execute(self.session, run, run.pieces[0].task.seed)
            .await?
        else {
            return Ok(None);
        };
        // A cell that was skipped is still due, and gets its turn in the next run.
        let reached = run
            .pieces
            .iter()
            .zip(records)
            .filter(|(_, record)| !record.is_skipped);
        let measured = reached.map(|(segment, record)| {
            let mut trial = Trial {
                is_shared: run.pieces.len() > 1,
                ..Trial::from_run(&segment.point.cell, &record.repeat)
            };
            if let Some(check) = &mut trial.check {
                (check.operations, check.checkpoints, check.transfers) =
                    (record.operations, record.checkpoints, record.transfers);
            }
            if experiment
                .cell(trial.cell)
                .is_some_and(|cell| cell.method == Method::Check)
            {
                trial
                    .samples
                    .retain(|sample| sample.metric == Metric::WritesAtStake);
            }
            (trial, Some(record.repeat))
        });
        Ok(Some(measured.collect()))
    }
}

pub(crate) fn pair_with_points<'a>(
    tasks: &[Task],
    points: &'a [GridPoint],
) -> Vec<(&'a GridPoint, Task)> {
    let with_point = |task: &Task| {
        Some((
            points.iter().find(|point| point.cell.number == task.cell)?,
            *task,
        ))
    };
    tasks.iter().filter_map(with_point).collect()
}

/// Groups tasks into runs.
pub(crate) struct Planner<'a> {
    pub spec: &'a SweepSpec,
    pub write_per_s: Option<f64>,
    /// Maximum duration of the load of a shared run.
    pub max_load: Duration,
}

impl Planner<'_> {
    /// Returns the run for the first of these tasks.
    ///
    /// # Panics
    /// If `tasks` is empty.
    pub fn next<'a>(&self, tasks: &[(&'a GridPoint, Task)]) -> SweepRun<'a> {
        let (point, task) = tasks[0];
        let shared = SweepRun::shared(self.spec, tasks, self.write_per_s, self.max_load, task.seed);
        shared.unwrap_or_else(|| SweepRun::own(point, task, self.schedule(point, &task)))
    }

    /// Returns the load duration of each run that these tasks need.
    pub fn runs(&self, mut tasks: Vec<(&GridPoint, Task)>) -> Vec<Duration> {
        let mut runs = Vec::new();
        while !tasks.is_empty() {
            let next = self.next(&tasks);
            runs.push(next.expected);
            tasks.retain(|(_, task)| !next.pieces.iter().any(|segment| segment.task == *task));
        }
        runs
    }

    /// Returns the schedule of a task that has a run of its own.
    pub fn schedule(&self, point: &GridPoint, task: &Task) -> Schedule {
        let spread = schedule::spread_for(self.spec, &point.cell, self.write_per_s);
        schedule::schedule(
            self.spec,
            point.cell.scenario,
            task.faults,
            spread,
            task.seed,
        )
    }
}

/// Returns a suffix such as `, and 5 others` for a shared run.
pub(crate) fn others_suffix(next: &SweepRun<'_>) -> String {
    match next.pieces.len() {
        1 => String::new(),
        segments => format!(", and {}", pluralize(segments - 1, "other")),
    }
}
