//! What is said of results, before it has a form. Each kind of result has one function that makes its [`Document`], and
//! every document can be written in three ways: for a terminal, as Markdown, and as a page that works offline.
//!
//! A terminal has room for the answer: pictures, explanations and what was given by [`Section::more`] are
//! left to the other two.

mod markdown;
mod page;
mod table;
mod terminal;
mod words;

pub(crate) use page::{badge, figure, page};
pub use table::{Rows, Table};
pub use words::{Look, Text, Tone, bad, badged, below, cited, code, good, link, report_of, strong};

use crate::report::plots::Picture;
use maud::Markup;
use std::borrow::Borrow;

/// Names, each with what there is of it.
#[derive(Clone, Debug, Default)]
pub struct Facts(Vec<(String, Text)>);

#[derive(Clone, Debug, Default)]
pub struct Document {
    /// Names it in a list of windows.
    pub title: String,
    pub verdict: Option<(Tone, String)>,
    pub heading: Text,
    /// The answer, a sentence or two each; the first matters most.
    pub said: Vec<Text>,
    pub facts: Facts,
    /// The few figures that people ask for.
    pub figures: Vec<Figure>,
    /// What to do next: `repeat with`, and the command.
    pub commands: Vec<(&'static str, String)>,
    pub sections: Vec<Section>,
    /// Where it comes from and what lies beside it.
    pub footer: Text,
    /// Runs at the end of the page. Everything is there without it.
    pub script: Option<&'static str>,
}

#[derive(Clone, Debug)]
pub struct Figure {
    pub name: &'static str,
    pub value: Text,
    /// The whole of it, the value too: where nothing is written large, this says all.
    pub said: String,
    pub bad: bool,
}

#[derive(Clone, Debug)]
pub struct Section {
    /// Links lead to it.
    id: &'static str,
    title: String,
    /// Each with whether a terminal has room for it.
    blocks: Vec<(bool, Block)>,
    /// Summaries that only a terminal shows, after the blocks.
    terminal_summary: Vec<Block>,
}

#[derive(Clone, Debug)]
pub enum Block {
    Says(Text),
    /// How the next thing is to be read.
    Explains(Text),
    Heading(String),
    Facts(Facts),
    Command(&'static str, String),
    List(Vec<Text>),
    Table(Table),
    /// Words and what they mean.
    Terms(Vec<(&'static str, Text)>),
    /// A text as it is, such as a file.
    Verbatim(String),
    /// With `true` it is on the scale of the run, which the cursor of the page crosses.
    Picture(Picture, bool),
    /// Something of which only a page can show all; the lines say what it is about.
    Drawn(Markup, Vec<String>),
    Folded(Folded),
    Card(Card),
}

/// Shown when it is asked for.
#[derive(Clone, Debug, Default)]
pub struct Folded {
    pub id: Option<String>,
    pub summary: Text,
    pub blocks: Vec<Block>,
}

/// Something that was judged. In a terminal, what is good goes without saying.
#[derive(Clone, Debug)]
pub struct Card {
    pub verdict: (Tone, String),
    pub name: String,
    /// What the name claims.
    pub meaning: Option<&'static str>,
    pub said: Text,
    pub blocks: Vec<Block>,
}

/// Who wrote it, and the files that lie beside it.
pub fn footer(version: &str, files: &[&str]) -> Text {
    let beside = if files.is_empty() {
        "."
    } else {
        ". Beside this:"
    };
    let written = Text::from(format!("shakedown {version}{beside}"));
    files
        .iter()
        .fold(written, |text, file| text + " " + code(file))
}

impl Document {
    /// The figures among them, in words.
    fn all_facts(&self) -> Facts {
        let facts = self.facts.clone();
        let figures = self.figures.iter();
        figures.fold(facts, |facts, figure| facts.with(figure.name, &figure.said))
    }
}

impl Facts {
    pub fn with(mut self, name: impl Into<String>, fact: impl Into<Text>) -> Self {
        self.0.push((name.into(), fact.into()));
        self
    }

    /// Only if there is such a thing.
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
            id,
            title: title.into(),
            blocks: Vec::new(),
            terminal_summary: Vec::new(),
        }
    }

    pub fn say(self, block: impl Into<Block>) -> Self {
        self.say_all([block])
    }

    pub fn say_all(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
        self.blocks(blocks.into_iter().map(|block| (true, block.into())))
    }

    /// What a terminal has no room for.
    pub fn more(self, block: impl Into<Block>) -> Self {
        self.more_all([block])
    }

    pub fn more_all(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
        self.blocks(blocks.into_iter().map(|block| (false, block.into())))
    }

    /// Adds a summary that a terminal shows in place of blocks that it has no room for.
    pub(crate) fn in_terminal(mut self, blocks: impl IntoIterator<Item = Block>) -> Self {
        self.terminal_summary.extend(blocks);
        self
    }

    pub fn explain(self, text: impl Into<Text>) -> Self {
        self.more(explained(text))
    }

    /// `shared`: they are on the scale of the run.
    pub fn pictures<P: Borrow<Picture>>(
        self,
        pictures: impl IntoIterator<Item = P>,
        shared: bool,
    ) -> Self {
        let pictures = pictures.into_iter();
        self.more_all(pictures.map(|picture| Block::Picture(picture.borrow().clone(), shared)))
    }

    /// Each with whether a terminal has room for it. Lists of nothing say nothing.
    pub fn blocks(mut self, blocks: impl IntoIterator<Item = (bool, Block)>) -> Self {
        let says = |block: &Block| match block {
            Block::List(items) => !items.is_empty(),
            Block::Facts(facts) => !facts.0.is_empty(),
            Block::Table(table) => !table.rows.is_empty(),
            _ => true,
        };
        self.blocks
            .extend(blocks.into_iter().filter(|(_, block)| says(block)));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }
}

/// How the next thing is to be read, or what it is called.
pub fn explained(text: impl Into<Text>) -> Block {
    Block::Explains(text.into())
}

pub fn heading(title: impl Into<String>) -> Block {
    Block::Heading(title.into())
}

pub fn texts<T: Into<Text>>(texts: impl IntoIterator<Item = T>) -> Vec<Text> {
    texts.into_iter().map(Into::into).collect()
}

impl Block {
    pub fn folded(summary: impl Into<Text>, blocks: Vec<Block>) -> Self {
        Block::Folded(Folded {
            id: None,
            summary: summary.into(),
            blocks,
        })
    }
}

impl From<Text> for Block {
    fn from(text: Text) -> Self {
        Block::Says(text)
    }
}

impl From<&str> for Block {
    fn from(text: &str) -> Self {
        Block::Says(text.into())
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
