//! Aligns recoveries for overlay plots: the throughput around each fault, relative to the time at which it took effect.

use super::Entry;
use crate::analysis::measure::{lifecycles, successes};
use crate::analysis::statistics::quantile;
use crate::records::recorded::Recorded;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// Time shown before the fault, in milliseconds. `AFTER_MS` is the time after it, and `BIN_MS` the width of a bin.
pub(crate) const BEFORE_MS: u64 = 2_000;
pub(crate) const AFTER_MS: u64 = 8_000;
pub(crate) const BIN_MS: u64 = 100;

const BINS: usize = ((BEFORE_MS + AFTER_MS) / BIN_MS) as usize;

/// The throughput around one fault.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Aligned {
    pub kind: String,
    /// Successful operations per second in each bin. `None` outside the load phase and after the next fault has
    /// started.
    pub rate: Vec<Option<f64>>,
}

/// The throughput around all faults of one kind, for both sides.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Overlay {
    pub kind: String,
    pub from_ms: i64,
    pub bin_ms: u64,
    pub base: Band,
    pub new: Band,
}

/// The median throughput over the faults in each bin, with the 10th and 90th percentiles.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Band {
    pub faults: usize,
    pub low: Vec<Option<f64>>,
    pub median: Vec<Option<f64>>,
    pub high: Vec<Option<f64>>,
}

/// Returns the throughput around each effective fault of a run.
pub fn recoveries(recorded: &Recorded) -> Vec<Aligned> {
    let success_times: Vec<u64> = successes(recorded).iter().map(|(at, _)| *at).collect();
    let marks = &recorded.marks;
    let fault_lifecycles = lifecycles(recorded);
    let faults = fault_lifecycles.iter().filter_map(|lifecycle| {
        let t0 = lifecycle.effective?;
        // Stop at the next fault, because later effects are attributed to it.
        let until = lifecycle.window_end.min(marks.load_end);
        let rate = |bin: usize| {
            let from = (t0 + bin as u64 * BIN_MS * 1_000_000).checked_sub(BEFORE_MS * 1_000_000)?;
            let to = from + BIN_MS * 1_000_000;
            if from < marks.load_start || to > until {
                return None;
            }
            let count = success_times.partition_point(|at| *at < to)
                - success_times.partition_point(|at| *at < from);
            Some(count as f64 * 1e3 / BIN_MS as f64)
        };
        Some(Aligned {
            kind: lifecycle.kind.to_string(),
            rate: (0..BINS).map(rate).collect(),
        })
    });
    faults.collect()
}

/// Returns an overlay for each kind of fault that occurred on both sides.
pub(super) fn overlays(base: &[&Entry], new: &[&Entry]) -> Vec<Overlay> {
    let new_by_kind = by_kind(new);
    let both = by_kind(base).into_iter().filter_map(|(kind, base)| {
        Some(Overlay {
            kind: kind.to_owned(),
            from_ms: -(BEFORE_MS as i64),
            bin_ms: BIN_MS,
            base: band(&base),
            new: band(new_by_kind.get(kind)?),
        })
    });
    both.collect()
}

fn by_kind<'a>(side: &[&'a Entry]) -> BTreeMap<&'a str, Vec<&'a Aligned>> {
    let all = side.iter().flat_map(|entry| &entry.recoveries);
    BTreeMap::from_iter(all.into_group_map_by(|recovery| recovery.kind.as_str()))
}

fn band(faults: &[&Aligned]) -> Band {
    let line = |q: f64| -> Vec<Option<f64>> {
        let at = |bin: usize| {
            let values = faults
                .iter()
                .filter_map(|f| f.rate.get(bin).copied().flatten());
            quantile(&values.collect::<Vec<_>>(), q)
        };
        (0..BINS).map(at).collect()
    };
    Band {
        faults: faults.len(),
        low: line(0.1),
        median: line(0.5),
        high: line(0.9),
    }
}
