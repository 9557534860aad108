//! Client clock: the clients of some nodes stamp their writes with a wrong time. Where the latest stamp wins, a later write
//! then loses against an earlier one.
//!
//! Proof: requests were given the wrong time.

use crate::clock::{Jump, TURN};
use crate::deck::{self};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_live};
use crate::{Aim, Context, Effect, Error, Kind, Nemesis, Result, Target};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use std::time::Duration;
use systems::client_clocks::{ClientClocks, Skew};
use testbed::NodeId;

const ASKED_WITHIN: Duration = Duration::from_secs(15);
const LOOK_PAUSE: Duration = Duration::from_millis(10);

pub static DEFINITION: Definition = Definition {
    name: "client-clock",
    description: "clients of some nodes stamp their writes with a wrong time",
    least_nodes: 1,
    needs: &[Need::ClientClocks],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Own(|_, seed| deck::of_ways(seed, "client-clock", Jump::ALL, &[Target::One])),
    traits: |_| servers_live(FaultColor::Blue),
    create: |fault| {
        Box::new(ClientClock {
            jump: fault.way().unwrap_or_default(),
            set: Vec::new(),
        })
    },
};

pub struct ClientClock {
    jump: Jump,
    set: Vec<NodeId>,
}

fn clocks(ctx: &Context) -> Result<&ClientClocks> {
    ctx.system
        .client_clocks()
        .ok_or_else(|| Error::Refused("clients don't stamp their writes".into()))
}

impl ClientClock {
    fn effect(&self, at: u64, clocks: &ClientClocks) -> Effect {
        let proof = self.set.iter().map(|node| {
            let told = format!(
                "requests whose time was {:+} ms off: {}",
                self.jump.ahead_ms(),
                clocks.wrong_readings(node)
            );
            (node.to_string(), told.into())
        });
        Effect {
            at,
            proof: proof.collect(),
        }
    }
}

#[async_trait]
impl Nemesis for ClientClock {
    fn kind(&self) -> Kind {
        Kind::ClientClock
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let clocks = clocks(ctx)?;
        let skew = Skew {
            ahead_ms: self.jump.ahead_ms(),
            turn: (self.jump == Jump::BackAndForth).then_some(TURN),
        };
        self.set.clone_from(&aim.nodes);
        self.set
            .iter()
            .for_each(|node| clocks.set_wrong(node, skew));
        let at = ctx.clock.now();
        let is_idle = |node: &&NodeId| clocks.wrong_readings(node) == 0;
        let all_asked = || async {
            match aim.nodes.iter().find(is_idle) {
                None => Ok(()),
                Some(idle) => Err(Error::NoEffect(format!(
                    "no client of {idle} sent a request in {ASKED_WITHIN:?}"
                ))),
            }
        };
        crate::until(ASKED_WITHIN, LOOK_PAUSE, all_asked).await?;
        Ok(self.effect(at, clocks))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let clocks = clocks(ctx)?;
        let effect = self.effect(ctx.clock.now(), clocks);
        self.set.drain(..).for_each(|node| clocks.set_right(&node));
        Ok(effect)
    }
}
