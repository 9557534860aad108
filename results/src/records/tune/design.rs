//! The design of a tuning: what is varied, and what is held constant.

use checker::history::promises::Unit;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The variant with the current settings.
pub const BASELINE: usize = 0;
/// The name of the factor that varies the state size instead of a setting.
pub const STATE_SIZE: &str = "prefill";

/// Limits on the costs of a setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Limits {
    pub memory_bytes: Option<u64>,
    pub p99_ms: Option<f64>,
    pub disk_bytes: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Design {
    pub method: Method,
    /// The user's choices: the only setting to vary, its values, the number of writes, and whether the state size was
    /// given.
    pub only: Option<String>,
    pub values: Vec<String>,
    pub fixed_writes: Option<u64>,
    pub fixed_prefill: bool,
    /// The current settings. `conditions` has the other things that all trials share, such as nodes and maintenance.
    pub settings: BTreeMap<String, String>,
    pub conditions: Vec<(String, String)>,
    /// The start of the command that repeats a comparison.
    pub control: String,
    // The remaining fields are set once the speed of the store is known.
    /// Number of writes in a state or a run, including the prefill. With a [`Sizing`](super::Sizing), it is the longest
    /// log.
    pub writes: u64,
    pub writes_per_s: f64,
    pub prefill_bytes: u64,
    /// Expected seconds for the deployment with its prefill, and for the load after it.
    pub setup_s: f64,
    pub load_s: f64,
    /// The changes of each variant. Not all variants are tried.
    pub variants: Vec<BTreeMap<String, String>>,
    pub factors: Vec<Factor>,
    /// Interval settings whose shortest value is longer than the writes that fit into the time.
    pub out_of_reach: Vec<String>,
}

/// How recoveries are produced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// Servers are restarted from copies of the directories that they left when they were killed.
    #[default]
    Restarts,
    /// Faults hit a cluster under load.
    Runs,
}

/// Something that may change recovery time. The variants of its levels differ in nothing else.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Factor {
    pub name: String,
    /// The unit, if the factor is a checkpoint interval. Its levels are then ordered from the shortest to the longest.
    pub unit: Option<Unit>,
    pub levels: Vec<Level>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Level {
    pub value: String,
    pub variant: usize,
    /// Whether it is always tried. The first screened level is the baseline for all others.
    pub screened: bool,
    /// For an interval that does not disable checkpoints: its value, and the number of writes between two checkpoints.
    pub number: Option<u64>,
    pub interval: Option<f64>,
    /// For any interval: the planned number of writes since the last checkpoint when the servers are killed.
    pub log: Option<f64>,
}

/// The purpose of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum Purpose {
    /// Preparation: measuring the speed of the store, or loading base states.
    Pilot,
    /// Writing the state of a variant. `log` is the number of entries since the last checkpoint, if it is known.
    State {
        variant: usize,
        log: Option<u64>,
    },
    /// It was interrupted, or the time ran out.
    Unfinished,
    Recovery {
        variant: usize,
        round: u32,
    },
    /// A run with clients whose history is checked for consistency.
    Check {
        variant: usize,
    },
}

impl Design {
    /// Adds its unit to a plain number of bytes. The store's own setting may count in another: PostgreSQL reads megabytes.
    pub(crate) fn with_unit(&self, setting: &str, value: &str) -> String {
        let is_size = (self.factors.iter())
            .any(|factor| factor.name == setting && factor.unit == Some(Unit::Bytes));
        if is_size && value.parse::<u64>().is_ok_and(|bytes| bytes > 0) {
            format!("{value}B")
        } else {
            value.to_owned()
        }
    }

    pub fn is_laid_out(&self) -> bool {
        !self.variants.is_empty()
    }
}

impl Factor {
    pub fn screened(&self) -> impl DoubleEndedIterator<Item = &Level> {
        self.levels.iter().filter(|level| level.screened)
    }

    pub fn level_of(&self, variant: usize) -> Option<&Level> {
        self.levels.iter().find(|level| level.variant == variant)
    }
}
