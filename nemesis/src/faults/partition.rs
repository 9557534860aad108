//! The `partition` fault: blocks links between nodes, and unblocks them when healed. Links to the clients stay open, so
//! an isolated node still receives requests, which exposes stale reads.
//!
//! Proof: probes are lost on every blocked link and arrive on every other one, and the blocked links count dropped
//! packets. After healing, probes arrive on all links.

use crate::cluster::impact;
use crate::cluster::impairments::{Impaired, Impairment};
use crate::cluster::links::{self, Link, Shape};
use crate::planning::deck::{self, Deck, Draw};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_survive,
};
use crate::planning::overlap::Overlap;
use crate::planning::plan::Variant;
use crate::planning::schedule::Schedule;
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
    proof_from,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::join_all;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use testbed::{Network, NodeId};
use tokio::time::Instant;

/// Time after which a probe counts as lost. This is many times the round-trip time.
const LOST_AFTER: Duration = Duration::from_millis(150);
const ARRIVAL_TIMEOUT: Duration = Duration::from_millis(1000);
/// Maximum time for all healed links to pass a probe.
const HEAL_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) static DEFINITION: Definition = Definition {
    description: "nodes cannot reach each other: one, halves, ring, bridge, one-way",
    min_nodes: 2,
    needs: &[Need::Links],
    frequency: Frequency::Rounds(2),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(create_deck),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Amber),
    create: |_| Box::new(Partition::default()),
};

#[derive(Default)]
pub(crate) struct Partition(Impaired);

#[async_trait]
impl Nemesis for Partition {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let nodes = view.nodes();
        let mut target_nodes = fault.target.resolve(view, stream)?;
        let mut direction = None;
        let first = target_nodes[0].clone();
        let cuts = match fault.variant_as().unwrap_or(Shape::One) {
            Shape::One | Shape::LeaderAlone if target_nodes == nodes => links::all(&nodes),
            Shape::One | Shape::LeaderAlone => links::isolate(&target_nodes, &nodes),
            Shape::Halves => {
                // An even number of nodes is split exactly in half, which leaves no majority.
                let mut drawn = nodes.clone();
                stream.shuffle(&mut drawn);
                if fault.target.is_particular() {
                    drawn.sort_by_key(|node| !target_nodes.contains(node));
                }
                target_nodes = drawn[..(nodes.len() / 2).max(fault.target.named().len())].to_vec();
                target_nodes.sort_by_key(|node| nodes.iter().position(|other| other == node));
                links::isolate(&target_nodes, &nodes)
            }
            Shape::MajorityRing => links::majority_ring(&nodes, stream),
            Shape::Bridge => links::bridge(&first, &nodes, stream),
            Shape::OneWay => {
                let outgoing = stream.coin();
                direction = Some(if outgoing { "can't send" } else { "can't hear" });
                links::one_way(&first, outgoing, &nodes)
            }
        };
        let cuts = with_peers(cuts, &target_nodes, fault, view, stream)?;
        Ok(target_links(target_nodes, cuts, view, direction))
    }

    /// Blocks the links, then verifies that exactly these are blocked.
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let (network, links) = (network(ctx)?, &target.cuts);
        let at = self.0.begin(ctx, links, Impairment::Cut).await?;
        // Read the counters after blocking, so as not to delay it. The probes are sent later still.
        let before = dropped(network.as_ref(), links).await?;

        let mut intact = links::all(&ctx.node_ids());
        intact.retain(|link| !links.contains(link) && !self.0.is_disturbed(ctx, link));
        let (cut_probes, intact_probes) = futures::future::join(
            probe(network.as_ref(), links, LOST_AFTER),
            probe(network.as_ref(), &intact, ARRIVAL_TIMEOUT),
        )
        .await;
        if let Some((link, _)) = cut_probes?.into_iter().find(|(_, arrived)| *arrived) {
            return Err(Error::NoEffect(format!(
                "a probe passed the blocked link {link}"
            )));
        }
        let mut intact = intact_probes?;
        intact.retain(|(link, _)| !self.0.is_disturbed(ctx, link));
        if let Some((link, _)) = intact.iter().find(|(_, arrived)| !*arrived) {
            return Err(Error::Failed(format!(
                "a probe was lost on {link}, which is not blocked"
            )));
        }
        let after = dropped(network.as_ref(), links).await?;
        let dropped = after.saturating_sub(before);
        if dropped == 0 && !links.is_empty() {
            return Err(Error::NoEffect("no blocked link dropped a packet".into()));
        }
        let proof = proof_from([
            ("links_cut", json!(links.len())),
            ("links_kept", json!(intact.len())),
            ("probes_lost", json!(links.len())),
            ("probes_arrived", json!(intact.len())),
            ("dropped", json!(dropped)),
        ]);
        Ok(Effect { at, proof })
    }

    /// Unblocks the links, then verifies that probes pass again.
    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        reopen(ctx, &mut self.0, ARRIVAL_TIMEOUT, |link| {
            format!("no probe passes the healed link {link}")
        })
        .await
    }
}

/// Returns a source that draws every shape in turn, each with a suitable target.
fn create_deck(schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let nodes = schedule.nodes;
    let mut shapes = Deck::new(seed, "variants", schedule.shapes.clone());
    let mut one_way = Deck::new(seed, "one-way", vec![Target::Leader, Target::One]);
    deck::from_fn(move |requested| {
        let shape = shapes.draw();
        let target = match shape {
            Some(Shape::LeaderAlone) => Target::Leader,
            // With two nodes, each half is a single node.
            Some(Shape::Halves) if nodes < 3 => Target::One,
            Some(Shape::Halves) => Target::Minority,
            Some(Shape::MajorityRing) => Target::All,
            Some(Shape::OneWay) => Draw::draw(&mut one_way, requested).1,
            _ => requested.cloned().unwrap_or(Target::One),
        };
        (shape.map(Variant::Partition), target)
    })
}

/// If the fault names `peers`, keeps only the links between them and the target nodes.
pub(crate) fn with_peers(
    mut links: Vec<Link>,
    target_nodes: &[NodeId],
    fault: &ScheduledFault,
    view: &View,
    stream: &mut Stream,
) -> Result<Vec<Link>> {
    if let Some(target) = &fault.details.peers {
        let peers = target.resolve(view, stream)?;
        let joins = |one, other| target_nodes.contains(&one) && peers.contains(&other);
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

/// Returns the [`FaultTarget`] for blocking these links, with its impact and the remaining connectivity.
pub(crate) fn target_links(
    nodes: Vec<NodeId>,
    cuts: Vec<Link>,
    view: &View,
    direction: Option<&str>,
) -> FaultTarget {
    let all = view.nodes();
    let impact = impact::compute(&all, view.leader(), &[], &cuts);
    let reach = links::reachable(&all, &cuts)
        .into_iter()
        .map(|(node, reachable_peers)| {
            let reachable_peers: Vec<_> = reachable_peers.iter().map(NodeId::as_str).collect();
            (node.to_string(), json!(reachable_peers.join(" ")))
        });
    let mut shape = proof_from([("reach", Value::Object(reach.collect()))]);
    if let Some(direction) = direction {
        shape.insert("direction".into(), json!(direction));
    }
    FaultTarget {
        leader: view.leader().cloned(),
        hit_leader: impact.leader,
        hit_majority: impact.majority,
        nodes,
        cuts,
        shape,
        links: Vec::new(),
        successor: None,
    }
}

pub(crate) fn network(ctx: &Context) -> Result<Arc<dyn Network>> {
    ctx.env.network().ok_or_else(|| {
        let name = ctx.env.name();
        Error::Refused(format!("environment {name} cannot partition the network"))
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

/// Removes a fault's impairment, and waits until a probe arrives `within` the given time on each link that no other
/// fault impairs. `why_not` formats the error for a link that stays impaired.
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
    let end = Instant::now() + HEAL_TIMEOUT;
    let (mut unverified, mut verified_count) = (impaired.links.clone(), 0);
    loop {
        unverified.retain(|link| !impaired.is_disturbed(ctx, link));
        match unverified.first() {
            None => break,
            Some(link) if Instant::now() >= end => return Err(Error::Failed(why_not(link))),
            Some(_) => {}
        }
        let mut lost = probe(network.as_ref(), &unverified, within).await?;
        lost.retain(|(_, arrived)| !*arrived);
        verified_count += unverified.len() - lost.len();
        unverified = lost.into_iter().map(|(link, _)| link).collect();
    }
    let mut proof = proof_from([("probes_arrived", json!(verified_count))]);
    if verified_count < impaired.links.len() {
        proof.insert(
            "links_of_other_faults".into(),
            json!(impaired.links.len() - verified_count),
        );
    }
    impaired.links.clear();
    Ok(Effect { at, proof })
}
