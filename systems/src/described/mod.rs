//! Systems that are defined by a YAML description: any store whose servers can be started by a command.
//!
//! | module | purpose |
//! |---|---|
//! | [`description`] | parses and validates the file |
//! | [`template`], `response`, `body` | strings with placeholders, response selectors, and request bodies |
//! | [`request`] | sends one request and interprets its response; `redis` implements the Redis protocol |
//! | `deployment`, `node_context` | the cluster's state; the placeholders and the server command of one node |
//! | `placeholders` | the placeholders that are defined before a run, and in the client program |
//! | `programs`, `jar`, `helpers` | locate programs and JAR files; supervise the programs that run next to a server |
//! | `installation`, `placement` | images and remote machines: what is uploaded, and how a command runs there |
//! | `operations`, `client`, `subscription` | turn workload operations into requests |
//! | [`manual_commands`] | formats operations as commands for the store's own client |
//! | `lines`, `library` | a client program in any language; a program that is itself the store |
//! | `control`, `status` | readiness, status and admin requests; the status that servers report |
//! | `steps`, `command`, `failed_steps` | an operator's procedure as a list of requests and commands; one command on a node; the procedures that have failed |
//! | [`maintenance`], `snapshots`, `members`, `backups`, `durability` | the sections that consist of such procedures |
//! | `secrets` | the settings that are secret, and a copy of the description that can be shared |
//! | `object_storage` | the section `bucket` |
//! | `operator` | performs tasks and traffic, and reads digests |

mod backups;
mod body;
mod class_archive;
mod client;
mod command;
mod control;
mod deployment;
pub mod description;
mod durability;
mod failed_steps;
mod helpers;
mod installation;
mod jar;
mod library;
mod lines;
pub mod maintenance;
pub mod manual_commands;
mod members;
mod node_context;
mod nodes;
mod object_storage;
pub mod operations;
mod operator;
mod placeholders;
mod placement;
mod programs;
mod redis;
pub mod request;
pub(crate) mod response;
mod secrets;
pub mod shipped;
mod snapshots;
mod status;
mod steps;
mod subscription;
pub mod template;
mod trade_offs;
mod tuning;
mod when;

pub use description::Description;
pub use helpers::HELPER_EXITS;
pub use programs::{add_imports, join, named_files};
pub(crate) use secrets::reveal_settings;
pub use secrets::{conceal_setting, reveal_setting};

use crate::durability::Storage;
use crate::internal::Operator;
use crate::maelstrom::client::MaelstromClient;
use crate::registry::Options;
use crate::{
    Admin, Backups, Client, DEFAULT_STARTUP_TIMEOUT, Error, Guarantees, Interval, IntervalSetting,
    Monitor, Processes, Releases, Result, Servers, SettingDoc, Snapshots, System, Unit,
};
use async_trait::async_trait;
use checker::Op;
pub(crate) use node_context::NodeContext;
use request::Request;

use deployment::Deployment;
use description::{Addresses, Extensions, SettingMeaning};
use installation::Installation;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use testbed::{Environment, NodeId, Process};
use tokio::time::Instant;

/// Interval between readiness checks.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of the request that forms a cluster.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(10);

/// The variable that makes a program in Go collect its garbage less often. That saves a quarter of a start of etcd. A collection
/// also waits for a thread that is held at a function, and so stops the threads that should overtake it.
const RARE_COLLECTIONS: (&str, &str) = ("GOGC", "400");

/// The [`System`] adapter for a store that is defined by a [`Description`].
pub struct Described {
    description: &'static Description,
    extensions: Arc<Extensions>,
    repertoire: operator::Repertoire,
    catalog: backups::Catalog,
    class_archive: class_archive::ClassArchive,
    /// Whether servers get `RARE_COLLECTIONS`.
    collects_rarely: AtomicBool,
    program: PathBuf,
    /// The file that identifies the tested store in the results.
    tested: Option<PathBuf>,
    /// Does not reuse connections, so that a healed network is not mistaken for a partitioned one.
    http: reqwest::Client,
    releases: Releases,
    processes: Processes,
    deployment: Deployment,
    clients: Arc<lines::ClientPool>,
    bulk_connections: tuning::BulkConnections,
    awaited: parking_lot::Mutex<Option<String>>,
    formed: AtomicBool,
    failed_steps: failed_steps::FailedSteps,
    exchanges: crate::exchanges::Exchanges,
}

impl Described {
    /// Validates the settings, and checks that the server program exists. Modifies nothing except the image cache.
    pub fn new(description: &'static Description, options: Options) -> Result<Self> {
        Self::at(description, options, false)
    }

    /// Like [`Self::new`]. If `elsewhere` is set, the nodes are remote machines, whose programs are checked later.
    pub fn at(
        description: &'static Description,
        options: Options,
        elsewhere: bool,
    ) -> Result<Self> {
        if let Some(missing) = description.missing_secrets().first() {
            return Err(Error::Setting(format!("{}: {missing}", description.system)));
        }
        let settings = description.revealed_settings(&options.settings)?;
        let binary = options.binary.map(|path| match std::path::absolute(&path) {
            Ok(absolute) if elsewhere => join(Path::new("/"), &absolute),
            // A relay or a shell may start the program, in the node's directory.
            Ok(absolute) if absolute.is_file() => absolute,
            _ => path,
        });
        let installation = Arc::new(Installation::new(
            description,
            &settings,
            binary.as_deref(),
            elsewhere,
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
                description.folder.display()
            )));
        }
        let program = match binary {
            Some(path) => path,
            None if installation.image.is_some() => PathBuf::new(),
            None if description.server_program(&settings).is_none() => PathBuf::new(),
            None if elsewhere => programs::remote_program(description, &settings)?,
            // A built-in description is known to need every program that it mentions, so check them all.
            None if description.folder.as_os_str().is_empty() => {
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
        Ok(Self {
            tested: jar.or_else(|| installation.tested(description, &program)),
            program,
            ..Self::assemble(description, settings, installation, clients)?
        })
    }

    /// Returns the store with its default settings, without looking for any program. It reports what it supports, but cannot run.
    pub fn uninstalled(description: &'static Description) -> Result<Self> {
        Self::uninstalled_with(description, &BTreeMap::new())
    }

    /// Like [`Self::uninstalled`], with these settings.
    pub fn uninstalled_with(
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
        let extensions = description.extensions();
        if let Err(problem) = extensions.durability.resolve(&settings) {
            return Err(Error::Setting(format!(
                "{}: durability.may-lose: {problem}",
                description.system
            )));
        }
        if let Some(detection) = &extensions.cluster.failure_detection
            && detection
                .resolve(&description::Settings(&settings))
                .is_none()
        {
            return Err(Error::Setting(format!(
                "{}: cluster.failure-detection: expected a `timeout` and a `demotion` with a unit, such as 500ms, and a whole number as `times`",
                description.system
            )));
        }
        Ok(Self {
            description,
            repertoire: operator::Repertoire::new(description, &extensions),
            extensions: Arc::new(extensions),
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
            tested: None,
            program: PathBuf::new(),
            class_archive: Default::default(),
            collects_rarely: AtomicBool::new(false),
            awaited: Default::default(),
            formed: AtomicBool::new(false),
            exchanges: Default::default(),
            failed_steps: Default::default(),
        })
    }
}

#[async_trait]
impl System for Described {
    fn name(&self) -> &'static str {
        &self.description.system
    }

    fn supports(&self, op: &Op) -> bool {
        client::supports(self.description, op)
    }

    fn supports_own(&self, read: &Op) -> bool {
        client::supports_own(self.description, read)
    }

    fn settings(&self) -> Vec<SettingDoc> {
        self.description.docs()
    }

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

    fn requirements(&self) -> Result<testbed::remote::requirements::Requirements> {
        let settings = self.deployment.settings.lock();
        let installation = &self.deployment.installation;
        installation.requirements(self.description, &settings, &self.program)
    }

    fn shares_addresses(&self) -> bool {
        self.description.server.addresses == Addresses::Shared
    }

    fn shares_folder(&self) -> bool {
        self.description.uses_shared_dir()
    }

    fn late_after(&self) -> Duration {
        let configured = self.description.server.late_after;
        configured.map_or(crate::DEFAULT_SLOW_RESPONSE, |late| late.0)
    }

    fn guarantees(&self) -> Guarantees {
        let settings = self.deployment.settings.lock();
        let interval = self.intervals().into_iter().find_map(|setting| {
            // A percentage cannot be converted to an interval without knowing the size of the state.
            let value = settings
                .get(setting.key)
                .filter(|_| setting.unit != Unit::Percent)?;
            if setting.never == Some(value) {
                return Some(Interval::Never);
            }
            let number = value.split_whitespace().next()?.parse().ok()?;
            Some(setting.unit.interval(number))
        });
        Guarantees {
            interval,
            ..Guarantees::default()
        }
    }

    fn intervals(&self) -> Vec<IntervalSetting> {
        let settings = self.description.settings.iter();
        let intervals = settings.filter_map(|(key, setting)| {
            let unit = match setting.means? {
                SettingMeaning::IntervalEntries => Unit::Entries,
                SettingMeaning::IntervalBytes => Unit::Bytes,
                SettingMeaning::IntervalPercent => Unit::Percent,
                SettingMeaning::IntervalSeconds => Unit::Seconds,
                SettingMeaning::IntervalSecondsChanges => Unit::SecondsAndChanges,
            };
            Some(IntervalSetting {
                key,
                unit,
                from: setting.from.unwrap_or(1).max(1),
                to: setting.to.unwrap_or(1_000_000_000),
                never: match unit {
                    Unit::SecondsAndChanges => Some(""),
                    Unit::Percent => Some("0"),
                    _ => None,
                },
            })
        });
        intervals.collect()
    }

    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        let settings = self.description.settings.iter();
        let named = settings.map(|(key, setting)| (key.as_str(), setting.values_to_try()));
        named.filter(|(_, values)| !values.is_empty()).collect()
    }

    fn small_sizes(&self) -> Vec<(&'static str, Vec<String>)> {
        let version = || {
            self.versions()
                .into_iter()
                .next()
                .map(|(_, version)| version)
                .unwrap_or_default()
        };
        let settings = self
            .description
            .settings
            .iter()
            .filter(|(_, setting)| setting.can_be_drawn(version));
        let named = settings.map(|(key, setting)| (key.as_str(), setting.values_to_draw()));
        named.filter(|(_, values)| !values.is_empty()).collect()
    }

    fn restart(&self) -> crate::Restart {
        self.extensions.cluster.restart
    }

    fn clients(&self) -> crate::Clients {
        self.extensions.cluster.clients
    }

    fn upkeep(&self) -> Vec<(&'static str, Duration)> {
        let tasks = self.maintenance().into_iter();
        tasks
            .filter_map(|name| Some((name, self.repertoire.tasks[name].every?.0)))
            .collect()
    }

    fn maintenance(&self) -> Vec<&'static str> {
        self.tasks().iter().map(|task| task.name).collect()
    }

    async fn perform_upkeep(&self, task: &str) -> Result<()> {
        self.perform_whole_task(task).await
    }

    fn operator(&self) -> Option<&dyn Operator> {
        Some(self)
    }

    async fn setup(&self, env: Arc<dyn Environment>) -> Result<()> {
        self.processes.clear();
        self.formed.store(false, Ordering::Relaxed);
        self.catalog.clear();
        self.failed_steps.clear();
        for node in env.nodes() {
            node.make_folder(node.dir()).await?;
            if self.shares_folder() {
                node.make_folder(&crate::shared_dir(node.as_ref())).await?;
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
        self.serve_bucket(env.as_ref()).await?;
        if let Some(dir) = env.client_folder() {
            self.clients.begin(dir, &self.deployment)?;
            self.clients
                .configure_container(dir, self.deployment.nodes.hosts(env.as_ref()));
        }
        Ok(())
    }

    async fn ready(&self, limit: Duration) -> Result<()> {
        let env = self.deployment.env()?;
        let configured = self.description.server.answers_within;
        let limit = configured.map_or(limit, |within| limit.max(within.0));
        let end = Instant::now() + limit;
        // Run a bootstrap command only once: one such as CREATE TABLE would fail the second time.
        let is_due =
            |request: &&Request| request.command.is_empty() || !self.formed.load(Ordering::Relaxed);
        let mut form = self.description.server.form.as_ref().filter(is_due);
        loop {
            let why = match form {
                Some(request) => {
                    let context = self.deployment.on(env.nodes()[0].id())?;
                    self.send_checked(request, &context, BOOTSTRAP_TIMEOUT)
                        .await
                        .err()
                        .map(|why| format!("server.bootstrap failed: {why}"))
                }
                None => self.why_not_ready(env.as_ref()).await,
            };
            let Some(why) = why else {
                if form.take().is_none() {
                    return self.processes.check_foreground(env.nodes()).await;
                }
                self.formed.store(true, Ordering::Relaxed);
                continue;
            };
            self.processes.check_all(env.nodes()).await?;
            let helpers = self.failed_helpers().into_values();
            let why = helpers.fold(why, |why, helper| format!("{why}; {helper}"));
            *self.awaited.lock() = Some(why.clone());
            if Instant::now() >= end {
                let name = &self.description.system;
                return Err(Error::Failed(format!(
                    "{name} is not ready after {limit:?}: {why}"
                )));
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
    }

    async fn connect(&self, id: &NodeId) -> Result<Box<dyn Client>> {
        let context = self.deployment.on(id)?;
        let Description {
            client, maelstrom, ..
        } = self.description;
        let requests = |context| {
            let client = client::RequestClient::new(self.description, context);
            client.map(|client| client.with_lookups(Arc::clone(&self.extensions)))
        };
        let program =
            |context| Box::new(lines::LinesClient::new(Arc::clone(&self.clients), context));
        let has_requests =
            !self.description.operations.is_empty() || !self.description.own.is_empty();
        let client: Box<dyn Client> = match (client, maelstrom) {
            (_, Some(maelstrom)) => Box::new(MaelstromClient::new(maelstrom.workload, context)),
            (Some(_), None) if has_requests => Box::new(client::MixedClient {
                requests: requests(context)?,
                program: program(self.deployment.on(id)?),
            }),
            (Some(_), None) => program(context),
            (None, None) => Box::new(requests(context)?),
        };
        Ok(match self.extensions.backup {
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
        self.extensions.snapshots.is_some().then_some(self)
    }

    fn backups(&self) -> Option<&dyn Backups> {
        self.extensions.backup.is_some().then_some(self)
    }

    fn storage(&self) -> Option<&dyn Storage> {
        Some(self)
    }

    fn tunable(&self) -> Option<&dyn crate::Tunable> {
        self.extensions.tuning.is_some().then_some(self)
    }

    fn misunderstood(&self) -> Vec<String> {
        self.clients.misunderstood()
    }

    fn failed_helpers(&self) -> BTreeMap<String, String> {
        let Ok(env) = self.deployment.env() else {
            return BTreeMap::new();
        };
        let on_any_node = |name: &String| {
            env.nodes().iter().find_map(|node| {
                let context = self.deployment.on(node.id()).ok()?;
                let failure = helpers::failure(&context, name, self.answers_within())?;
                Some((name.clone(), format!("{}: {failure}", node.id())))
            })
        };
        self.description
            .server
            .helpers
            .keys()
            .filter_map(on_any_node)
            .collect()
    }

    fn failed_steps(&self) -> Vec<String> {
        let limitations = self.bucket().map(|bucket| bucket.limitations());
        [self.failed_steps.errors(), limitations.unwrap_or_default()].concat()
    }

    fn take_exchanges(&self) -> Vec<crate::Exchange> {
        self.exchanges.take()
    }

    fn awaited(&self) -> Option<String> {
        self.awaited.lock().clone()
    }

    fn client_clocks(&self) -> Option<&crate::client_clocks::ClientClocks> {
        self.clients.clocks.as_ref()
    }

    fn clients_are_programs(&self) -> bool {
        !self.description.client_command().is_empty()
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
            .collects_rarely
            .load(std::sync::atomic::Ordering::Relaxed)
            && !is_set
        {
            program.env.push((name.into(), value.into()));
        }
        self.await_closed_relay(id).await;
        context.clear_cached_responses();
        let now = std::time::Instant::now();
        self.deployment.state.lock().started.insert(id.clone(), now);
        for helper in self.description.server.helpers.keys() {
            self.processes
                .add_log(id, context.node().dir().join(format!("{helper}.log")));
        }
        self.processes.start(context.node(), &program).await
    }

    fn answers_within(&self) -> Duration {
        let configured = self.description.server.answers_within;
        configured.map_or(DEFAULT_STARTUP_TIMEOUT, |within| within.0)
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
        self.extensions.rejoins_empty() && !self.promises().is_partial
    }

    async fn prepare_empty(&self, id: &NodeId, timeout: Duration) -> Result<()> {
        members::prepare_empty(self, id, timeout).await
    }

    async fn finish_rejoin(&self, id: &NodeId, timeout: Duration) -> Result<()> {
        let steps = self.extensions.wipe.as_ref().map(|wipe| &wipe.finish);
        self.perform_for(id, "wipe.finish", steps, timeout).await
    }

    fn can_join_late(&self) -> bool {
        let wipe = self.extensions.wipe.as_ref();
        self.extensions.members.is_some() || wipe.is_some_and(|wipe| wipe.joins != Some(false))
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
