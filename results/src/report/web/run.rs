//! The page of a run that has ended: its verdict, its report and its files.

use super::row::{Row, State};
use super::{Section, encoded, page};
use crate::amounts::size;
use crate::analysis::measure::Results;
use crate::report::document::Tone;
use crate::report::plots::Plots;
use crate::report::run;
use crate::suite::Outcome;
use maud::{Html, html};

/// A downloadable file of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Path relative to the run directory.
    pub name: String,
    pub bytes: u64,
}

/// Renders the page. `results` is `None` unless the run has been checked.
pub fn render(row: &Row, results: Option<&Results>, files: &[File]) -> String {
    let has = |name: &str| files.iter().any(|file| file.name == name);
    let content = html! {
        p.crumbs { a href="/" { "Runs" } " / " a href={ "/?name=" (encoded(&row.name)) } { (row.name) } " / " (leaf(&row.id)) }
        @if let Some(suite_run) = &row.night { p.crumbs { a href={ "/collection/" (suite_run) } { "Back to its suite run, " (leaf(suite_run)) } } }
        @if results.is_none() {
            div.verdict { (row.state.badge()) h1 { (row.name) @if let Some(seed) = row.seed { " seed " (seed) } } }
        }
        @match (&row.state, results) {
            (_, Some(results)) => (header(row, results)),
            (State::Damaged(why), _) => {
                p.reason { "Its results cannot be read: " (why) }
                p { "To check it again, run this in the directory that holds the runs:" } p.repeat { code { "shakedown analyze " (row.id) } }
            }
            _ => {
                p.reason { "This run did not finish, and no process is writing to it." }
                p { "To check what it recorded, run this in the directory that holds the runs:" }
                p.repeat { code { "shakedown analyze " (row.id) } }
                p { a href={ "/live/" (row.id) } { "Show what it recorded" } }
            }
        }
        @if has("report.html") { (report(&row.id)) }
        (listing(&row.id, files))
    };
    page(
        &format!("{} {}", row.word(), row.id),
        Section::Runs,
        content,
    )
}

fn leaf(id: &str) -> &str {
    id.rsplit('/').next().unwrap_or(id)
}

/// Renders the same header as the run's report.
fn header(row: &Row, results: &Results) -> Html {
    let mut document = run::document(results, &Plots::default(), "");
    if let Some(missed) = &row.missed {
        document.verdict = Some((Tone::Bad, Outcome::Missed.to_string()));
        document.conclusions.insert(0, missed.into());
    }
    html! {
        (document.head())
        p { a href={ "/trend?name=" (encoded(&row.name)) } { "Trend of " (row.name) } }
    }
}

fn report(id: &str) -> Html {
    html! {
        section #report {
            h2 { "Report" }
            p { a.button href={ "/files/" (id) "/report.html" } { "Open the report" } }
            iframe.report src={ "/files/" (id) "/report.html" } title="Report of the run" loading="lazy"
                sandbox="allow-scripts allow-top-navigation-by-user-activation" {}
        }
    }
}

fn listing(id: &str, files: &[File]) -> Html {
    html! {
        section #files {
            h2 { "Files" }
            @if files.is_empty() { p.lead { "The directory contains no run files." } }
            ul.files {
                @for file in files {
                    li { a href={ "/files/" (id) "/" (file.name) } { (file.name) } " " small { (size(file.bytes)) } }
                }
            }
        }
    }
}
