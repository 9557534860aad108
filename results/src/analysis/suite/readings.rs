//! Looks up and formats the metrics of a suite's runs and tests, which may be exact or censored.

use super::summary::TestSummary;
use crate::amounts::{duration, percent};
use crate::analysis::measure::Results;
use crate::analysis::metrics::{self, Metric};
use crate::analysis::statistics::censored::Reading;
use crate::migrate::Definitions;
use crate::records::measurement::TargetStatus;
use crate::records::suite::{Resolution, Run, ThresholdResult};
use itertools::Itertools;
use std::collections::BTreeMap;

impl Run {
    /// Records every metric that the results provide.
    pub fn measured(&mut self, results: &Results) {
        self.resolution = Resolution::from_results(results);
        self.definitions = Some(Definitions::from_results(results));
        for metric in metrics::ALL {
            // JSON cannot represent infinity.
            let reading = metric.reading(results);
            if let Some(reading) = reading.filter(|reading| reading.known().is_finite()) {
                keep(reading, metric.name, &mut self.metrics, &mut self.at_least);
            }
        }
    }

    /// Returns whether it met a threshold. What was measured on a failed machine decides nothing.
    pub(crate) fn status_of(&self, threshold: &ThresholdResult) -> TargetStatus {
        if self.needs_retry() {
            TargetStatus::Undecided
        } else {
            threshold.status()
        }
    }

    /// Returns the thresholds that it certainly missed.
    pub fn missed(&self) -> impl Iterator<Item = &ThresholdResult> {
        self.gates
            .iter()
            .filter(|gate| self.status_of(gate) == TargetStatus::Missed)
    }

    /// Returns the thresholds that it was shown neither to meet nor to miss.
    pub fn undecided(&self) -> impl Iterator<Item = &ThresholdResult> {
        self.gates
            .iter()
            .filter(|gate| self.status_of(gate) == TargetStatus::Undecided)
    }

    /// Describes the thresholds that were not met, or returns an empty string if there are none.
    pub fn misses(&self) -> String {
        self.missed()
            .chain(self.undecided())
            .map(|gate| self.describe(gate))
            .join("; ")
    }

    /// Describes a threshold together with the value that this run has measured.
    pub(super) fn describe(&self, gate: &ThresholdResult) -> String {
        let Some(found) = gate.found else {
            return gate.to_string();
        };
        let reading = Reading::new(found, gate.at_least);
        let found = self.resolution.format_in_sentence(reading, &gate.metric);
        format!("{} is {found}, expected {}", gate.metric, gate.expected)
    }

    /// Returns the exact value or the lower bound of the named metric.
    pub fn reading(&self, metric: &str) -> Option<Reading> {
        let bound = self.at_least.get(metric).copied();
        Reading::from_parts(self.metrics.get(metric).copied(), bound)
    }
}

impl Resolution {
    pub fn from_results(results: &Results) -> Self {
        Self {
            probes_ms: results.rto.resolution_ms,
            status_ms: results.rto.sample_resolution_ms,
        }
    }

    /// Returns the smallest observable value of a metric.
    pub(crate) fn min_observable(self, metric: &str) -> f64 {
        match metric.split('_').next() {
            Some("rto.first") => self.probes_ms,
            Some("rto.detect" | "rto.elect" | "rto.rejoin") => self.status_ms,
            _ => 0.0,
        }
    }

    /// Formats the values that a run's report does not show in the plain unit: availability, and times below the
    /// resolution.
    fn reported(self, reading: Reading, metric: &str) -> Option<String> {
        if metric.starts_with("availability.") {
            return reading.exact().map(percent);
        }
        let min = self.min_observable(metric);
        (reading.exact()? < min).then(|| format!("< {}", duration(min)))
    }

    /// Formats a value for a table, in the same way as a run's report.
    pub(crate) fn format_in_table(self, reading: Reading, metric: &Metric) -> String {
        self.reported(reading, metric.name)
            .unwrap_or_else(|| metrics::reading(reading, metric.unit))
    }

    /// Like [`Self::format_in_table`], for use in a sentence.
    pub(crate) fn format_in_sentence(self, reading: Reading, metric: &str) -> String {
        self.reported(reading, metric)
            .unwrap_or_else(|| metrics::format_in_sentence(reading, metric))
    }
}

impl TestSummary {
    /// Returns the median of the named metric, or a lower bound on it.
    pub fn median(&self, metric: &str) -> Option<Reading> {
        let bound = self.at_least.get(metric).copied();
        Reading::from_parts(self.medians.get(metric).copied(), bound)
    }
}

/// Returns the runs of a test whose values of a metric can be compared with the newest, and the number of suite runs that are
/// left out because they used an earlier definition.
pub(super) fn with_one_definition<'a>(
    history: &'a [Run],
    test: &str,
    metric: &Metric,
) -> (Vec<&'a Run>, usize) {
    let runs = Vec::from_iter(history.iter().filter(|run| run.test == test));
    let definition = |run: &Run| Some(Definitions::from_suite_run(run)?.version_of(metric));
    let newest = runs.iter().filter_map(|run| definition(run)).max();
    let (earlier, current): (Vec<_>, Vec<_>) = runs
        .into_iter()
        .partition(|run| definition(run).is_some_and(|own| Some(own) < newest));
    let earlier = earlier
        .iter()
        .filter(|run| run.reading(metric.name).is_some());
    (current, earlier.unique_by(|run| &run.night).count())
}

pub(super) fn keep(
    reading: Reading,
    metric: &str,
    exactly: &mut BTreeMap<String, f64>,
    at_least: &mut BTreeMap<String, f64>,
) {
    let values = if reading.is_exact() {
        exactly
    } else {
        at_least
    };
    values.insert(metric.to_owned(), reading.known());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_without_timeouts_is_not_compared_with_one_that_has_them() {
        let run = |night: &str, definitions| Run {
            night: night.into(),
            metrics: [
                "ops.fail",
                "latency.p99",
                "latency.write_p50",
                "outage.total",
            ]
            .map(|name| (name.to_owned(), 1.0))
            .into(),
            definitions,
            ..Run::default()
        };
        let history = [
            run("1", None),
            run("2", None),
            run("3", Some(Definitions::CURRENT)),
        ];
        for (name, expected) in [
            ("latency.p99", (1, 2)),
            ("latency.write_p50", (1, 2)),
            ("outage.total", (3, 0)),
        ] {
            let metric = Metric::by_name(name).unwrap();
            let (runs, left_out) = with_one_definition(&history, "", metric);
            assert_eq!((runs.len(), left_out), expected, "{name}");
        }
    }
}
