//! Corrupt: bits on the disks of killed servers are turned over, and the servers are started again when healed.
//!
//! A good server finds that and refuses to start, or gets the data from others. One that refuses is started once more when
//! its disk is right again. One that serves goes on with what it has read: whether that is right is the checkers' to say.
//! Proof: the files and places, and that the process is gone.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::kill::{self, Kill};
use crate::names::named;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, View, disks,
    proof_of, servers,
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

/// Bits of each server.
const PLACES: u64 = 5;
/// How long a server may take to find them after its first answer.
const READING: Duration = Duration::from_secs(1);

pub static DEFINITION: Definition = Definition {
    name: "corrupt",
    description: "servers are killed and some bits on their disks turned over",
    least_nodes: 1,
    needs: &[Need::Disks],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 500,
    targets: Targets::Any(disks::TARGETS),
    traits: |_| servers_end(FaultColor::Ink),
    create: |fault| {
        Box::new(Corrupt {
            stay: fault.way() == Some(Bits::Stay),
            files: fault.details.files.clone(),
            bits: fault.details.bits,
            ..Corrupt::default()
        })
    },
};

named! {
    /// What becomes of the wrong bits of a server that runs with them.
    pub enum Bits {
        TurnBack = "turn-back",
        Stay = "stay",
    }
}

#[derive(Default)]
pub struct Corrupt {
    stay: bool,
    files: Option<String>,
    bits: Option<u64>,
    kill: Kill,
    hit: Vec<NodeId>,
    turned: Vec<(NodeId, Vec<Flip>)>,
    /// Whether bits were turned on all that were hit.
    effective: bool,
    /// Why a server did not run with its wrong bits.
    refusal: Option<String>,
}

#[async_trait]
impl Nemesis for Corrupt {
    fn kind(&self) -> Kind {
        Kind::Corrupt
    }

    fn limit(&self) -> Duration {
        // Those that refuse to start are waited for twice.
        systems::USUALLY_ANSWERS * 2 + Duration::from_secs(10)
    }

    fn waits(&self) -> u32 {
        2
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        Ok(self.kill.aim(fault, view, stream)?.seeded(stream))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        self.hit.clone_from(&aim.nodes);
        let mut effect = self.kill.inject(ctx, aim).await?;
        for (i, node) in aim.nodes.iter().enumerate() {
            let disk = disks::of(ctx, node)?;
            let seed = aim.seed() + i as u64;
            let pattern = WildMatch::new(&format!("*/{}", self.files.as_deref().unwrap_or("*")));
            let among = move |file: &Path| pattern.matches(&format!("/{}", file.display()));
            let bits = self.bits.unwrap_or(PLACES) as usize;
            let flips =
                disks::order(&disk, move |disk| disk.corrupt_among(seed, bits, &among)).await??;
            if flips.is_empty() {
                let text = match &self.files {
                    Some(files) => format!("{node}: no file `{files}` on its disk holds data"),
                    None => format!("{node}: there is no data on its disk"),
                };
                return Err(Error::NoEffect(text));
            }
            let places = flips
                .iter()
                .map(|flip| format!("{} at {}", flip.file.display(), flip.offset));
            let places = places.collect::<Vec<_>>().join(", ");
            effect.reword(node.as_str(), |gone| {
                format!("{gone}; bits turned over: {places}")
            });
            self.turned.push((node.clone(), flips));
        }
        self.effective = true;
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        if !self.effective {
            // No server is to meet a fault of which the records say that it failed.
            let repaired = self.repair(ctx).await;
            return repaired.and(self.kill.heal(ctx).await);
        }
        if self.refusal.is_none() {
            self.refusal = Some(match self.kill.heal(ctx).await {
                Ok(effect) => match self.one_that_ended(ctx).await? {
                    None if self.stay => {
                        self.turned.clear();
                        return Ok(effect);
                    }
                    None => return self.repair(ctx).await.map(|()| effect),
                    Some(node) => format!("{node} ended soon after its start"),
                },
                Err(error) => error.to_string(),
            });
        }
        for (node, _) in self.turned.clone() {
            if ctx.status(&node, servers::STATUS_LIMIT).await.is_ok() {
                self.turned
                    .retain(|(other, _)| !self.stay || *other != node);
            } else if let Some(server) = ctx.process(&node) {
                kill::end(ctx, &server).await?;
            }
        }
        let right = Vec::from_iter(self.turned.iter().map(|(node, _)| node.to_string()));
        let repaired = self.repair(ctx).await;
        let at = ctx.clock.now();
        let back = join_all(self.hit.iter().map(|node| bring_back(ctx, node))).await;
        repaired?;
        let mut proof = proof_of([
            ("refused", json!(self.refusal)),
            ("bits_turned_back_on", json!(right.join(" "))),
        ]);
        for (node, how) in self.hit.iter().zip(back) {
            proof.insert(node.to_string(), json!(how?));
        }
        *self = Self::default();
        Ok(Effect { at, proof })
    }
}

/// Sees to it that the server of a repaired disk runs and answers. How that went, in words.
async fn bring_back(ctx: &Context, node: &NodeId) -> Result<String> {
    let server = ctx.running_or_started(node).await?;
    let waited = servers::answer(ctx, node).await?.as_millis();
    Ok(format!("process {} answered after {waited} ms", server.pid))
}

impl Corrupt {
    /// A server that began with its wrong bits and found them a little later.
    async fn one_that_ended(&self, ctx: &Context) -> Result<Option<NodeId>> {
        if !self.turned.is_empty() {
            tokio::time::sleep(READING).await;
        }
        for (node, _) in &self.turned {
            if ctx.running(node).await?.is_none() {
                return Ok(Some(node.clone()));
            }
        }
        Ok(None)
    }

    /// Gives the disks their bits back, also where a server has begun to work with wrong ones.
    /// A disk on which that fails is left for the next try.
    async fn repair(&mut self, ctx: &Context) -> Result<()> {
        let mut all = Ok(());
        for (node, flips) in self.turned.clone() {
            let disk = disks::of(ctx, &node)?;
            match disks::order(&disk, move |disk| disk.repair(&flips)).await? {
                Ok(()) => self.turned.retain(|(other, _)| *other != node),
                Err(error) => all = all.and(Err(error.into())),
            }
        }
        all
    }
}
