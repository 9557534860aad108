//! The server processes that one fault has taken hold of, signalled together.

use crate::{Aim, Context, Effect, Error, Result, View, impact};
use futures::future::{try_join, try_join_all};
use serde_json::json;
use std::time::Duration;
use testbed::{NodeId, Process, ProcessState, Signal};
use tokio::time::Instant;

/// Of the kernel, to do what a signal says.
pub(crate) const STATE_LIMIT: Duration = Duration::from_secs(5);

const ANSWER_PAUSE: Duration = Duration::from_millis(20);
pub(crate) const STATUS_LIMIT: Duration = Duration::from_millis(300);

/// See the module. Noted before anything is done to them.
#[derive(Default)]
pub(crate) struct Servers(Vec<Process>);

/// What taking these nodes down means.
pub(crate) fn aim_at(nodes: Vec<NodeId>, view: &View) -> Aim {
    let impact = impact::of(&view.nodes(), view.leader(), &nodes, &[]);
    Aim {
        leader: view.leader().cloned(),
        hit_leader: impact.leader,
        hit_majority: impact.majority,
        nodes,
        ..Aim::default()
    }
}

impl Servers {
    /// Those that run on these nodes.
    pub(crate) fn of(ctx: &Context, nodes: &[NodeId]) -> Result<Self> {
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

    /// Signals all, as close together as a loop of system calls comes, and waits for all; when the last was in that state.
    /// Both are asked for at once: on another machine each takes its time.
    pub(crate) async fn turn(
        &self,
        ctx: &Context,
        signal: Signal,
        state: ProcessState,
    ) -> Result<u64> {
        let turns = self.0.iter().map(|process| async move {
            let node = ctx.node(&process.node)?;
            let reached = node.await_state(process, state, STATE_LIMIT);
            let ((), at) = try_join(node.signal(process, signal), reached).await?;
            Ok::<_, Error>(at)
        });
        let last = try_join_all(turns).await?.into_iter().max();
        Ok(last.map_or_else(|| ctx.clock.now(), |moment| ctx.clock.time_of(moment)))
    }

    /// Has those go on that were stopped. One that has ended meanwhile has nothing to continue; its end is noticed elsewhere.
    pub(crate) async fn go_on(&mut self, ctx: &Context) -> Result<Effect> {
        let mut living = Vec::new();
        for process in &self.0 {
            if ctx.node(&process.node)?.state(process).await? != ProcessState::Gone {
                living.push(process.clone());
            }
        }
        self.0 = living;
        let at = self
            .turn(ctx, Signal::Continue, ProcessState::Running)
            .await?;
        let effect = self.effect(at, "runs");
        self.clear();
        Ok(effect)
    }

    /// That this is so of each since then.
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

/// Waits until a server answers, and says how long that took.
pub(crate) async fn answer(ctx: &Context, node: &NodeId) -> Result<Duration> {
    let start = Instant::now();
    let limit = ctx.servers()?.answers_within();
    loop {
        let error = match ctx.status(node, STATUS_LIMIT).await {
            Ok(_) => return Ok(start.elapsed()),
            Err(error) => error,
        };
        let server = ctx.server(node)?;
        let gone = ctx.node(node)?.state(&server).await? == ProcessState::Gone;
        if gone || start.elapsed() >= limit {
            let waited = start.elapsed().as_millis();
            return Err(Error::Failed(format!(
                "{node}: no answer {waited} ms after its restart: {error}"
            )));
        }
        tokio::time::sleep(ANSWER_PAUSE).await;
    }
}
