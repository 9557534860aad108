//! Adapts a node's commands and paths to where it runs: inside or outside an image, locally or remotely.

use super::installation::image_container;
use super::node_context::NodeContext;
use super::programs;
use crate::{Result, data_dir};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testbed::container::Mount;
use testbed::remote::requirements::set_path;

/// Timeout for a blocking read of a remote file.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_READ_BYTES: u64 = 64 << 10;

impl NodeContext {
    /// Returns the path on this node of a file that belongs to the description.
    pub(super) fn path_on_node(&self, path: &Path) -> PathBuf {
        let installation = &self.deployment.installation;
        if installation.is_this_machine() {
            return path.to_owned();
        }
        let upload_root = installation.remote_paths(self.node.id()).files;
        programs::join(
            &upload_root.unwrap_or("/".into()),
            &programs::join(Path::new("/"), path),
        )
    }

    /// If `word` names a file next to the description, returns that file's path on this node.
    pub(super) fn sibling_file(&self, word: &str) -> Option<PathBuf> {
        let file = programs::sibling_file(self.deployment.description, word);
        file.filter(|_| !word.starts_with('/'))
            .map(|file| self.path_on_node(&file))
    }

    /// Wraps a command so that it runs with the store's programs, in `workdir` or else in the node's directory.
    pub(super) fn in_context(
        &self,
        argv: Vec<String>,
        workdir: Option<&str>,
    ) -> Result<Vec<String>> {
        let (description, installation) =
            (self.deployment.description, &self.deployment.installation);
        let Some(image) = &installation.image else {
            let uploaded = installation.remote_paths(self.node.id()).programs;
            let uploaded = uploaded.map(|dir| dir.display().to_string());
            let paths =
                Vec::from_iter(uploaded.into_iter().chain(description.server.paths.clone()));
            let script = set_path(&paths) + r#"exec "$0" "$@""#;
            let shell = installation
                .is_remote
                .then(|| ["/bin/sh".into(), "-c".into(), script]);
            return Ok(shell.into_iter().flatten().chain(argv).collect());
        };
        let dir = self.node.dir();
        let mut container = image_container(description, image, dir)?;
        container.root = installation
            .remote_paths(self.node.id())
            .root
            .unwrap_or(container.root);
        let hostname = self
            .deployment
            .description
            .nodes
            .hostname(self.number - 1)
            .cloned();
        container.hostname = hostname.unwrap_or_else(|| self.node.id().to_string());
        container.hosts = self.deployment.description.nodes.hosts(self.env.as_ref());
        container.visible = installation
            .files
            .iter()
            .map(|file| self.path_on_node(file))
            .collect();
        // The parent directory also contains the directory that all nodes share.
        container
            .visible
            .push(dir.parent().unwrap_or(dir).to_owned());
        container.variables.extend(self.variables()?);
        container.workdir = workdir.map_or(container.workdir, |path| Path::new("/").join(path));
        container.mounts = self.mounts(image.defaults.volumes.iter().flat_map(BTreeMap::keys))?;
        let command = container.command(&self.node.runner(), argv);
        command.map_err(|error| description.image_error(error))
    }

    /// Returns the description's mounts, plus the image's other volumes mapped into the node's data directory. Parents
    /// come before their children.
    fn mounts<'a>(&self, volumes: impl Iterator<Item = &'a String>) -> Result<Vec<Mount>> {
        let (description, dir) = (self.deployment.description, self.node.dir());
        let volume_dir_name =
            |inside: &str| format!("volume-{}", inside.trim_matches('/').replace('/', "-"));
        let configured = self.resolved().mounts;
        let volumes = volumes.filter(|inside| {
            !configured
                .keys()
                .any(|outer| Path::new(inside).starts_with(outer))
        });
        let volume = |inside: &String| Mount {
            inside: inside.into(),
            outside: data_dir(self.node.as_ref()).join(volume_dir_name(inside)),
            original: None,
        };
        let mut mounts: Vec<Mount> = volumes.map(volume).collect();
        for (inside, outside) in configured {
            let mut outside = PathBuf::from(self.fill(outside, "server.mounts")?);
            if outside.is_relative() {
                outside = self.path_on_node(&description.directory.join(outside));
            }
            // Servers modify their files, so anything from outside the run is mounted as a copy.
            let is_foreign = !outside.starts_with(dir.parent().unwrap_or(dir));
            let original = is_foreign
                .then(|| std::mem::replace(&mut outside, dir.join(volume_dir_name(inside))));
            mounts.push(Mount {
                inside: inside.into(),
                outside,
                original,
            });
        }
        mounts.sort_by(|a, b| a.inside.cmp(&b.inside));
        Ok(mounts)
    }

    /// Returns the server's command. Without an image, a non-empty `program` replaces its first word.
    pub(super) fn start(&self, program: &Path) -> Result<Vec<String>> {
        let (description, installation) =
            (self.deployment.description, &self.deployment.installation);
        let argv = |argv, field| {
            let argv = self.fill_all(argv, field)?.into_iter().enumerate();
            let absolute = argv.map(|(at, word)| {
                let file = self
                    .sibling_file(&word)
                    .filter(|_| at > 0 || word.contains(['/', '.']));
                file.map_or(word, |file| file.display().to_string())
            });
            Result::Ok(Vec::from_iter(absolute))
        };
        let mut start = argv(self.resolved().start, "server.start")?;
        let Some(image) = &installation.image else {
            let remote_paths = installation
                .files
                .contains(program)
                .then(|| self.path_on_node(program));
            if !program.as_os_str().is_empty() {
                start[0] = remote_paths
                    .as_deref()
                    .unwrap_or(program)
                    .display()
                    .to_string();
            }
            return self.in_context(start, None);
        };
        let entrypoint = self
            .resolved()
            .entrypoint
            .map(|words| argv(words, "server.entrypoint"));
        let workdir = description
            .image
            .as_ref()
            .map(|_| image.defaults.working_dir.as_deref().unwrap_or("/"));
        self.in_context(
            image.defaults.command(entrypoint.transpose()?, start),
            workdir,
        )
    }

    /// Returns the version that the store reports on this node. `program` is the server program.
    pub(super) async fn version(&self, program: &Path) -> Option<String> {
        let description = self.deployment.description;
        let mut argv = self
            .command(&description.server.version, "server.version")
            .ok()?;
        let server_program = description.server_program(&self.deployment.settings.lock());
        if Some(argv.first()?) == server_program.as_ref()
            && self.deployment.installation.files.contains(program)
        {
            argv[0] = self.path_on_node(program).display().to_string();
        }
        let argv = self.in_context(argv, None).ok()?;
        let file = self.node.dir().join("version");
        let script = ["/bin/sh", "-c", r#""$@" > "$0""#, file.to_str()?].map(str::to_owned);
        self.run_on_host(&[&script, &argv[..]].concat(), "version")
            .await
            .ok()?;
        programs::first_line(&self.node.read(&file, Some(0), MAX_READ_BYTES).await.ok()?)
    }

    /// Reads the end of a file on the node, blocking. For callers that are not async.
    pub(super) fn read_tail_blocking(&self, path: &Path) -> Option<String> {
        let bytes = if self.deployment.installation.is_remote {
            tokio::task::block_in_place(|| {
                let read =
                    tokio::time::timeout(READ_TIMEOUT, self.node.read(path, None, MAX_READ_BYTES));
                tokio::runtime::Handle::current().block_on(read).ok()
            })?
        } else {
            testbed::files::read(path, None, MAX_READ_BYTES)
        };
        Some(String::from_utf8_lossy(&bytes.ok()?).into_owned())
    }
}
