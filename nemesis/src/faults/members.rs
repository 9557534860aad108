//! The `members` fault: removes a server from the cluster under load, and adds it again.
//!
//! With `remove-add` the server keeps its data. With `replace` its data is deleted while it is out, as when a machine
//! is replaced. If the store reports its first log index, `replace` first waits until an empty server could not catch
//! up from any log. [`rejoin`] implements the steps.
//!
//! Proof: the cluster no longer lists the server as a member. After healing it does, the server has caught up, and if
//! it needed a snapshot it has counted a full one.

use crate::cluster::rejoin::{self, AbsentServer, WAIT_TIMEOUT};
use crate::cluster::servers;
use crate::faults::stop::crash_at_stop;
use crate::names::named;
use crate::planning::deck::{self, Deck, Draw};
use crate::planning::definition::{Definition, Frequency, Lifetime, Need, Targets};
use crate::planning::overlap::{Overlap, Resource};
use crate::planning::plan::Variant;
use crate::planning::schedule::Schedule;
use crate::{
    Breach, Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target,
    View,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use serde_json::json;
use std::time::Duration;
use systems::RemovedMember;
use testbed::NodeId;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) static DEFINITION: Definition = Definition {
    description: "a server is removed from the cluster and added again, with or without its data",
    min_nodes: 3,
    needs: &[Need::Members],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 2_000,
    targets: Targets::Own(create_deck),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |fault| FaultTraits {
        color: FaultColor::Green,
        keeps_away: true,
        removes_data: fault.variant_as() == Some(Change::Replace),
        ..FaultTraits::default()
    },
    create: |fault| Box::new(Members::new(fault.variant_as().unwrap_or_default())),
};

named! {
    /// What happens to the server while it is out of the cluster.
    #[derive(Default)]
    pub enum Change {
        /// The server keeps its data.
        #[default]
        RemoveAdd = "remove-add",
        /// The server is stopped and its data is deleted.
        Replace = "replace",
    }
}

pub(crate) struct Members {
    change: Change,
    /// Set from just before the server's removal until it has rejoined.
    absent: Option<AbsentServer>,
    breach: Option<Breach>,
}

/// Returns the deck of changes, each with its target.
fn create_deck(_schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let cards = vec![
        (Change::RemoveAdd, Target::Follower),
        (Change::RemoveAdd, Target::Leader),
        (Change::Replace, Target::Follower),
    ];
    let mut changes = Deck::new(seed, "members", cards);
    deck::from_fn(move |requested| {
        let (change, drawn) = changes.draw().unzip();
        let target = requested.cloned().or(drawn).unwrap_or(Target::One);
        (change.map(Variant::Members), target)
    })
}

impl Members {
    pub fn new(change: Change) -> Self {
        Self {
            change,
            absent: None,
            breach: None,
        }
    }

    /// Returns whether the server must catch up from a snapshot. An estimated first index cannot guarantee that.
    fn needs_snapshot(&self, ctx: &Context) -> bool {
        let monitor = ctx.system.monitor();
        self.change == Change::Replace
            && monitor.is_some_and(|monitor| {
                monitor.reports_log_start() && monitor.retained_entries().is_none()
            })
    }
}

#[async_trait]
impl Nemesis for Members {
    fn limit(&self) -> Duration {
        rejoin::LIMIT.0
    }

    fn waits(&self) -> u32 {
        rejoin::LIMIT.1
    }

    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        let mut nodes = fault.target.resolve(view, stream)?;
        nodes.truncate(1);
        Ok(servers::target_nodes(nodes, view))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let node = target.nodes[0].clone();
        if self.needs_snapshot(ctx) {
            await_discarded(ctx, &node).await?;
        }
        let view = View::take(ctx).await;
        let baseline = view.status(&node).cloned().unwrap_or_default();
        let absent = self.absent.insert(AbsentServer::new(node, &baseline));
        let mut effect = absent.remove(ctx).await?;
        if self.change == Change::Replace
            || ctx.admin()?.removed_member() != RemovedMember::KeepsRunning
        {
            // A server may have exited at its removal already.
            let running = ctx.running(&absent.node).await.ok().flatten();
            absent.stop(ctx).await?;
            self.breach = running.and_then(|server| crash_at_stop(&server, effect.at));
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

    fn take_breach(&mut self) -> Option<Breach> {
        self.breach.take()
    }

    async fn prepare_healing(&mut self, ctx: &Context) -> Result<()> {
        match &mut self.absent {
            Some(absent) => absent.prepare(ctx).await,
            None => Ok(()),
        }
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
        let (mut effect, mut status, mut installed) = absent.start_and_catch_up(ctx).await?;
        if needs_snapshot && absent.is_empty() {
            if installed == 0 {
                (status, installed) = absent.await_snapshot(ctx).await?;
                effect
                    .proof
                    .insert("images_installed".into(), json!(installed));
            }
            if status.snapshots_installed_delta >= installed {
                return Err(Error::Failed(format!(
                    "{} had no data but was sent an incremental snapshot based on index {}",
                    absent.node, status.snapshot_last_base
                )));
            }
        }
        self.absent = None;
        Ok(effect)
    }
}

/// Waits until all other servers have discarded their first log entry, so that an empty server cannot catch up from the
/// log.
async fn await_discarded(ctx: &Context, node: &NodeId) -> Result<()> {
    let discarded = View::until(ctx, WAIT_TIMEOUT, POLL_INTERVAL, |view| {
        let uncompacted = view.nodes().into_iter().find(|peer| {
            let status = view.status(peer);
            peer != node && status.is_none_or(|status| status.first_index <= Some(1))
        });
        match uncompacted {
            None => Ok(()),
            Some(uncompacted) => Err(Error::NoEffect(format!(
                "{uncompacted} did not compact its log within {WAIT_TIMEOUT:?}, so an empty server would catch up without \
                 a snapshot: write more, or checkpoint more often"
            ))),
        }
    });
    discarded.await
}
