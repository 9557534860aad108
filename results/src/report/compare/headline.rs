//! The top of a comparison report, for readers who do not know this tool: five metrics in plain words, and the test
//! conditions.

use crate::analysis::metrics::value;
use crate::compare::headline::{self, Headline, better};
use crate::compare::{Comparison, Context, Group, Row, Verdict};
use crate::report::document::{Block, Facts, Rows, Text, strong};

pub(super) fn table(comparison: &Comparison, group: &Group, context: &Context) -> Block {
    let names = headline::names_in(group, context);
    let sides = |headline: &Headline, row: &Row| {
        let mut values = headline.values(comparison, row);
        for (text, side) in values.iter_mut().zip([&row.base, &row.new]) {
            if let Some(side) = side
                .as_ref()
                .filter(|side| side.at_least && headline.is_failover())
            {
                *text = format!("no failover within {}", value(side.median, row.unit()));
            }
        }
        values
    };
    Rows::new(headline::shared_by(group))
        .stacked()
        .text("metric", |(headline, _)| headline.title)
        .text("result", |(headline, row)| {
            result(comparison, headline, row, &names)
        })
        .number(&names[0], |(headline, row)| sides(headline, row)[0].clone())
        .number(&names[1], |(headline, row)| sides(headline, row)[1].clone())
        .into()
}

fn result(comparison: &Comparison, headline: &Headline, row: &Row, names: &[String; 2]) -> Text {
    let amount = |amount| value(amount, row.unit());
    let effect = headline.effect(comparison);
    let significant = effect.filter(|effect| effect.low > 0.0 || effect.high < 0.0);
    match (better(row), significant, effect) {
        (Some(side), Some(effect), _) => {
            strong(format!("{} is better", names[side]))
                + format!(
                    " by {} ({})",
                    amount(effect.difference.abs()),
                    effect.range(amount)
                )
        }
        (Some(side), ..) => strong(format!("{} is better", names[side])),
        _ if row.verdict != Verdict::WithinNoise => {
            format!("{}: {}", row.verdict, row.reason).into()
        }
        (None, None, Some(effect)) if effect.at_most() == 0.0 => {
            "the same in nearly every pair of runs".into()
        }
        (None, _, Some(effect)) => format!(
            "no difference shown; it is at most {}",
            amount(effect.at_most())
        )
        .into(),
        (None, _, None) => "no difference shown".into(),
    }
}

pub(super) fn conditions(comparison: &Comparison) -> Facts {
    let describe = |parts: &[(&str, &str, &str)]| {
        let known = parts.iter().filter_map(|(before, name, after)| {
            Some(format!(
                "{before}{}{after}",
                comparison.conditions.get(*name)?.replace('+', ", ")
            ))
        });
        Some(Vec::from_iter(known).join("; ")).filter(|text| !text.is_empty())
    };
    Facts::default()
        .with_any(
            "cluster",
            describe(&[
                ("", "nodes", " nodes"),
                ("environment ", "host: environment", ""),
            ]),
        )
        .with_any(
            "machine",
            describe(&[("", "host: cores", " cores"), ("", "host: processor", "")]),
        )
        .with_any(
            "load",
            describe(&[
                ("", "rate", " requests per second"),
                ("", "clients", " clients"),
                ("", "time", " per run"),
                ("workloads ", "workloads", ""),
            ]),
        )
        .with_any("faults", describe(&[("", "faults", "")]))
        .with_any(
            "recovery",
            describe(&[(
                "from the fault to the first acknowledged write, measured in steps of ",
                "probe_every",
                "",
            )]),
        )
}

/// Returns all settings of both sides, if they are known.
pub(super) fn settings(comparison: &Comparison) -> Option<Block> {
    let mut known = Vec::from_iter(comparison.conditions.clone());
    known.retain(|(name, _)| name.starts_with("settings of "));
    (!known.is_empty()).then(|| {
        Block::folded(
            "Server settings",
            vec![Facts::default().with_all(&known).into()],
        )
    })
}
