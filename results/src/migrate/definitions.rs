//! The versions of the metrics' definitions. Values of one metric are compared only if its definition was the same.

use crate::analysis::measure::Results;
use crate::analysis::metrics::Metric;
use crate::records::suite;
use serde::{Deserialize, Serialize};

/// The metrics that [`Definitions::FromDueTime`] has changed.
const CORRECTED: [&str; 12] = [
    "latency.p50",
    "latency.p99",
    "latency.p99_9",
    "latency.max",
    "availability.up",
    "outage.longest",
    "outage.total",
    "rto.leader_kill_p50",
    "rto.failover_p50",
    "rto.first_write_p50",
    "rto.first_write_p95",
    "rto.first_write_max",
];

/// A version of the definitions. The variants are in chronological order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Definitions {
    /// Those of 0.2.0 and earlier.
    Original,
    /// Those of 0.3.0, in which latency counts from when a request was due, and outages count from writes.
    FromDueTime,
    /// A request that timed out counts in the latency, and a catch-up lasts until the server stays in step.
    WithTimeouts,
}

impl Definitions {
    pub const CURRENT: Self = Self::WithTimeouts;

    /// Returns the definitions by which a run was measured. Each version has changed those of the latency.
    pub fn from_results(results: &Results) -> Self {
        match (results.latency.pacing(), results.latency.timeouts) {
            (None, _) => Self::Original,
            (Some(_), None) => Self::FromDueTime,
            (Some(_), Some(_)) => Self::WithTimeouts,
        }
    }

    /// Returns the definitions of the metrics in a suite's line, or `None` if it has no metrics.
    pub(crate) fn from_suite_run(run: &suite::Run) -> Option<Self> {
        match run.definitions {
            _ if run.metrics.is_empty() => None,
            Some(recorded) => Some(recorded),
            // Every run of 0.3.0 that measured anything has this metric.
            None if run.metrics.contains_key("ops.fail") => Some(Self::FromDueTime),
            None => Some(Self::Original),
        }
    }

    /// Returns the version that introduced the definition which a metric has in this one. Two values can be compared if it is equal.
    pub(crate) fn version_of(self, metric: &Metric) -> Self {
        let prefixes = ["latency.", "rto.rejoin_"];
        if self >= Self::WithTimeouts
            && prefixes
                .iter()
                .any(|prefix| metric.name.starts_with(prefix))
        {
            Self::WithTimeouts
        } else if self >= Self::FromDueTime && CORRECTED.contains(&metric.name) {
            Self::FromDueTime
        } else {
            Self::Original
        }
    }

    /// Returns whether a later version has changed the definition of a metric.
    pub(crate) fn was_corrected(self, metric: &Metric) -> bool {
        self.version_of(metric) != Self::CURRENT.version_of(metric)
    }

    /// Returns whether the probes told a stalled connection from an outage.
    pub(crate) fn watches_stalls(self) -> bool {
        self > Self::Original
    }
}

/// Returns the series of a version, such as 0.1. Its runs are comparable, so that an upgrade keeps a baseline usable.
pub fn comparable_series(version: &str) -> &str {
    match version.rsplit_once('.') {
        // These have the metrics of 0.1. The ones that later releases have corrected are told apart in each run's results.
        Some(("0.2" | "0.3" | "0.4", _)) => "0.1",
        Some((series, _)) => series,
        None => version,
    }
}
