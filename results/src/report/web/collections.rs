//! Pages for collections of runs: sweeps, suites, explorations and comparisons.

use super::{Section, encoded, page};
use crate::amounts::pluralize;
use crate::explore;
use crate::report::document::{Tone, badged};
use crate::report::suite::verdict;
use crate::suite::Summary;
use maud::{Markup, html};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Sweep,
    Tuning,
    Suite,
    Comparison,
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
    /// The summary, if this is a suite run.
    pub night: Option<Summary>,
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
        }
    }
}

/// A collection as the pages show it. Unlike [`Kind`], this can also be an exploration.
#[derive(Clone, Debug)]
pub struct Entry {
    collection: Collection,
    kind: &'static str,
    verdict: Option<(Tone, String)>,
    size: String,
}

impl Entry {
    pub fn new(collection: Collection) -> Self {
        let suite_run = collection.night.as_ref();
        Self {
            kind: collection.kind.word(),
            verdict: suite_run.map(verdict),
            size: suite_run.map_or_else(|| pluralize(collection.runs, "run"), Summary::size),
            collection,
        }
    }

    /// Returns the entry of an exploration. It always has a report if its records can be read.
    pub fn exploration(collection: Collection, summary: Option<&explore::Summary>) -> Self {
        let mut entry = Self::new(collection);
        entry.kind = "exploration";
        if let Some(summary) = summary {
            entry.collection.report = Some("report.html");
            entry.verdict = Some(explore::verdict(summary));
            entry.size = format!(
                "{}, {}",
                pluralize(summary.injections, "injection"),
                pluralize(summary.findings.len(), "finding")
            );
        }
        entry
    }

    /// Renders the page of the collection, with its report embedded.
    pub fn page(&self) -> String {
        let (collection, kind) = (&self.collection, self.kind);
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
pub fn render(collections: &[Collection]) -> String {
    list(collections.iter().cloned().map(Entry::new).collect())
}

/// Like [`render`], for entries of any kind.
pub fn list(mut shown: Vec<Entry>) -> String {
    shown.sort_by(|Entry { collection: a, .. }, Entry { collection: b, .. }| {
        (&b.changed, &b.id).cmp(&(&a.changed, &a.id))
    });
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
                    tbody { @for Entry { collection, kind, verdict, size } in shown {
                        tr data-run {
                            (super::list::checkboxes(&collection.id, collection.runs > 0))
                            td { (kind) }
                            td { @if let Some((tone, word)) = verdict { (badged(tone, word)) } }
                            td { a href={ "/collection/" (collection.id) } { (collection.id) } }
                            td { (size) }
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

/// Renders the page of one collection, with its report embedded.
pub fn one(collection: &Collection) -> String {
    Entry::new(collection.clone()).page()
}

fn framed(collection: &Collection, kind: &str) -> Markup {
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
