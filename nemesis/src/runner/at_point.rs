//! The moment and the nodes of a fault that waits for a crash point.
//!
//! The point is armed before the earlier faults that end by then are healed, so that the start of a killed server cannot
//! outrun it. When this module returns an aim, the disk that reached the point is still frozen.

use super::group::Group;
use super::{Go, Run, SETTLE_PAUSE, TURN_PAUSE};
use crate::crash_point::REACHED_BY;
use crate::crash_point::trap::Trap;
use crate::servers::{STATE_LIMIT, Servers};
use crate::{Aim, Error, PlannedFault, Result, Target, View, disks};
use futures::future::join_all;
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::{Point, PointAction};
use tokio::time::{Instant, sleep};

/// Interval at which roles are looked up again while the point is armed.
const ROLE_INTERVAL: Duration = Duration::from_millis(100);

impl<'a> Run<'a> {
    /// Waits until a node reaches the point, and takes the fault's nodes. Returns `None` if the fault has failed or the run
    /// is to stop.
    pub(super) async fn aim_at_point(
        &self,
        group: &Group<'a>,
        place: usize,
        point: Point,
    ) -> Result<Option<Aim>> {
        self.until(|| group.may_arm(place)).await;
        let mut trap = Trap::new(self.ctx, point);
        let result = self.await_point(group, place, &mut trap).await;
        if !matches!(result, Ok(Some(_)))
            && let Err(error) = trap.arm_only(&[]).await
        {
            tracing::warn!(%error, "cannot disarm a crash point");
        }
        let Err(error) = result else {
            return result;
        };
        self.last_hit.lock().clear();
        self.fail(&group.faults[place], &Aim::default(), error.to_string())
            .await?;
        Ok(None)
    }

    /// Resumes the disks that a fault at a crash point has left armed or frozen, however its injection ended.
    pub(super) async fn resume_disks(&self, fault: &PlannedFault, aim: &Aim) -> Result<()> {
        if fault.crash_point().is_none() {
            return Ok(());
        }
        let resume = |node| disks::act(self.ctx, node, PointAction::Resume);
        let results = join_all(aim.nodes.iter().map(resume)).await;
        results.into_iter().collect()
    }

    async fn await_point(
        &self,
        group: &Group<'a>,
        place: usize,
        trap: &mut Trap<'_>,
    ) -> Result<Option<Aim>> {
        let fault = &group.faults[place];
        let within = fault.details.when.clone().unwrap_or_default().within();
        let look = || async { View::without(self.ctx, &group.down()).await };
        let mut view = match place {
            0 => group.before.clone(),
            _ => look().await,
        };
        let mut deadline = None;
        loop {
            let (mut named, ordered) = self.name_targets(group, place, &view, None);
            let mut candidates = self.candidates(&named, &ordered)?;
            trap.arm_only(&candidates).await?;
            group.note_armed(place);
            self.until(|| group.may_begin(place)).await;
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + within);
            if self.wait(Instant::now(), Some(group)).await? == Go::Stop {
                return Ok(None);
            }
            if Instant::now() >= deadline && trap.first_frozen().await?.is_none() {
                return Err(Error::Failed(trap.explain_miss(within).await?));
            }
            let refresh = async {
                sleep(ROLE_INTERVAL).await;
                look().await
            };
            // A slow machine may need longer than the interval to answer, so this query is never cancelled.
            let node = match trap.first_frozen().await? {
                Some(node) => node,
                None => tokio::select! {
                    node = trap.sprung() => node?,
                    newer = refresh => {
                        view = newer;
                        continue;
                    }
                },
            };
            named.target = Target::Nodes(victims(&named, &candidates, &node));
            match self.draw(group, place, &named, &ordered) {
                Ok(mut aim) => {
                    trap.arm_only(&aim.nodes).await?;
                    // An earlier fault may still be starting some of these servers.
                    let started = || async { Servers::of(self.ctx, &aim.nodes) };
                    crate::until(STATE_LIMIT, TURN_PAUSE, started).await?;
                    aim.shape.insert(REACHED_BY.into(), json!(node));
                    let seen = format!("{node} reached `{}`", trap.point);
                    self.begin(group, place, Instant::now(), &view, &mut aim, Some(seen));
                    return Ok(Some(aim));
                }
                Err(error) if Instant::now() >= deadline => return Err(error),
                // Another fault has one of the nodes, so this occurrence of the point passes.
                Err(_) => {
                    candidates.retain(|other| *other != node);
                    trap.arm_only(&candidates).await?;
                    sleep(SETTLE_PAUSE).await;
                }
            }
        }
    }

    /// Returns the nodes on which the point is armed.
    fn candidates(&self, fault: &PlannedFault, view: &View) -> Result<Vec<NodeId>> {
        let mut nodes = view.nodes();
        match (&fault.target, view.leader()) {
            (Target::Matched | Target::One, _) => {}
            (Target::Leader | Target::Follower, _) if !view.tells_leader() => {}
            (Target::Leader | Target::Follower, None) => nodes.clear(),
            (Target::Leader, Some(leader)) => nodes.retain(|node| node == leader),
            (Target::Follower, Some(leader)) => nodes.retain(|node| node != leader),
            (target, _) => nodes = target.resolve(view, &mut self.stream(fault))?,
        }
        Ok(nodes)
    }
}

/// Returns the nodes that a fault hits when `reached_by`, one of the `candidates`, has reached its point.
fn victims(fault: &PlannedFault, candidates: &[NodeId], reached_by: &NodeId) -> Vec<NodeId> {
    let is_any_one = matches!(
        fault.target,
        Target::Matched | Target::One | Target::Leader | Target::Follower
    );
    if is_any_one || fault.point_action() != Some(PointAction::Crash) {
        vec![reached_by.clone()]
    } else {
        candidates.to_vec()
    }
}
