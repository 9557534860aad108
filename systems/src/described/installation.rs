//! Makes a store's programs available on its nodes, either from an image or as installed programs, locally or remotely.

use super::description::{Description, User};
use super::nodes::Resolved;
use super::placeholders::StaticResolver;
use super::programs;
use super::template::fill_all;
use crate::image::{Image, Source};
use crate::{Error, Result};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};
use testbed::container::{self, Container};
use testbed::remote::requirements::Requirements;
use testbed::tree::Tree;
use testbed::{Node, NodeId};

/// The source of a store's programs. The default uses what is installed on this machine.
#[derive(Default)]
pub struct Installation {
    pub image: Option<Image>,
    /// Whether the nodes are remote machines.
    pub is_remote: bool,
    /// Absolute paths of the description's files and directories that the nodes need.
    pub files: BTreeSet<PathBuf>,
    /// The files that the client program needs.
    client_files: BTreeSet<PathBuf>,
    /// The version that the store reported.
    pub version: OnceLock<Option<String>>,
    /// This machine's server program, if the one on the nodes is too old.
    replacement: Mutex<Option<PathBuf>>,
    remote_paths: Mutex<BTreeMap<NodeId, RemotePaths>>,
}

/// The paths of uploaded files on a remote machine.
#[derive(Clone, Default)]
pub struct RemotePaths {
    pub root: Option<PathBuf>,
    /// The directory under which uploaded files keep their local absolute paths.
    pub files: Option<PathBuf>,
    /// The directory of the program that replaces an installed one.
    pub programs: Option<PathBuf>,
    /// The `shakedown` binary, which Maelstrom programs and libraries need.
    pub shakedown: Option<PathBuf>,
}

impl Description {
    /// Returns the source of the nodes' root file system, if the description sets `image` or `root`.
    pub fn source(&self) -> Option<Source> {
        let dir = |root| Source::Directory(self.directory.join(root).components().collect());
        let image = self
            .image
            .as_ref()
            .map(|name| Source::parse(name, &self.directory));
        image.or(self.root.as_ref().map(dir))
    }

    /// Returns `image` or `root` as written in the file.
    pub fn image_name(&self) -> Option<&str> {
        self.image.as_deref().or(self.root.as_deref())
    }

    pub(super) fn image_error(&self, what: impl std::fmt::Display) -> Error {
        let field = if self.image.is_some() {
            "image"
        } else {
            "root"
        };
        let name = self.image_name().unwrap_or_default();
        Error::Failed(format!("{}: {field} {name}: {what}", self.system))
    }
}

impl Installation {
    /// Reads or pulls the image, and checks that it contains the programs.
    pub fn new(
        description: &Description,
        settings: &BTreeMap<String, String>,
        binary: Option<&Path>,
        is_remote: bool,
    ) -> Result<Self> {
        let progress = |what: &str| {
            eprintln!(
                "{}",
                text::shown::lines(&description.image_error(what).to_string())
            )
        };
        let image = description
            .source()
            .map(|source| Image::open(&source, &progress));
        let image = image
            .transpose()
            .map_err(|error| description.image_error(error))?;
        if image.is_none() && !is_remote {
            return Ok(Self::default());
        }
        let mut files = programs::node_files(description, settings)?;
        files.extend(binary.map(Path::to_owned));
        if let Some(image) = &image {
            if binary.is_some() {
                return Err(description.image_error(
                    "the image's own program is tested; --binary is only for stores without an image",
                ));
            }
            if let Some(arch) = foreign_arch(image).filter(|_| !is_remote) {
                let own = std::env::consts::ARCH;
                return Err(description
                    .image_error(format!("it is built for {arch}, but this machine is {own}")));
            }
            check_programs(description, image)?;
        }
        let client = description.client_command().iter();
        let client_files = programs::own_files(description, settings, client);
        Ok(Self {
            image,
            is_remote,
            files,
            client_files,
            ..Self::default()
        })
    }

    /// Returns whether servers run the programs installed on this machine.
    pub fn is_this_machine(&self) -> bool {
        self.image.is_none() && !self.is_remote
    }

    /// Returns what remote machines must provide. `program` is the server program.
    pub fn requirements(
        &self,
        description: &Description,
        settings: &BTreeMap<String, String>,
        program: &Path,
    ) -> Result<Requirements> {
        let server = &description.server;
        let mut required = Requirements {
            bytes: self.own_files().map_err(unreadable)?.bytes(),
            user_namespaces: server.user == User::Unprivileged,
            ..Requirements::default()
        };
        match &self.image {
            Some(image) => {
                required.bytes += Tree::from_path(&image.root).map_err(unreadable)?.bytes();
                required.architecture = image.architecture.clone();
                required.user_namespaces =
                    image_container(description, image, Path::new(""))?.user.0 != 0;
            }
            None => {
                required.installed = programs::required_on_hosts(description, settings);
                if self.files.contains(program) {
                    required
                        .installed
                        .remove(&description.server_program(settings).unwrap_or_default());
                }
                let jars = server
                    .jar
                    .iter()
                    .map(|jar| programs::outline(jar, settings));
                required.one_of = jars.collect();
                // A JAR file under `{here}` is uploaded to the nodes.
                if required
                    .one_of
                    .iter()
                    .any(|jar| jar.contains(programs::HERE))
                {
                    required.one_of.clear();
                }
                required.one_of_remedy = super::jar::remedy(description).unwrap_or_default();
                required.paths = server.paths.clone();
                required.packages = description.package.clone();
            }
        }
        if server.user == User::Unprivileged || !server.helpers.is_empty() {
            required.installed.insert("setpriv".into());
        }
        Ok(required)
    }

    fn own_files(&self) -> io::Result<Tree> {
        let mut tree = Tree::default();
        for path in &self.files {
            tree.add(path.strip_prefix("/").unwrap_or(path), path)?;
        }
        Ok(tree)
    }

    /// Makes every further upload include a program, which then comes first in the search path of the nodes.
    pub fn replace_program(&self, program: PathBuf) {
        *self.replacement.lock() = Some(program);
    }

    /// Returns a directory with the replacing program, and its hash.
    fn replacement(&self) -> io::Result<Option<(Arc<Tree>, String)>> {
        let Some(program) = self.replacement.lock().clone() else {
            return Ok(None);
        };
        let name = program.file_name().unwrap_or_default();
        let mut tree = Tree::default();
        tree.add(Path::new(name), &program)?;
        let sha256 = tree.sha256()?;
        Ok(Some((Arc::new(tree), sha256)))
    }

    /// Uploads the image and the files that remote machines lack.
    pub async fn upload(&self, description: &Description, nodes: &[Arc<dyn Node>]) -> Result<()> {
        if !self.is_remote {
            return Ok(());
        }
        let files = &Arc::new(self.own_files().map_err(unreadable)?);
        let sha256 = &files.sha256().map_err(unreadable)?;
        let root = self
            .image
            .as_ref()
            .map(|image| Tree::from_path(&image.root).map(Arc::new));
        let root = &root.transpose().map_err(unreadable)?;
        let replacement = &self.replacement().map_err(unreadable)?;
        let uploads = nodes.iter().map(|node| async move {
            let mut remote_paths = RemotePaths::default();
            if let (Some(image), Some(root)) = (&self.image, root) {
                remote_paths.root =
                    Some(node.install_tree("image", &image.id, root.clone()).await?);
            }
            if !self.files.is_empty() {
                remote_paths.files = Some(node.install_tree("files", sha256, files.clone()).await?);
            }
            if let Some((tree, sha256)) = replacement {
                let uploaded = node.install_tree("programs", sha256, tree.clone());
                remote_paths.programs = Some(uploaded.await?);
            }
            if description.maelstrom.is_some() || description.is_library() {
                let own = std::env::current_exe().map_err(unreadable)?;
                remote_paths.shakedown = Some(node.install(&own).await?);
            }
            self.remote_paths
                .lock()
                .insert(node.id().clone(), remote_paths);
            Ok(())
        });
        // Wait for all uploads, even after an error: files that arrive during a machine's cleanup would be left behind.
        futures::future::join_all(uploads)
            .await
            .into_iter()
            .collect()
    }

    pub fn remote_paths(&self, node: &NodeId) -> RemotePaths {
        self.remote_paths
            .lock()
            .get(node)
            .cloned()
            .unwrap_or_default()
    }

    /// Returns the container for the client program, if the image contains the program and can run on this machine. The
    /// caller must still set its directories.
    pub fn for_client(
        &self,
        description: &Description,
        program: &str,
    ) -> Result<Option<Container>> {
        let can_run = |image: &&Image| {
            foreign_arch(image).is_none()
                && image.find(program, &path(description, image)).is_some()
        };
        let Some(image) = self.image.as_ref().filter(can_run) else {
            return Ok(None);
        };
        let mut container = image_container(description, image, Path::new(""))?;
        container.visible.extend(self.client_files.iter().cloned());
        Ok(Some(container))
    }

    /// Returns the version that the store reports. On remote machines it is known only after setup.
    pub fn version(
        &self,
        description: &Description,
        settings: &BTreeMap<String, String>,
        program: &Path,
    ) -> Option<String> {
        let image = self
            .image
            .as_ref()
            .filter(|image| foreign_arch(image).is_none());
        if image.is_none() && self.is_remote {
            return self.version.get()?.clone();
        }
        let query = || match image {
            Some(image) => self.image_version(description, settings, image),
            None => programs::version(description, settings, program),
        };
        self.version.get_or_init(query).clone()
    }

    fn image_version(
        &self,
        description: &Description,
        settings: &BTreeMap<String, String>,
        image: &Image,
    ) -> Option<String> {
        let names = StaticResolver::new(description, settings);
        let argv = fill_all(&description.server.version, &names);
        let argv = argv.ok().filter(|argv| !argv.is_empty())?;
        let dir = tempfile::tempdir().ok()?;
        let mut container = image_container(description, image, dir.path()).ok()?;
        container.visible.extend(self.files.iter().cloned());
        container.workdir = description.directory.clone();
        let argv = container.command(&container::own_program(), argv).ok()?;
        let output = Command::new("timeout")
            .args(["-s", "KILL", "60"])
            .args(argv)
            .output();
        programs::first_line(&output.ok()?.stdout)
    }

    /// Returns the local file whose hash identifies what is tested, or `None` if the store is installed on remote
    /// machines.
    pub fn tested(&self, description: &Description, program: &Path) -> Option<PathBuf> {
        let is_used = |file: &PathBuf| {
            !file.as_os_str().is_empty()
                && (!self.is_remote || self.files.contains(&programs::join(Path::new("/"), file)))
        };
        match &self.image {
            Some(image) => Some(image.configuration.clone()),
            None => Some(programs::tested(description, program)).filter(is_used),
        }
    }

    /// Formats the image's name, id and digest for the results.
    pub fn digests(&self, description: &Description) -> Option<String> {
        let (image, name) = (self.image.as_ref()?, description.image_name()?);
        let digest = image
            .digest
            .as_ref()
            .map(|digest| format!(", digest {digest}"));
        Some(format!(
            "{name}, id sha256:{}{}",
            image.id,
            digest.unwrap_or_default()
        ))
    }
}

/// Returns a local container of the image that keeps its changes in the given directory.
pub fn image_container(description: &Description, image: &Image, dir: &Path) -> Result<Container> {
    let user = image.user(description.server.user == User::Unprivileged);
    let (user, home) = user.map_err(|error| description.image_error(error))?;
    let mut variables = vec![("HOME".to_owned(), home)];
    variables.extend(image.defaults.variables());
    variables.push(("PATH".into(), path(description, image)));
    Ok(Container {
        root: image.root.clone(),
        directory: dir.to_owned(),
        user,
        hostname: "localhost".into(),
        hosts: Vec::new(),
        visible: Vec::new(),
        mounts: Vec::new(),
        variables,
        workdir: dir.to_owned(),
    })
}

/// `PATH` within the image.
fn path(description: &Description, image: &Image) -> String {
    let server = &description.server;
    let own = server
        .paths
        .iter()
        .map(|dir| programs::newest(&image.root, dir).display().to_string());
    let configured = server
        .environment
        .get("PATH")
        .and_then(|path| path.literal());
    configured.unwrap_or_else(|| Vec::from_iter(own.chain([image.defaults.path()])).join(":"))
}

/// Returns the image's CPU architecture if it differs from this machine's.
fn foreign_arch(image: &Image) -> Option<&str> {
    image
        .architecture
        .as_deref()
        .filter(|arch| *arch != std::env::consts::ARCH)
}

fn check_programs(description: &Description, image: &Image) -> Result<()> {
    let nodes = &description.nodes;
    let mut servers =
        (0..nodes.0.len().max(1)).map(|index| nodes.resolve(&description.server, index));
    servers.try_for_each(|server| check_programs_of_node(description, image, &server))
}

fn check_programs_of_node(
    description: &Description,
    image: &Image,
    server: &Resolved,
) -> Result<()> {
    let outline_all = |argv: &Vec<_>| {
        Vec::from_iter(
            argv.iter()
                .map(|word| programs::outline(word, &BTreeMap::new())),
        )
    };
    let start = image.defaults.command(
        server.entrypoint.map(outline_all),
        outline_all(server.start),
    );
    if start.first().is_none_or(|word| word.starts_with('-')) {
        return Err(description
            .image_error("it has no default command, so `server.start` must begin with one"));
    }
    let path = path(description, image);
    let commands = programs::commands(description)
        .skip(1)
        .map(outline_all)
        .chain([start]);
    let is_mounted = |word: &String| {
        server
            .mounts
            .keys()
            .any(|mount_point| Path::new(word).starts_with(mount_point))
    };
    let missing: BTreeSet<String> = commands
        .filter_map(|argv| argv.into_iter().next())
        .filter(|word| {
            programs::is_installed(word) && !is_mounted(word) && image.find(word, &path).is_none()
        })
        .collect();
    if missing.is_empty() {
        image_container(description, image, Path::new("")).map(drop)
    } else {
        Err(description.image_error(format!(
            "it has no program `{}`; its PATH is {path}, and its files are in {}",
            Vec::from_iter(missing).join("`, `"),
            image.root.display()
        )))
    }
}

fn unreadable(error: io::Error) -> Error {
    Error::Failed(format!(
        "cannot read the files to upload to the nodes: {error}"
    ))
}
