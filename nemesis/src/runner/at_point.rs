//! Determines when and where a fault that waits for a crash point is injected.
//!
//! The point is armed before the earlier faults that end by then are healed, so that a restarting server cannot pass it
//! first. When this module returns a [`FaultTarget`], the disk that reached the point is still frozen.

use super::group::Group;
use super::{Flow, Run, SETTLE_POLL_INTERVAL};
use crate::points::{PointSource, Trap, source};
use crate::{Error, FaultTarget, Result, ScheduledFault, Target, View};
use futures::future::join_all;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::{Point, PointAction};
use tokio::time::{Instant, sleep};

/// Interval at which roles are looked up again while the point is armed.
const ROLE_INTERVAL: Duration = Duration::from_millis(100);

impl Run<'_> {
    /// Waits until a node reaches the point, and reserves the fault's nodes. Returns `None` if the fault has failed or
    /// is skipped, or the run is stopping.
    pub(super) async fn select_target_at_point(
        &self,
        group: &Group<'_>,
        fault_index: usize,
        point: Point,
    ) -> Result<Option<FaultTarget>> {
        self.until(|| group.may_arm(fault_index)).await;
        let mut trap = Trap::new(self.ctx);
        let result = self
            .await_point(group, fault_index, &point, &mut trap)
            .await;
        if !matches!(result, Ok(Some(_)))
            && let Err(error) = trap.keep_only(&[]).await
        {
            tracing::warn!(%error, "cannot disarm a crash point");
        }
        let Err(error) = result else {
            return result;
        };
        self.last_hit.lock().clear();
        self.fail(
            &group.faults[fault_index],
            &FaultTarget::default(),
            error.to_string(),
        )
        .await?;
        Ok(None)
    }

    /// Resumes the disks that a fault at a crash point has left armed or frozen, however its injection ended.
    pub(super) async fn resume_disks(
        &self,
        fault: &ScheduledFault,
        target: &FaultTarget,
    ) -> Result<()> {
        if fault.crash_point().is_none() {
            return Ok(());
        }
        let resume = async |node| source(self.ctx, node)?.act(PointAction::Resume).await;
        let reached_by = target.reached_by();
        let results = join_all(target.nodes.iter().chain(&reached_by).map(resume)).await;
        results.into_iter().collect()
    }

    async fn await_point(
        &self,
        group: &Group<'_>,
        fault_index: usize,
        point: &Point,
        trap: &mut Trap<'_>,
    ) -> Result<Option<FaultTarget>> {
        let fault = &group.faults[fault_index];
        let when = fault.details.when.clone().unwrap_or_default();
        let within = when.within();
        trap.skips = when.skip.unwrap_or(0);
        let query = || async { View::without(self.ctx, &group.down()).await };
        let mut view = match fault_index {
            0 => group.before.clone(),
            _ => query().await,
        };
        let mut deadline = None;
        loop {
            let (mut resolved, ordered) = self.name_targets(group, fault_index, &view, None);
            let mut candidates = self.candidates(&resolved, &ordered)?;
            trap.arm_only(&candidates, point).await?;
            group.mark_armed(fault_index);
            self.until(|| group.may_begin(fault_index)).await;
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + within);
            if self.wait(Instant::now(), Some(group)).await? == Flow::Stop {
                return Ok(None);
            }
            if Instant::now() >= deadline && trap.first_frozen().await?.is_none() {
                if when.optional {
                    return Ok(None);
                }
                return Err(Error::Failed(trap.explain_miss(point, within).await?));
            }
            let refresh = async {
                sleep(ROLE_INTERVAL).await;
                query().await
            };
            // A slow machine may need longer than the interval to respond, so this query is never cancelled.
            let node = match trap.first_frozen().await? {
                Some(node) => node,
                None => tokio::select! {
                    node = trap.await_freeze() => node?,
                    newer = refresh => {
                        view = newer;
                        continue;
                    }
                },
            };
            resolved.target = victims(&resolved, &candidates, &node);
            match self.draw(group, fault_index, &resolved, &ordered) {
                Ok(mut target) => {
                    trap.close(&mut target, &node, point).await?;
                    let observation = format!("{node} reached `{point}`");
                    self.begin(
                        group,
                        fault_index,
                        Instant::now(),
                        &view,
                        &mut target,
                        Some(observation),
                    );
                    return Ok(Some(target));
                }
                Err(error) if Instant::now() >= deadline => return Err(error),
                // Another fault is active on one of the nodes, so this occurrence of the point is skipped.
                Err(_) => {
                    candidates.retain(|other| *other != node);
                    trap.keep_only(&candidates).await?;
                    sleep(SETTLE_POLL_INTERVAL).await;
                }
            }
        }
    }

    /// Returns the nodes on which the point is armed.
    fn candidates(&self, fault: &ScheduledFault, view: &View) -> Result<Vec<NodeId>> {
        let mut nodes = view.nodes();
        let on = fault.armed_on().cloned();
        match (on.as_ref().unwrap_or(&fault.target), view.leader()) {
            (Target::Matched | Target::One, _) => {}
            (Target::Same | Target::Others, _) if on.is_some() => {
                let last_hit = self.last_hit.lock();
                nodes.retain(|node| last_hit.contains(node) == (on == Some(Target::Same)));
            }
            (Target::Leader | Target::Follower, _) if !view.reports_roles() => {}
            (Target::Leader | Target::Follower, None) => nodes.clear(),
            (Target::Leader, Some(leader)) => nodes.retain(|node| node == leader),
            (Target::Follower, Some(leader)) => nodes.retain(|node| node != leader),
            (target, _) => nodes = target.resolve(view, &mut self.stream(fault))?,
        }
        Ok(nodes)
    }
}

/// Returns the target of a fault when `reached_by`, one of the `candidates`, has reached its point.
fn victims(fault: &ScheduledFault, candidates: &[NodeId], reached_by: &NodeId) -> Target {
    if fault.armed_on().is_some() && fault.target != Target::Matched {
        return fault.target.clone();
    }
    let is_any_one = matches!(
        fault.target,
        Target::Matched | Target::One | Target::Leader | Target::Follower
    );
    if is_any_one || fault.hits_operation() {
        Target::Nodes(vec![reached_by.clone()])
    } else {
        Target::Nodes(candidates.to_vec())
    }
}
