//! Matches the runs of one side with the corresponding runs of the other.
//!
//! If the runs of a side differ among themselves, as the cells of a sweep or the tests of a suite do, they are grouped
//! by the properties that vary: name, load, faults, system and settings. If nothing varies, each side is one group,
//! even if the two have different names.

use super::Entry;
use super::circumstances::MACHINE;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Pair<'a> {
    pub name: String,
    pub base: Vec<&'a Entry>,
    pub new: Vec<&'a Entry>,
}

/// Returns the matching groups, and the name and the side of each group without a counterpart.
pub(super) fn matched<'a>(
    base: &'a [Entry],
    new: &'a [Entry],
) -> (Vec<Pair<'a>>, Vec<(String, &'static str)>) {
    let varied: BTreeSet<String> = varied(base).union(&varied(new)).cloned().collect();
    if varied.is_empty() && !base.is_empty() {
        let pair = Pair {
            name: String::new(),
            base: base.iter().collect(),
            new: new.iter().collect(),
        };
        return (vec![pair], Vec::new());
    }
    let (base_groups, mut new_groups) = (groups(base, &varied), groups(new, &varied));
    let mut pairs = Vec::new();
    let mut unmatched = Vec::new();
    for (name, base) in base_groups {
        match new_groups.remove(&name) {
            Some(new) => pairs.push(Pair { name, base, new }),
            None => unmatched.push((name, "the base")),
        }
    }
    unmatched.extend(new_groups.into_keys().map(|name| (name, "the new runs")));
    (pairs, unmatched)
}

fn properties(entry: &Entry) -> BTreeMap<String, String> {
    let load = entry.circumstances.iter();
    let mut properties: BTreeMap<String, String> = load
        .filter(|(name, _)| !name.starts_with(MACHINE))
        .chain(&entry.subject)
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    properties.insert("name".into(), entry.results.run.name.clone());
    properties
}

/// Returns the names of the properties that vary among the runs of a side.
fn varied(runs: &[Entry]) -> BTreeSet<String> {
    let all: Vec<BTreeMap<String, String>> = runs.iter().map(properties).collect();
    let names = all.iter().flat_map(BTreeMap::keys).unique();
    let differs = |name: &&String| {
        !all.iter()
            .map(|properties| properties.get(*name))
            .all_equal()
    };
    names.filter(differs).cloned().collect()
}

fn groups<'a>(runs: &'a [Entry], varied: &BTreeSet<String>) -> BTreeMap<String, Vec<&'a Entry>> {
    let mut groups: BTreeMap<String, Vec<&Entry>> = BTreeMap::new();
    for run in runs {
        let properties = properties(run);
        let mut labels = varied.iter().map(|name| {
            let value = properties.get(name).map_or("default", String::as_str);
            format!("{name} {value}")
        });
        let name = labels.join(", ");
        groups.entry(name).or_default().push(run);
    }
    groups
}
