//! Starts a successor beside a writer that only seems dead. The bucket holds the requests of this zombie until the fault is healed.
//!
//! New operations go to the successor. Those that the zombie has received stay there, and whatever it acknowledges must last. The
//! fault is recorded as a `hold`. Proof: both processes have started, and the successor responds.

use crate::cluster::servers::{STATE_TIMEOUT, await_response};
use crate::{Context, Effect, FaultTarget, Kind, Nemesis, Result, proof_from};
use async_trait::async_trait;
use serde_json::json;
use std::time::Duration;
use testbed::{Process, ProcessState, Signal};

pub(crate) const VARIANT: &str = "takeover";
/// How long a released zombie runs, unless it exits. The SDKs retry a failed request within this time.
const ZOMBIE_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Takeover {
    zombie: Option<Process>,
}

#[async_trait]
impl Nemesis for Takeover {
    fn kind(&self) -> Kind {
        Kind::Hold
    }

    fn limit(&self) -> Duration {
        super::disks::RECOVERY_LIMIT
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let (node, at) = (&target.nodes[0], ctx.clock.now());
        let zombie = self.zombie.insert(ctx.server(node)?).pid;
        ctx.bucket()?.replace_key(node.as_str());
        ctx.replace_machine(node, true).await?;
        ctx.forget(node);
        let successor = ctx.start_server(node).await?.pid;
        await_response(ctx, node).await?;
        Ok(Effect {
            at,
            proof: proof_from([(
                node.as_str(),
                json!(format!("process {successor} has taken over from {zombie}")),
            )]),
        })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let Some(zombie) = &self.zombie else {
            return Ok(Effect::nothing(ctx));
        };
        ctx.bucket()?.release_replaced_keys();
        let node = ctx.node(&zombie.node)?;
        let has_exited = node
            .await_state(zombie, ProcessState::Gone, ZOMBIE_TIME)
            .await
            .is_ok();
        if !has_exited {
            // It may exit just now.
            let _ = node.signal(zombie, Signal::Kill).await;
            node.await_state(zombie, ProcessState::Gone, STATE_TIMEOUT)
                .await?;
        }
        let end = if has_exited {
            "has exited"
        } else {
            "was killed"
        };
        let proof = proof_from([(
            zombie.node.as_str(),
            json!(format!("process {} {end}", zombie.pid)),
        )]);
        self.zombie = None;
        Ok(Effect::now(ctx, proof))
    }
}
