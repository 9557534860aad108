//! The programs of a described store: their versions, what they need, and how they start faster.

use super::Described;
use super::description::Settings;
use crate::{FastStart, Result, Software};
use async_trait::async_trait;
use std::path::Path;
use std::sync::atomic::Ordering;
use testbed::remote::requirements::Requirements;

/// What shakedown itself keeps in a node's directory, apart from the output of the server, its helpers and commands.
const OWN_NODE_FILES: [&str; 4] = ["backups", "classes.*", "*.signalled", "*.starts"];

impl Software for Described {
    fn program(&self) -> Option<&Path> {
        self.tested.as_deref()
    }

    fn versions(&self) -> Vec<(String, String)> {
        let (installation, name) = (&self.deployment.installation, &self.description.system);
        let is_jar = !self.description.server.jar.is_empty() && installation.is_this_machine();
        let jar = self.program().and_then(Path::file_stem).filter(|_| is_jar);
        let version = self.version();
        let version = version.or(jar.map(|name| name.to_string_lossy().into_owned()));
        [
            ("version", version),
            ("image", installation.digests(self.description)),
        ]
        .into_iter()
        .filter_map(|(what, value)| Some((format!("{what} of {name}"), value?)))
        .collect()
    }

    fn requirements(&self) -> Result<Requirements> {
        let settings = self.deployment.settings.lock();
        let installation = &self.deployment.installation;
        installation.requirements(self.description, &settings, &self.program)
    }

    fn version_of(&self, program: &Path) -> Option<String> {
        let settings = self.deployment.settings.lock().clone();
        // Any other command would report the installed release.
        let command = self
            .description
            .server
            .version
            .first()?
            .fill(&Settings(&settings))
            .ok();
        (command == self.description.server_program(&settings))
            .then(|| super::programs::version(self.description, &settings, program))?
    }

    fn scratch_files(&self) -> Vec<String> {
        let server = &self.description.server;
        let programs = server.helpers.keys().chain([&self.description.system]);
        let logs = programs.map(|name| format!("{name}.log"));
        let declared = server.scratch.iter().chain(server.files.keys()).cloned();
        let own = OWN_NODE_FILES.map(String::from);
        let outputs = self.deployment.state.lock().command_outputs.clone();
        declared.chain(logs).chain(own).chain(outputs).collect()
    }
}

#[async_trait]
impl FastStart for Described {
    fn shorten_starts(&self) {
        self.saves_cpu_time.store(true, Ordering::Relaxed);
        let installation = &self.deployment.installation;
        if !installation.is_remote && installation.image.is_none() {
            self.class_archive.enable();
        }
    }

    async fn fill_start_cache(&self) -> Result<()> {
        self.class_archive.build(&self.deployment).await
    }
}
