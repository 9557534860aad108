//! Every system that can be tested, by name.

use crate::described::{Described, Description, shipped};
use crate::strata::Strata;
use crate::{Error, Null, Result, SettingDoc, System, null, strata};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use text::similar;

/// A system's entry in `shakedown list`.
#[derive(Clone, Debug, Serialize)]
pub struct SystemDoc {
    pub name: &'static str,
    pub description: &'static str,
    /// The settings that `--set key=value` accepts.
    pub settings: Vec<SettingDoc>,
}

/// How to build a system.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The server program, for systems that run one. `None` selects the default, such as the strata built into
    /// `shakedown`.
    pub binary: Option<PathBuf>,
    pub settings: BTreeMap<String, String>,
    /// Replaces the system's own [`crate::Servers::startup_timeout`].
    pub startup_timeout: Option<Duration>,
}

/// A system with an adapter written in Rust. The others are defined by description files: see [`shipped`].
struct Entry {
    name: &'static str,
    description: &'static str,
    settings: fn() -> Vec<SettingDoc>,
    build: fn(Options) -> Result<Arc<dyn System>>,
}

/// The Rust adapters, in display order.
const SYSTEMS: [Entry; 2] = [
    Entry {
        name: strata::NAME,
        description: "the reference system: a replicated key-value store built on checkpoints, a delta log and Raft",
        settings: strata::settings::docs,
        build: |options| Ok(Arc::new(Strata::new(options)?)),
    },
    Entry {
        name: null::NAME,
        description: "responds immediately from memory, to measure the harness's own overhead",
        settings: Vec::new,
        build: |options| match options.settings.keys().next() {
            None => Ok(Arc::new(Null::new())),
            Some(key) => Err(Error::Setting(format!(
                "null: unknown setting `{key}`; it has none"
            ))),
        },
    },
];

pub fn list() -> Vec<SystemDoc> {
    let adapters = SYSTEMS.iter().map(|system| SystemDoc {
        name: system.name,
        description: system.description,
        settings: (system.settings)(),
    });
    let described = shipped::all().iter().map(|description| SystemDoc {
        name: &description.system,
        description: &description.about,
        settings: description.docs(),
    });
    adapters.chain(described).collect()
}

/// Returns the name as a path if it refers to a description file, such as `./mystore.yaml`.
pub fn file(name: &str) -> Option<&Path> {
    let is_file = name.contains('/') || name.ends_with(".yaml") || name.ends_with(".yml");
    is_file.then(|| Path::new(name))
}

/// Returns the description for a name or a path, or `None` for systems with an adapter written in Rust.
pub fn described(name: &str) -> Result<Option<&'static Description>> {
    match file(name) {
        Some(path) => Description::open(path).map(Some),
        None => Ok(shipped::find(name)),
    }
}

/// Builds the system of that name, or the one that a file describes. An unknown name, setting or value is an
/// [`Error::Setting`].
pub fn by_name(name: &str, options: Options) -> Result<Arc<dyn System>> {
    if let Some(description) = described(name)? {
        return Ok(Arc::new(Described::new(description, options, false)?));
    }
    let names = || {
        SYSTEMS
            .iter()
            .map(|system| system.name)
            .chain(shipped::names())
    };
    let Some(system) = SYSTEMS.iter().find(|system| system.name == name) else {
        return Err(Error::Setting(format!(
            "unknown system `{name}`{}; known: {}; or a file that describes yours",
            similar::hint(name, names()),
            names().collect::<Vec<_>>().join(", ")
        )));
    };
    let settings = crate::described::reveal_settings(None, &options.settings)?;
    (system.build)(Options {
        settings,
        ..options
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(name: &str, options: Options) -> String {
        match by_name(name, options) {
            Ok(_) => panic!("{name} was accepted"),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn an_unknown_system_is_refused_with_the_list() {
        assert_eq!(
            refusal("strat", Options::default()),
            "unknown system `strat`; did you mean `strata`?; known: strata, null, etcd, rqlite, consul, redis-sentinel, redis-cluster, redis-rdb, postgresql, postgresql-single, galera, \
             zookeeper, nats, rabbitmq, cassandra, kafka, flink, mongodb, sqlite, rocksdb, duckdb, litestream, slatedb; or a file that describes yours"
        );
    }

    #[test]
    fn a_system_without_settings_refuses_them() {
        let settings = BTreeMap::from([("sync".to_owned(), "never".to_owned())]);
        let options = Options {
            settings,
            ..Options::default()
        };
        assert_eq!(
            refusal("null", options),
            "null: unknown setting `sync`; it has none"
        );
    }

    #[test]
    fn every_listed_system_has_a_description() {
        for system in list() {
            assert!(!system.description.is_empty(), "{}", system.name);
        }
    }
}
