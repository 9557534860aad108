//! The `upgrade` fault: stops a server gracefully, and restarts it with the other release.
//!
//! A plan upgrades all servers one by one, then downgrades them, and so on, each time in a different order.
//!
//! Proof: as for `kill`, plus the release that each server runs afterwards.

use crate::cluster::servers::Servers;
use crate::faults::kill::Kill;
use crate::faults::stop::crash_at_stop;
use crate::faults::stop::terminate;
use crate::names::named;
use crate::planning::deck::{self, Deck, Draw};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::planning::schedule::Schedule;
use crate::{
    Breach, Context, Effect, Error, FaultKind, FaultPlan, FaultTarget, Nemesis, Result, Target,
    Variant,
};
use async_trait::async_trait;
use checker::history::faults::FaultColor;
use futures::future::try_join_all;
use testbed::NodeId;

pub(super) static DEFINITION: Definition = Definition {
    description: "servers are upgraded to another release one by one, and downgraded again (--upgrade-to)",
    min_nodes: 1,
    needs: &[Need::Release],
    frequency: Frequency::Rounds(2),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 500,
    targets: Targets::Own(create_deck),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |_| servers_may_exit(FaultColor::Green),
    create: |fault| Box::new(Upgrade::new(fault.variant_as().unwrap_or_default())),
};

named! {
    #[derive(Default)]
    pub enum Direction {
        #[default]
        ToNew = "to-new",
        ToOld = "to-old",
    }
}

/// Returns a source that alternates between upgrading and downgrading all nodes.
fn create_deck(schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let nodes = (1..=schedule.nodes).map(|number| Target::Node(NodeId::numbered(number)));
    let mut order = Deck::new(seed, "upgrade", nodes.collect());
    let passes = Direction::ALL.map(|variant| vec![Variant::from(variant); schedule.nodes]);
    let mut directions = passes.concat().into_iter().cycle();
    deck::from_fn(move |_| (directions.next(), order.draw().unwrap_or(Target::One)))
}

impl FaultPlan {
    /// Removes the first downgrade and all later `upgrade` faults.
    pub fn upgrade_once(&mut self) {
        let mut is_over = false;
        self.faults.retain(|fault| {
            is_over |= fault.variant_as() == Some(Direction::ToOld);
            !is_over || fault.kind != FaultKind::Upgrade
        });
        (1..)
            .zip(&mut self.faults)
            .for_each(|(number, fault)| fault.number = number);
    }
}

pub(crate) struct Upgrade {
    direction: Direction,
    /// Restarts the servers.
    restart: Kill,
    breach: Option<Breach>,
}

impl Upgrade {
    pub fn new(direction: Direction) -> Self {
        Self {
            direction,
            restart: Kill::default(),
            breach: None,
        }
    }
}

#[async_trait]
impl Nemesis for Upgrade {
    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let releases = ctx
            .servers()?
            .releases()
            .ok_or_else(|| Error::Refused("there is no other release".into()))?;
        self.restart.killed = Servers::on_nodes(ctx, &target.nodes)?;
        // The signal may affect clients immediately.
        let at = ctx.clock.now();
        let timeout = ctx.servers()?.startup_timeout();
        target.nodes.iter().for_each(|node| ctx.forget(node));
        try_join_all(
            self.restart
                .killed
                .iter()
                .map(|server| terminate(ctx, server, timeout)),
        )
        .await?;
        self.breach = self
            .restart
            .killed
            .iter()
            .find_map(|server| crash_at_stop(server, at));
        for node in &target.nodes {
            releases.choose(node, self.direction == Direction::ToNew);
        }
        let release = match releases
            .new_program()
            .filter(|_| self.direction == Direction::ToNew)
        {
            Some(program) => program.display().to_string(),
            None => "the old release".into(),
        };
        Ok(self
            .restart
            .killed
            .effect(at, &format!("is gone; the next one is {release}")))
    }

    fn take_breach(&mut self) -> Option<Breach> {
        self.breach.take()
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.restart.heal(ctx).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::time::Duration;

    #[test]
    fn each_pass_changes_all_servers_in_one_direction_and_every_order_occurs() {
        let mut plan = Schedule::new(3, Duration::from_secs(600), &[FaultKind::Upgrade])
            .generate(1)
            .unwrap();
        let mut orders = BTreeSet::new();
        for (pass, faults) in plan.faults.as_chunks::<3>().0.iter().enumerate() {
            let order = Vec::from_iter(faults.iter().map(|fault| fault.target.to_string()));
            assert_eq!(BTreeSet::from_iter(&order).len(), 3);
            assert!(
                faults
                    .iter()
                    .all(|fault| fault.variant_as() == Some(Direction::ALL[pass % 2]))
            );
            orders.insert(order);
        }
        assert_eq!(orders.len(), 6);
        plan.upgrade_once();
        let directions = Vec::from_iter(plan.faults.iter().map(|fault| fault.variant_as()));
        assert_eq!(directions, [Some(Direction::ToNew); 3]);
    }
}
