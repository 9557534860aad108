//! The pages for suite runs, which the API and the routes call "nights".

use super::{Section, encoded, page};
use crate::explore::FindingStatus;
use crate::report::document::badged;
use crate::report::suite::{Links, document, overview, verdict};
use crate::suite::Summary;
use maud::html;

/// Renders the overview of one suite. `suites` holds the directory and the latest suite run of every suite. `shown` is
/// the directory of the selected suite, `all` holds its suite runs, newest first, and `findings` are those of the newest.
pub fn render(
    suites: &[(&str, Summary)],
    shown: &str,
    all: &[Summary],
    findings: &[FindingStatus],
) -> String {
    let content = html! {
        @if suites.len() > 1 {
            nav.pages aria-label="Suites" { @for (dir, last) in suites {
                @let (tone, word) = verdict(last);
                a href={ "/nights?suite=" (encoded(dir)) } { (last.name) " " (badged(tone, word)) }
            } }
        }
        @if let Some(last) = all.first() {
            @let document = overview::document(&last.name, all, findings, Links::Served(shown));
            (document.head())
            (document.body())
        } @else {
            h1 { "Suite runs" }
            p.reason { "None yet." }
            p { "Each " code { "shakedown suite" } " creates one." }
        }
    };
    page("Suite runs", Section::SuiteRuns, content)
}

/// Renders one suite run with its findings. `suite` is the directory of its suite.
pub fn one(
    suite: &str,
    suite_run: &Summary,
    findings: &[FindingStatus],
    has_report: bool,
) -> String {
    let document = document(suite_run, None, findings, Links::Served(suite));
    let dir = encoded(&format!("{suite}/{}/", suite_run.night));
    let content = html! {
        p.crumbs { a href={ "/nights?suite=" (encoded(suite)) } { "Suite runs of " (suite_run.name) } " / " (suite_run.night) }
        (document.head())
        nav {
            a href={ "/?q=" (dir) } { "List its runs" }
            @if has_report { a href={ "/files/" (dir) "report.html" } { "The report with its trends" } }
        }
        (document.body())
    };
    page(&document.title, Section::SuiteRuns, content)
}
