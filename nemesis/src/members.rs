//! Members: a server is removed from the cluster under load, and added again.
//!
//! With `remove-add` it keeps its data. With `replace` it loses them while it is out, as when a machine is replaced. If the store
//! reports where its log begins, the fault first waits until no log could bring back a server that has nothing. The steps are
//! those of [`rejoin`].
//!
//! Proof: the cluster no longer lists it as a member; afterwards it does, the server has caught up, and one that needed a
//! snapshot has counted a full one.

use crate::deck::{self, Deck, Draw};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets};
use crate::names::named;
use crate::plan::Variant;
use crate::rejoin::{self, Absent, WAIT_TIMEOUT};
use crate::schedule::Schedule;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, servers,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use serde_json::json;
use std::time::Duration;
use systems::RemovedMember;
use testbed::NodeId;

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
    /// Present from before its removal until it is back.
    absent: Option<Absent>,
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
        Self {
            change,
            absent: None,
        }
    }

    /// Returns whether the server is to return by a snapshot. A first index that is only estimated cannot promise that.
    fn needs_snapshot(&self, ctx: &Context) -> bool {
        let monitor = ctx.system.monitor();
        self.change == Change::Replace
            && monitor.is_some_and(|monitor| {
                monitor.tells_log_start() && monitor.entries_kept().is_none()
            })
    }
}

#[async_trait]
impl Nemesis for Members {
    fn kind(&self) -> Kind {
        Kind::Members
    }

    fn limit(&self) -> Duration {
        rejoin::LIMIT.0
    }

    fn waits(&self) -> u32 {
        rejoin::LIMIT.1
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let mut nodes = fault.target.resolve(view, stream)?;
        nodes.truncate(1);
        Ok(servers::aim_at(nodes, view))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let node = aim.nodes[0].clone();
        if self.needs_snapshot(ctx) {
            await_discarded(ctx, &node).await?;
        }
        let view = View::take(ctx).await;
        let baseline = view.status(&node).cloned().unwrap_or_default();
        let absent = self.absent.insert(Absent::new(node, &baseline));
        let mut effect = absent.remove(ctx).await?;
        if self.change == Change::Replace
            || ctx.admin()?.removed_member() != RemovedMember::KeepsRunning
        {
            absent.stop(ctx).await?;
        }
        if self.change == Change::Replace {
            absent.wipe(ctx).await?;
            effect.proof.insert("data".into(), json!("removed"));
            let leader = view.leader().and_then(|leader| view.status(leader));
            let first_index = leader.and_then(|leader| leader.first_index);
            effect
                .proof
                .extend(first_index.map(|index| ("log_reaches_back_to".into(), json!(index))));
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let needs_snapshot = self.needs_snapshot(ctx);
        let Some(absent) = &mut self.absent else {
            return Ok(Effect::nothing(ctx));
        };
        if absent.is_still_a_member(ctx).await {
            self.absent = None;
            return Ok(Effect::nothing(ctx));
        }
        let (mut effect, mut status, mut installed) = absent.bring_back(ctx).await?;
        if needs_snapshot && absent.is_empty() {
            if installed == 0 {
                (status, installed) = absent.await_snapshot(ctx).await?;
                effect
                    .proof
                    .insert("images_installed".into(), json!(installed));
            }
            if status.snapshots_installed_delta >= installed {
                return Err(Error::Failed(format!(
                    "{} had no data and was sent only what had changed since index {}",
                    absent.node, status.snapshot_last_base
                )));
            }
        }
        self.absent = None;
        Ok(effect)
    }
}

/// Waits until the logs of all others begin after the first entry, so that they can't bring back a server
/// that has nothing.
async fn await_discarded(ctx: &Context, node: &NodeId) -> Result<()> {
    let discarded = View::until(ctx, WAIT_TIMEOUT, POLL_PAUSE, |view| {
        let whole = view.nodes().into_iter().find(|peer| {
            let status = view.status(peer);
            peer != node && status.is_none_or(|status| status.first_index <= Some(1))
        });
        match whole {
            None => Ok(()),
            Some(whole) => Err(Error::NoEffect(format!(
                "in {WAIT_TIMEOUT:?} {whole} did not discard any of its log, which would bring a server without data back entry by entry: write more, or checkpoint more often"
            ))),
        }
    });
    discarded.await
}
