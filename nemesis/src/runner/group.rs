//! Tracks the progress of a group of overlapping faults, and decides which step is next.
//!
//! Injections and healings keep the order of their planned times, however long each takes, so the same faults overlap
//! on a busy machine as on an idle one.

use crate::cluster::impact;
use crate::planning::overlap::{clashes, cuts_power_during, stops_servers};
use crate::{FaultKind, FaultTarget, ScheduledFault, View};
use parking_lot::Mutex;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Planned,
    /// Other faults occupy this fault's target, so their healing does not wait for it.
    Blocked,
    Injecting,
    InForce,
    Healing,
    Over,
}

pub(super) struct Group<'a> {
    pub faults: &'a [ScheduledFault],
    /// The state of the cluster before the first fault.
    pub before: View,
    states: Mutex<Vec<FaultState<'a>>>,
}

struct FaultState<'a> {
    fault: &'a ScheduledFault,
    stage: Stage,
    began: Instant,
    target: FaultTarget,
    /// Whether it has a crash point that has not been armed yet.
    is_unarmed: bool,
}

impl FaultState<'_> {
    /// Returns whether the fault has taken effect. Maintenance counts from its start, because other faults are meant to
    /// hit while it runs.
    fn has_hit(&self) -> bool {
        self.stage >= Stage::InForce
            || (self.stage, self.fault.kind) == (Stage::Injecting, FaultKind::Maintenance)
    }

    /// Returns whether later steps no longer need to wait for this fault's healing to begin.
    fn is_released(&self) -> bool {
        self.stage >= Stage::Healing || self.fault.kind == FaultKind::Maintenance
    }

    fn is_in_force(&self) -> bool {
        matches!(self.stage, Stage::Injecting | Stage::InForce)
    }

    /// Returns whether the fault is restarting the servers that it has killed.
    fn is_restarting(&self) -> bool {
        self.stage == Stage::Healing
            && matches!(self.fault.kind, FaultKind::Kill | FaultKind::PowerLoss)
    }

    fn has(&self, node: &NodeId) -> bool {
        self.stage < Stage::Over && self.target.nodes.contains(node)
    }
}

impl<'a> Group<'a> {
    pub fn new(faults: &'a [ScheduledFault], before: View) -> Self {
        let states = faults.iter().map(|fault| FaultState {
            fault,
            stage: Stage::Planned,
            began: Instant::now(),
            target: FaultTarget::default(),
            is_unarmed: fault.crash_point().is_some(),
        });
        Self {
            faults,
            before,
            states: Mutex::new(states.collect()),
        }
    }

    pub fn reach(&self, fault_index: usize, stage: Stage) {
        self.states.lock()[fault_index].stage = stage;
    }

    /// Returns the start time of a fault: the planned delay after the actual start of the previous one. `None` until
    /// that one has begun.
    pub fn due(&self, fault_index: usize) -> Option<Instant> {
        let before = &self.states.lock()[fault_index.checked_sub(1)?];
        let later = self.faults[fault_index]
            .start_ms
            .saturating_sub(before.fault.start_ms);
        (before.stage >= Stage::Injecting).then(|| before.began + Duration::from_millis(later))
    }

    pub fn may_begin(&self, fault_index: usize) -> bool {
        let start_ms = self.faults[fault_index].start_ms;
        self.states.lock()[..fault_index].iter().all(|other| {
            (other.has_hit() || other.fault.start_ms == start_ms)
                && (other.is_released() || other.fault.end_ms() > start_ms)
        })
    }

    /// Returns whether the crash point of a fault may be armed. A disk serves the point of one fault at a time.
    pub fn may_arm(&self, fault_index: usize) -> bool {
        self.states.lock()[..fault_index]
            .iter()
            .all(FaultState::has_hit)
    }

    pub fn mark_armed(&self, fault_index: usize) {
        self.states.lock()[fault_index].is_unarmed = false;
    }

    pub fn may_heal(&self, fault_index: usize) -> bool {
        let (states, end_ms) = (self.states.lock(), self.faults[fault_index].end_ms());
        // The next fault's crash point may lie in the recovery that this healing starts.
        let next = states.iter().find(|other| !other.has_hit());
        if next.is_some_and(|next| next.is_unarmed && next.fault.start_ms <= end_ms) {
            return false;
        }
        states.iter().any(|other| other.stage == Stage::Blocked)
            || states.iter().all(|other| {
                (other.has_hit() || other.fault.start_ms >= end_ms)
                    && (other.is_released() || other.fault.end_ms() >= end_ms)
            })
    }

    /// Returns whether any fault is being injected, is active, or is being healed.
    pub fn is_busy(&self) -> bool {
        self.states
            .lock()
            .iter()
            .any(|state| (Stage::Injecting..Stage::Over).contains(&state.stage))
    }

    pub fn has(&self, node: &NodeId) -> bool {
        self.states.lock().iter().any(|state| state.has(node))
    }

    /// Returns whether a fault may be the cause of an exit of this node's server.
    pub fn may_end(&self, node: &NodeId) -> bool {
        self.states.lock().iter().any(|state| {
            state.has(node) && (state.stage != Stage::InForce || state.fault.traits().ends_servers)
        })
    }

    /// Returns the nodes whose servers cannot respond because of an active fault.
    pub fn down(&self) -> Vec<NodeId> {
        let states = self.states.lock();
        let silencing = states
            .iter()
            .filter(|state| state.is_in_force() && stops_servers(state.fault.kind));
        silencing
            .flat_map(|state| state.target.nodes.clone())
            .collect()
    }

    /// Returns the stage of a fault that prevents the fault at this index from targeting these nodes, if any.
    pub fn conflicting_stage(&self, fault_index: usize, nodes: &[NodeId]) -> Option<Stage> {
        let (states, kind) = (self.states.lock(), self.faults[fault_index].kind);
        let is_at_point = self.faults[fault_index].crash_point().is_some();
        let clashing = states.iter().filter(|other| {
            // The interrupted healing is completed when the group is over.
            if is_at_point && other.is_restarting() {
                return false;
            }
            // If two signals are in flight at once, one of the faults cannot prove its effect.
            let both_signal = stops_servers(kind) && stops_servers(other.fault.kind);
            let races = (both_signal || cuts_power_during(kind, other.fault.kind))
                && other.stage != Stage::InForce;
            (races || clashes(kind, other.fault.kind)) && nodes.iter().any(|node| other.has(node))
        });
        clashing.map(|other| other.stage).min()
    }

    /// Assigns a fault its nodes. It also counts as hitting the leader or the majority if it does so in combination
    /// with the other active faults.
    pub fn begin(&self, fault_index: usize, began: Instant, target: &mut FaultTarget) {
        let leader = target.leader.clone();
        let impact = || {
            let down = self.down();
            let states = self.states.lock();
            let cuts = states
                .iter()
                .filter(|state| state.is_in_force())
                .flat_map(|state| state.target.cuts.clone());
            impact::compute(
                &self.before.nodes(),
                leader.as_ref(),
                &down,
                &Vec::from_iter(cuts),
            )
        };
        let impact_before = impact();
        self.states.lock()[fault_index] = FaultState {
            fault: &self.faults[fault_index],
            stage: Stage::Injecting,
            began,
            target: target.clone(),
            is_unarmed: false,
        };
        let impact_after = impact();
        target.hit_leader |= impact_after.leader && !impact_before.leader;
        target.hit_majority |= impact_after.majority
            && (stops_servers(self.faults[fault_index].kind) || !target.cuts.is_empty());
    }
}
