//! Pages for collections of runs: sweeps, suites, explorations and comparisons.

use super::{Section, encoded, page};
use crate::amounts::pluralize;
use crate::explore;
use crate::report::document::{Tone, badged};
use crate::report::suite::verdict;
use crate::suite::Summary;
use maud::{Html, html};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Sweep,
    Tuning,
    Suite,
    Comparison,
    Exploration,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Collection {
    /// The directory, relative to the run store.
    pub id: String,
    pub kind: Kind,
    /// File name of the HTML report, if it exists yet.
    pub report: Option<&'static str>,
    pub runs: usize,
    /// Time of the last modification in UTC, to the second.
    pub changed: String,
    pub verdict: Option<(Tone, String)>,
    /// How much it has tested, such as `12 runs`.
    pub size: String,
    /// File name of the Markdown report, if there is one.
    pub markdown: Option<&'static str>,
}

impl Kind {
    pub fn word(self) -> &'static str {
        match self {
            Kind::Sweep => "sweep",
            Kind::Tuning => "tuning",
            Kind::Suite => "suite",
            Kind::Comparison => "comparison",
            Kind::Exploration => "exploration",
        }
    }
}

impl Collection {
    /// Takes the verdict and the size from the summary of a suite run.
    pub fn describe_suite_run(&mut self, summary: &Summary) {
        self.verdict = Some(verdict(summary));
        self.size = summary.size();
    }

    /// Takes the verdict and the size from the summary of an exploration, which can always be shown as a report.
    pub fn describe_exploration(&mut self, summary: &explore::Summary) {
        self.report = Some("report.html");
        self.verdict = Some(explore::verdict(summary));
        self.size = format!(
            "{}, {}",
            pluralize(summary.injections, "injection"),
            pluralize(summary.findings.len(), "finding")
        );
    }

    /// Renders the page of the collection, with its report embedded.
    pub fn page(&self) -> String {
        let (collection, kind) = (self, self.kind.word());
        let content = html! {
            p.crumbs { a href="/collections" { "Sweeps and suites" } " / " (collection.id) }
            h1 { (kind) " " (collection.id) }
            p { a href={ "/?q=" (encoded(&format!("{}/", collection.id))) } { (pluralize(collection.runs, "run")) } }
            (framed(collection, kind))
        };
        page(
            &format!("{kind} {}", collection.id),
            Section::Collections,
            content,
        )
    }
}

/// Renders the list of all collections, most recently modified first.
pub fn list(mut shown: Vec<Collection>) -> String {
    shown.sort_by(|a, b| (&b.changed, &b.id).cmp(&(&a.changed, &a.id)));
    let content = html! {
        h1 { "Sweeps and suites" }
        @if shown.is_empty() {
            p.reason { "None yet." }
            p { "Create one with " code { "shakedown sweep" } ", " code { "shakedown suite" } " or " code { "shakedown explore" } "." }
        } @else {
            form #compare method="get" action="/compare" {
                div.scroll { table.runs {
                    thead { tr {
                        th title="base of a comparison" { "base" } th title="new in a comparison" { "new" }
                        th { "kind" } th { "verdict" } th { "directory" } th { "size" } th { "changed, UTC" } th { "report" }
                    } }
                    tbody { @for collection in shown {
                        tr data-run {
                            (super::list::checkboxes(&collection.id, collection.runs > 0))
                            td { (collection.kind.word()) }
                            td { @if let Some((tone, word)) = collection.verdict { (badged(tone, word)) } }
                            td { a href={ "/collection/" (collection.id) } { (collection.id) } }
                            td { (collection.size) }
                            td { (collection.changed) }
                            td data-name="report" { @if collection.report.is_some() { "yes" } @else { "not yet" } }
                        }
                    } }
                } }
                p.actions {
                    button { "Compare base with new" }
                    span.lead { " Runs are matched by test, or by scenario and settings." }
                }
            }
        }
    };
    page("Sweeps and suites", Section::Collections, content)
}

fn framed(collection: &Collection, kind: &str) -> Html {
    html! {
        @match collection.report {
            None => p.reason { "It has no report yet: it is still running or was interrupted." },
            Some(report) => {
                nav.actions {
                    a.button href={ "/files/" (collection.id) "/" (report) } { "Open the report" }
                    // Links in the report navigate within its frame.
                    a href={ "/collection/" (collection.id) } { "Back to the report of the " (kind) }
                    @if let Some(file) = collection.markdown { a href={ "/files/" (collection.id) "/" (file) } { (file) } }
                }
                iframe.report src={ "/files/" (collection.id) "/" (report) } title="Report"
                    sandbox="allow-scripts allow-top-navigation-by-user-activation" {}
            }
        }
    }
}
