//! One node of a described system: resolves placeholders for it, and builds the command of its server.

use super::connections::IdleConnections;
use super::deployment::Deployment;
use super::description::{Addresses, ListScope, User};
use super::programs::{find, search_path};
use super::response::ServerResponse;
use super::template::{Placeholder, Resolver, Template};
use super::{nodes, tls};
use crate::maelstrom;
use crate::{Error, Result, data_dir};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::{Environment, Node, NodeId, Program};

/// How long a status response with counters is cached.
const STATUS_CACHE_TTL: Duration = Duration::from_secs(1);

/// Makes the process ids of a namespace start at the first argument, and then drops the capability to do so. Otherwise
/// every start would count from 1, and the PID file of a killed server would name a process of the next start.
/// PostgreSQL then assumes that another server is using its data, and refuses to start.
const SET_FIRST_PID: &str = "{ echo \"$0\" > /proc/sys/kernel/ns_last_pid; } 2>/dev/null; \
                        exec setpriv --inh-caps=-all --ambient-caps=-all -- \"$@\"";
const MIN_FIRST_PID: u64 = 1_000;
/// Size of the range of first process ids, which must stay below 32,768, the kernel's default `pid_max`.
const FIRST_PID_RANGE: u64 = 30_000;

/// A node together with the values of its placeholders.
#[derive(Clone)]
pub struct NodeContext {
    pub(super) deployment: Deployment,
    pub(super) env: Arc<dyn Environment>,
    pub(super) node: Arc<dyn Node>,
    pub(super) number: usize,
    /// The node that a request is about, with its server's id.
    pub(super) target: Option<(NodeId, String)>,
    pub(super) leader: Option<NodeId>,
    /// Additional placeholders of a procedure, such as `{value}`.
    pub(super) values: BTreeMap<Cow<'static, str>, String>,
}

impl NodeContext {
    pub fn node(&self) -> &Arc<dyn Node> {
        &self.node
    }

    /// Returns the address at which clients reach this server.
    pub fn server(&self, port: Option<u16>) -> SocketAddr {
        let port = port.unwrap_or_else(|| self.port());
        self.env.client_addr(self.node.id(), self.own_port(port))
    }

    /// Returns what a port that the description names is on this node.
    pub(super) fn own_port(&self, port: u16) -> u16 {
        self.deployment.description.port_on(self.number, port)
    }

    /// Returns the client address of every server, by node.
    pub fn servers(&self) -> BTreeMap<&str, String> {
        let description = self.deployment.description;
        let address = |number, id| {
            self.env
                .client_addr(id, description.port_on(number, description.port))
        };
        let nodes = (1..).zip(self.env.nodes().iter().map(|node| node.id()));
        nodes
            .map(|(number, id)| (id.as_str(), address(number, id).to_string()))
            .collect()
    }

    /// Returns the cached response to the status request at this index, unless it is older than [`STATUS_CACHE_TTL`].
    pub fn cached_status(&self, request_index: usize) -> Option<Arc<ServerResponse>> {
        let state = self.deployment.state.lock();
        let (at, response) = state
            .cached_responses
            .get(&(self.node.id().clone(), request_index))?;
        (at.elapsed() < STATUS_CACHE_TTL).then(|| Arc::clone(response))
    }

    pub fn cache_status(
        &self,
        request_index: usize,
        response: ServerResponse,
    ) -> Arc<ServerResponse> {
        let (key, response) = ((self.node.id().clone(), request_index), Arc::new(response));
        let cached_responses = &mut self.deployment.state.lock().cached_responses;
        cached_responses.insert(key, (Instant::now(), response.clone()));
        response
    }

    pub(super) fn idle_connections(&self) -> IdleConnections {
        let mut state = self.deployment.state.lock();
        let idle = state.idle_connections.entry(self.node.id().clone());
        idle.or_default().clone()
    }

    /// Forgets the cached status responses of the node's server, and the connections to it. Call this when it is restarted.
    pub fn forget_server(&self) {
        self.idle_connections().lock().clear();
        let mut state = self.deployment.state.lock();
        state
            .cached_responses
            .retain(|(node, _), _| node != self.node.id());
    }

    /// Sets the node that `{target}` refers to.
    pub fn with_target(mut self, target: Option<NodeId>) -> Self {
        self.target = target.map(|node| {
            let state = self.deployment.state.lock();
            let server_id = state.names.iter().find(|(_, known)| **known == node);
            let server_id = server_id.map_or(node.to_string(), |(name, _)| name.clone());
            (node, server_id)
        });
        self
    }

    pub(super) fn fill(&self, template: &Template, field: &str) -> Result<String> {
        template.fill(self).map_err(|error| {
            let name = &self.deployment.description.system;
            Error::Setting(format!("{name}: {field}: {error}"))
        })
    }

    pub(super) fn fill_all(&self, argv: &[Template], field: &str) -> Result<Vec<String>> {
        argv.iter().map(|word| self.fill(word, field)).collect()
    }

    /// Expands a command, giving files next to the description their absolute paths. A file of the same name in the
    /// node's directory takes precedence. The second mention of a file stays relative, so that it is created there:
    /// `[cp, a.conf, a.conf]`.
    pub(super) fn command(&self, argv: &[Template], field: &str) -> Result<Vec<String>> {
        let mut command: Vec<String> = Vec::new();
        for word in self.fill_all(argv, field)? {
            let is_installed = command.is_empty() && !word.contains('/');
            let file = self
                .sibling_file(&word)
                .filter(|_| !self.deployment.description.server.files.contains_key(&word))
                .filter(|_| !is_installed && !self.node.dir().join(&word).exists())
                .filter(|file| !command.iter().any(|earlier| Path::new(earlier) == file));
            command.push(file.map_or(word, |file| file.display().to_string()));
        }
        Ok(command)
    }

    /// Writes the files and runs the commands that a node needs before the first start of its server.
    pub async fn prepare(&self) -> Result<()> {
        let id = self.node.id();
        if !self.deployment.state.lock().prepared.insert(id.clone()) {
            return Ok(());
        }
        let server = &self.deployment.description.server;
        for (path, text) in &server.files {
            let path = self.node.dir().join(path);
            if let Some(dir) = path.parent() {
                self.node.create_dir(dir).await?;
            }
            let text = self.fill(text, "server.files")?;
            self.node.write(&path, text.as_bytes()).await?;
        }
        let installation = &self.deployment.installation;
        if installation.image.is_some() {
            // Entering the image for the first time may copy files, which must not count toward the server's startup
            // time.
            self.run_on_host(&self.in_context(Vec::new(), None)?, "enter the image")
                .await?;
        }
        for command in &server.prepare {
            let argv = self.command(command, "server.prepare")?;
            self.run(&argv).await?;
        }
        if installation.is_remote {
            // The machine may be reset, and will not be prepared again.
            self.run_on_host(&["sync", "-f", "."].map(str::to_owned), "sync")
                .await?;
        }
        Ok(())
    }

    /// Returns the program to run on this node: the server, with its helpers in the same process group.
    pub fn server_program(&self, program: &Path) -> Result<Program> {
        let description = self.deployment.description;
        let server = &description.server;
        let log = |name: &str| self.node.dir().join(format!("{name}.log"));
        let mut args = self.start(program)?;
        let mut path = PathBuf::from(args.remove(0));
        if let Some(prefix) = self.relay_prefix() {
            args.insert(0, path.display().to_string());
            args.splice(0..0, prefix);
            let remote_paths = self.deployment.installation.remote_paths(self.node.id());
            path = remote_paths.shakedown.unwrap_or_else(|| self.own_program());
        }
        if !server.helpers.is_empty() {
            let mut script = String::new();
            for (name, command) in &server.helpers {
                let argv = self.in_context(self.command(command, "server.helpers")?, None)?;
                script += &super::helpers::keep(self.node.dir(), name, &argv);
            }
            script += r#"exec "$0" "$@""#;
            let shell = ["-c".to_owned(), script, path.display().to_string()];
            args.splice(0..0, shell);
            path = "/bin/sh".into();
        }
        Ok(self.as_user(Program {
            path,
            args,
            env: self.environment()?,
            log: log(&description.system),
        }))
    }

    /// Returns a path by which this node can start `shakedown`. To a shell that wraps the server, `/proc/self/exe` is that
    /// shell. Otherwise it is the better path, because it survives a rebuild during the run.
    fn own_program(&self) -> PathBuf {
        let server = &self.deployment.description.server;
        let is_wrapped = !server.helpers.is_empty() || server.user == User::Unprivileged;
        let path = std::env::current_exe().ok().filter(|_| is_wrapped);
        path.unwrap_or_else(|| maelstrom::BUILT_IN.1.into())
    }

    /// Returns the arguments of `shakedown` that connect a program's standard input and output to the network, if it needs that.
    fn relay_prefix(&self) -> Option<Vec<String>> {
        let description = self.deployment.description;
        if description.is_library() {
            let address = SocketAddr::new(self.node.addr(), self.port());
            return Some(vec![
                crate::library::COMMAND.to_owned(),
                address.to_string(),
            ]);
        }
        description
            .maelstrom
            .as_ref()
            .map(|_| self.maelstrom_prefix())
    }

    /// Returns the command prefix that connects a Maelstrom program to its peers.
    fn maelstrom_prefix(&self) -> Vec<String> {
        let own = SocketAddr::new(self.node.addr(), maelstrom::PORT);
        let mut argv = vec![maelstrom::BUILT_IN.0.to_owned()];
        argv.extend([self.node.id().to_string(), own.to_string()]);
        let nodes = self.env.nodes().iter();
        for peer in nodes.filter(|peer| peer.id() != self.node.id()) {
            let route = self.route(peer.as_ref(), maelstrom::PORT);
            argv.extend(["--peer".to_owned(), format!("{}={route}", peer.id())]);
        }
        argv.push("--".into());
        argv
    }

    /// Returns the command, variables and mounts of this node's server.
    pub(super) fn resolved(&self) -> nodes::Resolved<'_> {
        let server = &self.deployment.description.server;
        self.deployment
            .description
            .nodes
            .resolve(server, self.number - 1)
    }

    /// Returns the environment variables that the description sets.
    pub(super) fn variables(&self) -> Result<Vec<(String, String)>> {
        let own = self
            .resolved()
            .environment
            .into_iter()
            .map(|(name, value)| {
                let value = self.fill(value, "server.environment")?;
                Ok((name.clone(), value))
            });
        let bucket = self.deployment.state.lock().bucket.clone();
        let of_bucket = crate::object_storage::variables(bucket.as_deref(), self.node.id());
        of_bucket.into_iter().map(Ok).chain(own).collect()
    }

    /// Returns the environment for processes started on the node. It is empty for a container, which has its own.
    pub(super) fn environment(&self) -> Result<Vec<(String, String)>> {
        let server = &self.deployment.description.server;
        let installation = &self.deployment.installation;
        if installation.image.is_some() {
            return Ok(Vec::new());
        }
        let path = std::env::join_paths(search_path(&server.paths)).unwrap_or_default();
        let path = (!server.paths.is_empty() && !installation.is_remote)
            .then(|| ("PATH".into(), path.to_string_lossy().into_owned()));
        Ok(path.into_iter().chain(self.variables()?).collect())
    }

    /// Wraps a program to run as the user that the description requires. Some servers refuse to run as root, which is
    /// the user inside the test's namespaces. Most of them also detach child processes, so they get a PID namespace
    /// that is destroyed when the program exits.
    pub(super) fn as_user(&self, mut program: Program) -> Program {
        let installation = &self.deployment.installation;
        if self.deployment.description.server.user == User::Unprivileged
            && installation.image.is_none()
        {
            let path = program.path.display().to_string();
            let namespaces = "--user --map-user=1000 --map-group=1000 --pid --fork --kill-child --mount-proc --keep-caps --";
            let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
            let first = MIN_FIRST_PID + since.as_millis() as u64 % FIRST_PID_RANGE;
            let first = first.to_string();
            let with_first_pid = ["/bin/sh", "-c", SET_FIRST_PID, &first, &path];
            let argv = namespaces.split(' ').chain(with_first_pid);
            program.args = argv.map(str::to_owned).chain(program.args).collect();
            program.path = find("unshare", Path::new("/"), &[])
                .filter(|_| !installation.is_remote)
                .unwrap_or_else(|| "/usr/bin/unshare".into());
        }
        program
    }

    /// Removes the node's data. The next start prepares the node again, to join the existing cluster.
    pub async fn wipe(&self) -> Result<()> {
        let id = self.node.id();
        {
            let mut state = self.deployment.state.lock();
            state.wiped.insert(id.clone());
            state.prepared.remove(id);
        }
        let dir = data_dir(self.node.as_ref());
        let changes = self.node.dir().join(testbed::container::STATE);
        self.node.remove_dir(&changes).await?;
        self.node.remove_dir(&dir).await?;
        Ok(self.node.create_dir(&self.data_dir()).await?)
    }

    /// Expands a placeholder that is defined in `server.first-or-others` or `server.lists`.
    fn text(&self, name: &str) -> Option<String> {
        let description = self.deployment.description;
        let server = &description.server;
        if let Some(text) = server.first_or_others.get(name) {
            let text = if self.number == 1 {
                &text.first
            } else {
                &text.others
            };
            return text.fill(self).ok();
        }
        let list = server.lists.get(name)?;
        let peers = self.env.nodes().iter().enumerate();
        let present = self.deployment.present(self.env.as_ref());
        let peers = peers.filter(|(_, peer)| present.contains(peer.id()));
        let peers =
            peers.filter(|(_, peer)| list.of == ListScope::All || peer.id() != self.node.id());
        let texts = peers.map(|(i, peer)| {
            let with_peer = |name: &Placeholder| match (name.name.as_str(), name.port) {
                ("peer", None) => Some(peer.id().to_string()),
                ("peer", Some(port)) => Some(self.route(peer.as_ref(), port).to_string()),
                ("peer.number", None) => Some((i + 1).to_string()),
                ("peer.ordinal", None) => Some(i.to_string()),
                ("peer.addr", None) => Some(peer.addr().to_string()),
                ("peer.port", None) => {
                    Some(description.port_on(i + 1, description.port).to_string())
                }
                _ => self.owned(name),
            };
            list.each.fill(&with_peer).ok()
        });
        Some(texts.collect::<Option<Vec<_>>>()?.join(&list.join))
    }

    /// Resolves `{target...}` and `{leader...}`.
    fn other_node(&self, name: &Placeholder) -> Option<String> {
        let (role, field) = name.name.split_once('.').unwrap_or((&name.name, ""));
        let id = match role {
            "target" => &self.target.as_ref()?.0,
            "leader" => self.leader.as_ref()?,
            _ => return None,
        };
        let (number, node) = (1..)
            .zip(self.env.nodes())
            .find(|(_, node)| node.id() == id)?;
        Some(match (field, name.port) {
            ("", None) => id.to_string(),
            ("", Some(port)) => self.route(node.as_ref(), port).to_string(),
            ("addr", None) => node.addr().to_string(),
            ("number", None) => format!("{number}"),
            ("ordinal", None) => format!("{}", number - 1),
            ("id", None) if role == "target" => self.target.as_ref()?.1.clone(),
            _ => return None,
        })
    }

    /// Returns the address at which this server reaches a port of `peer`.
    fn route(&self, peer: &dyn Node, port: u16) -> SocketAddr {
        let before = self
            .env
            .nodes()
            .iter()
            .take_while(|node| node.id() != peer.id());
        let port = self
            .deployment
            .description
            .port_on(before.count() + 1, port);
        let is_own = peer.id() == self.node.id();
        match self.deployment.description.server.addresses {
            Addresses::PerPeer if !is_own => self.node.route(peer.id(), port),
            _ => SocketAddr::new(peer.addr(), port),
        }
    }
}

impl Resolver for NodeContext {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        let path = |path: PathBuf| Cow::Owned(path.display().to_string());
        let dir = || self.node.dir().to_owned();
        let count = || self.deployment.present(self.env.as_ref()).len();
        let procedure_value = self.values.get(name.name.as_str()).cloned();
        if let Some(value) = procedure_value.or_else(|| self.other_node(name)) {
            return Some(value.into());
        }
        if let (Some(index), None) = (nodes::address_index(&name.name), name.port) {
            return Some(self.env.nodes().get(index)?.addr().to_string().into());
        }
        if let Some((_, file)) = tls::FILES.iter().find(|(known, _)| *known == name.name) {
            return Some(path(dir().join(file)));
        }
        Some(match (name.name.as_str(), name.port) {
            ("node", None) => self.node.id().as_str().into(),
            ("number", None) => self.number.to_string().into(),
            ("addr", None) => self.node.addr().to_string().into(),
            ("addr", Some(port)) => SocketAddr::new(self.node.addr(), self.own_port(port))
                .to_string()
                .into(),
            ("first", Some(port)) => {
                let first = self.env.nodes()[0].as_ref();
                self.route(first, port).to_string().into()
            }
            ("first.addr", None) => self.env.nodes()[0].addr().to_string().into(),
            ("count", None) => count().to_string().into(),
            ("others", None) => (count() - 1).to_string().into(),
            ("majority", None) => (count() / 2 + 1).to_string().into(),
            ("port", None) => self
                .own_port(self.deployment.description.port)
                .to_string()
                .into(),
            ("dir", None) => path(dir()),
            ("data", None) => path(self.data_dir()),
            ("here" | "shared" | "ordinal", None)
                if self.deployment.description.defines(&name.name) =>
            {
                self.text(&name.name)?.into()
            }
            ("ordinal", None) => (self.number - 1).to_string().into(),
            ("here", None) => path(self.path_on_node(&self.deployment.description.directory)),
            ("shared", None) => path(crate::shared_dir(self.node.as_ref())),
            ("run", None) => self.deployment.state.lock().run.clone().into(),
            ("state", None) => {
                if self.deployment.state.lock().wiped.contains(self.node.id()) {
                    "existing".into()
                } else {
                    "new".into()
                }
            }
            (other, None) => match other.strip_prefix("set.") {
                Some(key) => self.deployment.settings.lock().get(key)?.clone().into(),
                None => self
                    .text(other)
                    .or_else(|| self.bucket_placeholder(other))?
                    .into(),
            },
            _ => return None,
        })
    }
}

#[cfg(test)]
#[path = "helper_tests.rs"]
mod helper_tests;
