//! Resolves a spec from its layers: the built-in defaults, the `defaults` of the store's description, the file, and the flags.
//!
//! A few fields that no layer gives are adapted to the store later. [`TestSpec::is_automatic`] is the one test for that.
//! A spec that shakedown has written is resolved already, and is read as it is.

use super::renamed::RENAMED;
use super::{TestSpec, repeat, settings};
use crate::exit::{Failure, Result};
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};
use std::path::Path;
use testbed::disk::Filesystem;

/// A field whose default is adapted to the store, or to an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Adaptable {
    Workloads,
    Prefill,
    Nemesis,
    Deadline,
    ProbeEvery,
    StatusEvery,
}

/// The fields that every release has written, whatever their values.
const ALWAYS_WRITTEN: [&str; 17] = [
    "name",
    "system",
    "settings",
    "env",
    "nodes",
    "workloads",
    "prefill",
    "nemesis",
    "time",
    "rate",
    "clients",
    "deadline",
    "probe_every",
    "status_every",
    "check_time",
    "check_memory",
    "min_ops",
];

impl Adaptable {
    fn from_name(name: &str) -> Option<Self> {
        serde_yaml::from_value(name.into()).ok()
    }

    fn has_default_in(self, spec: &TestSpec) -> bool {
        let default = TestSpec::default();
        match self {
            Self::Workloads => spec.workloads == default.workloads,
            Self::Prefill => spec.prefill == default.prefill,
            Self::Nemesis => spec.nemesis == default.nemesis,
            Self::Deadline => spec.deadline == default.deadline,
            Self::ProbeEvery => spec.probe_every == default.probe_every,
            Self::StatusEvery => spec.status_every == default.status_every,
        }
    }
}

impl TestSpec {
    /// Returns whether nobody has chosen this field, so that it may be adapted.
    pub fn is_automatic(&self, field: Adaptable) -> bool {
        field.has_default_in(self) && !self.explicit.contains(&field)
    }

    /// Like [`Self::is_automatic`], for any name of a field.
    pub fn is_automatic_field(&self, name: &str) -> bool {
        Adaptable::from_name(name).is_some_and(|field| self.is_automatic(field))
    }

    /// Records that the value of this field was chosen. Any value but the default shows that by itself, and is not recorded.
    pub fn make_explicit(&mut self, field: Adaptable) {
        if field.has_default_in(self) {
            self.explicit.insert(field);
        }
    }

    /// Like [`Self::make_explicit`], for any names of fields.
    pub fn mark_given<'a>(&mut self, names: impl IntoIterator<Item = &'a str>) {
        for field in names.into_iter().filter_map(Adaptable::from_name) {
            self.make_explicit(field);
        }
    }

    /// Reads a spec, and adds the defaults of its store. Errors name the file, line and column.
    pub fn read(path: &Path) -> Result<Self> {
        Self::read_for(path, None)
    }

    /// Like [`Self::read`], if a flag may replace the file's store with `system`.
    pub fn read_for(path: &Path, system: Option<&str>) -> Result<Self> {
        let (text, origin) = (settings(path)?, path.display().to_string());
        if let Some(repeat) = repeat::RepeatedRun::load(&text, path) {
            return Ok(repeat.spec);
        }
        // Such a file is more likely the output of a failed script than a request for the default test.
        if serde_yaml::from_str(&text).is_ok_and(|value: Value| value.is_null()) {
            return Err(Failure::usage(format!(
                "{origin}: the file is empty; write the fields of a test (docs/spec.md), or `{{}}` for the defaults"
            )));
        }
        let mut spec = Self::parse(&text, &origin)?;
        spec.resolve_paths(path);
        spec.fall_back_to_copy(path);
        let given: Mapping = text::yaml::parse(&text, &origin).unwrap_or_default();
        if is_resolved(&given) {
            return Ok(spec);
        }
        spec.mark_given(given.keys().filter_map(Value::as_str));
        let defaults = store_defaults(system.unwrap_or(&spec.system), &given)?;
        spec.with_fields(defaults)
    }

    /// Applies the `defaults` of a system's description. Flags are applied afterwards.
    pub fn with_defaults_of(self, system: Option<&str>) -> Result<Self> {
        self.with_fields(store_defaults(system.unwrap_or_default(), &Mapping::new())?)
    }

    fn with_fields(self, fields: Mapping) -> Result<Self> {
        if fields.is_empty() {
            return Ok(self);
        }
        let mut all: Mapping = serde_yaml::from_value(serde_yaml::to_value(self)?)?;
        for (name, value) in fields.clone() {
            super::renamed::replace_field(&mut all, name, value);
        }
        let mut spec: Self = serde_yaml::from_value(all.into())?;
        spec.mark_given(fields.keys().filter_map(Value::as_str));
        Ok(spec)
    }
}

/// Does for the fields of a suite's test or a sweep's base what [`TestSpec::read`] does for a file. Fields that are no valid
/// spec are left for the caller to report.
pub(crate) fn add_store_defaults(fields: &mut Mapping) -> Result<()> {
    let system = fields.get("system").and_then(Value::as_str);
    fields.extend(store_defaults(system.unwrap_or_default(), fields)?);
    if let Ok(mut spec) = serde_yaml::from_value::<TestSpec>(fields.clone().into()) {
        spec.mark_given(fields.keys().filter_map(Value::as_str));
        if !spec.explicit.is_empty() {
            fields.insert("explicit".into(), serde_yaml::to_value(spec.explicit)?);
        }
    }
    Ok(())
}

/// Returns whether these fields are those of a spec that shakedown has written.
pub(crate) fn is_resolved(fields: &Mapping) -> bool {
    fields.contains_key("spec") || ALWAYS_WRITTEN.iter().all(|name| fields.contains_key(name))
}

/// Returns the `defaults` of a system's description and the default file system, except for the fields that are given.
fn store_defaults(system: &str, given: &Mapping) -> Result<Mapping> {
    let mut defaults = Mapping::new();
    // This is not the default of the field itself, because a stored spec without it must repeat as it ran.
    if !given.contains_key("filesystem") {
        defaults.insert("filesystem".into(), Filesystem::Ordered.name().into());
    }
    // An invalid system is reported later, when the run is validated.
    let Ok(Some(description)) = systems::registry::described(system) else {
        return Ok(defaults);
    };
    for (name, value) in &description.defaults {
        serde_json::from_value::<TestSpec>(serde_json::json!({name: value}))
            .map_err(|error| Failure::usage(format!("{system}: defaults.{name}: {error}")))?;
        let has_other_name = RENAMED
            .other_name(name)
            .is_some_and(|other| given.contains_key(other));
        if !given.contains_key(name) && !has_other_name {
            defaults.insert(name.as_str().into(), serde_yaml::to_value(value)?);
        }
    }
    Ok(defaults)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, system: Option<&str>) -> TestSpec {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.yaml");
        std::fs::write(&path, text).unwrap();
        TestSpec::read_for(&path, system).unwrap()
    }

    #[test]
    fn a_store_has_the_same_defaults_wherever_it_is_named() {
        for description in systems::described::shipped::all() {
            let system = description.system.as_str();
            let named = |spec| TestSpec {
                system: system.to_owned(),
                ..spec
            };
            let by_flag = named(TestSpec::default().with_defaults_of(Some(system)).unwrap());
            assert_eq!(read(&format!("system: {system}"), None), by_flag);
            assert_eq!(named(read("system: etcd", Some(system))), by_flag);
            let mut fields = Mapping::from_iter([("system".into(), system.into())]);
            add_store_defaults(&mut fields).unwrap();
            assert_eq!(
                serde_yaml::from_value::<TestSpec>(fields.into()).unwrap(),
                by_flag
            );
        }
    }

    #[test]
    fn a_file_overrides_the_store_even_with_a_built_in_default_or_a_former_name() {
        let spec = read(
            "{system: kafka, nodes: 5, fault_time_scale: 1, workloads: [register, ledger]}",
            None,
        );
        assert_eq!(
            (spec.nodes, spec.fault_time_scale, spec.rate),
            (5, Some(1), 100)
        );
        assert!(!spec.is_automatic(Adaptable::Workloads) && spec.is_automatic(Adaptable::Nemesis));
    }

    #[test]
    fn names_can_be_lost_unless_the_spec_or_the_store_says_otherwise() {
        assert_eq!(read("nodes: 3", None).filesystem, Some(Filesystem::Ordered));
        assert_eq!(
            read("filesystem: immediate", None).filesystem,
            Some(Filesystem::Immediate)
        );
        let stored = serde_yaml::to_string(&TestSpec::default()).unwrap();
        assert_eq!(read(&stored, None).filesystem, None);

        let directory = tempfile::tempdir().unwrap();
        let store = directory.path().join("store.yaml");
        let description = "{system: a, port: 1, defaults: {filesystem: posix}, server: {start: [a]}, operations: {read: {get: /, value: json}}}";
        std::fs::write(&store, description).unwrap();
        assert_eq!(
            read("nodes: 3", store.to_str()).filesystem,
            Some(Filesystem::Posix)
        );
    }

    #[test]
    fn a_written_spec_is_read_as_it_ran() {
        let mut spec = TestSpec {
            system: "kafka".into(),
            ..TestSpec::default()
        };
        let written = |spec: &TestSpec| serde_yaml::to_string(spec).unwrap();
        assert_eq!(read(&written(&spec), None), spec);
        spec.make_explicit(Adaptable::Nemesis);
        assert_eq!(read(&written(&spec), None), spec);
    }
}
