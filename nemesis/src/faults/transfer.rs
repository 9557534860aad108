//! The `transfer` fault: asks the leader to transfer leadership, either to a given server or to one of its choice.
//!
//! The fault takes effect at the time of the request, because the leader accepts no more writes from then on. The
//! transfer itself is therefore part of the measured outage.
//!
//! Proof: another server is the leader. There is nothing to undo; healing verifies that all servers follow one leader.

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
use testbed::NodeId;

/// Maximum time for the leader to accept the request, including a lost election and a retry.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);
/// Maximum time to wait for a new leader, and then for the cluster to follow it.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
const REFUSAL_PAUSE: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) static DEFINITION: Definition = Definition {
    description: "the leader transfers leadership to another server",
    min_nodes: 2,
    needs: &[Need::Admin],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::Leader),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_survive(FaultColor::Blue),
    create: |_| Box::new(Transfer::default()),
};

#[derive(Default)]
pub(crate) struct Transfer {
    /// Set before the transfer is requested.
    requested: bool,
}

#[async_trait]
impl Nemesis for Transfer {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let nodes = Target::Leader.resolve(view, stream)?;
        let others: Vec<NodeId> = view
            .nodes()
            .into_iter()
            .filter(|node| !nodes.contains(node))
            .collect();
        let names_successor = stream.coin();
        let mut successor = stream.pick(&others).filter(|_| names_successor).cloned();
        if let Some(peers) = &fault.details.peers {
            let peers = peers.resolve(view, stream)?;
            successor = others
                .into_iter()
                .find(|node| peers.contains(node))
                .or(successor);
        }
        let to = successor.as_ref().map_or("any", NodeId::as_str);
        Ok(FaultTarget {
            shape: proof_from([("to", json!(to))]),
            leader: nodes.first().cloned(),
            hit_leader: true,
            nodes,
            successor,
            ..FaultTarget::default()
        })
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let old = &target.nodes[0];
        self.requested = true;
        let began = tokio::time::Instant::now();
        // A refused request has no effect, so it is not part of the outage.
        let at = loop {
            let at = ctx.clock.now();
            match ctx
                .admin()?
                .transfer_leadership(target.successor.as_ref(), REQUEST_TIMEOUT)
                .await?
            {
                None => break at,
                Some(refusal) if began.elapsed() > REQUEST_TIMEOUT => {
                    return Err(Error::Failed(refusal));
                }
                Some(_) => tokio::time::sleep(REFUSAL_PAUSE).await,
            }
        };
        let transferred = View::until(ctx, WAIT_TIMEOUT, POLL_INTERVAL, |view| {
            let Some(leader) = view.leader().filter(|leader| *leader != old) else {
                return Err(Error::NoEffect(format!(
                    "no other server is the leader {WAIT_TIMEOUT:?} after the transfer from {old}: {}",
                    view.summary()
                )));
            };
            let waited = (ctx.clock.now() - at) / 1_000_000;
            Ok(proof_from([
                ("before", json!(old.as_str())),
                ("leader", json!(leader.as_str())),
                ("term", json!(view.status(leader).map(|status| status.term))),
                ("seen_after_ms", json!(waited)),
            ]))
        });
        let proof = transferred.await?;
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if !self.requested {
            return Ok(Effect::nothing(ctx));
        }
        let healthy = View::until(ctx, WAIT_TIMEOUT, POLL_INTERVAL, |view| {
            match view.why_unhealthy() {
                None => Ok(view.leader().map(NodeId::to_string)),
                Some(reason) => Err(Error::Failed(format!(
                    "the cluster is not healthy {WAIT_TIMEOUT:?} after a leadership transfer: {reason}"
                ))),
            }
        });
        let leader = healthy.await?;
        self.requested = false;
        Ok(Effect::now(
            ctx,
            proof_from([("all_follow", json!(leader))]),
        ))
    }
}
