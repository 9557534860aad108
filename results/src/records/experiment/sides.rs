//! What a comparison adds to the records of an experiment. Its variants are the *sides*, which may be different stores.

use super::{Experiment, Fault, Method};
use crate::records::recorded::Program;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A side that has never worked is given up after this many failed trials, or after failing for this long.
const MAX_FAILED_STARTS: usize = 2;
const MAX_FAILED_START_S: f64 = 60.0;

/// The facts about a side that its report states.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Side {
    pub system: String,
    pub version: Option<String>,
    pub program: Option<Program>,
    pub nodes: usize,
    /// What an acknowledged write survives with these settings.
    pub acknowledgement: String,
    /// The timeout that decides a failover, with its explanation.
    pub failure_detection: Option<String>,
    /// The protocols of the checked operations, and of the loads that measure the speed.
    pub protocol: String,
    pub speed_protocol: String,
    /// The settings that differ from the store's own defaults.
    pub deviations: Vec<String>,
    /// The anomalies that the store documents, by name: an explanation, and the address of its source.
    pub trade_offs: BTreeMap<String, (String, String)>,
    /// Why each of these faults does not apply.
    pub unavailable: BTreeMap<Fault, String>,
    /// Why it cannot run on this machine at all.
    pub error: Option<String>,
}

/// A load at a fixed rate. Its latencies count from when each write was due.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LoadStep {
    pub offered_per_s: f64,
    pub acknowledged_per_s: f64,
    pub p50_s: f64,
    pub p99_s: f64,
    /// Whether the store fell behind, so that the latencies would have kept growing.
    pub is_saturated: bool,
}

/// The acknowledged writes around a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Timeline {
    /// The start of the first window, relative to the fault.
    pub start_s: f64,
    pub window_s: f64,
    pub writes: Vec<u32>,
}

impl Fault {
    /// Returns how a comparison measures this fault. The cells of a side that have the same method share each trial.
    pub fn comparison_method(self) -> Method {
        match self {
            Self::KillAll | Self::Control => Method::Crash,
            // It needs simulated disks, which would slow down everything else.
            Self::PowerLoss => Method::Check,
            _ => Method::Run,
        }
    }
}

impl Experiment {
    pub fn is_comparison(&self) -> bool {
        self.variants
            .first()
            .is_some_and(|variant| variant.side.is_some())
    }

    /// Returns why a side of a comparison does not start, once that is certain enough to stop trying.
    pub(crate) fn why_not_started(&self, variant: usize) -> Option<&str> {
        self.why_not_started_since(variant, 0)
    }

    /// Returns whether this command has stopped trying to start a side. A resume tries again.
    pub fn has_given_up(&self, variant: usize) -> bool {
        self.why_not_started_since(variant, self.earlier_trials)
            .is_some()
    }

    /// Only the failures from the trial at position `first` on count.
    fn why_not_started_since(&self, variant: usize, first: usize) -> Option<&str> {
        if let Some(error) = &self.variants.get(variant)?.side.as_ref()?.error {
            return Some(error);
        }
        let mut failures = Vec::new();
        for (position, trial) in self.trials.iter().enumerate() {
            let Some(cell) = self.cell(trial.cell).filter(|cell| cell.variant == variant) else {
                continue;
            };
            if trial.error.is_none() || trial.check.is_some() {
                return None;
            }
            if position >= first {
                failures.push((cell.method, trial));
            }
        }
        // The cells that have one method share a trial.
        let attempts = failures
            .iter()
            .unique_by(|(method, trial)| (*method as u8, trial.round))
            .count();
        let seconds: f64 = failures.iter().map(|(_, trial)| trial.seconds).sum();
        if attempts >= MAX_FAILED_STARTS || seconds >= MAX_FAILED_START_S {
            failures.last()?.1.error.as_deref()
        } else {
            None
        }
    }
}
