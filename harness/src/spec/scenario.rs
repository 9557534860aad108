//! A scenario in the `nemesis` field of a spec: the name of a built-in one, or the path of a file.

use super::TestSpec;
use crate::exit::{At as _, Failure, Result};
use nemesis::scenario::Scenario;
use std::path::Path;

/// The name of a run's copy of its scenario.
pub(crate) const STORED: &str = "scenario.yaml";

/// Returns the path in an entry of `nemesis`, if it names a file.
pub(crate) fn file(entry: &str) -> Option<&Path> {
    let path = Path::new(entry);
    let extension = path.extension().unwrap_or_default().to_ascii_lowercase();
    (extension == "yaml" || extension == "yml" || entry.contains('/')).then_some(path)
}

/// Returns whether an entry of `nemesis` is a scenario.
fn is_named(entry: &str) -> bool {
    file(entry).is_some() || built_in(entry).is_some()
}

fn built_in(name: &str) -> Option<&'static Scenario> {
    Scenario::built_in().find(|scenario| scenario.name() == name)
}

/// Reads a scenario, which is named after its file.
pub(crate) fn read(path: &Path) -> Result<Scenario> {
    let text = super::settings(path)?;
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    super::check_name(&name).usage_at(path)?;
    Scenario::parse(&name, &text, &path.display().to_string()).map_err(Failure::usage)
}

impl TestSpec {
    /// Returns the scenario that `nemesis` names. A schedule replaces it, like the kinds of fault.
    pub(crate) fn scenario(&self) -> Result<Option<Scenario>> {
        let Some(entry) = self.scenario_entry() else {
            return Ok(None);
        };
        if self.nemesis.len() > 1 {
            return Err(Failure::usage(format!(
                "nemesis: the scenario `{entry}` chooses all faults of a test, so it must be the only entry"
            )));
        }
        file(entry).map_or_else(|| Ok(built_in(entry).cloned()), |path| read(path).map(Some))
    }

    /// Returns the entry of `nemesis` that names the scenario.
    pub(crate) fn scenario_entry(&self) -> Option<&str> {
        let entry = self.nemesis.iter().find(|entry| is_named(entry))?;
        self.schedule.is_empty().then_some(entry)
    }
}
