//! Adapts a generated plan to the capabilities of one system. Plans for strata are left unchanged.

use crate::faults::members::Change;
use crate::{FaultKind, FaultPlan, Stream};
use systems::{RemovedMember, System};
use testbed::NodeId;

/// Minimum number of backup intervals between two `lose-everything` faults. A random fraction of an interval is added
/// to vary the age of the backups.
const BACKUPS_BETWEEN_LOSSES: u64 = 2;

impl FaultPlan {
    /// Replaces or drops the generated faults that would not work on this system.
    pub fn adapt(&mut self, system: &dyn System) {
        if system
            .admin()
            .is_some_and(|admin| admin.removed_member() == RemovedMember::LosesData)
        {
            let changes = self
                .faults
                .iter_mut()
                .filter(|fault| fault.kind == FaultKind::Members);
            changes.for_each(|fault| fault.variant = Some(Change::Replace.into()));
        }
        if let Some(backups) = system.backups() {
            let interval_ms = backups.policy().interval.as_millis() as u64;
            let last_ms = (self.faults.iter())
                .rfind(|fault| fault.kind == FaultKind::LoseEverything)
                .map_or(0, |fault| fault.start_ms);
            let mut ages = Stream::derive(self.seed, "nemesis/backup-ages");
            let mut earliest_ms = (interval_ms + ages.below(interval_ms)).min(last_ms);
            self.faults.retain(|fault| {
                let is_loss = fault.kind == FaultKind::LoseEverything;
                let is_retained = !is_loss || fault.start_ms >= earliest_ms;
                if is_loss && is_retained {
                    earliest_ms = fault.start_ms
                        + fault.duration_ms
                        + BACKUPS_BETWEEN_LOSSES * interval_ms
                        + ages.below(interval_ms);
                }
                is_retained
            });
            (1..)
                .zip(&mut self.faults)
                .for_each(|(number, fault)| fault.number = number);
        }
    }

    /// Returns the node that joins late, and so must be left out when the cluster forms.
    pub fn late_node(&self) -> Option<NodeId> {
        (self.count(FaultKind::Join) > 0).then(|| NodeId::numbered(self.nodes))
    }
}
