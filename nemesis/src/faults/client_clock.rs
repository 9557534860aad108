//! The `client-clock` fault: the clients of some nodes timestamp their writes with a skewed clock. In a last-write-wins
//! store, a later write can then lose to an earlier one.
//!
//! Proof: at least one request on each node carried the skewed time.

use crate::faults::clock::{JUMP_INTERVAL, Jump};
use crate::planning::deck::{self};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_survive,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use std::time::Duration;
use systems::client_clocks::{ClientClocks, Skew};
use testbed::NodeId;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) static DEFINITION: Definition = Definition {
    description: "clients of some nodes timestamp their writes with a skewed clock",
    min_nodes: 1,
    needs: &[Need::ClientClocks],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(|_, seed| {
        deck::for_variants(seed, "client-clock", Jump::ALL, &[Target::One])
    }),
    overlap: Overlap {
        occupies: Some(Resource::ClientClock),
        stops_servers: false,
        in_random_plans: true,
    },
    traits: |_| servers_survive(FaultColor::Blue),
    create: |fault| {
        Box::new(ClientClock {
            jump: fault.variant_as().unwrap_or_default(),
            skewed_nodes: Vec::new(),
        })
    },
};

pub(crate) struct ClientClock {
    jump: Jump,
    skewed_nodes: Vec<NodeId>,
}

fn clocks(ctx: &Context) -> Result<&ClientClocks> {
    ctx.system
        .client_clocks()
        .ok_or_else(|| Error::Refused("clients do not timestamp their writes".into()))
}

impl ClientClock {
    fn effect(&self, at: u64, clocks: &ClientClocks) -> Effect {
        let proof = self.skewed_nodes.iter().map(|node| {
            let text = format!(
                "requests with a clock skew of {:+} ms: {}",
                self.jump.ahead_ms(),
                clocks.skewed_readings(node)
            );
            (node.to_string(), text.into())
        });
        Effect {
            at,
            proof: proof.collect(),
        }
    }
}

#[async_trait]
impl Nemesis for ClientClock {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let clocks = clocks(ctx)?;
        let skew = Skew {
            ahead_ms: self.jump.ahead_ms(),
            turn: (self.jump == Jump::BackAndForth).then_some(JUMP_INTERVAL),
        };
        self.skewed_nodes.clone_from(&target.nodes);
        self.skewed_nodes
            .iter()
            .for_each(|node| clocks.set_skew(node, skew));
        let at = ctx.clock.now();
        let is_idle = |node: &&NodeId| clocks.skewed_readings(node) == 0;
        let all_active = || async {
            match target.nodes.iter().find(is_idle) {
                None => Ok(()),
                Some(idle) => Err(Error::NoEffect(format!(
                    "no client of {idle} sent a request in {REQUEST_TIMEOUT:?}"
                ))),
            }
        };
        crate::until(REQUEST_TIMEOUT, POLL_INTERVAL, all_active).await?;
        Ok(self.effect(at, clocks))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let clocks = clocks(ctx)?;
        let effect = self.effect(ctx.clock.now(), clocks);
        self.skewed_nodes
            .drain(..)
            .for_each(|node| clocks.clear_skew(&node));
        Ok(effect)
    }
}
