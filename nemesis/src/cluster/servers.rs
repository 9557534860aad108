//! Signals the server processes that one fault targets, and waits for servers to respond.

use crate::cluster::impact;
use crate::{Context, Effect, Error, FaultTarget, Result, View};
use futures::future::{try_join, try_join_all};
use serde_json::json;
use std::time::Duration;
use testbed::{NodeId, Process, ProcessState, Signal};
use tokio::time::Instant;

/// Maximum time for a signal to take effect.
pub(crate) const STATE_TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(300);

/// The server processes that one fault targets. They are recorded before any of them is signalled.
#[derive(Default)]
pub(crate) struct Servers(Vec<Process>);

/// Returns the [`FaultTarget`] for taking these nodes down, with its impact.
pub(crate) fn target_nodes(nodes: Vec<NodeId>, view: &View) -> FaultTarget {
    let impact = impact::compute(&view.nodes(), view.leader(), &nodes, &[]);
    FaultTarget {
        leader: view.leader().cloned(),
        hit_leader: impact.leader,
        hit_majority: impact.majority,
        nodes,
        ..FaultTarget::default()
    }
}

impl Servers {
    /// Returns the server processes of these nodes.
    pub(crate) fn on_nodes(ctx: &Context, nodes: &[NodeId]) -> Result<Self> {
        let servers = nodes.iter().map(|node| ctx.server(node));
        Ok(Self(servers.collect::<Result<_>>()?))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Process> {
        self.0.iter()
    }

    pub(crate) fn extend(&mut self, servers: impl IntoIterator<Item = Process>) {
        self.0.extend(servers);
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&Process) -> bool) {
        self.0.retain(keep);
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Signals all servers as simultaneously as possible, and returns the time at which the last one reached `state`.
    /// The signal and the wait are requested concurrently, because each takes a round trip on a remote machine.
    pub(crate) async fn signal_all(
        &self,
        ctx: &Context,
        signal: Signal,
        state: ProcessState,
    ) -> Result<u64> {
        let signals = self.0.iter().map(|process| async move {
            let node = ctx.node(&process.node)?;
            let reached = node.await_state(process, state, STATE_TIMEOUT);
            let ((), at) = try_join(node.signal(process, signal), reached).await?;
            Ok::<_, Error>(at)
        });
        let last = try_join_all(signals).await?.into_iter().max();
        Ok(last.map_or_else(|| ctx.clock.now(), |moment| ctx.clock.time_of(moment)))
    }

    /// Resumes the suspended servers. Those that have exited are skipped; the supervisor reports them.
    pub(crate) async fn resume(&mut self, ctx: &Context) -> Result<Effect> {
        let mut live = Vec::new();
        for process in &self.0 {
            if ctx.node(&process.node)?.state(process).await? != ProcessState::Gone {
                live.push(process.clone());
            }
        }
        self.0 = live;
        let at = self
            .signal_all(ctx, Signal::Continue, ProcessState::Running)
            .await?;
        let effect = self.effect(at, "is running");
        self.clear();
        Ok(effect)
    }

    /// Returns an effect whose proof states `what` about each process.
    pub(crate) fn effect(&self, at: u64, what: &str) -> Effect {
        let lines = self.0.iter().map(|process| {
            let text = json!(format!("process {} {what}", process.pid));
            (process.node.to_string(), text)
        });
        Effect {
            at,
            proof: lines.collect(),
        }
    }
}

/// Waits until a server responds, and returns how long that took.
pub(crate) async fn await_response(ctx: &Context, node: &NodeId) -> Result<Duration> {
    let start = Instant::now();
    let limit = ctx.servers()?.startup_timeout();
    loop {
        let error = match ctx.brief_status(node, STATUS_TIMEOUT).await {
            Ok(_) => return Ok(start.elapsed()),
            Err(error) => error,
        };
        let server = ctx.server(node)?;
        let gone = ctx.node(node)?.state(&server).await? == ProcessState::Gone;
        if gone || start.elapsed() >= limit {
            let waited = start.elapsed().as_millis();
            // The server may have exited after the request had failed.
            let exit = ctx.servers()?.processes().exit_report(node).await;
            let error = exit.map_or(error.to_string(), |exit| exit.to_string());
            return Err(Error::Failed(format!(
                "{node}: no response {waited} ms after its restart: {error}"
            )));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
