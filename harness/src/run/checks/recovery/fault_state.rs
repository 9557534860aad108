//! Follows the fault journal to know when the cluster is free of faults, and what past faults excuse.

use crate::run::checks::consequences::{Consequences, DiskEffect, FailedHeal};
use checker::history::faults::{FaultRecord, Step};
use nemesis::FaultKind;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct FaultState {
    in_force: BTreeMap<u32, InForce>,
    /// Whether `lag` may delete the data of its follower to repair it.
    pub lag_may_wipe: bool,
    /// Number of faults that have begun.
    pub begun: u32,
    /// When the last fault ended.
    pub free_since: u64,
    /// How long the last fault lasted. Retries back off for about as long, in TCP and in most RPC libraries.
    pub last_duration: u64,
    /// Whether a fault has given up waiting for its server since the last one began.
    pub healing_failed: bool,
    /// Nodes whose data were corrupted, which no store has to survive.
    pub corrupted: BTreeSet<String>,
    /// Nodes whose disks have returned errors or hung, which allows their servers to stop.
    pub disk_faulted: BTreeSet<String>,
    /// The nodes in `disk_faulted` that the monitor has not seen yet.
    pub newly_disk_faulted: BTreeSet<String>,
}

struct InForce {
    kind: FaultKind,
    consequences: Consequences,
    targets: Vec<String>,
    /// Whether it deletes or rolls back the servers' data.
    resets_data: bool,
    from: u64,
    is_effective: bool,
    heal_began: Option<u64>,
}

impl FaultState {
    pub fn note(&mut self, record: &FaultRecord) {
        match record.step {
            Step::Intend => self.begin(record),
            Step::Effective => {
                if let Some(fault) = self.in_force.get_mut(&record.fault) {
                    fault.is_effective = true;
                }
            }
            Step::Heal => {
                if let Some(fault) = self.in_force.get_mut(&record.fault) {
                    fault.heal_began = Some(record.time);
                }
            }
            Step::Healed => self.end(record.fault, record.time),
            Step::Failed => self.fail(record),
        }
    }

    fn begin(&mut self, record: &FaultRecord) {
        let (kind, traits) = (record.kind, record.traits());
        let targets = record.targets.clone();
        let consequences = Consequences::from_record(record);
        match consequences.disk {
            DiskEffect::Corruption => self.corrupted.extend(targets.clone()),
            DiskEffect::Errors => {
                self.disk_faulted.extend(targets.clone());
                self.newly_disk_faulted.extend(targets.clone());
            }
            DiskEffect::None => {}
        }
        let fault = InForce {
            kind,
            consequences,
            targets,
            resets_data: traits.removes_data
                || traits.rolls_back
                || self.lag_may_wipe && kind == FaultKind::Lag,
            from: record.time,
            is_effective: false,
            heal_began: None,
        };
        self.begun += 1;
        self.healing_failed = false;
        self.in_force.insert(record.fault, fault);
    }

    /// Ends a fault whose injection or healing failed, unless it may still be in force.
    fn fail(&mut self, record: &FaultRecord) {
        let Some(fault) = self.in_force.get(&record.fault) else {
            return;
        };
        let error = record.error.as_deref().unwrap_or_default();
        let is_undone = fault.heal_began.is_none() && !error.contains(nemesis::NOT_UNDONE);
        let has_no_step_left = error.contains(nemesis::AFTER_LAST_STEP);
        self.healing_failed |= fault.heal_began.is_some();
        match fault.consequences.failed_heal {
            FailedHeal::OverAtRestart => {
                self.end(record.fault, fault.heal_began.unwrap_or(record.time));
            }
            FailedHeal::StaysInForce if !is_undone && !has_no_step_left => {}
            FailedHeal::OverAtFailure | FailedHeal::StaysInForce => {
                self.end(record.fault, record.time)
            }
        }
    }

    fn end(&mut self, number: u32, time: u64) {
        if let Some(fault) = self.in_force.remove(&number) {
            self.free_since = self.free_since.max(time);
            let until = fault.heal_began.unwrap_or(time);
            self.last_duration = until.saturating_sub(fault.from);
        }
    }

    /// Returns the number of a fault that is in force.
    pub fn in_force(&self) -> Option<u32> {
        self.in_force.keys().next().copied()
    }

    /// Returns the node whose removal from the cluster is committed and is not being undone yet, with the fault's number.
    pub fn removed_member(&self) -> Option<(u32, &str)> {
        let is_out = |fault: &InForce| {
            fault.kind == FaultKind::Members && fault.is_effective && fault.heal_began.is_none()
        };
        let (number, fault) = self.in_force.iter().find(|(_, fault)| is_out(fault))?;
        Some((*number, fault.targets.first()?))
    }

    /// Returns whether a fault may make the status of this node stale: its threads wait for the disk or the CPU.
    pub fn stalls(&self, node: &str) -> bool {
        self.hitting(node).any(|fault| fault.consequences.stalls)
    }

    /// Returns whether a fault makes this node forget its term legitimately.
    pub fn resets(&self, node: &str) -> bool {
        self.corrupted.contains(node) || self.hitting(node).any(|fault| fault.resets_data)
    }

    fn hitting(&self, node: &str) -> impl Iterator<Item = &InForce> {
        let faults = self.in_force.values();
        faults.filter(move |fault| fault.targets.iter().any(|target| target == node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_failed_healing(kind: &str, error: &str) -> FaultState {
        let mut state = FaultState::default();
        for (step, time) in [("intend", 1), ("effective", 2), ("heal", 5), ("failed", 9)] {
            let record = serde_json::json!({"fault": 1, "step": step, "time": time, "kind": kind, "targets": ["n1"], "error": error});
            state.note(&serde_json::from_value(record).unwrap());
        }
        state
    }

    #[test]
    fn a_fault_whose_server_does_not_return_is_over_but_an_unhealed_partition_is_not() {
        let power_loss = after_failed_healing("power-loss", "");
        assert_eq!((power_loss.in_force(), power_loss.free_since), (None, 5));
        assert_eq!(after_failed_healing("partition", "").in_force(), Some(1));
        assert_eq!(after_failed_healing("members", "").in_force(), Some(1));
    }

    #[test]
    fn a_wipe_that_cannot_be_healed_is_over_only_if_no_step_was_left() {
        let in_force = |error| after_failed_healing("wipe", error).in_force();
        assert_eq!(in_force("n1 exited while it was catching up"), Some(1));
        assert_eq!(in_force(nemesis::AFTER_LAST_STEP), None);
    }
}
