//! Members: a server is taken out of the cluster while everything goes on, and taken in again.
//!
//! With `remove-add` it keeps running outside, with its data. With `replace` its data is removed while it is
//! out, as when a machine is replaced: it starts with nothing and has to get everything, so the others' logs
//! must not reach back to the beginning any more.
//!
//! Proof: the leader no longer counts it among the members; afterwards it does, the server has applied what
//! was committed when it was taken in, and one that came with nothing counts an image of the whole state.

use crate::deck::{self, Deck, Draw};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets};
use crate::names::named;
use crate::plan::Variant;
use crate::schedule::Schedule;
use crate::snapshots::SnapshotCounter;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View,
    proof_of, servers,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use parking_lot::Mutex;
use serde_json::json;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

/// For one change of the members. A server that is added has caught up by the end of it.
const CHANGE_LIMIT: Duration = Duration::from_secs(30);
/// Bounds each wait for something to be seen.
const WAIT_LIMIT: Duration = Duration::from_secs(20);
const POLL_PAUSE: Duration = Duration::from_millis(50);

pub static DEFINITION: Definition = Definition {
    name: "members",
    description: "a server is removed from the cluster and added again, with its data or without",
    least_nodes: 3,
    needs: &[Need::Members],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 2_000,
    targets: Targets::Own(deal),
    traits: |fault| FaultTraits {
        color: FaultColor::Green,
        keeps_away: true,
        removes_data: fault.way() == Some(Change::Replace),
        ..FaultTraits::default()
    },
    create: |fault| Box::new(Members::new(fault.way().unwrap_or_default())),
};

named! {
    /// What is done to the server while it is out.
    #[derive(Default)]
    pub enum Change {
        /// Nothing.
        #[default]
        RemoveAdd = "remove-add",
        /// It is stopped and its data removed.
        Replace = "replace",
    }
}

pub struct Members {
    change: Change,
    /// Noted before it is taken out.
    out: Option<Out>,
}

struct Out {
    node: NodeId,
    /// Noted before its data is removed.
    wiped: bool,
    snapshots: Mutex<SnapshotCounter>,
}

/// What changes are drawn from: each with whom it is done to.
fn deal(_schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let cards = vec![
        (Change::RemoveAdd, Target::Follower),
        (Change::RemoveAdd, Target::Leader),
        (Change::Replace, Target::Follower),
    ];
    let mut changes = Deck::new(seed, "members", cards);
    deck::by(move |asked| {
        let (change, drawn) = changes.draw().unzip();
        let target = asked.cloned().or(drawn).unwrap_or(Target::One);
        (change.map(Variant::Members), target)
    })
}

impl Members {
    pub fn new(change: Change) -> Self {
        Self { change, out: None }
    }
}

#[async_trait]
impl Nemesis for Members {
    fn kind(&self) -> Kind {
        Kind::Members
    }

    fn limit(&self) -> Duration {
        CHANGE_LIMIT + 2 * WAIT_LIMIT + Duration::from_secs(10)
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let mut nodes = fault.target.resolve(view, stream)?;
        nodes.truncate(1);
        Ok(servers::aim_at(nodes, view))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let node = aim.nodes[0].clone();
        if self.change == Change::Replace {
            await_discarded(ctx, &node).await?;
        }
        let view = View::take(ctx).await;
        let baseline = view.status(&node).cloned().unwrap_or_default();
        let out = self.out.insert(Out {
            snapshots: Mutex::new(SnapshotCounter::new(&baseline)),
            node: node.clone(),
            wiped: false,
        });
        ctx.admin()?.remove_member(&node, CHANGE_LIMIT).await?;
        // From here on the others go on without it.
        let at = ctx.clock.now();
        let (leader, status) = await_leader(ctx, &node, false).await?;
        let mut proof = proof_of([
            ("leader", json!(leader.as_str())),
            ("voters", json!(status.voters.join(" "))),
        ]);
        if self.change == Change::Replace {
            ctx.servers()?.processes().stop(&node).await?;
            out.wiped = true;
            out.snapshots = Mutex::new(SnapshotCounter::new(&ServerStatus::default()));
            ctx.servers()?.wipe(&node).await?;
            crate::disks::persist_wipe(ctx, &node).await?;
            proof.insert("data".into(), json!("removed"));
            proof.insert("log_reaches_back_to".into(), json!(status.first_index));
        }
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let Some(out) = &self.out else {
            return Ok(Effect::nothing(ctx));
        };
        ctx.running_or_started(&out.node).await?;
        let commit = View::take(ctx).await.committed();
        let began = ctx.clock.now();
        ctx.admin()?.add_member(&out.node, CHANGE_LIMIT).await?;
        let at = ctx.clock.now();
        let (leader, voters) = await_leader(ctx, &out.node, true).await?;
        let (status, images) = out.await_return(ctx, commit).await?;
        let waited = (ctx.clock.now() - began) / 1_000_000;
        let proof = proof_of([
            ("leader", json!(leader.as_str())),
            ("voters", json!(voters.voters.join(" "))),
            ("images_installed", json!(images)),
            ("image_base", json!(status.snapshot_last_base)),
            ("caught_up_to", json!(commit)),
            ("caught_up_after_ms", json!(waited)),
        ]);
        self.out = None;
        Ok(Effect { at, proof })
    }
}

impl Out {
    /// Waits until the server has what was committed, and has got it in the way that it must; says what it
    /// says then, and how many images it took.
    async fn await_return(&self, ctx: &Context, commit: u64) -> Result<(ServerStatus, u64)> {
        let node = &self.node;
        let returned = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            let silent = || Error::Failed(format!("{node} does not answer after it was added"));
            let status = view.status(node).ok_or_else(silent)?;
            let images = self.snapshots.lock().observe(status);
            match status.applied >= Some(commit) && (images > 0 || !self.wiped) {
                true => Ok((status.clone(), images)),
                false => Err(Error::Failed(format!(
                    "{WAIT_LIMIT:?} after it was added {node} has applied {} of {commit} entries and installed {images} images",
                    status.applied.unwrap_or_default(),
                ))),
            }
        });
        let (status, images) = returned.await?;
        if self.wiped && status.snapshots_installed_delta >= images {
            return Err(Error::Failed(format!(
                "{node} had no data and was sent only what had changed since index {}",
                status.snapshot_last_base
            )));
        }
        Ok((status, images))
    }
}

/// Waits until the logs of all others begin after the first entry, so that they can't bring back a server
/// that has nothing.
async fn await_discarded(ctx: &Context, node: &NodeId) -> Result<()> {
    let discarded = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
        let whole = view.nodes().into_iter().find(|peer| {
            let status = view.status(peer);
            peer != node && status.is_none_or(|status| status.first_index <= Some(1))
        });
        match whole {
            None => Ok(()),
            Some(whole) => Err(Error::NoEffect(format!(
                "in {WAIT_LIMIT:?} {whole} did not discard any of its log, which would bring a server without data back entry by entry: write more, or checkpoint more often"
            ))),
        }
    });
    discarded.await
}

/// Waits for a leader that counts the server among those who vote, or among nobody; it never is that server
/// when it is out.
async fn await_leader(
    ctx: &Context,
    node: &NodeId,
    inside: bool,
) -> Result<(NodeId, ServerStatus)> {
    let found = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
        let leader = view.leader();
        if let Some(leader) = leader
            && let Some(status) = view.status(leader)
            && !status.voters.is_empty()
            && is_so(status, leader, node, inside)
        {
            return Ok((leader.clone(), status.clone()));
        }
        let said = leader.and_then(|leader| {
            let voters = &view.status(leader)?.voters;
            Some(format!("{leader} says that {} vote", voters.join(" ")))
        });
        let said = said.unwrap_or_else(|| view.summary());
        Err(match inside {
            true => Error::Failed(format!("{node} was added and is no member: {said}")),
            false => Error::NoEffect(format!("{node} was removed and is a member: {said}")),
        })
    });
    found.await
}

fn is_so(status: &ServerStatus, leader: &NodeId, node: &NodeId, inside: bool) -> bool {
    let among = |names: &[String]| names.iter().any(|name| name == node.as_str());
    match inside {
        true => among(&status.voters),
        false => leader != node && !among(&status.voters) && !among(&status.learners),
    }
}
