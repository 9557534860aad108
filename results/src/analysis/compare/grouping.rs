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

/// Returns the matching groups, and a sentence for each group without a counterpart.
pub(super) fn matched<'a>(base: &'a [Entry], new: &'a [Entry]) -> (Vec<Pair<'a>>, Vec<String>) {
    let varied: BTreeSet<String> = varied(base).union(&varied(new)).cloned().collect();
    if varied.is_empty() {
        let pair = Pair {
            name: String::new(),
            base: base.iter().collect(),
            new: new.iter().collect(),
        };
        return (vec![pair], Vec::new());
    }
    let (ours, mut theirs) = (groups(base, &varied), groups(new, &varied));
    let mut pairs = Vec::new();
    let mut left_out = Vec::new();
    for (name, base) in ours {
        match theirs.remove(&name) {
            Some(new) => pairs.push(Pair { name, base, new }),
            None => left_out.push(format!("{name}: only in the base")),
        }
    }
    left_out.extend(
        theirs
            .keys()
            .map(|name| format!("{name}: only in the new runs")),
    );
    (pairs, left_out)
}

fn marks(entry: &Entry) -> BTreeMap<String, String> {
    let load = entry.circumstances.iter();
    let mut marks: BTreeMap<String, String> = load
        .filter(|(name, _)| !name.starts_with(MACHINE))
        .chain(&entry.subject)
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    marks.insert("name".into(), entry.results.run.name.clone());
    marks
}

/// Returns the names of the properties that vary among the runs of a side.
fn varied(runs: &[Entry]) -> BTreeSet<String> {
    let all: Vec<BTreeMap<String, String>> = runs.iter().map(marks).collect();
    let names = all.iter().flat_map(BTreeMap::keys).unique();
    let differs = |name: &&String| !all.iter().map(|marks| marks.get(*name)).all_equal();
    names.filter(differs).cloned().collect()
}

fn groups<'a>(runs: &'a [Entry], varied: &BTreeSet<String>) -> BTreeMap<String, Vec<&'a Entry>> {
    let mut groups: BTreeMap<String, Vec<&Entry>> = BTreeMap::new();
    for run in runs {
        let marks = marks(run);
        let mut named = varied.iter().map(|name| {
            let value = marks.get(name).map_or("default", String::as_str);
            format!("{name} {value}")
        });
        let name = named.join(", ");
        groups.entry(name).or_default().push(run);
    }
    groups
}
