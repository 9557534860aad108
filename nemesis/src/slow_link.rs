//! Slow link: what a node exchanges with the others is delayed, lost or doubled on its way, and nothing is cut.
//!
//! Proof, of every link by itself: a probe is under way as long as it is to be; or some of many are lost, or come
//! twice. Afterwards, probes arrive sooner than that.

use crate::deck::{self};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_live};
use crate::impairments::{Impaired, Impairment};
use crate::links::{self, Link};
use crate::names::named;
use crate::partition::{network, reopen, with_peers};
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View,
    proof_of,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::{join_all, try_join_all};
use serde_json::json;
use std::time::Duration;
use testbed::{LinkQuality, Network};
use tokio::time::Instant;

/// A probe that is not lost has arrived by then, whatever the link.
const ARRIVES_WITHIN: Duration = Duration::from_secs(2);
/// So short that a lost probe is not sent again.
const ONE_PROBE: Duration = Duration::from_millis(40);
/// Probes on each link that show loss or doubling: of a link that loses a fifth, one in 700,000 times none is lost.
const PROBES: usize = 60;

pub static DEFINITION: Definition = Definition {
    name: "slow-link",
    description: "what a node sends and hears is delayed, lost or doubled on its way (netns, ssh and vagrant)",
    least_nodes: 2,
    needs: &[Need::ShapedLinks],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 500,
    targets: Targets::Own(|_, seed| {
        let targets = [Target::Leader, Target::Leader, Target::Follower];
        deck::of_ways(seed, "slow-link", Quality::ALL, &targets)
    }),
    traits: |_| servers_live(FaultColor::Amber),
    create: |fault| Box::new(SlowLink::new(fault.way().unwrap_or_default())),
};

named! {
    /// What becomes of the packets.
    #[derive(Default)]
    pub enum Quality {
        /// All are under way for 50 ms.
        #[default]
        Delay = "delay",
        /// They are under way for 10 to 90 ms and overtake each other.
        Jitter = "jitter",
        /// A fifth is lost.
        Loss = "loss",
        /// A third comes twice.
        Duplicates = "duplicates",
        /// What the node sends takes 100 ms; what it hears comes at once.
        SlowSending = "slow-sending",
    }
}

impl Quality {
    fn of_link(self) -> LinkQuality {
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

pub struct SlowLink {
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
    fn kind(&self) -> Kind {
        Kind::SlowLink
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let nodes = fault.target.resolve(view, stream)?;
        let all = view.nodes();
        let links = match self.quality {
            Quality::SlowSending => links::all(&all)
                .into_iter()
                .filter(|link| nodes.contains(&link.from))
                .collect(),
            _ => links::isolate(&nodes, &all),
        };
        let links = with_peers(links, &nodes, fault, view, stream)?;
        let names: Vec<String> = links.iter().map(Link::to_string).collect();
        Ok(Aim {
            shape: proof_of([("links", json!(names.join(" ")))]),
            links,
            ..Aim::at_serving(nodes, view)
        })
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let network = network(ctx)?;
        let quality = self.quality.of_link();
        let at = self
            .links
            .begin(ctx, &aim.links, Impairment::Quality(quality))
            .await?;
        let (network, impaired) = (network.as_ref(), &self.links);
        let shown = aim.links.iter().map(|link| async move {
            if !impaired.is_disturbed(ctx, link) {
                let shown = shown(network, link, &quality).await;
                if !impaired.is_disturbed(ctx, link) {
                    return shown;
                }
            }
            Ok((
                link.to_string(),
                json!("not probed: another fault has it too"),
            ))
        });
        let proof = try_join_all(shown).await?.into_iter().collect();
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        reopen(ctx, &mut self.links, ONE_PROBE, |link| {
            format!("a probe still takes longer than {ONE_PROBE:?} on {link}")
        })
        .await
    }
}

/// What was seen of this quality on a link; an error if it can't be seen.
async fn shown(
    network: &dyn Network,
    link: &Link,
    quality: &LinkQuality,
) -> Result<(String, serde_json::Value)> {
    let text = if quality.delay > Duration::ZERO {
        let start = Instant::now();
        if !network.probe(&link.from, &link.to, ARRIVES_WITHIN).await? {
            let lost = format!("a probe was lost on {link}, which is only slow");
            return Err(Error::Failed(lost));
        }
        let took = start.elapsed();
        if took < quality.delay {
            return Err(Error::NoEffect(format!(
                "a probe took {} ms on {link}, which was to take {} ms at least",
                took.as_millis(),
                quality.delay.as_millis()
            )));
        }
        format!("a probe took {} ms", took.as_millis())
    } else {
        let before = network.counters(&link.from, &link.to).await?;
        let probes = (0..PROBES).map(|_| network.probe(&link.from, &link.to, ONE_PROBE));
        let arrived = join_all(probes).await.into_iter();
        let arrived: Vec<bool> = arrived.collect::<testbed::Result<_>>()?;
        let after = network.counters(&link.from, &link.to).await?;
        let lost = arrived.iter().filter(|arrived| !**arrived).count();
        let doubled = after.doubled.saturating_sub(before.doubled);
        let (count, seen) = match quality.loss > 0.0 {
            true => (lost as u64, format!("{lost} of {PROBES} probes were lost")),
            false => (doubled, format!("{doubled} packets came twice")),
        };
        if count == 0 || lost == PROBES {
            return Err(Error::NoEffect(format!(
                "of {PROBES} probes on {link}, {lost} were lost and {doubled} came twice"
            )));
        }
        seen
    };
    Ok((link.to_string(), json!(text)))
}
