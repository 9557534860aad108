//! The table of findings, with one row for each: on a page, as JUnit cases and as annotations. Explorations and suite runs
//! share it.

use crate::amounts::pluralize;
use crate::analysis::explore::{FindingState, FindingStatus};
use crate::records::known::Occasion;
use crate::report::document::{Block, Rows, Section, Text, bad, below, cited, code, good, strong};
use crate::report::junit::{Case, Problem, Severity};
use itertools::Itertools;
use text::shown::annotation;

/// A longer title is cut in the table. The finding's own report has all of it.
const MAX_TITLE_CHARS: usize = 140;

/// Returns the table, for a page only. `report` returns the link to the report of a row's run.
pub(crate) fn table(
    statuses: &[FindingStatus],
    report: impl Fn(&FindingStatus) -> Text,
) -> Section {
    let has_tests = statuses.iter().any(|status| !status.test.is_empty());
    let mut rows = Rows::new(statuses).text("state", |status| match status.state {
        state if state.is_failure() => bad(state),
        FindingState::Fixed => good(status.state),
        state => state.to_string().into(),
    });
    if has_tests {
        rows = rows.text("test", |status| &status.test);
    }
    let rows = rows
        .text("finding", |status| {
            let title = shortened(&status.title);
            let title = match &status.issue {
                Some(issue) => cited(title, issue) + ";",
                None => title.into(),
            };
            title + " " + report(status)
        })
        .text("since", |status| {
            Text::from(minute(&status.since)) + below(&status.since.build)
        })
        .text("needs", |status| {
            with_code(&status.trigger) + below(&status.conditions)
        })
        .text("reproduces", |status| &status.reproduces)
        .number("rounds", |status| status.rounds)
        .faint(|status| status.state == FindingState::Fixed)
        .stacked();
    Section::new("statuses", "Findings").push_detail(rows)
}

/// Returns the table, and the same as a list for a terminal.
pub(crate) fn section(
    statuses: &[FindingStatus],
    report: impl Fn(&FindingStatus) -> Text,
) -> Section {
    let has_tests = statuses.iter().any(|status| !status.test.is_empty());
    let lines = statuses.iter().map(|status| {
        let test = has_tests.then(|| format!(" in {}", status.test));
        let details = details(status).into_iter();
        let details = details.map(|(name, value)| format!("{name}: {value}"));
        let head = strong(format!("{}{}: ", status.state, test.unwrap_or_default()));
        let line = head + shortened(&status.title);
        std::iter::once(line).chain(details.map(|detail| format!("  {detail}").into()))
    });
    table(statuses, report).in_terminal([Block::List(lines.flatten().collect())])
}

/// Formats text between backticks as code.
pub(crate) fn with_code(line: &str) -> Text {
    let parts = line.split('`').zip([false, true].into_iter().cycle());
    parts.fold(Text::default(), |text, (part, is_code)| {
        text + if is_code { code(part) } else { part.into() }
    })
}

fn shortened(title: &str) -> String {
    match title.char_indices().nth(MAX_TITLE_CHARS) {
        Some((end, _)) => {
            let (words, _) = title[..end].rsplit_once(' ').unwrap_or((&title[..end], ""));
            format!("{} …", words.trim_end_matches(['…', ' ']))
        }
        None => title.to_owned(),
    }
}

fn minute(occasion: &Occasion) -> String {
    let time = &occasion.time;
    time.get(..16).unwrap_or(time).replace('T', " ")
}

fn details(status: &FindingStatus) -> Vec<(&'static str, String)> {
    let joined = |parts: [&str; 2]| parts.iter().filter(|part| !part.is_empty()).join(", ");
    let rounds =
        (status.rounds > 0).then(|| format!("seen in {}", pluralize(status.rounds, "round")));
    let details = [
        (
            "since",
            joined([&minute(&status.since), &status.since.build]),
        ),
        ("needs", joined([&status.trigger, &status.conditions])),
        (
            "reproduces",
            [Some(&status.reproduces), rounds.as_ref()]
                .into_iter()
                .flatten()
                .join("; "),
        ),
        ("issue", status.issue.clone().unwrap_or_default()),
    ];
    Vec::from_iter(details.into_iter().filter(|(_, value)| !value.is_empty()))
}

/// Returns a row as plain text.
pub(crate) fn lines(status: &FindingStatus) -> String {
    let repeat = (!status.repeat.is_empty()).then(|| ("repeat", status.repeat.clone()));
    let details = details(status).into_iter().chain(repeat);
    let details = details.map(|(name, value)| format!("{name}: {value}"));
    let head = format!("{}: {}", status.state, status.title);
    std::iter::once(head).chain(details).join("\n")
}

/// Returns a row as a test case. A finding that is there but does not fail the job is skipped.
pub(crate) fn case(class: &str, status: &FindingStatus) -> Case {
    let problem = |severity, kind| Problem {
        severity,
        kind,
        message: format!("{}: {}", status.state, status.title),
        text: lines(status),
    };
    let mut case = Case::new(class, &status.name, None, "");
    match status.state {
        state if state.is_failure() => case.problem = Some(problem(Severity::Failure, "violation")),
        FindingState::Fixed | FindingState::Expected => case.output = lines(status),
        _ => case.problem = Some(problem(Severity::Skipped, "")),
    }
    case
}

/// Returns a row as a workflow command of GitHub Actions.
pub(crate) fn annotate(suite: &str, status: &FindingStatus) -> String {
    let level = match status.state {
        state if state.is_failure() => "error",
        FindingState::Tolerated => "warning",
        _ => "notice",
    };
    let title = format!("{suite}: {} finding in {}", status.state, status.test);
    annotation(level, &title, &lines(status))
}
