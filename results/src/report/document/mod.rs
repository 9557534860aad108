//! A format-independent model of a report. Each kind of result has one function that builds its [`Document`], and every
//! document can be rendered for a terminal, as Markdown, or as a self-contained HTML page.
//!
//! The terminal shows only the essentials. Plots, explanations and blocks added with [`Section::push_detail`] are
//! omitted there.

mod markdown;
mod page;
mod spans;
mod table;
mod terminal;

pub(crate) use page::{badge, figure, page};
pub use spans::{
    SpanStyle, Text, Tone, bad, badged, below, cited, code, good, link, report_of, strong,
};
pub use table::{Rows, Table};

use crate::report::plots::Plot;
use maud::Html;
use std::borrow::Borrow;

/// A list of names with their values.
#[derive(Clone, Debug, Default)]
pub struct Facts(Vec<(String, Text)>);

#[derive(Clone, Debug, Default)]
pub struct Document {
    /// Title of the browser window.
    pub title: String,
    pub verdict: Option<(Tone, String)>,
    pub heading: Text,
    /// The conclusions, a sentence or two each, most important first.
    pub conclusions: Vec<Text>,
    pub facts: Facts,
    pub key_metrics: Vec<KeyMetric>,
    /// Suggested commands, each with a label such as `repeat with`.
    pub commands: Vec<(&'static str, String)>,
    pub sections: Vec<Section>,
    /// The version that produced the report, and the related files.
    pub footer: Text,
    /// A script that runs at the end of the page. The page must be complete without it.
    pub script: Option<&'static str>,
}

#[derive(Clone, Debug)]
pub struct KeyMetric {
    pub name: &'static str,
    pub value: Text,
    /// The full description, including the value. It is all that the terminal and Markdown formats show.
    pub description: String,
    pub bad: bool,
}

#[derive(Clone, Debug)]
pub struct Section {
    /// Anchor for links to this section.
    id: String,
    title: String,
    /// The blocks, each with a flag for whether the terminal shows it.
    blocks: Vec<(bool, Block)>,
    /// Summaries that only a terminal shows, after the blocks.
    terminal_summary: Vec<Block>,
}

#[derive(Clone, Debug)]
pub enum Block {
    Paragraph(Text),
    /// An explanation of how to read the following block.
    Explanation(Text),
    Heading(String),
    Facts(Facts),
    Command(&'static str, String),
    List(Vec<Text>),
    Table(Table),
    /// Terms and their definitions.
    Terms(Vec<(&'static str, Text)>),
    /// Preformatted text, such as the contents of a file.
    Verbatim(String),
    /// A plot. The flag is set if it uses the run's time axis, so that the page's shared cursor applies to it.
    Plot(Plot, bool),
    /// Html for the HTML page, and lines of text that replace it in the other formats.
    Drawn(Html, Vec<String>),
    Folded(Folded),
    Card(Card),
}

/// Details that are collapsed until the reader expands them.
#[derive(Clone, Debug, Default)]
pub struct Folded {
    pub id: Option<String>,
    pub summary: Text,
    pub blocks: Vec<Block>,
}

/// An item with a verdict, such as a check. The terminal omits cards whose verdict is good.
#[derive(Clone, Debug)]
pub struct Card {
    pub verdict: (Tone, String),
    pub name: String,
    /// A sentence that explains the name.
    pub meaning: Option<&'static str>,
    pub text: Text,
    pub blocks: Vec<Block>,
}

/// Returns a footer with the version of shakedown and the related files.
pub(crate) fn footer(version: &str, files: &[&str]) -> Text {
    let suffix = if files.is_empty() {
        "."
    } else {
        ". Related files:"
    };
    let version_text = Text::from(format!("shakedown {version}{suffix}"));
    files
        .iter()
        .fold(version_text, |text, file| text + " " + code(file))
}

impl Document {
    /// Returns the facts followed by the descriptions of the key metrics.
    fn all_facts(&self) -> Facts {
        let facts = self.facts.clone();
        let metrics = self.key_metrics.iter();
        metrics.fold(facts, |facts, metric| {
            facts.with(metric.name, &metric.description)
        })
    }
}

impl Facts {
    pub fn with(mut self, name: impl Into<String>, fact: impl Into<Text>) -> Self {
        self.0.push((name.into(), fact.into()));
        self
    }

    /// Adds a fact if it is `Some`.
    pub fn with_any(self, name: &str, fact: Option<impl ToString>) -> Self {
        match fact {
            Some(fact) => self.with(name, fact.to_string()),
            None => self,
        }
    }

    pub fn with_all(self, facts: &[(String, String)]) -> Self {
        facts
            .iter()
            .fold(self, |all, (name, fact)| all.with(name, fact))
    }
}

impl Section {
    pub fn new(id: &'static str, title: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            title: title.into(),
            blocks: Vec::new(),
            terminal_summary: Vec::new(),
        }
    }

    pub(crate) fn with_id(self, id: String) -> Self {
        Self { id, ..self }
    }

    pub fn push(self, block: impl Into<Block>) -> Self {
        self.push_all([block])
    }

    pub fn push_all(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
        self.blocks(blocks.into_iter().map(|block| (true, block.into())))
    }

    /// Adds a block that the terminal omits.
    pub(crate) fn push_detail(self, block: impl Into<Block>) -> Self {
        self.push_details([block])
    }

    pub(crate) fn push_details(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
        self.blocks(blocks.into_iter().map(|block| (false, block.into())))
    }

    /// Adds a summary that only the terminal shows, in place of the blocks that it omits.
    pub(crate) fn in_terminal(mut self, blocks: impl IntoIterator<Item = Block>) -> Self {
        self.terminal_summary.extend(blocks);
        self
    }

    pub fn explain(self, text: impl Into<Text>) -> Self {
        self.push_detail(explained(text))
    }

    /// Adds plots. `shared` is set if they use the run's time axis.
    pub fn plots<P: Borrow<Plot>>(self, plots: impl IntoIterator<Item = P>, shared: bool) -> Self {
        let plots = plots.into_iter();
        self.push_details(plots.map(|plot| Block::Plot(plot.borrow().clone(), shared)))
    }

    /// Adds blocks, each with a flag for whether the terminal shows it. Empty lists and tables are skipped.
    pub fn blocks(self, blocks: impl IntoIterator<Item = (bool, Block)>) -> Self {
        self.extended(&mut blocks.into_iter())
    }

    fn extended(mut self, blocks: &mut dyn Iterator<Item = (bool, Block)>) -> Self {
        let has_content = |block: &Block| match block {
            Block::List(items) => !items.is_empty(),
            Block::Facts(facts) => !facts.0.is_empty(),
            Block::Table(table) => !table.rows.is_empty(),
            _ => true,
        };
        self.blocks
            .extend(blocks.filter(|(_, block)| has_content(block)));
        self
    }
}

/// Returns a block that explains or labels the following block.
pub fn explained(text: impl Into<Text>) -> Block {
    Block::Explanation(text.into())
}

pub fn heading(title: impl Into<String>) -> Block {
    Block::Heading(title.into())
}

pub fn texts<T: Into<Text>>(texts: impl IntoIterator<Item = T>) -> Vec<Text> {
    texts.into_iter().map(Into::into).collect()
}

impl Block {
    pub(crate) fn folded(summary: impl Into<Text>, blocks: Vec<Block>) -> Self {
        Block::Folded(Folded {
            id: None,
            summary: summary.into(),
            blocks,
        })
    }
}

impl From<Text> for Block {
    fn from(text: Text) -> Self {
        Block::Paragraph(text)
    }
}

impl From<&str> for Block {
    fn from(text: &str) -> Self {
        Block::Paragraph(text.into())
    }
}

impl<T> From<Rows<T>> for Block {
    fn from(rows: Rows<T>) -> Self {
        Block::Table(rows.into())
    }
}

impl From<Facts> for Block {
    fn from(facts: Facts) -> Self {
        Block::Facts(facts)
    }
}

impl From<Card> for Block {
    fn from(card: Card) -> Self {
        Block::Card(card)
    }
}

impl From<Folded> for Block {
    fn from(folded: Folded) -> Self {
        Block::Folded(folded)
    }
}

#[cfg(test)]
mod tests;
