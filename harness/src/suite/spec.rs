//! A suite and its tests, which are validated before anything runs.

use super::file;
use super::signature::Signature;
use crate::exit::{Failure, Result};
use crate::explore;
use crate::explore::known::file::KnownFindings;
use crate::run::checks::recovery;
use crate::run::load::workload;
use crate::run::prepare::{self, ValidatedTest};
use crate::series::part::Part;
use crate::spec::{Span, TestSpec};
use itertools::Itertools;
use nemesis::scenario::Scenario;
use results::suite::Expectations;
use std::path::{Path, PathBuf};

/// The field of a test that runs in every part.
pub(crate) const SPREAD: &str = "spread";

/// A named list of tests with their seeds and thresholds.
#[derive(Clone, Debug)]
pub(crate) struct TestSuite {
    pub name: String,
    /// Base seed for tests without explicit seeds. If `None`, each suite run uses new seeds.
    pub seed: Option<u64>,
    /// How often a seed that found a violation is rerun.
    pub reruns: u32,
    /// Maximum number of previously failing seeds to run first.
    pub corpus: usize,
    /// Time for shrinking violations in each suite run, or `None` for the default.
    pub shrink: Option<Span>,
    pub tests: Vec<TestCase>,
    /// The skipped tests with the reasons, one sentence each.
    pub left_out: Vec<String>,
}

/// A test of a suite.
#[derive(Clone, Debug)]
pub(crate) struct TestCase {
    /// The test spec, whose name is the name of the test.
    pub spec: TestSpec,
    pub seeds: Seeds,
    pub expect: Expectations,
    /// The check that is expected to find a violation, for a store or settings with a known bug.
    pub finds: Option<String>,
    /// Description of the known violation, for the scoreboard.
    pub known: Option<super::board::KnownViolation>,
    /// The release of the store to test. `binary` is its executable, unless that release is the installed one.
    pub release: Option<String>,
    pub binary: Option<PathBuf>,
    /// Set if the test is an exploration, which lasts for the `time` of its spec.
    pub exploration: Option<ExplorationOptions>,
}

/// What an exploration has in addition to its spec.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExplorationOptions {
    /// The kinds of fault and the scenarios that are left out.
    pub without: Vec<String>,
    /// The user's scenarios, each with its text.
    pub scenarios: Vec<(Scenario, String)>,
    /// The names of the scenarios to run. If empty, all run.
    pub only: Vec<String>,
    /// The known bug that the test must find or, if it is a control, must not find.
    pub signature: Option<Signature>,
    /// Whether a test that expects a bug passes beside other findings, as old releases have them.
    pub tolerates_others: bool,
    pub known: KnownFindings,
    /// Whether the store's documented trade-offs fail it too.
    pub is_strict: bool,
    /// The percentage of the crash points that a valid verdict needs, if it is not the default.
    pub min_coverage: Option<u32>,
    /// Whether it runs in every part of the suite, and in which one it does now.
    pub is_spread: bool,
    pub part: Option<Part>,
}

impl ExplorationOptions {
    pub(super) fn scenario_names(&self) -> Vec<String> {
        let scenarios = self.scenarios.iter();
        scenarios
            .map(|(scenario, _)| scenario.name().to_owned())
            .collect()
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Seeds {
    /// This many seeds, derived from the suite's seed.
    Derived(u32),
    These(Vec<u64>),
}

/// Command-line overrides that apply to the whole suite.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    pub env: Option<String>,
    /// Settings in the form `key=value`.
    pub settings: Vec<String>,
    /// Names of the tests to run. If empty, all tests run.
    pub only: Vec<String>,
    pub part: Option<Part>,
    pub reruns: Option<u32>,
    pub repeats: Option<u32>,
    /// Directory that holds the releases. If `None`, releases are not looked up.
    pub releases: Option<PathBuf>,
    /// Whether to keep the tests whose executables are not installed.
    pub keep_missing: bool,
}

/// What decides the specs of a suite, besides its file and the [`Overrides`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Resolution {
    pub system: Option<String>,
    pub inventory: Option<PathBuf>,
    /// Whether to ignore the defaults of stores, as a suite run did that 0.2.0 or an earlier release has started.
    pub is_earlier: bool,
}

impl TestSuite {
    pub fn read(path: &Path, overrides: &Overrides, resolution: &Resolution) -> Result<Self> {
        let text = crate::spec::settings(path)?;
        file::read(&text, &path.display().to_string(), overrides, resolution)
            .map_err(Failure::usage)
    }

    /// Parses a suite. `origin` is the path of its file, for error messages and relative paths.
    #[cfg(test)]
    pub fn parse(text: &str, origin: &str, overrides: &Overrides) -> Result<Self> {
        file::read(text, origin, overrides, &Resolution::default()).map_err(Failure::usage)
    }

    /// Validates every test as far as possible without starting anything. Returns the test that determines the
    /// environment: one with servers, if there is any.
    pub fn check(&self, binary: Option<&PathBuf>, origin: &str) -> Result<ValidatedTest> {
        let has_servers = |checked: &ValidatedTest| checked.system.servers().is_some();
        let representative = self
            .validate(binary, origin)?
            .into_iter()
            .find_or_last(has_servers);
        representative
            .ok_or_else(|| Failure::usage(format!("{origin}: tests: there are no tests to run")))
    }

    /// Returns a sentence that names the settings in which tests with thresholds differ from their stores' own defaults.
    pub fn deviations(&self, binary: Option<&PathBuf>, origin: &str) -> Result<Option<String>> {
        let tests = self.tests.iter().zip(self.validate(binary, origin)?);
        let measured = tests.filter(|(test, _)| !test.expect.is_empty());
        let keys = measured.flat_map(|(_, checked)| checked.system.deviations());
        let keys = keys.map(|deviation| deviation.key).unique().join(", ");
        Ok((!keys.is_empty()).then(|| format!("These settings are not the store's own defaults: {keys}. The report of each run has their values.")))
    }

    fn validate(&self, binary: Option<&PathBuf>, origin: &str) -> Result<Vec<ValidatedTest>> {
        let mut all = Vec::new();
        for test in &self.tests {
            test.check_finds(origin)?;
            let binary = binary.or(test.binary.as_ref()).cloned();
            let checked = if test.is_exploration() {
                let spec = test.exploration_spec();
                spec.and_then(|spec| prepare::check_explorable(spec, binary))
            } else {
                prepare::validate(test.spec.clone(), binary)
            };
            let name = test.name();
            all.push(
                checked
                    .map_err(|failure| failure.context(format_args!("{origin}: test {name}")))?,
            );
        }
        Ok(all)
    }
}

impl TestCase {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    pub(super) fn is_exploration(&self) -> bool {
        self.exploration.is_some()
    }

    /// Returns the base spec that the rounds of the exploration share.
    pub(super) fn exploration_spec(&self) -> Result<TestSpec> {
        explore::base_spec(self.spec.clone())
    }

    /// Returns the spec as it is recorded in the plan of a suite run.
    pub(super) fn planned_spec(&self) -> Result<serde_json::Value> {
        let mut spec = if self.is_exploration() {
            self.exploration_spec()?
        } else {
            self.spec.clone()
        };
        if let Some(release) = &self.release {
            super::releases::remove_directory(&mut spec, release);
        }
        // The default is left out, so that a test keeps its history and an earlier suite run can be resumed.
        if !self.is_exploration() && spec.filesystem == Some(testbed::disk::Filesystem::Ordered) {
            spec.filesystem = None;
        }
        let mut fields = serde_json::to_value(spec)?;
        let Some(options) = &self.exploration else {
            return Ok(fields);
        };
        fields["explore"] = self.spec.time.to_string().into();
        for (field, names) in [
            ("without", &options.without),
            ("scenarios", &options.scenario_names()),
            ("only", &options.only),
        ] {
            if !names.is_empty() {
                fields[field] = names.clone().into();
            }
        }
        if options.is_spread {
            fields[SPREAD] = true.into();
        }
        if let Some(signature) = &options.signature {
            fields["signature"] = signature.texts.clone().into();
            if !signature.logged.is_empty() {
                fields["logged"] = signature.logged.clone().into();
            }
        }
        Ok(fields)
    }

    /// Verifies that `finds` names one of this test's checks.
    fn check_finds(&self, origin: &str) -> Result<()> {
        let Some(expected_check) = &self.finds else {
            return Ok(());
        };
        let checkers = workload::checkers(&self.spec.workloads)?;
        let names: Vec<&str> = checkers
            .iter()
            .map(|checker| checker.name())
            .chain(self.spec.compare_replicas.then_some("replicas"))
            .chain([recovery::CHECK, recovery::STATUS_CHECK])
            .chain(
                ["crashes", "log-patterns", "digest"]
                    .into_iter()
                    .filter(|_| self.is_exploration()),
            )
            .collect();
        if names.contains(&expected_check.as_str()) {
            Ok(())
        } else {
            Err(Failure::usage(format!(
                "{origin}: test {}: finds: `{expected_check}` is not a check of this test; its checks are {}",
                self.name(),
                names.join(", ")
            )))
        }
    }

    /// Returns a hash of the load and the faults, as far as they affect metrics. The store's settings are excluded, so
    /// that their effect shows up in trends.
    pub fn load(&self) -> String {
        let TestSpec {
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

    /// Returns the seeds of the test's planned runs.
    pub fn seeds(&self, suite_seed: u64) -> Vec<u64> {
        match &self.seeds {
            Seeds::These(seeds) => seeds.clone(),
            Seeds::Derived(repeats) => (0..*repeats)
                .map(|n| self.derived(suite_seed, u64::from(n)))
                .collect(),
        }
    }

    /// Returns the n-th seed of a test without explicit seeds. It does not depend on the other tests of the suite.
    pub fn derived(&self, suite_seed: u64, n: u64) -> u64 {
        // Keep the seed short enough to type.
        (workloads::seed::derive(suite_seed, self.name()) % 1_000_000_000) + n
    }
}

#[cfg(test)]
mod tests;
