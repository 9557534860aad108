//! The first look in the morning: what is red, since when, why, and how to see it again.

use super::Links;
use super::document::{card, verdict};
use crate::amounts::several;
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Text, bad, badged, below, footer, good, strong,
};
use crate::suite::reds::Red;
use crate::suite::{Outcome, Summary};
use itertools::Itertools;

/// So many of the latest nights are looked at.
pub const NIGHTS: usize = 60;
/// So many have a column, and fewer in a terminal.
const COLUMNS: usize = 14;
const COLUMNS_OF_TERMINAL: usize = 7;
/// In the list of nights: so many reasons of each, of so many letters.
const REASONS: usize = 5;
const REASON: usize = 160;

struct Night<'a> {
    summary: &'a Summary,
    /// The worst of each test.
    reds: Vec<Red<'a>>,
}

impl<'a> Night<'a> {
    fn of(summary: &'a Summary) -> Self {
        let reds = Vec::from_iter(summary.reds().into_iter().unique_by(|red| red.test));
        Self { summary, reds }
    }

    fn red(&self, test: &str) -> Option<&Red<'a>> {
        self.reds.iter().find(|red| red.test == test)
    }

    fn judged(&self, test: &str) -> bool {
        let mut tests = self.summary.tests.iter();
        self.red(test).is_some() || tests.any(|one| one.name == test && one.runs > 0)
    }

    /// To the minute.
    fn began(&self) -> String {
        let minute = self.summary.started.get(..16);
        minute.map_or_else(
            || self.summary.night.clone(),
            |minute| minute.replace('T', " "),
        )
    }

    fn named(&self, links: Links) -> Text {
        links.night(self.summary, self.began().into())
    }
}

/// `nights`: of one suite, the newest first.
pub fn document(suite: &str, nights: &[Summary], links: Links) -> Document {
    let nights: Vec<Night> = nights.iter().map(Night::of).collect();
    let empty = Document {
        title: format!("nights of {suite}"),
        heading: format!("Nights of {suite}").into(),
        said: vec!["There was no night yet.".into()],
        footer: footer(env!("CARGO_PKG_VERSION"), &[]),
        ..Document::default()
    };
    let Some(last) = nights.first() else {
        return empty;
    };
    let summary = last.summary;
    let state = if summary.finished {
        "Last night"
    } else {
        "Last night has not finished"
    };
    Document {
        verdict: Some(verdict(summary)),
        said: vec![
            format!("{state}: {}.", summary.sentence)
                .replacen(": of ", ", of ", 1)
                .into(),
        ],
        facts: Facts::default()
            .with("began, UTC", last.named(links))
            .with("made", summary.size())
            .with_any("program", summary.program.as_ref()),
        commands: Vec::from_iter(
            (!summary.finished).then(|| ("go on with", summary.resume.clone())),
        ),
        sections: vec![
            failing(&nights, links),
            grid(&nights, links),
            list(&nights, links),
        ],
        ..empty
    }
}

/// The tests that did not pass when they last ran.
fn failing(nights: &[Night], links: Links) -> Section {
    let cards = nights[0].summary.tests.iter().filter_map(|test| {
        let ran: Vec<&Night> = nights
            .iter()
            .filter(|night| night.judged(&test.name))
            .collect();
        let red = ran.first()?.red(&test.name)?;
        let is_red = |night: &&&Night| night.red(&test.name).is_some();
        let (streak, all) = (
            ran.iter().take_while(is_red).count(),
            ran.iter().filter(is_red).count(),
        );
        let since = Text::from("Failing since ")
            + ran[streak - 1].named(links)
            + format!(", {}. ", several(streak, "night"));
        let passed = match ran.get(streak) {
            None => "It passed in no night of this page.".into(),
            Some(passed) => {
                let programs = passed
                    .summary
                    .program
                    .as_ref()
                    .zip(ran[streak - 1].summary.program.as_ref());
                let other = programs.filter(|(then, next)| !then.is_same(next));
                let other = other.map(|(then, _)| format!(", with program {}", then.short()));
                Text::from("It last passed ")
                    + passed.named(links)
                    + other.unwrap_or_default()
                    + format!("; it failed in {all} of {} nights.", ran.len())
            }
        };
        let mut card = card(ran[0].summary, red, links);
        card.blocks.insert(0, Block::Says(since + passed));
        Some(((red.outcome != Outcome::Invalid, streak), card))
    });
    // Violations first, then what is new.
    let cards = cards.sorted_by_key(|(order, _)| *order);
    Section::new("failing", "Failing").say_all(cards.map(|(_, card)| card))
}

fn grid(nights: &[Night], links: Links) -> Section {
    let nights = &nights[..nights.len().min(COLUMNS)];
    let tests = nights.iter().flat_map(|night| &night.summary.tests);
    let tests = tests.map(|test| test.name.as_str()).unique();
    let is_daily = nights
        .windows(2)
        .all(|pair| pair[0].began().get(..10) != pair[1].began().get(..10));
    let mut rows = Rows::of(tests).text("test", |test| *test);
    for (at, night) in nights.iter().enumerate() {
        let day = night
            .began()
            .get(5..if is_daily { 10 } else { 16 })
            .unwrap_or_default()
            .to_owned();
        rows = rows
            .wide(at >= COLUMNS_OF_TERMINAL)
            .text(day, |test| match night.red(test) {
                Some(red) => {
                    let cell = match red.outcome {
                        Outcome::Unknown => strong(format!("? {}", red.blame)),
                        _ => bad(format!("✗ {}", red.blame)),
                    };
                    links.night(night.summary, cell.hint(Some(&red.reason)))
                }
                None if night.judged(test) => good("✓"),
                None => "-".into(),
            });
    }
    Section::new("tests", "Tests")
        .say(rows)
        .explain("The newest night first. ✓ passed, ✗ failed, ? proved nothing, - did not run; beside it whose fault it is.")
}

fn list(nights: &[Night], links: Links) -> Section {
    let lines = nights.iter().map(|night| {
        let (tone, word) = verdict(night.summary);
        let cut = if night.summary.finished {
            ""
        } else {
            "; not finished"
        };
        let head = night.named(links)
            + " "
            + badged(tone, word)
            + format!(" {}{cut}", night.summary.size());
        let reasons = night.reds.iter().take(REASONS);
        let reasons = reasons.map(|red| format!("{}: {}", red.test, beginning(red.to_string())));
        let more = (night.reds.len() > REASONS)
            .then(|| format!("and {} more", night.reds.len() - REASONS));
        reasons
            .chain(more)
            .fold(head, |line, reason| line + below(reason))
    });
    Section::new("nights", "Nights").more(Block::List(lines.collect()))
}

fn beginning(reason: String) -> String {
    match reason.char_indices().nth(REASON) {
        Some((end, _)) => format!("{} …", &reason[..end]),
        None => reason,
    }
}
