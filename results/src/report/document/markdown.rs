//! Renders documents as Markdown, for a merge request, a wiki or a CI job summary.

use super::spans::{Span, SpanStyle, Text, strong};
use super::table::titles;
use super::{Block, Card, Document, Facts, Folded, Table};
use std::fmt::Write;
use text::shown::{capitalize, markdown as escaped, markdown_code, xml};

/// Maximum number of items of a list or table to show. A CI job summary is limited to 1 MiB for all steps together.
const MAX_ITEMS: usize = 50;
const MAX_VERBATIM_CHARS: usize = 4_000;

impl Document {
    pub fn markdown(&self) -> String {
        let mut text = match &self.verdict {
            None => format!("## {}\n", line(&self.heading)),
            Some((tone, verdict)) => {
                format!("## {} {}: {verdict}\n", tone.emoji(), line(&self.heading))
            }
        };
        for sentence in &self.conclusions {
            text += &paragraph(sentence);
        }
        let facts = self.all_facts();
        text += &pairs(&facts);
        for (what, command) in &self.commands {
            text += &render_command(what, command);
        }
        for section in &self.sections {
            let blocks = section.blocks.iter().map(|(_, block)| block);
            let body = render_blocks(blocks);
            if !body.trim().is_empty() {
                text += &format!("\n### {}\n{body}", escaped(&section.title));
            }
        }
        if !self.footer.is_empty() {
            text += &paragraph(&self.footer);
        }
        text::secrets::redact(&text).into_owned()
    }
}

/// Renders blocks, limiting the number of cards and folded details.
fn render_blocks<'a>(blocks: impl Iterator<Item = &'a Block>) -> String {
    let mut text = String::new();
    let (mut item_count, mut omitted) = (0, 0);
    for block in blocks {
        if matches!(block, Block::Card(_) | Block::Folded(_)) {
            item_count += 1;
            if item_count > MAX_ITEMS {
                omitted += 1;
                continue;
            }
        }
        text += &render_block(block);
    }
    if omitted > 0 {
        // Only an empty line ends the HTML block of folded details.
        text.push('\n');
    }
    text + &omitted_note(omitted)
}

fn render_block(block: &Block) -> String {
    match block {
        Block::Paragraph(text) | Block::Explanation(text) => paragraph(text),
        Block::Heading(title) => format!("\n#### {}\n", escaped(title)),
        Block::Facts(facts) => pairs(facts),
        Block::Command(what, command) => render_command(what, command),
        Block::List(items) => list(items.iter().map(line)),
        Block::Table(table) => table.markdown(),
        Block::Terms(terms) => list(
            terms
                .iter()
                .map(|(term, meaning)| line(&(strong(term) + ": " + meaning.clone()))),
        ),
        Block::Verbatim(text) => verbatim(text),
        Block::Drawn(_, description) => list(description.iter().map(|line| escaped(line))),
        Block::Folded(Folded {
            summary, blocks, ..
        }) => {
            let body = render_blocks(blocks.iter());
            format!(
                "\n<details><summary>{}</summary>\n{body}\n</details>\n",
                html(summary)
            )
        }
        Block::Card(card) => render_card(card),
        Block::Plot(..) => String::new(),
    }
}

fn render_card(card: &Card) -> String {
    let (tone, verdict) = &card.verdict;
    let mut text = format!(
        "\n{} {}, {verdict}: {}\n",
        tone.emoji(),
        line(&strong(&card.name)),
        line(&card.text)
    );
    if let Some(meaning) = card.meaning {
        text += &format!("{}\n", escaped(meaning));
    }
    text + &render_blocks(card.blocks.iter())
}

fn pairs(pairs: &Facts) -> String {
    list(
        pairs
            .0
            .iter()
            .map(|(name, value)| format!("{}: {}", escaped(name), line(value))),
    )
}

fn list(items: impl ExactSizeIterator<Item = String>) -> String {
    let omitted = items.len().saturating_sub(MAX_ITEMS);
    let shown: String = items
        .take(MAX_ITEMS)
        .map(|item| format!("- {}\n", block_start(&item)))
        .collect();
    if shown.is_empty() {
        shown
    } else {
        format!("\n{shown}{}", omitted_note(omitted))
    }
}

fn omitted_note(omitted: usize) -> String {
    match omitted {
        0 => String::new(),
        omitted => format!("- and {omitted} more\n"),
    }
}

fn render_command(what: &str, command: &str) -> String {
    format!(
        "\n{}:\n\n```sh\n{}\n```\n",
        capitalize(what),
        markdown_code(command)
    )
}

/// Renders a code block, escaped so that no line can close it.
fn verbatim(text: &str) -> String {
    let cut = text
        .char_indices()
        .nth(MAX_VERBATIM_CHARS)
        .map(|(at, _)| at);
    let lines = text[..cut.unwrap_or(text.len())].lines();
    let shown: String = lines
        .map(|line| format!("{}\n", markdown_code(line)))
        .collect();
    let cut = if cut.is_some() { "...\n" } else { "" };
    format!("\n```\n{shown}{cut}```\n")
}

impl Table {
    pub fn markdown(&self) -> String {
        // Writing to a String can't fail.
        let mut text = String::from("\n|");
        for title in titles(self.columns.iter()) {
            let _ = write!(text, " {} |", escaped(&title));
        }
        text += "\n|";
        for column in &self.columns {
            text += if column.number { "--:|" } else { "---|" };
        }
        text.push('\n');
        for row in self.rows.iter().take(MAX_ITEMS) {
            text.push('|');
            for cell in &row.cells {
                let _ = write!(text, " {} |", inline(cell, true));
            }
            text.push('\n');
        }
        match self.rows.len().saturating_sub(MAX_ITEMS) {
            0 => text,
            omitted => format!("{text}\nand {omitted} more\n"),
        }
    }
}

fn paragraph(text: &Text) -> String {
    format!("\n{}\n", block_start(&line(text)))
}

/// Escapes what would turn a line at the start of a block into a list, a rule or indented code.
fn block_start(line: &str) -> String {
    let line = line.trim_start();
    let (number, rest) = line.split_at(line.bytes().take_while(u8::is_ascii_digit).count());
    let first_word = rest.split(' ').next().unwrap_or_default();
    let is_marker = match number {
        "" => {
            rest.starts_with(['#', '>'])
                || first_word == "+"
                || rest.starts_with('-') && first_word.bytes().all(|c| c == b'-')
        }
        _ => matches!(first_word, "." | ")"),
    };
    if is_marker {
        format!("{number}\\{rest}")
    } else {
        line.to_owned()
    }
}

fn is_bold(span: &Span) -> bool {
    matches!(
        span.style,
        SpanStyle::Strong | SpanStyle::Bad | SpanStyle::Badge(_)
    )
}

/// Renders text for the inside of an HTML block, where Markdown is not interpreted.
fn html(text: &Text) -> String {
    let spans = text.0.iter().map(|span| {
        let plain = xml(&span.text);
        match span.style {
            SpanStyle::Code => format!("<code>{plain}</code>"),
            SpanStyle::Below => format!(", {plain}"),
            _ if is_bold(span) => format!("<strong>{plain}</strong>"),
            _ => plain,
        }
    });
    spans.collect()
}

fn line(text: &Text) -> String {
    inline(text, false)
}

fn inline(text: &Text, is_in_table: bool) -> String {
    let mut line = String::new();
    let mut spans = text
        .0
        .iter()
        .filter(|span| !span.text.is_empty())
        .peekable();
    while let Some(span) = spans.next() {
        let plain = escaped(&span.text);
        let styled = match span.style {
            // Two code spans that touch would be read as one.
            SpanStyle::Code if line.ends_with('`') => format!("<code>{plain}</code>"),
            // A pipe would end the table cell, even inside a code span.
            SpanStyle::Code if is_in_table => {
                format!("`{}`", markdown_code(&span.text).replace('|', "\\|"))
            }
            SpanStyle::Code => format!("`{}`", markdown_code(&span.text)),
            SpanStyle::Below if !line.is_empty() => format!(", {plain}"),
            _ if is_bold(span) => bold(&line, &plain, spans.peek().copied()),
            _ => plain,
        };
        // Omit links to anchors, because not every Markdown renderer resolves them.
        match span.link.as_deref().filter(|link| !link.starts_with('#')) {
            Some(file) => {
                // `![` would start an image.
                if line.ends_with('!') {
                    line.insert(line.len() - 1, '\\');
                }
                line += &format!("[{styled}]({file})");
            }
            None => line += &styled,
        }
    }
    line
}

/// Renders bold text. CommonMark (section 6.2) treats `**` as emphasis only if it is adjacent to the text and not
/// between punctuation and a word. Spaces are therefore moved outside, and text that is adjacent to its neighbors gets
/// an HTML tag.
fn bold(before: &str, text: &str, next: Option<&Span>) -> String {
    let inner = text.trim();
    if inner.is_empty() {
        return text.to_owned();
    }
    let leading = &text[..text.len() - text.trim_start().len()];
    let trailing = &text[text.trim_end().len()..];
    let opens = !leading.is_empty() || before.is_empty() || before.ends_with([' ', '(']);
    let closes = !trailing.is_empty()
        || next.is_none_or(|next| {
            next.text.starts_with([' ', ':', ',', '.', ';', ')']) && !is_bold(next)
        });
    if opens && closes {
        format!("{leading}**{inner}**{trailing}")
    } else {
        format!("{leading}<strong>{inner}</strong>{trailing}")
    }
}
