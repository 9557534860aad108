//! What a comparison adds to the records of an experiment. Its variants are the *sides*, which may be different stores.

use super::{Cell, Experiment, Method};
use crate::records::recorded::Program;
use crate::records::sweep::Scenario;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A side that has never worked is given up after this many failed trials, or after failing for this long.
const MAX_FAILED_STARTS: usize = 2;
const MAX_FAILED_START_S: f64 = 60.0;

/// What a comparison does to each side, in the order of its report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ComparedFault {
    KillLeader,
    PauseLeader,
    Partition,
    KillAll,
    Lag,
    PowerLoss,
    /// The loads that measure the speed.
    None,
}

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
    pub unavailable: BTreeMap<ComparedFault, String>,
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

impl ComparedFault {
    pub const ALL: [Self; 7] = [
        Self::KillLeader,
        Self::PauseLeader,
        Self::Partition,
        Self::KillAll,
        Self::Lag,
        Self::PowerLoss,
        Self::None,
    ];
    pub const FAILOVERS: [Self; 3] = [Self::KillLeader, Self::PauseLeader, Self::Partition];

    /// Returns its name in `--after`.
    pub fn name(self) -> &'static str {
        match self {
            Self::PauseLeader => "pause-leader",
            Self::None => "none",
            other => other.scenario().name(),
        }
    }

    /// Returns what a cell with it measures, in a list of such cells.
    pub fn title(self) -> &'static str {
        if self == Self::None {
            "speed"
        } else {
            self.name()
        }
    }

    /// Returns the scenario that is measured in the same way.
    pub fn scenario(self) -> Scenario {
        match self {
            Self::KillLeader | Self::PauseLeader => Scenario::KillLeader,
            Self::Partition => Scenario::Partition,
            Self::KillAll => Scenario::KillAll,
            Self::Lag => Scenario::Lag,
            Self::PowerLoss => Scenario::PowerLoss,
            Self::None => Scenario::Control,
        }
    }

    /// Returns a cell for this fault. The cells of a side that have the same method share each trial.
    pub fn cell(self, number: u32, variant: usize) -> Cell {
        let method = match self {
            Self::KillAll | Self::None => Method::Crash,
            // It needs simulated disks, which would slow down everything else.
            Self::PowerLoss => Method::Check,
            _ => Method::Run,
        };
        Cell {
            is_pause: self == Self::PauseLeader,
            ..Cell::new(number, variant, self.scenario(), method)
        }
    }
}

impl fmt::Display for ComparedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Cell {
    /// Returns its fault, if a comparison can have that.
    pub fn compared_fault(&self) -> Option<ComparedFault> {
        let is_own = |fault: &ComparedFault| {
            fault.scenario() == self.fault
                && self.is_pause == (*fault == ComparedFault::PauseLeader)
        };
        ComparedFault::ALL.into_iter().find(is_own)
    }
}

impl Experiment {
    pub fn is_comparison(&self) -> bool {
        self.variants.iter().any(|variant| variant.side.is_some())
    }

    /// Returns why a side of a comparison does not start, once that is certain enough to stop trying.
    pub fn why_not_started(&self, variant: usize) -> Option<&str> {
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
