//! The section `nodes`: per-node host names in an image, and per-node overrides of `server`.

use super::description::Server;
use super::template::Template;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::IpAddr;
use testbed::Environment;

/// One entry for each node, in order. Without entries, all nodes are alike.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[schemars(rename = "Nodes")]
pub(crate) struct Section(pub Vec<Entry>);

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Node")]
pub(crate) struct Entry {
    /// Replaces the node's id as its host name.
    pub hostname: Option<String>,
    /// Additional names in `/etc/hosts` of all nodes.
    pub aliases: Vec<String>,
    /// Replaces `server.entrypoint`.
    pub entrypoint: Option<Vec<Template>>,
    /// Replaces `server.start`.
    pub start: Option<Vec<Template>>,
    /// Added to `server.environment`.
    pub environment: BTreeMap<String, Template>,
    /// Added to `server.mounts`.
    pub mounts: BTreeMap<String, Template>,
    /// Allows any number of nodes. Additional nodes use this entry without its host names. Only the last entry may
    /// repeat.
    pub repeat: bool,
}

/// What one node runs: `server` with the node's entry applied.
pub(crate) struct Resolved<'a> {
    pub entrypoint: Option<&'a Vec<Template>>,
    pub start: &'a Vec<Template>,
    pub environment: BTreeMap<&'a String, &'a Template>,
    pub mounts: BTreeMap<&'a String, &'a Template>,
}

impl Entry {
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.hostname.iter().chain(&self.aliases)
    }

    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        let args = self.entrypoint.iter().chain(&self.start).flatten();
        args.chain(self.environment.values())
            .chain(self.mounts.values())
    }
}

impl Section {
    /// Returns the required number of nodes, or `None` if any number is allowed.
    pub fn required_count(&self) -> Option<usize> {
        self.0
            .last()
            .filter(|last| !last.repeat)
            .map(|_| self.0.len())
    }

    /// Resolves the node at `index`, counted from 0.
    pub fn resolve<'a>(&'a self, server: &'a Server, index: usize) -> Resolved<'a> {
        let entry = self.0.get(index).or(self.0.last());
        let environment = entry.into_iter().flat_map(|entry| &entry.environment);
        let mounts = entry.into_iter().flat_map(|entry| &entry.mounts);
        Resolved {
            entrypoint: entry
                .and_then(|entry| entry.entrypoint.as_ref())
                .or(server.entrypoint.as_ref()),
            start: entry
                .and_then(|entry| entry.start.as_ref())
                .unwrap_or(&server.start),
            environment: server.environment.iter().chain(environment).collect(),
            mounts: server.mounts.iter().chain(mounts).collect(),
        }
    }

    pub fn hostname(&self, index: usize) -> Option<&String> {
        self.0.get(index)?.hostname.as_ref()
    }

    /// Returns the lines of `/etc/hosts`. A reverse lookup yields the first name of an address, so that is the host name.
    pub fn hosts(&self, env: &dyn Environment) -> Vec<(IpAddr, String)> {
        let mut hosts = Vec::new();
        for (index, node) in env.nodes().iter().enumerate() {
            // An alias such as `n2` takes precedence over the node with that id.
            let id = node.id().to_string();
            let is_alias = self.0.iter().flat_map(Entry::names).any(|name| *name == id);
            let aliases = self
                .0
                .get(index)
                .into_iter()
                .flat_map(|entry| &entry.aliases);
            let names = self
                .hostname(index)
                .into_iter()
                .chain((!is_alias).then_some(&id))
                .chain(aliases);
            hosts.extend(names.map(|name| (node.addr(), name.clone())));
        }
        hosts
    }
}

/// Returns the index of the node that a placeholder such as `nodes.2.addr` refers to.
pub(crate) fn address_index(placeholder: &str) -> Option<usize> {
    let number = placeholder.strip_prefix("nodes.")?.strip_suffix(".addr")?;
    number.parse::<usize>().ok()?.checked_sub(1)
}
