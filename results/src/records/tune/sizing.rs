//! The user's system, the plan for measuring it, and the samples that supplement the trials.
//!
//! They are stored beside the [`Tuning`](super::Tuning), in `sizing.json` and `samples.jsonl`.

use crate::records::campaign::{Campaign, Header};
use crate::records::measurement::Measurement;
use crate::records::run_dir::Result;
use crate::records::sweep::{Scenario, WaitTime};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The system that the user described, and the plan for measuring it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sizing {
    /// The state size that the recommendation applies to. The trials may measure a smaller state.
    pub state_bytes: u64,
    /// The backup file or data directory from which the state comes, if it is not generated.
    pub source: Option<PathBuf>,
    /// Whether this was [derived](Self::converted) from a tuning of an earlier release, whose restarts are warm.
    #[serde(skip)]
    pub is_converted: bool,
    /// Whether one server is timed with the machine to itself, and the recovery of the cluster is composed from that.
    pub is_isolated: bool,
    /// Whether the servers run on other machines, where they restart together.
    pub is_remote: bool,
    /// Number of clusters that are built for each variant, with about the same number of writes in all variants. If it is
    /// absent, there is one, with only the writes that fill its log.
    pub clusters: Option<u32>,
    /// Why the RPO cannot be measured, if that is so.
    pub why_no_power_loss: Option<String>,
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
    /// The faults to measure, and those among them that the RTO applies to. Both are empty in the tunings of 0.2.0 and earlier.
    pub faults: Vec<Scenario>,
    pub judged: Vec<Scenario>,
    /// Why each default fault that is not among them was left out, or is injected in another way.
    pub left_out: Vec<String>,
    /// The default faults that the store supports and the machine cannot inject, each with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_faults: Vec<(Scenario, String)>,
    /// A second setting, and the values that each give a curve.
    pub curves: Option<(String, Vec<String>)>,
    /// Whether the store can be timed in crash trials. Otherwise each trial is a run.
    pub has_crashes: bool,
    /// Whether each cell gets one short trial, whatever the time budget.
    pub is_quick: bool,
    /// The rate of the background writes in runs.
    pub run_writes_per_s: f64,
    /// The store's default checkpoint interval.
    pub store_default: Option<String>,
    // The remaining fields are set once the speed of the store is known.
    /// Number of writes in the two load phases that measure overhead: one unthrottled, one at the target write rate.
    pub unpaced_writes: u64,
    pub paced_writes: u64,
    /// The writes per second that the store accepted at full speed in the pilot.
    pub max_writes_per_s: Option<f64>,
    /// The time that one trial should take, in seconds. It bounds the loads of a crash trial.
    pub trial_s: f64,
    /// Estimated peak disk usage until there is a first answer.
    pub disk_bytes: u64,
    pub smaller: Vec<SmallerState>,
    /// The variants that give the first answer. The others refine it if time is left. If this is empty, all come first.
    pub first: Vec<usize>,
    /// Maximum number of variants whose states fit on the disk.
    pub max_states: Option<usize>,
    /// The samples, which are stored separately in `samples.jsonl`.
    #[serde(skip)]
    pub samples: Vec<Sample>,
}

/// A variant that differs from another only in its smaller state. Used to fit recovery time to state size.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SmallerState {
    pub variant: usize,
    /// The variant with the same settings and the full state.
    pub full: usize,
    pub bytes: u64,
}

/// A measurement that supplements a trial.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum Sample {
    /// The costs of writing a variant's state.
    Load { variant: usize, costs: LoadCosts },
    /// A restart with the data files in the page cache.
    Warm { variant: usize, recovery: WaitTime },
    /// Whether a returning follower needed a snapshot.
    CatchUp { variant: usize, snapshot: bool },
    /// Restarts without data, of the whole cluster and of a single server.
    EmptyRestarts {
        variant: usize,
        cluster_ms: Vec<f64>,
        server_ms: Vec<f64>,
    },
    /// What a server has used from a cold start to its first write.
    Usage {
        variant: usize,
        cpu_ms: f64,
        read_bytes: Option<u64>,
    },
    /// The period whose acknowledged writes a crash took from the stated data. It is exact if the crash was at the worst moment,
    /// and a lower bound otherwise.
    Loss {
        variant: usize,
        lost: WaitTime,
        is_back_at_checkpoint: bool,
    },
    /// Like `Loss`, but from an empty server, as 0.2.0 and earlier measured it.
    PowerLoss {
        variant: usize,
        lost: WaitTime,
        is_back_at_checkpoint: bool,
    },
}

/// The raw cost measurements of one variant.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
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
    /// Number of writes on top of the base state.
    pub writes: Option<u64>,
    /// The costs over the whole load. `None` in the tunings of 0.2.0 and earlier.
    pub totals: Option<CostReadings>,
}

/// The costs of a setting. A load must span whole checkpoint cycles to measure them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CostReadings {
    pub max_writes_per_s: Measurement,
    /// The latency at the write rate, from when each write was due.
    pub p99_ms: Measurement,
    /// The bytes that the disks of all servers received, for each write.
    pub bytes_per_write: Measurement,
    /// The peaks of the largest server.
    pub memory_bytes: Measurement,
    pub disk_bytes: Measurement,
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

    /// Returns the equivalent sizing of a tuning that an earlier release stored without one.
    pub fn converted(tuning: &super::Tuning) -> Self {
        Self {
            state_bytes: tuning
                .design
                .as_ref()
                .map_or(0, |design| design.prefill_bytes),
            is_converted: true,
            ..Self::default()
        }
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

    /// Returns the number of clusters of each variant. They take turns in the rounds.
    pub fn cluster_count(&self) -> u32 {
        self.clusters.unwrap_or(1).max(1)
    }

    /// Returns the costs of the clusters of a variant. Earlier ones were replaced after an interruption.
    pub(crate) fn loads(&self, of: usize) -> Vec<&LoadCosts> {
        let loads = self.samples.iter().rev().filter_map(|sample| match sample {
            Sample::Load { variant, costs } if *variant == of => Some(costs),
            _ => None,
        });
        loads.take(self.cluster_count() as usize).collect()
    }

    /// Returns the fewest writes that a cluster of a variant has taken on top of its base state.
    pub fn writes(&self, of: usize) -> Option<u64> {
        self.loads(of).iter().filter_map(|costs| costs.writes).min()
    }

    /// Returns the RPO of a variant. A loss from less than the user's data is a lower bound, because a checkpoint takes longer
    /// with more.
    pub fn power_loss(&self, of: usize) -> Option<WaitTime> {
        self.samples.iter().find_map(|sample| match *sample {
            Sample::Loss { variant, lost, .. } if variant == of => Some(lost),
            Sample::PowerLoss { variant, lost, .. } if variant == of => Some(match lost {
                WaitTime::Ms(ms) if ms > 0.0 => WaitTime::LongerThanMs(ms),
                other => other,
            }),
            _ => None,
        })
    }

    /// Returns whether power losses were measured, and each left nothing but the last checkpoint.
    pub fn keeps_only_checkpoints(&self) -> bool {
        let losses = self.samples.iter().filter_map(|sample| match *sample {
            Sample::Loss {
                is_back_at_checkpoint,
                ..
            }
            | Sample::PowerLoss {
                is_back_at_checkpoint,
                ..
            } => Some(is_back_at_checkpoint),
            _ => None,
        });
        losses.reduce(|all, next| all && next).unwrap_or(false)
    }

    pub fn is_throttled(&self) -> bool {
        self.disk_bytes_per_s.is_some() || self.disk_latency_ms.is_some()
    }

    /// Returns whether the plan has a first answer and refinements. Those of earlier releases do not.
    pub(crate) fn is_staged(&self) -> bool {
        !self.first.is_empty()
    }

    /// Returns whether the first answer needs this variant.
    pub fn is_first(&self, variant: usize) -> bool {
        !self.is_staged() || self.first.contains(&variant)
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
