//! The released [`Spec`], and the structs of stored runs that contain one.

use super::convert_all;
use crate::commands::test::Test;
use crate::exit::Result;
use crate::flags::Deployment;
use crate::spec::files::{UsedFile, copy_description};
use crate::spec::load::LoadRule;
use crate::spec::repeat::RepeatedRun;
use crate::spec::stored::SavedSpec;
use crate::spec::{Background, Setting, Size, Span, TestSpec};
use nemesis::PlannedFault;
use results::{Marks, Method, Program, Run, RunDir};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use systems::System;
use systems::described::Description;
use testbed::disk::Filesystem;

/// The key under which released code finds the field `filesystem` in [`Spec::settings`].
const FILESYSTEM: &str = "spec:filesystem";

/// All settings of a run, as in `docs/spec.md`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "TestSpec", into = "TestSpec")]
pub struct Spec {
    pub name: String,
    pub system: String,
    pub settings: BTreeMap<String, Setting>,
    pub env: String,
    pub inventory: Option<PathBuf>,
    pub nodes: usize,
    pub workloads: Vec<String>,
    pub prefill: Size,
    pub overwrites: Option<u64>,
    pub upkeep: Option<bool>,
    pub background: Option<Background>,
    pub upgrade_to: Option<PathBuf>,
    pub upgrade_once: bool,
    pub nemesis: Vec<String>,
    pub overlap: Option<usize>,
    pub schedule: Vec<PlannedFault>,
    pub stretch: Option<u32>,
    pub time: Span,
    pub rate: u64,
    pub clients: usize,
    pub load: Vec<LoadRule>,
    pub deadline: Span,
    pub probe_every: Span,
    pub status_every: Span,
    pub quiet: Span,
    pub compare_replicas: bool,
    pub check_time: Span,
    pub check_memory: Size,
    pub fail_fast: bool,
    pub min_ops: u64,
    pub seed: Option<u64>,
}

/// Implements both conversions, given the fields that have the same name and type in both structs.
macro_rules! convert_spec {
    ($($field:ident)+) => {
        impl From<TestSpec> for Spec {
            fn from(current: TestSpec) -> Self {
                let mut spec = Self {
                    upkeep: current.maintenance,
                    stretch: current.fault_time_scale,
                    quiet: current.quiet_period,
                    schedule: convert_all(&current.schedule),
                    $($field: current.$field),+
                };
                spec.set_filesystem(current.filesystem);
                spec
            }
        }

        impl From<Spec> for TestSpec {
            fn from(mut spec: Spec) -> Self {
                let filesystem = spec.filesystem();
                spec.set_filesystem(None);
                Self {
                    filesystem,
                    maintenance: spec.upkeep,
                    traffic: Vec::new(),
                    strict_logs: false,
                    bulk_writes: false,
                    ignored_errors: Vec::new(),
                    failure_rate: None,
                    explicit: Default::default(),
                    fault_time_scale: spec.stretch,
                    quiet_period: spec.quiet,
                    schedule: convert_all(&spec.schedule),
                    $($field: spec.$field),+
                }
            }
        }
    };
}

convert_spec! {
    name system settings env inventory nodes workloads prefill overwrites background upgrade_to upgrade_once nemesis overlap
    time rate clients load deadline probe_every status_every compare_replicas check_time check_memory fail_fast min_ops seed
}

impl Default for Spec {
    fn default() -> Self {
        TestSpec::default().into()
    }
}

impl Spec {
    pub(super) fn current(&self) -> TestSpec {
        self.clone().into()
    }

    pub(super) fn update<T>(&mut self, change: impl FnOnce(&mut TestSpec) -> T) -> T {
        let mut spec = self.current();
        let result = change(&mut spec);
        *self = spec.into();
        result
    }

    pub fn filesystem(&self) -> Option<Filesystem> {
        serde_yaml::from_str(&self.settings.get(FILESYSTEM)?.0).ok()
    }

    pub fn set_filesystem(&mut self, filesystem: Option<Filesystem>) {
        match filesystem {
            Some(level) => self
                .settings
                .insert(FILESYSTEM.into(), Setting(level.name().into())),
            None => self.settings.remove(FILESYSTEM),
        };
    }

    pub fn read(path: &Path) -> Result<Self> {
        TestSpec::read(path).map(Self::from)
    }

    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        TestSpec::parse(text, origin).map(Self::from)
    }

    pub fn has_field(name: &str) -> bool {
        TestSpec::has_field(name)
    }

    pub fn set(&mut self, assignment: &str) -> Result<()> {
        self.set_all(&[assignment.to_owned()])
    }

    pub fn set_all(&mut self, assignments: &[String]) -> Result<()> {
        self.update(|spec| spec.set_all(assignments))
    }

    pub fn validate(&self) -> Result<()> {
        self.current().validate()
    }

    pub fn check_budget(&self) -> checker::Budget {
        self.current().check_budget()
    }

    pub fn system_settings(&self) -> BTreeMap<String, String> {
        self.current().system_settings()
    }

    pub fn with_defaults_of(self, system: Option<&str>) -> Result<Self> {
        TestSpec::from(self)
            .with_defaults_of(system)
            .map(Self::from)
    }
}

impl Deployment {
    pub fn apply(&self, spec: &mut Spec) -> Result<()> {
        spec.update(|spec| self.apply_to(spec))
    }
}

impl Test {
    pub fn resolve(&self) -> Result<Spec> {
        self.to_spec().map(Spec::from)
    }
}

/// The `spec.yaml` of a run directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "SavedSpec", into = "SavedSpec")]
pub struct StoredSpec {
    pub spec: Spec,
    pub argv: Vec<String>,
    pub started_in: PathBuf,
    pub files: Vec<UsedFile>,
    pub host: BTreeMap<String, String>,
    redaction: crate::secrets::Redaction,
    pub run: Run,
    pub method: Method,
    pub marks: Marks,
}

convert_fields!(StoredSpec, SavedSpec: spec argv started_in files host redaction run method marks);

impl StoredSpec {
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        SavedSpec::parse(text, origin).map(Self::from)
    }

    pub fn read(directory: &RunDir) -> Result<Self> {
        SavedSpec::read(directory).map(Self::from)
    }

    pub fn yaml(&self) -> Result<String> {
        SavedSpec::from(self.clone()).yaml()
    }

    pub async fn save(&self, directory: &RunDir) -> Result<()> {
        SavedSpec::from(self.clone()).save(directory).await
    }
}

/// A stored run that has been loaded in order to repeat it.
pub struct Repeat {
    pub spec: Spec,
    loaded: RepeatedRun,
}

impl Repeat {
    pub fn load(text: &str, path: &Path) -> Option<Self> {
        let loaded = RepeatedRun::load(text, path)?;
        let spec = loaded.spec.clone().into();
        Some(Self { spec, loaded })
    }

    pub fn differences(
        mut self,
        spec: &Spec,
        system: &dyn System,
        program: Option<Program>,
    ) -> Vec<String> {
        self.loaded.spec = self.spec.into();
        self.loaded.differences(&spec.current(), system, program)
    }
}

pub fn save(description: &Description, spec: &Spec, run: &Path) -> Result<Vec<UsedFile>> {
    copy_description(description, &spec.current(), run)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_spec_loses_no_field_and_its_successor_hides_none() {
        let text = "{filesystem: posix, upkeep: true, stretch: 3, quiet: 7s, settings: {sync: never}, schedule: \
            [{kind: kill, target: matched, start_ms: 1, duration_ms: 1, when: {file: after sync log, skip: 2}}]}";
        let released = Spec::parse(text, "a.yaml").unwrap();
        assert_eq!(released.filesystem(), Some(Filesystem::Posix));
        assert_eq!(released.settings[FILESYSTEM].0, "posix");
        assert_eq!(
            (released.upkeep, released.stretch, released.quiet.millis()),
            (Some(true), Some(3), 7_000)
        );
        assert_eq!(released.system_settings().len(), 1);

        let current = released.current();
        assert_eq!(current, TestSpec::parse(text, "a.yaml").unwrap());
        assert_eq!(Vec::from_iter(current.settings.keys()), ["sync"]);
        assert_eq!(current.schedule[0].trigger.skip, Some(2));
        assert!(current.schedule[0].details.unknown.is_empty());
        assert_eq!(serde_json::json!(released), serde_json::json!(current));
    }
}
