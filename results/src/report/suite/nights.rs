//! The overview of a suite's recent suite runs ("nights"): which tests are failing, since when, why, and how to
//! reproduce them.

use super::Links;
use super::document::{card, verdict};
use crate::amounts::pluralize;
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Text, bad, badged, below, footer, good, strong,
};
use crate::suite::reds::TestFailure;
use crate::suite::{Outcome, Summary};
use itertools::Itertools;

#[doc(hidden)]
pub use crate::compat::report_suite_nights::*;

/// Number of recent suite runs that the overview covers.
pub const RECENT_SUITE_RUNS: usize = 60;
/// Maximum number of suite runs that get a column. The terminal shows fewer.
const MAX_COLUMNS: usize = 14;
const MAX_TERMINAL_COLUMNS: usize = 7;
/// Maximum number of failures to list for each suite run.
const MAX_REASONS: usize = 5;
const MAX_REASON_CHARS: usize = 160;

struct SuiteRun<'a> {
    summary: &'a Summary,
    /// The most severe failure of each test.
    reds: Vec<TestFailure<'a>>,
}

impl<'a> SuiteRun<'a> {
    fn new(summary: &'a Summary) -> Self {
        let reds = Vec::from_iter(summary.failures().into_iter().unique_by(|red| red.test));
        Self { summary, reds }
    }

    fn red(&self, test: &str) -> Option<&TestFailure<'a>> {
        self.reds.iter().find(|red| red.test == test)
    }

    fn has_run(&self, test: &str) -> bool {
        let mut tests = self.summary.tests.iter();
        self.red(test).is_some() || tests.any(|one| one.name == test && one.runs > 0)
    }

    /// Formats the start time, to the minute.
    fn start_time(&self) -> String {
        let minute = self.summary.started.get(..16);
        minute.map_or_else(
            || self.summary.night.clone(),
            |minute| minute.replace('T', " "),
        )
    }

    fn named(&self, links: Links) -> Text {
        links.night(self.summary, self.start_time().into())
    }
}

/// Builds the overview. `nights` are the suite runs of one suite, newest first.
pub fn document(suite: &str, nights: &[Summary], links: Links) -> Document {
    let nights: Vec<SuiteRun> = nights.iter().map(SuiteRun::new).collect();
    let empty = Document {
        title: format!("suite runs of {suite}"),
        heading: format!("Suite runs of {suite}").into(),
        said: vec!["This suite has not run yet.".into()],
        footer: footer(env!("CARGO_PKG_VERSION"), &[]),
        ..Document::default()
    };
    let Some(last) = nights.first() else {
        return empty;
    };
    let summary = last.summary;
    let state = if summary.finished {
        "Latest suite run"
    } else {
        "Latest suite run has not finished"
    };
    Document {
        verdict: Some(verdict(summary)),
        said: vec![
            format!("{state}: {}.", summary.sentence)
                .replacen(": of ", ", of ", 1)
                .into(),
        ],
        facts: Facts::default()
            .with("started, UTC", last.named(links))
            .with("executed", summary.size())
            .with_any("program", summary.program.as_ref()),
        commands: Vec::from_iter(
            (!summary.finished).then(|| ("resume with", summary.resume.clone())),
        ),
        sections: vec![
            failing(&nights, links),
            grid(&nights, links),
            list(&nights, links),
        ],
        ..empty
    }
}

/// Lists the tests that did not pass the last time they ran.
fn failing(nights: &[SuiteRun], links: Links) -> Section {
    let cards = nights[0].summary.tests.iter().filter_map(|test| {
        let ran: Vec<&SuiteRun> = nights
            .iter()
            .filter(|night| night.has_run(&test.name))
            .collect();
        let red = ran.first()?.red(&test.name)?;
        let is_red = |night: &&&SuiteRun| night.red(&test.name).is_some();
        let (streak, all) = (
            ran.iter().take_while(is_red).count(),
            ran.iter().filter(is_red).count(),
        );
        let since = Text::from("Failing since ")
            + ran[streak - 1].named(links)
            + format!(", {}. ", pluralize(streak, "suite run"));
        let passed = match ran.get(streak) {
            None => "It did not pass in any suite run on this page.".into(),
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
                    + format!("; it failed in {all} of {} suite runs.", ran.len())
            }
        };
        let mut card = card(ran[0].summary, red, links);
        card.blocks.insert(0, Block::Says(since + passed));
        Some(((red.outcome != Outcome::Invalid, streak), card))
    });
    // Sort violations first, and then the most recent failures.
    let cards = cards.sorted_by_key(|(order, _)| *order);
    Section::new("failing", "Failing").push_all(cards.map(|(_, card)| card))
}

fn grid(nights: &[SuiteRun], links: Links) -> Section {
    let nights = &nights[..nights.len().min(MAX_COLUMNS)];
    let tests = nights.iter().flat_map(|night| &night.summary.tests);
    let tests = tests.map(|test| test.name.as_str()).unique();
    let is_daily = nights
        .windows(2)
        .all(|pair| pair[0].start_time().get(..10) != pair[1].start_time().get(..10));
    let mut rows = Rows::new(tests).text("test", |test| *test);
    for (at, night) in nights.iter().enumerate() {
        let day = night
            .start_time()
            .get(5..if is_daily { 10 } else { 16 })
            .unwrap_or_default()
            .to_owned();
        rows = rows
            .wide(at >= MAX_TERMINAL_COLUMNS)
            .text(day, |test| match night.red(test) {
                Some(red) => {
                    let cell = match red.outcome {
                        Outcome::Unknown => strong(format!("? {}", red.blame)),
                        _ => bad(format!("✗ {}", red.blame)),
                    };
                    links.night(night.summary, cell.hint(Some(&red.reason)))
                }
                None if night.has_run(test) => good("✓"),
                None => "-".into(),
            });
    }
    Section::new("tests", "Tests")
        .push(rows)
        .explain("The newest suite run is first. ✓ passed, ✗ failed, ? inconclusive, - did not run. A failure names its likely cause.")
}

fn list(nights: &[SuiteRun], links: Links) -> Section {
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
        let reasons = night.reds.iter().take(MAX_REASONS);
        let reasons = reasons.map(|red| format!("{}: {}", red.test, truncated(red.to_string())));
        let more = (night.reds.len() > MAX_REASONS)
            .then(|| format!("and {} more", night.reds.len() - MAX_REASONS));
        reasons
            .chain(more)
            .fold(head, |line, reason| line + below(reason))
    });
    Section::new("nights", "Suite runs").push_detail(Block::List(lines.collect()))
}

fn truncated(reason: String) -> String {
    match reason.char_indices().nth(MAX_REASON_CHARS) {
        Some((end, _)) => format!("{} …", &reason[..end]),
        None => reason,
    }
}
