//! The [`Checker`] trait, its [`Verdict`], and the [`Budget`] that limits a check.
//!
//! Everything in a verdict that code acts on has a type: the [`Violation`], the [`Witness`], the [`UnknownReason`] and the
//! [`Counts`]. `json` maps them to the keys of `results.json`.

mod json;
mod unknown;
mod witness;

pub use unknown::UnknownReason;
pub use witness::{Counts, Crash, Culprit, FailedRecovery, LogMatch, LostAppend, Outage, Witness};

use crate::explain::Explanation;
use crate::explain::sequential::Sequential;
use crate::violation::Violation;
use crate::{Event, History, Key, Op, Ret};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};
use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::time::{Duration, Instant};

/// The outcome of a check. Variants are ordered from best to worst, so `max` combines verdicts.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Validity {
    Valid,
    #[default]
    Unknown,
    Invalid,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "json::StoredVerdict", into = "json::StoredVerdict")]
pub struct Verdict {
    pub valid: Validity,
    /// One sentence for people that describes the violation and its operations, or why the verdict is unknown.
    pub reason: String,
    /// It is private, so that only [`Verdict::unknown`] can create an unknown verdict.
    unknown_reason: Option<UnknownReason>,
    /// The anomaly, if the checker has recognized one.
    pub violation: Option<Violation>,
    pub witness: Witness,
    pub counts: Counts,
    /// The line that names the anomaly, the node and the fault in force. [`headline`](crate::explain::headline) adds it.
    pub headline: Option<String>,
    pub(crate) explanation: Option<Explanation>,
    /// Why an invalid verdict has no explanation, if one was attempted.
    pub(crate) unexplained: Option<String>,
    /// The node that each process of the explanation contacted, as far as it is known.
    pub process_nodes: BTreeMap<u64, String>,
    /// The statistics that are only shown to people, and the [attachments](Attachment), by their keys.
    statistics: Map<String, Json>,
}

/// A record of another crate that is stored with a verdict, such as the metrics of a run's backups.
pub trait Attachment: Serialize + DeserializeOwned {
    /// Its key in the check's entry in `results.json`.
    const KEY: &'static str;
}

impl<T: Attachment> Attachment for Vec<T> {
    const KEY: &'static str = T::KEY;
}

/// The resource limits of one check. If either is exceeded, the verdict is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    pub time: Duration,
    /// Maximum number of bytes for the checker's own data structures.
    pub memory: usize,
}

/// Checks a property of a history.
pub trait Checker: Send + Sync {
    /// Returns the checker's kebab-case name, which is its key under `checks` in `results.json`.
    fn name(&self) -> &'static str;
    fn check(&self, history: &History, budget: Budget) -> Verdict;

    /// Returns whether the checker covers this operation. A history is not reported as valid if it has operations that
    /// no checker covers; see [`check_all`](crate::check_all).
    fn covers(&self, _op: &Op, _ret: Option<&Ret>) -> bool {
        true
    }

    /// Returns the keys that the checker ignores because their objects have another type. It covers none of their
    /// operations.
    fn ignored_keys<'h>(&self, _history: &'h History) -> HashSet<&'h Key> {
        HashSet::new()
    }

    /// Returns whether a violation may depend on the real-time order between processes. Such a violation proves nothing
    /// in a history that lacks this order ([`History::sessions_only`]).
    fn compares_processes_in_time(&self) -> bool {
        true
    }

    /// Returns only the validity. Shrinking calls this thousands of times, so checkers whose reasons are expensive to
    /// compute should override it.
    fn decide(&self, history: &History, budget: Budget) -> Validity {
        self.check(history, budget).valid
    }

    /// Returns the sequential specification, if the checker searches for a legal order. It is used to verify and draw
    /// violations.
    fn object(&self) -> Option<&dyn Sequential> {
        None
    }

    /// Returns an online checker with the given budget, if this checker can check a history while it is being recorded.
    fn online_checker(&self, _budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        None
    }
}

/// An online checker, which checks a history while it is being recorded.
pub trait OnlineChecker: Send {
    /// Processes the next event. Events must arrive in history order.
    fn observe(&mut self, event: &Event);

    /// Returns the verdict if it is already final, because a violation was found or a limit was reached.
    fn early(&self) -> Option<&Verdict>;

    /// Returns the verdict for all events observed.
    fn finish(self: Box<Self>) -> Verdict;
}

impl Budget {
    pub(crate) const UNLIMITED: Self = Self {
        time: Duration::MAX,
        memory: usize::MAX,
    };

    /// Returns the deadline for a check that began at `started`, capped at one year to avoid overflow.
    pub(crate) fn deadline(self, started: Instant) -> Instant {
        let year = Duration::from_secs(365 * 24 * 3600);
        started + self.time.min(year)
    }
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(60),
            memory: 2 << 30,
        }
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Validity::Valid => "valid",
            Validity::Unknown => "unknown",
            Validity::Invalid => "invalid",
        })
    }
}

impl Verdict {
    fn new(valid: Validity, reason: String) -> Self {
        Self {
            valid,
            reason,
            unknown_reason: None,
            violation: None,
            witness: Witness::default(),
            counts: Counts::default(),
            headline: None,
            explanation: None,
            unexplained: None,
            process_nodes: BTreeMap::new(),
            statistics: Map::new(),
        }
    }

    pub fn valid() -> Self {
        Self::new(Validity::Valid, String::new())
    }

    pub fn invalid(reason: impl Into<String>) -> Self {
        Self::new(Validity::Invalid, reason.into())
    }

    /// Names the operations that show the violation, by the indices of their events.
    pub fn with_operations(mut self, indices: impl IntoIterator<Item = u64>) -> Self {
        self.witness.operations = indices.into_iter().collect();
        self
    }

    /// Names the object that the verdict is about.
    pub(crate) fn with_key(mut self, key: Option<Key>) -> Self {
        self.witness.key = key;
        self
    }

    pub(crate) fn with_acknowledged(mut self, writes: u64) -> Self {
        self.counts.acknowledged = Some(writes);
        self
    }

    /// Adds a statistic for people to read. Whatever code reads belongs in the [`Witness`], the [`Counts`] or an
    /// [`Attachment`].
    pub fn with(mut self, name: &str, value: impl Into<Json>) -> Self {
        self.insert(name.to_owned(), value.into());
        self
    }

    /// Stores a record with the verdict, in place of any other of its type.
    pub fn attach<T: Attachment>(&mut self, record: &T) {
        self.insert(T::KEY.to_owned(), serde_json::json!(record));
    }

    pub fn attachment<T: Attachment>(&self) -> Option<T> {
        T::deserialize(self.statistics.get(T::KEY)?).ok()
    }

    /// Removes a record, and returns whether the verdict had one.
    pub fn detach<T: Attachment>(&mut self) -> bool {
        self.statistics.remove(T::KEY).is_some()
    }
}
