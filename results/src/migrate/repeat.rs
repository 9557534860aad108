//! The record that every release up to 0.3.0 wrote for a run of a sweep, and for a run or a restart of a tuning.

use crate::analysis::experiment::{CellSetup, Cost, Observation, ObservedRecovery};
use crate::records::experiment::{Check, Trial};
use crate::records::measurement::Measurement;
use crate::records::run_interval::RunInterval;
use checker::Validity;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Repeat {
    pub cell: u32,
    pub number: u32,
    /// The run's directory. It is empty for a restart, and for a run that failed to start.
    pub run: String,
    stretch: Option<RunInterval>,
    again: String,
    valid: Validity,
    reason: String,
    recoveries: Vec<Recovered>,
    pub cost: StoredCost,
    acknowledged: u64,
    lost: u64,
    lost_seconds: f64,
    lost_span_seconds: f64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Recovered {
    fault: u32,
    service: Option<WaitTime>,
    restart: Option<WaitTime>,
    phases_ms: BTreeMap<String, f64>,
    age_ms: Option<f64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct StoredCost {
    entries: u64,
    entries_per_s: f64,
    pub p99_ms: Option<f64>,
    checkpoints: u64,
    checkpoint_bytes: u64,
    checkpoint_ms: Option<f64>,
    pub disk_bytes: Option<u64>,
    pub resident_bytes: Option<u64>,
    longest_upload_s: Option<f64>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum WaitTime {
    /// A time below the resolution of the probes counts as that resolution.
    #[serde(alias = "shorter_than_ms")]
    Ms(f64),
    LongerThanMs(f64),
}

impl WaitTime {
    pub fn seconds(self) -> Measurement {
        match self {
            Self::Ms(ms) => Measurement::Measured(ms / 1e3),
            Self::LongerThanMs(ms) => Measurement::AtLeast(ms / 1e3),
        }
    }
}

impl Repeat {
    pub fn trial(&self, cell: &CellSetup) -> Trial {
        if self.run.is_empty() && self.recoveries.is_empty() {
            return Trial {
                error: Some(self.reason.clone()),
                ..Trial::new(cell.number, self.number)
            };
        }
        let run = Observation {
            races: Vec::new(),
            check: Check {
                verdict: self.valid,
                reason: self.reason.clone(),
                run: self.run.clone(),
                repeat: self.again.clone(),
                ..Check::default()
            },
            run_interval: self.stretch,
            recoveries: self.recoveries.iter().map(Recovered::convert).collect(),
            cost: self.cost.convert(),
            acknowledged: self.acknowledged,
            lost: self.lost,
            lost_seconds: self.lost_seconds,
            lost_span_seconds: self.lost_span_seconds,
        };
        Trial::from_run(cell, self.number, &run)
    }
}

impl Recovered {
    fn convert(&self) -> ObservedRecovery {
        let phase = |name| self.phases_ms.get(name).copied();
        let restore_ms = || Some([phase("restore")?, phase("start")?, phase("catch-up")?]);
        ObservedRecovery {
            fault: self.fault,
            service_s: self.service.map(WaitTime::seconds),
            catch_up_s: self.restart.map(WaitTime::seconds),
            checkpoint_age_ms: self.age_ms,
            restore_ms: restore_ms(),
        }
    }
}

impl StoredCost {
    fn convert(&self) -> Cost {
        Cost {
            entries: self.entries,
            entries_per_s: self.entries_per_s,
            p99_ms: self.p99_ms,
            checkpoints: self.checkpoints,
            checkpoint_bytes: self.checkpoint_bytes,
            checkpoint_ms: self.checkpoint_ms,
            disk_bytes: self.disk_bytes,
            resident_bytes: self.resident_bytes,
            longest_upload_s: self.longest_upload_s,
        }
    }
}
