//! Systems that are defined by a YAML description: any store whose servers can be started by a command.
//!
//! | module | purpose |
//! |---|---|
//! | `description` | parses and validates the file |
//! | `template`, `response`, `filter`, `body` | strings with placeholders, response selectors, the filters of both, and request bodies |
//! | `request`, `connections` | a request and how its response is interpreted; sending it |
//! | `redis`, `grpc`, `text_protocol` | the protocols other than HTTP |
//! | `endpoint`, `tls` | the headers, credentials and certificates that all requests share |
//! | `formation` | the order of the starts, the steps that form a cluster, and the wait until it is ready |
//! | `deployment`, `node_context` | the cluster's state; the placeholders and the server command of one node |
//! | `placeholders` | the placeholders that are defined before a run, and in the client program |
//! | `programs`, `jar`, `helpers` | locate programs and JAR files; supervise the programs that run next to a server |
//! | `installation`, `placement` | images and remote machines: what is uploaded, and how a command runs there |
//! | `operations`, `client`, `subscription` | turn workload operations into requests |
//! | `manual_commands` | formats operations as commands for the store's own client |
//! | `lines`, `library` | a client program in any language; a program that is itself the store |
//! | `control`, `status` | readiness, status and admin requests; the status that servers report |
//! | `steps`, `command`, `failed_steps` | an operator's procedure as a list of requests and commands; one command on a node; the procedures that have failed |
//! | `maintenance`, `snapshots`, `members`, `backups`, `durability` | the sections that consist of such procedures |
//! | `secrets` | the settings that are secret, and a copy of the description that can be shared |
//! | `object_storage` | the section `bucket` |
//! | `configuration`, `contract`, `software`, `tasks`, `digest`, `diagnostics` | the abilities of these names; `tasks` performs `maintenance` and `traffic` |

mod backups;
mod body;
mod class_archive;
mod client;
mod command;
mod configuration;
mod connections;
mod contract;
mod control;
mod deployment;
mod description;
mod diagnostics;
mod digest;
mod durability;
mod endpoint;
mod failed_steps;
mod filter;
mod formation;
mod grpc;
mod helpers;
mod installation;
mod jar;
mod library;
mod lines;
mod maintenance;
mod manual_commands;
mod members;
mod node_context;
mod nodes;
mod object_storage;
mod operations;
mod placeholders;
mod placement;
mod programs;
mod redis;
mod request;
pub(crate) mod response;
mod secrets;
pub mod shipped;
mod snapshots;
mod software;
mod status;
mod steps;
mod subscription;
mod tasks;
pub(crate) mod template;
mod text_protocol;
mod tls;
mod trade_offs;
mod tuning;
mod versions;
mod when;

pub use description::{BackgroundWork, Description, LogRules, Settings};
pub use helpers::HELPER_EXITS;
pub use manual_commands::SentOperation;
pub use programs::{add_imports, join, named_files};
pub(crate) use secrets::reveal_settings;
pub use secrets::{conceal_setting, reveal_setting};
pub use tls::CERTIFICATES_DIR;

use crate::durability::Storage;
use crate::maelstrom::client::MaelstromClient;
use crate::registry::Options;
use crate::{
    Admin, Backups, BulkWrites, Client, Configuration, Contract, DEFAULT_SLOW_RESPONSE,
    DEFAULT_STARTUP_TIMEOUT, Diagnostics, Digests, Error, FastStart, Maintenance, Monitor,
    ObjectStorage, Processes, Properties, Releases, Replacement, Result, Servers, Snapshots,
    Software, System, Traffic,
};
use async_trait::async_trait;
use checker::Op;
pub(crate) use node_context::NodeContext;

use deployment::Deployment;
use description::Addresses;
use installation::Installation;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use testbed::tracer::Patterns;
use testbed::{Environment, NodeId, Process};

/// The variable that makes a program in Go collect its garbage less often. That saves a quarter of a start of etcd. A collection
/// also waits for a thread that is held at a function, and so stops the threads that should overtake it.
const RARE_COLLECTIONS: (&str, &str) = ("GOGC", "400");
/// The status polls, the nemesis and the checks may each have a request to one server in flight.
const MAX_IDLE_CONTROL_CONNECTIONS: usize = 4;

/// The [`System`] adapter for a store that is defined by a [`Description`].
pub struct Described {
    description: &'static Description,
    properties: Properties,
    /// The spec's startup timeout, or else the description's.
    startup_timeout: Option<Duration>,
    /// Whether a task with `rescales` has been requested.
    is_rescaled: AtomicBool,
    catalog: backups::Catalog,
    class_archive: class_archive::ClassArchive,
    /// Whether the run looks for bugs, so that CPU time matters more than faithful timing.
    saves_cpu_time: AtomicBool,
    program: PathBuf,
    /// The file that identifies the tested store in the results.
    tested: Option<PathBuf>,
    /// Does not reuse connections, so that a healed network is not mistaken for a partitioned one.
    http: reqwest::Client,
    /// Takes its place if the run saves CPU time, except in checks of readiness. A connection costs as much as its request.
    persistent_http: reqwest::Client,
    releases: Releases,
    processes: Processes,
    deployment: Deployment,
    clients: Arc<lines::ClientPool>,
    bulk_connections: tuning::BulkConnections,
    awaited: parking_lot::Mutex<Option<String>>,
    formed: AtomicBool,
    failed_steps: failed_steps::FailedSteps,
    exchanges: crate::diagnostics::Exchanges,
}

impl Described {
    /// Validates the settings, and checks that the server program exists. Modifies nothing except the image cache.
    /// If `is_remote` is set, the nodes are remote machines, whose programs are checked later.
    pub fn new(
        description: &'static Description,
        options: Options,
        is_remote: bool,
    ) -> Result<Self> {
        if let Some(missing) = description.missing_secrets().first() {
            return Err(Error::Setting(format!("{}: {missing}", description.system)));
        }
        let settings = description.revealed_settings(&options.settings)?;
        let binary = options.binary.map(|path| match std::path::absolute(&path) {
            Ok(absolute) if is_remote => join(Path::new("/"), &absolute),
            // A relay or a shell may start the program, in the node's directory.
            Ok(absolute) if absolute.is_file() => absolute,
            _ => path,
        });
        let installation = Arc::new(Installation::new(
            description,
            &settings,
            binary.as_deref(),
            is_remote,
        )?);
        let commands = [&description.server.start[..], description.client_command()];
        if let Some(file) = commands
            .iter()
            .find_map(|args| programs::missing(description, args))
            .filter(|_| installation.image.is_none())
        {
            return Err(Error::Setting(format!(
                "{}: there is no file {file} in {}, the directory of its description",
                description.system,
                description.directory.display()
            )));
        }
        let program = match binary {
            Some(path) => path,
            None if installation.image.is_some() => PathBuf::new(),
            None if description.server_program(&settings).is_none() => PathBuf::new(),
            None if is_remote => programs::remote_program(description, &settings)?,
            // A built-in description is known to need every program that it mentions, so check them all.
            None if description.directory.as_os_str().is_empty() => {
                programs::installed(description, &settings)
                    .and(programs::program(description, &settings))?
            }
            None => programs::program(description, &settings)?,
        };
        let jar = if installation.is_this_machine() {
            jar::find(description, &settings)?
        } else {
            None
        };
        let clients = lines::ClientPool::new(description, &settings, &installation)?;
        let tested = jar.or_else(|| installation.tested(description, &program));
        let assembled = Self::assemble(description, settings, installation, clients)?;
        Ok(Self {
            tested,
            program,
            startup_timeout: options.startup_timeout.or(assembled.startup_timeout),
            ..assembled
        })
    }

    /// Returns the store without looking for any program. It reports what it supports, but cannot run.
    pub fn uninstalled(
        description: &'static Description,
        settings: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let settings = description.resolve_settings(settings)?;
        let clients = lines::ClientPool::unchecked(description, &settings, None, None);
        Self::assemble(description, settings, Arc::default(), clients)
    }

    fn assemble(
        description: &'static Description,
        settings: BTreeMap<String, String>,
        installation: Arc<Installation>,
        clients: lines::ClientPool,
    ) -> Result<Self> {
        let named = description.server_program(&settings);
        if let Err(problem) = description.durability.resolve(&settings) {
            return Err(Error::Setting(format!(
                "{}: durability.may-lose: {problem}",
                description.system
            )));
        }
        if let Some(detection) = &description.cluster.failure_detection
            && detection.resolve(&Settings(&settings)).is_none()
        {
            return Err(Error::Setting(format!(
                "{}: cluster.failure-detection: expected a `timeout` and a `demotion` with a unit, such as 500ms, and a whole number as `times`",
                description.system
            )));
        }
        Ok(Self {
            description,
            properties: properties(description),
            startup_timeout: description.server.startup_timeout.map(|timeout| timeout.0),
            is_rescaled: AtomicBool::new(false),
            catalog: backups::Catalog::default(),
            releases: Releases::new(&named.unwrap_or_default()),
            processes: Processes::new(&description.system),
            deployment: Deployment {
                installation,
                ..Deployment::new(description, settings)
            },
            clients: Arc::new(clients),
            bulk_connections: Default::default(),
            http: crate::request::http(0)?,
            persistent_http: crate::request::http(MAX_IDLE_CONTROL_CONNECTIONS)?,
            tested: None,
            program: PathBuf::new(),
            class_archive: Default::default(),
            saves_cpu_time: AtomicBool::new(false),
            awaited: Default::default(),
            formed: AtomicBool::new(false),
            exchanges: Default::default(),
            failed_steps: Default::default(),
        })
    }
}

fn properties(description: &Description) -> Properties {
    let clients_are_programs = !description.client_command().is_empty();
    let mut requests = description.request("write").into_iter().chain(
        description
            .operations
            .values()
            .map(|operation| &operation.request),
    );
    let request_protocol = requests
        .next()
        .map_or("HTTP/1.1", request::Request::protocol);
    let protocol = if clients_are_programs {
        "a client program"
    } else {
        request_protocol
    };
    let mut program_operations = description
        .client
        .iter()
        .flat_map(|client| &client.operations);
    let is_write_a_request =
        description.request("write").is_some() && !program_operations.any(|name| name == "write");
    let threshold = description.server.slow_response_threshold;
    let client = description.client.as_ref();
    Properties {
        restart: description.cluster.restart,
        clients: description.cluster.clients,
        shares_addresses: description.server.addresses == Addresses::Shared,
        uses_shared_dir: description.uses_shared_dir(),
        slow_response_threshold: threshold.map_or(DEFAULT_SLOW_RESPONSE, |threshold| threshold.0),
        clients_are_programs,
        clients_per_program: client.map_or(1, |client| client.parallel),
        protocol,
        write_protocol: is_write_a_request.then_some(request_protocol),
    }
}

#[async_trait]
impl System for Described {
    fn name(&self) -> &'static str {
        &self.description.system
    }

    fn properties(&self) -> Properties {
        self.properties
    }

    fn supports(&self, op: &Op) -> bool {
        client::supports(self.description, op)
    }

    fn supports_local_read(&self, read: &Op) -> bool {
        client::supports_local_read(self.description, read)
    }

    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()> {
        self.processes.clear();
        self.formed.store(false, Ordering::Relaxed);
        self.catalog.clear();
        self.failed_steps.clear();
        for node in env.nodes() {
            node.create_dir(node.dir()).await?;
            if self.properties.uses_shared_dir {
                node.create_dir(&crate::shared_dir(node.as_ref())).await?;
            }
            let commands = || self.description.server.prepare.iter().flatten();
            let files = self.description.files;
            let is_prepared = |name: &str| {
                commands().any(|word| word.fill(&description::EmptyResolver).as_deref() == Ok(name))
            };
            // A node that needs one of the files gets all, because its other commands may use them.
            if self.description.is_library() || files.iter().any(|(name, _)| is_prepared(name)) {
                for (name, text) in files {
                    node.write(&node.dir().join(name), text.as_bytes()).await?;
                }
            }
        }
        self.deployment.begin(env.clone()).await?;
        self.check_versions(env.as_ref()).await?;
        self.set_up_tls().await?;
        self.serve_bucket(env.as_ref()).await?;
        if let Some(dir) = env.client_dir() {
            self.clients.begin(dir, &self.deployment)?;
            self.clients
                .configure_container(dir, self.deployment.description.nodes.hosts(env.as_ref()));
        }
        Ok(())
    }

    async fn ready(&self, limit: Duration) -> Result<()> {
        self.form(limit).await
    }

    async fn connect(&self, id: &NodeId) -> Result<Box<dyn Client>> {
        let context = self.deployment.on(id)?;
        let Description {
            client, maelstrom, ..
        } = self.description;
        let requests = |context| client::RequestClient::new(self.description, context);
        let program =
            |context| Box::new(lines::LinesClient::new(Arc::clone(&self.clients), context));
        let has_requests =
            !self.description.operations.is_empty() || !self.description.local_reads.is_empty();
        let client: Box<dyn Client> = match (client, maelstrom) {
            (_, Some(maelstrom)) => Box::new(MaelstromClient::new(maelstrom.workload, context)),
            (Some(_), None) if has_requests => Box::new(client::MixedClient {
                requests: requests(context)?,
                program: program(self.deployment.on(id)?),
            }),
            (Some(_), None) => program(context),
            (None, None) => Box::new(requests(context)?),
        };
        Ok(match self.description.backup {
            Some(_) => self.catalog.gate(client),
            None => client,
        })
    }

    fn servers(&self) -> Option<&dyn Servers> {
        Some(self)
    }

    fn monitor(&self) -> Option<&dyn Monitor> {
        Some(self)
    }

    fn admin(&self) -> Option<&dyn Admin> {
        (self.transfers_leadership() || self.changes_members()).then_some(self)
    }

    fn snapshots(&self) -> Option<&dyn Snapshots> {
        self.description.snapshots.is_some().then_some(self)
    }

    fn backups(&self) -> Option<&dyn Backups> {
        self.description.backup.is_some().then_some(self)
    }

    fn storage(&self) -> Option<&dyn Storage> {
        Some(self)
    }

    fn tunable(&self) -> Option<&dyn crate::Tunable> {
        self.description.tuning.is_some().then_some(self)
    }

    fn client_clocks(&self) -> Option<&crate::client_clocks::ClientClocks> {
        self.clients.clocks.as_ref()
    }

    fn configuration(&self) -> Option<&dyn Configuration> {
        Some(self)
    }

    fn contract(&self) -> Option<&dyn Contract> {
        Some(self)
    }

    fn maintenance(&self) -> Option<&dyn Maintenance> {
        (!self.description.maintenance.is_empty()).then_some(self)
    }

    fn traffic(&self) -> Option<&dyn Traffic> {
        (!self.description.traffic.is_empty()).then_some(self)
    }

    fn digests(&self) -> Option<&dyn Digests> {
        (!self.description.digest.is_empty()).then_some(self)
    }

    fn object_storage(&self) -> Option<&dyn ObjectStorage> {
        self.bucket_section().is_some().then_some(self)
    }

    fn replacement(&self) -> Option<&dyn Replacement> {
        self.bucket_section().is_some().then_some(self)
    }

    fn bulk_writes(&self) -> Option<&dyn BulkWrites> {
        BulkWrites::protocol(self).is_some().then_some(self)
    }

    fn software(&self) -> Option<&dyn Software> {
        Some(self)
    }

    fn fast_start(&self) -> Option<&dyn FastStart> {
        Some(self)
    }

    fn diagnostics(&self) -> Option<&dyn Diagnostics> {
        Some(self)
    }
}

#[async_trait]
impl Servers for Described {
    fn processes(&self) -> &Processes {
        &self.processes
    }

    async fn start(&self, id: &NodeId) -> Result<Process> {
        members::check_may_start(self, id)?;
        let context = self.deployment.on(id)?;
        context.prepare().await?;
        let upgraded = self.releases.on(context.node().as_ref()).await?;
        let mut program = context.server_program(upgraded.as_ref().unwrap_or(&self.program))?;
        self.class_archive
            .add_options(&mut program, context.node().as_ref());
        let (name, value) = RARE_COLLECTIONS;
        let is_set =
            program.env.iter().any(|(other, _)| other == name) || std::env::var_os(name).is_some();
        if self
            .saves_cpu_time
            .load(std::sync::atomic::Ordering::Relaxed)
            && !is_set
        {
            program.env.push((name.into(), value.into()));
        }
        self.await_closed_relay(id).await;
        self.await_predecessors(id).await?;
        context.forget_server();
        let now = std::time::Instant::now();
        self.deployment.state.lock().started.insert(id.clone(), now);
        for helper in self.description.server.helpers.keys() {
            self.processes
                .add_log(id, context.node().dir().join(format!("{helper}.log")));
        }
        self.processes.start(context.node(), &program).await
    }

    fn traced_functions(&self) -> Patterns {
        let section = self.description.functions.clone();
        Patterns {
            only: section.only,
            include: section.include,
            exclude: section.exclude,
            only_crate: None,
        }
    }

    fn startup_timeout(&self) -> Duration {
        self.startup_timeout.unwrap_or(DEFAULT_STARTUP_TIMEOUT)
    }

    async fn signal_helper(&self, id: &NodeId, name: &str, signal: testbed::Signal) -> Result<i32> {
        let server = self.processes.get(id);
        let server = server.ok_or_else(|| Error::Failed(format!("{id}: no server is running")))?;
        helpers::signal(
            self.deployment.on(id)?.node().as_ref(),
            &server,
            name,
            signal,
        )
        .await
    }

    async fn wipe(&self, id: &NodeId) -> Result<()> {
        self.processes.check_none(id, "removed")?;
        self.deployment.on(id)?.wipe().await
    }

    fn rejoins_empty(&self) -> bool {
        // The server may hold the only copy.
        self.description.rejoins_empty() && !self.promises().is_partial
    }

    async fn prepare_empty(&self, id: &NodeId, timeout: Duration) -> Result<()> {
        members::prepare_empty(self, id, timeout).await
    }

    async fn finish_rejoin(&self, id: &NodeId, timeout: Duration) -> Result<()> {
        let steps = self.description.wipe.as_ref().map(|wipe| &wipe.finish);
        self.perform_for(id, "wipe.finish", steps, timeout).await
    }

    fn can_join_late(&self) -> bool {
        let wipe = self.description.wipe.as_ref();
        self.description.members.is_some() || wipe.is_some_and(|wipe| wipe.joins != Some(false))
    }

    fn leave_out(&self, id: &NodeId) -> Result<()> {
        let mut state = self.deployment.state.lock();
        state.wiped.insert(id.clone());
        state.absent = Some(id.clone());
        Ok(())
    }

    fn releases(&self) -> Option<&Releases> {
        // A store in an image always runs the image's program, so it cannot switch releases.
        self.description
            .image_name()
            .is_none()
            .then_some(&self.releases)
    }

    fn can_set(&self, setting: &str) -> bool {
        self.description.is_command_line_only(setting)
    }

    fn set(&self, changed: &BTreeMap<String, String>) -> Result<()> {
        let name = &self.description.system;
        if let Some(fixed) = changed.keys().find(|setting| !self.can_set(setting)) {
            return Err(Error::Setting(format!(
                "{name}: {fixed} cannot be changed after the servers have started"
            )));
        }
        let mut settings = self.deployment.settings.lock();
        let mut chosen = settings.clone();
        let mut changed = changed.clone();
        for (name, value) in &mut changed {
            // A scenario may bring a secret that no spec has had.
            *value = conceal_setting(name, self.description.settings.get(name), value);
        }
        chosen.extend(reveal_settings(Some(self.description), &changed)?);
        *settings = self.description.resolve_settings(&chosen)?;
        Ok(())
    }
}

impl Described {
    fn version(&self) -> Option<String> {
        let settings = self.deployment.settings.lock().clone();
        let installation = &self.deployment.installation;
        installation.version(self.description, &settings, &self.program)
    }

    fn unsupported_error(&self, what: &str) -> Error {
        Error::Failed(format!(
            "{}: its description does not define how to {what}",
            self.description.system
        ))
    }
}

#[cfg(test)]
mod tests;
