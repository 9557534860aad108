//! Sweeps: the same runs over a grid of settings and faults.
//!
//! A sweep only builds an experiment from the [`grid`] of its [`spec`]. The loop in `series::experiment` measures it in runs.

pub(crate) mod grid;
pub(crate) mod spec;

use crate::exit::Result;
use crate::experiment::checked_run::{RunExecutor, Runs};
use crate::experiment::{self, End};
use crate::run::session::Session;
use grid::SweepGrid;
use results::experiment::{Experiment, Store};
use std::path::{Path, PathBuf};
use std::time::Instant;

/// Runs or resumes the sweep in a directory.
pub(crate) struct SweepRunner<'a> {
    pub grid: &'a SweepGrid,
    pub directory: &'a Path,
    pub binary: Option<PathBuf>,
    /// No run is started that would not finish by this time.
    pub until: Option<Instant>,
}

impl SweepRunner<'_> {
    /// Executes the remaining runs, or else one more run of the cell `only`.
    pub async fn run(
        &self,
        session: &Session,
        experiment: &mut Experiment,
        only: Option<u32>,
    ) -> Result<End> {
        let (store, plans) = (Store::at(self.directory), &self.grid.plans);
        let mut executor = RunExecutor::new(
            self.directory,
            store.runs(),
            self.binary.clone(),
            experiment.program.clone(),
        )
        .with_estimates_for(plans.iter().map(|plan| &plan.spec));
        let mut runs = Runs {
            session,
            pace: &self.grid.pace,
            plans,
            executor: &mut executor,
        };
        let Some(cell) = only.and_then(|number| experiment.cell(number)) else {
            return experiment::run(session, Some(&store), experiment, &mut runs, self.until).await;
        };
        let (task, start) = (experiment::queue::task(experiment, cell, 1), Instant::now());
        let Some(trials) = runs.next(experiment, &[task], self.until).await? else {
            return Ok(End::Early);
        };
        experiment::record(Some(&store), experiment, trials, start)?;
        Ok(End::Complete)
    }
}
