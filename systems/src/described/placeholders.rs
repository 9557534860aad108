//! Placeholders that have a value outside a node. [`super::NodeContext`] resolves the others.

use super::deployment::Deployment;
use super::description::{Description, Settings};
use super::template::{Placeholder, Resolver};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use testbed::{Environment, Node};

/// Resolves the placeholders that are known before a run: `{here}`, `{port}` and the settings.
pub(super) struct StaticResolver<'a> {
    description: &'a Description,
    settings: Settings<'a>,
}

impl<'a> StaticResolver<'a> {
    pub fn new(description: &'a Description, settings: &'a BTreeMap<String, String>) -> Self {
        Self {
            description,
            settings: Settings(settings),
        }
    }
}

impl Resolver for StaticResolver<'_> {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        match (name.name.as_str(), name.port) {
            ("here", None) => Some(self.description.directory.to_string_lossy()),
            ("port", None) => Some(self.description.port.to_string().into()),
            _ => self.settings.value(name),
        }
    }
}

/// Resolves the placeholders of the client program, which belongs to a cluster but to none of its nodes.
/// An address with a port is the one at which clients reach it.
pub(super) struct ClientResolver<'a> {
    pub deployment: &'a Deployment,
    pub env: &'a dyn Environment,
    /// The directory that `{shared}` stands for.
    pub shared: &'a Path,
}

impl ClientResolver<'_> {
    fn address(&self, node: &dyn Node, number: usize, port: u16) -> String {
        let port = self.deployment.description.port_on(number, port);
        self.env.client_addr(node.id(), port).to_string()
    }

    fn list(&self, name: &str) -> Option<String> {
        let description = self.deployment.description;
        let list = description.server.lists.get(name)?;
        let items = (1..).zip(self.env.nodes()).map(|(number, peer)| {
            let resolver = |name: &Placeholder| match (name.name.as_str(), name.port) {
                ("peer", None) => Some(peer.id().to_string()),
                ("peer", Some(port)) => Some(self.address(peer.as_ref(), number, port)),
                ("peer.number", None) => Some(format!("{number}")),
                ("peer.ordinal", None) => Some(format!("{}", number - 1)),
                ("peer.addr", None) => Some(peer.addr().to_string()),
                ("peer.port", None) => {
                    Some(description.port_on(number, description.port).to_string())
                }
                _ => self.scalar(name),
            };
            list.each.fill(&resolver).ok()
        });
        Some(items.collect::<Option<Vec<_>>>()?.join(&list.join))
    }

    fn scalar(&self, name: &Placeholder) -> Option<String> {
        let nodes = self.env.nodes();
        Some(match (name.name.as_str(), name.port) {
            ("run", None) => self.deployment.state.lock().run.clone(),
            ("shared", None) => self.shared.display().to_string(),
            ("count", None) => nodes.len().to_string(),
            ("others", None) => (nodes.len() - 1).to_string(),
            ("majority", None) => (nodes.len() / 2 + 1).to_string(),
            ("first", Some(port)) => self.address(nodes.first()?.as_ref(), 1, port),
            ("first.addr", None) => nodes.first()?.addr().to_string(),
            _ => {
                let settings = self.deployment.settings.lock();
                StaticResolver::new(self.deployment.description, &settings).owned(name)?
            }
        })
    }
}

impl Resolver for ClientResolver<'_> {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        let value = self.scalar(name).or_else(|| self.list(&name.name));
        value.map(Cow::Owned)
    }
}

impl Description {
    /// Expands `{here}` in the fields that are read before placeholders are resolved: setting defaults and plain paths.
    pub(super) fn expand_here(&mut self) {
        let here = self.directory.display().to_string();
        for (name, setting) in &mut self.settings {
            setting.complete(name, &here);
        }
        let server = &mut self.server;
        for path in &mut server.paths {
            // Servers run in directories of their own, so their `PATH` must be absolute.
            let expanded = self.directory.join(path.replace("{here}", &here));
            *path = expanded.display().to_string();
        }
        let relative = (server.needs.iter_mut())
            .chain(&mut self.image)
            .chain(&mut self.root);
        for path in relative {
            if let Some(rest) = path.strip_prefix("{here}") {
                *path = format!(".{rest}");
            }
        }
    }
}

#[cfg(test)]
mod tests;
