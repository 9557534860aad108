//! Detects comparisons that measure the overhead of an environment: both sides have the same store, settings, load,
//! faults and seeds, but different environments. The machines are then part of what is compared.

use super::Entry;
use super::circumstances::{self, BOOTS, Difference, MACHINE};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeSet;

/// Name of the circumstance that holds the environment.
pub const ENVIRONMENT: &str = "host: environment";

/// The environments of two sides that differ in nothing else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Environments {
    pub base: String,
    pub new: String,
    /// Whether all nodes of both sides ran on one machine without a reboot in between. If not, they may have run on
    /// several.
    pub one_machine: bool,
}

/// How the environments of the two sides relate.
pub(super) enum Found {
    /// Both sides used the same environment, or one side used several.
    None,
    /// Only the environments differ.
    OnlyDifference(Environments),
    /// These properties differ as well, so an effect cannot be attributed to the environment.
    Confounded(Vec<String>),
}

impl Found {
    /// Returns a suffix for the refusal that explains how to make the environments comparable.
    pub fn hint(&self) -> String {
        match self {
            Found::Confounded(others) => format!(
                "; environments can be compared only if everything else is equal, but these differ as well: {}",
                others.join(", ")
            ),
            Found::None | Found::OnlyDifference(_) => String::new(),
        }
    }
}

pub(super) fn find(base: &[&Entry], new: &[&Entry]) -> Found {
    let (Some(base_environment), Some(new_environment)) = (environment(base), environment(new))
    else {
        return Found::None;
    };
    if base_environment == new_environment {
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
        return Found::Confounded(others);
    }
    Found::OnlyDifference(Environments {
        base: base_environment.to_owned(),
        new: new_environment.to_owned(),
        one_machine: is_one_machine(base.iter().chain(new)),
    })
}

/// Returns whether all nodes of all runs are known to have run on one machine.
fn is_one_machine<'a>(runs: impl Iterator<Item = &'a &'a Entry>) -> bool {
    let mut boots = runs.map(|entry| entry.circumstances.get(BOOTS));
    // The boot IDs of several machines are separated by spaces.
    matches!(boots.all_equal_value(), Ok(Some(boot_ids)) if !boot_ids.is_empty() && !boot_ids.contains(' '))
}

/// Returns the environment that all runs of a side share, if any.
fn environment<'a>(side: &[&'a Entry]) -> Option<&'a str> {
    let mut environments = side
        .iter()
        .map(|entry| entry.circumstances.get(ENVIRONMENT));
    Some(environments.all_equal_value().ok()??)
}

impl Environments {
    /// Returns the differences that are being compared: the environments, and the known differences between their
    /// machines.
    pub(super) fn subject(&self, base: &[&Entry], new: &[&Entry]) -> Vec<Difference> {
        let environment = Difference {
            name: "environment".into(),
            base: self.base.clone(),
            new: self.new.clone(),
        };
        let is_recorded = |side: &[&Entry], name: &str| {
            side.iter()
                .all(|entry| entry.circumstances.contains_key(name))
        };
        let mut found = vec![environment];
        for mut difference in circumstances::machine(base, new) {
            let name = std::mem::take(&mut difference.name);
            let sides = [(base, &mut difference.base), (new, &mut difference.new)];
            let mut both_recorded = true;
            for (side, value) in sides {
                if !is_recorded(side, &name) {
                    // A node without its own machine runs on the controller's.
                    *value = "the controller's machine".into();
                    both_recorded = false;
                }
            }
            // If there is only one machine, omit the facts that only one side has recorded about it.
            if name != ENVIRONMENT && (both_recorded || !self.one_machine) {
                difference.name = name.trim_start_matches(MACHINE).to_owned();
                found.push(difference);
            }
        }
        found
    }

    /// Explains how to interpret the results.
    pub fn sentence(&self) -> String {
        let machines = if self.one_machine {
            "all nodes of both ran on one machine, which they shared"
        } else {
            "their machines may differ as well, which is included in the changes"
        };
        format!(
            "only the environment differs, so the changes are the overhead of {} over {}; {machines}",
            self.new, self.base
        )
    }
}
