//! Compares the acknowledged writes that a fault lost with what it may lose, according to the durability settings or
//! the known lag of the archive.

use crate::records::sweep::{Cell, Durability, Repeat, Scenario};
use checker::Validity;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Nothing may be lost, and nothing was.
    Nothing,
    /// The loss is within what the settings allow.
    Within,
    /// The loss exceeds what the settings allow.
    Beyond,
    /// No run measured it.
    Unknown,
    /// The settings make no promise.
    NotBounded,
}

/// Returns whether a run lost writes, but no more than its settings allow for a power loss. Its history is then invalid
/// as expected, which is not a violation.
pub fn is_allowed(cell: &Cell, repeat: &Repeat) -> bool {
    let may_lose = !matches!(cell.durability, None | Some(Durability::Always));
    cell.scenario == Scenario::PowerLoss
        && may_lose
        && repeat.lost > 0
        && verdict(cell.durability, repeat) == Verdict::Within
}

/// Returns the loss that a run may have, in seconds of writes. The p99 latency is added, because a sync may have been
/// in progress when the power failed.
pub(crate) fn bound(durability: Option<Durability>, run: &Repeat) -> Option<f64> {
    let in_flight_s = run.cost.p99_ms.unwrap_or_default() / 1e3;
    match durability? {
        Durability::Always => Some(0.0),
        Durability::WithinSeconds(seconds) => Some(seconds + in_flight_s),
        Durability::Checkpointed => {
            let ages = run.recoveries.iter().map(|recovery| recovery.age_ms);
            let oldest = ages.reduce(|a, b| Some(a?.max(b?))).flatten();
            // A checkpoint holds the state at the time when it started.
            let checkpoint_s = run.cost.checkpoint_ms.unwrap_or_default() / 1e3;
            Some(oldest? / 1e3 + checkpoint_s + in_flight_s)
        }
    }
}

pub(crate) fn verdict(durability: Option<Durability>, run: &Repeat) -> Verdict {
    match (durability, bound(durability, run)) {
        (None, _) => Verdict::NotBounded,
        (Some(Durability::Always), _) if run.lost == 0 => match run.valid {
            Validity::Invalid => Verdict::Beyond,
            _ => Verdict::Nothing,
        },
        (Some(Durability::Always), _) => Verdict::Beyond,
        // There was no checkpoint yet, so everything may be lost.
        (Some(_), None) => Verdict::Within,
        // Use the lower bound: the time since the last surviving write may include a period without writes.
        (Some(_), Some(bound)) if run.lost_span_seconds <= bound => Verdict::Within,
        (Some(_), Some(_)) => Verdict::Beyond,
    }
}

impl Verdict {
    pub fn label(self) -> &'static str {
        match self {
            Verdict::Nothing => "no loss, as required",
            Verdict::Within => "within the allowed loss",
            Verdict::Beyond => "exceeds the allowed loss",
            Verdict::Unknown => "not measured",
            Verdict::NotBounded => "the settings define no bound",
        }
    }
}
