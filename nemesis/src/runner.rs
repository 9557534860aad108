//! Follows a plan: each fault written down before and after, each bounded, and in the end everything healed whatever
//! happened. Faults that overlap are a `group`; between two groups the cluster gets time to become whole. `aiming` finds the
//! moment and the nodes of a fault (`at_point` if it waits for a crash point), `injection` takes it from there to its
//! healing, and a [`Supervisor`] watches the servers. In an exploration, `round` takes the place of the plan.
//!
//! A fault that fails is recorded and the run goes on; what of it could not be healed is tried again before the next
//! one. A server that exits unexpectedly is recorded as `unexpected-exit`, or as `host-lost` if it went down with its
//! machine, and is restarted so that the run can continue.

mod aiming;
mod at_point;
mod group;
mod injection;
mod round;

use crate::context::Context;
use crate::explore::Explorer;
use crate::view::View;
use crate::{Error, FaultJournal, Kind, Plan, PlannedFault, Result, Supervisor, Target};
use checker::history::faults::FaultRecord;
use futures::future::join_all;
use group::{Group, Stage};
use injection::Injection;
use parking_lot::Mutex;
use round::Round;
use serde::Serialize;
use std::time::Duration;
use testbed::{NodeId, ProcessState, Signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// No fault begins after so many times as long as the plan was to take.
const OVERTIME: u64 = 2;
/// A cluster that is not whole by then is hit as it is.
const SETTLE_LIMIT: Duration = Duration::from_secs(5);
/// A fault that needs to know who leads waits for so long: some systems take 20 seconds to find a new leader.
const LEADER_LIMIT: Duration = Duration::from_secs(30);
const SETTLE_PAUSE: Duration = Duration::from_millis(50);
/// Between two looks at whether the steps that come before one of a fault have been taken.
const TURN_PAUSE: Duration = Duration::from_millis(2);
/// Between two looks at the processes.
const WATCH_PAUSE: Duration = Duration::from_millis(200);
/// For healing what could not be healed before, between faults.
const RETRY_LIMIT: Duration = Duration::from_secs(5);
/// The same at the end of a run in which a server is known not to recover.
const ABANDONED_RETRY_LIMIT: Duration = Duration::from_secs(1);

/// Part of the error of a fault that failed halfway and may still be in force.
pub const NOT_UNDONE: &str = "could not be undone";

/// Told of every step as it happens. A step is on the disk before it is told.
pub trait Observer: Send {
    fn step(&mut self, record: &FaultRecord);
    /// The next fault waits until the cluster is whole again; says why it is not.
    fn waiting(&mut self, _why: &str) {}
    /// Whether clients are served as before the last fault, for pauses that begin then.
    fn is_steady(&mut self) -> bool {
        true
    }
    /// Returns a reason to postpone the next fault, such as a server that seems stuck: another fault would repair it or
    /// obscure the cause. The observer must bound the delay.
    fn postpones(&mut self) -> Option<String> {
        None
    }
    /// Returns whether the servers have recovered from the last fault and their data have been checked. An exploration waits
    /// for that after each episode.
    fn has_verified(&mut self) -> bool {
        true
    }
    fn unexpected_exit(&mut self, _exit: &UnexpectedExit) {}
}

/// A server that exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UnexpectedExit {
    pub node: NodeId,
    pub pid: i32,
    /// When it was noticed: nanoseconds since the start of the run.
    pub time: u64,
    /// With its last words.
    pub error: String,
    /// It ended with its machine, or with what kept it there.
    pub with_host: bool,
}

/// How it went.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    pub planned: usize,
    /// Faults that were shown to take effect.
    pub effective: usize,
    pub healed: usize,
    /// Faults that could not be injected, had no effect or could not be healed, by number.
    pub failed: Vec<(u32, String)>,
    /// Not empty: the run is invalid, unless they ended with their machines.
    pub unexpected_exits: Vec<UnexpectedExit>,
    /// What is still broken at the end.
    pub unhealed: Vec<String>,
    /// Faults that were not begun, since those before them had taken too long.
    pub left_out: usize,
    /// Ended by the stop signal before the plan did.
    pub stopped: bool,
    /// The journal could not be written, so nothing more was broken.
    pub aborted: Option<String>,
    /// The plan, with the state in which each fault has hit.
    pub replay: Vec<PlannedFault>,
}

/// Follows the plan until its end or until `stop` turns true, then heals what is left to heal.
pub async fn run(
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
) -> Summary {
    run_supervised(plan, ctx, journal, stop, observer, &Supervisor::default()).await
}

/// Like [`run`], with a supervisor that the caller can query meanwhile and keep polling afterwards.
pub async fn run_supervised(
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> Summary {
    let last_number = plan.faults.iter().map(|fault| fault.number).max();
    supervisor.reserve_fault_numbers(last_number.unwrap_or(0));
    let run = Run::new(plan, ctx, journal, stop, observer, supervisor);
    run.summary.lock().replay.clone_from(&plan.faults);
    run.summary.lock().planned = plan.faults.len();
    let followed = run.follow().await;
    run.finish(followed).await
}

/// Like [`run_supervised`], but for the plan's duration the explorer chooses the faults. Those of the plan are mixed in,
/// whatever their times. The summary's `replay` has all that were injected.
pub async fn explore(
    explorer: &Explorer,
    plan: &Plan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
    supervisor: &Supervisor,
) -> Summary {
    let run = Run::new(plan, ctx, journal, stop, observer, supervisor);
    let explored = Round::new(&run, explorer).explore().await;
    run.finish(explored).await
}

struct Run<'a> {
    plan: &'a Plan,
    ctx: &'a Context,
    journal: &'a FaultJournal,
    stop: watch::Receiver<bool>,
    observer: Mutex<&'a mut dyn Observer>,
    /// The nodes that the plan calls n1, n2, ...
    names: Mutex<Vec<NodeId>>,
    /// By the fault that began last.
    last_hit: Mutex<Vec<NodeId>>,
    /// The nodes whose servers ran at the start, and must in the end.
    started: Vec<NodeId>,
    /// The nodes whose servers a fault outside of any group may end.
    unwatched: Mutex<Vec<NodeId>>,
    /// Tried again before the next fault and at the end.
    unhealed: Mutex<Vec<Injection>>,
    supervisor: &'a Supervisor,
    summary: Mutex<Summary>,
}

/// Whether to go on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Go {
    On,
    Stop,
}

impl<'a> Run<'a> {
    fn new(
        plan: &'a Plan,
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
            supervisor,
            summary: Mutex::default(),
        }
    }

    async fn finish(self, outcome: Result<()>) -> Summary {
        self.summary.lock().aborted = outcome.err().map(|error| error.to_string());
        self.restore().await;
        self.summary.into_inner()
    }

    /// An error only when the journal can't be written.
    async fn follow(&self) -> Result<()> {
        let mut earliest = Instant::now();
        let plan = self.plan;
        let end = Duration::from_millis(plan.duration_ms * OVERTIME);
        let mut begun = 0;
        for faults in plan.groups() {
            let fault = &faults[0];
            if earliest > self.ctx.clock.at(end) {
                self.summary.lock().left_out = plan.faults.len() - begun;
                break;
            }
            let planned = self.ctx.clock.at(Duration::from_millis(fault.start_ms));
            if self.wait(planned.max(earliest), None).await? == Go::Stop {
                break;
            }
            let Some(before) = self.await_turn(fault).await? else {
                break;
            };
            self.run_group(faults, before).await?;
            begun += faults.len();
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

    async fn wait_after_last_fault(&self, until: Instant) -> Result<()> {
        let is_unhealed = !self.unhealed.lock().is_empty();
        if self.wait(until, None).await? == Go::On && is_unhealed {
            // A server that needs several starts must be back before its fault is healed for the last time.
            self.postpone().await?;
        }
        Ok(())
    }

    /// Waits until the cluster is fit for the next fault, and looks at it. Returns `None` if the run is to stop.
    async fn await_turn(&self, fault: &PlannedFault) -> Result<Option<View>> {
        if self.postpone().await? == Go::Stop {
            return Ok(None);
        }
        for (left, error) in self.retry(Some(RETRY_LIMIT)).await? {
            tracing::warn!(fault = left.fault.number, %error, "still not healed");
            self.unhealed.lock().push(left);
        }
        let before = self.settle(fault).await?;
        // A server may have turned out to be stuck while the cluster was settling.
        if before.is_none() || self.observer.lock().postpones().is_none() {
            return Ok(before);
        }
        Ok(match self.postpone().await? {
            Go::On => Some(View::take(self.ctx).await),
            Go::Stop => None,
        })
    }

    /// Waits for as long as the observer postpones the next fault.
    async fn postpone(&self) -> Result<Go> {
        let Some(why) = self.observer.lock().postpones() else {
            return Ok(Go::On);
        };
        self.observer.lock().waiting(&why);
        while self.wait(Instant::now() + SETTLE_PAUSE, None).await? == Go::On {
            if self.observer.lock().postpones().is_none() {
                return Ok(Go::On);
            }
        }
        Ok(Go::Stop)
    }

    /// Waits until the cluster is whole and looks at it; nothing when the run is to stop.
    async fn settle(&self, fault: &PlannedFault) -> Result<Option<View>> {
        let start = Instant::now();
        let needs_leader = matches!(fault.target.nodes(), Target::Leader | Target::Follower)
            || fault.details.led_by.is_some();
        let mut told = false;
        loop {
            let view = View::take(self.ctx).await;
            let is_due = fault.awaits_transient() || fault.kind == Kind::Join;
            let Some(why_not_whole) = view.why_not_whole().filter(|_| !is_due) else {
                return Ok(Some(view));
            };
            let limit = match needs_leader && view.leader().is_none() {
                true => self.ctx.servers().map_or(LEADER_LIMIT, |servers| {
                    servers.answers_within().max(LEADER_LIMIT)
                }),
                false => SETTLE_LIMIT,
            };
            if start.elapsed() >= limit {
                return Ok(Some(view));
            }
            if !told {
                self.observer.lock().waiting(&why_not_whole);
                told = true;
            }
            if self.wait(Instant::now() + SETTLE_PAUSE, None).await? == Go::Stop {
                return Ok(None);
            }
        }
    }

    /// Waits until clients are served as before the fault, up to a limit.
    async fn until_steady(&self, limit: Duration) -> Result<()> {
        let end = Instant::now() + limit;
        while Instant::now() < end && !self.observer.lock().is_steady() {
            let next = end.min(Instant::now() + SETTLE_PAUSE);
            if self.wait(next, None).await? == Go::Stop {
                break;
            }
        }
        Ok(())
    }

    /// Faults that overlap, or one alone, until all are healed.
    async fn run_group(&self, faults: &[PlannedFault], before: View) -> Result<()> {
        let group = &Group::new(faults, before);
        let lives = (0..faults.len()).map(|place| async move {
            let left = self.run_fault(group, place).await;
            group.reach(place, Stage::Over);
            left
        });
        for left in join_all(lives).await {
            let left = match left? {
                // A server may not have been able to come back while other faults were in force.
                Some((left, _)) if faults.len() > 1 => self.heal(left, None).await?,
                left => left,
            };
            if let Some((left, error)) = left {
                self.leave_unhealed(left, &error).await?;
            }
        }
        Ok(())
    }

    /// Waits for steps of other faults, each of which has its own limit, or until the run is to stop.
    async fn until(&self, taken: impl Fn() -> bool) {
        while !taken() && !*self.stop.borrow() {
            tokio::time::sleep(TURN_PAUSE).await;
        }
    }

    /// Heals what is left of earlier faults, and returns what is still not healed. An error only when the journal can't
    /// be written.
    async fn retry(&self, limit: Option<Duration>) -> Result<Vec<(Injection, Error)>> {
        let mut still = Vec::new();
        let unhealed = std::mem::take(&mut *self.unhealed.lock());
        for left in unhealed {
            still.extend(self.heal(left, limit).await?);
        }
        Ok(still)
    }

    /// Waits, and watches the servers meanwhile, but for those that faults of the group may end.
    async fn wait(&self, until: Instant, group: Option<&Group<'_>>) -> Result<Go> {
        loop {
            self.restart_crashed(group).await?;
            let next = until.min(Instant::now() + WATCH_PAUSE);
            tokio::select! {
                biased;
                () = stopped(self.stop.clone()) => {
                    self.summary.lock().stopped = true;
                    return Ok(Go::Stop);
                }
                () = sleep_until(next) => {}
            }
            if Instant::now() >= until {
                return Ok(Go::On);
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

    /// Heals what the faults did not: every link passes, every server of the start runs.
    async fn restore(&self) {
        let is_abandoned = self.supervisor.is_abandoned();
        let limit = is_abandoned.then_some(ABANDONED_RETRY_LIMIT);
        let still = self.retry(limit).await;
        let is_lost = self.ctx.system.backups().is_some()
            && still
                .iter()
                .flatten()
                .any(|(left, _)| left.fault.kind == Kind::LoseEverything);
        let mut unhealed = match still {
            Ok(still) => still
                .iter()
                .map(|(left, error)| format!("{}: {error}", left.nemesis.kind()))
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

    async fn note(&self, record: &FaultRecord) -> Result<()> {
        self.journal.append(record).await?;
        self.supervisor.note_fault(record);
        self.observer.lock().step(record);
        Ok(())
    }
}

/// Sees to it that a server runs.
async fn revive(ctx: &Context, id: &NodeId) -> Result<()> {
    let (node, server) = (ctx.node(id)?, ctx.running_or_started(id).await?);
    if node.state(&server).await? == ProcessState::Stopped {
        node.signal(&server, Signal::Continue).await?;
    }
    Ok(())
}

/// Ends when the run is to stop; never when nobody can say so any more.
async fn stopped(mut stop: watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
}

#[cfg(test)]
#[path = "runner_tests/mod.rs"]
mod tests;
