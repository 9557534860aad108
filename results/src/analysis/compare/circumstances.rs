//! Finds the differences between the two sides of a comparison: in their circumstances, which must match, and in the
//! subject that is being compared.

use super::Entry;
use itertools::Itertools;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A property whose value differs between the sides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    pub name: String,
    pub base: String,
    pub new: String,
}

/// Prefix of the circumstances that describe the machine.
pub const MACHINE: &str = "host: ";

/// The boot IDs of the nodes' machines, which show whether two runs used the same machine. They never count as a
/// difference, because a rebooted machine is still the same machine.
pub const BOOTS: &str = "host: boots";

/// Returns the reason why the two sides cannot be compared, or `None` if they can.
pub fn refusal(base: &[&Entry], new: &[&Entry], intended: bool) -> Option<String> {
    if intended {
        return None;
    }
    let found = differences(base, new, |entry| &entry.circumstances);
    let refused: Vec<String> = found
        .iter()
        .map(
            |Difference { name, base, new }| match name.strip_prefix(MACHINE) {
                Some(name) => format!("different host: {name} {base} and {new}"),
                None => format!("different {name}: {base} and {new}"),
            },
        )
        .collect();
    (!refused.is_empty()).then(|| refused.join("; "))
}

/// Returns the differences in load, faults and versions.
pub(super) fn load(base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.circumstances);
    found.retain(|difference| !difference.name.starts_with(MACHINE));
    found
}

/// Returns the differences between the machines. Their names keep the [`MACHINE`] prefix.
pub(super) fn machine(base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.circumstances);
    found.retain(|difference| difference.name.starts_with(MACHINE));
    found
}

/// Returns the circumstances that all of these runs share.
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

/// Returns the differences that are being compared. With `intended`, they include those of the load and the machine.
pub fn subject(base: &[&Entry], new: &[&Entry], intended: bool) -> Vec<Difference> {
    let mut found = differences(base, new, |entry| &entry.subject);
    if intended {
        found.extend(load(base, new));
        found.extend(machine(base, new));
    }
    found
}

/// Returns whether these are sizes of a machine's memory that differ only by what its kernel reserves, which changes from boot to boot.
fn is_same_memory<'a>(name: &str, values: impl Iterator<Item = &'a String>) -> bool {
    const MAX_RATIO: f64 = 1.01;
    if name.strip_prefix(MACHINE) != Some("memory") {
        return false;
    }
    let sizes: Option<Vec<f64>> = values
        .map(|value| value.strip_suffix(" kB")?.parse().ok())
        .collect();
    let range = sizes.and_then(|sizes| sizes.into_iter().minmax().into_option());
    range.is_some_and(|(min, max)| max <= MAX_RATIO * min)
}

/// Returns the properties that do not have the same value in all runs of both sides.
fn differences(
    base: &[&Entry],
    new: &[&Entry],
    properties: impl Fn(&Entry) -> &BTreeMap<String, String>,
) -> Vec<Difference> {
    let names: BTreeSet<&String> = base
        .iter()
        .chain(new)
        .flat_map(|entry| properties(entry).keys())
        .filter(|name| *name != BOOTS)
        .collect();
    let values = |side: &[&Entry], name: &String| {
        let value = |entry: &&Entry| {
            properties(entry)
                .get(name)
                .cloned()
                .unwrap_or("default".into())
        };
        BTreeSet::from_iter(side.iter().map(value))
    };
    let values_by_name = names
        .into_iter()
        .map(|name| (name, values(base, name), values(new, name)));
    // Different values within one side also count as a difference.
    values_by_name
        .filter(|(_, base, new)| base != new || base.len() > 1)
        .filter(|(name, base, new)| !is_same_memory(name, base.iter().chain(new)))
        .map(|(name, base, new)| Difference {
            name: name.clone(),
            base: base.iter().join(" or "),
            new: new.iter().join(" or "),
        })
        .collect()
}
