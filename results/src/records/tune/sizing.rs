//! The additional records of a `tune` run that is based on the size of the user's system.
//!
//! They are stored beside the [`Tuning`](super::Tuning), in `sizing.json` and `samples.jsonl`. Without them, `tune`
//! gives every variant the same number of writes and restarts it from the page cache.

use crate::records::campaign::{Campaign, Header};
use crate::records::run_dir::Result;
use crate::records::sweep::WaitTime;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The system that the user described, and the plan for measuring it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Sizing {
    /// The state size that the recommendation applies to. The trials may measure a smaller state.
    pub state_bytes: u64,
    /// How long the follower is down in a catch-up trial, in seconds.
    pub away_s: f64,
    /// Disk limits during cold restarts.
    pub disk_bytes_per_s: Option<u64>,
    pub disk_latency_ms: Option<f64>,
    /// The directory in which base states are cached, and its maximum size.
    pub cache: PathBuf,
    pub max_cache_bytes: u64,
    /// Whether the file system lives in memory, so that a restart cannot be cold.
    pub is_in_memory: bool,
    /// The store's default checkpoint interval.
    pub store_default: Option<String>,
    // The remaining fields are set once the speed of the store is known.
    /// Number of writes in the two load phases that measure overhead: one unthrottled, one at the target write rate.
    pub unpaced_writes: u64,
    pub paced_writes: u64,
    /// Estimated duration of one recovery trial, in seconds.
    pub trial_s: f64,
    /// Estimated peak disk usage.
    pub disk_bytes: u64,
    pub smaller: Vec<SmallerState>,
    /// The samples, which are stored separately in `samples.jsonl`.
    #[serde(skip)]
    pub samples: Vec<Sample>,
}

/// A variant that differs from another only in its smaller state. Used to fit recovery time to state size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SmallerState {
    pub variant: usize,
    /// The variant with the same settings and the full state.
    pub full: usize,
    pub bytes: u64,
}

/// A measurement that supplements a trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
#[non_exhaustive]
pub enum Sample {
    /// The costs of writing a variant's state.
    Load { variant: usize, costs: LoadCosts },
    /// A restart with the data files in the page cache.
    Warm { variant: usize, recovery: WaitTime },
    /// Whether a returning follower needed a snapshot.
    CatchUp { variant: usize, snapshot: bool },
}

/// The raw cost measurements of one variant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LoadCosts {
    /// One value for each window of the load at full speed. All windows have the same number of writes.
    pub writes_per_s: Vec<f64>,
    /// One value for each window of the load at the write rate.
    pub p99_ms: Vec<f64>,
    pub disk_bytes_per_write: Vec<f64>,
    /// Peak usage of each server.
    pub memory_bytes: Vec<f64>,
    pub disk_bytes: Vec<f64>,
    /// Size of the log at the crash, for stores that count it in bytes.
    pub log_bytes: Option<u64>,
}

impl Header for Sizing {
    const NAME: &'static str = "sizing";
    const LINES: &'static str = "samples.jsonl";
    type Line = Sample;
}

impl Sizing {
    /// Reads the records in the directory of a `tune` run. Returns `None` if it has none.
    pub fn read(directory: &Path) -> Result<Option<Self>> {
        if !Campaign::<Self>::exists_at(directory) {
            return Ok(None);
        }
        let store = Campaign::<Self>::at(directory);
        Ok(Some(Self {
            samples: store.lines()?,
            ..store.header()?
        }))
    }

    /// Writes everything but the samples.
    pub fn write(&self, directory: &Path) -> Result<()> {
        Campaign::at(directory).write_header(self)
    }

    /// Adds a sample, in memory and on disk.
    pub fn append(&mut self, directory: &Path, sample: Sample) -> Result<()> {
        Campaign::<Self>::at(directory).append(&sample)?;
        self.samples.push(sample);
        Ok(())
    }

    pub fn is_throttled(&self) -> bool {
        self.disk_bytes_per_s.is_some() || self.disk_latency_ms.is_some()
    }

    pub fn is_smaller(&self, variant: usize) -> bool {
        self.smaller.iter().any(|state| state.variant == variant)
    }
}

impl SmallerState {
    pub fn new(variant: usize, full: usize, bytes: u64) -> Self {
        Self {
            variant,
            full,
            bytes,
        }
    }
}
