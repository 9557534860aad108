//! Which functions of a traced server have run, and the injections at them.

use crate::records::explore::{Injection, Outcome};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

type Packages = BTreeMap<String, BTreeMap<String, bool>>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct FunctionCoverage {
    /// Whether each function has run, by package and name. This includes the explorations that it continues.
    pub packages: Packages,
    /// The functions at which an injection has had a verdict.
    pub tried: BTreeSet<String>,
}

impl FunctionCoverage {
    pub(crate) fn is_empty(&self) -> bool {
        self.packages.is_empty() && self.tried.is_empty()
    }

    /// Returns the functions that have run.
    pub fn reached(&self) -> BTreeSet<String> {
        let reached = self
            .packages
            .values()
            .flatten()
            .filter(|(_, has_run)| **has_run);
        reached.map(|(name, _)| name.clone()).collect()
    }

    /// Returns the part of a listing that it does not know yet.
    pub fn news(&self, mut listing: Packages) -> Packages {
        listing.retain(|package, functions| {
            let known = |name: &String| self.packages.get(package)?.get(name).copied();
            functions.retain(|name, has_run| known(name) < Some(*has_run));
            !functions.is_empty()
        });
        listing
    }

    pub(super) fn add(&mut self, listing: &Packages, earlier: &BTreeSet<String>) {
        for (package, functions) in listing {
            let known = self.packages.entry(package.clone()).or_default();
            for (name, has_run) in functions {
                *known.entry(name.clone()).or_default() |= *has_run || earlier.contains(name);
            }
        }
    }

    /// Counts an injection if it was at a function, and returns whether it was.
    pub(super) fn count(&mut self, injection: &Injection) -> bool {
        let function = injection.site.point.strip_prefix("before call ");
        let decided = function.filter(|_| injection.outcome != Outcome::Undecided);
        self.tried.extend(decided.map(str::to_owned));
        function.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn coverage_adds_up_over_parts_and_nights_but_only_for_the_functions_of_this_build() {
        let listing = |a, b, c| -> Packages {
            serde_json::from_value(json!({"p": {"a": a, "b": b, "c": c, "d": false}})).unwrap()
        };
        let (mut coverage, earlier) = (
            FunctionCoverage::default(),
            ["c".into(), "removed".into()].into(),
        );
        coverage.add(&listing(true, false, false), &earlier);
        assert_eq!(
            json!(coverage.news(listing(false, true, true))),
            json!({"p": {"b": true}})
        );
        coverage.add(&listing(false, true, false), &earlier);
        assert_eq!(coverage.packages, listing(true, true, true));
    }
}
