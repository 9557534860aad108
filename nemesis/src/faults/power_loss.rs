//! The `power-loss` fault: kills servers, discards their unsynced data, and restarts them when healed.
//!
//! A kill alone loses no data that has reached the kernel. So either the system is configured to lose unsynced data, or
//! its nodes have simulated disks that do. The checkers, not this module, decide whether acknowledged data was
//! lost.
//!
//! Proof: each process has exited, with the bytes and name operations that its disk lost. `disks::usage` checks that
//! the disks hold the store's data at all.

use crate::cluster::servers;
use crate::faults::disks;
use crate::faults::kill::{self, Kill};
use crate::names::named;
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::{join, try_join_all};
use std::collections::BTreeMap;
use std::sync::Arc;
use testbed::NodeId;
use testbed::disk::{Disk, TornWrite};

const SECTOR: u64 = 512;
/// Maximum number of lost name operations of one disk that the proof lists.
const MAX_LISTED_OPERATIONS: usize = 50;
/// Maximum number of unsynced files of one disk that the proof lists.
const MAX_LISTED_FILES: usize = 20;

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are killed and lose their unsynced data: all servers, unless a schedule names some",
    min_nodes: 1,
    needs: &[Need::UnsyncedLoss],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 200,
    targets: Targets::Always(Target::All),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: true,
        in_random_plans: true,
    },
    traits: |_| servers_may_exit(FaultColor::Ink),
    create: |fault| {
        Box::new(PowerLoss {
            tear: fault.variant_as().map(|survivors: Survivors| TornWrite {
                seed: 0,
                sector_bytes: fault.details.sector_bytes.unwrap_or(SECTOR),
                reorders: survivors == Survivors::Reordered,
            }),
            ..PowerLoss::default()
        })
    },
};

named! {
    /// Which of a file's unsynced changes survive a power loss with torn writes.
    pub enum Survivors {
        /// The changes up to a random offset survive.
        Torn = "torn",
        /// Each sector survives with a probability of one half.
        Reordered = "reordered",
    }
}

#[derive(Default)]
pub(crate) struct PowerLoss {
    kill: Kill,
    tear: Option<TornWrite>,
    /// Nodes that are marked as without power.
    without_power: Vec<NodeId>,
    /// Nodes that also have an active disk fault, whose healing will restart their servers.
    left_down: Vec<NodeId>,
}

#[async_trait]
impl Nemesis for PowerLoss {
    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let mut target = servers::target_nodes(fault.target.resolve(view, stream)?, view);
        if self.tear.is_some() {
            target = target.seeded(stream);
        }
        Ok(target)
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        disks::usage::await_first_write(ctx, &target.nodes).await;
        let mut unsynced = unsynced_files(ctx, &target.nodes).await?;
        let mut effect = self.kill_servers(ctx, target).await?;
        // Changes to mapped files may arrive only when a server exits.
        for (file, _) in unsynced_files(ctx, &target.nodes).await? {
            unsynced.entry(file).or_insert("open");
        }
        if !unsynced.is_empty() {
            let lines = unsynced
                .iter()
                .map(|(file, state)| format!("{file} ({state})"));
            effect
                .proof
                .insert("unsynced_files".into(), lines.collect());
        }
        let mut operations = Vec::new();
        for (fault_index, node) in (0..).zip(&target.nodes) {
            let Some(disk) = ctx.node(node)?.disk() else {
                continue;
            };
            let (lost, survived) = match self.tear {
                None => (
                    disks::run_blocking(&disk, |disk| disk.lose_power()).await??,
                    String::new(),
                ),
                Some(mut tear) => {
                    tear.seed = target.seed() + (fault_index << 32);
                    let (lost, retained) =
                        disks::run_blocking(&disk, move |disk| disk.tear(tear)).await??;
                    (lost, format!("; {retained} other bytes survived"))
                }
            };
            effect.update_text(node.as_str(), |kill_proof| {
                format!("{kill_proof}; {lost} unsynced bytes were lost{survived}")
            });
            operations.extend(lost_operations(&disk, node.as_str()).await?);
        }
        // The shared disk loses power only if all nodes do.
        if target.nodes.len() == ctx.env.nodes().len()
            && ctx.system.properties().uses_shared_dir
            && let Some(disk) = ctx.env.shared_disk()
        {
            let lost = disks::run_blocking(&disk, |disk| disk.lose_power()).await??;
            effect.proof.insert(
                "shared".into(),
                format!("{lost} unsynced bytes were lost").into(),
            );
            operations.extend(lost_operations(&disk, "shared").await?);
        }
        if !operations.is_empty() {
            effect
                .proof
                .insert("lost_operations".into(), operations.into());
        }
        // Check this last: changes to mapped files may arrive only when a server exits, and lost data makes the run
        // invalid even if the check mistakes it for a diagnostic log.
        disks::usage::check(ctx, &target.nodes).await?;
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        for node in std::mem::take(&mut self.without_power) {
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

/// Returns the files that a power loss of these nodes is about to damage, as `n1: snap/7.db`, each with `open` or `closed`.
async fn unsynced_files(ctx: &Context, nodes: &[NodeId]) -> Result<BTreeMap<String, &'static str>> {
    let mut listed = BTreeMap::new();
    for node in nodes {
        let Some(disk) = ctx.node(node)?.disk() else {
            continue;
        };
        // A disk without crash points cannot list them.
        let files = disks::run_blocking(&disk, |disk| disk.unsynced_files())
            .await?
            .unwrap_or_default();
        for (path, is_open) in files.into_iter().take(MAX_LISTED_FILES) {
            listed.insert(
                format!("{node}: {path}"),
                if is_open { "open" } else { "closed" },
            );
        }
    }
    Ok(listed)
}

/// Lists the name operations that a disk has just lost, each with the name of the disk's owner.
async fn lost_operations(disk: &Arc<dyn Disk>, owner: &str) -> Result<Vec<String>> {
    let mut lost = disks::run_blocking(disk, |disk| disk.lost_operations()).await??;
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
    async fn kill_servers(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.without_power.clone_from(&target.nodes);
        let (mut on_faulty_disks, mut others) = (Vec::new(), target.clone());
        for node in &target.nodes {
            if let Some(server) = ctx.impairments.disks.begin_power_loss(node) {
                on_faulty_disks.push(ctx.process(node).unwrap_or(server));
                others.nodes.retain(|other| other != node);
            }
        }
        let kills = on_faulty_disks.iter().map(|server| async {
            match kill::ensure_dead(ctx, server).await {
                Err(Error::Testbed(testbed::Error::Gone(_))) => {
                    kill::ensure_dead(ctx, server).await
                }
                kill_result => kill_result,
            }
        });
        let (effect, kill_result) = join(self.kill.inject(ctx, &others), try_join_all(kills)).await;
        self.kill.killed.extend(on_faulty_disks.iter().cloned());
        let mut effect = kill_result.and(effect)?;
        for server in on_faulty_disks {
            let text = format!("process {} is gone", server.pid);
            effect.proof.insert(server.node.to_string(), text.into());
        }
        Ok(effect)
    }
}
