//! The `spec.yaml` of a run directory: the resolved settings and the metadata of the run.

use crate::exit::{Failure, Result};
use crate::spec::TestSpec;
use crate::spec::secrets::Redaction;
use results::{Marks, Method, Run, RunDir};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Key in [`SavedSpec::host`] for the distinct boot ids of the nodes' machines, separated by spaces.
pub const BOOTS: &str = "boots";
/// Key in [`SavedSpec::host`] for the source hash that the server program reports.
pub const SOURCES: &str = "sources of the program";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedSpec {
    pub spec: TestSpec,
    /// The command line as it was given. In the file, references replace its secrets.
    pub argv: Vec<String>,
    /// The directory against which relative paths in `spec` are resolved. It is empty in runs of earlier versions.
    #[serde(default)]
    pub started_in: PathBuf,
    /// The files of a described system, starting with the description if that is a file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<super::files::UsedFile>,
    /// Facts about the host: the environment and why it was chosen, [`BOOTS`] and [`SOURCES`].
    pub host: BTreeMap<String, String>,
    /// Whether the files of the run may contain secrets.
    #[serde(default)]
    pub redaction: Redaction,
    pub run: Run,
    pub method: Method,
    /// The start and end times of the phases. Each is saved at once, so that a killed run can be measured up to that
    /// point.
    #[serde(default)]
    pub marks: Marks,
}

impl SavedSpec {
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let mut stored: Self = text::yaml::parse(text, origin).map_err(Failure::usage)?;
        results::migrate::run(&mut stored.run);
        Ok(stored)
    }

    pub fn read(directory: &RunDir) -> Result<Self> {
        Self::parse(
            &directory.read_spec()?,
            &directory.spec().display().to_string(),
        )
    }

    /// Returns the record of the description, if that is a file.
    pub fn description_file(&self) -> Option<&super::files::UsedFile> {
        systems::registry::file(&self.spec.system).and(self.files.first())
    }

    /// Returns the text of the file, without secrets.
    pub fn yaml(&self) -> Result<String> {
        let mut stored = self.clone();
        stored.argv = crate::spec::secrets::redact_arguments(stored.argv.into_iter());
        if stored.redaction != Redaction::Complete {
            stored.redaction = Redaction::Pending;
        }
        Ok(serde_yaml::to_string(&stored)?)
    }

    /// Writes the current state to the run directory. The write runs on a blocking thread, so clients and probes are
    /// not delayed.
    pub async fn save(&self, directory: &RunDir) -> Result<()> {
        let (directory, text) = (directory.clone(), self.yaml()?);
        let written = testbed::blocking::spawn(move || directory.write_spec(&text)).await;
        Ok(written.map_err(|error| Failure::harness(format!("spec.yaml: {error}")))??)
    }
}
