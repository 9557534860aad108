//! Transfer: the leader is told to hand over, to a server that is named or to whom it likes.
//!
//! Takes effect when it is ordered, because from then on the leader takes no more writes; so the hand-over
//! itself is part of the outage that is measured. Proof: another server leads. There is nothing to undo;
//! healing shows that all follow one leader.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_live};
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View,
    proof_of,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;

/// For the leader to agree, a lost election and another try included.
const ORDER_LIMIT: Duration = Duration::from_secs(12);
/// Bounds the wait for another leader, and the one for a cluster that follows it.
const WAIT_LIMIT: Duration = Duration::from_secs(5);
const REFUSAL_PAUSE: Duration = Duration::from_millis(250);
const POLL_PAUSE: Duration = Duration::from_millis(20);

pub static DEFINITION: Definition = Definition {
    name: "transfer",
    description: "the leader is told to hand over to another server",
    least_nodes: 2,
    needs: &[Need::Admin],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::Leader),
    traits: |_| servers_live(FaultColor::Blue),
    create: |_| Box::new(Transfer::default()),
};

#[derive(Default)]
pub struct Transfer {
    /// Noted before it is ordered.
    ordered: bool,
}

#[async_trait]
impl Nemesis for Transfer {
    fn kind(&self) -> Kind {
        Kind::Transfer
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let nodes = Target::Leader.resolve(view, stream)?;
        let others: Vec<NodeId> = view
            .nodes()
            .into_iter()
            .filter(|node| !nodes.contains(node))
            .collect();
        let named = stream.coin();
        let mut heir = stream.pick(&others).filter(|_| named).cloned();
        if let Some(peers) = &fault.details.peers {
            let peers = peers.resolve(view, stream)?;
            heir = others
                .into_iter()
                .find(|node| peers.contains(node))
                .or(heir);
        }
        let to = heir.as_ref().map_or("any", NodeId::as_str);
        Ok(Aim {
            shape: proof_of([("to", json!(to))]),
            leader: nodes.first().cloned(),
            hit_leader: true,
            nodes,
            heir,
            ..Aim::default()
        })
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let old = &aim.nodes[0];
        self.ordered = true;
        let began = tokio::time::Instant::now();
        // An order that was refused did nothing, so it is no part of the outage.
        let at = loop {
            let at = ctx.clock.now();
            match ctx
                .admin()?
                .try_transfer(aim.heir.as_ref(), ORDER_LIMIT)
                .await?
            {
                None => break at,
                Some(refusal) if began.elapsed() > ORDER_LIMIT => {
                    return Err(Error::Failed(refusal));
                }
                Some(_) => tokio::time::sleep(REFUSAL_PAUSE).await,
            }
        };
        let handed_over = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            let Some(leader) = view.leader().filter(|leader| *leader != old) else {
                return Err(Error::NoEffect(format!(
                    "{WAIT_LIMIT:?} after {old} was told to hand over, no other server leads: {}",
                    view.summary()
                )));
            };
            let waited = (ctx.clock.now() - at) / 1_000_000;
            Ok(proof_of([
                ("before", json!(old.as_str())),
                ("leader", json!(leader.as_str())),
                ("term", json!(view.status(leader).map(|status| status.term))),
                ("seen_after_ms", json!(waited)),
            ]))
        });
        let proof = handed_over.await?;
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if !self.ordered {
            return Ok(Effect::nothing(ctx));
        }
        let whole = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            match view.why_not_whole() {
                None => Ok(view.leader().map(NodeId::to_string)),
                Some(why_not_whole) => Err(Error::Failed(format!(
                    "the cluster is not whole {WAIT_LIMIT:?} after a hand-over: {why_not_whole}"
                ))),
            }
        });
        let leader = whole.await?;
        self.ordered = false;
        Ok(Effect::now(ctx, proof_of([("all_follow", json!(leader))])))
    }
}
