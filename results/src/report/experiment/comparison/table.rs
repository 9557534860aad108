//! The table of a comparison, with a column for each side.

use super::ComparisonReport;
use crate::amounts::pluralize;
use crate::analysis::experiment::{CheckCounts, StandingsRow};
use crate::records::experiment::{Fault, Metric};
use crate::report::document::{Block, Facts, Rows, Section, Text, bad, below, good, link, strong};

const LEGEND: &str = "Each cell has the median, or the maximum of the lost writes, then the range, and a link to each sample. ★ marks a side that was shown to be better than all others, and ≥ a lower bound.";
const BEST: &str = " ★";

#[derive(Clone, Copy)]
enum Line<'a> {
    Acknowledgement,
    Checks,
    Metric(&'a StandingsRow),
}

impl StandingsRow {
    pub(super) fn title(&self) -> &'static str {
        use Fault::*;
        match (self.metric, self.fault) {
            (Metric::LostWrites, KillLeader) => "writes lost with a killed leader",
            (Metric::LostWrites, PauseLeader) => "writes lost with a frozen leader",
            (Metric::LostWrites, Partition) => "writes lost with an isolated leader",
            (Metric::LostWrites, _) => "writes lost in a power loss",
            (Metric::Downtime, KillLeader) => "total downtime with a killed leader",
            (Metric::Downtime, PauseLeader) => "total downtime with a frozen leader",
            (Metric::Downtime, _) => "total downtime with an isolated leader",
            (_, KillLeader) => "recovery from a killed leader",
            (_, PauseLeader) => "recovery from a frozen leader",
            (_, Partition) => "recovery from an isolated leader",
            (_, KillAll) => "cold restart of all servers",
            (_, KillFollower) => "catch-up of a killed follower",
            (Metric::RejoinRate, _) => "a follower rejoins up to",
            (_, Lag) => "catch-up past compaction",
            (Metric::Throughput, _) => "sustained write rate",
            (Metric::P50, _) => "p50 at the common rate",
            (Metric::P99, _) => "p99 at the common rate",
            (Metric::Cpu, _) => "CPU at the common rate",
            (Metric::Memory, _) => "memory of a server",
            (Metric::Disk, _) => "disk of a server",
            (metric, _) => metric.title(),
        }
    }

    /// Formats the median of a side, or says that there is none.
    fn median(&self, side: usize) -> Text {
        let standing = &self.sides[side];
        let median = standing.median.format(|value| self.metric.format(value));
        if standing.not_applicable.is_some() {
            "n/a".into()
        } else if self.best == Some(side) {
            strong(median + BEST)
        } else {
            median.into()
        }
    }

    fn cell(&self, side: usize) -> Text {
        let standing = &self.sides[side];
        let mut cell = self.median(side);
        let Some((min, max)) = standing.range() else {
            return standing
                .not_applicable
                .iter()
                .chain(&standing.error)
                .take(1)
                .fold(cell, |cell, why| cell + below(why));
        };
        let [min, max] = [min, max].map(|value| self.metric.format(value));
        let range = if min == max {
            String::new()
        } else {
            format!("{min} to {max}, ")
        };
        cell = cell + below(format!("{range}n = {}", standing.samples.len()));
        for (round, run) in &standing.rounds {
            let target = run
                .as_ref()
                .map_or("#loads".into(), |run| format!("{run}/report.html"));
            cell = cell + " " + link(round, target);
        }
        cell
    }
}

impl ComparisonReport<'_> {
    pub(super) fn results(&self) -> Section {
        let metrics = self.standings.rows.iter().map(Line::Metric);
        let lines = Vec::from_iter(
            [Line::Acknowledgement, Line::Checks]
                .into_iter()
                .chain(metrics),
        );
        let title = |line: &Line| match line {
            Line::Acknowledgement => "an acknowledged write",
            Line::Checks => "checks",
            Line::Metric(row) => row.title(),
        };
        let mut page = Rows::new(lines.clone()).text("", title);
        // The terminal has no room for ranges and sentences.
        let mut terminal = Rows::new(lines[1..].to_vec()).text("", title);
        let mut acknowledgements = Facts::default();
        for side in self.sides() {
            let (checks, acknowledgement) = (
                &self.standings.checks[side],
                self.facts(side).acknowledgement,
            );
            page = page.text(self.name(side), |line| match line {
                Line::Acknowledgement => acknowledgement.as_str().into(),
                Line::Checks => verdict(checks) + below(run_counts(checks)),
                Line::Metric(row) => row.cell(side),
            });
            terminal = terminal.number(self.name(side), |line| match line {
                Line::Metric(row) => row.median(side),
                _ => verdict(checks),
            });
            if !acknowledgement.is_empty() {
                acknowledgements = acknowledgements.with(self.name(side), acknowledgement);
            }
        }
        Section::new("results", "Results").push_detail(page.even()).explain(LEGEND).in_terminal([
            terminal.into(),
            "These are medians, and the maximum of the lost writes. ★ marks a side that was shown to be the best, and ≥ a lower bound.".into(),
            Block::Heading("An acknowledged write".into()),
            acknowledgements.into(),
        ])
    }
}

fn verdict(checks: &CheckCounts) -> Text {
    if !checks.violations.is_empty() {
        bad("violation")
    } else if !checks.unknown.is_empty() {
        "unknown".into()
    } else if !checks.trade_offs.is_empty() {
        "trade-off".into()
    } else if checks.valid.is_empty() {
        "not checked".into()
    } else {
        good("valid")
    }
}

/// Formats the runs by verdict, as in `6 runs: 3 valid, 3 with a documented trade-off`.
fn run_counts(checks: &CheckCounts) -> String {
    let kinds = [
        (&checks.valid, "valid"),
        (&checks.trade_offs, "with a documented trade-off"),
        (&checks.violations, "with a violation"),
        (&checks.unknown, "unknown"),
    ];
    let counts = Vec::from_iter(
        kinds
            .iter()
            .filter(|(runs, _)| !runs.is_empty())
            .map(|(runs, kind)| format!("{} {kind}", runs.len())),
    );
    match counts.len() {
        0 | 1 => pluralize(checks.runs(), "run"),
        _ => format!("{}: {}", pluralize(checks.runs(), "run"), counts.join(", ")),
    }
}
