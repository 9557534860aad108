//! The `maintenance` fault: runs an operator's task under load, such as a compaction, a defragmentation or a backup.
//!
//! Proof: the store reports that the task is done. Another fault may interrupt it, so it is retried. There is nothing
//! to undo. A scenario starts its tasks through `task` instead.

use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_survive,
};
use crate::planning::overlap::Overlap;
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
    proof_from,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time after which a failed task is no longer retried.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(super) static DEFINITION: Definition = Definition {
    description: "a maintenance task of the store runs under load: compaction, defragmentation, backup",
    min_nodes: 1,
    needs: &[Need::Maintenance],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 300,
    // The task determines which servers it runs on.
    targets: Targets::Always(Target::All),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_survive(FaultColor::Green),
    create: |fault| {
        Box::new(Maintenance {
            task: fault.details.task.clone(),
        })
    },
};

pub(crate) struct Maintenance {
    task: Option<String>,
}

#[async_trait]
impl Nemesis for Maintenance {
    fn limit(&self) -> Duration {
        RETRY_TIMEOUT * 4
    }

    fn select_target(
        &self,
        _fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        Ok(FaultTarget::for_serving_nodes(view.nodes(), view).seeded(stream))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let mut tasks = ctx.system.tasks();
        // Only a scenario allows for the effects of a task.
        tasks.retain(|task| task.effects.is_empty());
        let drawn = Stream::derive(target.seed(), "task")
            .pick(&tasks)
            .map(|task| task.name);
        let task = self.task.as_deref().or(drawn).unwrap_or_default();
        let (at, began, mut tries) = (ctx.clock.now(), Instant::now(), 1);
        while let Err(error) = ctx.system.run_task(task).await {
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
