//! The section with the errors that the servers have logged after faults. They fail no check.

use crate::amounts::pluralize;
use crate::explore::Summary;
use crate::report::document::{Rows, Section, Text};
use itertools::Itertools;

pub(super) fn section(summary: &Summary) -> Section {
    let section = Section::new("logged-errors", "Logged errors");
    let all = || {
        summary.rounds.iter().flat_map(|round| {
            round
                .logged_errors
                .iter()
                .map(move |(kind, line)| (kind, line, &round.run))
        })
    };
    let rounds = all().counts_by(|(kind, ..)| kind);
    if rounds.is_empty() {
        return section;
    }
    let first = all()
        .unique_by(|(kind, ..)| *kind)
        .sorted_by_key(|(kind, ..)| rounds[kind]);
    let rows = Rows::new(Vec::from_iter(first))
        .text("first line", |(_, line, _)| *line)
        .number("rounds", |(kind, ..)| rounds[kind])
        .text("first in", |(.., run)| *run)
        .stacked();
    let about = format!(
        "The servers logged {} of error only after faults, which is no violation. The page lists them, the rarest first.",
        pluralize(rounds.len(), "kind")
    );
    section.push(Text::from(about)).push_detail(rows)
}
