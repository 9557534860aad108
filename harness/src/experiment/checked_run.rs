//! Measures cells in runs whose clients are checked.
//!
//! A [`CellPlan`] has the spec of a cell's runs. The [`Backlog`] groups the tasks that are due into runs, so that as many cells as
//! possible [share](shared) a deployment. [`schedule`] times the faults, and the [`RunExecutor`] turns a run into trials.

mod backlog;
mod cell_plan;
mod executor;
pub(crate) mod schedule;
mod shared;
mod shared_setup;

pub(crate) use cell_plan::{CellPlan, CellPlanner, set_cells, title};
pub(crate) use executor::RunExecutor;
pub(crate) use schedule::Pace;
pub(crate) use shared_setup::SharedSetup;

use super::queue::{self, Task};
use crate::exit::Result;
use crate::run::session::Session;
use crate::spec::Span;
use backlog::Backlog;
use results::amounts::pluralize;
use results::experiment::{Experiment, Method, Metric, Trial};
use shared::MAX_LOAD_TIME;
use std::collections::HashMap;
use std::time::{Duration, Instant};

pub(crate) struct Runs<'a> {
    pub session: &'a Session,
    pub pace: &'a Pace,
    /// The cells that are measured in runs.
    pub plans: &'a [CellPlan],
    pub executor: &'a mut RunExecutor,
}

impl Runs<'_> {
    /// Executes the run of the first task. Returns `None` if it was interrupted, or would not end by `until`.
    pub async fn next(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        let mut tasks = with_plans(tasks, self.plans);
        let Some(&(plan, first)) = tasks.first() else {
            return Ok(None);
        };
        let left = until.map(|until| until.saturating_duration_since(Instant::now()));
        // The load leaves time for the deployment and the check.
        let max_load = left.map_or(MAX_LOAD_TIME, |left| {
            MAX_LOAD_TIME.min(left.saturating_sub(self.executor.total(Duration::ZERO)))
        });
        let loads = Backlog::loads(self.pace, &tasks, max_load);
        let remaining: Duration = loads
            .into_iter()
            .map(|load| self.executor.total(load))
            .sum();
        if queue::runs_alone(experiment, first.cell) {
            tasks.truncate(1);
        } else {
            tasks.retain(|(_, task)| !queue::runs_alone(experiment, task.cell));
        }
        let Some(next) = Backlog::new(self.pace, &tasks, max_load).next() else {
            return Ok(None);
        };
        if left.is_some_and(|left| self.executor.total(next.expected) > left) {
            return Ok(None);
        }
        let uses_budget = experiment.budget_s.is_some() && !experiment.is_quick;
        let left = Span::whole_seconds(if uses_budget {
            left.unwrap_or(remaining)
        } else {
            remaining
        });
        let others = match next.segments.len() - 1 {
            0 => String::new(),
            count => format!(", and {}", pluralize(count, "other")),
        };
        self.session.progress().note(&format!(
            "{left} left; cell {}, run {}: {}{others}",
            first.cell,
            first.number,
            title(plan.cell.fault, &plan.cell.settings)
        ));
        let mut trials = self.executor.execute(self.session, &next).await?;
        for trial in trials.iter_mut().flatten() {
            if experiment
                .cell(trial.cell)
                .is_some_and(|cell| cell.method == Method::Check)
            {
                // Such a restart has a smaller state, so it is no sample of the crash trials' figure. A loop counts anyway.
                let has_loop = trial.value(Metric::Loops).is_some();
                trial.samples.retain_mut(|sample| {
                    if sample.metric == Metric::Rto {
                        sample.metric = Metric::CheckedRto;
                    }
                    has_loop || matches!(sample.metric, Metric::CheckedRto | Metric::WritesAtStake)
                });
            }
        }
        Ok(trials)
    }
}

impl super::Measure for Runs<'_> {
    async fn measure(
        &mut self,
        experiment: &mut Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        self.next(experiment, tasks, until).await
    }
}

/// Estimates the number of runs that are due, and their total duration.
pub(crate) fn estimate(
    experiment: &Experiment,
    pace: &Pace,
    plans: &[CellPlan],
) -> (usize, Duration) {
    let executor = RunExecutor::default().with_estimates_for(plans.iter().map(|plan| &plan.spec));
    let tasks = with_plans(&queue::due(experiment), plans);
    let loads = Backlog::loads(pace, &tasks, MAX_LOAD_TIME);
    let time: Duration = loads.iter().map(|load| executor.total(*load)).sum();
    (loads.len(), Duration::from_secs(time.as_secs()))
}

/// Returns the tasks whose cells have a plan, each with that plan.
fn with_plans<'a>(tasks: &[Task], plans: &'a [CellPlan]) -> Vec<(&'a CellPlan, Task)> {
    let by_cell: HashMap<u32, &CellPlan> =
        plans.iter().map(|plan| (plan.cell.number, plan)).collect();
    let with_plan = |task: &Task| Some((*by_cell.get(&task.cell)?, *task));
    tasks.iter().filter_map(with_plan).collect()
}
