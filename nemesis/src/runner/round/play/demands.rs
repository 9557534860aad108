//! What a store owes while faults are active: service by a healthy majority, no write without one, and the step `converge`.

use super::{Acted, Halt, Play, Played, listed};
use crate::cluster::links::Link;
use crate::explore::pace::SLOW_POLL_INTERVAL;
use crate::planning::overlap::stops_servers;
use crate::runner::injection::Injection;
use crate::scenario::RequestKind;
use crate::scenario::load::Goal;
use crate::scenario::step::Load;
use crate::{Breach, BreachKind, FaultKind, IdleRequest};
use testbed::NodeId;
use tokio::sync::oneshot::error::TryRecvError;

/// What the servers have been through in an episode. Each may excuse a majority from serving.
#[derive(Default)]
pub(super) struct Setbacks {
    pub has_restarted: bool,
    pub has_lost_power: bool,
    pub wiped: Vec<NodeId>,
}

impl Play<'_, '_, '_> {
    pub(super) async fn converge(&mut self) -> Played<Acted> {
        let is_unchanged = self.is_unchanged && self.round.load.is_silent();
        self.set_load(Load::Pause).await?;
        // A server that has missed a removal would learn of the members when the removed one is added again.
        let removals = Vec::from_iter(self.active.extract_if(.., |active| {
            active.injection.fault.kind == FaultKind::Members
        }));
        let removed = Vec::from_iter(
            removals
                .iter()
                .flat_map(|active| active.injection.target.nodes.clone()),
        );
        let healed = self.heal_faults().await;
        self.active.extend(removals);
        healed?;
        if !self.round.run.unhealed.lock().is_empty() {
            return Err(Halt::Abandoned("a fault could not be healed".into()));
        }
        // A request that is still open could change the data after the comparison, and the next one would blame the store.
        let (load, timeout) = (
            &self.round.load,
            self.round.explorer.state().pace.write_timeout(),
        );
        let is_idle = self.until(timeout, || load.in_flight() == 0).await?;
        let comparison = self
            .round
            .run
            .observer
            .lock()
            .compare_idle_replicas(IdleRequest {
                is_unchanged,
                removed,
            });
        let Some(mut comparison) = comparison else {
            return Ok(Acted::Yes);
        };
        loop {
            match comparison.try_recv() {
                Ok(true) => break,
                Ok(false) => {
                    return Err(Halt::Abandoned(
                        "the idle replicas could not be compared".into(),
                    ));
                }
                Err(TryRecvError::Closed) => return Err(Halt::Stopped),
                Err(TryRecvError::Empty) => self.sleep(SLOW_POLL_INTERVAL).await?,
            }
        }
        self.is_unchanged = is_idle;
        Ok(Acted::Yes)
    }

    /// Abandons the scenario after a wait in vain, unless a healthy majority does not serve within the stated time either.
    pub(super) async fn give_up(&mut self, why: String) -> Halt {
        match self.demand_service().await {
            Ok(()) => Halt::Abandoned(why),
            Err(halt) => halt,
        }
    }

    async fn demand_service(&mut self) -> Played {
        let (round, load) = (self.round, &self.round.load);
        let Some((limit, majority)) = round
            .conditions
            .promises
            .failover
            .zip(self.healthy_majority())
        else {
            return Ok(());
        };
        let processes =
            |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| round.run.ctx.process(node)));
        let (before, since) = (processes(&majority), round.run.ctx.clock.now());
        load.order(majority.clone(), RequestKind::Write, Goal::Succeeded(1));
        let has_served = self.until(limit, || load.tally().succeeded > 0).await;
        let tally = load.cancel();
        // A server that has exited meanwhile fails another check.
        if has_served?
            || tally.completed == 0
            || before != processes(&majority)
            || before.contains(&None)
        {
            return Ok(());
        }
        self.query(&majority).await?;
        self.breach(Breach {
            kind: BreachKind::NoFailover,
            node: majority[0].clone(),
            description: format!(
                "is in the healthy, connected majority of {}, which acknowledged no write in {limit:?} ({})",
                listed(&majority),
                self.view.summary()
            ),
            since,
        })
    }

    /// Returns the servers that should serve: a majority that no fault touches, and that is cut off from all others.
    fn healthy_majority(&self) -> Option<Vec<NodeId>> {
        let (conditions, faults) = (&self.round.conditions, || {
            self.active.iter().map(|active| &active.injection)
        });
        let is_understood = |fault: &Injection| {
            stops_servers(fault.fault.kind)
                || fault.fault.kind == FaultKind::Transfer
                || !fault.target.cuts.is_empty()
        };
        let needs_all =
            conditions.may_need_all(self.setbacks.has_restarted, self.setbacks.has_lost_power);
        if conditions.promises.is_partial
            || needs_all
            || !self.round.is_undamaged()
            || !faults().all(is_understood)
        {
            return None;
        }
        let cuts = Vec::from_iter(faults().flat_map(|fault| fault.target.cuts.iter().cloned()));
        let mut running = self.round.run.ctx.node_ids();
        running.retain(|node| !self.is_silenced(node));
        // A server that was wiped in this episode may not be a voting member again yet.
        let voters = |group: &[NodeId]| {
            group
                .iter()
                .filter(|node| !self.setbacks.wiped.contains(node))
                .count()
        };
        isolated_group(&running, &cuts).filter(|group| 2 * voters(group) > self.order.len())
    }

    /// Fails if one of these servers has acknowledged a write while most members are dead, although the store denies that.
    pub(super) fn forbid_minority_write(&mut self, nodes: &[NodeId], since: u64) -> Played {
        let promises = self.round.conditions.promises;
        let is_removed = |node: &NodeId| {
            self.active_on(node)
                .any(|fault| fault.fault.kind == FaultKind::Members)
        };
        let members = Vec::from_iter(self.order.iter().filter(|node| !is_removed(node)));
        let running = Vec::from_iter(
            members
                .iter()
                .filter(|node| !self.is_down(node))
                .map(|node| (*node).clone()),
        );
        // A task or a wipe may have changed the members.
        let are_members_known = (self.active.iter()).all(|active| {
            !matches!(
                active.injection.fault.kind,
                FaultKind::Maintenance | FaultKind::Wipe
            )
        });
        if !promises.needs_majority
            || promises.is_partial
            || !are_members_known
            || 2 * running.len() > members.len()
        {
            return Ok(());
        }
        let Some(node) = nodes.iter().find(|node| running.contains(node)) else {
            return Ok(());
        };
        self.breach(Breach {
            kind: BreachKind::MinorityWrite,
            node: node.clone(),
            description: format!(
                "acknowledged a write while only {} of {} members ran",
                running.len(),
                members.len()
            ),
            since,
        })
    }

    fn breach(&self, breach: Breach) -> Played {
        self.round.run.observer.lock().breach(breach);
        Err(Halt::Stopped)
    }
}

/// Returns the largest group of nodes that all reach each other, and that neither reach nor are reached by the others.
fn isolated_group(nodes: &[NodeId], cuts: &[Link]) -> Option<Vec<NodeId>> {
    let is_cut =
        |from: &NodeId, to: &NodeId| cuts.iter().any(|cut| cut.from == *from && cut.to == *to);
    let neighbors = |node: &NodeId| {
        Vec::from_iter(
            nodes
                .iter()
                .filter(|other| !is_cut(node, other) || !is_cut(other, node))
                .cloned(),
        )
    };
    let is_closed = |group: &Vec<NodeId>| {
        group
            .iter()
            .all(|node| neighbors(node) == *group && !group.iter().any(|other| is_cut(node, other)))
    };
    nodes
        .iter()
        .map(neighbors)
        .filter(is_closed)
        .max_by_key(Vec::len)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::links::isolate;

    #[test]
    fn only_a_group_that_is_whole_and_cut_off_in_both_directions_must_serve() {
        let nodes = Vec::from_iter((1..=3).map(NodeId::numbered));
        let link = |from, to| Link {
            from: NodeId::numbered(from),
            to: NodeId::numbered(to),
        };
        assert_eq!(isolated_group(&nodes, &[]), Some(nodes.clone()));
        assert_eq!(
            isolated_group(&nodes, &isolate(&nodes[..1], &nodes)),
            Some(nodes[1..].to_vec())
        );
        // A leader that can only send keeps the others from electing a new one.
        assert_eq!(isolated_group(&nodes, &[link(2, 1), link(3, 1)]), None);
        // A bridge.
        assert_eq!(isolated_group(&nodes, &[link(1, 2), link(2, 1)]), None);
    }
}
