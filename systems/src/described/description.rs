//! The YAML file that describes a system: how to run its servers, and how to send requests to them.
//!
//! The file is validated when it is read (`checks`). An error names the line, the field and the allowed values.

mod checks;
mod logs;
mod renamed;
mod request_checks;
pub(super) mod schema;
mod setting;

pub use logs::{BackgroundWork, LogRules};
pub use setting::{Setting, SettingMeaning};

use super::operations::CLIENT_LOCAL_READS;
use super::request::{OneOrMany, Request};
use super::response::Conditions;
use super::status::StatusField;
use super::template::{Placeholder, Template};
use super::{
    backups, durability, endpoint, formation, grpc, library, maintenance, members, nodes,
    object_storage, snapshots, tls, trade_offs, tuning,
};
use crate::maelstrom::{self, Workload};
use crate::{Error, Result};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use text::yaml::Document;

/// A store under test: how to run its servers, and how to send requests to them.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(title = "Store description for shakedown")]
pub struct Description {
    /// The name of the system.
    #[schemars(pattern(r"^[A-Za-z0-9._-]+$"))]
    pub system: String,
    /// A one-line summary, for `shakedown list`.
    #[serde(default)]
    pub about: String,
    /// The versions that the description was tested with. On other machines, a store must be at least as new as the first.
    pub written_for: Option<String>,
    /// The Debian package that provides the store's programs.
    pub package: Option<String>,
    /// The container image to run the programs in: an archive, an OCI layout or a registry name.
    pub image: Option<String>,
    /// A directory to use as the root file system instead of an image.
    pub root: Option<String>,
    /// The port on which servers listen for clients.
    #[serde(default)]
    #[schemars(range(min = 1))]
    pub port: u16,
    /// How much higher every port of a node is than that of the node before it, for servers that each have their own.
    #[serde(default)]
    pub port_step: u16,
    /// Makes requests use TLS, and gives the nodes their certificates.
    pub(crate) tls: Option<tls::Section>,
    /// Headers that all requests over HTTP and gRPC share.
    #[serde(default)]
    pub(crate) headers: BTreeMap<String, Template>,
    /// The credentials that all requests share.
    pub(crate) auth: Option<endpoint::Auth>,
    /// The `.proto` files that name the fields of gRPC messages.
    pub(crate) grpc: Option<grpc::Section>,
    /// The settings that `--set` can change, by name. Templates refer to them as `{set.NAME}`.
    #[serde(default)]
    pub settings: BTreeMap<String, Setting>,
    /// Default spec fields, for tests that are run without a spec file.
    #[serde(default)]
    pub defaults: serde_json::Map<String, serde_json::Value>,
    /// How to start and observe the servers.
    #[serde(default)]
    pub server: Server,
    /// An operator's tasks, such as a compaction or a change of the replica count, by name.
    #[serde(default, alias = "upkeep")]
    pub(crate) maintenance: BTreeMap<String, maintenance::Task>,
    /// A program that was written for Maelstrom. It replaces `server` and `operations`.
    pub maelstrom: Option<Maelstrom>,
    /// The request for each operation, or a list of requests of which the last one performs it.
    #[serde(default)]
    #[schemars(schema_with = "schema::operations")]
    pub operations: BTreeMap<String, Operation>,
    /// Reads that a server serves from its local replica. They are used to compare replicas.
    #[serde(default, alias = "own")]
    #[schemars(schema_with = "schema::local_reads")]
    pub local_reads: BTreeMap<String, Request>,
    /// A program that performs the operations which have no request under `operations`.
    pub client: Option<ClientProgram>,
    /// The equivalent of each operation as a command for the store's own client, for `shakedown evidence`.
    #[serde(default, alias = "by-hand")]
    pub cli_commands: BTreeMap<String, Template>,
    /// Conditions under which any operation definitely did not take effect.
    #[serde(default)]
    pub fail: OneOrMany<Conditions>,
    /// The store's own rules for the check `log-patterns`.
    #[serde(default)]
    pub(crate) logs: LogRules,
    /// Helps the fault `lag` to leave a follower behind, and to prove its snapshot transfer.
    pub(crate) snapshots: Option<snapshots::Section>,
    /// How servers are removed and added. These steps run on a server other than `{target}`.
    pub(crate) members: Option<members::Section>,
    /// How a server without data rejoins: by a restart, unless `replace` is true.
    pub(crate) wipe: Option<members::Wipe>,
    /// How backups are taken, and how a cluster is restored.
    pub(crate) backup: Option<backups::Section>,
    /// One entry for each node of an image, in order. Without `repeat`, a run must have exactly this many nodes.
    #[serde(default)]
    pub(crate) nodes: nodes::Section,
    /// Lets `shakedown tune` clone the data directories, load them in batches and measure the log.
    pub(crate) tuning: Option<tuning::Section>,
    /// What the store needs to restart, and which servers accept requests.
    #[serde(default)]
    pub(crate) cluster: crate::cluster::Section,
    /// Which acknowledged writes the store may lose. Without it, every loss is a violation.
    #[serde(default)]
    pub(crate) durability: durability::Section,
    /// The store's own check of its data, which must succeed on every server after each recovery.
    #[serde(default)]
    pub(crate) integrity: OneOrMany<Request>,
    /// A program that is itself the store, and speaks the client protocol. It replaces `port`, `server.start` and `client`.
    pub(crate) library: Option<library::Section>,
    /// Further requests that an exploration sends, by name. Their results are not checked.
    #[serde(default, deserialize_with = "maintenance::traffic_as_tasks")]
    #[schemars(with = "BTreeMap<String, maintenance::Traffic>")]
    pub(crate) traffic: BTreeMap<String, maintenance::Task>,
    /// Requests whose `value` must be the same on all replicas of an idle cluster, and after its restart, by name.
    #[serde(default)]
    pub(crate) digest: BTreeMap<String, OneOrMany<Request>>,
    /// The limits that the store states.
    #[serde(default)]
    pub(crate) limits: Limits,
    /// Anomalies that the store documents, by name. An exploration reports them and goes on.
    #[serde(default)]
    pub(crate) trade_offs: BTreeMap<String, trade_offs::TradeOff>,
    /// The server's functions that an exploration traces, and at which it holds threads.
    #[serde(default)]
    pub(crate) functions: Functions,
    /// Gives the store an S3 bucket, whose requests are crash points.
    pub(crate) bucket: Option<object_storage::Section>,
    /// The directory that contains the file. Relative paths are resolved against it.
    #[serde(skip)]
    pub directory: PathBuf,
    /// The compiled files of the section `grpc`, if the description was read from a file.
    #[serde(skip)]
    pub(crate) schema: Option<grpc::Schema>,
    /// The text of the file, which is part of what was tested.
    #[serde(skip)]
    pub text: String,
    /// Files embedded with a built-in description. They are written to the client program's working directory.
    #[serde(skip)]
    pub files: &'static [(&'static str, &'static str)],
}

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Server {
    /// Directories to search for programs in addition to `PATH`. A `*` expands to the highest version number.
    pub paths: Vec<String>,
    /// A command that prints the store's version on its first line.
    pub version: Vec<Template>,
    /// Candidate paths of the store's JAR file, if it runs on Java. The first one that exists is used.
    pub jar: Vec<Template>,
    /// Files to create in the node's directory. They are written only before the first start, because some servers
    /// modify them.
    pub files: BTreeMap<String, Template>,
    /// Commands to run on each node before its first start.
    pub prepare: Vec<Vec<Template>>,
    /// The server program and its arguments.
    pub start: Vec<Template>,
    /// Overrides the image's entry point.
    pub entrypoint: Option<Vec<Template>>,
    /// Maps paths in the image to files or directories of the node or of the description.
    pub mounts: BTreeMap<String, Template>,
    /// Programs, files and directories that a node needs but that no command mentions.
    pub needs: Vec<String>,
    /// Files and directories outside `{data}` that the server writes but does not need after a power loss. A path is absolute or
    /// relative to the node's directory, and `*` matches any text.
    pub scratch: Vec<String>,
    /// Environment variables of the node's programs.
    pub environment: BTreeMap<String, Template>,
    /// Additional programs on each node, which are killed and paused together with the server.
    pub helpers: BTreeMap<String, Vec<Template>>,
    /// Placeholders that expand to a list with one item per server.
    pub lists: BTreeMap<String, List>,
    /// Placeholders that expand differently on the first server and on the others.
    #[serde(alias = "texts")]
    pub first_or_others: BTreeMap<String, FirstOrOthers>,
    /// How servers address each other.
    pub addresses: Addresses,
    /// The user that a server runs as.
    pub user: User,
    /// Starts each server only when the one before it accepts connections (`true`), or when this request succeeds on it.
    pub in_order: Option<formation::InOrder>,
    /// The steps that form the cluster. Once all servers run, each is sent to the first one until it succeeds. A step that uses
    /// `{target}` is repeated for each other server.
    #[serde(alias = "form")]
    pub bootstrap: OneOrMany<Request>,
    /// Readiness checks, sent to each server until all of them succeed.
    pub ready: OneOrMany<Request>,
    /// Requests for a server's status. Without them, faults cannot target the leader.
    pub status: OneOrMany<Request>,
    /// Numbers that add up to the count of log entries that a server retains before the last applied one. Used for
    /// systems that do not report their first log index.
    #[serde(alias = "keeps-entries")]
    pub retained_entries: Vec<Template>,
    /// Overrides `retained-entries` for the given version and later ones.
    #[serde(alias = "keeps-entries-since")]
    pub retained_entries_since: BTreeMap<String, u64>,
    /// Maximum time from a server's start to its first response. The default is 15 s.
    #[serde(alias = "answers-within")]
    pub startup_timeout: Option<DurationField>,
    /// A response that is slower than this counts as an outage. The default is 250 ms.
    #[serde(alias = "late-after")]
    pub slow_response_threshold: Option<DurationField>,
    /// The request that makes the leader transfer its leadership.
    pub transfer: Option<Request>,
}

impl Server {
    pub(super) fn reports(&self, field: StatusField) -> bool {
        let mut requests = self.status.0.iter();
        requests.any(|request| request.reports.contains_key(&field))
    }

    /// Returns the templates of `files`, `environment` and `first-or-others`.
    pub(super) fn node_templates(&self) -> impl Iterator<Item = &Template> {
        let own = self.files.values().chain(self.environment.values());
        own.chain(
            self.first_or_others
                .values()
                .flat_map(|by| [&by.first, &by.others]),
        )
    }

    /// Returns the `retained-entries-since` entry that applies to a server that prints this version line.
    pub(super) fn retained_entries_for(&self, version: &str) -> Option<u64> {
        super::versions::for_version(&self.retained_entries_since, version).copied()
    }
}

/// The requests of one operation.
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "OneOrMany<Request>")]
pub struct Operation {
    /// The requests that are sent first. Each next request can select from the previous response.
    pub lookups: Vec<Request>,
    /// The request that performs the operation.
    pub request: Request,
}

impl From<OneOrMany<Request>> for Operation {
    fn from(OneOrMany(mut lookups): OneOrMany<Request>) -> Self {
        // The checks refuse the empty request that stands for an empty list.
        let request = lookups.pop().unwrap_or_default();
        Self { lookups, request }
    }
}

/// The limits that the store states. A limit that is left out is not tested.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Limits {
    /// The size of the largest value that a write may have, such as `1MiB`.
    #[serde(deserialize_with = "text::units::field::optional_bytes")]
    #[schemars(with = "Option<Template>")]
    pub value_size: Option<u64>,
    /// Maximum time from SIGTERM to the server's exit.
    pub shutdown: Option<DurationField>,
    /// Maximum time until a healthy, connected majority serves writes.
    pub failover: Option<DurationField>,
}

/// Changes which functions are traced. In a pattern, `*` stands for any text.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Functions {
    /// Functions that take the place of the store's own.
    pub only: Vec<String>,
    /// Functions outside the main module or crate and its siblings.
    pub include: Vec<String>,
    /// Functions that are left out, even if they are included.
    pub exclude: Vec<String>,
}

/// A duration that is parsed from a number and a unit, such as `30s`.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(rename = "Duration", extend("pattern" = "^(0|([0-9. ]+[a-zµM]+)+) *$"))]
pub struct DurationField(pub Duration);

impl TryFrom<String> for DurationField {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        text::units::parse_duration(&text).map(Self)
    }
}

/// A placeholder that expands a template once per server.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct List {
    /// The servers to include.
    #[serde(default)]
    pub of: ListScope,
    /// The template for one server, which can use `{peer}` and `{peer.addr}`.
    pub each: Template,
    /// The separator between the items.
    #[serde(default = "comma")]
    pub join: String,
}

/// A placeholder with one value on the first server and another on the others.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct FirstOrOthers {
    /// The value on the first server.
    pub first: Template,
    /// The value on all other servers.
    pub others: Template,
}

/// The servers that a list includes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "ListedServers")]
pub enum ListScope {
    #[default]
    All,
    Others,
}

/// The user that a server runs as.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum User {
    #[default]
    Any,
    /// An unprivileged user, for servers that refuse to run as root.
    #[serde(alias = "ordinary")]
    Unprivileged,
}

/// How servers address each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Addresses {
    /// All peers reach a server at the same address.
    #[default]
    Shared,
    /// Each peer may reach a server at a different address, so that proxies can cut individual links.
    #[serde(alias = "own")]
    PerPeer,
}

/// Servers that speak Maelstrom's protocol: see [`crate::maelstrom`].
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(description = "Servers that speak Maelstrom's protocol.")]
pub struct Maelstrom {
    /// The program and its arguments.
    #[schemars(length(min = 1))]
    pub program: Vec<Template>,
    /// The workload that the program implements.
    pub workload: Workload,
}

/// A client written in any language, which exchanges requests and responses as lines of JSON.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ClientProgram {
    /// The program and its arguments.
    pub program: Vec<Template>,
    /// The operations that it implements.
    #[serde(default)]
    pub operations: Vec<String>,
    /// The reads that it can serve from a server's local replica.
    #[serde(default, alias = "own")]
    #[schemars(extend("items" = {"enum": CLIENT_LOCAL_READS}))]
    pub local_reads: Vec<String>,
    /// Number of clients that one process serves concurrently.
    #[serde(default = "one")]
    #[schemars(range(min = 1))]
    pub parallel: usize,
    /// Whether it timestamps its writes with the `time_us` of each request, which the fault `client-clock` skews.
    #[serde(default, alias = "stamps")]
    pub timestamps: bool,
}

fn comma() -> String {
    ",".into()
}

fn one() -> usize {
    1
}

impl Description {
    /// Reads a description from a file. The result is leaked, because its strings are used as `&'static str`
    /// throughout, so an unchanged file is parsed only once.
    pub fn open(path: &Path) -> Result<&'static Self> {
        static CACHE: LazyLock<Mutex<HashMap<PathBuf, &'static Description>>> =
            LazyLock::new(Mutex::default);
        let to_error =
            |error: &dyn std::fmt::Display| Error::Setting(format!("{}: {error}", path.display()));
        let text = text::input::read_config(path).map_err(|error| to_error(&error))?;
        let mut read = CACHE.lock();
        if let Some(known) = read.get(path).filter(|known| known.text == text) {
            return Ok(known);
        }
        let mut description = Self::parse(&text, &path.display().to_string())?;
        let dir = std::path::absolute(path).map_err(|error| to_error(&error))?;
        description.directory = dir.parent().map(Path::to_owned).unwrap_or_default();
        description.expand_here();
        if let Err((field, problem)) = description.compile_schema() {
            let origin = path.display().to_string();
            return Err(field_error(&document(&text, &origin)?, &field, &problem));
        }
        let retained: &'static Self = Box::leak(Box::new(description));
        read.insert(path.to_owned(), retained);
        Ok(retained)
    }

    /// Parses and validates a description. `origin` names its source in errors.
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let document = document(text, origin)?;
        let description = Self::read(&document, text)?;
        match description.check() {
            Ok(()) => Ok(description),
            Err((path, problem)) => Err(field_error(&document, &path, &problem)),
        }
    }

    /// Parses the description of a stored run without validating it, because the checks may have become stricter since.
    pub fn parse_stored(text: &str, origin: &str) -> Result<Self> {
        Self::read(&document(text, origin)?, text)
    }

    /// Deserializes a description, and adds the settings and the server that its sections imply.
    fn read(document: &Document, text: &str) -> Result<Self> {
        let mut description: Self = document.read().map_err(yaml_error)?;
        description.text = text.to_owned();
        if let Some(backup) = &description.backup {
            backup.add_settings(&mut description.settings);
        }
        description
            .durability
            .add_settings(&mut description.settings);
        if description.has_bucket() {
            object_storage::Section::add_settings(&mut description.settings);
        }
        for (name, setting) in &mut description.settings {
            setting.complete(name, ".");
        }
        description
            .expand_library()
            .map_err(|problem| field_error(document, "library", problem))?;
        if let Some(maelstrom) = &description.maelstrom
            && description.server.start.is_empty()
        {
            description.server.start = maelstrom.program.clone();
            description.server.addresses = Addresses::PerPeer;
            description.port = maelstrom::PORT;
        }
        Ok(description)
    }

    /// Returns whether it has the section `bucket`, under any settings.
    pub fn has_bucket(&self) -> bool {
        self.bucket.is_some()
    }

    /// Returns whether requests use TLS unless they say otherwise.
    pub fn uses_tls(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.requests)
    }

    /// Returns whether a request needs more than its own fields to reach a server.
    pub fn has_shared_settings(&self) -> bool {
        self.tls.is_some() || self.auth.is_some() || !self.headers.is_empty() || self.port_step > 0
    }

    /// Returns what a port that the description names is on the node with this number, counted from 1.
    pub(super) fn port_on(&self, number: usize, port: u16) -> u16 {
        port.saturating_add(self.port_step.saturating_mul(number as u16 - 1))
    }

    /// Returns the selector with which an operation reads its result, as it is written.
    pub fn value_selector(&self, op: &checker::Op) -> Option<String> {
        let request = self.request(super::operations::name(op)?)?;
        request.value.as_ref().map(ToString::to_string)
    }

    /// Returns the request that performs an operation.
    pub(crate) fn request(&self, operation: &str) -> Option<&Request> {
        Some(&self.operations.get(operation)?.request)
    }

    /// Returns the requests that precede the one that performs an operation.
    pub(crate) fn lookups(&self, operation: &str) -> &[Request] {
        let operation = self.operations.get(operation);
        operation.map_or(&[], |operation| &operation.lookups)
    }

    /// Returns whether a server that has lost its data rejoins by simply restarting.
    pub(crate) fn rejoins_empty(&self) -> bool {
        self.wipe.as_ref().is_some_and(|wipe| !wipe.replace)
    }

    /// Returns every procedure with its path in the description.
    pub(crate) fn procedures(&self) -> Vec<(&'static str, &[Request])> {
        let snapshots = self
            .snapshots
            .iter()
            .flat_map(snapshots::Section::procedures);
        let members = self.members.iter().flat_map(members::Section::procedures);
        let wipe = self.wipe.iter().flat_map(members::Wipe::procedures);
        let backup = self.backup.iter().flat_map(backups::Section::procedures);
        let storage = [
            (durability::SYNC, &self.durability.sync.0[..]),
            (durability::INTEGRITY, &self.integrity.0),
        ];
        snapshots
            .chain(members)
            .chain(wipe)
            .chain(backup)
            .chain(storage)
            .collect()
    }

    /// Returns the first word of `server.start` with its placeholders expanded, unless it differs between nodes or runs.
    pub fn server_program(&self, settings: &BTreeMap<String, String>) -> Option<String> {
        let names = super::placeholders::StaticResolver::new(self, settings);
        self.server.start.first()?.fill(&names).ok()
    }

    /// Returns the command of the client program, which is empty if there is none.
    pub(super) fn client_command(&self) -> &[Template] {
        self.client.as_ref().map_or(&[], |client| &client.program)
    }

    /// Returns whether the description uses the `{shared}` directory.
    pub fn uses_shared_dir(&self) -> bool {
        let mut lines = self
            .text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'));
        lines.any(|line| line.contains("{shared}") || line.contains("{shared|"))
            && !self.defines("shared")
    }

    /// Returns whether `server.lists` or `server.first-or-others` defines this placeholder.
    pub(super) fn defines(&self, name: &str) -> bool {
        self.server.lists.contains_key(name) || self.server.first_or_others.contains_key(name)
    }
}

fn document<'a>(text: &'a str, origin: &'a str) -> Result<Document<'a>> {
    let document = Document::new(text, origin).map_err(yaml_error)?;
    Ok(document.with_renamed(renamed::RENAMED))
}

fn yaml_error(error: text::yaml::Error) -> Error {
    Error::Setting(error.to_string())
}

/// Returns an error with the line of a field, or that of its parent if the file lacks the field.
fn field_error(document: &Document, path: &str, problem: &str) -> Error {
    let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
    yaml_error(document.error_at(&[path, parent], format!("{path}: {problem}")))
}

/// A resolver in which no placeholder has a value.
pub struct EmptyResolver;

impl super::template::Resolver for EmptyResolver {
    fn value(&self, _name: &Placeholder) -> Option<std::borrow::Cow<'_, str>> {
        None
    }
}

/// A resolver for `{set.KEY}` placeholders only.
pub struct Settings<'a>(pub &'a BTreeMap<String, String>);

impl super::template::Resolver for Settings<'_> {
    fn value(&self, name: &Placeholder) -> Option<std::borrow::Cow<'_, str>> {
        let key = name.name.strip_prefix("set.")?;
        self.0.get(key).map(|value| value.as_str().into())
    }
}
