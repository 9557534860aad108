//! The `hold` fault: links buffer their packets, and deliver them all when healed.
//!
//! Servers then receive old messages immediately. After a partition, such messages arrive only when the sender's kernel
//! retransmits them, and never on a connection that it has closed.
//!
//! Proof: no probe arrives, and each link counts held packets. After healing, probes arrive behind those packets.

use crate::cluster::impairments::{Impaired, Impairment};
use crate::cluster::links::{self, Link};
use crate::faults::partition::{network, probe, reopen, target_links, with_peers};
use crate::names::named;
use crate::planning::deck::{self};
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

/// Probe timeout. It can be short, because the link's counter shows that the probe is held.
const PROBE_TIMEOUT: Duration = Duration::from_millis(5);
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) static DEFINITION: Definition = Definition {
    description: "links hold packets back and deliver them later (netns only)",
    min_nodes: 2,
    needs: &[Need::HeldLinks],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(|_, seed| {
        let targets = [Target::Leader, Target::Leader, Target::Follower];
        deck::for_variants(seed, "hold", Packets::ALL, &targets)
    }),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Amber),
    create: |_| Box::new(Hold::default()),
};

named! {
    /// Which packets of the target are held.
    pub enum Packets {
        BothWays = "both-ways",
        Outgoing = "outgoing",
        Incoming = "incoming",
    }
}

#[derive(Default)]
pub(crate) struct Hold(Impaired);

impl Hold {
    fn packets(&self, ctx: &Context) -> Result<u64> {
        let network = network(ctx)?;
        Ok(self
            .0
            .links
            .iter()
            .map(|link| network.held(&link.from, &link.to))
            .sum())
    }
}

#[async_trait]
impl Nemesis for Hold {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let (target_nodes, nodes) = (fault.target.resolve(view, stream)?, view.nodes());
        let mut held = if target_nodes == nodes {
            links::all(&nodes)
        } else {
            links::isolate(&target_nodes, &nodes)
        };
        held.retain(|link| match fault.variant_as() {
            Some(Packets::Outgoing) => target_nodes.contains(&link.from),
            Some(Packets::Incoming) => target_nodes.contains(&link.to),
            Some(Packets::BothWays) | None => true,
        });
        let held = with_peers(held, &target_nodes, fault, view, stream)?;
        Ok(target_links(target_nodes, held, view, None))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let network = network(ctx)?;
        let at = self.0.begin(ctx, &target.cuts, Impairment::Hold).await?;
        let mut unproven = target.cuts.clone();
        while !unproven.is_empty() {
            let probes = probe(network.as_ref(), &unproven, PROBE_TIMEOUT).await?;
            if let Some((link, _)) = probes.iter().find(|(_, arrived)| *arrived) {
                return Err(Error::NoEffect(format!(
                    "a probe passed the held link {link}"
                )));
            }
            unproven.retain(|link| {
                network.held(&link.from, &link.to) == 0 && !self.0.is_disturbed(ctx, link)
            });
        }
        let links = Vec::from_iter(target.cuts.iter().map(Link::to_string)).join(" ");
        let proof = proof_from([
            ("links", json!(links)),
            ("packets_held", json!(self.packets(ctx)?)),
        ]);
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let packets = self.packets(ctx)?;
        let why_not = |link: &Link| format!("no probe passes the released link {link}");
        let mut effect = reopen(ctx, &mut self.0, ARRIVAL_TIMEOUT, why_not).await?;
        effect.proof.insert("packets_held".into(), json!(packets));
        Ok(effect)
    }
}
