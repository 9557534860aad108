//! A suite and its tests. What is wrong with them is refused before anything runs.

use super::file;
use crate::campaigns::explore;
use crate::campaigns::part::Part;
use crate::exit::{Failure, Result};
use crate::run::prepare::{self, Checked};
use crate::run::recovery;
use crate::run::workload;
use crate::spec::{Setting, Span, Spec};
use itertools::Itertools;
use results::suite::Expectations;
use std::path::{Path, PathBuf};

/// Key in the settings of a test's spec that marks the test as an exploration. Its value lists the excluded faults. [`Test`]
/// cannot get new fields without breaking struct literals.
const EXPLORE: &str = "suite:explore";

/// A suite.
#[derive(Clone, Debug)]
pub struct Suite {
    pub name: String,
    /// Fixes the seeds of tests that name none; absent: other seeds every night.
    pub seed: Option<u64>,
    /// A seed with a violation runs so often again.
    pub reruns: u32,
    /// At most so many seeds that failed before run first.
    pub corpus: usize,
    /// Time of a night for shrinking its violations; absent: the usual.
    pub shrink: Option<Span>,
    pub tests: Vec<Test>,
    /// Tests that are left out, and why, one sentence each.
    pub left_out: Vec<String>,
}

/// A test of a suite.
#[derive(Clone, Debug)]
pub struct Test {
    /// Its name is that of the test.
    pub spec: Spec,
    pub seeds: Seeds,
    pub expect: Expectations,
    /// The check that has to prove a violation: of a store and settings that are known to be wrong.
    pub finds: Option<String>,
    /// What it finds, for the board.
    pub known: Option<super::board::Known>,
    /// The release of the store that it is about, and its program unless that is the installed one.
    pub release: Option<String>,
    pub binary: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Seeds {
    /// So many, derived from the suite's.
    Derived(u32),
    These(Vec<u64>),
}

/// What flags change in every test.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    pub env: Option<String>,
    /// `key=value`.
    pub settings: Vec<String>,
    /// Names of the tests to run; empty: all.
    pub only: Vec<String>,
    pub part: Option<Part>,
    pub reruns: Option<u32>,
    pub repeats: Option<u32>,
    /// The folder of releases. None: no programs are looked for.
    pub releases: Option<PathBuf>,
    /// Tests stay whose programs are not on this machine.
    pub keep_missing: bool,
}

impl Suite {
    pub fn read(path: &Path, overrides: &Overrides) -> Result<Self> {
        let text = crate::spec::settings(path)?;
        Self::parse(&text, &path.display().to_string(), overrides)
    }

    /// Parses a suite that came from `origin`.
    pub fn parse(text: &str, origin: &str, overrides: &Overrides) -> Result<Self> {
        file::read(text, origin, overrides).map_err(Failure::usage)
    }

    /// Checks every test as far as possible without starting anything. Returns the test that decides on the
    /// environment: one that has servers, if any has.
    pub fn check(&self, binary: Option<&PathBuf>, origin: &str) -> Result<Checked> {
        let mut all = Vec::new();
        for test in &self.tests {
            test.check_finds(origin)?;
            let binary = binary.or(test.binary.as_ref()).cloned();
            let checked = if test.is_exploration() {
                let spec = test.exploration_spec();
                spec.and_then(|spec| prepare::check_explorable(spec, binary))
            } else {
                prepare::check(test.spec.clone(), binary)
            };
            let name = test.name();
            all.push(checked.map_err(|failure| failure.of(format_args!("{origin}: test {name}")))?);
        }
        let has_servers = |checked: &Checked| checked.system.servers().is_some();
        let decisive = all.into_iter().find_or_last(has_servers);
        decisive.ok_or_else(|| Failure::usage(format!("{origin}: tests: there is none")))
    }
}

impl Test {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Returns whether it is an exploration that lasts for the `time` of its spec.
    pub(super) fn is_exploration(&self) -> bool {
        self.spec.settings.contains_key(EXPLORE)
    }

    pub(super) fn mark_as_exploration(&mut self, excluded_faults: &[String]) {
        let settings = &mut self.spec.settings;
        settings.insert(EXPLORE.into(), Setting(excluded_faults.join(",")));
    }

    /// Returns the kinds of fault that its exploration does not inject.
    pub(super) fn excluded_faults(&self) -> Vec<String> {
        let lists = self.spec.settings.get(EXPLORE).into_iter();
        lists
            .flat_map(|list| list.0.split_terminator(','))
            .map(str::to_owned)
            .collect()
    }

    /// Returns what the rounds of its exploration have in common.
    pub(super) fn exploration_spec(&self) -> Result<Spec> {
        let mut spec = self.spec.clone();
        spec.settings.remove(EXPLORE);
        explore::base_spec(spec)
    }

    /// Returns its spec as the plan of a night records it.
    pub(super) fn planned_spec(&self) -> Result<serde_json::Value> {
        let mut spec = if self.is_exploration() {
            self.exploration_spec()?
        } else {
            self.spec.clone()
        };
        // Where a release is kept differs between machines.
        if self.release.is_some() {
            spec.settings.remove(super::releases::HOME);
        }
        let mut fields = serde_json::to_value(spec)?;
        if !self.is_exploration() {
            return Ok(fields);
        }
        fields["explore"] = self.spec.time.to_string().into();
        let without = self.excluded_faults();
        if !without.is_empty() {
            fields["without"] = without.into();
        }
        Ok(fields)
    }

    /// The check that has to find a violation must be one that judges this test.
    fn check_finds(&self, origin: &str) -> Result<()> {
        let Some(wanted) = &self.finds else {
            return Ok(());
        };
        let checkers = workload::checkers(&self.spec.workloads)?;
        let names: Vec<&str> = checkers
            .iter()
            .map(|checker| checker.name())
            .chain(self.spec.compare_replicas.then_some("replicas"))
            .chain([recovery::CHECK, recovery::STATUS_CHECK])
            .chain(self.is_exploration().then_some("crashes"))
            .collect();
        match names.contains(&wanted.as_str()) {
            true => Ok(()),
            false => Err(Failure::usage(format!(
                "{origin}: test {}: finds: `{wanted}` does not judge it; these do: {}",
                self.name(),
                names.join(", ")
            ))),
        }
    }

    /// Tells loads and faults apart, as far as measures depend on them. Settings are the store's: what they change is to be seen.
    pub fn load(&self) -> String {
        let Spec {
            system,
            nodes,
            workloads,
            prefill,
            nemesis,
            time,
            rate,
            clients,
            ..
        } = &self.spec;
        let faults = self
            .spec
            .schedule
            .iter()
            .map(|fault| (fault.kind, &fault.target, fault.duration_ms));
        let background = self
            .spec
            .background
            .as_ref()
            .map(|writes| (writes.rate, writes.value));
        let load = serde_json::json!([
            system,
            nodes,
            workloads,
            prefill,
            background,
            nemesis,
            Vec::from_iter(faults),
            time,
            rate,
            clients
        ]);
        format!("{:016x}", workloads::seed::derive(0, &load.to_string()))
    }

    /// The seeds of its planned runs.
    pub fn seeds(&self, of_suite: u64) -> Vec<u64> {
        match &self.seeds {
            Seeds::These(seeds) => seeds.clone(),
            Seeds::Derived(repeats) => (0..*repeats)
                .map(|n| self.derived(of_suite, u64::from(n)))
                .collect(),
        }
    }

    /// The n-th seed of a test that names none. Other tests in the suite don't change it.
    pub fn derived(&self, of_suite: u64, n: u64) -> u64 {
        // Short enough to be typed again.
        (workloads::seed::derive(of_suite, self.name()) % 1_000_000_000) + n
    }
}

#[cfg(test)]
mod tests;
