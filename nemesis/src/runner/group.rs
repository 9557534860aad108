//! How far each of some overlapping faults has come, and so whose turn it is.
//!
//! Beginnings and healings keep the order of their planned times, however long each takes: on a busy machine the same faults
//! meet as on an idle one.

use crate::{Aim, Kind, PlannedFault, View, impact};
use parking_lot::Mutex;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Planned,
    /// Its target can't be had while other faults are in force, so their healing does not wait for it.
    Blocked,
    Injecting,
    InForce,
    Healing,
    Over,
}

pub(super) struct Group<'a> {
    pub faults: &'a [PlannedFault],
    /// The cluster before the first of them.
    pub before: View,
    lives: Mutex<Vec<Life<'a>>>,
}

struct Life<'a> {
    fault: &'a PlannedFault,
    stage: Stage,
    began: Instant,
    aim: Aim,
    /// Whether it has a crash point that has not been armed yet.
    is_unarmed: bool,
}

impl Life<'_> {
    /// Maintenance has its proof when it is done, and is there to be hit before that.
    fn has_hit(&self) -> bool {
        self.stage >= Stage::InForce
            || (self.stage, self.fault.kind) == (Stage::Injecting, Kind::Maintenance)
    }

    /// Whether later steps need not wait for its healing to begin.
    fn has_let_go(&self) -> bool {
        self.stage >= Stage::Healing || self.fault.kind == Kind::Maintenance
    }

    fn is_in_force(&self) -> bool {
        matches!(self.stage, Stage::Injecting | Stage::InForce)
    }

    /// Returns whether it is starting the servers that it has killed.
    fn is_restarting(&self) -> bool {
        self.stage == Stage::Healing && matches!(self.fault.kind, Kind::Kill | Kind::PowerLoss)
    }

    fn has(&self, node: &NodeId) -> bool {
        self.stage < Stage::Over && self.aim.nodes.contains(node)
    }
}

impl<'a> Group<'a> {
    pub fn new(faults: &'a [PlannedFault], before: View) -> Self {
        let lives = faults.iter().map(|fault| Life {
            fault,
            stage: Stage::Planned,
            began: Instant::now(),
            aim: Aim::default(),
            is_unarmed: fault.crash_point().is_some(),
        });
        Self {
            faults,
            before,
            lives: Mutex::new(lives.collect()),
        }
    }

    pub fn reach(&self, place: usize, stage: Stage) {
        self.lives.lock()[place].stage = stage;
    }

    /// Its time: as long after the beginning of the fault before it as planned. Nothing until that one has begun.
    pub fn due(&self, place: usize) -> Option<Instant> {
        let before = &self.lives.lock()[place.checked_sub(1)?];
        let later = self.faults[place]
            .start_ms
            .saturating_sub(before.fault.start_ms);
        (before.stage >= Stage::Injecting).then(|| before.began + Duration::from_millis(later))
    }

    pub fn may_begin(&self, place: usize) -> bool {
        let start_ms = self.faults[place].start_ms;
        self.lives.lock()[..place].iter().all(|other| {
            (other.has_hit() || other.fault.start_ms == start_ms)
                && (other.has_let_go() || other.fault.end_ms() > start_ms)
        })
    }

    /// Returns whether the crash point of a fault may be armed. A disk serves the point of one fault at a time.
    pub fn may_arm(&self, place: usize) -> bool {
        self.lives.lock()[..place].iter().all(Life::has_hit)
    }

    pub fn note_armed(&self, place: usize) {
        self.lives.lock()[place].is_unarmed = false;
    }

    pub fn may_heal(&self, place: usize) -> bool {
        let (lives, end_ms) = (self.lives.lock(), self.faults[place].end_ms());
        // The next fault's crash point may lie in the recovery that this healing starts.
        let next = lives.iter().find(|other| !other.has_hit());
        if next.is_some_and(|next| next.is_unarmed && next.fault.start_ms <= end_ms) {
            return false;
        }
        lives.iter().any(|other| other.stage == Stage::Blocked)
            || lives.iter().all(|other| {
                (other.has_hit() || other.fault.start_ms >= end_ms)
                    && (other.has_let_go() || other.fault.end_ms() >= end_ms)
            })
    }

    /// Whether any fault is between its beginning and the end of its healing.
    pub fn is_busy(&self) -> bool {
        self.lives
            .lock()
            .iter()
            .any(|life| (Stage::Injecting..Stage::Over).contains(&life.stage))
    }

    pub fn has(&self, node: &NodeId) -> bool {
        self.lives.lock().iter().any(|life| life.has(node))
    }

    /// Whether the end of this node's server may be the doing of a fault.
    pub fn may_end(&self, node: &NodeId) -> bool {
        self.lives.lock().iter().any(|life| {
            life.has(node) && (life.stage != Stage::InForce || life.fault.traits().ends_servers)
        })
    }

    /// The nodes whose servers can't answer.
    pub fn down(&self) -> Vec<NodeId> {
        let lives = self.lives.lock();
        let silencing = lives
            .iter()
            .filter(|life| life.is_in_force() && life.fault.kind.silences());
        silencing.flat_map(|life| life.aim.nodes.clone()).collect()
    }

    /// The stage of a fault that keeps the one in this place from these nodes.
    pub fn in_the_way(&self, place: usize, nodes: &[NodeId]) -> Option<Stage> {
        let (lives, kind) = (self.lives.lock(), self.faults[place].kind);
        let is_at_point = self.faults[place].crash_point().is_some();
        let clashing = lives.iter().filter(|other| {
            // The interrupted healing is completed when the group is over.
            if is_at_point && other.is_restarting() {
                return false;
            }
            // Two signals that are under way at once leave one without its proof.
            let both_signal = kind.silences() && other.fault.kind.silences();
            let races = (both_signal || kind.cuts_power_during(other.fault.kind))
                && other.stage != Stage::InForce;
            (races || kind.clashes_with(other.fault.kind))
                && nodes.iter().any(|node| other.has(node))
        });
        clashing.map(|other| other.stage).min()
    }

    /// Gives a fault its nodes. It has hit the leader or the majority also if it takes that away together with the others.
    pub fn begin(&self, place: usize, began: Instant, aim: &mut Aim) {
        let leader = aim.leader.clone();
        let impact = || {
            let down = self.down();
            let lives = self.lives.lock();
            let cuts = lives
                .iter()
                .filter(|life| life.is_in_force())
                .flat_map(|life| life.aim.cuts.clone());
            impact::of(
                &self.before.nodes(),
                leader.as_ref(),
                &down,
                &Vec::from_iter(cuts),
            )
        };
        let without = impact();
        self.lives.lock()[place] = Life {
            fault: &self.faults[place],
            stage: Stage::Injecting,
            began,
            aim: aim.clone(),
            is_unarmed: false,
        };
        let with = impact();
        aim.hit_leader |= with.leader && !without.leader;
        aim.hit_majority |=
            with.majority && (self.faults[place].kind.silences() || !aim.cuts.is_empty());
    }
}
