//! Formats operations as commands for the store's own client, so that they can be repeated without the harness.

use super::description::{Description, Settings};
use super::operations;
use super::template::{Placeholder, Resolver};
use checker::Op;
use std::borrow::Cow;
use std::time::Duration;

/// An operation as it was sent to a node.
pub struct SentOperation<'a> {
    pub description: &'a Description,
    pub settings: Settings<'a>,
    pub node: &'a str,
    pub op: &'a Op,
    pub deadline: Duration,
}

impl SentOperation<'_> {
    /// Returns the command given under `cli-commands`, or else the request as a `curl` or `redis-cli` command. The node's
    /// name is used as the host.
    pub fn command(&self) -> Option<String> {
        let (name, store) = (operations::name(self.op)?, self.description);
        match store.cli_commands.get(name) {
            Some(command) => command.fill(self).ok(),
            // The request alone would be refused, or go to another port.
            None if store.has_shared_settings() => None,
            None => store
                .request(name)?
                .command(self.node, store.port, self)
                .ok(),
        }
    }
}

impl Resolver for SentOperation<'_> {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        match name.name.as_str() {
            "node" => Some(self.node.into()),
            "port" => Some(self.description.port.to_string().into()),
            "deadline_ms" => Some(self.deadline.as_millis().to_string().into()),
            other => operations::value(self.op, other).or_else(|| self.settings.value(name)),
        }
    }
}
