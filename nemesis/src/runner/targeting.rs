//! Determines when and where a fault is injected: its turn among overlapping faults, the condition that it waits for,
//! and a target that no other fault is using.

use super::group::{Group, Stage};
use super::{Flow, LEADER_TIMEOUT, Run, SETTLE_POLL_INTERVAL};
use crate::planning::when::ConditionWatcher;
use crate::{Error, FaultTarget, Result, ScheduledFault, Stream, Target, View, When};
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

/// Key in a fault's records for the observation that satisfied its `when` condition.
pub(super) const WHEN: &str = "when";
/// Interval at which that condition is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of attempts to draw a target that is free.
const MAX_DRAWS: usize = 200;

impl Run<'_> {
    /// Waits until the fault at this index can begin, and reserves its nodes. Returns `None` if it has failed or the
    /// run is stopping.
    pub(super) async fn select_target(
        &self,
        group: &Group<'_>,
        fault_index: usize,
    ) -> Result<Option<FaultTarget>> {
        let fault = &group.faults[fault_index];
        let fail = |why: String| async move {
            self.last_hit.lock().clear();
            self.fail(fault, &FaultTarget::default(), why)
                .await
                .map(|()| None)
        };
        let query = || async { View::without(self.ctx, &group.down()).await };
        let pause = |time| self.wait(Instant::now() + time, Some(group));

        self.until(|| fault_index == 0 || group.due(fault_index).is_some())
            .await;
        let mut watch = None;
        let point = fault.crash_point();
        if let (Some(when), None) = (&fault.details.when, &point) {
            watch = Some((
                when,
                ConditionWatcher::begin(self.ctx, when, &group.before).await,
            ));
        }
        if let Some(due) = group.due(fault_index) {
            self.wait(due, Some(group)).await?;
        }
        if let Some(point) = point {
            return self.select_target_at_point(group, fault_index, point).await;
        }
        self.until(|| group.may_begin(fault_index)).await;
        if *self.stop.borrow() {
            return Ok(None);
        }
        let mut began = Instant::now();
        let mut view = match fault_index {
            0 => group.before.clone(),
            _ => query().await,
        };

        let (mut matched, mut observation) = (None, None);
        if let Some((when, mut watch)) = watch {
            let end = began + when.within();
            while observation.is_none() {
                match watch.poll(self.ctx, when, &view).await {
                    Ok((node, description)) => {
                        (matched, observation) = (Some(node), Some(description))
                    }
                    Err(missing) if Instant::now() >= end => {
                        let why = format!(
                            "its `when` condition was not met within {:?}: {missing}",
                            when.within()
                        );
                        if !when.optional {
                            return fail(why).await;
                        }
                        observation = Some(why);
                    }
                    Err(_) if pause(POLL_INTERVAL).await? == Flow::Stop => return Ok(None),
                    Err(_) => (began, view) = (Instant::now(), query().await),
                }
            }
        }

        // The first fault of a group has already waited for a leader.
        let is_settled = fault_index == 0 && observation.is_none();
        let mut end = began + LEADER_TIMEOUT;
        let mut target = loop {
            if group.is_busy() {
                end = Instant::now() + LEADER_TIMEOUT;
            }
            let (resolved, ordered) =
                self.name_targets(group, fault_index, &view, matched.as_ref());
            match self.draw(group, fault_index, &resolved, &ordered) {
                Ok(target) => break target,
                Err(error) if is_settled || Instant::now() >= end => {
                    return fail(error.to_string()).await;
                }
                Err(_) if pause(SETTLE_POLL_INTERVAL).await? == Flow::Stop => return Ok(None),
                Err(_) => (began, view) = (Instant::now(), query().await),
            }
        };
        self.begin(group, fault_index, began, &view, &mut target, observation);
        Ok(Some(target))
    }

    /// Assigns the fault its nodes, and records the state of the cluster. `observation` describes the condition that it
    /// waited for.
    pub(super) fn begin(
        &self,
        group: &Group<'_>,
        fault_index: usize,
        began: Instant,
        view: &View,
        target: &mut FaultTarget,
        observation: Option<String>,
    ) {
        self.record_cluster_state(&group.faults[fault_index], view, group.is_busy());
        let cluster = view.why_unhealthy().unwrap_or_else(|| "whole".into());
        target.shape.insert("cluster".into(), json!(cluster));
        target
            .shape
            .extend(observation.map(|observation| (WHEN.into(), json!(observation))));
        self.last_hit.lock().clone_from(&target.nodes);
        group.begin(fault_index, began, target);
    }

    /// Resolves the plan's node names and relative targets to real nodes. Returns the resolved fault, and the view
    /// reordered to match those names.
    pub(super) fn name_targets(
        &self,
        group: &Group<'_>,
        fault_index: usize,
        view: &View,
        matched: Option<&NodeId>,
    ) -> (ScheduledFault, View) {
        let mut fault = group.faults[fault_index].clone();
        let names = self.rename(group, &fault, view);
        let last_hit = self.last_hit.lock().clone();
        for target in std::iter::once(&mut fault.target).chain(&mut fault.details.peers) {
            let target = match target {
                Target::Helper(nodes, _) => nodes.as_mut(),
                nodes => nodes,
            };
            let intended =
                view.nodes()
                    .into_iter()
                    .zip(&names)
                    .filter(|(name, node)| match &*target {
                        Target::Same => last_hit.contains(node),
                        Target::Others => !last_hit.is_empty() && !last_hit.contains(node),
                        Target::Matched => matched == Some(node),
                        target => target.named().contains(name),
                    });
            let nodes = Vec::from_iter(intended.map(|(_, node)| node.clone()));
            if !nodes.is_empty() {
                *target = Target::Nodes(nodes);
            }
        }
        (fault, view.clone().ordered(&names))
    }

    /// Returns the random stream from which a fault's target is drawn.
    pub(super) fn stream(&self, fault: &ScheduledFault) -> Stream {
        Stream::derive(self.plan.seed, &format!("nemesis/fault/{}", fault.number))
    }

    /// Selects target nodes that are free. If there are none, other faults may be healed ahead of their turn.
    pub(super) fn draw(
        &self,
        group: &Group<'_>,
        fault_index: usize,
        fault: &ScheduledFault,
        view: &View,
    ) -> Result<FaultTarget> {
        let (nemesis, mut stream) = (crate::create_nemesis(fault), self.stream(fault));
        let mut why_not = Error::Failed(format!("another fault is active on `{}`", fault.target));
        let mut stage = Stage::Blocked;
        for _ in 0..MAX_DRAWS {
            match nemesis.select_target(fault, view, &mut stream) {
                Ok(target) => match group.conflicting_stage(fault_index, &target.nodes) {
                    None => return Ok(target),
                    Some(Stage::Healing) => stage = Stage::Planned,
                    Some(_) => {}
                },
                Err(error) => why_not = error,
            }
        }
        group.reach(fault_index, stage);
        Err(why_not)
    }

    /// Assigns the name in `led_by` to the current leader, unless a fault is active on either node. Returns the nodes
    /// that the names n1, n2, ... refer to.
    fn rename(&self, group: &Group<'_>, fault: &ScheduledFault, view: &View) -> Vec<NodeId> {
        let mut names = self.names.lock();
        let expected_index = view
            .nodes()
            .iter()
            .position(|name| Some(name) == fault.details.led_by.as_ref());
        let leader_index = names.iter().position(|node| Some(node) == view.leader());
        if let (Some(expected_index), Some(leader_index)) = (expected_index, leader_index)
            && !group.has(&names[expected_index])
            && !group.has(&names[leader_index])
        {
            names.swap(expected_index, leader_index);
        }
        names.clone()
    }

    /// Records the cluster state at the time of a fault's injection in the replay.
    fn record_cluster_state(&self, fault: &ScheduledFault, view: &View, disturbed: bool) {
        let leader_index = self
            .names
            .lock()
            .iter()
            .position(|node| Some(node) == view.leader());
        let mut summary = self.summary.lock();
        if let Some(replayed) = summary
            .replay
            .iter_mut()
            .find(|replayed| replayed.number == fault.number)
        {
            replayed.details.led_by = leader_index.map(|index| view.nodes().swap_remove(index));
            replayed.details.when = fault
                .details
                .when
                .clone()
                .or_else(|| When::like(view, disturbed));
        }
    }
}
