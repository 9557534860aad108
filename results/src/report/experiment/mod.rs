//! The report of an experiment: one sentence, a row for each variant, one figure, and then the details.
//!
//! [`sentences`] words the advice and [`rejoin`] the margin of a follower, [`tables`] has the rows, [`figure`] draws them, and [`samples`] exports every sample. Sweeps over
//! backups get the further sections of [`backups`]. A [`comparison`] has its own table and plots.

mod backups;
mod comparison;
mod figure;
pub(super) mod first_line;
mod rejoin;
mod samples;
mod sentences;
mod tables;
#[cfg(test)]
mod tests;

pub use backups::backup_sections;
pub use comparison::ComparisonReport;

use crate::amounts::{count, duration, pluralize, rate, size};
use crate::analysis::experiment::{Outcome, Row, Summary};
use crate::records::conclusion::Status;
use crate::records::experiment::{Check, Experiment, Fault, Metric, PREPARATION, Unit, Variant};
use crate::report::document::{
    Block, Card, Document, Facts, Section, Tone, code, footer, report_of, texts,
};
use itertools::Itertools;
use maud::Html;

const METHOD: &str = "Each round measures every variant once, in random order. A crash trial clones the state, takes it through a number of \
    checkpoints that differs between the rounds, crashes just before the next one completes, and restarts with a cold page cache. It then \
    measures the costs over whole checkpoint cycles. In a run, the faults hit a cluster whose clients are checked. A recovery ends with the \
    first acknowledged write, and a catch-up when the follower stays in step under load. \
    The 95th percentile is the time that one more recovery stays within with 95 % confidence, or that of the samples if \
    it is longer. With fewer than three samples, a time must meet its target by a factor of two.";

/// An experiment with its summary.
pub struct Report<'a> {
    pub experiment: &'a Experiment,
    pub summary: Summary,
}

impl<'a> Report<'a> {
    pub fn new(experiment: &'a Experiment) -> Self {
        Self {
            experiment,
            summary: Summary::new(experiment),
        }
    }

    /// Returns the report. `further` sections follow the figure and the remarks.
    pub fn document(&self, further: Vec<Section>) -> Document {
        let (experiment, advice) = (self.experiment, &self.summary.advice);
        let status = self.summary.conclusion.status();
        let verdict = match (status, advice.outcome) {
            (Status::Invalid, _) => "violation",
            (Status::Missed, _) => "no setting",
            (Status::Unknown, Outcome::Unsure) => "unsure",
            (Status::Unknown, Outcome::NoTarget) => "incomplete",
            (Status::Unknown, _) if self.confirmation().is_some() => "likely",
            (Status::Unknown, _) => "provisional",
            (Status::Valid, Outcome::Keep) => "keep",
            (Status::Valid, Outcome::Change) => "change",
            (Status::Valid, _) => "measured",
        };
        let mut conclusions = vec![self.sentence().into()];
        match (self.summary.violations.first(), advice.chosen) {
            (Some(violation), _) => conclusions.push(report_of(&violation.run)),
            (None, Some(chosen)) => {
                conclusions.extend(experiment.variants[chosen].config_lines.iter().map(code))
            }
            (None, None) => {}
        }
        let figure = self.figure().map(|svg| {
            Block::Drawn(
                Html::from_already_escaped(format!("<figure>{svg}</figure>")),
                Vec::new(),
            )
        });
        let mut sections = vec![
            Section::new("results", "Results")
                .push(self.overview())
                .push_details(figure),
            Section::new("violations", "Violations")
                .push_all(self.summary.violations.iter().map(violation)),
            self.summary.conclusion.not_judged_section(),
            Section::new("remarks", "Remarks").push(Block::List(texts(self.remarks()))),
        ];
        sections.extend(further);
        sections.extend([
            self.recoveries(),
            self.costs(),
            self.conditions(),
            self.runs(),
            method(experiment, METHOD),
        ]);
        let axis = crate::amounts::or_else(&experiment.axis, "setting");
        Document {
            title: experiment.title.clone(),
            verdict: Some((status.tone(), verdict.to_owned())),
            heading: format!("{}: correctness, RTO and RPO by {axis}", experiment.system).into(),
            conclusions,
            sections,
            footer: footer(
                &experiment.version,
                &["figure.svg", "samples.csv", "report.md", "results.json"],
            ),
            ..Document::default()
        }
    }

    fn variant(&self, row: &Row) -> &'a Variant {
        &self.experiment.variants[row.variant]
    }

    /// Returns the rows that were planned or measured. The others were only kept in reserve.
    fn rows(&self) -> Vec<&Row> {
        let is_planned = |row: &&Row| {
            self.experiment
                .cells
                .iter()
                .any(|cell| cell.variant == row.variant && cell.wanted > 0)
        };
        self.summary
            .rows
            .iter()
            .filter(|row| row.has_samples() || is_planned(row))
            .collect()
    }

    fn faults(&self) -> Vec<Fault> {
        let all = self
            .experiment
            .cells
            .iter()
            .map(|cell| cell.fault)
            .filter(|fault| *fault != Fault::Control);
        // The faults that hit all servers are the ones that an interval affects most.
        all.unique()
            .sorted_by_key(|fault| (!fault.hits_all(), *fault))
            .collect()
    }

    fn conditions(&self) -> Section {
        let facts = Facts::default().with_all(&self.experiment.conditions);
        Section::new("conditions", "Conditions").push_detail(facts)
    }
}

fn method(experiment: &Experiment, explanation: &str) -> Section {
    let is_productive = |trial: &&crate::records::experiment::Trial| {
        trial.cell != PREPARATION && trial.error.is_none()
    };
    let productive_s: f64 = experiment
        .trials
        .iter()
        .filter(is_productive)
        .map(|trial| trial.seconds)
        .sum();
    let time = format!(
        "{} in trials, of {} in all",
        duration(1e3 * productive_s),
        duration(1e3 * experiment.spent_s())
    );
    let facts = Facts::default()
        .with("started", &experiment.started)
        .with("seed", experiment.seed)
        .with_any("time", (experiment.spent_s() > 0.0).then_some(time))
        .with_any("program", experiment.program.as_ref())
        .with_all(&experiment.machine);
    let more_time = if experiment.budget_s.is_some() {
        " --for 10m"
    } else {
        ""
    };
    let resume = Block::Command("resume with", format!("{}{more_time}", experiment.resume));
    let section = Section::new("method", "Method")
        .push_detail(explanation)
        .push_detail(facts);
    // A resume adds nothing to a quick tuning that is complete.
    let is_complete = |cell| experiment.sample_count(cell) > 0;
    let is_finished = experiment.is_quick && experiment.cells.iter().all(is_complete);
    if is_finished || experiment.is_closed {
        section
    } else {
        section.push(resume)
    }
}

fn violation(check: &Check) -> Card {
    Card {
        verdict: (Tone::Bad, "invalid".into()),
        name: "run".into(),
        meaning: None,
        text: check.reason.as_str().into(),
        blocks: vec![
            report_of(&check.run).into(),
            Block::Command("repeat with", check.repeat.clone()),
        ],
    }
}

impl Metric {
    fn format(self, value: f64) -> String {
        match self.unit() {
            Unit::Seconds if value == 0.0 => "0".into(),
            Unit::Seconds => duration(1e3 * value),
            Unit::Bytes => size(value.round() as u64),
            Unit::PerSecond => rate(value),
            Unit::Count => count(value.round() as u64),
            Unit::Ratio => format!("{:.0} %", 100.0 * value),
        }
    }
}

/// Formats a count that may be unknown.
fn counted(number: Option<u64>, what: &str) -> String {
    number.map_or(format!("? {what}s"), |number| {
        pluralize(number as usize, what)
    })
}
