//! The phases of a recovery from a backup. They add up to the time from the loss until the first successful write.

use super::faults::FaultSummary;

/// The keys of the phases in the proof of a healed fault, in chronological order.
pub(crate) const PARTS: [&str; 4] = ["wait_ms", "restore_ms", "start_ms", "catch_up_ms"];

/// Adds the phases that are derived from probes to a fault that has restored a backup.
pub(super) fn complete(fault: &mut FaultSummary) {
    let part = |key| fault.healed_proof.get(key)?.as_f64();
    let first_write = fault.rto.as_ref().and_then(|rto| rto.first_write_ms);
    let times = (
        fault.effective_ms,
        fault.heal_ms,
        part("restore_ms"),
        part("start_ms"),
        first_write,
    );
    let (Some(lost_at), Some(heal), Some(restore), Some(start), Some(first_write)) = times else {
        return;
    };
    let wait = heal - lost_at;
    // A majority may serve before the last server responds.
    let rest = (first_write - wait - restore).max(0.0);
    let start = start.min(rest);
    for (key, ms) in PARTS.into_iter().zip([wait, restore, start, rest - start]) {
        fault
            .healed_proof
            .insert(key.into(), (ms.round() as u64).into());
    }
}

impl FaultSummary {
    /// Returns the phases in the order of [`PARTS`], if the fault has restored a backup and a write has succeeded
    /// afterwards.
    pub(crate) fn restore_parts_ms(&self) -> Option<[f64; 4]> {
        let parts = PARTS
            .iter()
            .map(|key| self.healed_proof.get(*key)?.as_f64());
        parts.collect::<Option<Vec<f64>>>()?.try_into().ok()
    }
}
