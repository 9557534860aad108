//! The page of one run that has ended: what it came to, its pictures, its report, its files.

use super::row::{Row, State};
use super::{Section, encoded, page};
use crate::amounts::size;
use crate::analysis::measure::Results;
use crate::report::document::Tone;
use crate::report::plots::Plots;
use crate::report::run;
use crate::suite::Outcome;
use maud::{Markup, html};

/// A file of a run that may be fetched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Below the folder of the run.
    pub name: String,
    pub bytes: u64,
}

/// The page. `results` of a run that was judged.
pub fn render(row: &Row, results: Option<&Results>, files: &[File]) -> String {
    let has = |name: &str| files.iter().any(|file| file.name == name);
    let content = html! {
        p.crumbs { a href="/" { "Runs" } " / " a href={ "/?name=" (encoded(&row.name)) } { (row.name) } " / " (leaf(&row.id)) }
        @if let Some(night) = &row.night { p.crumbs { a href={ "/collection/" (night) } { "Back to its night, " (leaf(night)) } } }
        @if results.is_none() {
            div.verdict { (row.state.badge()) h1 { (row.name) @if let Some(seed) = row.seed { " seed " (seed) } } }
        }
        @match (&row.state, results) {
            (_, Some(results)) => (judged(row, results)),
            (State::Damaged(why), _) => {
                p.reason { "Its results can't be read: " (why) }
                p { "Judge it again, from the folder of the runs:" } p.repeat { code { "shakedown analyze " (row.id) } }
            }
            _ => {
                p.reason { "This run did not finish, and nothing writes it any more." }
                p { "What it recorded can still be judged, from the folder of the runs:" }
                p.repeat { code { "shakedown analyze " (row.id) } }
                p { a href={ "/live/" (row.id) } { "What it recorded until then" } }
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

/// The same that its report begins with.
fn judged(row: &Row, results: &Results) -> Markup {
    let mut document = run::document(results, &Plots::default(), "");
    if let Some(missed) = &row.missed {
        document.verdict = Some((Tone::Bad, Outcome::Missed.to_string()));
        document.said.insert(0, missed.into());
    }
    html! {
        (document.head())
        p { a href={ "/trend?name=" (encoded(&row.name)) } { "Trend of " (row.name) } }
    }
}

fn report(id: &str) -> Markup {
    html! {
        section #report {
            h2 { "Report" }
            p { a.button href={ "/files/" (id) "/report.html" } { "Open the report" } }
            iframe.report src={ "/files/" (id) "/report.html" } title="Report of the run" loading="lazy"
                sandbox="allow-scripts allow-top-navigation-by-user-activation" {}
        }
    }
}

fn listing(id: &str, files: &[File]) -> Markup {
    html! {
        section #files {
            h2 { "Files" }
            @if files.is_empty() { p.lead { "The folder holds none of the files of a run." } }
            ul.files {
                @for file in files {
                    li { a href={ "/files/" (id) "/" (file.name) } { (file.name) } " " small { (size(file.bytes)) } }
                }
            }
        }
    }
}
