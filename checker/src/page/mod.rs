//! Renders explanations of violations as HTML: a diagram, the legal order as a table, and how the evidence was
//! verified. [`section`] is embedded in a run's report, and [`page`] is a standalone page.
//!
//! `layout` positions the events, `lanes` draws the timeline, `cycle` draws dependency cycles, and `captions` has the
//! surrounding text. Each diagram is drawn for a wide and for a narrow screen, and CSS selects one. There are no
//! scripts: CSS also shows details on hover and on keyboard focus.

mod captions;
mod cycle;
pub mod draw;
pub mod frame;
mod labels;
mod lanes;
mod layout;
mod sheet;
mod style;

pub use captions::evidence;

use crate::explain::Explanation;
use crate::page::draw::Plot;
use crate::{Validity, Verdict};
use frame::{badge, document};
use maud::{Html, html};
use std::collections::BTreeMap;

/// Diagram widths in pixels, for viewports of 1280 and 480 pixels.
const WIDE: i32 = 1080;
const NARROW: i32 = 416;

/// The history that a page describes.
#[derive(Clone, Debug)]
pub struct Source<'a> {
    /// The name of the history file.
    pub file: &'a str,
    pub model: &'a str,
    /// Number of events in the history.
    pub events: usize,
}

/// Renders a self-contained page of the verdicts for one history, worst first, with an explanation of each invalid one.
pub fn page(source: &Source<'_>, verdicts: &BTreeMap<String, Verdict>) -> String {
    let worst = verdicts.values().map(|verdict| verdict.valid).max();
    let worst = worst.unwrap_or(Validity::Unknown);
    let mut ordered: Vec<(&String, &Verdict)> = verdicts.iter().collect();
    ordered.sort_by_key(|(_, verdict)| std::cmp::Reverse(verdict.valid));
    let (invalid, others): (Vec<_>, Vec<_>) = ordered
        .into_iter()
        .partition(|(_, verdict)| verdict.valid == Validity::Invalid);
    let title = format!(
        "{}: {} as {}",
        worst.to_string().to_uppercase(),
        source.file,
        source.model
    );
    let content = html! {
        header {
            div.verdict {
                (badge(worst))
                h1 { (source.file) " as " (source.model) }
            }
            @if worst == Validity::Valid {
                p.reason { "All " (text::shown::count(source.events as u64)) " events were checked, and no violation was found." }
            }
        }
        main {
            @for (name, verdict) in &invalid {
                div.violation {
                    @if invalid.len() > 1 { h2 { (name) } }
                    p.reason { (verdict.first_line()) }
                    @if let Some(details) = verdict.second_line() { p { (details) } }
                    @match verdict.explanation() {
                        Some(explanation) => (section(explanation, &verdict.process_nodes)),
                        None => p.note { "No diagram is available: " (unexplained(verdict)) },
                    }
                }
            }
            @if !others.is_empty() && (worst != Validity::Valid || others.len() > 1) {
                section #checks {
                    h2 { "Other checks" }
                    @for (name, verdict) in &others {
                        p { (badge(verdict.valid)) " " strong { (name) } " " (verdict.reason) }
                    }
                }
            }
        }
        footer { p { "Checked by shakedown. For a description of the model, run " code { "shakedown list" } "." } }
    };
    document(&title, content, None)
}

fn unexplained(verdict: &Verdict) -> &str {
    verdict
        .unexplained
        .as_deref()
        .unwrap_or("no explanation was generated")
}

/// Renders an explanation without its summary sentence, which the caller prints above it.
/// It labels the operations of each process in `nodes` with the node that it contacted.
pub fn section(explanation: &Explanation, nodes: &BTreeMap<u64, String>) -> Html {
    html! {
        div.explanation {
            @for anomaly in &explanation.anomalies {
                (figure(&captions::anomaly_title(anomaly), |title, width| cycle::draw(anomaly, title, width)))
                p.note.unconfirmed[!anomaly.verification.confirmed] { (captions::verification(&anomaly.verification)) }
            }
            @if !explanation.anomalies.is_empty() { (captions::dependencies(explanation)) }
            @if !explanation.operations.is_empty() {
                (figure(&captions::lanes_title(explanation), |title, width| lanes::draw(explanation, nodes, title, width)))
            }
            @if let Some(placement) = &explanation.longest_order { (captions::order(explanation, nodes, placement)) }
            ul.evidence {
                @for line in captions::evidence(explanation) { li { (line) } }
            }
            @if !explanation.history.is_empty() {
                details {
                    summary { "These operations as a history file" }
                    p.note { "To reproduce the violation, save this file and run " code { "shakedown check FILE --model MODEL" } "." }
                    pre { (explanation.history) }
                }
            }
            details {
                summary { "How to read the diagram" }
                (captions::how_to_read(explanation))
            }
        }
    }
}

/// Renders a diagram at both widths. CSS shows the one that fits.
fn figure(title: &str, draw: impl Fn(&str, i32) -> Plot) -> Html {
    html! {
        figure {
            figcaption { (title) }
            @for (width, class) in [(WIDE, "wide"), (NARROW, "narrow")] {
                div class={ "scroll " (class) } { (Html::from_already_escaped(draw(title, width).within(width, 1.25))) }
            }
        }
    }
}
