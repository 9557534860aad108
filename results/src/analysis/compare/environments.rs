//! What an environment costs: the same store, settings, load, faults and seeds on both sides, in different environments.
//! Then the machines belong to what is compared.

use super::Entry;
use super::circumstances::{self, BOOTS, Difference, MACHINE};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The name of this circumstance.
pub const ENVIRONMENT: &str = "host: environment";

/// Two environments, when nothing else differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environments {
    pub base: String,
    pub new: String,
    /// All nodes of both sides ran on one machine, and the machine did not start anew in between. Otherwise they may have
    /// run on several.
    pub one_machine: bool,
}

/// How runs of two environments stand to each other.
pub(super) enum Found {
    /// They ran in the same, or one side in several.
    None,
    /// Nothing else differs.
    Alone(Environments),
    /// These differ as well, so that nobody could tell what comes from where.
    Among(Vec<String>),
}

impl Found {
    /// What a refusal adds, so that the next comparison can be one of environments.
    pub fn hint(&self) -> String {
        match self {
            Found::Among(others) => format!(
                "; environments are compared where all else is alike, but these differ as well: {}",
                others.join(", ")
            ),
            Found::None | Found::Alone(_) => String::new(),
        }
    }
}

pub(super) fn find(base: &[&Entry], new: &[&Entry]) -> Found {
    let (Some(ours), Some(theirs)) = (environment(base), environment(new)) else {
        return Found::None;
    };
    if ours == theirs {
        return Found::None;
    }
    let seeds = |side: &[&Entry]| -> BTreeSet<u64> {
        side.iter().map(|entry| entry.results.seed).collect()
    };
    let mut others: Vec<String> = circumstances::load(base, new)
        .into_iter()
        .chain(circumstances::subject(base, new, false))
        .map(|difference| difference.name)
        .collect();
    if seeds(base) != seeds(new) {
        others.push("seeds".into());
    }
    if !others.is_empty() {
        return Found::Among(others);
    }
    Found::Alone(Environments {
        base: ours.to_owned(),
        new: theirs.to_owned(),
        one_machine: is_one_machine(base.iter().chain(new)),
    })
}

/// Whether all nodes of all runs were on one machine, as far as it is known.
fn is_one_machine<'a>(runs: impl Iterator<Item = &'a &'a Entry>) -> bool {
    let mut boots = runs.map(|entry| entry.circumstances.get(BOOTS));
    // Of several machines the boots stand side by side.
    matches!(boots.all_equal_value(), Ok(Some(one)) if !one.is_empty() && !one.contains(' '))
}

/// That of all runs of a side, if they have one.
fn environment<'a>(side: &[&'a Entry]) -> Option<&'a str> {
    let mut named = side
        .iter()
        .map(|entry| entry.circumstances.get(ENVIRONMENT));
    Some(named.all_equal_value().ok()??)
}

impl Environments {
    /// What is compared: the environments by their names, and what is known to differ of their machines.
    pub(super) fn subject(&self, base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
        let environment = Difference {
            name: "environment".into(),
            base: self.base.clone(),
            new: self.new.clone(),
        };
        let told = |side: &[&Entry], name: &str| {
            side.iter()
                .all(|entry| entry.circumstances.contains_key(name))
        };
        let mut found = vec![environment];
        for mut difference in circumstances::machine(base, new) {
            let name = std::mem::take(&mut difference.name);
            let sides = [(base, &mut difference.base), (new, &mut difference.new)];
            let mut both = true;
            for (side, value) in sides {
                if !told(side, &name) {
                    // A node without a machine of its own is on that of the controller.
                    *value = "the controller's machine".into();
                    both = false;
                }
            }
            // Of one machine nothing is told twice.
            if name != ENVIRONMENT && (both || !self.one_machine) {
                difference.name = name.trim_start_matches(MACHINE).to_owned();
                found.push(difference);
            }
        }
        found
    }

    /// How the rows are to be read.
    pub fn sentence(&self) -> String {
        let machines = match self.one_machine {
            true => "all nodes of both ran on one machine, which they shared",
            false => "their machines may differ as well, and are part of it",
        };
        format!(
            "the environment differs, all else is alike: the changes are what {} costs over {}; {machines}",
            self.new, self.base
        )
    }
}
