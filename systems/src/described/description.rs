//! The file that describes a system: how its servers are run, and how they are spoken to.
//!
//! Everything is checked when the file is read (`checks`): an error names line, field and what is allowed there.

mod checks;
mod extensions;
mod setting;

pub use extensions::{Extensions, LogRules};
pub use setting::{Means, Setting};

use super::answer::Conditions;
use super::ask::{Ask, Several};
use super::status::Told;
use super::template::{Name, Template};
use super::upkeep::Upkeep;
use crate::maelstrom::{self, Workload};
use crate::{Error, Result};
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use text::yaml::Document;

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Description {
    /// Its name.
    pub system: String,
    #[serde(default)]
    pub about: String,
    /// Versions that the description was tried with.
    pub written_for: Option<String>,
    /// The package of Debian that brings its programs.
    pub package: Option<String>,
    /// The container image that its programs run in: an archive, an OCI layout or a name.
    pub image: Option<String>,
    /// A folder in its place.
    pub root: Option<String>,
    /// Where its servers listen for clients.
    #[serde(default)]
    pub port: u16,
    #[serde(default)]
    pub settings: BTreeMap<String, Setting>,
    /// Fields of a spec, for tests that name no spec file.
    #[serde(default)]
    pub defaults: serde_json::Map<String, serde_json::Value>,
    #[serde(default)]
    pub server: Server,
    #[serde(default)]
    pub upkeep: BTreeMap<String, Upkeep>,
    pub maelstrom: Option<Maelstrom>,
    #[serde(default)]
    pub operations: BTreeMap<String, Ask>,
    /// Reads that a server answers from its own copy of the data, by which replicas are compared.
    #[serde(default)]
    pub own: BTreeMap<String, Ask>,
    pub client: Option<ClientProgram>,
    /// How operations look in the store's own client.
    #[serde(default)]
    pub by_hand: BTreeMap<String, Template>,
    /// For all operations: when an answer says that certainly nothing was done.
    #[serde(default)]
    pub fail: Several<Conditions>,
    /// Where the file is; paths in it begin there.
    #[serde(skip)]
    pub folder: PathBuf,
    /// The file itself: what it says is part of what was tested.
    #[serde(skip)]
    pub text: String,
    /// Files that come with a shipped description: the client program runs in a folder that has them.
    #[serde(skip)]
    pub files: &'static [(&'static str, &'static str)],
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Server {
    /// Folders with programs beside those of `PATH`; a `*` stands for the last one of that form, the newest version.
    pub paths: Vec<String>,
    /// Prints its version on the first line.
    pub version: Vec<Template>,
    /// The store itself, where its program is Java: the first of these that is there.
    pub jar: Vec<Template>,
    /// Below the node's folder; written before the first start only, as some servers change them.
    pub files: BTreeMap<String, Template>,
    /// Commands on each node before its first start.
    pub prepare: Vec<Vec<Template>>,
    pub start: Vec<Template>,
    /// In the place of the image's.
    pub entrypoint: Option<Vec<Template>>,
    /// By their paths in the image: files and folders of the node, or of the description.
    pub mounts: BTreeMap<String, Template>,
    /// What a node must have that no command names: programs, and files or folders.
    pub needs: Vec<String>,
    pub environment: BTreeMap<String, Template>,
    /// Further programs on each node, killed and paused with the server.
    pub helpers: BTreeMap<String, Vec<Template>>,
    /// Texts made of all servers.
    pub lists: BTreeMap<String, List>,
    /// Texts that differ between the first server and the others.
    pub texts: BTreeMap<String, ByPlace>,
    pub addresses: Addresses,
    pub user: User,
    /// Asked of the first server until it is done, when all run.
    pub form: Option<Ask>,
    /// Asked of each server until all are done.
    pub ready: Several<Ask>,
    pub status: Several<Ask>,
    /// Numbers whose sum is how many entries a server keeps behind the last that it applied; for systems that don't
    /// tell their first log index.
    pub keeps_entries: Vec<Template>,
    /// How many it keeps instead, from a version on.
    pub keeps_entries_since: BTreeMap<String, u64>,
    /// From its start to its first answer, at the most.
    pub answers_within: Option<Within>,
    /// A slower answer counts as an outage.
    pub late_after: Option<Within>,
    /// Tells the leader to hand over.
    pub transfer: Option<Ask>,
}

impl Server {
    pub(super) fn tells(&self, told: Told) -> bool {
        let mut asks = self.status.0.iter();
        asks.any(|ask| ask.tells.contains_key(&told))
    }

    /// Its files, variables and texts.
    pub(super) fn texts_on_node(&self) -> impl Iterator<Item = &Template> {
        let own = self.files.values().chain(self.environment.values());
        own.chain(self.texts.values().flat_map(|by| [&by.first, &by.others]))
    }

    /// What `keeps-entries-since` says of a server that prints this line as its version.
    pub(super) fn kept_by(&self, version: &str) -> Option<u64> {
        let numbers = |word: &str| -> Vec<u64> {
            word.split('.')
                .map_while(|number| number.parse().ok())
                .collect()
        };
        let words = version.split(|sign: char| sign != '.' && !sign.is_ascii_digit());
        let version = words.map(numbers).find(|numbers| numbers.len() > 1)?;
        let all = self
            .keeps_entries_since
            .iter()
            .map(|(since, kept)| (numbers(since), *kept));
        all.filter(|(since, _)| !since.is_empty() && *since <= version)
            .max()
            .map(|(_, kept)| kept)
    }
}

/// A time with its unit.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Within(pub Duration);

impl TryFrom<String> for Within {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        let time = text::units::duration(&text);
        time.map(Self)
            .ok_or_else(|| format!("{text:?} is no time, such as 30s"))
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct List {
    #[serde(default)]
    pub of: Of,
    pub each: Template,
    #[serde(default = "comma")]
    pub join: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ByPlace {
    pub first: Template,
    pub others: Template,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Of {
    #[default]
    All,
    Others,
}

/// As whom a server runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum User {
    #[default]
    Any,
    /// It refuses to run as root.
    Ordinary,
}

/// How servers know each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Addresses {
    /// A server has one address for all.
    #[default]
    Shared,
    /// Each server may reach another at an address of its own, so that links can be cut by proxies.
    Own,
}

/// Servers that speak Maelstrom's protocol: see [`crate::maelstrom`].
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Maelstrom {
    pub program: Vec<Template>,
    pub workload: Workload,
}

/// A client in any language: requests and answers are lines of JSON.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ClientProgram {
    pub program: Vec<Template>,
    pub operations: Vec<String>,
    /// The reads that it can have answered from a server's own copy.
    #[serde(default)]
    pub own: Vec<String>,
    /// Clients that one process serves at a time.
    #[serde(default = "one")]
    pub parallel: usize,
    /// Whether it stamps its writes with the `time_us` of each request.
    #[serde(default)]
    pub stamps: bool,
}

fn comma() -> String {
    ",".into()
}

fn one() -> usize {
    1
}

impl Description {
    /// Reads a file. What was read once stays as long as the program does, and so do the names in it, which are used
    /// everywhere: a file that has not changed is not read again.
    pub fn open(path: &Path) -> Result<&'static Self> {
        static READ: LazyLock<Mutex<HashMap<PathBuf, &'static Description>>> =
            LazyLock::new(Mutex::default);
        let wrong =
            |error: &dyn std::fmt::Display| Error::Setting(format!("{}: {error}", path.display()));
        let text = text::input::settings(path).map_err(|error| wrong(&error))?;
        let mut read = READ.lock();
        if let Some(known) = read.get(path).filter(|known| known.text == text) {
            return Ok(known);
        }
        let mut description = Self::parse(&text, &path.display().to_string())?;
        let folder = std::path::absolute(path).map_err(|error| wrong(&error))?;
        description.folder = folder.parent().map(Path::to_owned).unwrap_or_default();
        description.expand_here();
        let kept: &'static Self = Box::leak(Box::new(description));
        read.insert(path.to_owned(), kept);
        Ok(kept)
    }

    /// Reads a description that came from `origin`.
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let wrong = |error: text::yaml::Error| Error::Setting(error.to_string());
        let document = Document::new(text, origin).map_err(wrong)?;
        let extensions::Core(mut description) = document.read().map_err(wrong)?;
        let extensions = Extensions::parse(text, origin)?;
        if let Some(backup) = &extensions.backup {
            backup.add_settings(&mut description.settings);
        }
        description.text = text.to_owned();
        if let Some(maelstrom) = &description.maelstrom
            && description.server.start.is_empty()
        {
            description.server.start = maelstrom.program.clone();
            description.server.addresses = Addresses::Own;
            description.port = maelstrom::PORT;
        }
        description
            .settings
            .values_mut()
            .for_each(|setting| setting.complete("."));
        match (description.check()).and_then(|()| description.check_extensions(&extensions)) {
            Ok(()) => Ok(description),
            Err((path, problem)) => {
                let nearest = path.rsplit_once('.').map_or("", |(parent, _)| parent);
                let problem = format!("{path}: {problem}");
                Err(wrong(document.refuse(&[&path, nearest], problem)))
            }
        }
    }

    /// Returns the first word of `server.start` with its placeholders expanded, unless it differs between nodes or runs.
    pub fn server_program(&self, settings: &BTreeMap<String, String>) -> Option<String> {
        let names = super::placeholders::StaticNames::new(self, settings);
        self.server.start.first()?.fill(&names).ok()
    }

    /// No words if it has no client program.
    pub(super) fn client_command(&self) -> &[Template] {
        self.client.as_ref().map_or(&[], |client| &client.program)
    }

    /// Whether it uses `{shared}`.
    pub fn shares_folder(&self) -> bool {
        let mut lines = self
            .text
            .lines()
            .filter(|line| !line.trim_start().starts_with('#'));
        lines.any(|line| line.contains("{shared}") || line.contains("{shared|"))
            && !self.defines("shared")
    }

    /// Whether it has a list or a text of this name.
    pub(super) fn defines(&self, name: &str) -> bool {
        self.server.lists.contains_key(name) || self.server.texts.contains_key(name)
    }
}

/// Where no name has a value.
pub struct Nothing;

impl super::template::Names for Nothing {
    fn value(&self, _name: &Name) -> Option<std::borrow::Cow<'_, str>> {
        None
    }
}

/// Where only settings have values.
pub struct Settings<'a>(pub &'a BTreeMap<String, String>);

impl super::template::Names for Settings<'_> {
    fn value(&self, name: &Name) -> Option<std::borrow::Cow<'_, str>> {
        let key = name.name.strip_prefix("set.")?;
        self.0.get(key).map(|value| value.as_str().into())
    }
}
