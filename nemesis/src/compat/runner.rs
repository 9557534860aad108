//! The released entry points of the runner, which take a [`Plan`] and return a [`Summary`].

use super::fault::convert;
use super::plan::Plan;
use crate::explore::{Episode, Explorer};
use crate::runner::{ExecutionSummary, execute, execute_round};
use crate::{Context, FaultJournal, Observer, PlannedFault, Supervisor, UnexpectedExit};
use serde::Serialize;
use tokio::sync::watch;

/// The released predecessor of [`ExecutionSummary`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    pub planned: usize,
    pub effective: usize,
    pub healed: usize,
    pub failed: Vec<(u32, String)>,
    pub unexpected_exits: Vec<UnexpectedExit>,
    pub unhealed: Vec<String>,
    pub left_out: usize,
    pub stopped: bool,
    pub aborted: Option<String>,
    pub replay: Vec<PlannedFault>,
}

impl From<ExecutionSummary> for Summary {
    fn from(summary: ExecutionSummary) -> Self {
        Self {
            planned: summary.planned,
            effective: summary.effective,
            healed: summary.healed,
            failed: summary.failed,
            unexpected_exits: summary.unexpected_exits,
            unhealed: summary.unhealed,
            left_out: summary.left_out,
            stopped: summary.stopped,
            aborted: summary.aborted,
            replay: convert(&summary.replay),
        }
    }
}

impl Episode {
    /// Returns the episode with its released field `faults` filled in.
    #[allow(deprecated)]
    pub(crate) fn with_released_fields(mut self) -> Self {
        self.faults = convert(&self.schedule);
        self
    }
}

pub async fn run(
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
) -> Summary {
    run_supervised(plan, ctx, journal, stop, observer, &Supervisor::default()).await
}

pub async fn run_supervised(
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> Summary {
    execute(&plan.current(), ctx, journal, stop, observer, supervisor)
        .await
        .into()
}

pub async fn explore(
    explorer: &Explorer,
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> Summary {
    execute_round(
        explorer,
        &plan.current(),
        ctx,
        journal,
        stop,
        observer,
        supervisor,
    )
    .await
    .into()
}
