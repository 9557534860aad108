//! The `kill` fault: kills servers with SIGKILL, and restarts them when healed.
//!
//! Proof: no process with the server's pid and start time exists. After healing, a new process runs and responds.

use crate::cluster::servers::{STATE_TIMEOUT, Servers, await_response};
use crate::names::named;
use crate::planning::definition::{Definition, Frequency, Lifetime, Targets, servers_may_exit};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use serde_json::{Map, json};
use testbed::page_cache::PageCache;
use testbed::{NodeId, Process, ProcessState, Signal};

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are killed (SIGKILL) and restarted",
    min_nodes: 1,
    needs: &[],
    frequency: Frequency::Rounds(2),
    lifetime: Lifetime::AsDrawn,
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
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: true,
        in_random_plans: true,
    },
    traits: |fault| match fault.target.helper() {
        Some(_) => crate::planning::definition::servers_survive(FaultColor::Red),
        None => servers_may_exit(FaultColor::Red),
    },
    create: |fault| {
        Box::new(Kill {
            restart: fault.variant_as(),
            ..Kill::default()
        })
    },
};

named! {
    /// How a killed server restarts, unless it finds its files in the page cache.
    pub enum Restart {
        /// It must read its files from the disk, as after a reboot. It loses nothing.
        Cold = "cold",
    }
}

#[derive(Default)]
pub(crate) struct Kill {
    /// Recorded before any signal is sent, and cleared once the new servers are running.
    pub(crate) killed: Servers,
    restart: Option<Restart>,
}

#[async_trait]
impl Nemesis for Kill {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.killed = Servers::on_nodes(ctx, &target.nodes)?;
        let at = self
            .killed
            .signal_all(ctx, Signal::Kill, ProcessState::Gone)
            .await?;
        for process in self.killed.iter() {
            ctx.forget(&process.node);
        }
        if self.restart == Some(Restart::Cold) {
            try_join_all(target.nodes.iter().map(|node| evict_data(ctx, node))).await?;
        }
        Ok(self.killed.effect(at, "is gone"))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let mut started = Vec::new();
        for old in self.killed.iter() {
            started.push(restart(ctx, old).await.map(|new| (old, new)));
        }
        // Report errors only now, so that one failed start does not keep the other servers down.
        let started = started.into_iter().collect::<Result<Vec<_>>>()?;
        let at = ctx.clock.now();
        let responses = started.iter().map(|(old, new)| async move {
            let waited = await_response(ctx, &new.node).await?;
            let text = format!(
                "process {} replaced {} and responded after {} ms",
                new.pid,
                old.pid,
                waited.as_millis()
            );
            Ok::<_, Error>((new.node.to_string(), json!(text)))
        });
        let proof: Map<_, _> = try_join_all(responses).await?.into_iter().collect();
        self.killed.clear();
        Ok(Effect { at, proof })
    }
}

async fn evict_data(ctx: &Context, node: &NodeId) -> Result<()> {
    let node = ctx.node(node)?;
    let data = systems::data_dir(node.as_ref());
    Ok(node.prepare_page_cache(&data, PageCache::Cold).await?)
}

/// Ensures that the old process is gone and a new one is running. Idempotent.
pub(crate) async fn restart(ctx: &Context, old: &Process) -> Result<Process> {
    let _restarting = ctx.servers()?.processes().lock_restart(&old.node).await;
    if let Some(new) = ctx.running(&old.node).await?.filter(|now| now != old) {
        return Ok(new);
    }
    ensure_dead(ctx, old).await?;
    ctx.start_server(&old.node).await
}

/// Kills a server unless it has already exited, and unregisters it.
pub(crate) async fn ensure_dead(ctx: &Context, server: &Process) -> Result<()> {
    let node = ctx.node(&server.node)?;
    if node.state(server).await? != ProcessState::Gone {
        node.signal(server, Signal::Kill).await?;
        node.await_state(server, ProcessState::Gone, STATE_TIMEOUT)
            .await?;
    }
    ctx.forget(&server.node);
    Ok(())
}
