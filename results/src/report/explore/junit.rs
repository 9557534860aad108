//! `junit.xml` of an exploration: a failed case for each finding, or else a case for each phase, and one for each known finding.
//!
//! A phase in which nothing was injected is skipped. An unknown verdict and an unfinished exploration are errors.

use super::{Commands, Phase, finding};
use crate::amounts::pluralize;
use crate::analysis::explore::Summary;
use crate::records::conclusion::{Outcome, Subject};
use crate::report::junit::{Case, Document, Problem, Severity};
use std::path::Path;

/// Returns the JUnit file of the exploration in `directory`.
pub fn junit(summary: &Summary, directory: &Path) -> String {
    let exploration = &summary.exploration;
    let commands = Commands::new(summary, directory);
    let class = format!("explore.{}", exploration.name);
    let case = |name: &str, severity, reason: &str| Case::new(&class, name, severity, reason);
    let mut cases = Vec::new();
    for merged in &summary.findings {
        let mut lines = finding::lines(merged);
        let commands = commands.for_finding(&merged.finding);
        lines.extend(commands.map(|(what, command)| format!("{what}: {command}")));
        let problem = Some(Problem {
            severity: Severity::Failure,
            kind: "violation",
            message: merged.finding.reason.clone(),
            text: lines.join("\n"),
        });
        let title = finding::title(&merged.finding);
        cases.push(Case {
            problem,
            ..case(&title, None, "")
        });
    }
    if cases.is_empty() {
        for phase in Phase::all(summary) {
            let survived = phase.sum(|tally| tally.survived);
            let skipped = (survived == 0).then_some(Severity::Skipped);
            let output = format!(
                "{} survived; {} of {} killed",
                pluralize(survived as usize, "injection"),
                phase.killed(),
                pluralize(phase.sites.len(), "crash point")
            );
            cases.push(Case {
                output,
                ..case(
                    phase.name,
                    skipped,
                    "no injection was decided in this phase",
                )
            });
        }
        for name in &summary.phases_not_seen {
            let reason = if super::has_only_shared_points(summary, name) {
                "it has no crash point of its own"
            } else {
                "it never happened"
            };
            cases.push(case(name, Some(Severity::Skipped), reason));
        }
    }
    let statuses = super::statuses(summary, directory);
    let others = statuses.iter().filter(|status| !status.state.is_failure());
    cases.extend(others.map(|status| crate::report::findings::case(&class, status)));
    for item in &summary.conclusion.items {
        match (item.subject, item.outcome) {
            (Subject::Finding, _) | (_, Outcome::Passed | Outcome::Violated) => {}
            (Subject::Run, _) => {
                let advice = format!("resume it with: {}", commands.resume());
                let name = "the exploration finished";
                cases.push(case(name, Some(Severity::Error), &advice));
            }
            (Subject::Check, Outcome::NotJudged) => {
                cases.push(case("verdict", Some(Severity::Error), &item.reason));
            }
            _ => cases.push(Case {
                class: format!("{class}.{}", item.subject),
                ..item.into()
            }),
        }
    }
    Document {
        name: exploration.name.clone(),
        started: Some(exploration.started.clone()),
        seconds: summary.seconds,
        properties: vec![
            ("seed", exploration.seed.to_string()),
            ("system", exploration.system.clone()),
            ("filesystem", exploration.filesystem.clone()),
            ("valid", summary.valid.to_string()),
        ],
        cases,
    }
    .render()
}
