//! Keeps the secrets of a test out of its records, and out of everything that is made from them.
//!
//! 1. A spec holds references in place of secrets ([`TestSpec::conceal_secrets`]), and so does the run's copy of the
//!    description. [`text::secrets`] explains references.
//! 2. Responses and log lines are masked when they are read. When a run ends, so are the files that its servers have
//!    written (`redact_run`). Later commands therefore need no secret to check it or to share it.
//! 3. A run leaves this machine only through a `SharedRun`, which withholds [`private_files`], and makes up for
//!    the first two steps if the run was killed or is of an earlier release.

pub(crate) mod private_files;

use crate::exit::{Failure, Result};
use crate::spec::{Setting, TestSpec};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use systems::described::{Description, conceal_setting};
use text::secrets;

/// Whether the files of a run may contain secrets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Redaction {
    /// A release that kept no secrets has stored the run, so any file may.
    #[default]
    Never,
    /// The run is in progress or was killed, so what its servers have written may.
    Pending,
    Complete,
}

impl TestSpec {
    /// Replaces the secrets among its settings by references, and makes this process search for them.
    pub(crate) fn conceal_secrets(&mut self) {
        // An invalid system is reported when the run is validated.
        self.conceal_secrets_of(systems::registry::described(&self.system).ok().flatten());
    }

    pub(crate) fn conceal_secrets_of(&mut self, description: Option<&Description>) {
        remember_environment(description);
        let conceal = |settings: &mut BTreeMap<String, String>| {
            for (name, value) in settings {
                *value = conceal_setting(
                    name,
                    description.and_then(|store| store.settings.get(name)),
                    value,
                );
            }
        };
        let mut settings = self.system_settings();
        match description {
            Some(description) => description.conceal_settings(&mut settings),
            None => conceal(&mut settings),
        }
        self.settings = settings
            .into_iter()
            .map(|(name, value)| (name, Setting(value)))
            .collect();
        for fault in &mut self.schedule {
            conceal(&mut fault.settings);
        }
        self.keep_names_public(description);
    }

    /// Protects the names and paths that the records need from being taken for a secret with the same text.
    fn keep_names_public(&self, description: Option<&Description>) {
        let names = [&self.system, &self.env].into_iter();
        let names = names
            .chain(&self.workloads)
            .chain(&self.nemesis)
            .chain(self.settings.keys());
        names.for_each(|name| secrets::keep_public(name));
        if let Some(description) = description {
            secrets::keep_public(&description.system);
            secrets::keep_public(&description.directory.to_string_lossy());
            description
                .settings
                .keys()
                .for_each(|name| secrets::keep_public(name));
        }
        secrets::keep_public(
            &std::env::current_dir()
                .unwrap_or_default()
                .to_string_lossy(),
        );
    }

    /// Fails if a value under `vary` has a secret, because such values name tests, directories and rows.
    pub(crate) fn check_varied(system: &str, setting: &str, value: &str) -> Result<()> {
        let description = systems::registry::described(system).ok().flatten();
        let declared = description.and_then(|store| store.settings.get(setting));
        if conceal_setting(setting, declared, value) == value {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "vary: {setting}: a value has a secret, which would appear in the results. Write ${}NAME in its place, and set that environment variable",
            secrets::PREFIX
        )))
    }
}

/// Remembers the secrets among the variables that servers inherit: those that are named like one, and those that the
/// description mentions, as in a shell command.
fn remember_environment(description: Option<&Description>) {
    let text = description.map_or("", |store| &store.text);
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    for (name, value) in variables {
        let is_mentioned =
            text.contains(&format!("${name}")) || text.contains(&format!("${{{{{name}"));
        if secrets::is_secret_setting(&name, &value)
            || is_mentioned && secrets::is_secret_variable(&name, &value)
        {
            secrets::remember_variable(&name, Some(&name), &value);
        }
    }
}

/// Returns a command line with references in place of the secrets that are known.
pub(crate) fn redact_arguments(arguments: impl Iterator<Item = String>) -> Vec<String> {
    arguments
        .map(|word| secrets::redact(&word).into_owned())
        .collect()
}
