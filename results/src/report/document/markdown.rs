//! Documents as Markdown, for a merge request, a wiki or the summary of a build.

use super::table::titles;
use super::words::{Look, Piece, Text, strong};
use super::{Block, Card, Document, Facts, Folded, Table};
use std::fmt::Write;
use text::shown::{capital, markdown as escaped, markdown_code, xml};

/// Of a longer list or table so much is shown: a build's summary takes 1 MiB for all steps together.
const MOST: usize = 50;
const VERBATIM_MOST: usize = 4_000;

impl Document {
    pub fn markdown(&self) -> String {
        let mut text = match &self.verdict {
            None => format!("## {}\n", line(&self.heading)),
            Some((tone, verdict)) => {
                format!("## {} {}: {verdict}\n", tone.emoji(), line(&self.heading))
            }
        };
        for said in &self.said {
            text += &paragraph(said);
        }
        let facts = self.all_facts();
        text += &pairs(&facts);
        for (what, command) in &self.commands {
            text += &run(what, command);
        }
        for section in &self.sections {
            let blocks = section.blocks.iter().map(|(_, block)| block);
            let body = all(blocks);
            if !body.trim().is_empty() {
                text += &format!("\n### {}\n{body}", escaped(&section.title));
            }
        }
        if !self.footer.is_empty() {
            text += &paragraph(&self.footer);
        }
        text
    }
}

/// Of many cards and folded details, the first.
fn all<'a>(blocks: impl Iterator<Item = &'a Block>) -> String {
    let mut text = String::new();
    let (mut many, mut left) = (0, 0);
    for block in blocks {
        if matches!(block, Block::Card(_) | Block::Folded(_)) {
            many += 1;
            if many > MOST {
                left += 1;
                continue;
            }
        }
        text += &written(block);
    }
    if left > 0 {
        // Only an empty line ends the HTML block of folded details.
        text.push('\n');
    }
    text + &more(left)
}

fn written(block: &Block) -> String {
    match block {
        Block::Says(text) | Block::Explains(text) => paragraph(text),
        Block::Heading(title) => format!("\n#### {}\n", escaped(title)),
        Block::Facts(facts) => pairs(facts),
        Block::Command(what, command) => run(what, command),
        Block::List(items) => list(items.iter().map(line)),
        Block::Table(table) => table.markdown(),
        Block::Terms(terms) => list(
            terms
                .iter()
                .map(|(term, meaning)| line(&(strong(term) + ": " + meaning.clone()))),
        ),
        Block::Verbatim(text) => verbatim(text),
        Block::Drawn(_, said) => list(said.iter().map(|line| escaped(line))),
        Block::Folded(Folded {
            summary, blocks, ..
        }) => {
            let body = all(blocks.iter());
            format!(
                "\n<details><summary>{}</summary>\n{body}\n</details>\n",
                html(summary)
            )
        }
        Block::Card(card) => judged(card),
        Block::Picture(..) => String::new(),
    }
}

fn judged(card: &Card) -> String {
    let (tone, verdict) = &card.verdict;
    let mut text = format!(
        "\n{} {}, {verdict}: {}\n",
        tone.emoji(),
        line(&strong(&card.name)),
        line(&card.said)
    );
    if let Some(meaning) = card.meaning {
        text += &format!("{}\n", escaped(meaning));
    }
    text + &all(card.blocks.iter())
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
    let left = items.len().saturating_sub(MOST);
    let shown: String = items
        .take(MOST)
        .map(|item| format!("- {}\n", block_start(&item)))
        .collect();
    match shown.is_empty() {
        true => shown,
        false => format!("\n{shown}{}", more(left)),
    }
}

fn more(left: usize) -> String {
    match left {
        0 => String::new(),
        left => format!("- and {left} more\n"),
    }
}

fn run(what: &str, command: &str) -> String {
    format!(
        "\n{}:\n\n```sh\n{}\n```\n",
        capital(what),
        markdown_code(command)
    )
}

/// No line of it can end the block that it stands in.
fn verbatim(text: &str) -> String {
    let cut = text.char_indices().nth(VERBATIM_MOST).map(|(at, _)| at);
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
        for row in self.rows.iter().take(MOST) {
            text.push('|');
            for cell in &row.cells {
                let _ = write!(text, " {} |", inline(cell, true));
            }
            text.push('\n');
        }
        match self.rows.len().saturating_sub(MOST) {
            0 => text,
            left => format!("{text}\nand {left} more\n"),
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

fn is_bold(piece: &Piece) -> bool {
    matches!(piece.look, Look::Strong | Look::Bad | Look::Badge(_))
}

/// Renders text for the inside of an HTML block, where Markdown is not interpreted.
fn html(text: &Text) -> String {
    let pieces = text.0.iter().map(|piece| {
        let plain = xml(&piece.text);
        match piece.look {
            Look::Code => format!("<code>{plain}</code>"),
            Look::Below => format!(", {plain}"),
            _ if is_bold(piece) => format!("<strong>{plain}</strong>"),
            _ => plain,
        }
    });
    pieces.collect()
}

fn line(text: &Text) -> String {
    inline(text, false)
}

fn inline(text: &Text, is_in_table: bool) -> String {
    let mut line = String::new();
    let mut pieces = text
        .0
        .iter()
        .filter(|piece| !piece.text.is_empty())
        .peekable();
    while let Some(piece) = pieces.next() {
        let plain = escaped(&piece.text);
        let said = match piece.look {
            // Two code spans that touch would be read as one.
            Look::Code if line.ends_with('`') => format!("<code>{plain}</code>"),
            // A bar would end the cell, in code too.
            Look::Code if is_in_table => {
                format!("`{}`", markdown_code(&piece.text).replace('|', "\\|"))
            }
            Look::Code => format!("`{}`", markdown_code(&piece.text)),
            Look::Below if !line.is_empty() => format!(", {plain}"),
            _ if is_bold(piece) => bold(&line, &plain, pieces.peek().copied()),
            _ => plain,
        };
        // Places within a document are not found by their names everywhere.
        match piece.link.as_deref().filter(|link| !link.starts_with('#')) {
            Some(file) => {
                // `![` would start an image.
                if line.ends_with('!') {
                    line.insert(line.len() - 1, '\\');
                }
                line += &format!("[{said}]({file})");
            }
            None => line += &said,
        }
    }
    line
}

/// CommonMark (section 6.2) takes `**` for emphasis only if it touches the text and is not squeezed between punctuation and a
/// word. So spaces move outside, and text that touches its neighbours gets an HTML tag.
fn bold(before: &str, text: &str, next: Option<&Piece>) -> String {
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
