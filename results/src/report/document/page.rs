//! Renders documents as self-contained HTML pages that work offline, in light and dark mode, in print and on phones.
//! Recorded text is always escaped.

use super::spans::{Span, SpanStyle, Text, Tone};
use super::table::{Column, Row};
use super::{Block, Card, Document, Facts, Folded, KeyMetric, Section, Table};
use crate::report::plots::Plot;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use checker::page::frame;
pub(crate) use checker::page::frame::badge;
use maud::{Html, Output, ToHtml, html};
use sha2::{Digest, Sha256};
use text::shown::capitalize;

/// Maximum number of rows of a table that are visible without scrolling.
const MAX_VISIBLE_ROWS: usize = 30;
/// A table with at most this many columns is only as wide as its content.
const MAX_NARROW_COLUMNS: usize = 5;
/// A cell with more characters than this may wrap.
const MAX_UNWRAPPED_CHARS: usize = 60;

impl Document {
    pub fn html(&self) -> String {
        let title = match &self.verdict {
            Some((_, verdict)) => format!("{}: {}", verdict.to_uppercase(), self.title),
            None => self.title.clone(),
        };
        let anchors = self
            .visible_sections()
            .filter(|section| !section.id.is_empty());
        let content = html! {
            header {
                (self.head())
                nav { @for anchor in anchors { a href={ "#" (anchor.id) } { (anchor.title) } } }
            }
            main { (self.body()) }
            footer { p { (self.footer) } }
        };
        page(&title, content, self.script)
    }

    /// Renders the verdict, the conclusions and the key metrics.
    pub(crate) fn head(&self) -> Html {
        html! {
            div.verdict {
                @if let Some((tone, verdict)) = &self.verdict { (verdict_badge(*tone, verdict)) }
                h1 { (self.heading) }
            }
            @for sentence in &self.conclusions { p.reason { (sentence) } }
            (facts(&self.facts, "facts"))
            @for (what, command) in &self.commands { (render_command(what, command)) }
            @if !self.key_metrics.is_empty() { div.tiles { @for metric in &self.key_metrics { (tile(metric)) } } }
        }
    }

    pub(crate) fn body(&self) -> Html {
        html! { @for section in self.visible_sections() { (section) } }
    }

    fn visible_sections(&self) -> impl Iterator<Item = &Section> {
        self.sections
            .iter()
            .filter(|section| !section.blocks.is_empty())
    }
}

impl ToHtml for Section {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            section id=[Some(&self.id).filter(|id| !id.is_empty())] {
                h2 { (self.title) }
                @for (_, block) in &self.blocks { (block) }
            }
        });
    }
}

impl ToHtml for Block {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! {
            @match self {
                Block::Paragraph(text) => p { (text) },
                Block::Explanation(text) => p.lead { (text) },
                Block::Heading(title) => h3 { (title) },
                Block::Facts(pairs) => (facts(pairs, "facts small")),
                Block::Command(what, command) => (render_command(what, command)),
                Block::List(items) => ul { @for item in items { li { (item) } } },
                Block::Table(table) => (table),
                Block::Terms(terms) => dl.words { @for (term, meaning) in terms { dt { (term) } dd { (meaning) } } },
                Block::Verbatim(text) => pre { (text) },
                Block::Plot(plot, shared) => (framed(plot, *shared)),
                Block::Drawn(markup, _) => (markup),
                Block::Folded(Folded { id, summary, blocks }) => details id=[id.as_ref()] {
                    summary { (summary) }
                    @for block in blocks { (block) }
                },
                Block::Card(card) => (card),
            }
        });
    }
}

impl ToHtml for Card {
    fn append_html_to(&self, output: &mut Output) {
        let (tone, verdict) = &self.verdict;
        output.push(html! {
            div.card.flat[self.blocks.is_empty()] {
                div.line { (verdict_badge(*tone, verdict)) h3 { (self.name) } }
                div {
                    @if !self.text.is_empty() { p { (self.text) } }
                    @if let Some(meaning) = self.meaning { p.note { (meaning) } }
                    @for block in &self.blocks { (block) }
                }
            }
        });
    }
}

impl ToHtml for Table {
    fn append_html_to(&self, output: &mut Output) {
        let narrow = self.columns.len() <= MAX_NARROW_COLUMNS;
        let long = |at: usize| {
            self.rows
                .iter()
                .any(|row| row.cells[at].length() > MAX_UNWRAPPED_CHARS)
        };
        let long: Vec<bool> = (0..self.columns.len()).map(long).collect();
        let shares_width = long.iter().filter(|is_long| **is_long).count() > 1;
        let class = |column: &Column, long: bool| match (column.number, long) {
            (true, _) => Some("n"),
            (false, true) if shares_width => Some("prose part"),
            (false, true) => Some("prose"),
            (false, false) => None,
        };
        let line = |row: &Row| {
            let cells = self.columns.iter().zip(&long).zip(&row.cells);
            html! {
                tr.faint[row.faint] { @for ((column, long), cell) in cells { td class=[class(column, *long)] data-name=[(self.stacked && column.number).then_some(&column.title)] { (cell) } } }
            }
        };
        output.push(html! {
            div.scroll.tall[self.rows.len() > MAX_VISIBLE_ROWS] { table.stacked[self.stacked].even[self.even].fit[narrow && !long.contains(&true)] {
                thead {
                    (self.groups())
                    tr { @for column in &self.columns {
                        th class=[column.number.then_some("n")] title=[Some(column.meaning).filter(|text| !text.is_empty())] {
                            (column.title)
                        }
                    } }
                }
                tbody { @for row in &self.rows { (line(row)) } }
            } }
        });
    }
}

impl Table {
    /// Renders the header row that labels groups of columns.
    fn groups(&self) -> Html {
        let groups = self.columns.chunk_by(|a, b| a.group == b.group);
        html! {
            @if self.columns.iter().any(|column| !column.group.is_empty()) {
                tr.group { @for group in groups { th colspan=(group.len()) { (group[0].group) } } }
            }
        }
    }
}

impl ToHtml for Text {
    fn append_html_to(&self, output: &mut Output) {
        output.push(html! { @for span in &self.0 {
            @match &span.link {
                Some(target) => a href=(target) { (span) },
                None => (span),
            }
        } });
    }
}

impl ToHtml for Span {
    fn append_html_to(&self, output: &mut Output) {
        let hint = self.hint.as_ref();
        output.push(html! { @match self.style {
            SpanStyle::Plain if hint.is_none() => (self.text),
            SpanStyle::Plain => span title=[hint] { (self.text) },
            SpanStyle::Code => code title=[hint] { (self.text) },
            SpanStyle::Strong => strong title=[hint] { (self.text) },
            SpanStyle::Good => span.text-valid title=[hint] { (self.text) },
            SpanStyle::Bad => span.text-invalid title=[hint] { (self.text) },
            SpanStyle::Below => div.note { (self.text) },
            SpanStyle::Badge(tone) => (verdict_badge(tone, &self.text)),
        } });
    }
}

fn verdict_badge(tone: Tone, word: &str) -> Html {
    html! {
        span.badge.(tone.class()) { span.sign aria-hidden="true" { (tone.sign()) } " " (word.to_uppercase()) }
    }
}

fn facts(facts: &Facts, class: &str) -> Html {
    html! {
        @if !facts.0.is_empty() {
            dl class=(class) { @for (name, value) in &facts.0 { div { dt { (name) } dd { (value) } } } }
        }
    }
}

fn render_command(what: &str, command: &str) -> Html {
    html! { p.repeat { span { (capitalize(what)) } code { (command) } } }
}

fn tile(metric: &KeyMetric) -> Html {
    html! {
        div.tile.bad[metric.bad] {
            div.name { (metric.name) } div.value { (metric.value) } div.note { (metric.description) }
        }
    }
}

pub(crate) fn figure(plot: &Plot) -> Html {
    framed(plot, false)
}

fn framed(plot: &Plot, shared: bool) -> Html {
    html! {
        figure.shared[shared] {
            figcaption { (plot.title) }
            div.scroll tabindex="0" { (Html::from_already_escaped(plot.inline())) }
        }
    }
}

/// Renders a self-contained page. Its content security policy allows only `script`, which it identifies by its hash.
pub(crate) fn page(title: &str, content: Html, script: Option<&str>) -> String {
    let page = frame::document(title, content, script.map(|script| (script, hash(script))));
    text::secrets::redact(&page).into_owned()
}

/// Returns the hash by which a content security policy identifies a script.
fn hash(script: &str) -> String {
    let digest = Sha256::digest(script.as_bytes());
    format!("sha256-{}", BASE64_STANDARD.encode(digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_the_one_that_browsers_compute() {
        // The example of the standard "Content Security Policy Level 3", section 2.3.1 (source lists).
        assert_eq!(
            hash("doSubmit()"),
            "sha256-jzgBGA4UWFFmpOBq0JpdsySukE1FrEN5bUpoK8Z29fY="
        );
    }
}
