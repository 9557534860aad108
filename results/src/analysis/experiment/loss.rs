//! Compares the acknowledged writes that a power loss took with what the durability settings permit.

use super::layout::CellSetup;
use super::observation::Observation;
use crate::records::experiment::{Durability, Fault};
use checker::Validity;

/// Returns whether a run lost writes, but no more than its settings allow for a power loss. Its history is then invalid
/// as expected, which is not a violation.
pub(super) fn is_permitted(cell: &CellSetup, run: &Observation) -> bool {
    let may_lose = !matches!(cell.durability, None | Some(Durability::Always));
    cell.fault == Fault::PowerLoss
        && may_lose
        && run.lost > 0
        && !exceeds_promise(cell.durability, run)
}

pub(super) fn exceeds_promise(durability: Option<Durability>, run: &Observation) -> bool {
    let promised_s = match durability {
        None => return false,
        Some(Durability::Always) => return run.lost > 0 || run.check.verdict == Validity::Invalid,
        Some(Durability::WithinSeconds(seconds)) => seconds,
        Some(Durability::Checkpointed) => {
            let ages = run
                .recoveries
                .iter()
                .map(|recovery| recovery.checkpoint_age_ms);
            let Some(oldest_ms) = ages.reduce(|a, b| Some(a?.max(b?))).flatten() else {
                // There was no checkpoint yet, so everything may be lost.
                return false;
            };
            // A checkpoint holds the state at the time when it started.
            (oldest_ms + run.cost.checkpoint_ms.unwrap_or_default()) / 1e3
        }
    };
    // A sync may have been in progress when the power failed.
    let in_flight_s = run.cost.p99_ms.unwrap_or_default() / 1e3;
    // Use the lower bound: the time since the last surviving write may include a period without writes.
    run.lost_span_seconds > promised_s + in_flight_s
}
