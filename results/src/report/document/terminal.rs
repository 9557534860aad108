//! Renders documents as plain text for a terminal or a log. Only the verdict is colored, and only if the caller
//! requests it.

use super::spans::{SpanStyle, Text, Tone};
use super::table::titles;
use super::{Block, Card, Document, Facts, Section, Table};
use itertools::Itertools;
use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::{Alignment, Padding, Style};
use text::shown::{abbreviate, inline};

/// A longer word is a value that would push everything else off the screen. The other formats show it whole.
const MAX_WORD_CHARS: usize = 256;
const ABBREVIATED_WORD_CHARS: usize = 60;
/// The same for a value with spaces, and the sentence or the cell around it.
const MAX_SPAN_CHARS: usize = 2_000;
const ABBREVIATED_SPAN_CHARS: usize = 300;

impl Document {
    pub fn terminal(&self, colour: bool) -> String {
        let mut text = String::new();
        for sentence in &self.conclusions {
            text += &format!("{}\n", plain(sentence));
        }
        let facts = self.all_facts();
        if !facts.0.is_empty() {
            text += &format!("\n{}", pairs(&facts));
        }
        for section in &self.sections {
            text += &render_section(section);
        }
        if !self.commands.is_empty() {
            text.push('\n');
        }
        for (what, command) in &self.commands {
            text += &render_command(what, command);
        }
        // It quotes the servers' logs, which a CI runner must not take for its commands.
        let text = text::secrets::redact(&text);
        let text = text::shown::lines(&text);
        match &self.verdict {
            Some((tone, verdict)) => format!(
                "{}: {text}",
                colored(*tone, &verdict.to_uppercase(), colour)
            ),
            None => text.into_owned(),
        }
    }
}

impl Table {
    pub fn terminal(&self) -> String {
        let shown = || {
            self.columns
                .iter()
                .enumerate()
                .filter(|(_, column)| !column.wide)
        };
        let mut rows = Builder::default();
        rows.push_record(titles(shown().map(|(_, column)| column)));
        for row in &self.rows {
            rows.push_record(shown().map(|(at, _)| plain(&row.cells[at])));
        }
        aligned(rows, shown().positions(|(_, column)| column.number))
    }
}

fn colored(tone: Tone, word: &str, colour: bool) -> String {
    let code = match (colour, tone) {
        (false, _) => return word.to_owned(),
        (true, Tone::Good) => 32,
        (true, Tone::Doubt) => 33,
        (true, Tone::Bad) => 31,
    };
    format!("\x1b[1;{code}m{word}\x1b[0m")
}

/// Renders a section with its title, or nothing if it has no content for the terminal.
fn render_section(section: &Section) -> String {
    let blocks = section.blocks.iter().filter(|(is_shown, _)| *is_shown);
    let mut body = String::new();
    for block in blocks
        .map(|(_, block)| block)
        .chain(&section.terminal_summary)
    {
        body += &render_block(block);
    }
    if body.trim().is_empty() {
        String::new()
    } else {
        format!("\n{}\n{body}", inline(&section.title))
    }
}

fn render_block(block: &Block) -> String {
    match block {
        Block::Paragraph(text) => format!("  {}\n", plain(text)),
        Block::Heading(title) => format!("\n  {}\n", inline(title)),
        Block::Facts(facts) => pairs(facts),
        Block::Command(what, command) => format!("  {}", render_command(what, command)),
        Block::List(items) => items
            .iter()
            .map(|item| format!("  {}\n", plain(item)))
            .collect(),
        Block::Table(table) => table.terminal(),
        Block::Drawn(_, description) => description
            .iter()
            .map(|line| format!("  {}\n", inline(line)))
            .collect(),
        Block::Card(card) => render_card(card),
        Block::Explanation(_) | Block::Terms(_) | Block::Verbatim(_) | Block::Plot(..) => {
            String::new()
        }
        Block::Folded(folded) => {
            let body: String = folded.blocks.iter().map(render_block).collect();
            format!("\n  {}\n{body}", plain(&folded.summary))
        }
    }
}

/// Renders a command, such as `repeat: shakedown test --seed 7`.
fn render_command(what: &str, command: &str) -> String {
    format!("{}: {}\n", what.trim_end_matches(" with"), inline(command))
}

fn render_card(card: &Card) -> String {
    let (tone, verdict) = &card.verdict;
    if *tone == Tone::Good {
        return String::new();
    }
    let mut text = format!(
        "  {}: {verdict}: {}\n",
        inline(&card.name),
        plain(&card.text)
    );
    let details = card
        .blocks
        .iter()
        .filter(|block| matches!(block, Block::Paragraph(_) | Block::Command(..)));
    text.extend(details.map(|block| format!("  {}", render_block(block))));
    text
}

fn pairs(pairs: &Facts) -> String {
    let mut rows = Builder::default();
    for (name, value) in &pairs.0 {
        rows.push_record([inline(name).into_owned(), plain(value)]);
    }
    aligned(rows, [])
}

/// Aligns a table, with the columns in `numbers` right-aligned and without trailing spaces.
fn aligned(rows: Builder, numbers: impl IntoIterator<Item = usize>) -> String {
    let mut table = rows.build();
    table.with(Style::empty()).with(Padding::new(0, 2, 0, 0));
    table.modify(Columns::first(), Padding::new(2, 2, 0, 0));
    for index in numbers {
        table.modify(Columns::one(index), Alignment::right());
    }
    let trimmed = |line: &str| format!("{}\n", line.trim_end());
    table.to_string().lines().map(trimmed).collect()
}

/// Renders text on one line. A link to a file is shown as its path, which is more useful than its label.
pub(super) fn plain(text: &Text) -> String {
    let mut line = String::new();
    for span in &text.0 {
        let file = span.link.as_deref().filter(|link| !link.starts_with('#'));
        if span.style == SpanStyle::Below && !line.is_empty() {
            line += ", ";
        }
        line += &inline(&file.map_or_else(|| shortened(&span.text), str::to_owned));
    }
    line
}

/// Abbreviates the words that are too long, and then the whole text if it still is.
fn shortened(text: &str) -> String {
    let limit = |text: &str, max_chars: usize, kept_chars: usize| {
        if text.chars().count() > max_chars {
            abbreviate(text, kept_chars).into_owned()
        } else {
            text.to_owned()
        }
    };
    let mut words =
        (text.split(' ')).map(|word| limit(word, MAX_WORD_CHARS, ABBREVIATED_WORD_CHARS));
    limit(&words.join(" "), MAX_SPAN_CHARS, ABBREVIATED_SPAN_CHARS)
}
