//! Power loss: servers end at once and start again, as after a power cut.
//!
//! A kill alone loses nothing that the kernel already holds. So either the system was set up to lose what it did not sync,
//! or its nodes have disks that do. What that means for the data is not seen here but by the checkers. Proof: as of a kill,
//! of every node, and how much its disk lost.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::kill::Kill;
use crate::names::named;
use crate::{
    Aim, Context, Effect, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, disks, servers,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use testbed::disk::Tear;

const SECTOR: u64 = 512;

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
    create: |fault| {
        Box::new(PowerLoss {
            kill: Kill::default(),
            tear: fault.way().map(|survivors: Survivors| Tear {
                seed: 0,
                piece: fault.details.piece.unwrap_or(SECTOR),
                reorders: survivors == Survivors::Reordered,
            }),
        })
    },
};

named! {
    /// What survives of the changes to a file since its last sync, if anything does.
    pub enum Survivors {
        /// Those up to some place in the file.
        Torn = "torn",
        /// Any half of the pieces.
        Reordered = "reordered",
    }
}

#[derive(Default)]
pub struct PowerLoss {
    kill: Kill,
    tear: Option<Tear>,
}

#[async_trait]
impl Nemesis for PowerLoss {
    fn kind(&self) -> Kind {
        Kind::PowerLoss
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let mut aim = servers::aim_at(fault.target.resolve(view, stream)?, view);
        if self.tear.is_some() {
            aim = aim.seeded(stream);
        }
        Ok(aim)
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let mut effect = self.kill.inject(ctx, aim).await?;
        for (place, node) in (0..).zip(&aim.nodes) {
            let Some(disk) = ctx.node(node)?.disk() else {
                continue;
            };
            let (lost, survived) = match self.tear {
                None => (
                    disks::order(&disk, |disk| disk.lose_power()).await??,
                    String::new(),
                ),
                Some(mut tear) => {
                    tear.seed = aim.seed() + (place << 32);
                    let (lost, kept) = disks::order(&disk, move |disk| disk.tear(tear)).await??;
                    (lost, format!("; {kept} others survived"))
                }
            };
            effect.reword(node.as_str(), |gone| {
                format!("{gone}, and {lost} bytes that were not synced{survived}")
            });
        }
        // What all nodes share has power as long as one of them has.
        if aim.nodes.len() == ctx.env.nodes().len()
            && ctx.system.shares_folder()
            && let Some(disk) = ctx.env.shared_disk()
        {
            let lost = disks::order(&disk, |disk| disk.lose_power()).await??;
            effect.proof.insert(
                "shared".into(),
                format!("lost {lost} bytes that were not synced").into(),
            );
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.kill.heal(ctx).await
    }
}
