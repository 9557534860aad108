//! Formats the effect of a setting on recovery time.

use crate::amounts::duration;
use crate::analysis::trials::{Effect, Finding};
use crate::report::document::{Rows, code};

pub(super) const HOW_TO_READ: &str = "Each row is based on pairs of trials that differ only in this setting and ran in \
    random order. The range is the 99 % confidence interval. A difference below 5 % of the recovery time counts as none.";

/// Formats the value of a setting, quoting it if it is empty or could be misread as a number with a unit.
pub(super) fn value(text: &str) -> String {
    if text.is_empty() || text.contains(' ') && text.starts_with(|c: char| c.is_ascii_digit()) {
        format!("\"{text}\"")
    } else {
        text.to_owned()
    }
}

/// Describes an effect, for example as `400 ms longer (350 ms to 450 ms)`.
pub(super) fn finding(effect: &Effect) -> String {
    let bound = duration(effect.at_most());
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
        Finding::Negligible => format!("no difference that matters (at most {bound})"),
        Finding::NotShown => {
            format!("no difference seen; one above {bound} would have been detected")
        }
    }
}

/// Adds the columns of an effect to a table.
pub(super) fn columns<T>(rows: Rows<T>, effect: impl Fn(&T) -> &Effect) -> Rows<T> {
    rows.stacked()
        .text("setting", |row| code(&effect(row).of))
        .number("from", |row| value(&effect(row).from))
        .number("to", |row| value(&effect(row).to))
        .text("recovery", |row| finding(effect(row)))
        .number("pairs", |row| effect(row).pairs)
}
