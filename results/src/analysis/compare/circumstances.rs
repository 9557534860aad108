//! What must be alike before two figures are held against each other, and what is the point of doing so.

use super::Entry;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Something that the sides do not have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    pub name: String,
    pub base: String,
    pub new: String,
}

/// Circumstances whose names begin so are never a matter of intention.
pub const MACHINE: &str = "host: ";

/// The boots of the machines that the nodes were on, which tell whether two runs were made on one machine. A machine that
/// has started anew is the same still, so they are never a difference.
pub const BOOTS: &str = "host: boots";

/// Why the runs of two sides can't be compared; none if they can.
pub fn refusal(base: &[&Entry], new: &[&Entry], intended: bool) -> Option<String> {
    let found = differences(base, new, |entry| &entry.circumstances);
    let refused: Vec<String> = found
        .iter()
        .filter(|difference| !intended || difference.name.starts_with(MACHINE))
        .map(
            |Difference { name, base, new }| match name.strip_prefix(MACHINE) {
                Some(name) => format!("different host: {name} {base} and {new}"),
                None => format!("different {name}: {base} and {new}"),
            },
        )
        .collect();
    (!refused.is_empty()).then(|| refused.join("; "))
}

/// What differs of the load, the faults and the versions.
pub(super) fn load(base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.circumstances);
    found.retain(|difference| !difference.name.starts_with(MACHINE));
    found
}

/// What differs of the machines; names begin as circumstances do.
pub(super) fn machine(base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.circumstances);
    found.retain(|difference| difference.name.starts_with(MACHINE));
    found
}

/// What is the same in all of these runs.
pub(super) fn common<'a>(mut runs: impl Iterator<Item = &'a Entry>) -> BTreeMap<String, String> {
    let mut common = runs
        .next()
        .map(|run| run.circumstances.clone())
        .unwrap_or_default();
    for run in runs {
        common.retain(|name, value| name != BOOTS && run.circumstances.get(name) == Some(value));
    }
    common
}

/// What is compared.
pub fn subject(base: &[&Entry], new: &[&Entry], intended: bool) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.subject);
    if intended {
        found.extend(load(base, new));
    }
    found
}

/// By name: the values of both sides, where they are not one and the same.
fn differences(
    base: &[&Entry],
    new: &[&Entry],
    of: impl Fn(&Entry) -> &BTreeMap<String, String>,
) -> Vec<Difference> {
    let names: BTreeSet<&String> = base
        .iter()
        .chain(new)
        .flat_map(|entry| of(entry).keys())
        .filter(|name| *name != BOOTS)
        .collect();
    let values = |side: &[&Entry], name: &String| {
        let value = |entry: &&Entry| of(entry).get(name).cloned().unwrap_or("default".into());
        BTreeSet::from_iter(side.iter().map(value))
    };
    let both = names
        .into_iter()
        .map(|name| (name, values(base, name), values(new, name)));
    // Mixed runs on one side are no less of a difference.
    both.filter(|(_, base, new)| base != new || base.len() > 1)
        .map(|(name, base, new)| Difference {
            name: name.clone(),
            base: base.iter().join(" or "),
            new: new.iter().join(" or "),
        })
        .collect()
}
