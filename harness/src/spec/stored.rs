//! `spec.yaml` of a run folder: the settings as resolved, and what was known of the run besides.

use crate::exit::{Failure, Result};
use crate::spec::Spec;
use results::{Folder, Marks, Method, Run};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The boots of the machines that the nodes are on, each once, with blanks between them.
pub const BOOTS: &str = "boots";
/// What the file of the store says of the sources that it was built of.
pub const SOURCES: &str = "sources of the program";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stored {
    pub spec: Spec,
    /// The command line as it was given.
    pub argv: Vec<String>,
    /// Where relative paths in `spec` begin; empty in runs of earlier versions.
    #[serde(default)]
    pub started_in: PathBuf,
    /// What a described system consisted of; its description first, if that is a file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<super::files::UsedFile>,
    /// What was found of the place: the environment and why it was chosen, [`BOOTS`], [`SOURCES`].
    pub host: BTreeMap<String, String>,
    pub run: Run,
    pub method: Method,
    /// Each is on disk as soon as it has come, so that a run that is killed can be measured up to there.
    #[serde(default)]
    pub marks: Marks,
}

impl Stored {
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        text::yaml::parse(text, origin).map_err(Failure::usage)
    }

    pub fn read(folder: &Folder) -> Result<Self> {
        Self::parse(&folder.read_spec()?, &folder.spec().display().to_string())
    }

    pub fn yaml(&self) -> Result<String> {
        Ok(serde_yaml::to_string(self)?)
    }

    /// Puts it into the folder as it is now. The disk is waited for elsewhere: clients and probes go on meanwhile.
    pub async fn keep(&self, folder: &Folder) -> Result<()> {
        let (folder, text) = (folder.clone(), self.yaml()?);
        let written = tokio::task::spawn_blocking(move || folder.write_spec(&text)).await;
        Ok(written.map_err(|error| Failure::harness(format!("spec.yaml: {error}")))??)
    }
}
