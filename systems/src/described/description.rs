//! The YAML file that describes a system: how to run its servers, and how to send requests to them.
//!
//! The file is validated when it is read (`checks`). An error names the line, the field and the allowed values.

mod checks;
mod extensions;
mod renamed;
pub(super) mod schema;
mod setting;

pub use extensions::{Extensions, LogRules};
pub use setting::{Setting, SettingMeaning};

use super::maintenance::MaintenanceTask;
use super::operations::CLIENT_LOCAL_READS;
use super::request::{OneOrMany, Request};
use super::response::Conditions;
use super::status::StatusField;
use super::template::{Placeholder, Template};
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
    /// The versions that the description was tested with.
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
    /// The settings that `--set` can change, by name. Templates refer to them as `{set.NAME}`.
    #[serde(default)]
    pub settings: BTreeMap<String, Setting>,
    /// Default spec fields, for tests that are run without a spec file.
    #[serde(default)]
    pub defaults: serde_json::Map<String, serde_json::Value>,
    /// How to start and observe the servers.
    #[serde(default)]
    pub server: Server,
    /// Routine maintenance tasks, such as compaction, by name.
    #[serde(default, rename = "maintenance", alias = "upkeep")]
    pub upkeep: BTreeMap<String, MaintenanceTask>,
    /// A program that was written for Maelstrom. It replaces `server` and `operations`.
    pub maelstrom: Option<Maelstrom>,
    /// The request for each operation. Of a list, this is the last, and [`Extensions`] has all.
    #[serde(default, deserialize_with = "last_requests")]
    #[schemars(schema_with = "schema::operations")]
    pub operations: BTreeMap<String, Request>,
    /// Reads that a server serves from its local replica. They are used to compare replicas.
    #[serde(default, rename = "local-reads", alias = "own")]
    #[schemars(schema_with = "schema::local_reads")]
    pub own: BTreeMap<String, Request>,
    /// A program that performs the operations which have no request under `operations`.
    pub client: Option<ClientProgram>,
    /// The equivalent of each operation as a command for the store's own client, for `shakedown evidence`.
    #[serde(default, rename = "cli-commands", alias = "by-hand")]
    pub by_hand: BTreeMap<String, Template>,
    /// Conditions under which any operation definitely did not take effect.
    #[serde(default)]
    pub fail: OneOrMany<Conditions>,
    /// The directory that contains the file. Relative paths are resolved against it.
    #[serde(skip)]
    pub folder: PathBuf,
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
    #[serde(rename = "first-or-others", alias = "texts")]
    pub texts: BTreeMap<String, FirstOrOthers>,
    /// How servers address each other.
    pub addresses: Addresses,
    /// The user that a server runs as.
    pub user: User,
    /// The request that forms the cluster. Once all servers run, it is sent to the first one until it succeeds.
    #[serde(rename = "bootstrap", alias = "form")]
    pub form: Option<Request>,
    /// Readiness checks, sent to each server until all of them succeed.
    pub ready: OneOrMany<Request>,
    /// Requests for a server's status. Without them, faults cannot target the leader.
    pub status: OneOrMany<Request>,
    /// Numbers that add up to the count of log entries that a server retains before the last applied one. Used for
    /// systems that do not report their first log index.
    #[serde(rename = "retained-entries", alias = "keeps-entries")]
    pub keeps_entries: Vec<Template>,
    /// Overrides `retained-entries` for the given version and later ones.
    #[serde(rename = "retained-entries-since", alias = "keeps-entries-since")]
    pub keeps_entries_since: BTreeMap<String, u64>,
    /// Maximum time from a server's start to its first response. The default is 15 s.
    #[serde(rename = "startup-timeout", alias = "answers-within")]
    pub answers_within: Option<DurationField>,
    /// A response that is slower than this counts as an outage. The default is 250 ms.
    #[serde(rename = "slow-response-threshold", alias = "late-after")]
    pub late_after: Option<DurationField>,
    /// The request that makes the leader transfer its leadership.
    pub transfer: Option<Request>,
}

impl Server {
    pub(super) fn reports(&self, field: StatusField) -> bool {
        let mut requests = self.status.0.iter();
        requests.any(|request| request.tells.contains_key(&field))
    }

    /// Returns the templates of `files`, `environment` and `first-or-others`.
    pub(super) fn node_templates(&self) -> impl Iterator<Item = &Template> {
        let own = self.files.values().chain(self.environment.values());
        own.chain(self.texts.values().flat_map(|by| [&by.first, &by.others]))
    }

    /// Returns the `retained-entries-since` entry that applies to a server that prints this version line.
    pub(super) fn retained_entries_for(&self, version: &str) -> Option<u64> {
        for_version(&self.keeps_entries_since, version).copied()
    }
}

/// Returns the entry of the highest version that is not above the one in a server's version line.
pub(super) fn for_version<'a, T>(since: &'a BTreeMap<String, T>, version: &str) -> Option<&'a T> {
    let numbers = |word: &str| -> Vec<u64> {
        word.split('.')
            .map_while(|number| number.parse().ok())
            .collect()
    };
    let tokens = version.split(|c: char| c != '.' && !c.is_ascii_digit());
    let version = tokens.map(numbers).find(|numbers| numbers.len() > 1)?;
    let all = since.iter().map(|(since, entry)| (numbers(since), entry));
    all.filter(|(since, _)| !since.is_empty() && *since <= version)
        .max_by(|a, b| a.0.cmp(&b.0))
        .map(|(_, entry)| entry)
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
    #[serde(rename = "unprivileged", alias = "ordinary")]
    Ordinary,
}

/// How servers address each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Addresses {
    /// All peers reach a server at the same address.
    #[default]
    Shared,
    /// Each peer may reach a server at a different address, so that proxies can cut individual links.
    #[serde(rename = "per-peer", alias = "own")]
    Own,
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
    #[serde(default, rename = "local-reads", alias = "own")]
    #[schemars(extend("items" = {"enum": CLIENT_LOCAL_READS}))]
    pub own: Vec<String>,
    /// Number of clients that one process serves concurrently.
    #[serde(default = "one")]
    #[schemars(range(min = 1))]
    pub parallel: usize,
    /// Whether it timestamps its writes with the `time_us` of each request, which the fault `client-clock` skews.
    #[serde(default, rename = "timestamps", alias = "stamps")]
    pub stamps: bool,
}

fn last_requests<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> std::result::Result<BTreeMap<String, Request>, D::Error> {
    let all = BTreeMap::<String, OneOrMany<Request>>::deserialize(deserializer)?;
    // The checks refuse the empty request that stands for an empty list.
    let last =
        |(name, mut requests): (_, OneOrMany<_>)| (name, requests.0.pop().unwrap_or_default());
    Ok(all.into_iter().map(last).collect())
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
        description.folder = dir.parent().map(Path::to_owned).unwrap_or_default();
        description.expand_here();
        let retained: &'static Self = Box::leak(Box::new(description));
        read.insert(path.to_owned(), retained);
        Ok(retained)
    }

    /// Parses a description. `origin` names its source in errors.
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let to_error = |error: text::yaml::Error| Error::Setting(error.to_string());
        let document = Document::new(text, origin).map_err(to_error)?;
        let document = document.with_renamed(renamed::RENAMED);
        let extensions::Core(mut description) = document.read().map_err(to_error)?;
        let extensions = Extensions::parse(text, origin)?;
        if let Some(backup) = &extensions.backup {
            backup.add_settings(&mut description.settings);
        }
        extensions
            .durability
            .add_settings(&mut description.settings);
        if extensions.bucket.is_some() {
            super::object_storage::Section::add_settings(&mut description.settings);
        }
        description.text = text.to_owned();
        if let Some(Err(problem)) = extensions
            .library
            .as_ref()
            .map(|library| library.expand(&mut description))
        {
            return Err(to_error(
                document.error_at(&["library"], format!("library: {problem}")),
            ));
        }
        if let Some(maelstrom) = &description.maelstrom
            && description.server.start.is_empty()
        {
            description.server.start = maelstrom.program.clone();
            description.server.addresses = Addresses::Own;
            description.port = maelstrom::PORT;
        }
        for (name, setting) in &mut description.settings {
            setting.complete(name, ".");
        }
        match (description.check()).and_then(|()| description.check_extensions(&extensions)) {
            Ok(()) => Ok(description),
            Err((path, problem)) => {
                let nearest = path.rsplit_once('.').map_or("", |(parent, _)| parent);
                let problem = format!("{path}: {problem}");
                Err(to_error(document.error_at(&[&path, nearest], problem)))
            }
        }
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
        self.server.lists.contains_key(name) || self.server.texts.contains_key(name)
    }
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
