//! Kill: SIGKILL to the servers, and a new start when healed.
//!
//! Proof: the kernel knows the process with that id and start time no more; afterwards another process
//! runs and its server answers.

use crate::definition::{Definition, Lasts, Rhythm, Targets, servers_end};
use crate::servers::{STATE_LIMIT, Servers, answer};
use crate::{Aim, Context, Effect, Error, Kind, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::{Map, json};
use testbed::{Process, ProcessState, Signal};

pub static DEFINITION: Definition = Definition {
    name: "kill",
    description: "servers are killed (SIGKILL) and started again",
    least_nodes: 1,
    needs: &[],
    rhythm: Rhythm::Rounds(2),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Any(&[
        Target::Leader,
        Target::Leader,
        Target::Leader,
        Target::Follower,
        Target::Minority,
        Target::Majority,
        Target::All,
    ]),
    traits: |fault| match fault.target.helper() {
        Some(_) => crate::definition::servers_live(FaultColor::Red),
        None => servers_end(FaultColor::Red),
    },
    create: |_| Box::new(Kill::default()),
};

#[derive(Default)]
pub struct Kill {
    /// Noted before each signal, forgotten when a new server runs.
    pub(crate) killed: Servers,
}

#[async_trait]
impl Nemesis for Kill {
    fn kind(&self) -> Kind {
        Kind::Kill
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        self.killed = Servers::of(ctx, &aim.nodes)?;
        let at = self
            .killed
            .turn(ctx, Signal::Kill, ProcessState::Gone)
            .await?;
        for process in self.killed.iter() {
            ctx.forget(&process.node);
        }
        Ok(self.killed.effect(at, "is gone"))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let mut started = Vec::new();
        for old in self.killed.iter() {
            started.push(restart(ctx, old).await.map(|new| (old, new)));
        }
        // One that can't start does not keep the others down.
        let started = started.into_iter().collect::<Result<Vec<_>>>()?;
        let at = ctx.clock.now();
        let answers = started.iter().map(|(old, new)| async move {
            let waited = answer(ctx, &new.node).await?;
            let text = format!(
                "process {} took the place of {}, answered after {} ms",
                new.pid,
                old.pid,
                waited.as_millis()
            );
            Ok::<_, Error>((new.node.to_string(), json!(text)))
        });
        let proof: Map<_, _> = try_join_all(answers).await?.into_iter().collect();
        self.killed.clear();
        Ok(Effect { at, proof })
    }
}

/// Sees to it that the old process is gone and another one runs, which may have happened before.
pub(crate) async fn restart(ctx: &Context, old: &Process) -> Result<Process> {
    if let Some(new) = ctx.running(&old.node).await?.filter(|now| now != old) {
        return Ok(new);
    }
    end(ctx, old).await?;
    ctx.start_server(&old.node).await
}

/// Sees to it that a server is gone.
pub(crate) async fn end(ctx: &Context, server: &Process) -> Result<()> {
    let node = ctx.node(&server.node)?;
    if node.state(server).await? != ProcessState::Gone {
        node.signal(server, Signal::Kill).await?;
        node.await_state(server, ProcessState::Gone, STATE_LIMIT)
            .await?;
    }
    ctx.forget(&server.node);
    Ok(())
}
