//! Measures by their names, of a run and of a night's test: exact ones and bounds.

use super::summary::Tested;
use crate::amounts::{duration, percent};
use crate::analysis::measure::Results;
use crate::analysis::metrics::{self, Metric};
use crate::analysis::statistics::censored::Reading;
use crate::records::suite::{Gate, Resolution, Run};
use itertools::Itertools;
use std::collections::BTreeMap;

impl Run {
    /// Keeps every measure that the results have.
    pub fn measured(&mut self, results: &Results) {
        self.resolution = Resolution::of(results);
        for metric in metrics::ALL {
            // JSON has no infinity.
            let reading = metric.reading(results);
            if let Some(reading) = reading.filter(|reading| reading.known().is_finite()) {
                keep(reading, metric.name, &mut self.metrics, &mut self.at_least);
            }
        }
    }

    /// The thresholds that it missed, in a sentence; empty: none.
    pub fn misses(&self) -> String {
        let said = |gate: &Gate| match gate.found {
            None => gate.to_string(),
            Some(found) => {
                let found = self
                    .resolution
                    .said(Reading::new(found, gate.at_least), &gate.metric);
                format!("{} is {found}, expected {}", gate.metric, gate.expected)
            }
        };
        self.missed().map(said).join("; ")
    }

    /// A measure by its name, as far as it is known.
    pub fn reading(&self, metric: &str) -> Option<Reading> {
        let bound = self.at_least.get(metric).copied();
        Reading::of(self.metrics.get(metric).copied(), bound)
    }
}

impl Resolution {
    pub fn of(results: &Results) -> Self {
        Self {
            probes_ms: results.rto.resolution_ms,
            status_ms: results.rto.sample_resolution_ms,
        }
    }

    /// The least of a metric that can be seen.
    pub fn least(self, metric: &str) -> f64 {
        match metric.split('_').next() {
            Some("rto.first") => self.probes_ms,
            Some("rto.detect" | "rto.elect" | "rto.rejoin") => self.status_ms,
            _ => 0.0,
        }
    }

    /// Where the report of a run has other words than the metric's unit.
    fn reported(self, reading: Reading, metric: &str) -> Option<String> {
        if metric.starts_with("availability.") {
            return reading.exact().map(percent);
        }
        let least = self.least(metric);
        (reading.exact()? < least).then(|| format!("< {}", duration(least)))
    }

    /// A figure as the report of its run has it, for a table.
    pub fn shown(self, reading: Reading, metric: &Metric) -> String {
        self.reported(reading, metric.name)
            .unwrap_or_else(|| metrics::reading(reading, metric.unit))
    }

    /// The same for a sentence.
    pub fn said(self, reading: Reading, metric: &str) -> String {
        self.reported(reading, metric)
            .unwrap_or_else(|| metrics::said(reading, metric))
    }
}

impl Tested {
    /// The median of a measure, as far as it is known.
    pub fn median(&self, metric: &str) -> Option<Reading> {
        let bound = self.at_least.get(metric).copied();
        Reading::of(self.medians.get(metric).copied(), bound)
    }
}

pub(super) fn keep(
    reading: Reading,
    metric: &str,
    exactly: &mut BTreeMap<String, f64>,
    at_least: &mut BTreeMap<String, f64>,
) {
    let kept = if reading.is_exact() {
        exactly
    } else {
        at_least
    };
    kept.insert(metric.to_owned(), reading.known());
}
