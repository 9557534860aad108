//! The `takeover` fault: starts a successor beside a writer that only seems dead. One of them stalls, and whatever either acknowledges must last.
//!
//! Proof: both processes have started, and the successor responds.

use crate::cluster::servers::{STATE_TIMEOUT, await_response};
use crate::explore::pace::SETTLING_TIME;
use crate::planning::definition::{Definition, Frequency, Lifetime, Targets, servers_survive};
use crate::planning::overlap::Overlap;
use crate::scenario::load::{Goal, LoadControl, RequestKind};
use crate::{Context, Effect, FaultTarget, Nemesis, Result, Target, proof_from};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use testbed::{NodeId, Process, ProcessState, Signal};
use tokio::time::Instant;

/// How long a released zombie runs, unless it exits. The SDKs retry a failed request within this time.
const ZOMBIE_TIME: Duration = Duration::from_secs(1);

/// Number of writes that a stalled predecessor gets. The other clients remain for the successor.
const WRITES_TO_ZOMBIE: u64 = 2;
const SEND_TIMEOUT: Duration = Duration::from_millis(300);

pub(super) static DEFINITION: Definition = Definition {
    description: "a second writer opens the bucket while the first still runs",
    min_nodes: 1,
    needs: &[],
    frequency: Frequency::Never,
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::One),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_survive(FaultColor::Amber),
    create: |_| Box::new(Takeover::default()),
};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Stalled {
    /// The bucket holds the requests of this zombie until the healing. It gets some last writes, and later ones go to the successor.
    #[default]
    Predecessor,
    /// Another step holds it during its start. The predecessor serves the clients until the healing.
    Successor,
}

#[derive(Default)]
pub(crate) struct Takeover {
    stalled: Stalled,
    load: Arc<LoadControl>,
    zombie: Option<Process>,
}

impl Takeover {
    pub fn new(stalled: Stalled, load: Arc<LoadControl>) -> Self {
        Self {
            stalled,
            load,
            zombie: None,
        }
    }

    /// Gives the zombie writes that it cannot complete. Its clients may all be waiting for it already.
    async fn send_last_writes(&self, node: &NodeId) {
        self.load.order(
            vec![node.clone()],
            RequestKind::Write,
            Goal::Sent(WRITES_TO_ZOMBIE),
        );
        let deadline = Instant::now() + SEND_TIMEOUT;
        loop {
            let were_sent = self.load.tally().sent >= WRITES_TO_ZOMBIE;
            // A request is counted just before it is sent.
            tokio::time::sleep(SETTLING_TIME).await;
            if were_sent || Instant::now() >= deadline {
                break;
            }
        }
        self.load.cancel();
    }
}

fn route_to_predecessor(ctx: &Context, node: Option<&NodeId>) {
    if let Some(replacement) = ctx.system.replacement() {
        replacement.route_to_predecessor(node);
    }
}

#[async_trait]
impl Nemesis for Takeover {
    fn limit(&self) -> Duration {
        super::disks::RECOVERY_LIMIT
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let (node, at) = (&target.nodes[0], ctx.clock.now());
        let zombie = self.zombie.insert(ctx.server(node)?).pid;
        ctx.bucket()?.replace_key(node.as_str());
        if self.stalled == Stalled::Predecessor {
            self.send_last_writes(node).await;
        }
        ctx.replace_machine(node, true).await?;
        ctx.forget(node);
        let successor = ctx.start_server(node).await?.pid;
        if self.stalled == Stalled::Successor {
            ctx.bucket()?.release_replaced_keys();
            route_to_predecessor(ctx, Some(node));
        } else {
            await_response(ctx, node).await?;
        }
        Ok(Effect {
            at,
            proof: proof_from([(
                node.as_str(),
                json!(format!("process {successor} takes over from {zombie}")),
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
        if self.stalled == Stalled::Successor {
            route_to_predecessor(ctx, None);
            // It may have lost the contest.
            if await_response(ctx, &zombie.node).await.is_err() {
                ctx.running_or_started(&zombie.node).await?;
                await_response(ctx, &zombie.node).await?;
            }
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
