//! Watches the servers recover, from the start of the load until they have recovered from the last fault.

mod failure;
mod server;
mod verification;

use super::SECOND;
use super::acknowledged::Ledgers;
use super::events::EventKind;
use super::observer::Observer;
use super::progress::{Cluster, Progress};
use super::task::{Control, Reporter};
use crate::exit::Result;
use crate::run::checks::replicas::{IdleComparison, LiveComparison};
use itertools::Itertools;
use nemesis::Context;
use nemesis::scenario::LoadControl;
use server::Server;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;
use verification::Attempts;

pub const TICK: Duration = Duration::from_millis(100);
/// The interval between measurements grows up to this during a slow recovery, so that they do not slow it down further.
const SLOW_TICK: Duration = Duration::from_millis(400);
/// An outage is proved this long after a stall would be. The check `availability` allows at least 20 s.
const OUTAGE_MARGIN: u64 = 12 * SECOND;
/// Time without progress, summed over the pauses between faults, after which the next fault waits for the server.
const POSTPONE_AFTER: u64 = 4 * SECOND;
/// Maximum time after a random fault ends that the next fault waits for the comparison of replicas.
const COMPARISON_WAIT: u64 = 2 * SECOND;
/// Maximum extension of a timeout for backoff after a long fault. TCP never waits longer between two retransmissions.
const MAX_BACKOFF: u64 = 120 * SECOND;
/// How long Linux keeps a closed connection in TIME_WAIT, during which a server without `SO_REUSEADDR` cannot bind.
const TIME_WAIT: u64 = 60 * SECOND;

#[derive(Clone, Copy)]
pub struct Settings {
    /// Maximum time from a server's start to its first response, as the store declares it.
    pub startup_timeout: u64,
    /// Whether the faults have a schedule or an explorer, whose times a routine comparison must not shift.
    pub is_scheduled: bool,
    /// Interval between measurements. It is shorter in an exploration, which waits for each result.
    pub tick: Duration,
    /// How often the data are checked after one fault, as long as the checks are inconclusive.
    pub max_verifications: u32,
    /// Whether the load and the faults wait for a catch-up. The steps of a scenario decide that themselves.
    pub awaits_catch_ups: bool,
    /// Whether the first violation ends the load.
    pub fails_fast: bool,
    /// Whether the run is a round of a search, or repeats one. A long outage then ends the load, and a crash loop is proved sooner.
    pub is_exploring: bool,
    /// Whether the integrity check follows every recovery, and not only the last.
    pub checks_integrity_under_load: bool,
}

/// What the monitor needs while a scenario has paused the load.
pub struct Idle {
    pub load: Arc<LoadControl>,
    pub comparison: Option<IdleComparison>,
}

pub struct Monitor<'a> {
    ctx: &'a Context,
    control: &'a Control,
    reporter: &'a Reporter,
    observer: Observer,
    comparison: Option<LiveComparison>,
    /// Present if scenarios can pause the load.
    pub idle: Option<Idle>,
    /// Present if acknowledged writes are read back after each recovery.
    ledgers: Option<Ledgers>,
    servers: Vec<Server>,
    settings: Settings,
    /// The fault-free period that `servers` describes.
    period: Option<u32>,
    attempts: Attempts,
    measured_at: u64,
    /// When the integrity check last passed on all servers, or `None` once it has failed.
    intact_at: Option<u64>,
}

impl<'a> Monitor<'a> {
    pub fn new(
        ctx: &'a Context,
        control: &'a Control,
        reporter: &'a Reporter,
        observer: Observer,
        comparison: Option<LiveComparison>,
        ledgers: Option<Ledgers>,
        settings: Settings,
    ) -> Self {
        Self {
            servers: ctx
                .env
                .nodes()
                .iter()
                .map(|node| Server::new(node.id()))
                .collect(),
            ctx,
            control,
            reporter,
            observer,
            comparison,
            idle: None,
            ledgers,
            settings,
            period: None,
            attempts: Attempts::new(settings.max_verifications),
            measured_at: 0,
            intact_at: Some(0),
        }
    }

    /// Returns when a server is certain not to recover, or after the load when all have recovered or the time is over.
    pub async fn run(&mut self) -> Result<()> {
        // The time at which the load ended.
        let mut finishing: Option<u64> = None;
        // When the cluster last served writes, or did not have to.
        let mut served_at = 0;
        loop {
            // No server is to blame for a backup that cannot be restored.
            if self.control.is_lost() {
                return Ok(());
            }
            let is_finishing = *self.control.finishing.lock();
            if finishing.is_none() && is_finishing.is_some() {
                finishing = Some(self.ctx.clock.now());
                self.servers
                    .iter_mut()
                    .for_each(|server| server.progress.verify_again());
            }
            for breach in std::mem::take(&mut *self.control.breaches.lock()) {
                self.reporter.record(breach)?;
            }
            let period = self.control.fault_free_period();
            // Measuring would write markers, and a server cannot prove its recovery without writes.
            let is_idle = self.idle.as_ref().is_some_and(|idle| idle.load.is_silent());
            if (period.is_none() || is_idle) && finishing.is_none() {
                *self.control.postponement.lock() = None;
                *self.control.catching_up.lock() = None;
                self.compare_idle_replicas().await?;
                served_at = self.ctx.clock.now();
                sleep(self.settings.tick).await;
                continue;
            }
            let cluster = self.measure(period).await?;
            if self.control.fault_free_period() != period {
                continue;
            }
            let now = self.ctx.clock.now();
            if self.record_failures(now, &cluster).await? {
                self.control.supervisor.abandon();
                self.control.failed.send_replace(true);
                return Ok(());
            }
            self.restart_halted()?;
            let all_recovered = self
                .servers
                .iter()
                .all(|server| server.progress.is_recovered);
            if cluster.commits || all_recovered {
                served_at = now;
            }
            self.end_at_outage(now.saturating_sub(served_at.max(self.free_since())));
            match finishing {
                Some(_) if all_recovered => return self.check_integrity(period).await.map(drop),
                Some(since) if now >= since + self.final_timeout(is_finishing == Some(true)) => {
                    return self.give_up(now, &cluster).await;
                }
                Some(_) => self.show_waiting(),
                None => {
                    *self.control.postponement.lock() = self.postponement(now);
                    let catching_up = self.catching_up(now).filter(|_| cluster.commits);
                    *self.control.catching_up.lock() =
                        catching_up.map(|server| format!("{} is catching up", server.node));
                    if let (true, Some(period)) = (all_recovered, period) {
                        self.verify(period).await?;
                    }
                }
            }
            let mut pause = self.settings.tick;
            if !all_recovered {
                let recovering = Duration::from_nanos(now.saturating_sub(self.free_since()));
                pause = (recovering / 4).clamp(pause, SLOW_TICK);
            }
            sleep(pause).await;
        }
    }

    /// Ends the round of an exploration whose cluster has been down for so long that `availability` can prove that. No single
    /// server need be to blame.
    fn end_at_outage(&self, outage: u64) {
        let is_proved = outage >= self.stall_timeout() + OUTAGE_MARGIN;
        if self.settings.is_exploring && is_proved && !self.reporter.has_announced() {
            self.control.is_down.store(true, Ordering::Relaxed);
            self.reporter
                .announce("no server has taken a write since the last fault");
        }
    }

    fn free_since(&self) -> u64 {
        self.control.faults.lock().free_since
    }

    /// Returns how long a server may make no progress.
    fn stall_timeout(&self) -> u64 {
        let backoff = self.control.faults.lock().last_duration.min(MAX_BACKOFF);
        (2 * self.settings.startup_timeout).max(10 * SECOND) + backoff
    }

    /// Returns how long the end of the run waits for servers that are advancing.
    fn final_timeout(&self, is_finishing: bool) -> u64 {
        let faults = self.control.faults.lock();
        let is_exempt = |server: &Server| faults.corrupted.contains(server.node.as_str());
        let mut waiting = self
            .servers
            .iter()
            .filter(|server| !server.progress.is_recovered);
        let only_exit = self.settings.is_exploring
            && waiting
                .clone()
                .all(|server| self.keeps_exiting(server, self.ctx.clock.now()));
        // Waiting longer could not prove a failure.
        let is_excused = waiting.all(is_exempt)
            || faults.in_force().is_some()
            || !self.ctx.system.failed_steps().is_empty();
        drop(faults);
        match (is_finishing, is_excused) {
            (true, _) => self.settings.startup_timeout.min(5 * SECOND),
            (false, true) if only_exit => 0,
            (false, true) => self.settings.startup_timeout,
            (false, false) => 3 * self.stall_timeout(),
        }
    }

    async fn measure(&mut self, period: Option<u32>) -> Result<Cluster> {
        let since = self.free_since();
        let is_new_period = std::mem::replace(&mut self.period, period) != period;
        let disk_faulted = std::mem::take(&mut self.control.faults.lock().newly_disk_faulted);
        for server in &mut self.servers {
            let process = self.ctx.process(&server.node);
            let is_new_process = server.process != process;
            server.may_have_halted |= disk_faulted.contains(server.node.as_str());
            server.may_have_halted &= !is_new_process;
            if is_new_period {
                server.progress = Progress::new(since);
            } else if is_new_process {
                server.progress = Progress::new(self.ctx.clock.now());
            }
            server.progress.must_be_in_step = self.settings.awaits_catch_ups;
            server.process = process;
        }
        let progress = Vec::from_iter(self.servers.iter().map(|server| &server.progress));
        let (measurements, cluster) = self.observer.measure(&progress, since).await;
        if self.control.fault_free_period() != period {
            return Ok(cluster);
        }
        let now = self.ctx.clock.now();
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.measured_at, now).max(since));
        let holds_all_data = self.observer.has_own_reads();
        for (server, mut measurement) in self.servers.iter_mut().zip(measurements) {
            if (self.control.supervisor.crash_loop(&server.node, now)).is_some() {
                measurement.not_ready = Some("it exits at every start".into());
                server.progress.verify_again();
            }
            let was_recovered = server.progress.is_recovered;
            server.observe(now, elapsed, measurement, &cluster, holds_all_data);
            if server.progress.is_recovered && !was_recovered {
                let node = server.node.to_string();
                self.reporter.record(EventKind::Recovered { node })?;
            }
        }
        Ok(cluster)
    }

    /// Restarts servers that stopped working at a disk fault without exiting, as their operator would.
    fn restart_halted(&mut self) -> Result<()> {
        let timeout = POSTPONE_AFTER.max(self.settings.startup_timeout / 3);
        for server in &mut self.servers {
            if server.take_restart(timeout) {
                self.control.supervisor.request_restart(&server.node);
                let node = server.node.to_string();
                self.reporter.record(EventKind::Restarted { node })?;
            }
        }
        Ok(())
    }

    /// Returns a server whose catch-up is still undecided. It is waited for as long as a loop of snapshots may take to be proved.
    fn catching_up(&self, now: u64) -> Option<&Server> {
        if !self.settings.awaits_catch_ups || now >= self.free_since() + 2 * self.stall_timeout() {
            return None;
        }
        let mut servers = self.servers.iter();
        servers.find(|server| server.progress.is_catching_up() && !self.is_exempt(server))
    }

    fn postponement(&self, now: u64) -> Option<String> {
        // A schedule may mean to hit a catch-up, but its next fault must not hide a loop.
        if let Some(server) = self.catching_up(now)
            && server.progress.snapshots > 1
        {
            return Some(format!("{} keeps installing snapshots", server.node));
        }
        let free_for = now.saturating_sub(self.free_since());
        let healing_failed = self.control.faults.lock().healing_failed;
        if free_for < 2 * self.stall_timeout() + TIME_WAIT {
            for server in self.servers.iter().filter(|server| !self.is_exempt(server)) {
                if self
                    .control
                    .supervisor
                    .crash_loop(&server.node, now)
                    .is_some()
                {
                    return Some(format!("{} exits at every start", server.node));
                }
                let seems_stuck = server.stuck_for >= POSTPONE_AFTER
                    || healing_failed && !server.progress.is_recovered;
                if seems_stuck && free_for < 2 * self.stall_timeout() {
                    return Some(format!("{} makes no progress", server.node));
                }
            }
        }
        let may_lose = self
            .ledgers
            .as_ref()
            .is_some_and(|ledgers| ledgers.losses.is_some());
        let is_due =
            (self.comparison.is_some() || self.settings.checks_integrity_under_load || may_lose)
                && self
                    .period
                    .is_some_and(|period| self.attempts.is_due(period));
        (is_due && !self.settings.is_scheduled && free_for < COMPARISON_WAIT).then(|| {
            if self.comparison.is_some() {
                "replicas are being compared"
            } else {
                "the data are being checked"
            }
            .into()
        })
    }

    fn show_waiting(&self) {
        let waiting = self
            .servers
            .iter()
            .filter(|server| !server.progress.is_recovered);
        let nodes = waiting.map(|server| &server.node).join(", ");
        self.reporter
            .progress
            .show(format!("waiting for {nodes} to recover"));
    }

    fn is_exempt(&self, server: &Server) -> bool {
        self.control
            .faults
            .lock()
            .corrupted
            .contains(server.node.as_str())
    }
}
