//! Top-level sections of a description that are not fields of [`Description`].
//!
//! `Description` is a released struct with public fields, so a new field would break its literals. Newer sections are
//! therefore read from the same text into [`Extensions`], and hidden from the deserializer of `Description`.

use super::{Description, EmptyResolver};
use crate::described::request::{OneOrMany, Request};
use crate::described::when::When;
use crate::described::{
    backups, durability, library, maintenance, members, nodes, object_storage, operator, snapshots,
    trade_offs, tuning,
};
use crate::{Error, Result};
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::value::StringDeserializer;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;
use text::yaml::Document;

/// Keys of the fields of [`Extensions`] that [`Description`] does not read too.
const SECTIONS: [&str; 17] = [
    "logs",
    "snapshots",
    "members",
    "wipe",
    "backup",
    "nodes",
    "tuning",
    "cluster",
    "durability",
    "integrity",
    "library",
    "traffic",
    "digest",
    "limits",
    "trade-offs",
    "functions",
    "bucket",
];

/// The sections of a description that were added after [`Description`] was released.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Extensions {
    /// The store's own rules for the check `log-patterns`.
    pub logs: LogRules,
    /// Helps the fault `lag` to leave a follower behind, and to prove its snapshot transfer.
    pub(crate) snapshots: Option<snapshots::Section>,
    /// How servers are removed and added. These steps run on a server other than `{target}`.
    pub(crate) members: Option<members::Section>,
    /// How a server without data rejoins: by a restart, unless `replace` is true.
    pub(crate) wipe: Option<members::Wipe>,
    /// How backups are taken, and how a cluster is restored.
    pub(crate) backup: Option<backups::Section>,
    /// One entry for each node of an image, in order. Without `repeat`, a run must have exactly this many nodes.
    pub(crate) nodes: nodes::Section,
    /// Lets `shakedown tune` clone the data directories, load them in batches and measure the log.
    pub(crate) tuning: Option<tuning::Section>,
    /// What the store needs to restart, and which servers accept requests.
    pub(crate) cluster: crate::cluster::Section,
    /// Which acknowledged writes the store may lose. Without it, every loss is a violation.
    pub(crate) durability: durability::Section,
    /// The store's own check of its data, which must succeed on every server after each recovery.
    pub(crate) integrity: OneOrMany<Request>,
    /// A program that is itself the store, and speaks the client protocol. It replaces `port`, `server.start` and `client`.
    pub(crate) library: Option<library::Section>,
    /// An operator's tasks, such as a compaction or a change of the replica count, by name.
    #[serde(alias = "upkeep")]
    pub(crate) maintenance: BTreeMap<String, maintenance::Task>,
    /// All requests of each operation.
    #[schemars(skip)]
    pub(crate) operations: BTreeMap<String, OneOrMany<Request>>,
    /// Further requests that an exploration sends, by name. Their results are not checked.
    pub(crate) traffic: BTreeMap<String, maintenance::Traffic>,
    /// Requests whose `value` must be the same on all replicas of an idle cluster, and after its restart, by name.
    pub(crate) digest: BTreeMap<String, OneOrMany<Request>>,
    /// The limits that the store states.
    pub(crate) limits: operator::Limits,
    /// Anomalies that the store documents, by name. An exploration reports them and goes on.
    pub(crate) trade_offs: BTreeMap<String, trade_offs::TradeOff>,
    /// The server's functions that an exploration traces, and at which it holds threads.
    pub(crate) functions: Functions,
    /// Gives the store an S3 bucket, whose requests are crash points.
    pub(crate) bucket: Option<object_storage::Section>,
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

/// A store's own rules for the check `log-patterns`. Patterns are plain, case-sensitive substrings of a line.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LogRules {
    /// A line that contains one of these makes the run invalid.
    #[schemars(inner(length(min = 1)))]
    pub forbid: Vec<String>,
    /// A line that contains one of these is harmless, whatever else it contains.
    #[schemars(inner(length(min = 1)))]
    pub allow: Vec<String>,
    /// The settings under which `forbid` applies.
    pub(super) when: Option<When>,
    /// The store's own alarms, such as a digest mismatch. A line that contains one is a finding of an exploration.
    #[schemars(inner(length(min = 1)))]
    pub alarms: Vec<String>,
    /// Background work that must succeed again after the faults of an exploration.
    pub background: Vec<crate::internal::BackgroundWork>,
}

impl LogRules {
    /// Returns the rules of a description for a run with these settings, which need not include the defaults.
    pub fn for_run(
        text: &str,
        origin: &str,
        settings: impl FnOnce() -> Result<BTreeMap<String, String>>,
    ) -> Result<Self> {
        let mut rules = Extensions::parse(text, origin)?.logs;
        if let Some(when) = &rules.when {
            let mut settings = settings()?;
            for (name, setting) in Description::parse(text, origin)?.settings {
                if let Ok(default) = setting.default.fill(&EmptyResolver) {
                    settings.entry(name).or_insert(default);
                }
            }
            if !when.holds(&settings) {
                rules.forbid.clear();
            }
        }
        Ok(rules)
    }
}

impl Extensions {
    /// Parses the extension sections from the text of a description. `origin` names its source in errors.
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let refuse = |error: text::yaml::Error| Error::Setting(error.to_string());
        let document = Document::new(text, origin).map_err(refuse)?;
        let document = document.with_renamed(super::renamed::RENAMED);
        let extensions: Self = document.read().map_err(refuse)?;
        let LogRules {
            forbid,
            allow,
            alarms,
            background,
            ..
        } = &extensions.logs;
        let background = Vec::from_iter(
            background
                .iter()
                .flat_map(|work| [&work.failed, &work.succeeded])
                .cloned(),
        );
        for (path, patterns) in [
            ("logs.forbid", forbid),
            ("logs.allow", allow),
            ("logs.alarms", alarms),
            ("logs.background", &background),
        ] {
            let is_unusable =
                |pattern: &String| pattern.trim().is_empty() || pattern.contains('\n');
            if patterns.iter().any(is_unusable) {
                let problem =
                    format!("{path}: a pattern must be a non-empty part of a single line");
                return Err(refuse(document.error_at(&[path], problem)));
            }
        }
        for (name, trade_off) in &extensions.trade_offs {
            if trade_off.lacks_faults() {
                let path = format!("trade-offs.{name}");
                let problem =
                    format!("{path}: a stale read needs `during`, such as [partition, pause]");
                return Err(refuse(document.error_at(&[&path], problem)));
            }
        }
        Ok(extensions)
    }

    /// Returns the requests that precede the last one of an operation.
    pub(crate) fn lookups(&self, operation: &str) -> &[Request] {
        let requests = self.operations.get(operation);
        let split = requests.and_then(|requests| requests.0.split_last());
        split.map_or(&[], |(_, lookups)| lookups)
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
}

impl Description {
    /// Returns the sections that are not fields of this struct.
    pub(crate) fn extensions(&self) -> Extensions {
        // The text has already been validated. It is empty for a description that was built in code.
        Extensions::parse(&self.text, &self.system).unwrap_or_default()
    }
}

/// A description that is deserialized without its [`Extensions`].
pub(super) struct Core(pub Description);

impl<'de> Deserialize<'de> for Core {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        Description::deserialize(Filter(deserializer, &[])).map(Self)
    }
}

/// Wraps a deserializer, its visitor or its map so that [`SECTIONS`] are skipped. It holds all keys that are allowed.
struct Filter<T>(T, &'static [&'static str]);

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Filter<D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> std::result::Result<V::Value, D::Error> {
        static KEYS: OnceLock<Vec<&str>> = OnceLock::new();
        let keys = KEYS.get_or_init(|| [fields, &SECTIONS].concat());
        self.0.deserialize_struct(name, keys, Filter(visitor, keys))
    }

    fn deserialize_any<V: Visitor<'de>>(
        self,
        visitor: V,
    ) -> std::result::Result<V::Value, D::Error> {
        self.0.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Filter<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> std::result::Result<V::Value, M::Error> {
        self.0.visit_map(Filter(map, self.1))
    }
}

impl<'de, M: MapAccess<'de>> MapAccess<'de> for Filter<M> {
    type Error = M::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> std::result::Result<Option<K::Value>, M::Error> {
        while let Some(key) = self.0.next_key_seed(KnownKey(self.1))? {
            if !SECTIONS.contains(&key.as_str()) {
                return seed.deserialize(StringDeserializer::new(key)).map(Some);
            }
            self.0.next_value::<IgnoredAny>()?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(
        &mut self,
        seed: V,
    ) -> std::result::Result<V::Value, M::Error> {
        self.0.next_value_seed(seed)
    }
}

/// Deserializes one of these keys. An unknown key is rejected while it is being read, so that the error has its line
/// number.
struct KnownKey(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for KnownKey {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, key: D) -> std::result::Result<String, D::Error> {
        key.deserialize_identifier(self)
    }
}

impl Visitor<'_> for KnownKey {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("field identifier")
    }

    fn visit_str<E: de::Error>(self, key: &str) -> std::result::Result<String, E> {
        if self.0.contains(&key) {
            Ok(key.to_owned())
        } else {
            Err(E::unknown_field(key, self.0))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORE: &str =
        "system: a\nport: 1\nserver: {start: [a]}\noperations: {read: {get: /, value: json}}\n";

    #[test]
    fn log_rules_are_read_beside_the_description() {
        let text = format!("logs: {{forbid: [malformed], allow: ['panic: test']}}\n{STORE}");
        assert_eq!(Description::parse(&text, "a.yaml").unwrap().port, 1);
        let logs = Extensions::parse(&text, "a.yaml").unwrap().logs;
        assert_eq!(logs.forbid, ["malformed"]);
        assert_eq!(logs.allow, ["panic: test"]);
    }

    #[test]
    fn mistakes_in_these_sections_are_refused_with_their_line() {
        for (section, named) in [
            ("log: {}", "logs"),
            ("logs: {forbids: [a]}", "forbid"),
            ("nodes: [{aliases: [a]}]", "needs an `image`"),
            ("nodes: [{aliases: ['a b']}]\nimage: a", "not a host name"),
            ("nodes: [{repeat: true}, {}]\nimage: a", "only the last"),
            ("nodes: [{mounts: {a: b}}]\nimage: a", "absolute"),
            (
                "nodes: [{start: ['{nodes.0.addr}']}]\nimage: a",
                "is not defined here",
            ),
            ("cluster: {restart: everyone}", "all-nodes"),
            ("logs: {allow: ['']}", "non-empty"),
            (
                "logs: {background: [{failed: a, succeeded: ''}]}",
                "non-empty",
            ),
            ("snapshots: {installed: ['']}", "non-empty"),
            ("snapshots: {retains: much}", "not a size"),
            (
                "snapshots: {stranded: {logs: [a], repair: wipe}}",
                "needs the section `wipe`",
            ),
            (
                "snapshots: {stranded: {logs: [a], repair: erase}}",
                "expected `wipe`",
            ),
            (
                "snapshots: {stranded: {logs: [a], repair: {got: /}}}",
                "`got`",
            ),
            (
                "snapshots: {take: {get: '/{target}'}}",
                "`{target}` is not defined here",
            ),
            (
                "members: {list: {get: /}, remove: {get: /}}",
                "`value` is needed",
            ),
            ("wipe: {replace: true}", "needs the section `members`"),
            ("wipe: {finish: {client: [a]}}", "needs a client program"),
            ("backup: {full: {get: /}}", "`restore` or `load`"),
            (
                "backup: {full: {get: /}, restore: {get: /}}",
                "must be a `command`",
            ),
            (
                "backup: {full: {get: '/{base}'}, load: {get: /}}",
                "`{base}` is not defined here",
            ),
        ] {
            let error = Description::parse(&format!("{STORE}{section}"), "a.yaml").unwrap_err();
            let error = error.to_string();
            assert!(
                error.starts_with("a.yaml:5:") && error.contains(named),
                "{error}"
            );
        }
    }
}
