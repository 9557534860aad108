//! The `wipe` fault: one server crashes and loses its disk. It returns as the store prescribes: by a restart without
//! data, or by being removed from the cluster and added again.
//!
//! A former leader stays down until another server is the leader. Otherwise it could return as an empty leader, and the
//! others would copy its empty state.
//!
//! Proof: the process has exited and its data directory is empty. After healing, the server has caught up, and is a
//! member again if it was removed.

use crate::cluster::catch_up;
use crate::cluster::rejoin::{self, AbsentServer};
use crate::cluster::servers;
use crate::faults::kill::Kill;
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;

/// Part of the error of a wipe whose server has not returned, although nothing was left to do for it. Such a wipe excuses no failure.
pub const AFTER_LAST_STEP: &str = "after the last step of its return";

const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) static DEFINITION: Definition = Definition {
    description: "one server crashes, loses its disk, and returns as the store's manual prescribes",
    min_nodes: 3,
    needs: &[Need::Rejoin],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 4_000,
    targets: Targets::Any(&[Target::Follower, Target::Follower, Target::Leader]),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| FaultTraits {
        keeps_away: true,
        removes_data: true,
        ..servers_may_exit(FaultColor::Ink)
    },
    create: |_| Box::new(Wipe::default()),
};

#[derive(Default)]
struct Wipe {
    kill: Kill,
    absent: Option<AbsentServer>,
    /// Whether the other servers are known to have a leader among themselves.
    has_failed_over: bool,
}

#[async_trait]
impl Nemesis for Wipe {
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
        let id = &target.nodes[0];
        // With another server down or empty, this could destroy the last copy of a write.
        let check_healthy = |view: &View| {
            view.why_unhealthy().map_or(Ok(()), |why| {
                Err(Error::NoEffect(format!(
                    "the cluster is already degraded: {why}"
                )))
            })
        };
        View::until(
            ctx,
            catch_up::timeout(ctx, FAILOVER_TIMEOUT),
            POLL_INTERVAL,
            check_healthy,
        )
        .await?;
        let mut effect = self.kill.inject(ctx, target).await?;
        let absent = self
            .absent
            .insert(AbsentServer::new(id.clone(), &ServerStatus::default()));
        let bytes = absent.wipe(ctx).await?;
        crate::faults::disks::check_empty(ctx, id).await?;
        effect.update_text(id.as_str(), |gone| {
            format!("{gone}; {bytes} bytes of data were deleted")
        });
        Ok(effect)
    }

    async fn prepare_healing(&mut self, ctx: &Context) -> Result<()> {
        let Some(absent) = &mut self.absent else {
            return Ok(());
        };
        if !self.has_failed_over {
            await_other_leader(ctx, &absent.node).await?;
            if !ctx.servers()?.rejoins_empty() {
                absent.remove(ctx).await?;
            }
            self.has_failed_over = true;
        }
        absent.prepare(ctx).await
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.prepare_healing(ctx).await?;
        let Some(absent) = &mut self.absent else {
            return self.kill.heal(ctx).await;
        };
        let (mut effect, ..) = match absent.start_and_catch_up(ctx).await {
            Err(error) if absent.is_finished() => {
                return Err(Error::Failed(format!("{error}, {AFTER_LAST_STEP}")));
            }
            returned => returned?,
        };
        let rejoin_method = if absent.is_removed() {
            "removal and addition"
        } else {
            "restart"
        };
        effect
            .proof
            .insert("returned_by".into(), rejoin_method.into());
        self.absent = None;
        self.kill.killed.clear();
        Ok(effect)
    }
}

/// Waits until the other servers agree on a leader among them, if the store has leaders.
async fn await_other_leader(ctx: &Context, gone: &NodeId) -> Result<()> {
    let query = || async {
        let view = View::without(ctx, std::slice::from_ref(gone)).await;
        let leader = view.leader().map(NodeId::as_str);
        let agree = leader.is_some()
            && view
                .responses()
                .all(|(_, status)| status.leader.as_deref() == leader);
        if agree || !view.reports_roles() {
            return Ok(());
        }
        Err(Error::Failed(format!(
            "no other server has taken over from {gone}: {}",
            view.summary()
        )))
    };
    crate::until(
        catch_up::timeout(ctx, FAILOVER_TIMEOUT),
        POLL_INTERVAL,
        query,
    )
    .await
}
