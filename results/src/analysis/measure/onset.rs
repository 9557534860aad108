//! Onset: the time from the request for a fault until it took effect, by kind of fault.

use super::faults::FaultSummary;
use super::quantiles::Distribution;
use crate::amounts::duration;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The onset times of the effective faults of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Onset {
    /// Distribution over the faults whose journal entries have both times.
    #[serde(flatten)]
    pub took: Distribution,
    /// Number of faults whose onset time is unknown.
    #[serde(default, skip_serializing_if = "crate::records::recorded::is_zero")]
    pub unknown: u64,
}

impl Onset {
    /// Returns the table cells for the number of faults, the median and the maximum.
    pub(crate) fn cells(&self) -> [String; 3] {
        let all = self.took.n + self.unknown;
        let cell = |ms: Option<f64>| ms.map_or("unknown".to_owned(), duration);
        [
            match (self.took.n, self.unknown) {
                (0, _) | (_, 0) => all.to_string(),
                (known, _) => format!("{known} of {all} known"),
            },
            cell(self.took.p50_ms),
            cell(self.took.max_ms),
        ]
    }
}

impl FaultSummary {
    /// Returns the time from the request until the fault took effect. It is unknown if the journal lacks the request,
    /// in which case both times are equal.
    pub(crate) fn onset_ms(&self) -> Option<f64> {
        let took = self.effective_ms? - self.intend_ms;
        // Both times have microsecond precision.
        (took > 0.0).then_some((took * 1e3).round() / 1e3)
    }
}

pub(super) fn by_kind(faults: &[FaultSummary]) -> BTreeMap<String, Onset> {
    let effective = faults.iter().filter(|fault| fault.effective);
    let kinds = effective.map(|entry| (entry.kind.name(), entry.onset_ms()));
    let kinds = kinds.into_group_map();
    let onset = |took: Vec<Option<f64>>| Onset {
        unknown: took.iter().filter(|took| took.is_none()).count() as u64,
        took: Distribution::from_values(took.into_iter().flatten()),
    };
    kinds
        .into_iter()
        .map(|(kind, took)| (kind.to_owned(), onset(took)))
        .collect()
}
