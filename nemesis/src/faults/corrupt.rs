//! The `corrupt` fault: kills servers and flips bits on their disks. Healing restarts the servers.
//!
//! A correct server detects the corruption and either refuses to start or fetches the data from its peers. A server
//! that refuses is started again after its disk has been repaired. A server that starts keeps the data that it has
//! read, and the checkers decide whether that is correct.
//!
//! Proof: the process has exited, and the files and offsets of the flipped bits.

use crate::cluster::servers;
use crate::faults::disks;
use crate::faults::kill::{self, Kill};
use crate::names::named;
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, View, proof_from,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::join_all;
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::Flip;
use wildmatch::WildMatch;

/// Default number of bits to flip on each server.
const DEFAULT_BITS: u64 = 5;
/// Time that a server gets to detect the corruption after it first responds.
const DETECTION_TIME: Duration = Duration::from_secs(1);

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are killed and some bits on their disks are flipped",
    min_nodes: 1,
    needs: &[Need::Disks],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 500,
    targets: Targets::Any(disks::TARGETS),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: true,
        in_random_plans: true,
    },
    traits: |_| servers_may_exit(FaultColor::Ink),
    create: |fault| {
        Box::new(Corrupt {
            keeps_flipped_bits: fault.variant_as() == Some(Bits::Stay),
            files: fault.details.files.clone(),
            bits: fault.details.bits,
            ..Corrupt::default()
        })
    },
};

named! {
    /// Whether the flipped bits are restored if the server starts despite them.
    pub enum Bits {
        TurnBack = "turn-back",
        Stay = "stay",
    }
}

#[derive(Default)]
pub(crate) struct Corrupt {
    keeps_flipped_bits: bool,
    files: Option<String>,
    bits: Option<u64>,
    kill: Kill,
    target_nodes: Vec<NodeId>,
    flipped: Vec<(NodeId, Vec<Flip>)>,
    /// Whether bits were flipped on all target nodes.
    effective: bool,
    /// Why a server did not run with the corrupted data.
    refusal: Option<String>,
}

#[async_trait]
impl Nemesis for Corrupt {
    fn limit(&self) -> Duration {
        // A server that refuses to start is awaited twice.
        systems::DEFAULT_STARTUP_TIMEOUT * 2 + Duration::from_secs(10)
    }

    fn waits(&self) -> u32 {
        2
    }

    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        Ok(self.kill.select_target(fault, view, stream)?.seeded(stream))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        self.target_nodes.clone_from(&target.nodes);
        let mut effect = self.kill.inject(ctx, target).await?;
        for (i, node) in target.nodes.iter().enumerate() {
            let disk = disks::for_node(ctx, node)?;
            let seed = target.seed() + i as u64;
            let pattern = WildMatch::new(&format!("*/{}", self.files.as_deref().unwrap_or("*")));
            let is_eligible = move |file: &Path| pattern.matches(&format!("/{}", file.display()));
            let bits = self.bits.unwrap_or(DEFAULT_BITS) as usize;
            let flips =
                disks::run_blocking(&disk, move |disk| disk.corrupt(seed, bits, &is_eligible))
                    .await??;
            if flips.is_empty() {
                let text = match &self.files {
                    Some(files) => format!("{node}: no file `{files}` on its disk holds data"),
                    None => format!("{node}: there is no data on its disk"),
                };
                return Err(Error::NoEffect(text));
            }
            let offsets = flips
                .iter()
                .map(|flip| format!("{} at {}", flip.file.display(), flip.offset));
            let offsets = offsets.collect::<Vec<_>>().join(", ");
            effect.update_text(node.as_str(), |kill_proof| {
                format!("{kill_proof}; bits flipped: {offsets}")
            });
            self.flipped.push((node.clone(), flips));
        }
        self.effective = true;
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if !self.effective {
            // The fault is recorded as failed, so repair the disks before any server starts.
            let repaired = self.repair(ctx).await;
            return repaired.and(self.kill.heal(ctx).await);
        }
        if self.refusal.is_none() {
            self.refusal = Some(match self.kill.heal(ctx).await {
                Ok(effect) => match self.find_exited(ctx).await? {
                    None if self.keeps_flipped_bits => {
                        self.flipped.clear();
                        return Ok(effect);
                    }
                    None => return self.repair(ctx).await.map(|()| effect),
                    Some(node) => format!("{node} exited soon after it started"),
                },
                Err(error) => error.to_string(),
            });
        }
        for (node, _) in self.flipped.clone() {
            if ctx.status(&node, servers::STATUS_TIMEOUT).await.is_ok() {
                self.flipped
                    .retain(|(other, _)| !self.keeps_flipped_bits || *other != node);
            } else if let Some(server) = ctx.process(&node) {
                kill::ensure_dead(ctx, &server).await?;
            }
        }
        let repaired_nodes = Vec::from_iter(self.flipped.iter().map(|(node, _)| node.to_string()));
        let repaired = self.repair(ctx).await;
        let at = ctx.clock.now();
        let restarts = join_all(
            self.target_nodes
                .iter()
                .map(|node| ensure_running(ctx, node)),
        )
        .await;
        repaired?;
        let mut proof = proof_from([
            ("refused", json!(self.refusal)),
            ("bits_turned_back_on", json!(repaired_nodes.join(" "))),
        ]);
        for (node, restart_proof) in self.target_nodes.iter().zip(restarts) {
            proof.insert(node.to_string(), json!(restart_proof?));
        }
        *self = Self::default();
        Ok(Effect { at, proof })
    }
}

/// Ensures that the server of a repaired disk runs and responds. Returns a description for the proof.
async fn ensure_running(ctx: &Context, node: &NodeId) -> Result<String> {
    let server = ctx.running_or_started(node).await?;
    let waited = servers::await_response(ctx, node).await?.as_millis();
    Ok(format!(
        "process {} responded after {waited} ms",
        server.pid
    ))
}

impl Corrupt {
    /// Returns a node whose server started with corrupted data and exited shortly afterwards.
    async fn find_exited(&self, ctx: &Context) -> Result<Option<NodeId>> {
        if !self.flipped.is_empty() {
            tokio::time::sleep(DETECTION_TIME).await;
        }
        for (node, _) in &self.flipped {
            if ctx.running(node).await?.is_none() {
                return Ok(Some(node.clone()));
            }
        }
        Ok(None)
    }

    /// Restores the flipped bits, even where a server is already running with them. A disk whose repair fails is kept
    /// for the next attempt.
    async fn repair(&mut self, ctx: &Context) -> Result<()> {
        let mut outcome = Ok(());
        for (node, flips) in self.flipped.clone() {
            let disk = disks::for_node(ctx, &node)?;
            match disks::run_blocking(&disk, move |disk| disk.repair(&flips)).await? {
                Ok(()) => self.flipped.retain(|(other, _)| *other != node),
                Err(error) => outcome = outcome.and(Err(error.into())),
            }
        }
        outcome
    }
}
