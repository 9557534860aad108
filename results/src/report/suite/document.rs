//! The report of a suite run: the verdict, the failures with the commands that reproduce them, the tests with their
//! thresholds, and the trends.

use super::Links;
use crate::amounts::duration;
use crate::analysis::metrics::{self, Metric};
use crate::explore::FindingStatus;
use crate::records::conclusion;
use crate::report::document::{
    Block, Card, Document, Facts, Rows, Section, Text, Tone, bad, below, footer, good, strong,
    texts,
};
use crate::report::{findings, plots};
use crate::suite::failures::TestFailure;
use crate::suite::summary::{Outcome, Summary, TestSummary};
use crate::suite::trend::Trend;
use crate::suite::{RunOutcome, RunReason};
use ::text::shown::capitalize;
use itertools::Itertools;

fn tone(outcome: Outcome) -> Tone {
    match outcome {
        Outcome::Valid => Tone::Good,
        Outcome::Unknown | Outcome::Broken => Tone::Doubt,
        Outcome::Missed | Outcome::Invalid => Tone::Bad,
    }
}

/// Returns the verdict to display.
pub(crate) fn verdict(summary: &Summary) -> (Tone, String) {
    summary.conclusion.status().badge()
}

/// Builds the report of a suite run, with the findings of its explorations. `trends` is `None` if they were not computed.
pub fn document(
    summary: &Summary,
    trends: Option<&[Trend]>,
    findings: &[FindingStatus],
    links: Links,
) -> Document {
    let seconds: f64 = summary.runs.iter().map(|run| run.took_s).sum();
    let facts = Facts::default()
        .with("suite run", &summary.night)
        .with(
            "executed",
            format!("{} in {}", summary.size(), duration(seconds * 1e3)),
        )
        .with("seed", summary.seed)
        .with("started", &summary.started)
        .with_any("program", summary.program.as_ref());
    let facts = facts.with_any("findings", count_findings(findings));
    let can_resume = !summary.finished && !summary.resume.is_empty();
    let mut failures = summary.failures();
    failures.retain(|failure| !failure.is_among(findings));
    let failures_with = |outcome| {
        failures
            .iter()
            .filter(move |failure| failure.outcome == outcome)
    };
    let listed = |id, title, outcome| {
        let lines = failures_with(outcome).map(|failure| match failure.run {
            Some(run) => {
                strong(failure.test)
                    + format!(", seed {}: {failure} ", run.seed)
                    + links.run(summary, &run.run)
            }
            None => strong(failure.test) + format!(": {failure}"),
        });
        Section::new(id, title).push(Block::List(lines.collect()))
    };
    let sections = [
        findings_section(summary, findings, links),
        Section::new("violations", "Violations")
            .push_all(failures_with(Outcome::Invalid).map(|failure| card(summary, failure, links))),
        listed("missed", "Thresholds missed", Outcome::Missed),
        listed("broken", "Could not be executed", Outcome::Broken),
        listed("unknown", "Inconclusive", Outcome::Unknown),
        not_judged(summary),
        tests(summary),
        watched(summary),
        trend_section(summary, trends),
        runs(summary, links),
        method(),
    ];
    Document {
        title: format!("{} {}", summary.name, summary.night),
        verdict: Some(verdict(summary)),
        heading: summary.name.as_str().into(),
        conclusions: texts(std::iter::once(&summary.sentence).chain(&summary.remarks)),
        facts,
        commands: Vec::from_iter(can_resume.then(|| ("resume with", summary.resume.clone()))),
        sections: sections.into(),
        footer: footer(
            &summary.version,
            &["results.json", "suite.jsonl", "junit.xml", "summary.md"],
        ),
        ..Document::default()
    }
}

fn count_findings(findings: &[FindingStatus]) -> Option<String> {
    let states = findings
        .iter()
        .map(|status| status.state)
        .dedup_with_count();
    let counts = states
        .map(|(count, state)| format!("{count} {state}"))
        .join(", ");
    Some(counts).filter(|counts| !counts.is_empty())
}

/// Returns the table of findings, and the commands that repeat those that fail the suite run.
pub(super) fn findings_section(
    summary: &Summary,
    findings: &[FindingStatus],
    links: Links,
) -> Section {
    let is_removed = |status: &FindingStatus| {
        summary
            .removed
            .iter()
            .any(|run| status.run.starts_with(&format!("{run}/")))
    };
    let failing = findings
        .iter()
        .filter(|status| status.state.is_failure() && !is_removed(status));
    let failing = Vec::from_iter(failing);
    let mut commands = Vec::new();
    for status in &failing {
        if failing.len() > 1 {
            commands.push(Block::Paragraph(format!("{}:", status.name).into()));
        }
        commands.push(Block::Command("repeat with", status.repeat.clone()));
    }
    let report = |status: &FindingStatus| {
        links.run(summary, if is_removed(status) { "" } else { &status.run })
    };
    findings::section(findings, report)
        .push_details(commands.clone())
        .in_terminal(commands)
}

pub(super) fn card(summary: &Summary, failure: &TestFailure, links: Links) -> Card {
    let details = failure
        .details()
        .into_iter()
        .map(|detail| Block::Paragraph((capitalize(&detail) + ".").into()));
    let run = failure.run.map_or("", |run| &run.run);
    // The commands refer to files of the run, so omit them if it has been removed.
    let commands = failure
        .commands()
        .into_iter()
        .filter(|_| !summary.removed.contains(run));
    let commands = commands.map(|(what, command)| Block::Command(what, command));
    let seed = failure.run.map(|run| format!(", seed {}", run.seed));
    Card {
        verdict: (tone(failure.outcome), failure.outcome.to_string()),
        name: failure.test.to_owned() + &seed.unwrap_or_default(),
        meaning: None,
        text: strong(format!("[{}] ", failure.blame))
            + &failure.reason
            + " "
            + links.run(summary, run),
        blocks: details.chain(commands).collect(),
    }
}

/// Lists the `no regression` thresholds that have not failed. The others are among the failures.
fn watched(summary: &Summary) -> Section {
    let watched = summary.watched.iter();
    let watched = watched.filter(|watch| watch.since.is_none() && !watch.is_undecided);
    let lines = watched
        .map(|watch| strong(&watch.test) + format!(", {}: {}", watch.metric, watch.sentence));
    Section::new("watched", "Compared with earlier suite runs").push(Block::List(lines.collect()))
}

/// Lists the parts and the runs that are missing, and the bounds that were not tested. Other sections have the rest of the conclusion.
fn not_judged(summary: &Summary) -> Section {
    let parts = summary.incomplete_parts.iter();
    let parts = parts.map(|(part, why)| format!("part {part}: {why}"));
    let runs = summary.missing.iter();
    let runs = runs.map(|run| format!("{}, seed {}: no result", run.test, run.seed));
    let bounds = summary
        .conclusion
        .with_outcome(conclusion::Outcome::NotTested);
    let bounds = bounds.filter(|item| item.subject == conclusion::Subject::Bound);
    let lines = parts.chain(runs).chain(bounds.map(ToString::to_string));
    Section::new("missing", "Not judged").push(Block::List(texts(lines)))
}

/// The metrics that are shown whenever they were measured, because stores are commonly compared by them.
const DEFAULT_METRICS: [&str; 5] = [
    "throughput.ok",
    "availability.up",
    "rto.first_write_p50",
    "rto.first_write_max",
    "rpo.lost",
];

/// Returns a table with a row per test, and a column for each default metric and each metric with a threshold.
fn tests(summary: &Summary) -> Section {
    let expected = |metric: &Metric| {
        summary
            .tests
            .iter()
            .any(|test| test.expect.contains_key(metric.name))
    };
    let is_default = |metric: &Metric| {
        DEFAULT_METRICS.contains(&metric.name)
            && summary
                .tests
                .iter()
                .any(|test| test.median(metric.name).is_some())
    };
    let mut rows = Rows::new(&summary.tests)
        .text("test", |test| &test.name)
        .text("runs", |test| {
            let missed =
                !test.missed.is_empty() || summary.regressed().any(|watch| watch.test == test.name);
            if missed {
                outcomes(test) + ", " + bad(Outcome::Missed)
            } else {
                outcomes(test)
            }
        });
    let columns = metrics::ALL
        .iter()
        .filter(|metric| expected(metric) || is_default(metric));
    let note = metrics::probe_latency_note(columns.clone().map(|metric| metric.name));
    for metric in columns {
        rows = rows
            .wide(!expected(metric))
            .number(metric.name, |test| cell(test, metric))
            .meaning(metric.help);
    }
    Section::new("tests", "Tests").push(rows).push_all(note).explain(
        "Medians over the runs of each test, excluding reruns, with the thresholds that every run must meet.",
    )
}

fn outcomes(test: &TestSummary) -> Text {
    let counts = [
        (test.invalid, "invalid"),
        (test.broken, "broken"),
        (test.unknown, "unknown"),
    ];
    match test.runs {
        0 => "none".into(),
        runs if test.valid == runs => format!("{runs} valid").into(),
        runs => counts.iter().filter(|(count, _)| *count > 0).fold(
            format!("{} of {runs} valid", test.valid).into(),
            |text: Text, (count, word)| text + ", " + bad(format!("{count} {word}")),
        ),
    }
}

fn cell(test: &TestSummary, metric: &Metric) -> Text {
    let expected = test.expect.get(metric.name);
    let found = match (test.median(metric.name), expected) {
        (Some(median), _) => test.resolution.format_in_table(median, metric).into(),
        (None, Some(_)) if test.runs > 0 => bad("not measured"),
        (None, _) => "-".into(),
    };
    let missed = test.missed.get(metric.name);
    let missed =
        missed.map(|missed| ", ".to_owned() + &format!("missed in {missed} of {}", test.runs));
    let Some(expected) = expected else {
        return found;
    };
    found + below(format!("expected {expected}{}", missed.unwrap_or_default()))
}

fn trend_section(summary: &Summary, trends: Option<&[Trend]>) -> Section {
    let shifts = summary.shifts.iter().map(|shift| {
        if shift.worse {
            bad("▼ ") + format!("{shift}.")
        } else {
            good("▲ ") + format!("{shift}.")
        }
    });
    let section = Section::new("trend", "Trends").push(Block::List(shifts.collect()));
    let Some(trends) = trends else {
        return section;
    };
    let plot = |trend: &Trend| Block::Plot(plots::trend(trend), false);
    let (changed, unchanged): (Vec<&Trend>, Vec<&Trend>) =
        trends.iter().partition(|trend| !trend.changes.is_empty());
    let unchanged = summary.tests.iter().filter_map(|test| {
        let test_trends = unchanged.iter().filter(|trend| trend.test == test.name);
        let plots: Vec<Block> = test_trends.map(|trend| plot(trend)).collect();
        let title = format!("{}: metrics without a change point", test.name);
        (!plots.is_empty()).then(|| Block::folded(title, plots))
    });
    let remark = match (trends.is_empty(), summary.shifts.is_empty()) {
        (true, _) => Some("A trend needs a second suite run."),
        (false, true) => Some("No significant change was detected in any metric."),
        (false, false) => None,
    };
    section
        .push_details(remark)
        .push_details(changed.into_iter().map(plot))
        .push_details(unchanged)
}

fn runs(summary: &Summary, links: Links) -> Section {
    let rows = Rows::new(&summary.runs)
        .text("test", |run| &run.test)
        .text("seed", |run| run.seed)
        .text("outcome", |run| {
            let ended = match run.ended {
                RunOutcome::Valid => good("valid"),
                RunOutcome::Unknown => "unknown".into(),
                RunOutcome::Invalid | RunOutcome::Broken => bad(run.ended),
            };
            match (run.missed().count(), run.undecided().count()) {
                (0, 0) => ended,
                (0, undecided) => ended + format!(", {undecided} undecided").as_str(),
                (missed, _) => ended + ", " + bad(format!("missed {missed}")),
            }
        })
        .number("took", |run| duration(run.took_s * 1e3))
        .text("why", |run| match run.because {
            RunReason::Planned => "",
            RunReason::Corpus => "failed before",
            RunReason::Rerun => "rerun",
        })
        .text("report", |run| links.run(summary, &run.run))
        .faint(|run| run.because == RunReason::Rerun);
    Section::new("runs", "Runs").push_detail(rows)
}

fn method() -> Section {
    Section::new("method", "Method").explain("The worst run determines the outcome. From worst to best, these are: a violation, a missed threshold, \
    and anything that was not judged. That includes a test that did not run, and a threshold on a metric that was not measured. A seed that \
    found a violation is rerun to estimate its failure rate, with a Clopper-Pearson interval; passing reruns do not change \
    the outcome. A trend has one value per suite run, the median of the test's planned runs. A change point must be at \
    least 2 % and pass Pettitt's test, at 5 % for all series on the page together but no stricter than 1 in 1,000 each. \
    A metric has regressed if its latest three or seven suite runs are at least 10 % worse than the earlier ones. False \
    alarms affect at most 1 in 1,000 suite runs.")
}
