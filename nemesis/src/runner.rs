//! Executes a plan. Each step of a fault is journaled and has a timeout, and everything is healed at the end, whatever
//! happened.
//!
//! Overlapping faults form a `group`, and the cluster gets time to recover between two groups. `targeting` determines
//! when and where a fault is injected (`at_point` if it waits for a crash point), `injection` injects and heals it, and
//! a [`Supervisor`] watches the servers. In an exploration and for a scenario, `round` replaces the plan.
//!
//! A fault that fails is recorded and the run continues. If it could not be healed, that is retried before the next
//! fault. A server that exits unexpectedly is recorded as `unexpected-exit`, or as `host-lost` if it went down with its
//! machine, and is restarted so that the run can continue.

mod at_point;
mod group;
mod injection;
mod round;
mod targeting;

use crate::cluster::context::Context;
use crate::explore::Explorer;
use crate::{
    Breach, Error, FaultJournal, FaultKind, FaultPlan, Result, ScheduledFault, Supervisor, Target,
    View,
};
use checker::history::faults::FaultRecord;
use futures::future::join_all;
use group::{Group, Stage};
use injection::Injection;
use parking_lot::Mutex;
use round::Round;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;
use testbed::{NodeId, ProcessState, Signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// No fault begins after this multiple of the plan's duration.
const MAX_DURATION_FACTOR: u64 = 2;
/// Maximum time to wait for a healthy cluster before the next fault is injected anyway.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time that a fault waits for a leader. Some systems take 20 seconds to elect one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval at which a fault checks whether the preceding steps of other faults are done.
const TURN_POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Interval at which the server processes are checked.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for retrying a failed healing between faults.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a healing that needs a server which has been waited for in vain.
const ABANDONED_RETRY_TIMEOUT: Duration = Duration::from_secs(1);

/// Part of the error message of a fault that failed halfway and may still be active.
pub const NOT_UNDONE: &str = "could not be undone";

/// Receives every step of a fault as it happens, after the step has been journaled.
pub trait Observer: Send {
    fn step(&mut self, record: &FaultRecord);
    /// Called when the next fault waits for the cluster to become healthy, with the reason why it is not.
    fn waiting(&mut self, _why: &str) {}
    /// Returns whether clients are served as they were before the last fault. Used for pauses with `steady_within_ms`.
    fn is_steady(&mut self) -> bool {
        true
    }
    /// Returns whether any server has acknowledged a write that was sent after `since`. Used for pauses with `steady_within_ms`.
    fn has_written(&mut self, _since: u64) -> bool {
        true
    }
    /// Returns whether a server other than `removed` has acknowledged a write that was sent after `since`. Used for faults
    /// with `failover_within_ms`.
    fn has_failed_over(&mut self, _removed: &NodeId, _since: u64) -> bool {
        true
    }

    /// Returns a reason to postpone the next fault, such as a server that seems stuck: another fault would repair it or
    /// obscure the cause. The observer must bound the delay.
    fn postpones(&mut self) -> Option<String> {
        None
    }
    /// Returns whether a fault may wait for the recovery from the last one. A user's schedule keeps its own times.
    fn awaits_recoveries(&self) -> bool {
        false
    }
    /// Returns which server is still catching up, if the next fault should wait for it. The observer must bound the delay.
    fn catching_up(&mut self) -> Option<String> {
        None
    }
    /// Returns whether the servers have recovered from the last fault and their data have been checked. An exploration waits
    /// for that after each episode.
    fn has_verified(&mut self) -> bool {
        true
    }
    /// Returns why the checks behind the last `has_verified` were inconclusive, if they were.
    fn why_unchecked(&mut self) -> Option<String> {
        None
    }
    fn unexpected_exit(&mut self, _exit: &UnexpectedExit) {}
    fn breach(&mut self, _breach: Breach) {}
    /// Begins to compare the replicas of a cluster whose load is paused.
    fn compare_idle_replicas(&mut self, _request: IdleRequest) -> Option<Convergence> {
        None
    }
}

/// Which idle replicas are compared, and with what.
#[derive(Clone, Debug, Default)]
pub struct IdleRequest {
    /// Whether nothing was written since the last comparison, so that the digests must be the same as then.
    pub is_unchanged: bool,
    /// The servers that are out of the cluster.
    pub removed: Vec<NodeId>,
}

/// Receives the result of a comparison of idle replicas: whether the round may go on.
pub type Convergence = tokio::sync::oneshot::Receiver<bool>;

/// A server that exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UnexpectedExit {
    pub node: NodeId,
    pub pid: i32,
    /// When it was noticed: nanoseconds since the start of the run.
    pub time: u64,
    /// The error message, including the end of the server's log.
    pub error: String,
    /// Whether the server went down with its machine or its agent.
    pub with_host: bool,
}

/// The outcome of executing a plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ExecutionSummary {
    pub planned: usize,
    /// Number of faults whose effect was verified.
    pub effective: usize,
    pub healed: usize,
    /// Faults that could not be injected, had no effect or could not be healed, by number.
    pub failed: Vec<(u32, String)>,
    /// Any entry makes the run invalid, unless the server went down with its machine.
    pub unexpected_exits: Vec<UnexpectedExit>,
    /// Errors for whatever could not be healed at the end.
    pub unhealed: Vec<String>,
    /// Number of faults that were skipped because earlier ones took too long.
    pub left_out: usize,
    /// Whether the stop signal ended the run before the end of the plan.
    pub stopped: bool,
    /// The error, if the journal could not be written. No further faults were injected.
    pub aborted: Option<String>,
    /// The plan's faults, each with the cluster state in which it was injected.
    pub replay: Vec<ScheduledFault>,
    /// The names in those `heal` steps of a user's scenario that found no fault to heal.
    #[serde(skip)]
    pub idle_heals: std::collections::BTreeSet<String>,
}

/// Executes the plan until it ends or `stop` becomes true, then heals all remaining faults. The caller can query the
/// supervisor meanwhile, and keep polling it afterwards.
pub async fn execute(
    plan: &FaultPlan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> ExecutionSummary {
    let last_number = plan.faults.iter().map(|fault| fault.number).max();
    supervisor.reserve_fault_numbers(last_number.unwrap_or(0));
    let run = Run::new(plan, ctx, journal, stop, observer, supervisor);
    run.summary.lock().replay.clone_from(&plan.faults);
    run.summary.lock().planned = plan.faults.len();
    let followed = run.execute().await;
    run.finish(followed).await
}

/// Like [`execute`], but the explorer chooses the faults for the plan's duration. The plan's own faults are
/// mixed in, regardless of their times. The summary's `replay` lists all injected faults.
pub async fn execute_round(
    explorer: &Explorer,
    plan: &FaultPlan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> ExecutionSummary {
    let run = Run::new(plan, ctx, journal, stop, observer, supervisor);
    let explored = Round::new(&run, explorer).explore().await;
    run.finish(explored).await
}

struct Run<'a> {
    plan: &'a FaultPlan,
    ctx: &'a Context,
    journal: &'a FaultJournal,
    stop: watch::Receiver<bool>,
    observer: Mutex<&'a mut dyn Observer>,
    /// The real nodes that the plan's names n1, n2, ... refer to.
    names: Mutex<Vec<NodeId>>,
    /// The targets of the most recently started fault.
    last_hit: Mutex<Vec<NodeId>>,
    /// The nodes whose servers ran at the start, and must be running at the end.
    started: Vec<NodeId>,
    /// The nodes whose servers a fault outside of any group may kill.
    unwatched: Mutex<Vec<NodeId>>,
    /// Faults whose healing is retried before the next fault and at the end.
    unhealed: Mutex<Vec<Injection>>,
    /// The time by which faults have outlasted their plan because they waited for a failover or a compaction.
    extension: Mutex<Duration>,
    supervisor: &'a Supervisor,
    summary: Mutex<ExecutionSummary>,
}

/// Whether the run continues.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Continue,
    Stop,
}

impl<'a> Run<'a> {
    fn new(
        plan: &'a FaultPlan,
        ctx: &'a Context,
        journal: &'a FaultJournal,
        stop: watch::Receiver<bool>,
        observer: &'a mut dyn Observer,
        supervisor: &'a Supervisor,
    ) -> Self {
        let mut started = ctx.node_ids();
        started
            .retain(|node| ctx.process(node).is_some() || plan.late_node().as_ref() == Some(node));
        Self {
            plan,
            ctx,
            journal,
            stop,
            observer: Mutex::new(observer),
            names: Mutex::new(ctx.node_ids()),
            last_hit: Mutex::default(),
            started,
            unwatched: Mutex::default(),
            unhealed: Mutex::default(),
            extension: Mutex::default(),
            supervisor,
            summary: Mutex::default(),
        }
    }

    async fn finish(self, outcome: Result<()>) -> ExecutionSummary {
        self.summary.lock().aborted = outcome.err().map(|error| error.to_string());
        self.restore().await;
        self.summary.into_inner()
    }

    /// Executes the plan's faults. Fails only if the journal cannot be written.
    async fn execute(&self) -> Result<()> {
        let mut earliest = Instant::now();
        let plan = self.plan;
        let end = Duration::from_millis(plan.duration_ms * MAX_DURATION_FACTOR);
        let mut faults_started = 0;
        // For each server that has led during a fault: when it has stepped down, if that fault has replaced it.
        let mut demotions = BTreeMap::new();
        for faults in plan.groups() {
            let fault = &faults[0];
            if earliest > self.ctx.clock.at(end + *self.extension.lock()) {
                self.summary.lock().left_out = plan.faults.len() - faults_started;
                break;
            }
            let planned = self.ctx.clock.at(Duration::from_millis(fault.start_ms));
            if self.wait(planned.max(earliest), None).await? == Flow::Stop {
                break;
            }
            let mut turn = self.await_turn(fault).await?;
            if let Some(view) = &turn
                && *fault.target.nodes() == Target::Leader
            {
                let replaced = demotions
                    .iter()
                    .filter(|(former, _)| view.leader() != Some(former));
                let demoted_at = replaced.map(|(_, at)| *at).max();
                if let Some(demoted_at) = demoted_at.filter(|at| *at > Instant::now()) {
                    turn = self.await_turn_after_demotion(fault, demoted_at).await?;
                }
            }
            let Some(before) = turn else {
                break;
            };
            let leader = before.leader().cloned();
            let began = Instant::now();
            self.run_group(faults, before).await?;
            // Only the store decides how long its compaction takes, and a new run for the remaining faults would cost more.
            if fault.kind == FaultKind::Lag && plan.paces_itself() {
                let planned = Duration::from_millis(fault.duration_ms);
                *self.extension.lock() += began.elapsed().saturating_sub(planned);
            }
            if let Some((leader, demotion)) = leader.zip(self.demotion_after(faults)) {
                demotions.insert(leader, Instant::now() + demotion);
            }
            faults_started += faults.len();
            if let Some(within) = faults
                .iter()
                .filter_map(|fault| fault.steady_within_ms)
                .max()
            {
                self.until_steady(Duration::from_millis(within)).await?;
            }
            let pause_ms = faults.iter().map(|fault| fault.pause_ms).max();
            earliest = Instant::now() + Duration::from_millis(pause_ms.unwrap_or_default());
        }
        // The last fault's recovery belongs to the run as well.
        self.wait_after_last_fault(earliest).await
    }

    /// Returns how long a leader that these faults replace may still act as one, if the next fault may wait for that.
    fn demotion_after(&self, faults: &[ScheduledFault]) -> Option<Duration> {
        let times_failover = faults
            .iter()
            .any(|fault| fault.failover_within_ms.is_some());
        if !times_failover && !self.observer.lock().awaits_recoveries() {
            return None;
        }
        Some(self.ctx.system.failure_detection()?.demotion)
    }

    /// Waits until a former leader has stepped down. Until then its writes would pass for the failover from the next fault.
    async fn await_turn_after_demotion(
        &self,
        fault: &ScheduledFault,
        demoted_at: Instant,
    ) -> Result<Option<View>> {
        self.observer
            .lock()
            .waiting("the former leader may not have stepped down yet");
        *self.extension.lock() += demoted_at.saturating_duration_since(Instant::now());
        match self.wait(demoted_at, None).await? {
            Flow::Continue => self.await_turn(fault).await,
            Flow::Stop => Ok(None),
        }
    }

    async fn wait_after_last_fault(&self, until: Instant) -> Result<()> {
        let is_unhealed = !self.unhealed.lock().is_empty();
        if self.wait(until, None).await? == Flow::Continue && is_unhealed {
            // A server that needs several starts must be back before the last attempt to heal its fault.
            self.postpone().await?;
        }
        Ok(())
    }

    /// Waits until the cluster is ready for the next fault, and returns its state. Returns `None` if the run is
    /// stopping.
    async fn await_turn(&self, fault: &ScheduledFault) -> Result<Option<View>> {
        if self.postpone().await? == Flow::Stop {
            return Ok(None);
        }
        for (active, error) in self.retry(Some(RETRY_TIMEOUT)).await? {
            tracing::warn!(fault = active.fault.number, %error, "still not healed");
            self.unhealed.lock().push(active);
        }
        let before = self.settle(fault).await?;
        // A server may have turned out to be stuck while the cluster was settling.
        if before.is_none() || self.observer.lock().postpones().is_none() {
            return Ok(before);
        }
        Ok(match self.postpone().await? {
            Flow::Continue => Some(View::take(self.ctx).await),
            Flow::Stop => None,
        })
    }

    /// Waits for as long as the observer postpones the next fault.
    async fn postpone(&self) -> Result<Flow> {
        let Some(why) = self.observer.lock().postpones() else {
            return Ok(Flow::Continue);
        };
        self.observer.lock().waiting(&why);
        while self
            .wait(Instant::now() + SETTLE_POLL_INTERVAL, None)
            .await?
            == Flow::Continue
        {
            if self.observer.lock().postpones().is_none() {
                return Ok(Flow::Continue);
            }
        }
        Ok(Flow::Stop)
    }

    /// Waits until the servers have caught up, and the cluster is healthy or a timeout expires. Returns its state, or `None` if the run is
    /// stopping.
    async fn settle(&self, fault: &ScheduledFault) -> Result<Option<View>> {
        let start = Instant::now();
        let needs_leader = matches!(fault.target.nodes(), Target::Leader | Target::Follower)
            || fault.details.led_by.is_some();
        let mut notified = false;
        loop {
            let view = View::take(self.ctx).await;
            let is_due = fault.awaits_transient() || fault.kind == FaultKind::Join;
            let catching_up = self.observer.lock().catching_up();
            let reason = catching_up.clone().or_else(|| view.why_unhealthy());
            let Some(reason) = reason.filter(|_| !is_due) else {
                return Ok(Some(view));
            };
            let limit = if needs_leader && view.leader().is_none() {
                self.leader_timeout()
            } else {
                SETTLE_TIMEOUT
            };
            if start.elapsed() >= limit && catching_up.is_none() {
                return Ok(Some(view));
            }
            if !notified {
                self.observer.lock().waiting(&reason);
                notified = true;
            }
            if self
                .wait(Instant::now() + SETTLE_POLL_INTERVAL, None)
                .await?
                == Flow::Stop
            {
                return Ok(None);
            }
        }
    }

    fn leader_timeout(&self) -> Duration {
        self.ctx.servers().map_or(LEADER_TIMEOUT, |servers| {
            servers.startup_timeout().max(LEADER_TIMEOUT)
        })
    }

    /// Waits for the first write after a fault, and then up to `limit` until clients are served as they were before it. A server
    /// may respond long before it accepts writes.
    async fn until_steady(&self, limit: Duration) -> Result<()> {
        let healed_at = self.ctx.clock.now();
        let has_written = || self.observer.lock().has_written(healed_at);
        self.wait_for(has_written, self.leader_timeout()).await?;
        self.wait_for(|| self.observer.lock().is_steady(), limit)
            .await
    }

    /// Waits up to `limit` until a condition holds, or the run is stopping.
    async fn wait_for(&self, condition: impl Fn() -> bool, limit: Duration) -> Result<()> {
        let end = Instant::now() + limit;
        while Instant::now() < end && !condition() {
            let next = end.min(Instant::now() + SETTLE_POLL_INTERVAL);
            if self.wait(next, None).await? == Flow::Stop {
                break;
            }
        }
        Ok(())
    }

    /// Runs a group of overlapping faults, or a single fault, until all are healed.
    async fn run_group(&self, faults: &[ScheduledFault], before: View) -> Result<()> {
        let group = &Group::new(faults, before);
        let states = (0..faults.len()).map(|fault_index| async move {
            let active = self.run_fault(group, fault_index).await;
            group.reach(fault_index, Stage::Over);
            active
        });
        for active in join_all(states).await {
            let active = match active? {
                // Retry, since a server may have been unable to recover while other faults were active.
                Some((active, _)) if faults.len() > 1 => self.heal(active, None).await?,
                active => active,
            };
            if let Some((active, error)) = active {
                self.leave_unhealed(active, &error).await?;
            }
        }
        Ok(())
    }

    /// Waits until `condition` holds or the run is stopping. It depends on steps of other faults, which have their own
    /// timeouts.
    async fn until(&self, condition: impl Fn() -> bool) {
        while !condition() && !*self.stop.borrow() {
            tokio::time::sleep(TURN_POLL_INTERVAL).await;
        }
    }

    /// Retries the healing of earlier faults, and returns those that are still not healed. Fails only if the journal
    /// cannot be written.
    async fn retry(&self, limit: Option<Duration>) -> Result<Vec<(Injection, Error)>> {
        let mut still_unhealed = Vec::<(Injection, Error)>::new();
        let unhealed = std::mem::take(&mut *self.unhealed.lock());
        for active in unhealed {
            let has_waited = (still_unhealed.iter()).any(|(other, _)| {
                (other.fault.kind, &other.target.nodes) == (active.fault.kind, &active.target.nodes)
            });
            let limit = has_waited.then_some(ABANDONED_RETRY_TIMEOUT).or(limit);
            still_unhealed.extend(self.heal(active, limit).await?);
        }
        Ok(still_unhealed)
    }

    /// Waits until a deadline while supervising the servers, except for those that the group's faults may kill.
    async fn wait(&self, until: Instant, group: Option<&Group<'_>>) -> Result<Flow> {
        loop {
            self.restart_crashed(group).await?;
            let next = until.min(Instant::now() + SUPERVISION_INTERVAL);
            tokio::select! {
                biased;
                () = stopped(self.stop.clone()) => {
                    self.summary.lock().stopped = true;
                    return Ok(Flow::Stop);
                }
                () = sleep_until(next) => {}
            }
            if Instant::now() >= until {
                return Ok(Flow::Continue);
            }
        }
    }

    async fn restart_crashed(&self, group: Option<&Group<'_>>) -> Result<()> {
        let (started, unwatched) = (&self.started, &self.unwatched);
        let watched = |id: &NodeId| {
            started.contains(id)
                && !unwatched.lock().contains(id)
                && !group.is_some_and(|group| group.may_end(id))
        };
        let polled = self.supervisor.poll(self.ctx, self.journal, &watched);
        for (record, exit) in polled.await? {
            self.observer.lock().step(&record);
            self.observer.lock().unexpected_exit(&exit);
            self.summary.lock().unexpected_exits.push(exit);
        }
        Ok(())
    }

    /// Performs the final cleanup: heals all links, and ensures that every server that ran at the start is running.
    async fn restore(&self) {
        let is_abandoned = self.supervisor.is_abandoned();
        let limit = is_abandoned.then_some(ABANDONED_RETRY_TIMEOUT);
        let still_unhealed = self.retry(limit).await;
        let is_lost = self.ctx.system.backups().is_some()
            && still_unhealed
                .iter()
                .flatten()
                .any(|(active, _)| active.fault.kind == FaultKind::LoseEverything);
        let mut unhealed = match still_unhealed {
            Ok(still_unhealed) => still_unhealed
                .iter()
                .map(|(active, error)| format!("{}: {error}", active.fault.kind))
                .collect(),
            Err(error) => vec![format!("journal: {error}")],
        };
        if let Some(network) = self.ctx.env.network()
            && let Err(error) = network.heal().await
        {
            unhealed.push(format!("network: {error}"));
        }
        // Servers without data would only form an empty cluster.
        for id in self.started.iter().filter(|_| !is_lost) {
            if let Err(error) = revive(self.ctx, id).await {
                unhealed.push(error.to_string());
            }
        }
        self.summary.lock().unhealed = unhealed;
    }

    async fn record_step(&self, record: &FaultRecord) -> Result<()> {
        self.journal.append(record).await?;
        self.supervisor.note_fault(record);
        self.observer.lock().step(record);
        Ok(())
    }
}

/// Ensures that a server is running and not suspended.
async fn revive(ctx: &Context, id: &NodeId) -> Result<()> {
    let (node, server) = (ctx.node(id)?, ctx.running_or_started(id).await?);
    if node.state(&server).await? == ProcessState::Stopped {
        node.signal(&server, Signal::Continue).await?;
    }
    Ok(())
}

/// Completes when the run is stopping. Never completes if the sender has been dropped.
async fn stopped(mut stop: watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
mod tests;
