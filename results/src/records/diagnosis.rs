//! Evidence for finding the cause of a violation: the first node that was observed in a bad state, and the errors that
//! clients saw.
//!
//! Both are stored in `results.json` with the verdict of a check.

use checker::{Attachment, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The first node that was observed in a bad state. Times are milliseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Suspect {
    pub node: String,
    /// A clause that follows the node's name, such as `exited unexpectedly`.
    pub description: String,
    /// The last time at which the node was verified, or 0 if it never was.
    pub last_good_ms: f64,
    pub first_bad_ms: f64,
    /// Numbers of the faults that were in force between these two times.
    pub faults: Vec<u32>,
    /// These faults and the node's log lines, in chronological order.
    pub timeline: Vec<TimelineEntry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TimelineEntry {
    pub time_ms: f64,
    pub kind: EntryKind,
    /// The origin of the entry, such as `fault 3`, `n2` or `server.log:212`.
    pub source: String,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryKind {
    Fault,
    /// A state of the node that the harness observed.
    State,
    /// The first log line with a particular error.
    Error,
    /// Any other log line.
    #[serde(other)]
    Log,
}

/// A distinct error that clients saw. Times are milliseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientError {
    /// The first of the errors that differ only in numbers.
    pub error: String,
    /// How many operations of the workload, and how many probes, ended with it.
    pub operations: u64,
    pub probes: u64,
    /// The nodes that the requests were sent to.
    pub nodes: BTreeSet<String>,
    pub first_ms: f64,
    pub last_ms: f64,
}

/// It is attached to the verdict of the check that observed the node.
impl Attachment for Suspect {
    const KEY: &'static str = "first_wrong_node";
}

impl Suspect {
    /// Creates a suspect from times in nanoseconds.
    pub fn new(node: &str, description: &str, last_good: u64, first_bad: u64) -> Self {
        Self {
            node: node.to_owned(),
            description: description.to_owned(),
            last_good_ms: milliseconds(last_good),
            first_bad_ms: milliseconds(first_bad),
            faults: Vec::new(),
            timeline: Vec::new(),
        }
    }

    /// Returns the suspect of a run, with the name of the check that observed it.
    pub fn find(checks: &BTreeMap<String, Verdict>) -> Option<(&str, Self)> {
        let mut checks = checks.iter();
        checks.find_map(|(name, verdict)| Some((name.as_str(), verdict.attachment()?)))
    }
}

impl TimelineEntry {
    /// Creates an entry from a time in nanoseconds.
    pub fn new(time: u64, kind: EntryKind, source: &str, text: &str) -> Self {
        Self {
            time_ms: milliseconds(time),
            kind,
            source: source.to_owned(),
            text: text.to_owned(),
        }
    }

    /// Returns its time in nanoseconds.
    pub fn time(&self) -> u64 {
        (self.time_ms * 1e6) as u64
    }
}

/// The list is attached to the verdict of the check `stats`.
impl Attachment for ClientError {
    const KEY: &'static str = "client_errors";
}

impl ClientError {
    /// Creates an error that first occurred at `time`, in nanoseconds. Call [`note`](Self::note) to count that
    /// occurrence.
    pub fn new(error: String, time: u64) -> Self {
        Self {
            error,
            operations: 0,
            probes: 0,
            nodes: BTreeSet::new(),
            first_ms: milliseconds(time),
            last_ms: milliseconds(time),
        }
    }

    /// Counts an occurrence. Occurrences must be counted in chronological order.
    pub fn note(&mut self, time: u64, node: Option<&str>, is_probe: bool) {
        self.operations += u64::from(!is_probe);
        self.probes += u64::from(is_probe);
        self.nodes.extend(node.map(str::to_owned));
        self.last_ms = milliseconds(time);
    }

    /// Returns the errors of a run, the most frequent first, or `None` if they were not counted.
    pub fn find(checks: &BTreeMap<String, Verdict>) -> Option<Vec<Self>> {
        checks.values().find_map(Verdict::attachment)
    }
}

fn milliseconds(nanoseconds: u64) -> f64 {
    (nanoseconds / 1_000) as f64 / 1e3
}
