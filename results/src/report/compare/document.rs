//! All that is said of a comparison. What changed comes first.

use super::headline;
use crate::amounts::{or_else, ranged};
use crate::analysis::metrics::{Unit, reading, value};
use crate::analysis::statistics::Interval;
use crate::analysis::statistics::family::Design;
use crate::compare::environments::Environments;
use crate::compare::{Change, Comparison, Group, Row, Summary, Verdict};
use crate::report::document::{
    Block, Document, Facts, Rows, Section, Text, bad, code, explained, footer, good, heading, texts,
};
use crate::report::plots::{changes, overlay};
use itertools::Itertools;

const HOW_TO_READ: &str = "The figures of each side are typical of its runs. The true difference lies in the range in \
    brackets with 99 % confidence.";

pub fn document(comparison: &Comparison) -> Document {
    let groups = comparison
        .groups
        .iter()
        .map(|group| section(comparison, group));
    let conditions = Section::new("conditions", "Conditions")
        .say(headline::conditions(comparison))
        .say(Block::List(texts(
            comparison
                .left_out
                .iter()
                .map(|what| format!("left out: {what}")),
        )))
        .more_all(headline::settings(comparison))
        .more(method(comparison));
    let sections = groups.chain([conditions]);
    // Comparisons of earlier versions have only the counts.
    let sentence = or_else(&comparison.sentence, &comparison.sentence());
    let facts = Facts::default()
        .with("base", code(&comparison.base))
        .with("new", code(&comparison.new));
    Document {
        title: format!("{} against {}", comparison.new, comparison.base),
        heading: "Comparison".into(),
        said: vec![sentence.into()],
        facts,
        sections: sections.collect(),
        footer: footer(env!("CARGO_PKG_VERSION"), &[]),
        ..Document::default()
    }
}

fn section(comparison: &Comparison, group: &Group) -> Section {
    let mut rows: Vec<&Row> = group.rows.iter().collect();
    // Stable: within a verdict the order is that of the catalogue.
    rows.sort_by_key(|row| row.verdict);
    let side = |row: &Row, summary: &Option<Summary>| {
        summary
            .as_ref()
            .map(|summary| reading(summary.median(), row.unit()))
    };
    let values = |row: &Row, summary: &Option<Summary>| {
        let values = summary.iter().flat_map(Summary::readings);
        values.map(|each| reading(each, row.unit())).join(", ")
    };
    let name = |row: &&Row| code(&row.metric).hint(row.metric().map(|metric| metric.help));
    let table = Rows::of(rows)
        .text("metric", name)
        .number("base", |row| side(row, &row.base))
        .number("new", |row| side(row, &row.new))
        .number("change", |row| change(row))
        .text("verdict", |row| verdict(row, group))
        .faint(|row| row.verdict == Verdict::NotComparable)
        .wide(true)
        .text("what it is", |row| row.metric().map(|metric| metric.help));
    let every = Rows::of(&group.rows)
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
    let title = or_else(&group.name, "Measures");
    let picture = changes(group)
        .into_iter()
        .map(|picture| Block::Picture(picture, false));
    let details = Vec::from_iter([table.into()].into_iter().chain(picture));
    let is_judged = group.not_comparable.is_none();
    Section::new("", title)
        .say_all(is_judged.then(|| headline::table(comparison, group)))
        .more_all(is_judged.then(|| explained(HOW_TO_READ)))
        .say(Block::List(texts(about(group))))
        .say_all(match is_judged {
            true => vec![Block::folded(
                format!("All {} measures: {}", group.rows.len(), group.tally()),
                details,
            )],
            false => details,
        })
        .pictures(group.overlays.iter().map(overlay), false)
        .more(Block::folded(
            "Every value",
            std::iter::once(every.into()).chain(runs).collect(),
        ))
}

/// With a sign, so that it does not rest on colour alone. What holds of all rows is said once, above them.
fn verdict(row: &Row, group: &Group) -> Text {
    match row.verdict {
        Verdict::Regressed => bad("▼ regressed"),
        Verdict::Improved => good("▲ improved"),
        Verdict::WithinNoise if row.change.is_some_and(Change::excludes_zero) => {
            match row.change.is_some_and(Change::matters) {
                true => "not certain: among so many measures this may be chance".into(),
                false => "too small to matter".into(),
            }
        }
        verdict if row.reason.is_empty() || group.not_comparable.is_some() => {
            verdict.to_string().into()
        }
        verdict => format!("{verdict}: {}", row.reason).into(),
    }
}

/// What is known of a group besides its rows.
fn about(group: &Group) -> Vec<String> {
    let mut lines = Vec::new();
    lines.push(format!(
        "{} and {} runs{}; {}",
        group.base.paths.len(),
        group.new.paths.len(),
        match group.design {
            Design::Free => "",
            Design::Paired => ", in pairs of one seed, which fixes requests and faults",
        },
        verdicts(group)
    ));
    // Two systems have other programs, and each has a version that the other lacks.
    let of_systems = group.subject.iter().any(|one| one.name == "system");
    for difference in &group.subject {
        if of_systems
            && (difference.name == "program" || difference.name.starts_with("version of "))
        {
            let own = [&difference.base, &difference.new]
                .into_iter()
                .filter(|value| *value != "default");
            lines.push(format!(
                "{}: {}",
                difference.name,
                own.cloned().join(" and ")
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
    let seen = counts.iter().filter(|(count, _)| *count > 0);
    let said = seen.map(|(n, what)| format!("{n} of {what}")).join(", ");
    or_else(said, "all passed the correctness checks")
}

/// The change with its interval, or a dash.
fn change(row: &Row) -> String {
    let ends = |interval: Option<Interval>| interval.map(|one| (one.low, one.high));
    match row.change {
        None => "-".to_owned(),
        Some(Change::Relative { value, interval }) => ranged(value, ends(interval), percent),
        Some(Change::Absolute { value, interval }) => match (value, ends(interval)) {
            (0.0, Some((0.0, 0.0))) => "none".to_owned(),
            (_, ends) => ranged(value, ends, |amount| signed(amount, row.unit())),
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
    let said = format!(
        "A side is called better only if the difference is at least 2 % and too large for chance. To find out, the runs are \
         reassigned to the two sides in many ways: two equal sides would show such a difference, in any measure at all, in at \
         most {:.0} of 100 comparisons. The table of all measures has medians. There the range of a change is that of this measure alone, with \
         95 % confidence; so one in twenty of them misses zero by chance. Within noise means not shown to differ, which is less \
         than shown to be equal. ≥ marks a recovery that had not ended when the next fault came.",
        comparison.alpha * 100.0
    );
    Block::folded("How this is judged", vec![explained(said)])
}
