//! What a tuning adds to the record of an experiment: how its trials are carried out.

use super::Fault;
use checker::history::promises::{Durability, Unit};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The variant with the current settings.
pub const BASELINE: usize = 0;
/// The key with which a variant changes the size of the state instead of a setting.
pub const STATE_SIZE: &str = "prefill";

/// The user's system and choices, and the design that follows from them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TunePlan {
    /// The setting that is the store's checkpoint interval.
    pub interval_setting: String,
    /// The store's default for that setting.
    pub store_default: Option<String>,
    /// The setting to vary. Without `--vary`, it is the interval.
    pub axis: String,
    /// The values of `--values`. If there are none, the planner chooses them.
    pub values: Vec<String>,
    /// A second setting, and the values that each give a curve.
    pub curves: Option<(String, Vec<String>)>,
    /// The current settings, and the durability that they promise if the store declares it.
    pub settings: BTreeMap<String, String>,
    pub durability: Option<Durability>,
    pub faults: Vec<Fault>,
    /// Number of writes of each variant, including the prefill, if the spec's `overwrites` fixes it.
    pub fixed_writes: Option<u64>,
    /// Whether the user has given the size of the state.
    pub fixed_prefill: bool,
    pub requested_writes_per_s: f64,
    /// Size of a written value, which converts log bytes to entries.
    pub write_bytes: u64,
    /// The backup file or data directory from which the state comes, if it is not generated.
    pub source: Option<PathBuf>,
    /// Whether the checked runs restore that backup too, as they do if it is the spec's `data`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub runs_have_source: bool,
    /// Whether the store can be timed in crash trials. Otherwise each trial is a run.
    pub has_crashes: bool,
    /// Whether one server is timed with the machine to itself, and the recovery of the cluster is composed from that.
    pub is_isolated: bool,
    /// Whether the servers run on other machines, where they restart together.
    pub is_remote: bool,
    /// Whether the file system lives in memory, so that a restart cannot be cold.
    pub is_in_memory: bool,
    /// Why a crash trial cannot have a power loss, if that is so.
    pub why_no_power_loss: Option<String>,
    /// How long the follower is down in a catch-up trial. With 0, catch-ups are timed in runs.
    pub downtime_s: f64,
    /// Disk limits during cold restarts.
    pub disk_bytes_per_s: Option<u64>,
    pub disk_latency_ms: Option<f64>,
    /// The directory in which base states are cached, and its maximum size.
    pub cache: PathBuf,
    pub max_cache_bytes: u64,
    /// Whether the links between the servers have a limited bandwidth.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_slow_link: bool,
    /// The setting that retains the log, once a loop of snapshots has made the tuning try a longer log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub raised_retention: Option<String>,
    pub design: Design,
    /// By variant, the time by which each restart of an empty cluster exceeded the median restart of an empty server.
    pub elections_ms: BTreeMap<usize, Vec<f64>>,
}

/// What the planner has chosen, once the pilot has measured the speed of the store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Design {
    /// The size of the state that is measured. It may be smaller than the one that the answer is for.
    pub prefill_bytes: u64,
    /// Number of writes in the longest log.
    pub writes: u64,
    /// The write rate of crash trials, and that of the background writes in runs.
    pub writes_per_s: f64,
    pub run_writes_per_s: f64,
    /// The rate that the store accepted at full speed in the pilot.
    pub max_writes_per_s: Option<f64>,
    /// The time that one crash trial should take. It bounds the loads of the trial.
    pub trial_s: f64,
    /// The changes of each variant, relative to the current settings. Not all variants are measured.
    pub variants: Vec<BTreeMap<String, String>>,
    pub smaller: Vec<SmallerState>,
    /// If the axis is an interval: its unit, and the number that each value stands for. `None` disables checkpoints.
    pub unit: Option<Unit>,
    pub intervals: BTreeMap<String, Option<u64>>,
}

/// A variant that differs from another only in its smaller state. It serves to fit recovery time to state size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SmallerState {
    pub variant: usize,
    /// The variant with the same settings and the full state.
    pub full: usize,
    pub bytes: u64,
}

impl TunePlan {
    pub fn is_throttled(&self) -> bool {
        self.disk_bytes_per_s.is_some() || self.disk_latency_ms.is_some()
    }
}

impl Design {
    pub fn is_laid_out(&self) -> bool {
        !self.variants.is_empty()
    }

    pub fn smaller_state(&self, variant: usize) -> Option<&SmallerState> {
        self.smaller.iter().find(|state| state.variant == variant)
    }
}
