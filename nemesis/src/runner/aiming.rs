//! The moment and the nodes of a fault: its turn among those that overlap, the state that it waits for, and a target that no
//! other fault has.

use super::group::{Group, Stage};
use super::{Go, LEADER_LIMIT, Run, SETTLE_PAUSE};
use crate::when::Watch;
use crate::{Aim, Error, PlannedFault, Result, Stream, Target, View, When};
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

/// Where records say what was seen of the state that a fault has waited for.
pub(super) const WHEN: &str = "when";
/// Between two looks for that state.
const LOOK_PAUSE: Duration = Duration::from_millis(5);
/// How often a target is drawn to find one that is free.
const DRAWS: usize = 200;

impl Run<'_> {
    /// Waits until the fault in this place can begin, and takes its nodes. Nothing if it has failed, or the run is to stop.
    pub(super) async fn aim(&self, group: &Group<'_>, place: usize) -> Result<Option<Aim>> {
        let fault = &group.faults[place];
        let fail = |why: String| async move {
            self.last_hit.lock().clear();
            self.fail(fault, &Aim::default(), why).await.map(|()| None)
        };
        let look = || async { View::without(self.ctx, &group.down()).await };
        let pause = |time| self.wait(Instant::now() + time, Some(group));

        self.until(|| place == 0 || group.due(place).is_some())
            .await;
        let mut watch = None;
        let point = fault.crash_point();
        if let (Some(when), None) = (&fault.details.when, &point) {
            watch = Some((when, Watch::begin(self.ctx, when, &group.before).await));
        }
        if let Some(due) = group.due(place) {
            self.wait(due, Some(group)).await?;
        }
        if let Some(point) = point {
            return self.aim_at_point(group, place, point).await;
        }
        self.until(|| group.may_begin(place)).await;
        if *self.stop.borrow() {
            return Ok(None);
        }
        let mut began = Instant::now();
        let mut view = match place {
            0 => group.before.clone(),
            _ => look().await,
        };

        let (mut matched, mut seen) = (None, None);
        if let Some((when, mut watch)) = watch {
            let end = began + when.within();
            while seen.is_none() {
                match watch.look(self.ctx, when, &view).await {
                    Ok((node, words)) => (matched, seen) = (Some(node), Some(words)),
                    Err(missing) if Instant::now() >= end => {
                        let why = format!(
                            "its state did not come within {:?}: {missing}",
                            when.within()
                        );
                        if !when.optional {
                            return fail(why).await;
                        }
                        seen = Some(why);
                    }
                    Err(_) if pause(LOOK_PAUSE).await? == Go::Stop => return Ok(None),
                    Err(_) => (began, view) = (Instant::now(), look().await),
                }
            }
        }

        // One that comes alone has waited for a leader already.
        let is_settled = place == 0 && seen.is_none();
        let mut end = began + LEADER_LIMIT;
        let mut aim = loop {
            if group.is_busy() {
                end = Instant::now() + LEADER_LIMIT;
            }
            let (named, ordered) = self.name_targets(group, place, &view, matched.as_ref());
            match self.draw(group, place, &named, &ordered) {
                Ok(aim) => break aim,
                Err(error) if is_settled || Instant::now() >= end => {
                    return fail(error.to_string()).await;
                }
                Err(_) if pause(SETTLE_PAUSE).await? == Go::Stop => return Ok(None),
                Err(_) => (began, view) = (Instant::now(), look().await),
            }
        };
        self.begin(group, place, began, &view, &mut aim, seen);
        Ok(Some(aim))
    }

    /// Gives the fault its nodes, and notes the state of the cluster. `seen` describes what it has waited for.
    pub(super) fn begin(
        &self,
        group: &Group<'_>,
        place: usize,
        began: Instant,
        view: &View,
        aim: &mut Aim,
        seen: Option<String>,
    ) {
        self.note_state(&group.faults[place], view, group.is_busy());
        let cluster = view.why_not_whole().unwrap_or_else(|| "whole".into());
        aim.shape.insert("cluster".into(), json!(cluster));
        aim.shape
            .extend(seen.map(|seen| (WHEN.into(), json!(seen))));
        self.last_hit.lock().clone_from(&aim.nodes);
        group.begin(place, began, aim);
    }

    /// Returns the fault with real nodes in place of names and relative targets, and the view in the order of the names.
    pub(super) fn name_targets(
        &self,
        group: &Group<'_>,
        place: usize,
        view: &View,
        matched: Option<&NodeId>,
    ) -> (PlannedFault, View) {
        let mut fault = group.faults[place].clone();
        let names = self.rename(group, &fault, view);
        let last_hit = self.last_hit.lock().clone();
        for target in std::iter::once(&mut fault.target).chain(&mut fault.details.peers) {
            let target = match target {
                Target::Helper(nodes, _) => nodes.as_mut(),
                nodes => nodes,
            };
            let meant =
                view.nodes()
                    .into_iter()
                    .zip(&names)
                    .filter(|(name, node)| match &*target {
                        Target::Same => last_hit.contains(node),
                        Target::Others => !last_hit.is_empty() && !last_hit.contains(node),
                        Target::Matched => matched == Some(node),
                        target => target.named().contains(name),
                    });
            let nodes = Vec::from_iter(meant.map(|(_, node)| node.clone()));
            if !nodes.is_empty() {
                *target = Target::Nodes(nodes);
            }
        }
        (fault, view.clone().ordered(&names))
    }

    /// Returns the random numbers by which a fault's target is drawn.
    pub(super) fn stream(&self, fault: &PlannedFault) -> Stream {
        Stream::derive(self.plan.seed, &format!("nemesis/fault/{}", fault.number))
    }

    /// An aim at nodes that are free. Where there is none, other faults may be healed before their turn.
    pub(super) fn draw(
        &self,
        group: &Group<'_>,
        place: usize,
        fault: &PlannedFault,
        view: &View,
    ) -> Result<Aim> {
        let (nemesis, mut stream) = (crate::of(fault), self.stream(fault));
        let mut why_not = Error::Failed(format!("another fault has `{}`", fault.target));
        let mut stage = Stage::Blocked;
        for _ in 0..DRAWS {
            match nemesis.aim(fault, view, &mut stream) {
                Ok(aim) => match group.in_the_way(place, &aim.nodes) {
                    None => return Ok(aim),
                    Some(Stage::Healing) => stage = Stage::Planned,
                    Some(_) => {}
                },
                Err(error) => why_not = error,
            }
        }
        group.reach(place, stage);
        Err(why_not)
    }

    /// Gives the leader the name that the fault has for it, unless a fault is in force on either node. Returns the nodes that
    /// are called n1, n2, ...
    fn rename(&self, group: &Group<'_>, fault: &PlannedFault, view: &View) -> Vec<NodeId> {
        let mut names = self.names.lock();
        let wanted = view
            .nodes()
            .iter()
            .position(|name| Some(name) == fault.details.led_by.as_ref());
        let leading = names.iter().position(|node| Some(node) == view.leader());
        if let (Some(wanted), Some(leading)) = (wanted, leading)
            && !group.has(&names[wanted])
            && !group.has(&names[leading])
        {
            names.swap(wanted, leading);
        }
        names.clone()
    }

    /// Writes the state in which a fault hits into the replay.
    fn note_state(&self, fault: &PlannedFault, view: &View, disturbed: bool) {
        let leading = self
            .names
            .lock()
            .iter()
            .position(|node| Some(node) == view.leader());
        let mut summary = self.summary.lock();
        if let Some(noted) = summary
            .replay
            .iter_mut()
            .find(|noted| noted.number == fault.number)
        {
            noted.details.led_by = leading.map(|place| view.nodes().swap_remove(place));
            noted.details.when = fault
                .details
                .when
                .clone()
                .or_else(|| When::like(view, disturbed));
        }
    }
}
