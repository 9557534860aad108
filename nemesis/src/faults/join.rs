//! The `join` fault: the cluster forms without its last node, whose server then joins under load.
//!
//! A plan has at most one such fault, which is active from the start. The code that deploys the cluster must leave the
//! node out ([`FaultPlan::late_node`](crate::FaultPlan::late_node)).
//!
//! Proof: no server runs on the node, and it is not a member. After healing it is a member and has caught up.

use crate::cluster::rejoin::{self, AbsentServer};
use crate::definition::{Definition, Frequency, Lifetime, Need, Targets};
use crate::planning::overlap::{Overlap, Resource};
use crate::{Context, Effect, Error, FaultTarget, Kind, Nemesis, Result, Target, deck};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use std::time::Duration;
use testbed::NodeId;

pub static DEFINITION: Definition = Definition {
    name: "join",
    description: "the cluster forms without its last server, which joins under load",
    least_nodes: 3,
    needs: &[Need::LateJoin],
    // The schedule inserts this fault separately.
    rhythm: Frequency::Rounds(0),
    lasts: Lifetime::AsDrawn,
    overhead_ms: 2_000,
    targets: Targets::Own(|schedule, _| {
        let last = Target::Node(NodeId::numbered(schedule.nodes));
        deck::from_fn(move |_| (None, last.clone()))
    }),
    traits: |_| FaultTraits {
        color: FaultColor::Green,
        keeps_away: true,
        removes_data: true,
        ..FaultTraits::default()
    },
    create: |_| Box::new(Join::default()),
};

pub(super) const OVERLAP: Overlap = Overlap {
    occupies: Some(Resource::Server),
    stops_servers: false,
    in_random_plans: false,
};

#[derive(Default)]
struct Join {
    absent: Option<AbsentServer>,
}

#[async_trait]
impl Nemesis for Join {
    fn kind(&self) -> Kind {
        Kind::Join
    }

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
