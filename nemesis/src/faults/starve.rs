//! The `starve` fault: limits servers to a fifth of their CPU time, as on an overloaded machine. It suspends and
//! resumes them in short cycles, which needs no privileges and works in every environment.
//!
//! Proof: over several cycles, a server was allowed to run for at most half of the time, and the kernel counted no more
//! CPU time than that allows. After healing it is running.

use crate::cluster::servers::Servers;
use crate::planning::definition::{Definition, Frequency, Lifetime, Targets, servers_survive};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use testbed::{Node, Process, Signal};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// How long a server runs in each cycle. It is then suspended for `SUSPEND_FACTOR` times as long.
const RUN_TIME: Duration = Duration::from_millis(10);
const SUSPEND_FACTOR: u32 = 4;
/// Interval between attempts to verify the effect, and the maximum total time for that.
const VERIFY_INTERVAL: Duration = Duration::from_millis(500);
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);
/// Tolerance for CPU time. The kernel counts it in ticks, and charges each to the process that is running when it ends.
const TICK_TOLERANCE: Duration = Duration::from_millis(50);

pub(super) static DEFINITION: Definition = Definition {
    description: "servers run for only a fifth of the time, in cycles of 50 ms",
    min_nodes: 1,
    needs: &[],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 700,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Leader,
        Target::Follower,
        Target::Minority,
    ]),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Pink),
    create: |_| Box::new(Starve::default()),
};

#[derive(Default)]
pub(crate) struct Starve {
    /// Recorded before the first cycle.
    starved: Servers,
    /// The tasks that send the signals. They are aborted when the fault is dropped.
    cycles: JoinSet<()>,
    /// Set to end the tasks after their current cycle.
    should_stop: Arc<AtomicBool>,
}

/// Total time for which a server has been allowed to run, in nanoseconds.
type Granted = Arc<AtomicU64>;

#[async_trait]
impl Nemesis for Starve {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.starved = Servers::on_nodes(ctx, &target.nodes)?;
        let mut watched = Vec::new();
        for server in self.starved.iter() {
            let granted = Granted::default();
            let node = ctx.node(&server.node)?;
            let cycles = cycles(
                node.clone(),
                server.clone(),
                granted.clone(),
                self.should_stop.clone(),
            );
            self.cycles.spawn(cycles);
            watched.push(verify_cpu_time(node, server.clone(), granted));
        }
        let at = ctx.clock.now();
        let proof = try_join_all(watched).await?.into_iter().collect();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        // Wait for the tasks to finish, so that no SIGSTOP is in flight when the server is resumed.
        self.should_stop.store(true, Relaxed);
        while self.cycles.join_next().await.is_some() {}
        self.starved.resume(ctx).await
    }
}

/// Suspends and resumes a server until `should_stop` is set or the process has exited.
async fn cycles(
    node: Arc<dyn Node>,
    server: Process,
    granted: Granted,
    should_stop: Arc<AtomicBool>,
) {
    let mut run_time = RUN_TIME;
    while !should_stop.load(Relaxed) {
        if node.signal(&server, Signal::Stop).await.is_err() {
            return;
        }
        // A busy machine wakes this task late, so the suspension is scaled to the actual running time.
        sleep(run_time * SUSPEND_FACTOR).await;
        let began = Instant::now();
        if node.signal(&server, Signal::Continue).await.is_err() {
            return;
        }
        sleep(RUN_TIME).await;
        run_time = began.elapsed();
        granted.fetch_add(run_time.as_nanos() as u64, Relaxed);
    }
}

/// Verifies a server's CPU time against the time that it was allowed to run. On a busy machine, cycles vary in length,
/// so the ratio only holds over several of them.
async fn verify_cpu_time(
    node: Arc<dyn Node>,
    server: Process,
    granted: Granted,
) -> Result<(String, serde_json::Value)> {
    let (start, before) = (Instant::now(), node.cpu_time(&server).await?);
    let granted_before = granted.load(Relaxed);
    let threads = std::thread::available_parallelism().map_or(1, usize::from) as u32;
    loop {
        sleep(VERIFY_INTERVAL).await;
        let used = node.cpu_time(&server).await?.saturating_sub(before);
        let watched = start.elapsed();
        let allowed = Duration::from_nanos(granted.load(Relaxed) - granted_before);
        let text = format!(
            "ran for {} of {} ms and received {} ms of CPU time",
            allowed.as_millis(),
            watched.as_millis(),
            used.as_millis()
        );
        // The current cycle has not been counted yet.
        if allowed * 2 <= watched && used <= (allowed + RUN_TIME) * threads + TICK_TOLERANCE {
            return Ok((server.node.to_string(), json!(text)));
        }
        if watched >= VERIFY_TIMEOUT {
            return Err(Error::NoEffect(format!("{}: {text}", server.node)));
        }
    }
}
