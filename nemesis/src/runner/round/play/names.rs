//! The step `name`, and the resolution of names to servers.

use super::{Halt, Play, Played};
use crate::scenario::step::{ALL, Count, FOLLOWERS, LEADER, Names, Naming};
use testbed::NodeId;

impl Play<'_, '_, '_> {
    pub(super) async fn name(&mut self, naming: &mut Naming) -> Played {
        let from = self.servers(&naming.from).await?;
        let except = self.servers(&naming.except).await?;
        let mut chosen = self.servers(&naming.with).await?;
        let count = match naming.count {
            Count::One => 1,
            Count::Minority => (self.order.len() - 1) / 2,
            Count::All => self.order.len(),
        };
        let mut order = self.order.clone();
        // A name in a `repeat` is drawn anew.
        if self.names.contains_key(&naming.name) {
            self.round.stream.lock().shuffle(&mut order);
        }
        for node in naming.prefer.iter().chain(&order) {
            let is_free = from.contains(node) && !except.contains(node) && !chosen.contains(node);
            if is_free && chosen.len() < count {
                chosen.push(node.clone());
            }
        }
        if naming.count != Count::All && from.len() > 1 {
            naming.prefer.clone_from(&chosen);
        }
        self.names.insert(naming.name.clone(), chosen);
        Ok(())
    }

    /// Resolves names to nodes, in the cluster's order. A name whose step was skipped has none.
    pub(super) async fn servers(&mut self, names: &Names) -> Played<Vec<NodeId>> {
        if names.has(LEADER) || names.has(FOLLOWERS) {
            let leader = self.leader().await?;
            let mut followers = self.round.run.ctx.node_ids();
            followers.retain(|node| *node != leader);
            self.names.insert(LEADER.into(), vec![leader]);
            self.names.insert(FOLLOWERS.into(), followers);
        }
        let is_named = |node: &NodeId, name: &str| match name {
            ALL => true,
            name => self
                .names
                .get(name)
                .is_some_and(|nodes| nodes.contains(node)),
        };
        let mut nodes = self.round.run.ctx.node_ids();
        nodes.retain(|node| names.0.iter().any(|name| is_named(node, name)));
        Ok(nodes)
    }

    /// Resolves names to their first node.
    pub(super) async fn server(&mut self, names: &Names) -> Played<NodeId> {
        let first = self.servers(names).await?.into_iter().next();
        first.ok_or_else(|| Halt::Abandoned(format!("{names} names no server")))
    }
}
