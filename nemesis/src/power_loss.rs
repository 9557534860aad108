//! Power loss: servers end at once and start again, as after a power cut.
//!
//! A kill alone loses nothing that the kernel already holds. So either the system was set up to lose what it did not sync,
//! or its nodes have disks that do. What that means for the data is not seen here but by the checkers. Proof: as of a kill,
//! of every node, and how much its disk lost.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::kill::Kill;
use crate::{
    Aim, Context, Effect, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, disks, servers,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;

pub static DEFINITION: Definition = Definition {
    name: "power-loss",
    description: "servers end at once and lose what they had not synced: all, unless a schedule names some",
    least_nodes: 1,
    needs: &[Need::UnsyncedLoss],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::All),
    traits: |_| servers_end(FaultColor::Ink),
    create: |_| Box::new(PowerLoss::default()),
};

#[derive(Default)]
pub struct PowerLoss {
    kill: Kill,
}

#[async_trait]
impl Nemesis for PowerLoss {
    fn kind(&self) -> Kind {
        Kind::PowerLoss
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        Ok(servers::aim_at(fault.target.resolve(view, stream)?, view))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let mut effect = self.kill.inject(ctx, aim).await?;
        for node in &aim.nodes {
            let Some(disk) = ctx.node(node)?.disk() else {
                continue;
            };
            let lost = disks::order(&disk, |disk| disk.lose_power()).await??;
            effect.reword(node.as_str(), |gone| {
                format!("{gone}, and {lost} bytes that were not synced")
            });
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.kill.heal(ctx).await
    }
}
