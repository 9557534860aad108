//! The `slow-link` fault: delays, drops or duplicates the packets between a node and its peers, without blocking any
//! link.
//!
//! Proof, for each link: a probe takes at least the configured delay, or some of many probes are lost or duplicated.
//! After healing, probes arrive quickly again.

use crate::cluster::impairments::{Impaired, Impairment};
use crate::cluster::links::{self, Link};
use crate::faults::partition::{network, reopen, with_peers};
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
use futures::future::{join_all, try_join_all};
use serde_json::json;
use std::time::Duration;
use testbed::{LinkQuality, Network};
use tokio::time::Instant;

/// Maximum time for a probe to arrive on any degraded link.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(2);
/// A probe timeout that is too short for a lost probe to be sent again.
const SINGLE_PROBE_TIMEOUT: Duration = Duration::from_millis(40);
/// Number of probes per link for verifying loss or duplication. At 20% loss, all of them arrive about once in 700,000
/// attempts.
const PROBES: usize = 60;

pub(super) static DEFINITION: Definition = Definition {
    description: "packets to and from a node are delayed, lost or duplicated (netns, ssh and vagrant)",
    min_nodes: 2,
    needs: &[Need::ShapedLinks],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 500,
    targets: Targets::Own(|_, seed| {
        let targets = [Target::Leader, Target::Leader, Target::Follower];
        deck::for_variants(seed, "slow-link", Quality::ALL, &targets)
    }),
    overlap: Overlap {
        occupies: None,
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Amber),
    create: |fault| Box::new(SlowLink::new(fault.variant_as().unwrap_or_default())),
};

named! {
    /// The variants of the `slow-link` fault.
    #[derive(Default)]
    pub enum Quality {
        /// All packets are delayed by 50 ms.
        #[default]
        Delay = "delay",
        /// Packets are delayed by 10 to 90 ms, and so reordered.
        Jitter = "jitter",
        /// A fifth of the packets are lost.
        Loss = "loss",
        /// A third of the packets are duplicated.
        Duplicates = "duplicates",
        /// Outgoing packets are delayed by 100 ms. Incoming ones are not delayed.
        SlowSending = "slow-sending",
    }
}

impl Quality {
    fn link_quality(self) -> LinkQuality {
        let (mut delay, mut jitter, mut loss, mut duplicate) = (0, 0, 0.0, 0.0);
        match self {
            Quality::Delay => delay = 50,
            Quality::Jitter => (delay, jitter) = (10, 80),
            Quality::Loss => loss = 0.2,
            Quality::Duplicates => duplicate = 1.0 / 3.0,
            Quality::SlowSending => delay = 100,
        }
        LinkQuality {
            loss,
            duplicate,
            delay: Duration::from_millis(delay),
            jitter: Duration::from_millis(jitter),
        }
    }
}

pub(crate) struct SlowLink {
    quality: Quality,
    links: Impaired,
}

impl SlowLink {
    pub fn new(quality: Quality) -> Self {
        let links = Impaired::default();
        Self { quality, links }
    }
}

#[async_trait]
impl Nemesis for SlowLink {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let nodes = fault.target.resolve(view, stream)?;
        let all = view.nodes();
        let links = match self.quality {
            Quality::SlowSending => links::all(&all)
                .into_iter()
                .filter(|link| nodes.contains(&link.from))
                .collect(),
            _ if nodes == all => links::all(&all),
            _ => links::isolate(&nodes, &all),
        };
        let links = with_peers(links, &nodes, fault, view, stream)?;
        let names: Vec<String> = links.iter().map(Link::to_string).collect();
        Ok(FaultTarget {
            shape: proof_from([("links", json!(names.join(" ")))]),
            links,
            ..FaultTarget::for_serving_nodes(nodes, view)
        })
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let network = network(ctx)?;
        let quality = self.quality.link_quality();
        let at = self
            .links
            .begin(ctx, &target.links, Impairment::Quality(quality))
            .await?;
        let (network, impaired) = (network.as_ref(), &self.links);
        let checks = target.links.iter().map(|link| async move {
            if !impaired.is_disturbed(ctx, link) {
                let verified = verify_quality(network, link, &quality).await;
                if !impaired.is_disturbed(ctx, link) {
                    return verified;
                }
            }
            Ok((
                link.to_string(),
                json!("not probed: another fault also impairs this link"),
            ))
        });
        let proof = try_join_all(checks).await?.into_iter().collect();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        reopen(ctx, &mut self.links, SINGLE_PROBE_TIMEOUT, |link| {
            format!("a probe still takes longer than {SINGLE_PROBE_TIMEOUT:?} on {link}")
        })
        .await
    }
}

/// Verifies that a link has this quality, and returns the proof.
async fn verify_quality(
    network: &dyn Network,
    link: &Link,
    quality: &LinkQuality,
) -> Result<(String, serde_json::Value)> {
    let text = if quality.delay > Duration::ZERO {
        let start = Instant::now();
        if !network.probe(&link.from, &link.to, ARRIVAL_TIMEOUT).await? {
            let lost = format!("a probe was lost on {link}, which should only be slow");
            return Err(Error::Failed(lost));
        }
        let took = start.elapsed();
        if took < quality.delay {
            return Err(Error::NoEffect(format!(
                "a probe took {} ms on {link}, but should have taken at least {} ms",
                took.as_millis(),
                quality.delay.as_millis()
            )));
        }
        format!("a probe took {} ms", took.as_millis())
    } else {
        let before = network.counters(&link.from, &link.to).await?;
        let probes = (0..PROBES).map(|_| network.probe(&link.from, &link.to, SINGLE_PROBE_TIMEOUT));
        let arrived = join_all(probes).await.into_iter();
        let arrived: Vec<bool> = arrived.collect::<testbed::Result<_>>()?;
        let after = network.counters(&link.from, &link.to).await?;
        let lost = arrived.iter().filter(|arrived| !**arrived).count();
        let doubled = after.doubled.saturating_sub(before.doubled);
        let (count, observation) = if quality.loss > 0.0 {
            (lost as u64, format!("{lost} of {PROBES} probes were lost"))
        } else {
            (doubled, format!("{doubled} packets were duplicated"))
        };
        if count == 0 || lost == PROBES {
            return Err(Error::NoEffect(format!(
                "of {PROBES} probes on {link}, {lost} were lost and {doubled} were duplicated"
            )));
        }
        observation
    };
    Ok((link.to_string(), json!(text)))
}
