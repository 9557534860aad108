//! The `join` fault: the cluster forms without its last node, whose server then joins under load.
//!
//! A plan has at most one such fault, which is active from the start. The code that deploys the cluster must leave the
//! node out ([`FaultPlan::late_node`](crate::FaultPlan::late_node)).
//!
//! Proof: no server runs on the node, and it is not a member. After healing it is a member and has caught up.

use crate::cluster::rejoin::{self, AbsentServer};
use crate::planning::deck;
use crate::planning::definition::{Definition, Frequency, Lifetime, Need, Targets};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use std::time::Duration;
use testbed::NodeId;

pub(super) static DEFINITION: Definition = Definition {
    description: "the cluster forms without its last server, which joins under load",
    min_nodes: 3,
    needs: &[Need::LateJoin],
    // The schedule inserts this fault separately.
    frequency: Frequency::Rounds(0),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 2_000,
    targets: Targets::Own(|schedule, _| {
        let last = Target::Node(NodeId::numbered(schedule.nodes));
        deck::from_fn(move |_| (None, last.clone()))
    }),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| FaultTraits {
        color: FaultColor::Green,
        keeps_away: true,
        removes_data: true,
        ..FaultTraits::default()
    },
    create: |_| Box::new(Join::default()),
};

#[derive(Default)]
struct Join {
    absent: Option<AbsentServer>,
}

#[async_trait]
impl Nemesis for Join {
    fn limit(&self) -> Duration {
        rejoin::LIMIT.0
    }

    fn waits(&self) -> u32 {
        rejoin::LIMIT.1
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let node = &target.nodes[0];
        if ctx.process(node).is_some() {
            return Err(Error::NoEffect(format!(
                "the cluster has formed with {node}"
            )));
        }
        let mut effect = Effect::nothing(ctx);
        self.absent = Some(AbsentServer::unknown(ctx, node.clone()));
        if rejoin::changes_members(ctx) {
            effect.proof = rejoin::await_listed(ctx, node, false, rejoin::WAIT_TIMEOUT).await?;
        }
        effect
            .proof
            .insert(node.to_string(), "has never run".into());
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let Some(absent) = &mut self.absent else {
            return Ok(Effect::nothing(ctx));
        };
        let (effect, ..) = absent.start_and_catch_up(ctx).await?;
        self.absent = None;
        Ok(effect)
    }
}
