//! Reports the failures of a described store's client program, helpers and steps.

use super::{Described, helpers};
use crate::{Diagnostics, Exchange, Servers};
use std::collections::BTreeMap;

impl Diagnostics for Described {
    fn malformed_responses(&self) -> Vec<String> {
        self.clients.malformed_responses()
    }

    fn failed_helpers(&self) -> BTreeMap<String, String> {
        let Ok(env) = self.deployment.env() else {
            return BTreeMap::new();
        };
        let on_any_node = |name: &String| {
            env.nodes().iter().find_map(|node| {
                let context = self.deployment.on(node.id()).ok()?;
                let failure = helpers::failure(&context, name, self.startup_timeout())?;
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
        self.failed_steps.errors()
    }

    fn take_exchanges(&self) -> Vec<Exchange> {
        self.exchanges.take()
    }

    fn awaited(&self) -> Option<String> {
        self.awaited.lock().clone()
    }
}
