//! Runs the nemesis, and forwards its steps to the history, the progress line and the recovery monitor.

use super::prepare::PreparedRun;
use crate::exit::Result;
use crate::run::checks::recovery::Control;
use crate::run::load::interpreter::{Clock, NemesisNote};
use crate::run::load::recovering::Recovering;
use crate::run::observe::recent::{Recent, ServiceLevel};
use crate::spec::stored::SavedSpec;
use anyhow::Context as _;
use checker::history::faults::{FaultRecord, Step};
use nemesis::{Breach, Convergence};
use parking_lot::Mutex;
use results::RunDir;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The active faults, for the progress line and the spec's `load` rules.
#[derive(Clone, Default)]
pub struct ActiveFaults(Arc<Mutex<(u32, BTreeMap<u32, FaultRecord>)>>);

impl ActiveFaults {
    fn note(&self, record: &FaultRecord) {
        let mut active = self.0.lock();
        active.0 = active.0.max(record.fault);
        match record.step {
            Step::Effective => {
                active.1.insert(record.fault, record.clone());
            }
            Step::Healed | Step::Failed => {
                active.1.remove(&record.fault);
            }
            Step::Intend | Step::Heal => {}
        }
    }

    /// Returns the number of the newest fault, and a label for each active fault.
    pub fn now(&self) -> (u32, Vec<String>) {
        let active = self.0.lock();
        let labels = active
            .1
            .values()
            .map(|record| format!("{} {}", record.title(), record.targets.join(",")));
        (active.0, labels.collect())
    }

    /// Returns the targets of the fault with this number, or of all active faults. Returns `None` if no such fault is
    /// active.
    pub fn targets(&self, number: Option<u32>) -> Option<Vec<String>> {
        let active = self.0.lock();
        let faults = active
            .1
            .values()
            .filter(|record| number.is_none_or(|number| number == record.fault));
        faults
            .map(|record| record.targets.clone())
            .reduce(|some, more| [some, more].concat())
    }
}

/// The components that are notified of the nemesis's steps, or that it consults before the next fault.
pub struct Listeners {
    pub notes: mpsc::UnboundedSender<NemesisNote>,
    pub active: ActiveFaults,
    pub recent: Recent,
    pub recovery: Arc<Control>,
    pub recovering: Recovering,
    pub heals: mpsc::UnboundedSender<FaultRecord>,
}

/// Windows in nanoseconds over which the current service level, and the baseline before a fault, are measured.
const CURRENT_WINDOW: u64 = 400_000_000;
const BASELINE_WINDOW: u64 = 1_000_000_000;

/// Follows the plan until it is complete or `stop` becomes true. Does nothing if the system has no environment.
pub async fn run(
    prepared: &PreparedRun,
    directory: &RunDir,
    context: Option<nemesis::Context>,
    listeners: Listeners,
    stop: watch::Receiver<bool>,
) -> Result<nemesis::ExecutionSummary> {
    let Some(context) = context else {
        return Ok(nemesis::ExecutionSummary::default());
    };
    let journal = nemesis::FaultJournal::create(directory.path())?;
    let reconfiguring_faults = prepared.plan.faults.iter();
    let reconfiguring_faults = reconfiguring_faults.filter(|fault| !fault.settings.is_empty());
    let recovery = listeners.recovery.clone();
    let mut observer = StepForwarder {
        listeners,
        clock: context.clock,
        baselines: Vec::new(),
        restores_backups: prepared.system.backups().is_some(),
        restoring: None,
        awaits_catch_ups: prepared.spec.schedule.is_empty() || prepared.plan.paces_itself(),
        sees_writes: prepared.write_probes().is_some(),
        reconfiguring_faults: reconfiguring_faults.map(|fault| fault.number).collect(),
    };
    let (plan, supervisor) = (&prepared.plan, &recovery.supervisor);
    let summary = match &prepared.explorer {
        Some(explorer) => {
            nemesis::execute_round(
                explorer,
                plan,
                &context,
                &journal,
                stop,
                &mut observer,
                supervisor,
            )
            .await
        }
        None => nemesis::execute(plan, &context, &journal, stop, &mut observer, supervisor).await,
    };
    recovery.nemesis_has_finished();
    Ok(summary)
}

/// A spec whose schedule repeats the faults of a run in the cluster states in which they were injected.
const REPLAY: &str = "replay.yaml";

pub fn write_replay(
    stored: &SavedSpec,
    summary: &nemesis::ExecutionSummary,
    directory: &RunDir,
) -> Result<()> {
    if summary.effective == 0 {
        return Ok(());
    }
    let mut replay = stored.clone();
    replay.spec.schedule.clone_from(&summary.replay);
    // Keep the node names fixed, because each server is upgraded exactly once, and the last node is the one that joins
    // late.
    let faults = &mut replay.spec.schedule;
    if faults.iter().any(|planned| {
        matches!(
            planned.kind,
            nemesis::FaultKind::Upgrade | nemesis::FaultKind::Join
        )
    }) {
        faults
            .iter_mut()
            .for_each(|planned| planned.details.led_by = None);
    }
    // A generated plan may start its last fault after `time`, but an explicit schedule may not.
    let last_ms = summary.replay.last().map_or(0, |fault| fault.start_ms);
    replay.spec.time.0 = replay
        .spec
        .time
        .0
        .max(std::time::Duration::from_millis(last_ms + 1));
    Ok(std::fs::write(directory.path().join(REPLAY), replay.yaml()?).context(REPLAY)?)
}

/// Stores the faults that `explore` chose as this run's schedule, so that the run can be repeated and shrunk like
/// any other.
pub fn adopt_schedule(stored: &mut SavedSpec, summary: &nemesis::ExecutionSummary) {
    let last_ms = summary.replay.last().map_or(0, |fault| fault.start_ms);
    let spec = &mut stored.spec;
    spec.time.0 = spec
        .time
        .0
        .max(std::time::Duration::from_secs(last_ms / 1_000 + 1));
    (spec.schedule, spec.nemesis) = (summary.replay.clone(), Vec::new());
    let plan = nemesis::FaultPlan::from_faults(0, spec.nodes, spec.time.0, &spec.schedule);
    stored.run.nemesis = plan.kinds().iter().map(ToString::to_string).collect();
    stored.run.scheduled_faults = plan.faults.len() as u32;
    stored.run.unplanned_faults = super::record::unplanned_faults(&plan);
    stored.run.unavailable_faults.clear();
    stored.run.not_exercised.clear();
}

/// Makes the run's repeat command use `replay.yaml`, if that file was written.
pub fn repeat_with_replay(run: &mut results::Run, directory: &RunDir) {
    if directory.path().join(REPLAY).exists() {
        run.repeat = run.repeat.replacen("/spec.yaml", &format!("/{REPLAY}"), 1);
    }
}

/// The nemesis observer that forwards each step to the run's components.
struct StepForwarder {
    listeners: Listeners,
    clock: Clock,
    /// The service level before each fault since the servers' settings last changed.
    baselines: Vec<ServiceLevel>,
    /// The faults that change the servers' settings.
    reconfiguring_faults: BTreeSet<u32>,
    restores_backups: bool,
    /// Whether probes write, so that a failover can be seen.
    sees_writes: bool,
    /// The last fault that has begun to restore the cluster.
    restoring: Option<u32>,
    /// Whether a fault waits for a catch-up. The times in a user's schedule may be meant to hit one.
    awaits_catch_ups: bool,
}

impl StepForwarder {
    fn inform_probers(&self, record: &FaultRecord) {
        let Listeners { recent, heals, .. } = &self.listeners;
        if record.kind == nemesis::FaultKind::Partition && record.hit_leader && !record.hit_majority
        {
            match record.step {
                Step::Effective => recent.set_isolated_leader(record.leader.clone()),
                _ => recent.set_isolated_leader(None),
            }
        }
        if record.step == Step::Heal && !recent.has_indexes() {
            // A run without write probes has no receiver.
            let _ = heals.send(record.clone());
        }
    }

    fn level(&self, length: u64) -> ServiceLevel {
        let now = self.clock.now();
        self.listeners.recent.level(now.saturating_sub(length), now)
    }
}

impl nemesis::Observer for StepForwarder {
    fn is_steady(&mut self) -> bool {
        let now = self.clock.now();
        self.listeners.recent.is_caught_up(now)
            && self.level(CURRENT_WINDOW).is_as_good_as(&self.baselines)
    }

    fn has_written(&mut self, since: u64) -> bool {
        !self.sees_writes || self.listeners.recent.has_written(since)
    }

    fn has_failed_over(&mut self, removed: &testbed::NodeId, since: u64) -> bool {
        !self.sees_writes
            || self
                .listeners
                .recent
                .has_failed_over(removed.as_str(), since)
    }

    fn waiting(&mut self, why: &str) {
        tracing::info!(why, "the next fault waits for the cluster");
    }

    fn postpones(&mut self) -> Option<String> {
        self.listeners.recovery.postponement()
    }

    fn awaits_recoveries(&self) -> bool {
        self.awaits_catch_ups
    }

    fn catching_up(&mut self) -> Option<String> {
        if self.awaits_catch_ups {
            self.listeners.recovery.catching_up()
        } else {
            None
        }
    }

    fn has_verified(&mut self) -> bool {
        self.listeners.recovery.has_verified()
    }

    fn why_unchecked(&mut self) -> Option<String> {
        self.listeners.recovery.why_unchecked().map(str::to_owned)
    }

    fn breach(&mut self, breach: Breach) {
        self.listeners
            .recovery
            .note_breach(breach, self.clock.now());
    }

    fn compare_idle_replicas(&mut self, request: nemesis::IdleRequest) -> Option<Convergence> {
        Some(self.listeners.recovery.request_idle_comparison(request))
    }

    fn unexpected_exit(&mut self, exit: &nemesis::UnexpectedExit) {
        tracing::error!(node = %exit.node, pid = exit.pid, error = exit.error, "a server exited unexpectedly");
    }

    fn step(&mut self, record: &FaultRecord) {
        self.listeners.active.note(record);
        self.listeners.recovery.note_fault(record);
        if self.restores_backups
            && record.step == Step::Failed
            && self.restoring == Some(record.fault)
        {
            self.listeners.recovery.give_up_cluster();
        }
        if record.step == Step::Heal && record.traits().rolls_back {
            self.restoring = Some(record.fault);
        }
        self.listeners.recovering.note(record);
        self.inform_probers(record);
        match record.step {
            Step::Intend => self.baselines.push(self.level(BASELINE_WINDOW)),
            Step::Heal if self.reconfiguring_faults.contains(&record.fault) => {
                self.baselines.clear()
            }
            _ => {}
        }
        tracing::info!(
            fault = record.fault,
            step = ?record.step,
            kind = record.kind.name(),
            variant = record.variant,
            targets = record.targets.join(","),
            leader = record.leader.as_deref().unwrap_or("none"),
            error = record.error.as_deref().unwrap_or(""),
            "fault"
        );
        let f = match record.step {
            Step::Intend => return,
            Step::Effective => record.kind.to_string(),
            Step::Heal => return,
            Step::Healed => format!("heal-{}", record.kind),
            Step::Failed => format!("failed-{}", record.kind),
        };
        let value = serde_json::json!({
            "fault": record.fault, "targets": record.targets, "variant": record.variant, "error": record.error,
            "color": record.traits().color,
        });
        // The history may have been closed by an error that is reported elsewhere.
        let _ = self.listeners.notes.send(NemesisNote {
            time: record.time,
            f,
            value,
        });
    }
}
