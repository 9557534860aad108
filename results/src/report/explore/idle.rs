//! The sentences of `Not tested` on the parts of a store that have stayed idle.

use super::functions::STORAGE_WORDS;
use super::scenarios::{pair_count, task_results};
use crate::explore::Summary;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Maximum number of names in one sentence.
const MAX_LISTED: usize = 5;
/// Minimum number of functions in a module that is worth naming.
const LARGE_MODULE: usize = 100;

pub(super) fn sentences(summary: &Summary) -> Vec<String> {
    let points = summary
        .sites
        .iter()
        .map(|each| &each.site)
        .filter(|site| site.phase != "start");
    let lists = [
        (
            "Pairs of a task and a state of its target that never ran",
            missing_pairs(summary),
        ),
        (
            "Files and objects that were never seen to be deleted, so draw a shorter retention",
            never_deleted(points.map(|site| site.point.as_str())),
        ),
        (
            "Points that were passed only once, so make that work more frequent",
            summary
                .reach
                .points_passed_once
                .iter()
                .map(|point| format!("`{point}`"))
                .collect(),
        ),
        (
            "Large modules that are not traced, unless `functions.include` names them",
            untraced(summary),
        ),
    ];
    let mut sentences = Vec::new();
    for (title, mut items) in lists {
        if items.len() > MAX_LISTED {
            let more = items.split_off(MAX_LISTED).len();
            items.push(format!("and {more} more"));
        }
        if !items.is_empty() {
            sentences.push(format!("{title}: {}.", items.join(", ")));
        }
    }
    sentences
}

fn missing_pairs(summary: &Summary) -> Vec<String> {
    let pairs = task_results(summary)
        .into_keys()
        .cartesian_product(&summary.reach.target_states);
    pairs
        .filter(|(task, state)| pair_count(summary, task, state) == 0)
        .map(|(task, state)| format!("{task} ({state})"))
        .collect()
}

/// Returns the numbered files and objects that one of these points creates, and that none removes.
fn never_deleted<'p>(points: impl Iterator<Item = &'p str>) -> Vec<String> {
    let mut created = BTreeSet::new();
    let mut removed = BTreeSet::new();
    for point in points {
        match Vec::from_iter(point.split(' '))[..] {
            [_, "rename", from, "->", to] => {
                removed.insert(from);
                created.insert(to);
            }
            [_, "create" | "PUT" | "PUT-if-absent", path] => {
                created.insert(path);
            }
            [_, "unlink" | "DELETE" | "DELETE-batch", path] => {
                removed.insert(path);
            }
            _ => {}
        }
    }
    let is_numbered = |path: &&&str| {
        path.rsplit('/')
            .next()
            .is_some_and(|name| name.contains('*'))
    };
    created
        .difference(&removed)
        .filter(is_numbered)
        .map(|path| format!("`{path}`"))
        .collect()
}

/// Those that sound like storage come first, and then the largest.
fn untraced(summary: &Summary) -> Vec<String> {
    let mut modules = Vec::from_iter(
        summary
            .reach
            .untraced
            .iter()
            .filter(|(_, count)| **count >= LARGE_MODULE),
    );
    modules.sort_by_key(|(_, count)| Reverse(*count));
    modules.sort_by_key(|(name, _)| !STORAGE_WORDS.iter().any(|word| name.contains(word)));
    modules
        .iter()
        .map(|(name, count)| format!("{name} ({count} functions)"))
        .collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_numbered_files_that_nothing_removes_are_named() {
        let points = [
            "after create lock",
            "after create *.tmp",
            "before rename *.tmp -> *.snap",
            "after PUT wal/*",
            "after DELETE wal/*",
            "after PUT sst/*",
        ];
        assert_eq!(
            super::never_deleted(points.into_iter()),
            ["`*.snap`", "`sst/*`"]
        );
    }
}
