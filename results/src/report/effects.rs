//! How the effect of a setting on recovery is said.

use crate::amounts::duration;
use crate::analysis::trials::{Effect, Finding};
use crate::report::document::{Rows, code};

pub(super) const HOW_TO_READ: &str = "Each row rests on pairs of trials that differ in this setting alone and were made in \
    random order. The true difference lies in the range with 99 % confidence. Less than 5 % of a recovery counts as none.";

/// A value of a setting, which may be empty or have blanks.
pub(super) fn value(text: &str) -> String {
    match text.is_empty() || text.contains(' ') && text.starts_with(|c: char| c.is_ascii_digit()) {
        true => format!("\"{text}\""),
        false => text.to_owned(),
    }
}

/// `400 ms longer (350 ms to 450 ms)`.
pub(super) fn finding(effect: &Effect) -> String {
    let most = duration(effect.at_most());
    match effect.finding {
        Finding::Differs => format!(
            "{} {} ({})",
            duration(effect.difference.abs()),
            if effect.difference > 0.0 {
                "longer"
            } else {
                "shorter"
            },
            effect.range(duration)
        ),
        Finding::Negligible => format!("no difference that matters (at most {most})"),
        Finding::NotShown => format!("no difference seen; one of more than {most} would have been"),
    }
}

/// Adds the columns of an effect to a table.
pub(super) fn columns<T>(rows: Rows<T>, effect: impl Fn(&T) -> &Effect) -> Rows<T> {
    rows.stacked()
        .text("setting", |one| code(&effect(one).of))
        .number("from", |one| value(&effect(one).from))
        .number("to", |one| value(&effect(one).to))
        .text("recovery", |one| finding(effect(one)))
        .number("pairs", |one| effect(one).pairs)
}
