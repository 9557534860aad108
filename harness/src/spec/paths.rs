//! Resolves the paths that spec, suite and sweep files contain.
//!
//! A relative path is resolved against the directory of the file that contains it, and then against the current
//! directory. Stored runs follow different rules: see [`super::repeat`].

use super::stored::SavedSpec;
use super::{TestSpec, scenario};
use serde_yaml::{Mapping, Value};
use std::path::{Path, PathBuf};
use systems::registry;

impl TestSpec {
    /// Makes the paths of a spec that was read from `file` usable from the current directory.
    pub(super) fn resolve_paths(&mut self, file: &Path) {
        self.system = resolve_system(&self.system, file);
        for path in self.paths_mut() {
            *path = resolve(path, file);
        }
        for entry in &mut self.nemesis {
            *entry = resolve_scenario(entry, file);
        }
    }

    /// Returns the fields that are always paths.
    pub(crate) fn paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.inventory, &mut self.upgrade_to, &mut self.data]
            .into_iter()
            .flatten()
    }

    /// Uses a run's copy of the description, if `file` is in the directory of that run and the original is not on this machine.
    pub(super) fn fall_back_to_copy(&mut self, file: &Path) {
        let is_missing = registry::file(&self.system).is_some_and(|path| !path.exists());
        let directory = file.parent().filter(|_| is_missing);
        let copy = directory.and_then(|directory| {
            let stored = SavedSpec::read(&results::RunDir::open(directory).ok()?).ok()?;
            Some(directory.join(stored.files.first()?.copy.as_ref()?))
        });
        if let Some(copy) = copy.filter(|copy| copy.exists()) {
            self.system = copy.display().to_string();
        }
    }

    /// Returns the spec with absolute paths, so that it can be saved in any directory.
    pub(crate) fn with_absolute_paths(&self) -> Self {
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let description = registry::file(&self.system).map(absolute);
        let with_absolute_file = |entry: &String| {
            scenario::file(entry).map_or(entry.clone(), |path| absolute(path).display().to_string())
        };
        Self {
            nemesis: self.nemesis.iter().map(with_absolute_file).collect(),
            system: description.map_or(self.system.clone(), |path| path.display().to_string()),
            inventory: self.inventory.as_deref().map(absolute),
            upgrade_to: self.upgrade_to.as_deref().map(absolute),
            data: self.data.as_deref().map(absolute),
            ..self.clone()
        }
    }
}

/// Resolves the paths among the spec fields that were read from `file`.
pub(crate) fn resolve_fields(mut fields: Mapping, file: &Path) -> Mapping {
    for (name, value) in &mut fields {
        *value = resolve_field(name.as_str().unwrap_or_default(), value, file);
    }
    fields
}

/// Returns the value of a spec field, resolved if it is a path.
pub(crate) fn resolve_field(name: &str, value: &Value, file: &Path) -> Value {
    match (name, value.as_str()) {
        ("system", Some(system)) => resolve_system(system, file).into(),
        ("inventory" | "upgrade_to" | "data", Some(path)) => {
            resolve(Path::new(path), file).display().to_string().into()
        }
        ("nemesis", None) if let Some(entries) = value.as_sequence() => {
            let resolved = |entry: &Value| match entry.as_str() {
                Some(entry) => resolve_scenario(entry, file).into(),
                None => entry.clone(),
            };
            entries.iter().map(resolved).collect()
        }
        _ => value.clone(),
    }
}

fn resolve_scenario(entry: &str, file: &Path) -> String {
    let scenario = scenario::file(entry).map(|path| resolve(path, file));
    scenario.map_or(entry.to_owned(), |path| path.display().to_string())
}

fn resolve_system(system: &str, file: &Path) -> String {
    let description = registry::file(system).map(|path| resolve(path, file));
    description.map_or(system.to_owned(), |path| path.display().to_string())
}

/// Returns a path that `file` contains, so that it is usable from the current directory.
pub(crate) fn resolve(path: &Path, file: &Path) -> PathBuf {
    if let Some(text) = path.to_str().filter(|text| text.starts_with("~/")) {
        return text::shell::expand_home(text).into();
    }
    let beside_file = file.parent().unwrap_or(Path::new("")).join(path);
    let from_current = path.canonicalize().ok();
    match beside_file.canonicalize().ok() {
        // If both resolve to the same file, keep the path as written: comparisons and suite histories identify a system
        // by it.
        Some(found) if Some(&found) == from_current.as_ref() => path.to_owned(),
        // `system: etcd.yaml` in `specs/etcd.yaml` does not mean the spec itself.
        Some(found)
            if from_current.is_some()
                && file
                    .canonicalize()
                    .is_ok_and(|spec_file| spec_file == found) =>
        {
            path.to_owned()
        }
        None if from_current.is_some() => path.to_owned(),
        _ => beside_file,
    }
}
