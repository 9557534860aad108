//! The records of a sweep: its cells, and one line per run.
//!
//! `sweep.json` holds the grid and is written before anything runs. `repeats.jsonl` grows by a line as each run ends.
//! All reports are derived from these files.

use super::{Measure, Target};
use crate::records::reading::Reading;
use crate::records::recorded::Program;
use crate::records::run_interval::RunInterval;
use checker::Validity;
pub use checker::history::promises::{Durability, Interval};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// What happens to the cluster in the runs of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Scenario {
    /// No fault; measures the cost of the settings.
    Control,
    KillLeader,
    KillFollower,
    /// All servers are killed and started again.
    KillAll,
    /// Like `KillAll`, and unsynced data is lost.
    PowerLoss,
    /// A follower is isolated until the log no longer has the entries that it needs.
    Lag,
    /// The leader can't reach the others.
    Partition,
    /// All servers and their data are lost and come back from the archive.
    LoseEverything,
}

impl Scenario {
    pub const ALL: [Scenario; 8] = [
        Scenario::Control,
        Scenario::KillLeader,
        Scenario::KillFollower,
        Scenario::KillAll,
        Scenario::PowerLoss,
        Scenario::Lag,
        Scenario::Partition,
        Scenario::LoseEverything,
    ];

    /// Returns whether clients lose service until a failover or a restart.
    pub fn takes_service(self) -> bool {
        self.hits_all() || matches!(self, Scenario::KillLeader | Scenario::Partition)
    }

    /// Returns the duration that the RTO applies to.
    pub fn measure(self) -> Measure {
        if self.takes_service() {
            Measure::Service
        } else {
            Measure::Restart
        }
    }

    /// Returns whether servers restart and recover from their stored data.
    pub fn restarts(self) -> bool {
        self.hits_all() || matches!(self, Scenario::KillLeader | Scenario::KillFollower)
    }

    /// Returns whether all servers are hit, so that service waits for their restart.
    pub fn hits_all(self) -> bool {
        matches!(
            self,
            Scenario::KillAll | Scenario::PowerLoss | Scenario::LoseEverything
        )
    }

    /// Returns whether acknowledged writes may be lost. A run has at most one such fault.
    pub fn may_lose(self) -> bool {
        matches!(self, Scenario::PowerLoss | Scenario::LoseEverything)
    }

    pub fn name(self) -> &'static str {
        match self {
            Scenario::Control => "control",
            Scenario::KillLeader => "kill-leader",
            Scenario::KillFollower => "kill-follower",
            Scenario::KillAll => "kill-all",
            Scenario::PowerLoss => "power-loss",
            Scenario::Lag => "lag",
            Scenario::Partition => "partition",
            Scenario::LoseEverything => "lose-everything",
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// One point of the grid.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cell {
    /// The number of the cell, starting at 1.
    pub number: u32,
    pub scenario: Scenario,
    /// The varied settings and spec fields, as written.
    pub settings: BTreeMap<String, String>,
    /// The resulting interval and durability, if the system's adapter knows them.
    #[serde(default)]
    pub interval: Option<Interval>,
    #[serde(default)]
    pub durability: Option<Durability>,
    /// Requested number of recoveries, or of runs for a control.
    #[serde(default)]
    pub wanted: u32,
}

/// One run of a cell. It has one or more faults of the cell's scenario, none for a control, and exactly one for a power
/// loss.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Repeat {
    pub cell: u32,
    /// The number of the run within its cell, from 1.
    pub number: u32,
    pub seed: u64,
    /// The run's directory, relative to the sweep's; empty if the run failed to start.
    pub run: String,
    /// The interval of a shared run that belongs to this cell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stretch: Option<RunInterval>,
    /// The command that runs this again.
    pub again: String,
    pub valid: Validity,
    pub reason: String,
    /// The faults that took effect.
    pub recoveries: Vec<Recovered>,
    pub cost: Cost,
    /// Number of acknowledged writes in the durability ledger, and how many of them were lost.
    pub acknowledged: u64,
    pub lost: u64,
    /// Time from the last surviving write to the last acknowledged one; 0 if none was lost.
    pub lost_seconds: f64,
    /// Time from the first lost write to the last. It is a lower bound, because the ledger's writes are some time
    /// apart.
    pub lost_span_seconds: f64,
}

/// The recovery from one fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recovered {
    /// The number of the fault in its run.
    pub fault: u32,
    /// Time until clients were served again. It runs from the fault's effect, or from the restart if all servers were
    /// hit. After a restore from a backup, it runs from the loss to the first write. `None` if the scenario causes no
    /// outage, or it could not be observed.
    pub service: Option<WaitTime>,
    /// Time from the restart, or the end of the isolation, until the slowest affected node had applied everything that
    /// was committed when it returned.
    pub restart: Option<WaitTime>,
    /// The phases that the decisive node reported: open, load (which includes full and deltas), replay and join. That
    /// node is the slowest, or the one that completed a majority if all were hit. The phases detect and elect are
    /// observed from outside.
    pub phases_ms: BTreeMap<String, f64>,
    /// Age of the last durable checkpoint when the fault took effect; the oldest one if all servers were hit.
    pub age_entries: Option<u64>,
    pub age_ms: Option<f64>,
    /// Time since the previous fault was healed, or since the load started.
    pub calm_ms: Option<f64>,
    pub replayed_entries: Option<u64>,
    pub loaded_bytes: Option<u64>,
    /// Bytes of snapshots that were transferred.
    pub received_bytes: Option<u64>,
}

/// A duration in milliseconds, or a bound on it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitTime {
    Ms(f64),
    /// It was shorter than the resolution of the probes.
    ShorterThanMs(f64),
    /// It had not ended when the observation did (censored).
    LongerThanMs(f64),
}

impl WaitTime {
    /// Converts it to a reading. A duration below the resolution counts as the resolution.
    pub fn reading(self) -> Reading {
        match self {
            WaitTime::Ms(ms) | WaitTime::ShorterThanMs(ms) => Reading::Exactly(ms),
            WaitTime::LongerThanMs(ms) => Reading::AtLeast(ms),
        }
    }
}

/// The cost of a run during its load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Cost {
    /// Entries committed per second, by all writers.
    pub entries_per_s: f64,
    /// Total number of entries committed.
    pub entries: u64,
    /// Latency of the operations in the history.
    pub p50_ms: Option<f64>,
    pub p99_ms: Option<f64>,
    /// Totals over all servers. In a sweep over the backup interval, these two and `checkpoint_ms` count backups.
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    /// Checkpoint bytes per byte of changed pages.
    pub write_amplification: Option<f64>,
    /// Longest time that taking a checkpoint stopped a server.
    pub longest_pause_ms: Option<f64>,
    /// How long a checkpoint took to write, on average.
    pub checkpoint_ms: Option<f64>,
    /// Peak size of the checkpoint files that a restart would read.
    pub state_bytes: Option<u64>,
    /// The final size of the data directory and the peak resident memory, each of the largest server.
    pub disk_bytes: Option<u64>,
    pub resident_bytes: Option<u64>,
    /// Bytes that all servers wrote to disk, according to the kernel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_bytes: Option<u64>,
    /// The duration of the run's slowest upload to its bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_upload_s: Option<f64>,
}

/// The parameters of the predictions, measured in separate runs before the cells. One that could not be measured is
/// `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Calibration {
    /// Entries that a restart reads and replays in a second (r).
    pub replay_per_s: Option<Measured>,
    /// The replay rate if one server restarts while the others keep writing (r₁). It includes catching up with those
    /// writes.
    pub replay_of_one_per_s: Option<Measured>,
    /// Bytes of checkpoints that a restart loads in a second (B).
    pub load_per_s: Option<Measured>,
    /// Whether servers load lazily, and serve after loading only what their log touches.
    pub loads_nothing: bool,
    /// Entries committed in a second under the sweep's load (w).
    pub write_per_s: Option<Measured>,
    /// Restart time of one server without loading and replay: startup and joining.
    pub restart_ms: Option<Measured>,
    /// Time from the restart of all servers to the first success, without loading and replay.
    pub cold_start_ms: Option<Measured>,
    /// Time from the kill of a leader to the first success.
    pub failover_ms: Option<Measured>,
    /// Bytes per second at which a follower installs a snapshot.
    pub install_per_s: Option<Measured>,
    /// Bytes of the state, as a full checkpoint holds it.
    pub state_bytes: Option<Measured>,
    /// Time to write a checkpoint (L).
    pub checkpoint_ms: Option<Measured>,
}

/// A mean with the minimum and the maximum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    pub n: u64,
    pub mean: f64,
    /// The minimum.
    pub least: f64,
    /// The maximum.
    pub most: f64,
}

/// All records of a sweep.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sweep {
    pub name: String,
    pub seed: u64,
    pub system: String,
    pub started: String,
    pub version: String,
    /// The command that resumes it.
    pub resume: String,
    /// The server program, which is the same in all runs.
    pub program: Option<Program>,
    pub machine: Vec<(String, String)>,
    /// The names of the varied settings, in the order of the spec.
    pub varied: Vec<String>,
    /// Recoveries wanted in each cell with faults, and runs in each control.
    pub recoveries_wanted: u32,
    pub controls_wanted: u32,
    /// A cell stops early once the half-width of the interval of its mean is at most this share of the mean.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub precision: Option<f64>,
    /// The targets that were given last. A resume and every report keep them.
    #[serde(skip_serializing_if = "Target::is_empty")]
    pub target: Target,
    /// Resolution of [`Recovered::service`] (between two probes) and of [`Recovered::restart`] (between two samples).
    pub probe_ms: f64,
    pub sample_ms: f64,
    pub cells: Vec<Cell>,
    /// Combinations that were skipped, each as a sentence with the reason.
    pub left_out: Vec<String>,
    pub calibration: Calibration,
    pub repeats: Vec<Repeat>,
}

impl Cell {
    /// Returns whether it has the settings of `control`: the same values for those that both set, and the same interval
    /// and durability.
    pub fn belongs_to(&self, control: &Cell) -> bool {
        let same = |(name, value): (&String, &String)| {
            let other = control.settings.get(name);
            other.is_none_or(|other| other == value)
        };
        self.interval == control.interval
            && self.durability == control.durability
            && self.settings.iter().all(same)
    }
}

impl Repeat {
    /// Returns the durations of its recoveries.
    pub fn waited(&self, measure: Measure) -> impl Iterator<Item = WaitTime> + Clone {
        self.recoveries
            .iter()
            .filter_map(move |recovery| measure.value_in(recovery))
    }

    /// Returns the mean duration of its recoveries, or `None` if one is censored.
    pub(crate) fn mean_ms(&self, measure: Measure) -> Option<f64> {
        let exact_ms = self
            .waited(measure)
            .map(|wait_time| wait_time.reading().exact());
        Some(Measured::from_values(&exact_ms.collect::<Option<Vec<_>>>()?)?.mean)
    }
}

impl Sweep {
    /// Returns the cell with this number.
    pub fn cell(&self, number: u32) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.number == number)
    }

    /// The recoveries of a cell, in the order of its runs.
    pub fn recoveries_of(&self, cell: u32) -> impl Iterator<Item = &Recovered> {
        self.repeats_of(cell).flat_map(|repeat| &repeat.recoveries)
    }

    /// Returns the durations of a cell's recoveries.
    pub(crate) fn waited(&self, cell: u32, measure: Measure) -> Vec<WaitTime> {
        Vec::from_iter(
            self.recoveries_of(cell)
                .filter_map(|recovery| measure.value_in(recovery)),
        )
    }

    /// The runs of a cell, in their order.
    pub fn repeats_of(&self, cell: u32) -> impl Iterator<Item = &Repeat> {
        self.repeats
            .iter()
            .filter(move |repeat| repeat.cell == cell)
    }
}

impl Measured {
    /// Returns `None` if `values` is empty.
    pub fn from_values(values: &[f64]) -> Option<Self> {
        (!values.is_empty()).then(|| Self {
            n: values.len() as u64,
            mean: values.iter().sum::<f64>() / values.len() as f64,
            least: values.iter().copied().fold(f64::INFINITY, f64::min),
            most: values.iter().copied().fold(f64::NEG_INFINITY, f64::max),
        })
    }
}
