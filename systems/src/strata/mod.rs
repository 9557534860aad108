//! The adapter for strata, the reference system. It runs one `strata serve` per node, and uses its HTTP API.
//!
//! `settings` lists the options, `client` performs operations, `admin` changes leadership and membership, `status`
//! polls the servers, `maintenance` performs tasks, and `shards` assigns objects to shards. Servers are named `n1`, `n2`, ... by their position among
//! the nodes, and use the same names to report their leader.

mod admin;
mod archive;
mod client;
mod configuration;
mod contract;
mod maintenance;
pub mod operations;
pub(crate) mod settings;
mod shards;
mod status;

use crate::registry::Options;
use crate::{
    Admin, Archive, BucketUse, Client, Configuration, Contract, DEFAULT_STARTUP_TIMEOUT, Digests,
    Error, Maintenance, Monitor, ObjectStorage, Processes, Properties, Releases, Result, Servers,
    System, data_dir,
};
use async_trait::async_trait;
use checker::Op;
use client::StrataClient;
use futures::future::try_join_all;
use parking_lot::Mutex;
use settings::Settings;
use shards::Shards;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::tracer::Patterns;
use testbed::{Environment, Node, NodeId, Process, Program};
use tokio::time::Instant;

pub const NAME: &str = "strata";
/// The port on which clients connect.
pub const CLIENT_PORT: u16 = 7000;
/// The port on which servers connect to each other.
pub const PEER_PORT: u16 = 7001;

/// Interval between readiness checks.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The subcommand that runs the built-in strata, and the path of the running executable. That path stays valid if the
/// file is replaced, so a rebuild during a run does not change the servers.
pub const BUILT_IN: (&str, &str) = ("strata", "/proc/self/exe");

/// The [`System`] adapter for strata.
pub struct Strata {
    /// The server program, or `None` to use the strata built into this executable.
    binary: Option<PathBuf>,
    startup_timeout: Duration,
    shards: Arc<Shards>,
    /// The settings for servers that are started from now on.
    settings: Mutex<Settings>,
    /// The client for `/status`. It does not reuse connections, so that a healed network is not mistaken for a
    /// partitioned one.
    http: reqwest::Client,
    releases: Releases,
    processes: Processes,
    deployment: Mutex<Deployment>,
}

#[derive(Default)]
struct Deployment {
    env: Option<Arc<dyn Environment>>,
    /// The path of the server program on each node.
    programs: BTreeMap<NodeId, PathBuf>,
    /// Nodes whose data has been removed. Their servers must not bootstrap a new cluster, so they always start with
    /// `--join` and wait to receive the state from their peers.
    wiped: BTreeSet<NodeId>,
    restores: archive::Restores,
    bucket: Option<Arc<bucket::Bucket>>,
}

/// A node with its environment and the id of its server.
struct Member {
    env: Arc<dyn Environment>,
    node: Arc<dyn Node>,
    number: usize,
}

impl Strata {
    /// Creates an adapter whose servers run `binary`, or else the current executable, which must support `strata serve` as
    /// `shakedown` does. Validates the program and the settings, without modifying anything.
    pub fn new(options: Options) -> Result<Self> {
        let settings = Settings::parse(&options.settings)?;
        let binary = options.binary.as_deref().map(executable).transpose()?;
        Ok(Self {
            binary,
            startup_timeout: options.startup_timeout.unwrap_or(DEFAULT_STARTUP_TIMEOUT),
            shards: Arc::new(Shards::new(settings.shards())),
            settings: Mutex::new(settings),
            http: crate::request::http(0)?,
            releases: Releases::new(NAME),
            processes: Processes::new(NAME),
            deployment: Mutex::default(),
        })
    }

    fn env(&self) -> Result<Arc<dyn Environment>> {
        self.deployment
            .lock()
            .env
            .clone()
            .ok_or_else(|| Error::Failed("strata is not set up on any node yet".into()))
    }

    fn member(&self, id: &NodeId) -> Result<Member> {
        let env = self.env()?;
        let position = env.nodes().iter().position(|node| node.id() == id);
        let Some(position) = position else {
            return Err(Error::Failed(format!("strata: there is no node {id}")));
        };
        Ok(Member {
            node: Arc::clone(&env.nodes()[position]),
            number: position + 1,
            env,
        })
    }

    fn program(&self, member: &Member) -> Program {
        let Member { env, node, number } = member;
        let node = node.as_ref();
        let nodes = env.nodes().iter().enumerate();
        let peers: Vec<String> = nodes
            .filter(|(_, peer)| peer.id() != node.id())
            .map(|(i, peer)| format!("{}={}", i + 1, node.route(peer.id(), PEER_PORT)))
            .collect();
        let (command, current_exe) = BUILT_IN;
        let subcommand = self.binary.is_none().then(|| command.to_owned());
        let mut args: Vec<String> = subcommand.into_iter().collect();
        args.extend([
            "serve".into(),
            "--id".into(),
            number.to_string(),
            "--data".into(),
            data_dir(node).display().to_string(),
            "--client-listen".into(),
            std::net::SocketAddr::new(node.addr(), CLIENT_PORT).to_string(),
            "--peer-listen".into(),
            std::net::SocketAddr::new(node.addr(), PEER_PORT).to_string(),
            "--peers".into(),
            peers.join(","),
        ]);
        let deployment = self.deployment.lock();
        if deployment.wiped.contains(node.id()) {
            args.push("--join".into());
        }
        args.extend(self.settings.lock().arguments());
        if let Some(url) = self.archive_url(node) {
            args.extend(["--archive".into(), url]);
        }
        let installed = deployment.programs.get(node.id());
        Program {
            path: installed.cloned().unwrap_or_else(|| current_exe.into()),
            args,
            env: crate::object_storage::variables(deployment.bucket.as_deref(), node.id()),
            log: log(node),
        }
    }

    /// Returns the client URL for a path on a node's server.
    fn url(&self, id: &NodeId, path: &str) -> Result<String> {
        let server = self.member(id)?.env.client_addr(id, CLIENT_PORT);
        Ok(format!("http://{server}{path}"))
    }
}

#[async_trait]
impl System for Strata {
    fn name(&self) -> &'static str {
        NAME
    }

    fn properties(&self) -> Properties {
        Properties {
            protocol: "HTTP/1.1",
            ..Properties::default()
        }
    }

    fn supports(&self, op: &Op) -> bool {
        operations::supports(op)
    }

    fn supports_local_read(&self, read: &Op) -> bool {
        self.supports(read)
    }

    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()> {
        if env.reboots() && self.settings.lock().archive() == Some(settings::OWN_ARCHIVE) {
            return Err(Error::Setting(
                "strata: archive=folder needs all nodes on one machine; set a URL that all machines can reach"
                    .into(),
            ));
        }
        let mut bucket = None;
        if self.object_storage().is_some() {
            bucket = Some(crate::object_storage::serve(env.as_ref(), Default::default()).await?);
        }
        let installs = env.nodes().iter().map(|node| async move {
            node.create_dir(&data_dir(node.as_ref())).await?;
            Ok::<_, Error>(match &self.binary {
                Some(binary) => Some((node.id().clone(), node.install(binary).await?)),
                None => None,
            })
        });
        let programs = try_join_all(installs).await?.into_iter().flatten();
        let programs = programs.collect();
        *self.deployment.lock() = Deployment {
            bucket,
            env: Some(env),
            programs,
            ..Deployment::default()
        };
        self.processes.clear();
        Ok(())
    }

    async fn ready(&self, limit: Duration) -> Result<()> {
        let env = self.env()?;
        let end = Instant::now() + limit;
        loop {
            let responses = self.poll_all().await?;
            let mut shards = 0..self.shards.count;
            let Some(why) = shards.find_map(|shard| status::why_not_ready(&responses, shard))
            else {
                return Ok(());
            };
            self.processes.check_all(env.nodes()).await?;
            if Instant::now() >= end {
                return Err(Error::Failed(format!(
                    "strata is not ready after {limit:?}: {why}"
                )));
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
    }

    async fn connect(&self, id: &NodeId) -> Result<Box<dyn Client>> {
        let env = self.member(id)?.env;
        let addr = env.client_addr(id, CLIENT_PORT);
        Ok(Box::new(StrataClient::new(addr, self.shards.clone())?))
    }

    fn servers(&self) -> Option<&dyn Servers> {
        Some(self)
    }

    fn monitor(&self) -> Option<&dyn Monitor> {
        Some(self)
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(self)
    }

    fn configuration(&self) -> Option<&dyn Configuration> {
        Some(self)
    }

    fn contract(&self) -> Option<&dyn Contract> {
        Some(self)
    }

    fn maintenance(&self) -> Option<&dyn Maintenance> {
        Some(self)
    }

    fn digests(&self) -> Option<&dyn Digests> {
        // Another build may lack the route.
        let is_built_in = self.binary.is_none() && self.releases.new_program().is_none();
        is_built_in.then_some(self)
    }

    fn object_storage(&self) -> Option<&dyn ObjectStorage> {
        let has_bucket = self.settings.lock().archive() == Some(settings::BUCKET_ARCHIVE);
        has_bucket.then_some(self)
    }

    fn archive(&self) -> Option<&dyn Archive> {
        self.settings.lock().archive().map(|_| self as &dyn Archive)
    }

    fn tunable(&self) -> Option<&dyn crate::Tunable> {
        // An archive is state outside the data directories.
        self.archive().is_none().then_some(self)
    }
}

impl ObjectStorage for Strata {
    fn bucket_use(&self) -> BucketUse {
        BucketUse::default()
    }

    fn bucket(&self) -> Option<Arc<bucket::Bucket>> {
        self.deployment.lock().bucket.clone()
    }
}

impl crate::Tunable for Strata {
    fn is_part_of_state(&self, setting: &str) -> bool {
        !self.can_set(setting)
    }
}

#[async_trait]
impl Servers for Strata {
    fn processes(&self) -> &Processes {
        &self.processes
    }

    fn startup_timeout(&self) -> Duration {
        self.startup_timeout
    }

    async fn start(&self, id: &NodeId) -> Result<Process> {
        let member = self.member(id)?;
        self.deployment.lock().restores.started(id);
        let mut program = self.program(&member);
        if let Some(upgraded) = self.releases.on(member.node.as_ref()).await? {
            program.path = upgraded;
            // The new release is the `strata` binary itself, so drop the `strata` subcommand.
            program.args.drain(..usize::from(self.binary.is_none()));
        }
        self.processes.start(&member.node, &program).await
    }

    fn traced_functions(&self) -> Patterns {
        // The server may be built into the harness.
        Patterns {
            only_crate: Some("strata"),
            ..Default::default()
        }
    }

    async fn wipe(&self, id: &NodeId) -> Result<()> {
        let node = self.member(id)?.node;
        self.processes.check_none(id, "removed")?;
        let dir = data_dir(node.as_ref());
        // Record this first: a server with a partly removed directory must not bootstrap a cluster either.
        self.deployment.lock().wiped.insert(id.clone());
        node.remove_dir(&dir).await?;
        Ok(node.create_dir(&dir).await?)
    }

    fn releases(&self) -> Option<&Releases> {
        Some(&self.releases)
    }

    fn can_set(&self, setting: &str) -> bool {
        settings::can_change_on_restart(setting)
    }

    fn set(&self, changed: &BTreeMap<String, String>) -> Result<()> {
        if let Some(fixed) = changed.keys().find(|setting| !self.can_set(setting)) {
            return Err(Error::Setting(format!(
                "strata: {fixed} cannot be changed after the servers have started"
            )));
        }
        let mut settings = self.settings.lock();
        *settings = settings.with(changed)?;
        Ok(())
    }
}

fn log(node: &dyn Node) -> PathBuf {
    node.dir().join("strata.log")
}

/// Checks that the program is an executable file, and returns its absolute path.
fn executable(binary: &Path) -> Result<PathBuf> {
    let program_error = |what: String| {
        Error::Failed(format!(
            "the strata server program {} {what}",
            binary.display()
        ))
    };
    let meta = fs::metadata(binary).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => program_error("does not exist".into()),
        _ => program_error(format!("cannot be accessed: {error}")),
    })?;
    if !meta.is_file() {
        return Err(program_error("is not a file".into()));
    }
    if meta.permissions().mode() & 0o111 == 0 {
        return Err(program_error("is not executable".into()));
    }
    fs::canonicalize(binary).map_err(|error| program_error(format!("cannot be resolved: {error}")))
}

#[cfg(test)]
#[path = "mod_tests.rs"]
mod tests;
