//! Waits until a returning server has all the data that the cluster had when it returned.
//!
//! Stores report their progress in different ways, or not at all. The best available [`Goal`] is used.

use crate::cluster::servers::STATUS_TIMEOUT;
use crate::{Context, Error, Result, View};
use checker::store::BLOCK;
use checker::{Key, Op, Outcome, Ret, Value};
use std::time::Duration;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// The first key of the block that faults write to. These keys appear in no history; `workloads::keys` lists the other
/// blocks.
pub(crate) const FIRST_KEY: i64 = 1_027 * BLOCK;
/// The operation that reads the marker.
pub(crate) const MARKER: Op = Op::Read {
    key: Key::Int(FIRST_KEY),
};
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Interval between two checks of whether the server has exited.
const EXIT_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum time to retry writing the marker to the other servers.
const MARKER_TIMEOUT: Duration = Duration::from_secs(10);

/// The condition under which a server counts as caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// The server has applied this log index.
    Index(u64),
    /// The server's local copy holds this value, which was written while it was absent.
    Marker(i64),
    /// The server reports that it is ready, which proves nothing about its data.
    Ready,
}

impl Goal {
    /// Returns the goal of a server that is about to return.
    pub async fn set(ctx: &Context, absent: &NodeId) -> Self {
        let view = View::without(ctx, std::slice::from_ref(absent)).await;
        let (system, index) = (ctx.system.as_ref(), highest_index(&view));
        let has_raft_log = system
            .monitor()
            .is_some_and(|monitor| monitor.reports_log_start());
        if !has_raft_log && let Some(marker) = write_marker(ctx, absent).await {
            return Self::Marker(marker);
        }
        if has_raft_log || view.responses().any(|(_, status)| status.applied.is_some()) {
            Self::Index(index)
        } else {
            Self::Ready
        }
    }

    /// Returns the goal as it appears in a proof.
    pub fn to_json(self) -> serde_json::Value {
        match self {
            Self::Index(index) => index.into(),
            Self::Marker(_) => "a write from its absence".into(),
            Self::Ready => "readiness".into(),
        }
    }

    /// Waits until the server has reached the goal, and returns the time at which that was observed. Calls `on_status`
    /// with each status.
    pub async fn await_reached(
        self,
        ctx: &Context,
        node: &NodeId,
        timeout: Duration,
        on_status: impl Fn(&systems::ServerStatus) + Sync,
    ) -> Result<u64> {
        let query = || async {
            let status = ctx
                .status(
                    node,
                    STATUS_TIMEOUT.max(ctx.system.properties().slow_response_threshold),
                )
                .await;
            let status = status
                .map_err(|_| Error::Failed(format!("{node} does not respond after its return")))?;
            on_status(&status);
            match self.missing(ctx, node, status.applied).await {
                None => Ok(ctx.clock.now()),
                Some(missing) => Err(Error::Failed(format!(
                    "{timeout:?} after its return {node} {missing}"
                ))),
            }
        };
        unless_exited(ctx, node, crate::until(timeout, POLL_INTERVAL, query)).await
    }

    async fn missing(self, ctx: &Context, node: &NodeId, applied: Option<u64>) -> Option<String> {
        match self {
            Self::Index(goal) => (applied < Some(goal)).then(|| {
                format!(
                    "has applied {} of {goal} entries",
                    applied.unwrap_or_default()
                )
            }),
            Self::Marker(marker) => (read_marker(ctx, node).await < Some(marker))
                .then(|| "does not have the marker that was written in its absence".into()),
            Self::Ready => {
                let ready = ctx
                    .system
                    .monitor()?
                    .check_ready(node, request_timeout(ctx))
                    .await;
                ready.err().map(|error| format!("is not ready: {error}"))
            }
        }
    }
}

/// Returns the highest index that is known to be committed. Not every store reports a commit index.
pub(crate) fn highest_index(view: &View) -> u64 {
    let applied = view.responses().filter_map(|(_, status)| status.applied);
    applied.fold(view.committed(), u64::max)
}

/// Returns the timeout for catching up: `base_timeout`, extended for a store that is slow to start.
pub(crate) fn timeout(ctx: &Context, base_timeout: Duration) -> Duration {
    let start = ctx
        .servers()
        .map_or(base_timeout, |servers| servers.startup_timeout());
    base_timeout + start.saturating_sub(systems::DEFAULT_STARTUP_TIMEOUT)
}

pub(crate) fn request_timeout(ctx: &Context) -> Duration {
    Duration::from_secs(2).max(2 * ctx.system.properties().slow_response_threshold)
}

/// Fails if the server exits before `work` is done. A kill by another fault does not count, because that fault
/// unregisters the process soon afterwards.
pub(crate) async fn unless_exited<T>(
    ctx: &Context,
    node: &NodeId,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let exit = async {
        let mut exited = None;
        loop {
            let process = ctx.process(node);
            if exited.is_some() && exited == process {
                return;
            }
            let is_gone = matches!(ctx.running(node).await, Ok(None));
            exited = process.filter(|_| is_gone);
            sleep(EXIT_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        done = work => done,
        () = exit => Err(Error::Failed(format!("{node} exited while it was catching up"))),
    }
}

/// Writes a marker that is greater than all earlier ones. Returns `None` if the store does not support that, or the
/// write fails.
async fn write_marker(ctx: &Context, absent: &NodeId) -> Option<i64> {
    let marker = (ctx.clock.now() / 1_000_000) as i64 + 1;
    let write = Op::Write {
        key: Key::Int(FIRST_KEY),
        value: Value::Int(marker),
    };
    if !ctx.system.supports(&write) || !ctx.system.supports_local_read(&MARKER) {
        return None;
    }
    let deadline = Instant::now() + timeout(ctx, MARKER_TIMEOUT);
    for node in ctx.node_ids().iter().filter(|node| *node != absent).cycle() {
        let mut client = ctx.system.connect(node).await.ok()?;
        if let Outcome::Ok(_) = client.invoke(&write, request_timeout(ctx)).await {
            return Some(marker);
        }
        if Instant::now() >= deadline {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

async fn read_marker(ctx: &Context, node: &NodeId) -> Option<i64> {
    let mut client = ctx.system.connect(node).await.ok()?;
    match client.read_local(&MARKER, request_timeout(ctx)).await {
        Outcome::Ok(Ret::Value(Value::Int(marker))) => Some(marker),
        Outcome::Ok(Ret::Value(Value::Text(marker))) => marker.parse().ok(),
        _ => None,
    }
}
