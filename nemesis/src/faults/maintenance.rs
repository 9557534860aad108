//! The `maintenance` fault: runs an operator's task under load, such as a compaction, a defragmentation or a backup.
//!
//! Proof: the store reports that the task is done. Another fault may interrupt it, so it is retried. There is nothing
//! to undo.

use crate::definition::{Definition, Frequency, Lifetime, Need, Targets, servers_survive};
use crate::planning::overlap::Overlap;
use crate::{
    Context, Effect, Error, FaultTarget, Kind, Nemesis, PlannedFault, Result, Stream, Target, View,
    proof_from,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use serde_json::json;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// Time after which a failed task is no longer retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// A scenario goes on without a task that has not finished by then.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

pub static DEFINITION: Definition = Definition {
    name: "maintenance",
    description: "a maintenance task of the store runs under load: compaction, defragmentation, backup",
    least_nodes: 1,
    needs: &[Need::Maintenance],
    rhythm: Frequency::Rounds(1),
    lasts: Lifetime::AsDrawn,
    overhead_ms: 300,
    // The task determines which servers it runs on.
    targets: Targets::Always(Target::All),
    traits: |_| servers_survive(FaultColor::Green),
    create: |fault| {
        Box::new(Maintenance {
            task: fault.details.task.clone(),
        })
    },
};

pub(super) const OVERLAP: Overlap = Overlap {
    occupies: None,
    stops_servers: false,
    in_random_plans: false,
};

pub struct Maintenance {
    task: Option<String>,
}

/// A task that a scenario starts while other faults are active. It is tried once, and may fail or be blocked by them.
pub(crate) struct BackgroundTask {
    task: String,
    running: JoinSet<systems::Result<()>>,
}

impl BackgroundTask {
    pub fn new(task: String) -> Self {
        let running = JoinSet::new();
        Self { task, running }
    }

    /// Waits for the task, and describes its result. Returns `None` if it is still running, or has been described before.
    async fn result(&mut self, limit: Duration) -> Option<String> {
        Some(
            match timeout(limit, self.running.join_next()).await.ok()?? {
                Ok(Ok(())) => "done".to_owned(),
                Ok(Err(error)) => format!("failed: {error}"),
                Err(error) => format!("failed: {error}"),
            },
        )
    }
}

#[async_trait]
impl Nemesis for BackgroundTask {
    fn kind(&self) -> Kind {
        Kind::Maintenance
    }

    fn limit(&self) -> Duration {
        RETRY_TIMEOUT * 2
    }

    async fn inject(&mut self, ctx: &Context, _target: &FaultTarget) -> Result<Effect> {
        let (at, system, task) = (ctx.clock.now(), ctx.system.clone(), self.task.clone());
        self.running
            .spawn(async move { system.perform_upkeep(&task).await });
        let result = self.result(BLOCKED_AFTER).await;
        let proof = proof_from([
            ("task", json!(self.task)),
            (
                "result",
                json!(result.as_deref().unwrap_or("still running")),
            ),
        ]);
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let result = self.result(RETRY_TIMEOUT).await;
        self.running.shutdown().await;
        let proof = result.map(|result| proof_from([("result", json!(result))]));
        Ok(Effect::now(ctx, proof.unwrap_or_default()))
    }
}

#[async_trait]
impl Nemesis for Maintenance {
    fn kind(&self) -> Kind {
        Kind::Maintenance
    }

    fn limit(&self) -> Duration {
        RETRY_TIMEOUT * 4
    }

    fn aim(&self, _fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<FaultTarget> {
        Ok(FaultTarget::for_serving_nodes(view.nodes(), view).seeded(stream))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let drawn = Stream::derive(target.seed(), "task")
            .pick(&ctx.system.maintenance())
            .copied();
        let task = self.task.as_deref().or(drawn).unwrap_or_default();
        let (at, began, mut tries) = (ctx.clock.now(), Instant::now(), 1);
        while let Err(error) = ctx.system.perform_upkeep(task).await {
            if began.elapsed() >= RETRY_TIMEOUT {
                return Err(Error::NoEffect(format!(
                    "{task} failed {tries} times: {error}"
                )));
            }
            tries += 1;
            sleep(RETRY_PAUSE).await;
        }
        let took = began.elapsed().as_millis() as u64;
        let proof = proof_from([
            ("task", json!(task)),
            ("tries", json!(tries)),
            ("done_after_ms", json!(took)),
        ]);
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        Ok(Effect::nothing(ctx))
    }
}
