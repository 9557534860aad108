//! The records of an experiment, which is what `tune`, `sweep` and `compare` run: variants of a store, faults, targets and a budget.
//!
//! `experiment.json` holds the [`Experiment`]. `measurements.jsonl` gets a [`Trial`] whenever a [`Cell`] has been measured once. Beside
//! them is the spec from which the trials derive, whose name shows the [`Kind`]. [`sides`] has what only a comparison records, and
//! [`tune_plan`] what only a tuning does.

mod fault;
mod sides;
mod tune_plan;

pub use checker::history::promises::{Durability, Interval};
pub use fault::Fault;
pub use sides::{LoadStep, Side, Timeline};
pub use tune_plan::{BASELINE, Design, STATE_SIZE, SmallerState, TunePlan};

use super::conclusion::{Item, Outcome, Subject};
use super::measurement::Measurement;
use super::recorded::Program;
use super::run_interval::RunInterval;
use super::series::{Header, SeriesDir};
use checker::Validity;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The cell of a trial that only prepares others, such as the loading of a state.
pub const PREPARATION: u32 = 0;

/// A log counts as full at this share of its interval.
pub(crate) const MIN_FILL: f64 = 0.75;

pub type Store = SeriesDir<Experiment>;

impl Header for Experiment {
    const NAME: &'static str = "experiment";
    const LINES: &'static str = "measurements.jsonl";
    const FORMAT: u32 = 1;
    type Line = Trial;
}

/// The command that has built an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Tuning,
    Sweep,
    Comparison,
}

impl Kind {
    /// Returns the name of the file from which a resume derives the trials.
    pub fn spec_file(self) -> &'static str {
        match self {
            Self::Tuning => "tune.yaml",
            Self::Sweep => "sweep.yaml",
            Self::Comparison => "sides.json",
        }
    }

    pub fn spec(self, directory: &Path) -> PathBuf {
        directory.join(self.spec_file())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Experiment {
    /// Such as `Tuning etcd`.
    pub title: String,
    pub system: String,
    pub seed: u64,
    pub started: String,
    pub version: String,
    /// The command that resumes it.
    pub resume: String,
    pub program: Option<Program>,
    pub machine: Vec<(String, String)>,
    /// The setting whose values lie along the axis of the figure.
    pub axis: String,
    pub variants: Vec<Variant>,
    /// In the order of their numbers.
    pub cells: Vec<Cell>,
    /// The faults that a target for a time applies to. See [`Self::judged_by`].
    pub judged: Vec<Fault>,
    pub targets: Targets,
    /// Time limit for all trials together. With one, an undecided answer gets more samples than planned.
    pub budget_s: Option<f64>,
    /// Whether it is only a first look, whose samples are too few to recommend a setting without a target.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_quick: bool,
    /// A cell stops early once the half-width of the 95 % interval of its mean is at most this share of the mean.
    pub precision: Option<f64>,
    /// The size of the state that the answer is for.
    pub state_bytes: u64,
    /// What all variants share, as names and values.
    pub conditions: Vec<(String, String)>,
    /// The settings that differ from the store's own defaults, as in `election.ms=500 (stock: 1000)`.
    pub deviations: Vec<String>,
    /// What was left out, and other limits of the method, as one sentence each.
    pub remarks: Vec<String>,
    /// What was asked for and has no cell, such as a fault that the machine cannot inject.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub omissions: Vec<Item>,
    /// The metrics that the setup makes lower than they are in production. They can miss a target, but cannot meet one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub understated: Vec<Metric>,
    /// Number of rounds that spare time has added to what each cell wants.
    pub extra_rounds: u32,
    /// Set if it is a tuning that can be continued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tuning: Option<TunePlan>,
    /// Whether it takes no further trials, because its samples could not be mixed with new ones.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    #[serde(skip)]
    pub trials: Vec<Trial>,
    /// Number of trials that earlier commands have recorded. Those that failed are no [attempts](Self::attempts) of this one.
    #[serde(skip)]
    pub earlier_trials: usize,
}

/// Upper limits. Times are in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Targets {
    /// 95 % of the recoveries from each judged fault must end within this time.
    pub rto_s: Option<f64>,
    /// The same for the catch-up of a follower.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catch_up_s: Option<f64>,
    pub rpo_s: Option<f64>,
    pub p99_s: Option<f64>,
    pub memory_bytes: Option<f64>,
    pub disk_bytes: Option<f64>,
}

/// One combination of settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Variant {
    /// The values of the varied settings.
    pub settings: BTreeMap<String, String>,
    /// The same as `--set` takes them.
    pub name: String,
    /// The same as the store's own configuration has them.
    pub config_lines: Vec<String>,
    /// Its value on the axis.
    pub label: String,
    /// Its other varied settings. Variants that share them form a curve.
    pub curve: String,
    /// Its interval, if that is what the axis shows.
    pub interval: Option<Interval>,
    pub durability: Option<Durability>,
    pub is_current: bool,
    /// Set if this is another variant with a smaller state, which only serves to predict a larger one.
    pub smaller_than: Option<usize>,
    /// Set if it is a side of a comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub side: Option<Side>,
}

/// One fault with one variant. [`Fault::Control`] stands for the costs without a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cell {
    /// Its number, from 1.
    pub number: u32,
    pub variant: usize,
    pub fault: Fault,
    pub method: Method,
    /// Number of samples to take. A cell that wants none is measured only if the answer depends on it.
    pub wanted: u32,
    /// Maximum number of samples from one trial.
    pub per_trial: u32,
    /// If time is short, the lowest numbers come first. The cells with 0 are required.
    pub priority: u32,
    /// Whether its first trial precedes all others, because it may change the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub goes_first: bool,
    /// Expected duration of one trial.
    pub estimate_s: f64,
    pub state_bytes: u64,
}

/// How a cell is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// A clone of the state takes writes until its log is full, crashes, and restarts cold.
    Crash,
    /// The fault hits a cluster whose clients are checked.
    Run,
    /// Like `Run`, but only the verdict counts.
    Check,
}

/// One measurement of one cell.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trial {
    pub cell: u32,
    /// The number of the trial within its cell, from 1.
    pub round: u32,
    /// Its share of the time that was spent, with all overhead.
    pub seconds: f64,
    pub samples: Vec<Sample>,
    pub check: Option<Check>,
    /// Whether its run served other cells too, so that the verdict may be due to their faults.
    pub is_shared: bool,
    /// Why it could not be completed.
    pub error: Option<String>,
    /// In a comparison: the loads without faults, and the writes around a failover.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<LoadStep>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Timeline>,
    /// The part of a shared run that belongs to the cell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_interval: Option<RunInterval>,
    /// Set if the cell varies the interval between backups, or loses all disks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupUsage>,
}

/// What a run shows about the backups or the uploads from which a store is restored.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BackupUsage {
    /// Number of backups, their total size, and their mean duration.
    pub count: u64,
    pub bytes: u64,
    pub mean_ms: Option<f64>,
    pub longest_upload_s: Option<f64>,
    /// The acknowledged writes that the loss of all disks took, and the seconds that they span.
    pub lost: Option<(u64, f64)>,
    /// The milliseconds of the restore itself, of the start of the servers, and of their catch-up.
    pub restore_ms: Option<[f64; 3]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    pub metric: Metric,
    #[serde(flatten)]
    pub reading: Measurement,
}

/// The verdict of a run, and what the run exercised during a cell's part of it. A count is `None` if it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Check {
    pub verdict: Validity,
    pub reason: String,
    /// The documented trade-off that explains all that is wrong with an invalid run of a comparison.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trade_off: Option<String>,
    /// Number of acknowledged writes that were lost as the store or its settings permit.
    #[serde(skip_serializing_if = "super::recorded::is_zero")]
    pub permitted_losses: u64,
    /// The run's directory, relative to the experiment's.
    pub run: String,
    /// The command that repeats the run.
    pub repeat: String,
    pub operations: Option<u64>,
    pub checkpoints: Option<u64>,
    pub transfers: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Metric {
    /// Time until a write is acknowledged again.
    Rto,
    /// Time until a returning server has applied what it missed.
    CatchUp,
    /// The period whose acknowledged writes are lost at the worst moment.
    Rpo,
    /// Number of acknowledged writes whose loss would have been seen.
    WritesAtStake,
    /// Number of acknowledged writes that were lost.
    LostWrites,
    /// The bytes that the disks received for each write.
    BytesPerWrite,
    /// The bytes of checkpoints for each write, as the store reports them.
    CheckpointBytesPerWrite,
    P50,
    P99,
    /// The CPU time of all servers, as a share of one core.
    Cpu,
    /// The part of the CPU time of the servers and the harness that the harness used at the highest rate.
    HarnessCpuShare,
    Memory,
    Disk,
    /// Writes per second.
    Throughput,
    /// Length of the log at a crash, in writes.
    Log,
    LogBytes,
    /// That length as a share of the longest that the interval allows.
    LogFill,
    /// Number of writes from the base state to a crash.
    Writes,
    /// The part of an RTO that was measured on an empty cluster and added to a single server's restart.
    Election,
    /// Like `Rto`, with the files in the page cache.
    WarmRto,
    /// The CPU time and the bytes that a restart used until its first write.
    RestartCpu,
    RestartReads,
    /// Number of snapshots that a returning follower needed.
    Transfers,
    /// Number of checkpoints that were seen to complete between the base state and a crash.
    Age,
    /// Like `Rto`, in a run that only checks the store.
    CheckedRto,
    /// Total time without service from a fault until the next, including any outage when its server returns.
    Downtime,
    /// Time that a follower needs to receive and to install one snapshot.
    Install,
    /// Time for which the leader keeps the entries that the follower needs after an install, at the user's write rate.
    RetainedLog,
    /// The write rate up to which a follower rejoins.
    RejoinRate,
    /// Number of writes that a leader should keep for that follower.
    NeededLog,
    /// Number of followers that installed one snapshot after another.
    Loops,
    /// The share of the user's write rate that the store achieved during a catch-up.
    LoadShare,
}

/// The unit in which the samples of a metric are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Seconds,
    Bytes,
    PerSecond,
    Count,
    Ratio,
}

impl Metric {
    /// Returns its name in a sentence or a table.
    pub fn title(self) -> &'static str {
        match self {
            Self::Rto => "RTO",
            Self::CatchUp => "catch-up",
            Self::Rpo => "RPO",
            Self::WritesAtStake => "writes at stake",
            Self::BytesPerWrite => "bytes per write",
            Self::CheckpointBytesPerWrite => "checkpoint bytes per write",
            Self::LostWrites => "lost writes",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Cpu => "CPU",
            Self::HarnessCpuShare => "the harness's share of the CPU",
            Self::Memory => "memory",
            Self::Disk => "disk",
            Self::Throughput => "throughput",
            Self::Log => "log entries",
            Self::LogBytes => "log size",
            Self::LogFill => "share of a full log",
            Self::Writes => "writes",
            Self::Election => "election",
            Self::WarmRto => "warm",
            Self::RestartCpu => "CPU",
            Self::RestartReads => "read",
            Self::Transfers => "snapshot transfers",
            Self::Age => "checkpoints before",
            Self::CheckedRto => "in a checked run",
            Self::Downtime => "downtime",
            Self::Install => "install",
            Self::RetainedLog => "log holds",
            Self::RejoinRate => "rejoining",
            Self::NeededLog => "needed log",
            Self::Loops => "snapshot loops",
            Self::LoadShare => "achieved load",
        }
    }

    pub fn unit(self) -> Unit {
        use Metric::*;
        match self {
            Rto | CatchUp | Rpo | P50 | P99 | Election | WarmRto | RestartCpu | CheckedRto
            | Downtime | Install | RetainedLog => Unit::Seconds,
            BytesPerWrite | CheckpointBytesPerWrite | Memory | Disk | LogBytes | RestartReads => {
                Unit::Bytes
            }
            Throughput | RejoinRate => Unit::PerSecond,
            WritesAtStake | LostWrites | Log | Writes | Transfers | Age | NeededLog | Loops => {
                Unit::Count
            }
            LogFill | Cpu | HarnessCpuShare | LoadShare => Unit::Ratio,
        }
    }

    /// Returns the time that the RTO applies to after a fault.
    pub fn recovery_from(fault: Fault) -> Self {
        if fault.takes_service() {
            Self::Rto
        } else {
            Self::CatchUp
        }
    }
}

impl Targets {
    /// Returns the targets that are set.
    pub fn limits(&self) -> Vec<(Metric, f64)> {
        let all = [
            (Metric::Rto, self.rto_s),
            (Metric::CatchUp, self.catch_up_s),
            (Metric::Rpo, self.rpo_s),
            (Metric::P99, self.p99_s),
            (Metric::Memory, self.memory_bytes),
            (Metric::Disk, self.disk_bytes),
        ];
        all.into_iter()
            .filter_map(|(metric, limit)| Some((metric, limit?)))
            .collect()
    }

    /// Returns these targets, with those of `earlier` where they have none.
    #[must_use]
    pub fn or(self, earlier: Self) -> Self {
        Self {
            rto_s: self.rto_s.or(earlier.rto_s),
            catch_up_s: self.catch_up_s.or(earlier.catch_up_s),
            rpo_s: self.rpo_s.or(earlier.rpo_s),
            p99_s: self.p99_s.or(earlier.p99_s),
            memory_bytes: self.memory_bytes.or(earlier.memory_bytes),
            disk_bytes: self.disk_bytes.or(earlier.disk_bytes),
        }
    }

    /// Returns whether a cost has a limit.
    pub fn limits_costs(&self) -> bool {
        self.p99_s
            .or(self.memory_bytes)
            .or(self.disk_bytes)
            .is_some()
    }

    pub fn limit(&self, of: Metric) -> Option<f64> {
        self.limits()
            .into_iter()
            .find_map(|(metric, limit)| (metric == of).then_some(limit))
    }
}

impl Experiment {
    pub fn cell(&self, number: u32) -> Option<&Cell> {
        let position = self.cells.binary_search_by_key(&number, |cell| cell.number);
        self.cells.get(position.ok()?)
    }

    /// Makes these targets apply to each of the `measured` faults whose time they limit.
    pub fn judge(&mut self, targets: Targets, measured: &[Fault]) {
        for fault in measured {
            let has_target = targets.limit(Metric::recovery_from(*fault)).is_some();
            if has_target && !self.judged.contains(fault) {
                self.judged.push(*fault);
            }
        }
    }

    /// Returns the faults that the RTO or the target for a catch-up applies to. The RTO also applies to a judged catch-up, unless
    /// that has a target of its own and the RTO has other faults.
    pub fn judged_by(&self, metric: Metric) -> Vec<Fault> {
        let judged = self.judged.iter().copied();
        let own = Vec::from_iter(judged.filter(|fault| Metric::recovery_from(*fault) == metric));
        if metric == Metric::Rto && (self.targets.catch_up_s.is_none() || own.is_empty()) {
            return self.judged.clone();
        }
        own
    }

    pub fn trials_of(&self, cell: u32) -> impl Iterator<Item = &Trial> + Clone {
        self.trials.iter().filter(move |trial| trial.cell == cell)
    }

    /// Returns the number of samples that count towards [`Cell::wanted`].
    pub fn sample_count(&self, cell: &Cell) -> u32 {
        let trials = self.timed_trials(cell).into_iter();
        trials.map(|trial| trial.sample_count(cell)).sum()
    }

    /// Returns the trials of a cell whose recovery times count.
    ///
    /// A checkpoint may empty the log just before a crash. If at least half of the crashes had a full log, such a restart says
    /// nothing, unless it was slower than all of theirs.
    pub(crate) fn timed_trials(&self, cell: &Cell) -> Vec<&Trial> {
        let mut trials = Vec::from_iter(self.trials_of(cell.number));
        let is_short = |trial: &Trial| {
            let fill = trial.value(Metric::LogFill);
            fill.is_some_and(|fill| fill < MIN_FILL)
        };
        let full = trials.iter().filter(|trial| !is_short(trial));
        let full_s = Vec::from_iter(full.filter_map(|trial| trial.value(Metric::Rto)));
        if 2 * full_s.len() < trials.len() {
            return trials;
        }
        let slowest_s = full_s.into_iter().fold(0.0, f64::max);
        let is_quicker = |trial: &Trial| {
            let mut times = trial.readings(Metric::Rto);
            times.all(|time| time.is_measured() && time.value() <= Some(slowest_s))
        };
        trials.retain(|trial| !(is_short(trial) && is_quicker(trial)));
        trials
    }

    /// Returns the number of samples to take. Once a variant that was kept in reserve is measured, so is each of its other faults.
    pub fn wanted_samples(&self, cell: &Cell) -> u32 {
        let is_sibling = |trial: &Trial| {
            self.cell(trial.cell)
                .is_some_and(|other| other.variant == cell.variant)
        };
        if self.is_ruled_out(cell.variant) {
            0
        } else if cell.wanted == 0 && cell.priority > 0 && self.trials.iter().any(is_sibling) {
            1
        } else {
            cell.wanted
        }
    }

    /// Returns whether a follower of a variant has installed one snapshot after another.
    pub fn has_loop(&self, variant: usize) -> bool {
        let loops = self
            .trials
            .iter()
            .filter(|trial| trial.value(Metric::Loops).is_some());
        loops
            .filter_map(|trial| self.cell(trial.cell))
            .any(|cell| cell.variant == variant)
    }

    /// Returns whether a tuning spends no more time on a variant, because no further sample could make it acceptable.
    pub fn is_ruled_out(&self, variant: usize) -> bool {
        self.tuning.is_some() && self.has_loop(variant)
    }

    /// Returns the number of trials that count against a cell's limit. A resume tries again what has failed before.
    pub fn attempts(&self, cell: &Cell) -> u32 {
        let counts = |(position, trial): &(usize, &Trial)| {
            trial.cell == cell.number
                && (*position >= self.earlier_trials || trial.sample_count(cell) > 0)
        };
        self.trials.iter().enumerate().filter(counts).count() as u32
    }

    /// Records that something was asked for, and will not be judged.
    pub fn omit(&mut self, subject: Subject, name: impl Into<String>, reason: &str) {
        self.omissions.push(Item {
            subject,
            name: name.into(),
            outcome: Outcome::NotJudged,
            reason: reason.trim_end_matches('.').into(),
        });
    }

    pub fn spent_s(&self) -> f64 {
        self.trials.iter().map(|trial| trial.seconds).sum()
    }

    /// Returns the seconds that remain of the budget. They are negative if a trial has run over.
    pub fn left_s(&self) -> f64 {
        self.budget_s
            .map_or(f64::INFINITY, |budget_s| budget_s - self.spent_s())
    }
}

impl Cell {
    /// Returns a required cell that takes one sample in each trial, and wants none yet.
    pub fn new(number: u32, variant: usize, fault: Fault, method: Method) -> Self {
        Self {
            number,
            variant,
            fault,
            method,
            wanted: 0,
            per_trial: 1,
            priority: 0,
            goes_first: false,
            estimate_s: 0.0,
            state_bytes: 0,
        }
    }
}

impl Check {
    /// Returns whether its run has decided nothing. A run that has lost what its settings permit has no verdict either, but its
    /// loss was compared with their bound.
    pub fn is_undecided(&self) -> bool {
        self.verdict == Validity::Unknown && self.permitted_losses == 0
    }
}

impl Trial {
    /// Returns whether its run got no verdict, or its lost writes could not be counted. Such a trial is repeated.
    pub fn is_undecided(&self) -> bool {
        let mut losses = self.readings(Metric::LostWrites);
        self.check.as_ref().is_some_and(Check::is_undecided)
            || losses.any(|lost| lost.value().is_none())
    }

    /// Returns the number of its samples that count towards [`Cell::wanted`].
    fn sample_count(&self, cell: &Cell) -> u32 {
        if self.is_undecided() {
            0
        } else if cell.fault == Fault::Control || cell.method == Method::Check {
            u32::from(self.error.is_none())
        } else {
            self.readings(Metric::recovery_from(cell.fault)).count() as u32
        }
    }

    pub fn new(cell: u32, round: u32) -> Self {
        Self {
            cell,
            round,
            ..Self::default()
        }
    }

    pub fn add(&mut self, metric: Metric, reading: Measurement) {
        self.samples.push(Sample { metric, reading });
    }

    /// Adds a measurement, if there is one.
    pub fn add_value(&mut self, metric: Metric, value: Option<f64>) {
        if let Some(value) = value {
            self.add(metric, Measurement::Measured(value));
        }
    }

    pub fn readings(&self, metric: Metric) -> impl Iterator<Item = Measurement> + Clone {
        let samples = self
            .samples
            .iter()
            .filter(move |sample| sample.metric == metric);
        samples.map(|sample| sample.reading)
    }

    /// Returns the first value of a metric.
    pub fn value(&self, metric: Metric) -> Option<f64> {
        self.readings(metric).find_map(Measurement::value)
    }
}
