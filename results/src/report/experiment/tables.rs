//! The tables of an experiment's report.

use super::Report;
use crate::analysis::experiment::{COSTS, Estimate, FaultResult, Row};
use crate::records::experiment::{Check, Fault, Metric, Trial};
use crate::records::measurement::{Measurement, TargetStatus};
use crate::report::document::{Rows, Section, Text, bad, code, good, link, report_of, strong};
use checker::Validity;
use itertools::Itertools;

const LEGEND: &str = "Recovery times are medians. ≥ marks a lower bound, ~ a prediction, and a dash what was not measured.";
/// What is known about a restart besides its time.
const DETAILS: [Metric; 10] = [
    Metric::WarmRto,
    Metric::CheckedRto,
    Metric::Election,
    Metric::RestartCpu,
    Metric::RestartReads,
    Metric::Log,
    Metric::LogBytes,
    Metric::CatchUp,
    Metric::Install,
    Metric::LoadShare,
];

impl Report<'_> {
    /// Returns the first table, with a row for each variant.
    pub(super) fn overview(&self) -> Rows<&Row> {
        let axis = crate::amounts::or_else(&self.experiment.axis, "setting");
        let mut rows = Rows::new(self.rows())
            .stacked()
            .text(axis, |row| self.label(row));
        if self.summary.rows.iter().any(|row| !row.targets.is_empty()) {
            rows = rows.text("targets", |row| self.status(row));
        }
        rows = rows.text("checks", |row| {
            row.worst_check().map(|check| match check.verdict {
                Validity::Valid if !row.is_complete => "incomplete".into(),
                _ => verdict(check),
            })
        });
        for fault in self.faults() {
            rows = rows
                .number(fault.name(), |row| {
                    if fault == Fault::Lag && self.experiment.has_loop(row.variant) {
                        return Some("never".into());
                    }
                    row.fault(fault)
                        .map(|result| short(Metric::Rto, result.recovery.median))
                })
                .meaning(LEGEND);
        }
        if self.summary.rows.iter().any(|row| row.rejoin.is_some()) {
            rows = rows
                .number("rejoins up to", |row| {
                    short(Metric::RejoinRate, row.rejoin.unwrap_or_default().max_writes_per_s)
                })
                .meaning("The write rate up to which a follower that needs a snapshot gets back in step.");
        }
        if self
            .summary
            .rows
            .iter()
            .any(|row| row.rpo.reading.value().is_some())
        {
            rows = rows.number("RPO", |row| short(Metric::Rpo, row.rpo.reading));
        }
        for metric in self
            .measured_costs()
            .filter(|metric| *metric != Metric::Throughput)
        {
            let title = match metric {
                Metric::BytesPerWrite | Metric::CheckpointBytesPerWrite => "bytes/write",
                _ => metric.title(),
            };
            rows = rows
                .number(title, |row| short(metric, row.costs[&metric].reading))
                .meaning(metric.title());
        }
        rows
    }

    pub(super) fn measured_costs(&self) -> impl Iterator<Item = Metric> {
        COSTS.into_iter().filter(|metric| {
            self.summary
                .rows
                .iter()
                .any(|row| row.costs[metric].reading.value().is_some())
        })
    }

    fn label(&self, row: &Row) -> Text {
        let variant = self.variant(row);
        let name = [&variant.label, &variant.curve]
            .into_iter()
            .filter(|part| !part.is_empty())
            .join(", ");
        let name = if self.summary.advice.chosen == Some(row.variant) {
            strong(name)
        } else {
            name.into()
        };
        name + if variant.is_current { " (current)" } else { "" }
    }

    fn status(&self, row: &Row) -> Text {
        let missed = row
            .targets
            .iter()
            .filter(|target| target.status == TargetStatus::Missed);
        let missed = missed
            .map(|target| target.metric.title())
            .dedup()
            .join(", ");
        match row.status {
            _ if self.experiment.has_loop(row.variant) => bad("snapshot loop"),
            _ if !missed.is_empty() => bad(format!("misses {missed}")),
            TargetStatus::Met if row.is_complete => good("met"),
            TargetStatus::Met => "provisional".into(),
            TargetStatus::Missed => bad("violation"),
            TargetStatus::Undecided => "undecided".into(),
        }
    }

    pub(super) fn recoveries(&self) -> Section {
        let faults = self.faults().into_iter().cartesian_product(self.rows());
        let results =
            Vec::from_iter(faults.filter_map(|(fault, row)| Some((row, row.fault(fault)?))));
        type Item<'a> = (&'a Row, &'a FaultResult);
        let mut rows = Rows::new(results.clone())
            .stacked()
            .text("fault", |(_, result): &Item| result.fault.name())
            .text("setting", |(row, _)| self.label(row))
            .text("checks", |(_, result)| {
                result
                    .correctness
                    .as_ref()
                    .map(|found| verdict(&found.check))
            })
            .number("n", |(_, result)| result.recovery.samples.len())
            .number("median", |(_, result)| {
                short(Metric::Rto, result.recovery.median)
            })
            .number("range", |(_, result)| range(Metric::Rto, &result.recovery))
            .number("p95", |(_, result)| {
                short(Metric::Rto, result.recovery.reading)
            });
        for metric in DETAILS.into_iter().filter(|metric| {
            results
                .iter()
                .any(|(_, result)| result.details.contains_key(metric))
        }) {
            rows = rows.number(metric.title(), |(_, result)| {
                result
                    .details
                    .get(&metric)
                    .map(|value| metric.format(*value))
            });
        }
        if results.is_empty() {
            return Section::new("recovery", "Recovery");
        }
        Section::new("recovery", "Recovery").push_detail(rows).explain(format!(
            "The RTO applies to the p95 of {}. For lag and kill-follower, the time is the follower's catch-up. A warm restart finds its \
             files in the page cache. If one server was timed alone, the election of an empty cluster was added. {LEGEND}",
            self.experiment.judged.iter().map(|fault| fault.name()).join(", ")
        ))
    }

    pub(super) fn costs(&self) -> Section {
        let section = Section::new("costs", "Costs");
        if self.measured_costs().next().is_none() {
            return section;
        }
        let costs = Vec::from_iter(self.measured_costs())
            .into_iter()
            .cartesian_product(self.rows());
        let rows = Rows::new(costs.map(|(metric, row)| (metric, row, &row.costs[&metric])))
            .stacked()
            .text("cost", |(metric, ..): &(Metric, &Row, &Estimate)| {
                metric.title()
            })
            .text("setting", |(_, row, _)| self.label(row))
            .number("n", |(.., cost)| cost.samples.len())
            .number("median", |(metric, _, cost)| short(*metric, cost.reading))
            .number("range", |(metric, _, cost)| range(*metric, cost));
        section.push_detail(rows).explain(
            "Latency counts from when a write was due. Memory and disk are the peaks \
             of the largest server. A cycle that is too long to write at the write rate is predicted from the writes before and during \
             one checkpoint.",
        )
    }

    pub(super) fn runs(&self) -> Section {
        let experiment = self.experiment;
        let checked = experiment
            .trials
            .iter()
            .filter_map(|trial| Some((trial, trial.check.as_ref()?, experiment.cell(trial.cell)?)));
        let rows = Rows::new(checked.filter(|(_, check, _)| !check.run.is_empty()))
            .number("cell", |(trial, ..): &(&Trial, _, _)| trial.cell)
            .text("setting", |(.., cell)| {
                code(&experiment.variants[cell.variant].name)
            })
            .text("fault", |(.., cell)| {
                if cell.fault == Fault::Control {
                    "none"
                } else {
                    cell.fault.name()
                }
            })
            .number("round", |(trial, ..)| trial.round)
            .text("verdict", |(_, check, _)| check.verdict.to_string())
            .number("operations", |(_, check, _)| {
                check.operations.map(crate::amounts::count)
            })
            .text("report", |(_, check, _)| report_of(&check.run));
        Section::new("runs", "Runs").push_detail(rows)
    }
}

/// Formats a verdict. A violation links to the section that lists its run.
fn verdict(check: &Check) -> Text {
    match check.verdict {
        Validity::Valid => good("valid"),
        Validity::Unknown if check.is_undecided() => "unknown".into(),
        Validity::Unknown => "permitted loss".into(),
        Validity::Invalid => {
            bad("violation").hint(Some(&check.reason)) + link(" (see below)", "#violations")
        }
    }
}

pub(super) fn short(metric: Metric, reading: Measurement) -> String {
    match reading {
        Measurement::Missing(_) => "-".into(),
        Measurement::Predicted(value) => format!("~ {}", metric.format(value)),
        _ => reading.format(|value| metric.format(value)),
    }
}

fn range(metric: Metric, estimate: &Estimate) -> Option<String> {
    let values = estimate.samples.iter().filter_map(|sample| sample.value());
    match values.minmax() {
        itertools::MinMaxResult::MinMax(min, max) => {
            Some(format!("{} to {}", metric.format(min), metric.format(max)))
        }
        _ => None,
    }
}
