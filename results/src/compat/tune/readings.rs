//! What is known about each quantity of a variant, from the records of any release.

use crate::analysis::statistics::{mean, median};
use crate::records::measurement::{Measurement, MissingReason};
use crate::records::sweep::{Cost, Durability, Scenario};
use crate::records::tune::{CostReadings, LoadCosts, Method, Sizing, Tuning};
use checker::Validity;
use serde::{Deserialize, Serialize};

/// The values that are checked against the targets, and the other costs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Readings {
    /// The 95th percentile of the recovery time.
    pub rto_ms: Measurement,
    /// The period whose acknowledged writes a power loss takes at the worst moment.
    pub rpo_ms: Measurement,
    #[serde(flatten)]
    pub costs: CostReadings,
}

impl CostReadings {
    /// Returns the costs according to the trials alone.
    pub(super) fn from_trials(costs: &[&Cost], method: Method) -> Self {
        let combined = |metric: fn(&Cost) -> Option<f64>| {
            Measurement::combine(
                &Vec::from_iter(costs.iter().map(|cost| metric(cost).into())),
                median,
            )
        };
        let (p99_ms, memory_bytes) = (
            combined(|cost| cost.p99_ms),
            combined(|cost| Some(cost.resident_bytes? as f64)),
        );
        let disk_bytes = combined(|cost| Some(cost.disk_bytes? as f64));
        match method {
            Method::Runs => Self {
                p99_ms,
                memory_bytes,
                disk_bytes,
                ..Self::default()
            },
            // Only 0.2.0 and earlier have no other record. They timed writes from their sending, and counted one process.
            Method::Restarts => Self {
                p99_ms: p99_ms.as_lower_bound(),
                memory_bytes: memory_bytes.as_lower_bound(),
                bytes_per_write: Measurement::Missing(MissingReason::EarlierRelease),
                disk_bytes,
                ..Self::default()
            },
        }
    }

    /// Returns the costs of all clusters of a variant, or `None` if an earlier release measured any of them.
    pub(super) fn from_loads(loads: &[&LoadCosts]) -> Option<Self> {
        let clusters: Vec<Self> = loads
            .iter()
            .map(|load| load.totals)
            .collect::<Option<_>>()?;
        let combined = |reading: fn(&Self) -> Measurement| {
            Measurement::combine(&Vec::from_iter(clusters.iter().map(reading)), mean)
        };
        (!clusters.is_empty()).then(|| Self {
            max_writes_per_s: combined(|costs| costs.max_writes_per_s),
            p99_ms: combined(|costs| costs.p99_ms),
            bytes_per_write: combined(|costs| costs.bytes_per_write),
            memory_bytes: combined(|costs| costs.memory_bytes),
            disk_bytes: combined(|costs| costs.disk_bytes),
        })
    }
}

/// Returns the RPO that follows from the power losses in checked runs. They confirm a bound that the settings declare, or show
/// that the store loses nothing.
pub(super) fn rpo_from_runs(tuning: &Tuning) -> Measurement {
    let runs = tuning.trials.iter().filter(|trial| {
        trial.cell.scenario == Scenario::PowerLoss && !trial.repeat.recoveries.is_empty()
    });
    let runs = Vec::from_iter(runs);
    if runs.is_empty() || runs.iter().any(|trial| trial.repeat.acknowledged == 0) {
        return Measurement::default();
    }
    let is_confirmed = runs.iter().all(|trial| {
        trial.repeat.valid == Validity::Valid
            || crate::analysis::sweep::is_allowed(&trial.cell, &trial.repeat)
    });
    let has_lost = runs.iter().any(|trial| trial.repeat.lost > 0);
    match tuning.durability {
        Some(Durability::WithinSeconds(seconds)) if is_confirmed => {
            Measurement::Predicted(seconds * 1e3)
        }
        Some(Durability::Always) | None if !has_lost => Measurement::Predicted(0.0),
        // What other variants lose may depend on their interval.
        _ => Measurement::default(),
    }
}

/// Returns the RPO of a variant from its own crashes, or else `from_runs`. `is_reduced` is whether the user's state is larger.
pub(super) fn rpo(
    sizing: &Sizing,
    variant: usize,
    is_reduced: bool,
    from_runs: Measurement,
) -> Measurement {
    let Some(lost) = sizing.power_loss(variant) else {
        return from_runs;
    };
    match (Measurement::from(lost.reading()), from_runs) {
        (Measurement::Measured(ms), _) if is_reduced && ms > 0.0 => Measurement::AtLeast(ms),
        (Measurement::AtLeast(ms), Measurement::Predicted(bound)) if ms <= bound => from_runs,
        (own, _) => own,
    }
}
