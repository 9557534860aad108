//! The sentence that sums up each side of a comparison.

use super::ComparisonReport;
use crate::amounts::{listed, pluralize};
use crate::records::experiment::{Fault, Metric};
use crate::records::measurement::Measurement;
use itertools::Itertools;

impl ComparisonReport<'_> {
    pub fn sentence(&self, side: usize) -> String {
        let name = self.name(side);
        if let Some(why) = self.experiment.why_not_started(side) {
            return format!("{name} did not start: {}.", why.trim_end_matches('.'));
        }
        let clauses = [
            self.correctness(side),
            self.losses(side),
            self.failovers(side),
            self.speed(side),
        ];
        match listed(&Vec::from_iter(clauses.into_iter().flatten())) {
            Some(clauses) => format!("{name} {clauses}."),
            None => format!("{name} was not measured."),
        }
    }

    fn correctness(&self, side: usize) -> Option<String> {
        let checks = &self.standings.checks[side];
        let runs = pluralize(checks.runs(), "run");
        Some(
            match (
                checks.violations.len(),
                checks.unknown.len(),
                checks.trade_offs.len(),
            ) {
                (violations @ 1.., ..) => format!("violated a check in {violations} of {runs}"),
                (_, unknown @ 1.., _) => format!("got no verdict in {unknown} of {runs}"),
                (.., documented @ 1..) => {
                    format!("showed a documented anomaly in {documented} of {runs}")
                }
                _ if checks.runs() == 0 => return None,
                _ => format!("passed its checks in {runs}"),
            },
        )
    }

    fn losses(&self, side: usize) -> Option<String> {
        let rows = self
            .standings
            .rows
            .iter()
            .filter(|row| row.metric == Metric::LostWrites);
        let samples = Vec::from_iter(rows.flat_map(|row| {
            row.sides[side]
                .samples
                .iter()
                .map(|sample| (row.fault, *sample))
        }));
        let losses = samples
            .iter()
            .filter(|(_, sample)| sample.value() > Some(0.0));
        let causes = losses.map(|(fault, _)| {
            if *fault == Fault::PowerLoss {
                "power losses"
            } else {
                "failovers"
            }
        });
        match causes.dedup().join(" and ") {
            causes if !causes.is_empty() => Some(format!("lost acknowledged writes in {causes}")),
            _ if !samples.is_empty() && samples.iter().all(|(_, sample)| sample.is_measured()) => {
                Some("lost no acknowledged write".into())
            }
            _ => None,
        }
    }

    /// Gives the range of the medians of the kinds of failover.
    fn failovers(&self, side: usize) -> Option<String> {
        let rows = Fault::FAILOVERS
            .into_iter()
            .filter_map(|fault| self.standings.row(fault, Metric::Rto));
        let medians = rows
            .map(|row| row.sides[side].median)
            .filter(|median| median.value().is_some());
        let (min, max) = medians
            .minmax_by_key(|median| median.value())
            .into_option()?;
        let range = [min, max]
            .map(|median| in_words(Metric::Rto, median))
            .into_iter()
            .dedup()
            .join(" to ");
        Some(format!("replaced its leader in {range}"))
    }

    fn speed(&self, side: usize) -> Option<String> {
        let rate = self
            .standings
            .row(Fault::Control, Metric::Throughput)?
            .sides[side]
            .median;
        rate.value()?;
        Some(format!(
            "sustained {} writes per second",
            in_words(Metric::Writes, rate)
        ))
    }
}

fn in_words(metric: Metric, reading: Measurement) -> String {
    reading
        .format(|value| metric.format(value))
        .replace('≥', "at least")
}
