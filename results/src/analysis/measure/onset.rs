//! Onset: how long faults took from their order until they were in force, by kind.

use super::faults::FaultSummary;
use super::quantiles::Distribution;
use crate::amounts::duration;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Over the faults of one kind that took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Onset {
    /// Of the faults whose journal has both moments.
    #[serde(flatten)]
    pub took: Distribution,
    /// The others: how long they took is not known.
    #[serde(default, skip_serializing_if = "crate::records::recorded::is_zero")]
    pub unknown: u64,
}

impl Onset {
    /// For a reader: the number of faults, the median and the worst.
    pub(crate) fn cells(&self) -> [String; 3] {
        let all = self.took.n + self.unknown;
        let told = |ms: Option<f64>| ms.map_or("unknown".to_owned(), duration);
        [
            match (self.took.n, self.unknown) {
                (0, _) | (_, 0) => all.to_string(),
                (known, _) => format!("{known} of {all} known"),
            },
            told(self.took.p50_ms),
            told(self.took.max_ms),
        ]
    }
}

impl FaultSummary {
    /// From the order until the fault was in force. A journal that lacks the order begins with the effect; both are one
    /// moment then, and nothing is known.
    pub fn onset_ms(&self) -> Option<f64> {
        let took = self.effective_ms? - self.intend_ms;
        // Both are known to the microsecond.
        (took > 0.0).then_some((took * 1e3).round() / 1e3)
    }
}

pub(super) fn by_kind(faults: &[FaultSummary]) -> BTreeMap<String, Onset> {
    let effective = faults.iter().filter(|fault| fault.effective);
    let kinds = effective.map(|one| (&one.kind, one.onset_ms()));
    let kinds = kinds.into_group_map();
    let onset = |took: Vec<Option<f64>>| Onset {
        unknown: took.iter().filter(|took| took.is_none()).count() as u64,
        took: Distribution::of(took.into_iter().flatten()),
    };
    kinds
        .into_iter()
        .map(|(kind, took)| (kind.to_owned(), onset(took)))
        .collect()
}
