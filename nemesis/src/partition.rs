//! Partition: links between nodes are cut, and mended when healed. Links to the clients stay: a node that
//! is alone can still be asked, which is when stale answers would show.
//!
//! Proof: probes do not arrive over any cut link and do arrive over every other one; the cut links
//! counted what they dropped; afterwards, probes arrive over all.

use crate::deck::{self, Deck, Draw};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_live};
use crate::impairments::{Impaired, Impairment};
use crate::links::{self, Link, Shape};
use crate::plan::Variant;
use crate::schedule::Schedule;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, impact,
    proof_of,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::join_all;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use testbed::{Network, NodeId};
use tokio::time::Instant;

/// A probe that has not arrived by then is taken for lost: many times a round trip.
const LOST_AFTER: Duration = Duration::from_millis(150);
const ARRIVES_WITHIN: Duration = Duration::from_millis(1000);
/// For all links that were mended, or are no longer slow.
const OPENS_WITHIN: Duration = Duration::from_secs(5);

pub static DEFINITION: Definition = Definition {
    name: "partition",
    description: "nodes can't reach each other: one, halves, ring, bridge, one-way",
    least_nodes: 2,
    needs: &[Need::Links],
    rhythm: Rhythm::Rounds(2),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(deal),
    traits: |_| servers_live(FaultColor::Amber),
    create: |_| Box::new(Partition::default()),
};

#[derive(Default)]
pub struct Partition(Impaired);

#[async_trait]
impl Nemesis for Partition {
    fn kind(&self) -> Kind {
        Kind::Partition
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let nodes = view.nodes();
        let mut hit = fault.target.resolve(view, stream)?;
        let mut direction = None;
        let first = hit[0].clone();
        let cuts = match fault.way().unwrap_or(Shape::One) {
            Shape::One | Shape::LeaderAlone if hit == nodes => links::all(&nodes),
            Shape::One | Shape::LeaderAlone => links::isolate(&hit, &nodes),
            Shape::Halves => {
                // Exactly half when their number is even, which leaves no majority.
                let mut drawn = nodes.clone();
                stream.shuffle(&mut drawn);
                if fault.target.is_particular() {
                    drawn.sort_by_key(|node| !hit.contains(node));
                }
                hit = drawn[..(nodes.len() / 2).max(fault.target.named().len())].to_vec();
                hit.sort_by_key(|node| nodes.iter().position(|other| other == node));
                links::isolate(&hit, &nodes)
            }
            Shape::MajorityRing => links::majority_ring(&nodes, stream),
            Shape::Bridge => links::bridge(&first, &nodes, stream),
            Shape::OneWay => {
                let outgoing = stream.coin();
                direction = Some(if outgoing { "can't send" } else { "can't hear" });
                links::one_way(&first, outgoing, &nodes)
            }
        };
        let cuts = with_peers(cuts, &hit, fault, view, stream)?;
        Ok(aim_at(hit, cuts, view, direction))
    }

    /// Cuts the links, then shows that exactly these are cut.
    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let (network, links) = (network(ctx)?, &aim.cuts);
        let at = self.0.begin(ctx, links, Impairment::Cut).await?;
        // Read after the cut, which it would delay; the probes that are to be dropped come later still.
        let before = dropped(network.as_ref(), links).await?;

        let mut kept = links::all(&ctx.node_ids());
        kept.retain(|link| !links.contains(link) && !self.0.is_disturbed(ctx, link));
        let (over_cut, over_kept) = futures::future::join(
            probe(network.as_ref(), links, LOST_AFTER),
            probe(network.as_ref(), &kept, ARRIVES_WITHIN),
        )
        .await;
        if let Some((link, _)) = over_cut?.into_iter().find(|(_, arrived)| *arrived) {
            return Err(Error::NoEffect(format!(
                "a probe passed the cut link {link}"
            )));
        }
        let mut kept = over_kept?;
        kept.retain(|(link, _)| !self.0.is_disturbed(ctx, link));
        if let Some((link, _)) = kept.iter().find(|(_, arrived)| !*arrived) {
            return Err(Error::Failed(format!(
                "a probe was lost on {link}, which is not cut"
            )));
        }
        let after = dropped(network.as_ref(), links).await?;
        let dropped = after.saturating_sub(before);
        if dropped == 0 && !links.is_empty() {
            return Err(Error::NoEffect("no cut link dropped anything".into()));
        }
        let proof = proof_of([
            ("links_cut", json!(links.len())),
            ("links_kept", json!(kept.len())),
            ("probes_lost", json!(links.len())),
            ("probes_arrived", json!(kept.len())),
            ("dropped", json!(dropped)),
        ]);
        Ok(Effect { at, proof })
    }

    /// Mends what was cut, then shows that it passes again.
    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        reopen(ctx, &mut self.0, ARRIVES_WITHIN, |link| {
            format!("nothing passes the mended link {link}")
        })
        .await
    }
}

/// What partitions are drawn from: every shape in turn, and whom it hits.
fn deal(schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let nodes = schedule.nodes;
    let mut shapes = Deck::new(seed, "variants", schedule.shapes.clone());
    let mut one_way = Deck::new(seed, "one-way", vec![Target::Leader, Target::One]);
    deck::by(move |asked| {
        let shape = shapes.draw();
        let target = match shape {
            Some(Shape::LeaderAlone) => Target::Leader,
            // Of two, each half is one.
            Some(Shape::Halves) if nodes < 3 => Target::One,
            Some(Shape::Halves) => Target::Minority,
            Some(Shape::MajorityRing) => Target::All,
            Some(Shape::OneWay) => Draw::draw(&mut one_way, asked).1,
            _ => asked.cloned().unwrap_or(Target::One),
        };
        (shape.map(Variant::Partition), target)
    })
}

/// Of these links, those between the nodes that are hit and the `peers` of the fault, if it names any.
pub(crate) fn with_peers(
    mut links: Vec<Link>,
    hit: &[NodeId],
    fault: &PlannedFault,
    view: &View,
    stream: &mut Stream,
) -> Result<Vec<Link>> {
    if let Some(target) = &fault.details.peers {
        let peers = target.resolve(view, stream)?;
        let joins = |one, other| hit.contains(&one) && peers.contains(&other);
        links.retain(|Link { from, to }| {
            joins(from.clone(), to.clone()) || joins(to.clone(), from.clone())
        });
        if links.is_empty() {
            return Err(Error::Failed(format!(
                "there is no link between `{}` and `{target}`",
                fault.target
            )));
        }
    }
    Ok(links)
}

/// What cutting these links means, with who still reaches whom for the reader.
pub(crate) fn aim_at(
    nodes: Vec<NodeId>,
    cuts: Vec<Link>,
    view: &View,
    direction: Option<&str>,
) -> Aim {
    let all = view.nodes();
    let impact = impact::of(&all, view.leader(), &[], &cuts);
    let reach = links::reachable(&all, &cuts)
        .into_iter()
        .map(|(node, seen)| {
            let seen: Vec<_> = seen.iter().map(NodeId::as_str).collect();
            (node.to_string(), json!(seen.join(" ")))
        });
    let mut shape = proof_of([("reach", Value::Object(reach.collect()))]);
    if let Some(direction) = direction {
        shape.insert("direction".into(), json!(direction));
    }
    Aim {
        leader: view.leader().cloned(),
        hit_leader: impact.leader,
        hit_majority: impact.majority,
        nodes,
        cuts,
        shape,
        links: Vec::new(),
        heir: None,
    }
}

pub(crate) fn network(ctx: &Context) -> Result<Arc<dyn Network>> {
    ctx.env.network().ok_or_else(|| {
        let name = ctx.env.name();
        Error::Refused(format!("environment {name} has no links that can be cut"))
    })
}

async fn dropped(network: &dyn Network, links: &[Link]) -> Result<u64> {
    let counters = network.counters_of_all(links).await?;
    Ok(counters.iter().map(|counters| counters.cut).sum())
}

pub(crate) async fn probe(
    network: &dyn Network,
    links: &[Link],
    limit: Duration,
) -> Result<Vec<(Link, bool)>> {
    let probes = links.iter().map(|link| async move {
        let arrived = network.probe(&link.from, &link.to, limit).await?;
        Ok::<_, Error>((link.clone(), arrived))
    });
    join_all(probes).await.into_iter().collect()
}

/// Ends what a fault has done to links, and waits until a probe passes within so long on each that no other fault has. An
/// error says why one is not open.
pub(crate) async fn reopen(
    ctx: &Context,
    impaired: &mut Impaired,
    within: Duration,
    why_not: fn(&Link) -> String,
) -> Result<Effect> {
    if impaired.links.is_empty() {
        return Ok(Effect::nothing(ctx));
    }
    let network = network(ctx)?;
    let at = impaired.end(ctx).await?;
    let end = Instant::now() + OPENS_WITHIN;
    let (mut silent, mut open) = (impaired.links.clone(), 0);
    loop {
        silent.retain(|link| !impaired.is_disturbed(ctx, link));
        match silent.first() {
            None => break,
            Some(link) if Instant::now() >= end => return Err(Error::Failed(why_not(link))),
            Some(_) => {}
        }
        let mut lost = probe(network.as_ref(), &silent, within).await?;
        lost.retain(|(_, arrived)| !*arrived);
        open += silent.len() - lost.len();
        silent = lost.into_iter().map(|(link, _)| link).collect();
    }
    let mut proof = proof_of([("probes_arrived", json!(open))]);
    if open < impaired.links.len() {
        proof.insert(
            "links_of_other_faults".into(),
            json!(impaired.links.len() - open),
        );
    }
    impaired.links.clear();
    Ok(Effect { at, proof })
}
