//! Reconstructs the lifecycle of each fault from the journal, and summarizes it.

use super::ms;
use super::returns::{self, CatchUp};
use super::rto::Rto;
use crate::records::reading::Reading;
use crate::records::recorded::Recorded;
use checker::history::faults::{
    FaultColor, FaultKind, FaultRecord, FaultTraits, Step, migrate_kind,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The lifecycle of one fault. Times are nanoseconds since the start of the run.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultLifecycle {
    pub id: u32,
    pub kind: FaultKind,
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
#[serde(remote = "Self")]
pub struct FaultSummary {
    pub id: u32,
    pub kind: FaultKind,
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

// `remote = "Self"` makes the derived implementations inherent functions, which these wrap.
impl<'de> Deserialize<'de> for FaultSummary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut summary = Self::deserialize(deserializer)?;
        migrate_kind(&mut summary.kind, &mut summary.variant);
        Ok(summary)
    }
}

impl Serialize for FaultSummary {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl FaultLifecycle {
    /// Returns when its targets began to return for good. `lag` isolates its follower again if that has needed no snapshot.
    pub(super) fn returned(&self) -> Option<u64> {
        if self.healed_proof.contains_key("attempts") {
            self.healed
        } else {
            self.heal
        }
    }

    /// Returns whether the fault counts toward the RTO, because it hit the leader or a majority.
    pub(crate) fn counts_toward_rto(&self) -> bool {
        self.hit_leader || self.hit_majority
    }

    /// Returns whether the fault stops the leader or cuts it off, as opposed to slowing it down or making it hand over.
    pub(super) fn removes_leader(&self) -> bool {
        self.hit_leader && self.kind.removes_leader()
    }

    /// Returns whether the other servers can restore the service before the fault is healed, by choosing a new leader.
    pub(super) fn needs_failover(&self) -> bool {
        self.removes_leader() && !self.hit_majority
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
        self.kind.title(&self.variant)
    }

    fn is_in_force_at(&self, time: Option<u64>) -> bool {
        let end = self.healed.or(self.heal).unwrap_or(u64::MAX);
        self.effective
            .zip(time)
            .is_some_and(|(from, time)| (from..end).contains(&time))
    }

    fn from_first_record(record: &FaultRecord) -> Self {
        Self {
            id: record.fault,
            kind: record.kind,
            traits: record.traits(),
            variant: record.variant.clone(),
            targets: record.targets.clone(),
            leader: record.leader.clone(),
            hit_leader: false,
            hit_majority: false,
            intend: record.time,
            effective: None,
            heal: None,
            healed: None,
            error: None,
            proof: serde_json::Map::new(),
            healed_proof: serde_json::Map::new(),
            window_end: 0,
            next: None,
            together: Vec::new(),
            already_hit: Vec::new(),
        }
    }

    fn apply_record(&mut self, record: &FaultRecord) {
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
    /// Returns the time until another server had taken over from the leader. It is a lower bound if none had when the fault
    /// was healed, because the old leader may then have returned. Returns `None` if the fault calls for no failover.
    pub(crate) fn failover(&self) -> Option<Reading> {
        let rto = self
            .rto
            .as_ref()
            .filter(|rto| rto.due && !rto.carried_over)?;
        if self.role != "leader" || !self.kind.removes_leader() {
            return None;
        }
        let t0 = self.effective_ms?;
        let active_ms = self
            .heal_ms
            .map_or(rto.window_ms, |heal| rto.window_ms.min(heal - t0));
        match rto.first_write_ms {
            Some(ms) if ms <= active_ms => Some(Reading::Exactly(ms)),
            None if !rto.is_censored("first_write") => None,
            _ => Some(Reading::AtLeast(active_ms)),
        }
    }

    /// Returns the color of the fault in plots, with a fallback for older results.
    pub fn color(&self) -> FaultColor {
        self.color
            .unwrap_or_else(|| FaultTraits::from_kind(self.kind, &self.variant).color)
    }

    pub fn title(&self) -> String {
        self.kind.title(&self.variant)
    }
}

/// Returns the faults in the order of their first journal entry, each with the window that is attributed to it.
pub fn lifecycles(recorded: &Recorded) -> Vec<FaultLifecycle> {
    let mut fault_lifecycles: Vec<FaultLifecycle> = Vec::new();
    for record in recorded.faults.iter().filter(|record| !record.is_exit()) {
        let at = match fault_lifecycles
            .iter()
            .position(|lifecycle| lifecycle.id == record.fault)
        {
            Some(at) => at,
            None => {
                fault_lifecycles.push(FaultLifecycle::from_first_record(record));
                fault_lifecycles.len() - 1
            }
        };
        fault_lifecycles[at].apply_record(record);
    }
    let all = fault_lifecycles.clone();
    for lifecycle in &mut fault_lifecycles {
        for other in &all {
            let was_already_active = other.is_in_force_at(lifecycle.effective);
            if other.id != lifecycle.id
                && (was_already_active || lifecycle.is_in_force_at(other.effective))
            {
                lifecycle.together.push(other.id);
                lifecycle
                    .already_hit
                    .extend(other.targets.iter().filter(|_| was_already_active).cloned());
            }
        }
        let from = lifecycle.effective.unwrap_or(lifecycle.intend);
        let ends_window = |other: &&FaultLifecycle| {
            other.counts_toward_rto()
                || !lifecycle.counts_toward_rto()
                || !lifecycle.together.contains(&other.id)
        };
        let starts = all
            .iter()
            .filter(ends_window)
            .filter_map(|other| Some((other.effective?, other.id)));
        let next = starts.filter(|(time, _)| *time > from).min();
        lifecycle.next = next.map(|(_, id)| id);
        lifecycle.window_end = next.map_or(recorded.marks.end, |(time, _)| time);
    }
    fault_lifecycles
}

pub(super) fn summaries(
    recorded: &Recorded,
    fault_lifecycles: &[FaultLifecycle],
    rtos: Vec<Option<Rto>>,
) -> Vec<FaultSummary> {
    fault_lifecycles
        .iter()
        .zip(rtos)
        .map(|(lifecycle, rto)| FaultSummary {
            id: lifecycle.id,
            kind: lifecycle.kind,
            color: Some(lifecycle.traits.color),
            variant: lifecycle.variant.clone(),
            targets: lifecycle.targets.clone(),
            leader: lifecycle.leader.clone(),
            role: lifecycle.role().to_owned(),
            effective: lifecycle.effective.is_some(),
            healed: lifecycle.healed.is_some(),
            error: lifecycle.error.clone(),
            intend_ms: ms(lifecycle.intend),
            effective_ms: lifecycle.effective.map(ms),
            heal_ms: lifecycle.heal.map(ms),
            healed_ms: lifecycle.healed.map(ms),
            proof: lifecycle.proof.clone(),
            healed_proof: lifecycle.healed_proof.clone(),
            snapshots_installed: returns::snapshots(recorded, fault_lifecycles, lifecycle),
            returns: returns::returns(recorded, fault_lifecycles, lifecycle),
            together: lifecycle.together.clone(),
            rto,
        })
        .collect()
}
