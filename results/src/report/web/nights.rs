//! The nights of suites, among the other pages.

use super::{Section, encoded, page};
use crate::report::document::badged;
use crate::report::suite::{Links, linked, nights, verdict};
use crate::suite::Summary;
use maud::html;

/// `suites`: the folder of each with its last night. `shown`: the folder of one of them; `all`: its nights, the newest first.
pub fn render(suites: &[(&str, Summary)], shown: &str, all: &[Summary]) -> String {
    let content = html! {
        @if suites.len() > 1 {
            nav.pages aria-label="Suites" { @for (folder, last) in suites {
                @let (tone, word) = verdict(last);
                a href={ "/nights?suite=" (encoded(folder)) } { (last.name) " " (badged(tone, word)) }
            } }
        }
        @if let Some(last) = all.first() {
            @let document = nights::document(&last.name, all, Links::Served(shown));
            (document.head())
            (document.body())
        } @else {
            h1 { "Nights" }
            p.reason { "None yet." }
            p { "Each " code { "shakedown suite" } " makes one." }
        }
    };
    page("Nights", Section::Nights, content)
}

/// One night of the suite in this folder.
pub fn one(suite: &str, night: &Summary, has_report: bool) -> String {
    let document = linked(night, None, Links::Served(suite));
    let folder = encoded(&format!("{suite}/{}/", night.night));
    let content = html! {
        p.crumbs { a href={ "/nights?suite=" (encoded(suite)) } { "Nights of " (night.name) } " / " (night.night) }
        (document.head())
        nav {
            a href={ "/?q=" (folder) } { "Its runs in the list" }
            @if has_report { a href={ "/files/" (folder) "report.html" } { "The report with its trends" } }
        }
        (document.body())
    };
    page(&document.title, Section::Nights, content)
}
