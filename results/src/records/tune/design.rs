//! The design of a tuning: what is varied, and what is held.

use checker::history::promises::Unit;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The variant in which nothing is changed.
pub const TODAY: usize = 0;
/// The name of the factor that is no setting.
pub const STATE_SIZE: &str = "prefill";

/// What a setting may cost.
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
    /// What the user has fixed: the one setting to vary, its values, the number of writes, the size of the state.
    pub only: Option<String>,
    pub values: Vec<String>,
    pub fixed_writes: Option<u64>,
    pub fixed_prefill: bool,
    /// What all trials share, by name: today's settings, and nodes, load and upkeep.
    pub settings: BTreeMap<String, String>,
    pub conditions: Vec<(String, String)>,
    /// The beginning of the command that repeats a control.
    pub control: String,
    // The rest is laid out once the speed of the store is known.
    /// Of a state or a run, those of the prefill among them.
    pub writes: u64,
    pub writes_per_s: f64,
    pub prefill_bytes: u64,
    /// What deploying with the prefill, and what the load after it, are expected to take.
    pub setup_s: f64,
    pub load_s: f64,
    /// What each variant changes; not all are tried.
    pub variants: Vec<BTreeMap<String, String>>,
    pub factors: Vec<Factor>,
    /// Intervals of which even the shortest is longer than the writes that there is time for.
    pub out_of_reach: Vec<String>,
}

/// How a recovery comes about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// Servers are started from copies of the folders that they left when they were killed.
    #[default]
    Restarts,
    /// Faults hit a cluster under load.
    Runs,
}

/// Something that may change how long a recovery takes. The variants of its levels differ in nothing else.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Factor {
    pub name: String,
    /// Of a checkpoint interval; its levels go from the shortest to the longest.
    pub unit: Option<Unit>,
    pub levels: Vec<Level>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Level {
    pub value: String,
    pub variant: usize,
    /// It is tried in any case. The first such level is the one that all others are held against.
    pub screened: bool,
    /// Of an interval with which checkpoints come: its number, and the writes from one to the next.
    pub number: Option<u64>,
    pub interval: Option<f64>,
    /// Of any interval: the writes since the last checkpoint when the servers are killed, as planned.
    pub log: Option<f64>,
}

/// What a trial was for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum Purpose {
    /// To see how fast the store takes writes.
    Pilot,
    /// To write the state of a variant. `log`: entries since the last checkpoint, if the servers said it.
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
    /// A run with clients whose history is judged.
    Check {
        variant: usize,
    },
}

impl Design {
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
