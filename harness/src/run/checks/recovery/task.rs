//! The background task of the recovery checks, and what it shares with the rest of the run.

use super::acknowledged::Ledgers;
use super::events::{self, Event, EventKind, Finding};
use super::fault_state::FaultState;
use super::integrity;
use super::invariants::Invariants;
use super::membership::Membership;
use super::monitor::{Idle, Monitor, Settings, TICK};
use super::observer::Observer;
use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::run::checks::durability::LossWatch;
use crate::run::checks::replicas::{IdleComparison, LiveComparison, Written};
use crate::run::observe::recent::Recent;
use crate::run::prepare::PreparedRun;
use checker::history::faults::FaultRecord;
use nemesis::{Breach, BreachKind, Context, Convergence, FaultJournal, IdleRequest, Supervisor};
use parking_lot::Mutex;
use results::RunDir;
use results::lines::Lines;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::{RwLock, oneshot, watch};
use tokio::time::sleep;

/// How often an exploration checks the data after one fault, as long as the checks are inconclusive.
const MAX_VERIFICATIONS: u32 = 3;

/// The last fault-free period in which all servers had recovered, and the checks of their data have ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Verification {
    pub period: u32,
    /// Why those checks were inconclusive.
    pub unchecked: Option<&'static str>,
}

/// The state that the monitor shares with the rest of the run.
#[derive(Default)]
pub struct Control {
    pub supervisor: Supervisor,
    pub(super) faults: Mutex<FaultState>,
    pub(super) postponement: Mutex<Option<String>>,
    pub(super) catching_up: Mutex<Option<String>>,
    pub(super) is_confirming_divergence: AtomicBool,
    pub(super) verification: Mutex<Verification>,
    /// The violations that the nemesis has seen, until the monitor records them.
    pub(super) breaches: Mutex<Vec<EventKind>>,
    /// A request to compare the idle replicas: whether they must be as last time, and where the result goes.
    pub(super) idle_comparison: Mutex<Option<(IdleRequest, oneshot::Sender<bool>)>>,
    /// Writers outside the history hold this for reading, so that a comparison can wait for them.
    pub unrecorded_writes: RwLock<()>,
    nemesis_has_finished: AtomicBool,
    is_lost: AtomicBool,
    /// Set when the cluster has long served no write, although no fault is in force.
    pub is_down: AtomicBool,
    /// Set when the load is over. The value is true if the monitor should finish quickly because the verdict no longer
    /// depends on it.
    pub(super) finishing: Mutex<Option<bool>>,
    /// Turns true when a server is certain not to recover.
    pub failed: watch::Sender<bool>,
}

impl Control {
    pub fn note_fault(&self, record: &FaultRecord) {
        let mut faults = self.faults.lock();
        let had_failed = faults.healing_failed;
        faults.note(record);
        let has_just_failed = faults.healing_failed && !had_failed;
        drop(faults);
        // The next fault may be due before the monitor has measured the servers again.
        if has_just_failed {
            *self.postponement.lock() = Some("a server has not returned".into());
        }
    }

    pub fn note_breach(&self, breach: Breach, now: u64) {
        let finding = |symptom: &str| Finding {
            node: breach.node.to_string(),
            symptom: symptom.to_owned(),
            description: breach.description.clone(),
            error: None,
            last_good: breach.since,
            first_bad: now,
        };
        self.breaches.lock().push(match breach.kind {
            BreachKind::CrashAtStop => EventKind::Crashed(finding("crash-at-stop")),
            BreachKind::SlowShutdown => EventKind::Failed(finding("slow-shutdown")),
            BreachKind::StuckTask => EventKind::Failed(finding("stuck-task")),
            BreachKind::NoFailover => EventKind::Failed(finding("no-failover")),
            BreachKind::MinorityWrite => EventKind::StatusViolated(finding("minority-write")),
        });
    }

    pub fn request_idle_comparison(&self, request: IdleRequest) -> Convergence {
        let (result, convergence) = oneshot::channel();
        *self.idle_comparison.lock() = Some((request, result));
        convergence
    }

    /// Ends the run, because all data are lost and the restore has failed.
    pub fn give_up_cluster(&self) {
        self.is_lost.store(true, Ordering::Relaxed);
        self.supervisor.abandon();
        self.failed.send_replace(true);
    }

    /// Returns whether [`Self::give_up_cluster`] was called.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Returns why the next fault should wait, if it should.
    pub fn postponement(&self) -> Option<String> {
        if self.is_confirming_divergence.load(Ordering::Relaxed) {
            return Some("replicas seem to differ".into());
        }
        self.postponement.lock().clone()
    }

    /// Returns which server is still catching up under load, until that is decided or has taken too long.
    pub fn catching_up(&self) -> Option<String> {
        self.catching_up.lock().clone()
    }

    /// Returns whether all servers have recovered from the last fault, and their data have been checked.
    pub fn has_verified(&self) -> bool {
        let period = self.verification.lock().period;
        self.fault_free_period() == Some(period)
    }

    /// Returns why the last checks of the data were inconclusive, if they were.
    pub fn why_unchecked(&self) -> Option<&'static str> {
        self.verification.lock().unchecked
    }

    /// Makes the monitor take over the restarting of servers.
    pub fn nemesis_has_finished(&self) {
        self.nemesis_has_finished.store(true, Ordering::Relaxed);
    }

    /// Returns the number of faults so far, if none is in force.
    pub(super) fn fault_free_period(&self) -> Option<u32> {
        let faults = self.faults.lock();
        faults.in_force().is_none().then_some(faults.begun)
    }
}

/// A handle of the running task. Dropping it stops the task.
pub struct RecoveryMonitor {
    pub control: Arc<Control>,
    task: tokio::task::JoinSet<Result<()>>,
}

impl RecoveryMonitor {
    /// Starts the task. It sets `violated` as soon as the run is certain to be invalid.
    pub fn start(
        prepared: &PreparedRun,
        ctx: Context,
        directory: &RunDir,
        (recent, written, losses): (Recent, Written, Option<Arc<LossWatch>>),
        progress: crate::progress::Progress,
        violated: watch::Sender<bool>,
    ) -> Result<Self> {
        let control = Arc::new(Control::default());
        control.faults.lock().lag_may_wipe =
            (ctx.system.snapshots()).is_some_and(|snapshots| snapshots.rules().repairs_by_wipe);
        let startup_timeout = crate::run::servers::startup_timeout(ctx.system.as_ref());
        let reporter = Reporter {
            events: events::create(directory)?,
            clock: ctx.clock,
            progress,
            violated,
        };
        // A plan that paces itself measures recovery times, which the reads of a comparison would disturb.
        let spec = &prepared.spec;
        let compares = spec.compare_replicas && spec.nodes > 1 && !prepared.plan.paces_itself();
        let comparison = compares.then(|| {
            LiveComparison::new(ctx.clone(), written.clone(), prepared.explorer.is_some())
        });
        // Timers go on while the load is paused, and may change the state.
        let is_really_idle = spec.maintenance != Some(true) && prepared.backups().is_none();
        let idle = prepared.load_control().map(|load| Idle {
            load,
            comparison: spec
                .compare_replicas
                .then(|| IdleComparison::new(ctx.clone(), written.clone(), is_really_idle)),
        });
        let reads_back = (losses.is_some() || spec.fail_fast && !prepared.may_roll_back())
            && !prepared.plan.paces_itself();
        let ledgers = reads_back.then_some(Ledgers { written, losses });
        let probes = prepared.probes;
        let settings = Settings {
            startup_timeout: startup_timeout.as_nanos() as u64,
            is_scheduled: !spec.schedule.is_empty() || prepared.explorer.is_some(),
            tick: if prepared.explorer.is_some() {
                TICK / 2
            } else {
                TICK
            },
            checks_integrity_under_load: integrity::is_available(ctx.system.as_ref())
                && !prepared.plan.paces_itself(),
            awaits_catch_ups: prepared.explorer.is_none(),
            fails_fast: spec.fail_fast,
            is_exploring: prepared.explorer.is_some() && spec.fail_fast,
            max_verifications: prepared.explorer.as_ref().map_or(1, |_| MAX_VERIFICATIONS),
        };
        let (journal, shared) = (FaultJournal::create(directory.path())?, control.clone());
        let mut task = tokio::task::JoinSet::new();
        task.spawn(async move {
            let observer = Observer::new(ctx.clone(), recent.clone(), probes).await;
            let checks_status = !observer.has_several_logs;
            let mut invariants = Invariants::new(settings.startup_timeout);
            let mut monitor = Monitor::new(&ctx, &shared, &reporter, observer, comparison, ledgers, settings);
            monitor.idle = idle;
            tokio::select! {
                monitor_result = monitor.run() => monitor_result?,
                failure = supervise(&shared, &ctx, &journal) => return Err(failure),
                failure = check_status(&mut invariants, &shared, &recent, &reporter), if checks_status => return Err(failure),
            }
            reporter.record(EventKind::Finished {
                invariants: invariants.is_applicable,
            })
        });
        Ok(Self { control, task })
    }

    /// Waits until every server has recovered, one is certain not to, or the time is over.
    pub async fn finish(&mut self, is_finishing: bool, interrupt: &Interrupt) -> Result<()> {
        *self.control.finishing.lock() = Some(is_finishing);
        let joined = tokio::select! {
            joined = self.task.join_next() => joined,
            () = interrupt.wait() => {
                *self.control.finishing.lock() = Some(true);
                self.task.join_next().await
            }
        };
        match joined {
            Some(Err(error)) => Err(Failure::harness(format!(
                "the recovery monitor failed: {error}"
            ))),
            Some(Ok(monitor_result)) => monitor_result,
            None => Ok(()),
        }
    }
}

/// Writes events to the file, and announces violations.
pub(super) struct Reporter {
    events: Lines<Event>,
    clock: nemesis::Clock,
    pub progress: crate::progress::Progress,
    violated: watch::Sender<bool>,
}

impl Reporter {
    /// Announces a violation that another check will prove.
    pub fn announce(&self, violation: &str) {
        self.progress.note(&format!("violation: {violation}"));
        self.violated.send_replace(true);
    }

    /// Returns whether any check has announced a violation.
    pub fn has_announced(&self) -> bool {
        *self.violated.borrow()
    }

    pub fn record(&self, kind: EventKind) -> Result<()> {
        if let EventKind::Failed(finding)
        | EventKind::Crashed(finding)
        | EventKind::ReplicaDiverged(finding)
        | EventKind::DigestDiffered(finding)
        | EventKind::IntegrityFailed(finding)
        | EventKind::StatusViolated(finding) = &kind
        {
            self.announce(&format!("{} {}", finding.node, finding.description));
        }
        let time = self.clock.now();
        Ok(self.events.append(&Event { time, kind })?)
    }
}

/// Restarts servers once the nemesis no longer does. Returns only if the journal cannot be written.
async fn supervise(control: &Control, ctx: &Context, journal: &FaultJournal) -> Failure {
    loop {
        if control.nemesis_has_finished.load(Ordering::Relaxed)
            && let Err(error) = control.supervisor.poll(ctx, journal, &|_| true).await
        {
            return error.into();
        }
        sleep(2 * TICK).await;
    }
}

/// Checks the status samples up to the first violation. Returns only if that cannot be recorded.
async fn check_status(
    invariants: &mut Invariants,
    control: &Control,
    recent: &Recent,
    reporter: &Reporter,
) -> Failure {
    let mut membership = Membership::default();
    let finding = loop {
        sleep(TICK).await;
        let faults = control.faults.lock();
        let found = recent.all_newest().iter().find_map(|sample| {
            if faults.resets(&sample.node) {
                invariants.forget(&sample.node);
            } else if !sample.up || faults.stalls(&sample.node) {
                invariants.interrupt(&sample.node);
            } else {
                return invariants.observe(sample);
            }
            None
        });
        let found =
            found.or_else(|| membership.observe(faults.removed_member(), &recent.all_newest()));
        if let Some(finding) = found {
            break finding;
        }
    };
    match reporter.record(EventKind::StatusViolated(finding)) {
        Ok(()) => std::future::pending().await,
        Err(failure) => failure,
    }
}
