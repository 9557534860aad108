//! The cells of a tuning that are measured or checked in runs of the whole cluster.

use super::Trials;
use crate::exit::Result;
use crate::experiment::checked_run::schedule::{DOWN, QUIET};
use crate::experiment::checked_run::{CellPlan, CellPlanner, Pace, Runs, SharedSetup};
use crate::experiment::queue::Task;
use crate::run::servers;
use crate::spec::{Size, Span, TestSpec};
use results::Measurement;
use results::experiment::{BASELINE, Cell, Check, Experiment, Fault, Method, Metric, Trial};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use systems::System;

const WARM_UP: Duration = Duration::from_millis(700);
/// Each client of a client program first connects and creates its tables, so few operations succeed in the first second.
const PROGRAM_WARM_UP: Duration = Duration::from_secs(3);
/// The warm-up of a slow store has time for this multiple of the operations that a verdict needs.
const MIN_OPS_MARGIN: f64 = 1.5;
/// The longest wait for the latencies to return to their level after a recovery. A busy machine would always use up a sweep's.
const MAX_GAP: Duration = Duration::from_millis(1_200);
/// The range of the pauses between faults: if the age of the log does not matter to the RTO, and if it does.
const SPREADS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));
/// During a catch-up, the checked clients and the probes may add this share to the write rate. They keep at least this speed.
const MAX_OTHER_WRITES_SHARE: f64 = 0.25;
const MIN_CHECKED_RATE: u64 = 20;
const MAX_PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// A server in a checked run may take this multiple of the longest measured restart to start.
const STARTUP_MARGIN: f64 = 2.0;
const UNDECLARED_LOSS: &str = "the store loses acknowledged writes in such a crash, and its description does not say which it may lose";

impl Trials<'_> {
    pub(super) async fn checked_run(
        &mut self,
        experiment: &Experiment,
        tasks: &[Task],
        until: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        let (mut plans, mut excused) = (Vec::new(), Vec::new());
        let pace = self.pace(experiment);
        for cell in experiment
            .cells
            .iter()
            .filter(|cell| cell.method != Method::Crash)
        {
            let Some(task) = tasks.iter().find(|task| task.cell == cell.number) else {
                continue;
            };
            if self.has_undeclared_loss(experiment, cell)? {
                let check = Some(Check {
                    reason: UNDECLARED_LOSS.into(),
                    ..Check::default()
                });
                excused.push(Trial {
                    check,
                    ..Trial::new(cell.number, task.number)
                });
            } else {
                plans.push(self.cell_plan(&pace, experiment, cell)?);
            }
        }
        if !excused.is_empty() {
            return Ok(Some(excused));
        }
        // The first round shows every variant. The others share a run, so that the state is loaded only once more.
        let tasks = Vec::from_iter(
            tasks
                .iter()
                .copied()
                .filter(|task| tasks[0].number > 1 || task.number == 1),
        );
        let mut runs = Runs {
            session: self.session,
            pace: &pace,
            plans: &plans,
            executor: &mut self.executor,
        };
        runs.next(experiment, &tasks, until).await
    }

    /// Returns whether a check would only repeat a loss that the report gives as the RPO.
    fn has_undeclared_loss(&self, experiment: &Experiment, cell: &Cell) -> Result<bool> {
        let crashes = experiment.cells.iter().filter(|other| {
            (other.variant, other.fault, other.method) == (cell.variant, cell.fault, Method::Crash)
        });
        let mut losses = crashes
            .flat_map(|crash| experiment.trials_of(crash.number))
            .filter_map(|trial| trial.value(Metric::Rpo));
        if !losses.any(|seconds| seconds > 0.0) {
            return Ok(false);
        }
        Ok(!declares_losses(
            self.checked(cell.variant)?.system.as_ref(),
        ))
    }

    fn pace(&self, experiment: &Experiment) -> Pace {
        let times_restarts = |cell: &Cell| {
            cell.method == Method::Run
                && cell.fault.restarts()
                && experiment.judged.contains(&cell.fault)
        };
        // A slow store serves few operations before its fault, and its clients need longer to come back.
        let base = &self.engine.base;
        let scale = base.fault_time_scale.unwrap_or(1);
        let has_programs = self
            .checked(BASELINE)
            .is_ok_and(|current| current.system.properties().clients_are_programs);
        let mut warm_up = if has_programs {
            PROGRAM_WARM_UP
        } else {
            WARM_UP
        };
        if scale > 1 && base.rate > 0 {
            let enough_s = MIN_OPS_MARGIN * base.min_ops as f64 / base.rate as f64;
            warm_up = warm_up.max(Duration::from_secs_f64(enough_s));
        }
        Pace {
            name: "tune".into(),
            warmup: Span(warm_up),
            gap: Span(MAX_GAP * scale),
            spread: Span(if experiment.cells.iter().any(times_restarts) {
                SPREADS.1
            } else {
                SPREADS.0
            }),
            control_time: Span(
                Duration::from_secs_f64(self.plan.design.trial_s / 2.0).max(WARM_UP),
            ),
            down: Span(DOWN),
            is_shared: true,
            write_per_s: Some(self.plan.design.run_writes_per_s),
        }
    }

    fn cell_plan(&self, pace: &Pace, experiment: &Experiment, cell: &Cell) -> Result<CellPlan> {
        let current = self.checked(BASELINE)?;
        let mut base = self.engine.base.clone();
        (base.prefill, base.bulk_writes) = (Size(cell.state_bytes), true);
        base.quiet_period.0 = base.quiet_period.0.min(QUIET);
        let needed = startup_timeout_for(&experiment.cells, &experiment.trials);
        if needed > servers::startup_timeout(current.system.as_ref()) {
            base.startup_timeout = Some(Span(needed));
        }
        if let Some(background) = &mut base.background {
            background.rate = (self.plan.design.run_writes_per_s as u64).max(1);
        }
        if base.data.is_some() {
            base.prefill = Size(0);
        }
        if !cell.fault.takes_service() && cell.fault != Fault::Control {
            limit_other_writes(&mut base);
        }
        crate::run::load::prefill::remove_unsupported(&mut base, current.system.as_ref());
        // A crash trial times the return of a follower that was killed.
        let fault = if (cell.fault, cell.method) == (Fault::Lag, Method::Check) {
            Fault::KillFollower
        } else {
            cell.fault
        };
        let planner = CellPlanner {
            pace,
            base: &base,
            system: current.system.as_ref(),
            binary: &self.engine.binary,
        };
        let mut plan = planner.plan(
            cell.number,
            fault,
            &experiment.variants[cell.variant].settings,
            &BTreeMap::new(),
        )?;
        plan.wanted = cell.wanted;
        if let Some(replication) = &mut plan.replication {
            replication.writes_per_s = self.plan.design.writes_per_s;
        }
        // A loss would be a violation here, and the crash trials have seen none, so power losses can follow each other in one run.
        let checked = self.checked(cell.variant)?;
        if fault == Fault::PowerLoss
            && cell.method == Method::Check
            && !declares_losses(checked.system.as_ref())
        {
            plan.common = SharedSetup::new(&plan.spec, Fault::KillAll, checked.system.as_ref());
        }
        if let Some(common) = &mut plan.common {
            common.joins_rounds = true;
            // Simulated disks would slow down the catch-ups of a run that has a power loss too.
            if cell.method == Method::Check || fault.may_lose() {
                common.separate();
            }
        }
        Ok(plan)
    }
}

/// Returns the startup timeout with which a checked run does not mistake a slow restart for a server that is stuck. Only restarts
/// that have completed count, so a server that hangs cannot excuse itself.
fn startup_timeout_for(cells: &[Cell], trials: &[Trial]) -> Duration {
    let is_crash = |trial: &&Trial| {
        let mut crashes = cells.iter().filter(|cell| cell.method == Method::Crash);
        crashes.any(|cell| cell.number == trial.cell)
    };
    let longest_s = trials
        .iter()
        .filter(is_crash)
        .flat_map(|trial| trial.readings(Metric::Rto))
        .filter_map(|reading| match reading {
            Measurement::Measured(seconds) => Some(seconds),
            _ => None,
        })
        .fold(0.0, f64::max);
    Duration::from_secs((STARTUP_MARGIN * longest_s).ceil() as u64)
}

/// Slows down the checked clients and the probes if they would add much to the user's write rate. A follower would otherwise lose a
/// race that it wins in production.
fn limit_other_writes(spec: &mut TestSpec) {
    let Some(background) = &spec.background else {
        return;
    };
    // About half of the operations write, and one of two probes.
    let other_writes_per_s = spec.rate as f64 / 2.0 + spec.probe_every.0.as_secs_f64().recip();
    let excess = other_writes_per_s / (MAX_OTHER_WRITES_SHARE * background.rate as f64);
    if excess <= 1.0 {
        return;
    }
    spec.rate = ((spec.rate as f64 / excess) as u64).max(MIN_CHECKED_RATE.min(spec.rate));
    let slower = spec.probe_every.0.mul_f64(excess).min(MAX_PROBE_INTERVAL);
    let slower = Span(Duration::from_millis(slower.as_millis() as u64));
    spec.probe_every = spec.probe_every.max(slower);
    spec.min_ops = spec.min_ops.min(spec.rate);
}

/// Returns whether the settings of a store say what it may lose in a crash.
fn declares_losses(system: &dyn System) -> bool {
    let has_permitted_losses = system
        .storage()
        .is_some_and(|storage| !storage.permitted_losses().is_empty());
    system.guarantees().durability.is_some() || has_permitted_losses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_completed_restart_of_a_crash_trial_lengthens_the_startup_timeout() {
        let cells = [
            Cell::new(1, 0, Fault::KillAll, Method::Crash),
            Cell::new(2, 0, Fault::KillLeader, Method::Run),
        ];
        let timeout_s = |cell, rto| {
            let mut trial = Trial::new(cell, 1);
            trial.add(Metric::Rto, rto);
            startup_timeout_for(&cells, &[trial]).as_secs()
        };
        assert_eq!(timeout_s(1, Measurement::Measured(72.3)), 145);
        assert_eq!(timeout_s(1, Measurement::AtLeast(226.0)), 0);
        assert_eq!(timeout_s(2, Measurement::Measured(72.3)), 0);
    }
}
