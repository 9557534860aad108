//! Everything that a run recorded, as the input for metrics and reports.

use super::machine_failure::MachineFailure;
use super::replication::Replication;
use checker::history::faults::FaultRecord;
use checker::history::observed::{Probe, Sample};
use checker::{History, Verdict};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The input of `measure`. All times are nanoseconds since the start of the run.
#[derive(Clone, Debug, Default)]
pub struct Recorded {
    pub run: Run,
    pub history: History,
    pub faults: Vec<FaultRecord>,
    pub probes: Vec<Probe>,
    /// The writes that were sent because no server had acknowledged one for a probe interval. They have no fixed schedule, so
    /// among `probes` they would bias the share of served probes, and their latency.
    pub write_probes: Vec<Probe>,
    pub catch_ups: Vec<CatchUpProbe>,
    /// Requests per second that the clients were to send, if they had one fixed rate. Without it, latency counts from sending.
    pub rate: Option<f64>,
    /// Status samples, in chronological order.
    pub samples: Vec<Sample>,
    pub marks: Marks,
    /// Verdicts by checker name.
    pub verdicts: BTreeMap<String, Verdict>,
    pub ledgers: Vec<LedgerMetrics>,
    pub method: Method,
}

/// The wait for a marker write in the copy of a server that reports no log index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CatchUpProbe {
    pub fault: u32,
    pub node: String,
    /// When the marker was first read, in nanoseconds since the start of the run. `None` if it never was.
    pub caught_up: Option<u64>,
}

/// A setting whose value is not the store's own default.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Deviation {
    pub key: String,
    pub value: String,
    /// The store's own default.
    pub stock: String,
}

impl Deviation {
    /// Returns a sentence that names these settings, if there are any.
    pub fn describe_all(deviations: &[Self]) -> Option<String> {
        let list = deviations.iter().join(", ");
        (!list.is_empty()).then(|| format!("The store's own defaults were replaced by {list}."))
    }
}

impl fmt::Display for Deviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [value, stock] = [&self.value, &self.stock].map(|text| text::shell::quoted(text));
        write!(f, "{}={value} (stock: {stock})", self.key)
    }
}

/// The server program of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Program {
    /// Path of the executable, or the `shakedown` subcommand for a built-in server.
    pub path: String,
    /// Size of the executable, or 0 for a built-in server.
    pub bytes: u64,
    /// Hexadecimal hash of the executable, as `sha256sum` prints it, or of the sources of a built-in server.
    pub sha256: String,
}

impl Program {
    /// Returns whether both are the same program, regardless of their paths.
    pub fn is_same(&self, other: &Program) -> bool {
        self.sha256 == other.sha256
    }

    /// Returns a prefix of the hash that is long enough to distinguish builds.
    pub fn short(&self) -> &str {
        self.sha256.get(..12).unwrap_or(&self.sha256)
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.bytes {
            0 => write!(f, "{}, sources {}", self.path, self.short()),
            bytes => {
                let size = crate::amounts::size(bytes);
                write!(f, "{}, {size}, sha256 {}", self.path, self.short())
            }
        }
    }
}

/// The configuration and the circumstances of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    pub name: String,
    pub seed: u64,
    pub system: String,
    /// Names of the workloads, joined by `+`.
    pub workload: String,
    /// Names of the faults that the schedule draws from.
    pub nemesis: Vec<String>,
    /// Name of the environment, such as `netns` or `loopback`.
    pub environment: String,
    pub nodes: Vec<String>,
    /// Version of shakedown.
    pub version: String,
    /// Start time in UTC, in RFC 3339 format.
    pub started: String,
    /// The command line that repeats the run.
    pub repeat: String,
    /// The server program, if the system has servers.
    pub program: Option<Program>,
    /// Facts about the machine, as names and values in display order.
    pub machine: Vec<(String, String)>,
    /// What went wrong with the machines during the run, whether or not that decided its verdict.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub machine_problems: Vec<MachineFailure>,
    /// The settings that differ from the store's own defaults.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deviations: Vec<Deviation>,
    /// The kinds of fault that the plan does not contain.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unplanned_faults: Vec<String>,
    /// The default kinds of fault that the store or the environment does not support.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unavailable_faults: Vec<String>,
    /// What else the run could have exercised but did not, one sentence each.
    pub not_exercised: Vec<String>,
    /// The prefill, background writes and traffic that the spec asked for and the store did not get, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub undelivered_load: Vec<String>,
    /// The background writes that were acknowledged per second, while no fault was in force and all servers had recovered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub background_per_s: Option<f64>,
    /// Absent if a fault changes the settings, or the store has no followers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replication: Option<Replication>,
    /// Size of the largest node directory at the end of the run, including data and logs.
    pub data_bytes: Option<u64>,
    /// Deviations from the plan, one sentence each.
    pub remarks: Vec<String>,
    /// Server logs that could not be downloaded and were therefore not searched, with the reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_logs: Vec<String>,
    /// Responses that clients could not parse. If there are any, the history is inconclusive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "misunderstood")]
    pub malformed_responses: Vec<String>,
    /// Names of the checkers that were expected to check the run.
    pub expected_checks: Vec<String>,
    /// Number of faults in the schedule, which is 0 for a run without faults.
    #[serde(rename = "faults_asked")]
    pub scheduled_faults: u32,
    /// Minimum number of successful operations. With fewer, the verdict is unknown.
    pub operations_floor: u64,
    /// Maximum time in seconds from a server's start to its first response. It is 0 in older runs.
    #[serde(default)]
    #[serde(rename = "answers_within_s")]
    pub startup_timeout_s: f64,
    /// Number of seconds after which a response counts as late. It is 0 in older runs.
    #[serde(default)]
    pub late_after_s: f64,
    /// Timeout of the clients' operations, in seconds. It is 0 in older runs.
    pub deadline_s: f64,
    /// Number of concurrent clients. It is 0 in older runs. See [`Run::node_of_process`].
    #[serde(default)]
    pub clients: u64,
    /// The first process number of the final reads, which use one client per node. Set only if the run had fewer
    /// clients than nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub final_readers_from: Option<u64>,
    /// Helper programs that failed, by name, with their last output. If there are any, the system was not tested as
    /// described.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_helpers: BTreeMap<String, String>,
    /// Whether the run had no probes, because the system has no suitable operation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unprobed: bool,
    /// Whether it was interrupted or killed before it had lasted as long as it was asked to.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_short: bool,
    /// The faults that were asked for and never injected, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped_faults: BTreeMap<String, String>,
}

impl Run {
    /// Returns the node to which a process of the history sent its requests. Clients are assigned to nodes round-robin,
    /// and a client keeps its node when it gets a new process number.
    pub fn node_of_process(&self, process: u64) -> Option<&str> {
        let nodes = self.nodes.len() as u64;
        let client = match self.final_readers_from {
            Some(first) if process >= first => process,
            _ => process.checked_rem(self.clients)?,
        };
        let node = self.nodes.get(client.checked_rem(nodes)? as usize)?;
        Some(node)
    }
}

/// The boundaries between the phases of a run. 0 means that the run ended before reaching that boundary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Marks {
    /// The clients started.
    pub load_start: u64,
    /// The fault schedule had ended and the clients of the load phase stopped.
    pub load_end: u64,
    /// All faults were healed.
    pub all_healed: u64,
    /// The quiet period ended and the final reads started.
    #[serde(rename = "finale_start")]
    pub final_reads_start: u64,
    pub end: u64,
}

/// The findings of a durability ledger, from which the RPO is computed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LedgerMetrics {
    pub name: String,
    /// Number of acknowledged writes.
    pub acknowledged: u64,
    /// Number of acknowledged writes that were missing in the final reads.
    pub lost: u64,
    /// Time from the last surviving write to the last acknowledged one, or 0 if none was lost.
    pub lost_seconds: f64,
    /// Time from the first lost write to the last, or 0 if fewer than two were lost.
    pub lost_span_seconds: f64,
    /// Number of writes with an unknown outcome. `unacknowledged_survived` is how many of them survived.
    pub unacknowledged: u64,
    pub unacknowledged_survived: u64,
}

/// Serde predicate that omits a count when it is zero, for fields that older versions did not write.
pub(crate) fn is_zero(n: &u64) -> bool {
    *n == 0
}

/// The measurement parameters: intervals in nanoseconds and thresholds as ratios. They are stored with the results,
/// because a number cannot be interpreted without its resolution.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Method {
    /// Interval between the probes for one node and kind of connection. This is the resolution of outages and the RTO.
    pub probe_interval: u64,
    /// Interval between the status samples of one server. This is the resolution of detection, election and rejoin
    /// times.
    pub sample_interval: u64,
    /// A probe counts as not served if its response arrives more than this long after its scheduled time.
    pub late: u64,
    /// Length of the windows in which availability is evaluated.
    pub window: u64,
    /// A window whose success ratio is below this is part of an outage.
    pub threshold: f64,
    /// An outage is attributed to a fault if it started at most this long after the fault took effect.
    pub attribution: u64,
    /// Length of the window for which steady state must hold.
    pub hold: u64,
    /// Minimum throughput in steady state, as a fraction of the baseline.
    pub steady_throughput: f64,
    /// Maximum p99 latency in steady state, as a multiple of the baseline.
    pub steady_p99: f64,
}

impl Marks {
    /// Infers the marks from the records of a run that ended before they were stored. The whole history counts as load.
    pub(crate) fn infer(history: &History, faults: &[FaultRecord]) -> Self {
        let times = || history.events.iter().map(|event| event.time);
        let load_end = times().max().unwrap_or_default();
        let end = faults
            .iter()
            .map(|record| record.time)
            .fold(load_end, u64::max);
        Self {
            load_start: times().min().unwrap_or_default(),
            load_end,
            all_healed: end,
            final_reads_start: end,
            end,
        }
    }
}

impl Recorded {
    /// Returns the samples in which a node's server responded.
    pub(crate) fn status_of(&self, node: &str) -> impl DoubleEndedIterator<Item = &Sample> + Clone {
        let samples = self.samples.iter();
        samples.filter(move |sample| sample.up && sample.node == node)
    }

    /// Returns the number of lists in a ledger and how many of them the final reads missed, as its checker counted
    /// them. Losses in unread lists are unknown.
    pub(crate) fn lists(&self, ledger: &LedgerMetrics) -> (u64, u64) {
        let counts = self
            .verdicts
            .get(&ledger.name)
            .map(|verdict| &verdict.counts);
        counts
            .and_then(|counts| counts.lists.zip(counts.unread_lists))
            .unwrap_or_default()
    }

    /// Sets the marks that an interrupted run did not reach to the end of its records, so that it can be measured up to
    /// that point. Existing marks are not changed.
    pub fn complete_marks(&mut self) {
        let marks = &mut self.marks;
        if marks.end > 0 {
            return;
        }
        let inferred = Marks::infer(&self.history, &self.faults);
        let probes = self.probes.iter().map(|probe| probe.done);
        let samples = self.samples.iter().map(|sample| sample.time);
        let last = probes.chain(samples).fold(inferred.end, u64::max);
        if marks.load_start == 0 {
            marks.load_start = inferred.load_start;
        }
        for mark in [
            &mut marks.load_end,
            &mut marks.all_healed,
            &mut marks.final_reads_start,
            &mut marks.end,
        ] {
            if *mark == 0 {
                *mark = last;
            }
        }
    }
}

impl Default for Method {
    fn default() -> Self {
        Self {
            probe_interval: 20_000_000,
            sample_interval: 50_000_000,
            late: 250_000_000,
            window: 100_000_000,
            threshold: 0.5,
            attribution: 2_000_000_000,
            hold: 1_000_000_000,
            steady_throughput: 0.95,
            steady_p99: 1.5,
        }
    }
}
