//! Power loss: servers end at once and start again, as after a power cut.
//!
//! A kill alone loses nothing that the kernel already holds. So either the system was set up to lose what it did not sync,
//! or its nodes have disks that do. What that means for the data is not seen here but by the checkers. Proof: as of a kill,
//! of every node, how much its disk lost, and which name operations;
//! `disks::usage` checks that the disks hold the store's data at all.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::kill::{self, Kill};
use crate::names::named;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, disks,
    servers,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::{join, try_join_all};
use std::sync::Arc;
use testbed::NodeId;
use testbed::disk::{Disk, Tear};

const SECTOR: u64 = 512;
/// Maximum number of lost name operations of one disk that the proof lists.
const MAX_LISTED_OPERATIONS: usize = 50;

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
            tear: fault.way().map(|survivors: Survivors| Tear {
                seed: 0,
                piece: fault.details.piece.unwrap_or(SECTOR),
                reorders: survivors == Survivors::Reordered,
            }),
            ..PowerLoss::default()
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
    /// Nodes that are marked as without power.
    held: Vec<NodeId>,
    /// Nodes whose servers the disk fault on them will restart.
    left_down: Vec<NodeId>,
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
        disks::usage::await_first_write(ctx, &aim.nodes).await;
        let mut effect = self.kill_servers(ctx, aim).await?;
        let mut operations = Vec::new();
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
            operations.extend(lost_operations(&disk, node.as_str()).await?);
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
            operations.extend(lost_operations(&disk, "shared").await?);
        }
        if !operations.is_empty() {
            effect
                .proof
                .insert("lost_operations".into(), operations.into());
        }
        // Checked last: changes to mapped files may arrive only when a server exits, and lost data make the run invalid even
        // if the check takes them for a diagnostic log.
        disks::usage::check(ctx, &aim.nodes).await?;
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        for node in std::mem::take(&mut self.held) {
            if !ctx.impairments.disks.end_power_loss(&node) {
                self.left_down.push(node);
            }
        }
        (self.kill.killed).retain(|server| !self.left_down.contains(&server.node));
        let mut effect = self.kill.heal(ctx).await?;
        for node in self.left_down.drain(..) {
            let text = "has power again; the server starts when its disk is healed";
            effect.proof.insert(node.to_string(), text.into());
        }
        Ok(effect)
    }
}

/// Lists the name operations that a disk has just lost, each with the name of the disk's owner.
async fn lost_operations(disk: &Arc<dyn Disk>, owner: &str) -> Result<Vec<String>> {
    let mut lost = disks::order(disk, |disk| disk.lost_operations()).await??;
    if lost.len() > MAX_LISTED_OPERATIONS {
        let rest = lost.split_off(MAX_LISTED_OPERATIONS);
        lost.push(format!("and {} more", rest.len()));
    }
    Ok(Vec::from_iter(
        lost.iter().map(|operation| format!("{owner}: {operation}")),
    ))
}

impl PowerLoss {
    /// Kills the targets. A server whose disk is faulty may have exited already, or do so at any moment.
    async fn kill_servers(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        self.held.clone_from(&aim.nodes);
        let (mut on_faulty_disks, mut others) = (Vec::new(), aim.clone());
        for node in &aim.nodes {
            if let Some(server) = ctx.impairments.disks.begin_power_loss(node) {
                on_faulty_disks.push(ctx.process(node).unwrap_or(server));
                others.nodes.retain(|other| other != node);
            }
        }
        let ends = on_faulty_disks.iter().map(|server| async {
            match kill::end(ctx, server).await {
                Err(Error::Testbed(testbed::Error::Gone(_))) => kill::end(ctx, server).await,
                ended => ended,
            }
        });
        let (effect, ended) = join(self.kill.inject(ctx, &others), try_join_all(ends)).await;
        self.kill.killed.extend(on_faulty_disks.iter().cloned());
        let mut effect = ended.and(effect)?;
        for server in on_faulty_disks {
            let text = format!("process {} is gone", server.pid);
            effect.proof.insert(server.node.to_string(), text.into());
        }
        Ok(effect)
    }
}
