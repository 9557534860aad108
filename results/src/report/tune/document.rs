//! The report of a tuning. Without a sizing, the page has a slider for trying other targets.

use super::controlled::{DesignReport, targets};
use super::plot::{Scale, entry, plot};
use super::wording::{SizedFindings, fault_name, rate, sentences};
use crate::amounts::{duration, optional, size};
use crate::records::tune::Trial;
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Tone, badged, code, footer, report_of, texts,
};
use crate::report::sweep::wording;
use crate::tune::{Extrapolation, Outcome, Tuning, TuningResult};
use maud::{Markup, PreEscaped, html};

const SCRIPT: &str = include_str!("slider.js");

pub fn document(tuning: &Tuning, result: &TuningResult) -> Document {
    build(tuning, result, None)
}

pub(super) fn build(
    tuning: &Tuning,
    result: &TuningResult,
    sized: Option<SizedFindings<'_>>,
) -> Document {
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
    let report = DesignReport::new(tuning, result, sized);
    let mut sections = report
        .as_ref()
        .map_or_else(|| vec![tried(result)], DesignReport::results);
    sections.extend(sized.is_none().then(|| curve(tuning, result)));
    sections.extend(report.as_ref().map(DesignReport::conditions));
    sections.extend(result.beyond.as_ref().map(extrapolation_section));
    sections.push(runs(tuning));
    let method = report.as_ref().map_or(
        "The first run had no checkpoints, so that its log kept growing. Later runs tested the resulting setting and one with a \
        longer interval. Faults were injected at random times, so that they hit checkpoints of all ages.".to_owned(),
        DesignReport::method,
    );
    sections.push(
        Section::new("method", "Method")
            .push_detail(method.as_str())
            .push_detail(facts),
    );
    let control = report.as_ref().and_then(DesignReport::control);
    let mut commands = Vec::from_iter(control.map(|command| ("repeat the control with", command)));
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
        said: texts(sentences(tuning, result, sized)),
        commands,
        sections,
        footer: footer(
            &format!("{}, started {}", tuning.version, tuning.started),
            &["results.json"],
        ),
        script: sized.is_none().then_some(SCRIPT),
        ..Document::default()
    }
}

fn curve(tuning: &Tuning, result: &TuningResult) -> Section {
    let section = Section::new(
        "curve",
        format!(
            "Recovery from {}, by the number of checkpoints",
            fault_name(tuning.after)
        ),
    );
    let Some(scale) = Scale::new(tuning, result) else {
        return section;
    };
    section
        .push_detail(Block::Drawn(
            PreEscaped(plot(tuning, result, &scale).within(400, 1.6)),
            Vec::new(),
        ))
        .explain("Each point is a recovery. The line is the 95th percentile.")
        .push_detail(Block::Drawn(slider(tuning, result, &scale), Vec::new()))
}

/// Renders the slider, which is hidden until the script runs.
fn slider(tuning: &Tuning, result: &TuningResult, scale: &Scale) -> Markup {
    let entries: Vec<_> = result.choices.iter().map(|row| entry(scale, row)).collect();
    let target = tuning.target.rto_ms.unwrap_or_default();
    let within = result.choices.iter().filter(|row| row.target_ms <= target);
    let at = within.count().saturating_sub(1);
    html! {
        @if !entries.is_empty() {
            div.card hidden {
                label for="target" { "Another target" }
                input #target type="range" min="0" max=(entries.len() - 1) value=(at)
                    data-choices=(serde_json::Value::from(entries).to_string());
                p #choice.value.small {}
                @if result.controlled.is_none() {
                    p.note { "This is a prediction. Run " code { "shakedown tune" } " with that target to test it." }
                }
            }
        }
    }
}

fn tried(result: &TuningResult) -> Section {
    let section = Section::new("tried", "Settings that were tried");
    if result.tried.is_empty() {
        return section.push_detail("None.");
    }
    let rows = Rows::new(result.tried.iter().enumerate())
        .text("", |(at, _)| {
            if result.chosen == Some(*at) {
                badged(Tone::Good, "recommended")
            } else {
                "".into()
            }
        })
        .text("setting", |(_, row)| code(&row.assignment))
        .number("recoveries", |(_, row)| row.waited.n)
        .number("in time", |(_, row)| row.within)
        .number("median", |(_, row)| wording::quantile(row.waited.p50))
        .number("p95", |(_, row)| wording::quantile(row.waited.p95))
        .number("p95, computed", |(_, row)| optional(row.likely_ms))
        .number("checkpoints/h", |(_, row)| row.per_hour.map(rate))
        .number("bytes/entry", |(_, row)| {
            wording::bytes(row.bytes_per_entry)
        })
        .meaning("Checkpoint bytes written by all servers per log entry");
    section.push(rows)
}

fn extrapolation_section(beyond: &Extrapolation) -> Section {
    let speed = if beyond.states.is_empty() {
        "The store loads lazily, so with a larger state it waits only for the parts that its log \
                 touches."
            .to_owned()
    } else {
        format!(
            "Checkpoints are loaded at {} per second while all servers restart on one machine.",
            size(beyond.load_per_s as u64)
        )
    };
    let states = Rows::new(&beyond.states)
        .number("state", |row| size(row.bytes))
        .number("load time", |row| duration(row.load_ms))
        .number("recovery", |row| duration(row.recovery_ms));
    let failures = Rows::new(&beyond.failures)
        .text("a failure every", |row| wording::long(row.apart_s))
        .number("downtime per year", |row| {
            duration(row.away_in_a_year_s * 1e3)
        })
        .number("optimum interval, at most", |row| {
            wording::long(row.optimum_s)
        });
    Section::new("beyond", "Larger states: extrapolated and untested")
        .explain(format!("These values are extrapolated from the measured speeds, for the recommended setting and faults at random times. {speed}"))
        .push_detail(states)
        .push_detail(failures)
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
