//! Builds the report of a comparison, with the changes first.

use super::headline;
use crate::amounts::{or_else, ranged};
use crate::analysis::metrics::{Unit, probe_latency_note, reading, value};
use crate::analysis::statistics::Interval;
use crate::analysis::statistics::family::Design;
use crate::compare::environments::Environments;
use crate::compare::{Change, Comparison, Context, Group, Row, Summary, Verdict};
use crate::records::conclusion::{Conclusion, Status, Subject};
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Text, Tone, bad, code, explained, footer, good, heading,
    texts,
};
use crate::report::experiment::first_line;
use crate::report::plots::{changes, overlay};
use itertools::Itertools;

const HOW_TO_READ: &str = "Each side shows a typical value of its runs. The range in parentheses is the 99 % confidence \
    interval of the difference.";

/// Builds the report of a comparison, with the names, the date and the caveats of its context.
pub fn document(comparison: &Comparison, context: &Context) -> Document {
    let groups = comparison
        .groups
        .iter()
        .map(|group| section(comparison, group, context));
    let conditions = Section::new("conditions", "Conditions")
        .push(headline::conditions(comparison))
        .push(Block::List(texts(
            comparison
                .left_out
                .iter()
                .map(|what| format!("left out: {what}")),
        )))
        .push_details(headline::settings(comparison))
        .push_detail(method(comparison));
    let sections = groups.chain([context.conclusion.not_judged_section(), conditions]);
    let first_line = first_line::qualifications(&context.conclusion)
        .into_iter()
        .chain([comparison.sentence.clone()])
        .join(" ");
    let describe = |side: usize, label: &String| {
        let name = context.names.iter().map(|names| &names[side]);
        let words = name
            .chain([&context.stores[side]])
            .filter(|words| !words.is_empty());
        Text::from(String::from_iter(words.map(|words| format!("{words}, ")))) + code(label)
    };
    let facts = Facts::default()
        .with("base", describe(0, &comparison.base))
        .with("new", describe(1, &comparison.new))
        .with_any("date", Some(&context.date).filter(|date| !date.is_empty()));
    let [base, new] = (context.names.as_ref())
        .map_or([&comparison.base, &comparison.new], |names| {
            names.each_ref()
        });
    Document {
        title: format!("{new} against {base}"),
        heading: "Comparison".into(),
        verdict: badge(&context.conclusion),
        conclusions: texts(std::iter::once(&first_line).chain(&context.caveats)),
        facts,
        sections: sections.collect(),
        footer: footer(::text::RELEASE, &[]),
        ..Document::default()
    }
}

/// Returns the badge. A valid comparison has none unless it was checked for regressions, because its figures may still be worse.
fn badge(conclusion: &Conclusion) -> Option<(Tone, String)> {
    let has_threshold = conclusion
        .items
        .iter()
        .any(|item| item.subject == Subject::Threshold);
    let word = match conclusion.status() {
        _ if conclusion.items.is_empty() => return None,
        Status::Invalid => "violation",
        Status::Missed => "regression",
        Status::Unknown => "incomplete",
        Status::Valid if has_threshold => "no regression",
        Status::Valid => return None,
    };
    Some((conclusion.status().tone(), word.to_owned()))
}

fn section(comparison: &Comparison, group: &Group, context: &Context) -> Section {
    let mut rows: Vec<&Row> = group.rows.iter().collect();
    // The sort is stable, so rows with the same verdict stay in the order of `metrics::ALL`.
    rows.sort_by_key(|row| row.verdict);
    let side =
        |row: &Row, side: usize| row.typical_values()[side].map(|value| reading(value, row.unit()));
    let values = |row: &Row, summary: &Option<Summary>| {
        let values = summary.iter().flat_map(Summary::readings);
        values.map(|each| reading(each, row.unit())).join(", ")
    };
    let name = |row: &&Row| code(&row.metric).hint(row.metric().map(|metric| metric.help));
    let table = Rows::new(rows)
        .text("metric", name)
        .number("base", |row| side(row, 0))
        .number("new", |row| side(row, 1))
        .number("change", |row| change(row))
        .text("verdict", |row| verdict(row, group))
        .faint(|row| row.verdict == Verdict::NotComparable)
        .wide(true)
        .text("description", |row| row.metric().map(|metric| metric.help));
    let all_values = Rows::new(&group.rows)
        .text("metric", name)
        .text("base", |row| values(row, &row.base))
        .text("new", |row| values(row, &row.new));
    let runs = [("Runs of base", &group.base), ("Runs of new", &group.new)];
    let runs = runs.into_iter().flat_map(|(title, runs)| {
        [
            heading(title),
            Block::List(runs.paths.iter().map(code).collect()),
        ]
    });
    let title = or_else(&group.name, "Metrics");
    let plot = changes(group)
        .into_iter()
        .map(|plot| Block::Plot(plot, false));
    let note = probe_latency_note(group.rows.iter().map(|row| row.metric.as_str()));
    let details = std::iter::once(Block::from(table)).chain(note.map(Block::from));
    let details = Vec::from_iter(details.chain(plot));
    let is_comparable = group.not_comparable.is_none();
    Section::new("", title)
        .push_all(is_comparable.then(|| headline::table(comparison, group, context)))
        .push_details(is_comparable.then(|| explained(HOW_TO_READ)))
        .push(Block::List(texts(group_summary(group))))
        .push_all(if is_comparable {
            vec![Block::folded(
                format!("All {} metrics: {}", group.rows.len(), group.tally()),
                details,
            )]
        } else {
            details
        })
        .plots(group.overlays.iter().map(overlay), false)
        .push_detail(Block::folded(
            "Every value",
            std::iter::once(all_values.into()).chain(runs).collect(),
        ))
}

/// Formats a verdict with a symbol, so that it does not depend on color. A reason that applies to all rows is omitted
/// here.
fn verdict(row: &Row, group: &Group) -> Text {
    match row.verdict {
        Verdict::Regressed => bad("▼ regressed"),
        Verdict::Improved => good("▲ improved"),
        Verdict::WithinNoise if row.change.is_some_and(Change::excludes_zero) => {
            if row.change.is_some_and(Change::matters) {
                "not significant after correcting for the number of metrics".into()
            } else {
                "too small to matter".into()
            }
        }
        verdict if row.reason.is_empty() || group.not_comparable.is_some() => {
            verdict.to_string().into()
        }
        verdict => format!("{verdict}: {}", row.reason).into(),
    }
}

/// Returns the lines that describe a group as a whole.
fn group_summary(group: &Group) -> Vec<String> {
    let mut lines = Vec::new();
    lines.push(format!(
        "{} and {} runs{}; {}",
        group.base.paths.len(),
        group.new.paths.len(),
        match group.design {
            Design::Free => "",
            Design::Paired => ", paired by seed, which fixes requests and faults",
        },
        verdicts(group)
    ));
    // Different systems always have different programs, and each reports only its own version.
    let systems_differ = group
        .subject
        .iter()
        .any(|difference| difference.name == "system");
    for difference in &group.subject {
        if systems_differ
            && (difference.name == "program" || difference.name.starts_with("version of "))
        {
            let known_values = [&difference.base, &difference.new]
                .into_iter()
                .filter(|value| *value != "default");
            lines.push(format!(
                "{}: {}",
                difference.name,
                known_values.cloned().join(" and ")
            ));
            continue;
        }
        lines.push(format!(
            "compared: {} {} and {}",
            difference.name, difference.base, difference.new
        ));
    }
    lines.extend(group.environments.as_ref().map(Environments::sentence));
    if let Some(reason) = &group.not_comparable {
        let verdict = match group.environments {
            Some(_) => Verdict::NotJudged,
            None => Verdict::NotComparable,
        };
        lines.push(format!("{verdict}: {reason}"));
    }
    lines
}

fn verdicts(group: &Group) -> String {
    let counts = [
        (group.base.invalid, "base invalid"),
        (group.base.unknown, "base unknown"),
        (group.new.invalid, "new invalid"),
        (group.new.unknown, "new unknown"),
    ];
    let nonzero = counts.iter().filter(|(count, _)| *count > 0);
    let listed = nonzero.map(|(n, what)| format!("{n} of {what}")).join(", ");
    or_else(listed, "all passed the correctness checks")
}

/// Formats the change with its interval, or a dash if it is unknown.
fn change(row: &Row) -> String {
    let bounds =
        |interval: Option<Interval>| interval.map(|interval| (interval.low, interval.high));
    match row.change {
        None => "-".to_owned(),
        Some(Change::Relative { value, interval }) => ranged(value, bounds(interval), percent),
        Some(Change::Absolute { value, interval }) => match (value, bounds(interval)) {
            (0.0, Some((0.0, 0.0))) => "none".to_owned(),
            (_, bounds) => ranged(value, bounds, |amount| signed(amount, row.unit())),
        },
    }
}

fn percent(ratio: f64) -> String {
    let percent = ratio * 100.0;
    match percent.abs() {
        // More digits would only be noise.
        size if size >= 1_000.0 => format!("×{:.0}", ratio + 1.0),
        size if size >= 10.0 => format!("{percent:+.0} %"),
        size if size < 0.05 => "0 %".to_owned(),
        _ => format!("{percent:+.1} %"),
    }
}

fn signed(amount: f64, unit: Unit) -> String {
    let sign = match amount {
        amount if amount > 0.0 => "+",
        amount if amount < 0.0 => "-",
        _ => "",
    };
    format!("{sign}{}", value(amount.abs(), unit))
}

fn method(comparison: &Comparison) -> Block {
    let text = format!(
        "A side counts as better only if the difference is at least 2 % and statistically significant in a permutation test: \
        two equal sides would show such a difference, in any metric, in at most {:.0} of 100 comparisons. The table of all \
        metrics shows means, which are geometric where all values are positive, and medians where some are only bounds. Its ranges are uncorrected 95 % confidence intervals, so one in twenty excludes zero by \
        chance. Within noise means that no difference was shown, not that the sides are equal. ≥ marks a lower bound, for a \
        recovery that had not ended in time, or a latency at a rate that was not reached.",
        comparison.alpha * 100.0
    );
    Block::folded("Method", vec![explained(text)])
}
