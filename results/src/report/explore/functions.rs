//! The functions of the server that never ran, by package.

use crate::amounts::{count, percent};
use crate::analysis::explore::Summary;
use crate::report::document::{Rows, Section, Text};
use itertools::Itertools;

/// The packages whose last name has one of these words come first, since they write the log and the snapshots.
pub(super) const STORAGE_WORDS: [&str; 8] = [
    "wal",
    "journal",
    "snap",
    "checkpoint",
    "raft",
    "stor",
    "backend",
    "mvcc",
];

/// Describes the share of the functions that ran.
pub(super) fn share(summary: &Summary) -> Option<String> {
    let all = summary.functions.packages.values().flatten().count();
    let (reached, tried) = (
        summary.functions.reached().len(),
        summary.functions.tried.len(),
    );
    (all > 0).then(|| {
        let share = percent(reached as f64 / all as f64);
        let [reached, all, tried] = [reached, all, tried].map(|number| count(number as u64));
        format!("{reached} of {all} ran ({share}); threads were held at {tried}")
    })
}

pub(super) fn never_run(summary: &Summary) -> Section {
    let section = Section::new("functions", "Functions that never ran");
    let packages = summary
        .functions
        .packages
        .iter()
        .filter_map(|(package, functions)| {
            let missed = functions.iter().filter(|(_, has_run)| !**has_run);
            let missed = missed.map(|(name, _)| {
                name.strip_prefix(package)
                    .unwrap_or(name)
                    .trim_start_matches(['.', ':'])
            });
            let missed = Vec::from_iter(missed);
            (!missed.is_empty()).then_some((package, functions.len(), missed))
        });
    let packages = Vec::from_iter(packages.sorted_by_key(|(package, all, missed)| {
        let last = package.rsplit(['/', ':']).next().unwrap_or_default();
        let word = STORAGE_WORDS.iter().position(|word| last.contains(word));
        // A package that never ran at all is rarely a part of the server.
        (missed.len() == *all, word.unwrap_or(usize::MAX))
    }));
    if packages.is_empty() {
        return section;
    }
    let rows = Rows::new(packages)
        .text("package", |(package, ..)| *package)
        .number("ran", |(_, all, missed)| {
            format!("{} of {all}", all - missed.len())
        })
        .text("never ran", |(.., missed)| missed.join(", "))
        .stacked();
    let about = "No request, task or fault of the description has led to these. Closures, generated code and inlined Go functions are left out.";
    section.push_detail(Text::from(about)).push_detail(rows)
}
