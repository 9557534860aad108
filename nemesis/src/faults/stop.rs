//! The `stop` fault: stops servers as a service manager does, with SIGTERM, and SIGKILL if that takes too long. Healing starts the servers again.
//!
//! Proof: as for `kill`, plus the time that each server took to exit.

use crate::cluster::servers::STATE_TIMEOUT;
use crate::cluster::servers::Servers;
use crate::faults::kill::Kill;
use crate::planning::definition::{Definition, Frequency, Lifetime, Targets, servers_may_exit};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Breach, BreachKind, Context, Effect, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use parking_lot::Mutex;
use std::os::unix::process::ExitStatusExt;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Process, ProcessState, Signal};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long a scenario waits for a server whose store states no limit. Some ignore the signal.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// A server that still runs gets SIGTERM again at this interval, since it may have refused: Redis does while it writes its first
/// log. Other stores take an early second signal as the order to exit at once.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
/// The signals of a program that has failed. An exit code says little, since many servers return one at SIGTERM.
const CRASH_SIGNALS: [(i32, &str); 6] = [
    (4, "SIGILL"),
    (5, "SIGTRAP"),
    (6, "SIGABRT"),
    (7, "SIGBUS"),
    (8, "SIGFPE"),
    (11, "SIGSEGV"),
];
/// A shell reports the signal that has killed its child as this plus its number.
const SHELL_SIGNAL_BASE: i32 = 128;

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are stopped (SIGTERM) and restarted",
    min_nodes: 1,
    needs: &[],
    frequency: Frequency::Never,
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::One),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: true,
        in_random_plans: false,
    },
    traits: |_| servers_may_exit(FaultColor::Red),
    create: |_| Box::new(GracefulStop::default()),
};

#[derive(Default)]
pub(crate) struct GracefulStop {
    restart: Kill,
    /// The limit that the store states, unless another fault excuses it.
    limit: Option<Duration>,
    /// The servers that have got an I/O error, at which they may abort. One may get it during its stop.
    damaged: Arc<Mutex<Vec<Process>>>,
    breach: Option<Breach>,
    /// The tasks that begin with the signal, when these are dropped.
    waiting_tasks: Vec<oneshot::Sender<()>>,
}

impl GracefulStop {
    pub fn new(
        limit: Option<Duration>,
        damaged: Arc<Mutex<Vec<Process>>>,
        waiting_tasks: Vec<oneshot::Sender<()>>,
    ) -> Self {
        Self {
            restart: Kill::default(),
            limit,
            damaged,
            breach: None,
            waiting_tasks,
        }
    }
}

/// Stops a server, and returns how long that took. Returns `None` if it was killed after `timeout`.
pub(super) async fn terminate(
    ctx: &Context,
    server: &Process,
    timeout: Duration,
) -> Result<Option<Duration>> {
    let (node, began) = (ctx.node(&server.node)?, Instant::now());
    node.signal(server, Signal::Terminate).await?;
    let has_exited = loop {
        let wait = REPEAT_INTERVAL.min(timeout.saturating_sub(began.elapsed()));
        if node
            .await_state(server, ProcessState::Gone, wait)
            .await
            .is_ok()
        {
            break true;
        }
        if wait < REPEAT_INTERVAL || node.signal(server, Signal::Terminate).await.is_err() {
            break false;
        }
    };
    let took = began.elapsed();
    if !has_exited && node.state(server).await? != ProcessState::Gone {
        node.signal(server, Signal::Kill).await?;
        node.await_state(server, ProcessState::Gone, STATE_TIMEOUT)
            .await?;
    }
    // A crash at a point of the shutdown may have replaced the process.
    if ctx.process(&server.node).as_ref() == Some(server) {
        ctx.forget(&server.node);
    }
    Ok(has_exited.then_some(took))
}

/// Returns a breach if a server that was sent SIGTERM at `since` has crashed. The exit status is only known on this machine.
pub(super) fn crash_at_stop(server: &Process, since: u64) -> Option<Breach> {
    let status = testbed::process::exit_status(server)?;
    let signal = status
        .signal()
        .or(status.code().map(|code| code - SHELL_SIGNAL_BASE))?;
    let (_, name) = CRASH_SIGNALS.iter().find(|(number, _)| *number == signal)?;
    Some(Breach {
        kind: BreachKind::CrashAtStop,
        node: server.node.clone(),
        description: format!("crashed with {name} after SIGTERM"),
        since,
    })
}

#[async_trait]
impl Nemesis for GracefulStop {
    fn limit(&self) -> Duration {
        self.restart.limit() + self.limit.unwrap_or(DEFAULT_TIMEOUT)
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.restart.killed = Servers::on_nodes(ctx, &target.nodes)?;
        // The signal may affect clients immediately.
        let (at, timeout) = (ctx.clock.now(), self.limit.unwrap_or(DEFAULT_TIMEOUT));
        self.waiting_tasks.clear();
        let servers = &self.restart.killed;
        let times =
            try_join_all(servers.iter().map(|server| terminate(ctx, server, timeout))).await?;
        let mut effect = servers.effect(at, "is gone");
        for (server, took) in servers.iter().zip(times) {
            effect.update_text(server.node.as_str(), |text| match took {
                Some(took) => format!("{text}, {} ms after SIGTERM", took.as_millis()),
                None => format!("{text}; it was killed {timeout:?} after SIGTERM"),
            });
            if took.is_none() && self.limit.is_some() {
                self.breach = Some(Breach {
                    kind: BreachKind::SlowShutdown,
                    node: server.node.clone(),
                    description: format!("did not exit within {timeout:?} of SIGTERM"),
                    since: at,
                });
            }
        }
        let mut undamaged = servers
            .iter()
            .filter(|server| !self.damaged.lock().contains(server));
        if let Some(crash) = undamaged.find_map(|server| crash_at_stop(server, at)) {
            self.breach = Some(crash);
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.restart.heal(ctx).await
    }

    fn take_breach(&mut self) -> Option<Breach> {
        self.breach.take()
    }
}
