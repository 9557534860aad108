//! Assembles the report of a tuning.

use super::controlled::targets;
use super::wording::sentences;
use super::{Report, uncontrolled};
use crate::report::document::{
    Document, Facts, Rows, Section, Tone, code, footer, report_of, texts,
};
use crate::tune::{Outcome, Sizing, Tradeoff, Trial, Tuning};

impl Tradeoff {
    /// Returns the first sentence of the report.
    pub fn sentence(&self, tuning: &Tuning, sizing: &Sizing) -> String {
        sentences(tuning, sizing, self).swap_remove(0)
    }

    /// Returns the report of the tuning.
    pub fn document(&self, tuning: &Tuning, sizing: &Sizing) -> Document {
        let result = &self.answer;
        let verdict = match result.outcome {
            _ if !result.violations.is_empty() => (Tone::Bad, "violation"),
            Outcome::Found => (Tone::Good, "found"),
            Outcome::Indifferent => (Tone::Good, "indifferent"),
            Outcome::Impossible => (Tone::Bad, "no setting"),
            Outcome::Unsure => (Tone::Doubt, "unsure"),
        };
        let facts = Facts::default()
            .with("seed", tuning.seed)
            .with_any("program", tuning.program.as_ref())
            .with_all(&tuning.machine);
        let report = Report::new(tuning, sizing, self);
        let (mut sections, method) = match &report {
            Some(report) => (report.sections(), report.method()),
            None => (
                uncontrolled::sections(tuning, sizing, result),
                uncontrolled::METHOD.into(),
            ),
        };
        sections.extend(report.as_ref().map(Report::conditions));
        sections.push(runs(tuning));
        sections.push(
            Section::new("method", "Method")
                .push_detail(method.as_str())
                .push_detail(facts),
        );
        let control = report.as_ref().and_then(Report::control);
        let mut commands =
            Vec::from_iter(control.map(|command| ("repeat the control with", command)));
        commands.push(("resume with", format!("{} --for 10m", tuning.resume)));
        Document {
            title: format!("Tuning {}", tuning.system),
            verdict: Some((verdict.0, verdict.1.to_owned())),
            heading: format!(
                "Checkpoint interval of {} for {}",
                tuning.system,
                targets(tuning)
            )
            .into(),
            said: texts(sentences(tuning, sizing, self)),
            commands,
            sections,
            footer: footer(
                &format!("{}, started {}", tuning.version, tuning.started),
                &["results.json"],
            ),

            ..Document::default()
        }
    }
}

fn runs(tuning: &Tuning) -> Section {
    let is_run = |trial: &&Trial| !trial.repeat.run.is_empty() || !trial.repeat.reason.is_empty();
    let rows = Rows::new(tuning.trials.iter().filter(is_run))
        .number("run", |trial| trial.cell.number)
        .text("fault", |trial| trial.cell.scenario.name())
        .text("setting", |trial: &&Trial| {
            if trial.cell.settings.is_empty() {
                "current".into()
            } else {
                code(crate::amounts::assigned(&trial.cell.settings, " "))
            }
        })
        .number("recoveries", |trial| trial.repeat.recoveries.len())
        .number("took", |trial| format!("{:.0} s", trial.seconds))
        .text("verdict", |trial| trial.repeat.valid.to_string())
        .text("report", |trial| report_of(&trial.repeat.run));
    Section::new("runs", "Runs").push_detail(rows)
}
