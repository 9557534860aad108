//! Reconstructs the lifecycle of each fault from the journal, and summarizes it.

use super::ms;
use super::returns::{self, CatchUp};
use super::rto::{self, Rto};
use crate::records::recorded::Recorded;
use checker::history::faults::{FaultColor, FaultRecord, FaultTraits, Step};
use serde::{Deserialize, Serialize};

/// The lifecycle of one fault. Times are nanoseconds since the start of the run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultLifecycle {
    pub id: u32,
    pub kind: String,
    pub traits: FaultTraits,
    pub variant: String,
    pub targets: Vec<String>,
    pub leader: Option<String>,
    pub hit_leader: bool,
    pub hit_majority: bool,
    pub intend: u64,
    /// The time at which the fault took effect, called t0.
    pub effective: Option<u64>,
    pub heal: Option<u64>,
    pub healed: Option<u64>,
    pub error: Option<String>,
    pub proof: serde_json::Map<String, serde_json::Value>,
    pub healed_proof: serde_json::Map<String, serde_json::Value>,
    /// End of the window that is attributed to this fault: the next fault's t0, or the end of the run. An overlapping
    /// fault that hits neither the leader nor a majority does not end the window of a fault that does.
    pub window_end: u64,
    /// The fault whose t0 ends the window.
    pub next: Option<u32>,
    /// The faults that overlapped with this one.
    pub together: Vec<u32>,
    /// The targets of the faults that were already in force at this fault's t0.
    pub already_hit: Vec<String>,
}

/// A fault's entry in `results.json`. Times are relative to the start of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultSummary {
    pub id: u32,
    pub kind: String,
    /// Color of the fault in plots. It is absent in the results of older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub color: Option<FaultColor>,
    pub variant: String,
    pub targets: Vec<String>,
    /// The leader at the time of injection.
    pub leader: Option<String>,
    /// `leader`, `majority`, `leader+majority`, or `minority`.
    pub role: String,
    pub effective: bool,
    pub healed: bool,
    pub error: Option<String>,
    pub intend_ms: f64,
    pub effective_ms: Option<f64>,
    pub heal_ms: Option<f64>,
    pub healed_ms: Option<f64>,
    pub proof: serde_json::Map<String, serde_json::Value>,
    pub healed_proof: serde_json::Map<String, serde_json::Value>,
    /// Snapshots that the targets received between the start of this fault and the next fault on the same node.
    pub snapshots_installed: u64,
    /// How the targets caught up. This is recorded after faults that keep a server away for long, and whenever a
    /// snapshot was installed.
    #[serde(default)]
    pub returns: Vec<CatchUp>,
    /// The faults that overlapped with this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub together: Vec<u32>,
    /// Null for a fault that never took effect.
    pub rto: Option<Rto>,
}

impl FaultLifecycle {
    /// Returns whether the fault counts toward the RTO, because it hit the leader or a majority.
    pub fn counts_toward_rto(&self) -> bool {
        self.hit_leader || self.hit_majority
    }

    pub fn role(&self) -> &'static str {
        match (self.hit_leader, self.hit_majority) {
            (true, true) => "leader+majority",
            (true, false) => "leader",
            (false, true) => "majority",
            (false, false) => "minority",
        }
    }

    /// Returns the kind and the variant as one label.
    pub fn title(&self) -> String {
        title(&self.kind, &self.variant)
    }

    fn is_in_force_at(&self, time: Option<u64>) -> bool {
        let end = self.healed.or(self.heal).unwrap_or(u64::MAX);
        self.effective
            .zip(time)
            .is_some_and(|(from, time)| (from..end).contains(&time))
    }

    fn begin(record: &FaultRecord) -> Self {
        Self {
            id: record.fault,
            kind: record.kind.clone(),
            traits: record.traits(),
            variant: record.variant.clone(),
            targets: record.targets.clone(),
            leader: record.leader.clone(),
            intend: record.time,
            ..Self::default()
        }
    }

    fn take(&mut self, record: &FaultRecord) {
        match record.step {
            Step::Intend => {}
            Step::Effective => {
                self.effective = Some(record.time);
                self.proof = record.proof.clone();
                self.targets = record.targets.clone();
            }
            Step::Heal => self.heal = Some(record.time),
            Step::Healed => {
                self.healed = Some(record.time);
                self.healed_proof = record.proof.clone();
            }
            Step::Failed => {
                let no_reason = || "no reason given".to_owned();
                self.error = Some(record.error.clone().unwrap_or_else(no_reason));
            }
        }
        self.hit_leader |= record.hit_leader;
        self.hit_majority |= record.hit_majority;
        if self.leader.is_none() {
            self.leader = record.leader.clone();
        }
    }
}

impl FaultSummary {
    /// Returns the color of the fault in plots, with a fallback for older results.
    pub fn color(&self) -> FaultColor {
        self.color
            .unwrap_or_else(|| FaultTraits::from_old_record(&self.kind, &self.variant).color)
    }

    pub fn title(&self) -> String {
        title(&self.kind, &self.variant)
    }
}

fn title(kind: &str, variant: &str) -> String {
    if variant.is_empty() {
        kind.to_owned()
    } else {
        format!("{kind} {variant}")
    }
}

/// Returns the faults in the order of their first journal entry, each with the window that is attributed to it.
pub fn lifecycles(recorded: &Recorded) -> Vec<FaultLifecycle> {
    let mut lives: Vec<FaultLifecycle> = Vec::new();
    for record in recorded.faults.iter().filter(|record| !record.is_exit()) {
        let at = match lives.iter().position(|life| life.id == record.fault) {
            Some(at) => at,
            None => {
                lives.push(FaultLifecycle::begin(record));
                lives.len() - 1
            }
        };
        lives[at].take(record);
    }
    let all = lives.clone();
    for life in &mut lives {
        for other in &all {
            let was_first = other.is_in_force_at(life.effective);
            if other.id != life.id && (was_first || life.is_in_force_at(other.effective)) {
                life.together.push(other.id);
                life.already_hit
                    .extend(other.targets.iter().filter(|_| was_first).cloned());
            }
        }
        let from = life.effective.unwrap_or(life.intend);
        let ends_window = |other: &&FaultLifecycle| {
            other.counts_toward_rto()
                || !life.counts_toward_rto()
                || !life.together.contains(&other.id)
        };
        let starts = all
            .iter()
            .filter(ends_window)
            .filter_map(|other| Some((other.effective?, other.id)));
        let next = starts.filter(|(time, _)| *time > from).min();
        life.next = next.map(|(_, id)| id);
        life.window_end = next.map_or(recorded.marks.end, |(time, _)| time);
    }
    lives
}

pub(super) fn summaries(recorded: &Recorded, lives: &[FaultLifecycle]) -> Vec<FaultSummary> {
    let rtos = rto::measure_each(recorded, lives);
    lives
        .iter()
        .zip(rtos)
        .map(|(life, rto)| FaultSummary {
            id: life.id,
            kind: life.kind.clone(),
            color: Some(life.traits.color),
            variant: life.variant.clone(),
            targets: life.targets.clone(),
            leader: life.leader.clone(),
            role: life.role().to_owned(),
            effective: life.effective.is_some(),
            healed: life.healed.is_some(),
            error: life.error.clone(),
            intend_ms: ms(life.intend),
            effective_ms: life.effective.map(ms),
            heal_ms: life.heal.map(ms),
            healed_ms: life.healed.map(ms),
            proof: life.proof.clone(),
            healed_proof: life.healed_proof.clone(),
            snapshots_installed: returns::snapshots(recorded, lives, life),
            returns: returns::returns(recorded, lives, life),
            together: life.together.clone(),
            rto,
        })
        .collect()
}
