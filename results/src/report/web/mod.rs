//! The pages of `shakedown serve`, as pure functions from data to HTML. Nothing here accesses files, clocks or the
//! network.
//!
//! - [`row`] summarizes a run, [`list`] shows many runs, and [`run`] shows one.
//! - [`follow`] aggregates the records of a run in progress, and [`live`] shows them.
//! - [`comparison`] and [`trend`] analyze several runs.
//! - [`collections`] lists sweeps and suites, and [`suite_runs`] shows suite runs.
//!
//! Every page works without scripts. Styles and scripts are separate files ([`asset`]), so that the content security
//! policy can forbid all inline code.

pub mod collections;
pub mod comparison;
pub mod follow;
pub mod list;
pub mod live;
pub mod row;
pub mod run;
pub mod suite_runs;
pub mod trend;

use maud::{Html, html};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The content security policy of these pages: only same-origin styles, scripts and images, and no inline code.
pub const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self' data:; \
    connect-src 'self'; frame-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// The content security policy for stored reports. They carry their own policy, which allows their script by its hash.
/// This one additionally sandboxes them in a separate origin without network access.
pub const REPORT_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
    img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'self'; \
    sandbox allow-scripts allow-top-navigation-by-user-activation";

/// Returns the content type and the text of a static asset.
pub fn asset(name: &str) -> Option<(&'static str, String)> {
    const SCRIPT: &str = "text/javascript; charset=utf-8";
    match name {
        "style.css" => Some(("text/css; charset=utf-8", style())),
        "keys.js" => Some((SCRIPT, include_str!("keys.js").to_owned())),
        "live.js" => Some((SCRIPT, include_str!("live.js").to_owned())),
        _ => None,
    }
}

fn style() -> String {
    let page_style = include_str!("style.css");
    checker::page::frame::style() + page_style
}

/// The navigation entry that a page belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    Runs,
    Trend,
    Collections,
    Elsewhere,
    /// The list of suite runs.
    SuiteRuns,
}

/// Wraps content in the common page layout.
pub(crate) fn page(title: &str, section: Section, content: Html) -> String {
    with_head(title, section, html! {}, content)
}

pub(crate) fn with_head(title: &str, section: Section, extra_head: Html, content: Html) -> String {
    let links = [
        ("Runs", "/", Section::Runs),
        ("Suite runs", "/nights", Section::SuiteRuns),
        ("Trend", "/trend", Section::Trend),
        ("Sweeps and suites", "/collections", Section::Collections),
    ];
    let head = html! {
        title { (title) " - shakedown" }
        // Declare an empty icon, so that browsers do not keep requesting a missing one.
        link rel="icon" href="data:,";
        link rel="stylesheet" href="/assets/style.css";
        script src="/assets/keys.js" defer {}
        (extra_head)
    };
    let body = html! {
        a.skip href="#content" { "Skip to the content" }
        div.bar { nav aria-label="Pages" {
            strong { "shakedown" }
            @for (name, target, link_section) in links {
                a href=(target) aria-current=[(link_section == section).then_some("page")] { (name) }
            }
            span.hint { kbd { "?" } " keys" }
        } }
        main #content tabindex="-1" { (content) }
        dialog #keys aria-label="Keys" {
            h2 { "Keys" }
            dl.keys {
                @for (key, what) in [
                    ("j, k", "next and previous run of the list"), ("Enter", "open the run"),
                    ("b, n", "select the run as base, as new"), ("c", "compare the selected runs"),
                    ("/", "search"), ("?", "show or hide this"), ("Esc", "close, or leave the search"),
                ] { div { dt { kbd { (key) } } dd { (what) } } }
            }
            form method="dialog" { button { "Close" } }
        }
        footer { p { "shakedown " (::text::RELEASE) ", accessible only from this machine." } }
    };
    checker::page::frame::around(head, body)
}

/// Renders an error page.
pub fn refused(title: &str, why: &str) -> String {
    let content = html! {
        h1 { (title) }
        p.reason { (why) }
        p { a href="/" { "All runs" } }
    };
    page(title, Section::Elsewhere, content)
}

/// Renders the placeholder for the report of a removed run. It is self-contained, because it may be shown in a frame.
pub fn removed(run: &str) -> String {
    let content = html! { header {
        h1 { "This run no longer exists" }
        p.repeat { code { (run) } }
        p.reason { "Old runs are removed by " code { "shakedown gc" } ". Their suite or sweep keeps their verdicts and metrics." }
        p { a href="/collections" target="_top" { "Sweeps and suites" } }
    } };
    crate::report::document::page("Removed", content, None)
}

/// Percent-encodes a value for use in a URL. Slashes are preserved.
pub(crate) fn encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'/');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests;
