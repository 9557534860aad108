//! The overview of a suite's recent suite runs: which tests are failing, since when, why, and how to reproduce the
//! failures.

use super::Links;
use super::document::{card, findings_section, verdict};
use crate::amounts::pluralize;
use crate::explore::FindingStatus;
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Text, bad, badged, below, footer, good, strong,
};
use crate::suite::failures::TestFailure;
use crate::suite::{Outcome, Summary};
use itertools::Itertools;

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
    failures: Vec<TestFailure<'a>>,
}

impl<'a> SuiteRun<'a> {
    fn new(summary: &'a Summary) -> Self {
        let failures = Vec::from_iter(
            summary
                .failures()
                .into_iter()
                .unique_by(|failure| failure.test),
        );
        Self { summary, failures }
    }

    fn failure(&self, test: &str) -> Option<&TestFailure<'a>> {
        self.failures.iter().find(|failure| failure.test == test)
    }

    fn has_run(&self, test: &str) -> bool {
        let mut tests = self.summary.tests.iter();
        self.failure(test).is_some()
            || tests.any(|candidate| candidate.name == test && candidate.runs > 0)
    }

    /// Formats the start time, to the minute.
    fn start_time(&self) -> String {
        let minute = self.summary.started.get(..16);
        minute.map_or_else(
            || self.summary.night.clone(),
            |minute| minute.replace('T', " "),
        )
    }

    fn linked_start_time(&self, links: Links) -> Text {
        links.suite_run(self.summary, self.start_time().into())
    }
}

/// Returns the suite run whose findings the overview shows. One that has only just begun has none yet.
pub fn newest_with_runs(suite_runs: &[Summary]) -> Option<&Summary> {
    suite_runs.iter().find(|summary| !summary.runs.is_empty())
}

/// Builds the overview. `suite_runs` are the suite runs of one suite, newest first. `findings` are those of
/// [`newest_with_runs`], and each of them has its own date.
pub fn document(
    suite: &str,
    suite_runs: &[Summary],
    findings: &[FindingStatus],
    links: Links,
) -> Document {
    let with_findings = newest_with_runs(suite_runs);
    let suite_runs: Vec<SuiteRun> = suite_runs.iter().map(SuiteRun::new).collect();
    let empty = Document {
        title: format!("suite runs of {suite}"),
        heading: format!("Suite runs of {suite}").into(),
        conclusions: vec!["This suite has not run yet.".into()],
        footer: footer(::text::RELEASE, &[]),
        ..Document::default()
    };
    let Some(last) = suite_runs.first() else {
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
        conclusions: vec![
            format!("{state}: {}.", summary.sentence)
                .replacen(": of ", ", of ", 1)
                .into(),
        ],
        facts: Facts::default()
            .with("started, UTC", last.linked_start_time(links))
            .with("executed", summary.size())
            .with_any("program", summary.program.as_ref()),
        commands: Vec::from_iter(
            (!summary.finished && !summary.resume.is_empty())
                .then(|| ("resume with", summary.resume.clone())),
        ),
        sections: vec![
            findings_section(with_findings.unwrap_or(summary), findings, links),
            failing(&suite_runs, findings, links),
            grid(&suite_runs, links),
            list(&suite_runs, links),
        ],
        ..empty
    }
}

/// Lists the tests that did not pass the last time they ran.
fn failing(suite_runs: &[SuiteRun], findings: &[FindingStatus], links: Links) -> Section {
    let cards = suite_runs[0].summary.tests.iter().filter_map(|test| {
        let ran: Vec<&SuiteRun> = suite_runs
            .iter()
            .filter(|suite_run| suite_run.has_run(&test.name))
            .collect();
        let failure = ran.first()?.failure(&test.name);
        let failure = failure.filter(|failure| !failure.is_among(findings))?;
        let has_failed = |suite_run: &&&SuiteRun| suite_run.failure(&test.name).is_some();
        let (streak, all) = (
            ran.iter().take_while(has_failed).count(),
            ran.iter().filter(has_failed).count(),
        );
        let is_inconclusive = |suite_run: &&SuiteRun| {
            let failure = suite_run.failure(&test.name);
            failure.is_some_and(|failure| failure.outcome == Outcome::Unknown)
        };
        let state = if ran[..streak].iter().all(is_inconclusive) {
            "Inconclusive"
        } else {
            "Failing"
        };
        let since = Text::from(format!("{state} since "))
            + ran[streak - 1].linked_start_time(links)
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
                    + passed.linked_start_time(links)
                    + other.unwrap_or_default()
                    + format!("; it did not pass in {all} of {} suite runs.", ran.len())
            }
        };
        let mut card = card(ran[0].summary, failure, links);
        card.blocks.insert(0, Block::Paragraph(since + passed));
        Some(((failure.outcome != Outcome::Invalid, streak), card))
    });
    // Sort violations first, and then the most recent failures.
    let cards = cards.sorted_by_key(|(order, _)| *order);
    Section::new("failing", "Not passing").push_all(cards.map(|(_, card)| card))
}

fn grid(suite_runs: &[SuiteRun], links: Links) -> Section {
    let suite_runs = &suite_runs[..suite_runs.len().min(MAX_COLUMNS)];
    let tests = suite_runs
        .iter()
        .flat_map(|suite_run| &suite_run.summary.tests);
    let tests = tests.map(|test| test.name.as_str()).unique();
    let is_daily = suite_runs
        .windows(2)
        .all(|pair| pair[0].start_time().get(..10) != pair[1].start_time().get(..10));
    let mut rows = Rows::new(tests).text("test", |test| *test);
    for (at, suite_run) in suite_runs.iter().enumerate() {
        let day = suite_run
            .start_time()
            .get(5..if is_daily { 10 } else { 16 })
            .unwrap_or_default()
            .to_owned();
        rows =
            rows.wide(at >= MAX_TERMINAL_COLUMNS)
                .text(day, |test| match suite_run.failure(test) {
                    Some(failure) => {
                        let cell = match failure.outcome {
                            Outcome::Unknown => strong(format!("? {}", failure.blame)),
                            _ => bad(format!("✗ {}", failure.blame)),
                        };
                        links.suite_run(suite_run.summary, cell.hint(Some(&failure.reason)))
                    }
                    None if suite_run.has_run(test) => good("✓"),
                    None => "-".into(),
                });
    }
    Section::new("tests", "Tests")
        .push(rows)
        .explain("The newest suite run is first. ✓ passed, ✗ failed, ? inconclusive, - did not run. A failure names its likely cause.")
}

fn list(suite_runs: &[SuiteRun], links: Links) -> Section {
    let lines = suite_runs.iter().map(|suite_run| {
        let (tone, word) = verdict(suite_run.summary);
        let unfinished_note = if suite_run.summary.finished {
            ""
        } else {
            "; not finished"
        };
        let head = suite_run.linked_start_time(links)
            + " "
            + badged(tone, word)
            + format!(" {}{unfinished_note}", suite_run.summary.size());
        let reasons = suite_run.failures.iter().take(MAX_REASONS);
        let reasons =
            reasons.map(|failure| format!("{}: {}", failure.test, truncated(failure.to_string())));
        let more = (suite_run.failures.len() > MAX_REASONS)
            .then(|| format!("and {} more", suite_run.failures.len() - MAX_REASONS));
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
