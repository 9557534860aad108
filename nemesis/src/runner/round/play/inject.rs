//! The steps that inject at crash points. They open the window of their phase, and `chain` does the rest.

use super::super::chain::{Chain, Chained};
use super::super::window::{Window, roles};
use super::faults::Active;
use super::{Acted, Halt, Play, Played};
use crate::FaultKind;
use crate::cluster::catch_up::highest_index;
use crate::explore::pace::{ASSUMED_TIME, GRACE_TIME, SNAPSHOT_TIME};
use crate::explore::{Action, Phase, Role, TURNS};
use crate::faults::lag::Witness;
use crate::scenario::RequestKind;
use crate::scenario::load::Demand;
use crate::scenario::load::Goal;
use crate::scenario::step::{Inject, Load, LoseUnsyncedFiles, Names, PlannedHit};
use std::collections::BTreeSet;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

/// The reads with which the search learns the functions that run without writes.
const READS_TO_OBSERVE: u64 = 20;

/// How the links of a chain go on.
#[derive(Default)]
pub(super) struct Links {
    /// Whether the remaining ones are skipped.
    pub are_over: bool,
    /// Until then, they only crash followers.
    spare_leader_until: Option<Instant>,
}

impl Play<'_, '_, '_> {
    /// Takes one link of a chain: waits until the cluster serves again, and injects within a burst of requests.
    pub(super) async fn link(&mut self, step: &mut Inject) -> Played<Acted> {
        let is_planned = step.hits.is_some();
        let names_before = self.names.clone();
        self.links.are_over = self.links.are_over || !self.begin_link(is_planned).await?;
        if self.links.are_over {
            (step.hits, step.actions, step.functions) = (Some(Vec::new()), Vec::new(), false);
        } else {
            self.inject(step).await?;
        }
        if step.hits.iter().flatten().next().is_none() {
            // The steps after the chain are about the last server that was hit. They only need this step if it defines their names.
            self.names = names_before;
            let has_run_task = step.task.is_some() && !self.links.are_over;
            let mut acted = if has_run_task { Acted::Yes } else { Acted::No };
            for name in step.victim.iter().chain(&step.survivor) {
                if !self.names.contains_key(name) {
                    self.names.insert(name.clone(), Vec::new());
                    acted = Acted::Yes;
                }
            }
            return Ok(acted);
        }
        // What an error has done to a server that keeps running must be exposed before another crash hides it.
        let survivor = step.survivor.as_ref().and_then(|name| self.names.get(name));
        self.links.are_over = !is_planned && survivor.is_some_and(|nodes| !nodes.is_empty());
        Ok(Acted::Yes)
    }

    /// Returns whether the chain goes on. If the cluster does not serve, the verification finds out whether that lasts.
    async fn begin_link(&mut self, is_planned: bool) -> Played<bool> {
        let round = self.round;
        let has_failed = !round.run.unhealed.lock().is_empty() || round.has_unexplained_exit();
        let is_out_of_time = !is_planned && self.needs_verification && round.is_over();
        if has_failed || is_out_of_time {
            return Ok(false);
        }
        let began = Instant::now();
        self.leader().await?;
        let is_serving = round.begin_burst().await?;
        // Where an election takes as long as many restarts, the followers get their crashes in before the next one.
        if began.elapsed() > ASSUMED_TIME {
            self.links.spare_leader_until = Some(Instant::now() + began.elapsed());
        }
        Ok(is_serving)
    }

    pub(super) async fn inject(&mut self, step: &mut Inject) -> Played {
        let (round, holds) = (self.round, step.holds());
        let mut nodes = self.servers(&step.on).await?;
        let mut others = self.take_active(&step.healing).await?;
        let mut healed = others.pop();
        for other in others {
            self.heal_one(other).await?;
        }
        nodes.retain(|node| !self.is_silenced(node));
        if let Err(halt) = self.prepare(step, &nodes, healed.as_mut()).await {
            self.active.extend(healed);
            return Err(halt);
        }
        if step.hits.is_none()
            && nodes.len() > 1
            && self.links.spare_leader_until > Some(Instant::now())
        {
            nodes.retain(|node| self.view.leader() != Some(node));
        }
        let mut window = self.window(step, &nodes).await;
        // A single crash must be well placed. The least-tried point is mostly one before which the repair has changed nothing.
        let is_single_crash = step.phase == Phase::CatchUp && step.stay_down && !holds;
        if is_single_crash && step.hits.is_none() && round.stream.lock().below(TURNS.into()) > 0 {
            window = window.before_ordinary_work();
        }
        window.is_degraded = !self.active.is_empty() || step.phase == Phase::Join;
        if let Some(hits) = &mut step.hits {
            hits.retain(|hit| !round.omitted.has(hit.action));
        }
        let chain = Chain {
            actions: self.actions(step, window.is_degraded),
            is_at_functions: step.functions,
            planned: step.hits.clone().map(Into::into),
            stays_down: step.stay_down,
            stall: Duration::from_millis(step.stall_ms),
        };
        let is_catch_up = matches!(step.phase, Phase::CatchUp | Phase::Truncation);
        if is_catch_up {
            self.catch_ups.witness = Witness::new(round.run.ctx, &nodes[0]).await.ok();
        }
        let chained = if holds {
            self.hold(window, chain, healed).await?
        } else if step.phase == Phase::Maintenance {
            self.active.extend(healed);
            self.during_maintenance(step, window, chain).await?
        } else if step.phase == Phase::Shutdown {
            self.active.extend(healed);
            self.during_shutdown(step, window, chain).await?
        } else {
            let in_force = healed.map(|active| active.injection);
            round.chain(window, in_force, &self.view, chain).await?
        };
        let is_hit = !chained.hits.is_empty();
        self.setbacks.has_restarted |= is_hit;
        self.setbacks.has_lost_power |=
            (chained.hits.iter()).any(|hit| hit.action.kind() == FaultKind::PowerLoss);
        // A server that is held may not respond.
        if is_catch_up && !(holds && is_hit) {
            self.count_snapshots(&nodes[0], step.phase, is_hit).await;
        }

        let only = (nodes.len() == 1 && step.phase != Phase::Steady).then_some(&nodes[0]);
        let victim = Vec::from_iter(chained.victim.as_ref().or(only).cloned());
        let survivor = if chained.has_survived_error || holds {
            victim.clone()
        } else {
            Vec::new()
        };
        *round.run.last_hit.lock() = victim.clone();
        self.names
            .extend(step.victim.clone().map(|name| (name, victim)));
        self.names
            .extend(step.survivor.clone().map(|name| (name, survivor)));
        let wanted = step.hits.replace(chained.hits.clone()).unwrap_or_default();
        step.actions.clear();
        step.functions = false;
        self.conclude(chained, &wanted);
        if holds && !is_hit {
            return Err(Halt::Abandoned(
                "no server reached a point to hold it at".into(),
            ));
        }
        Ok(())
    }

    /// Learns the state of the cluster and the points of the steady phase, as far as they are needed and not known.
    async fn prepare(
        &mut self,
        step: &Inject,
        nodes: &[NodeId],
        healed: Option<&mut Active>,
    ) -> Played {
        let (round, mut present) = (self.round, self.order.clone());
        if nodes.is_empty() {
            return Err(Halt::Abandoned(format!(
                "{} names no running server",
                step.on
            )));
        }
        if let Some(Active { injection, .. }) = healed {
            // The operator's commands after a wipe also use the disk, and must not be mistaken for the server. The healing
            // reports their errors.
            let _ = injection.nemesis.prepare_healing(round.run.ctx).await;
            present.retain(|node| !injection.target.nodes.contains(node));
        }
        if !self.is_view_current {
            self.query(&present).await?;
        }
        if step.stall_ms > 0 {
            self.needs_scenario();
        }
        let is_known = round.explorer.state().sites.has_seen(Phase::Steady);
        let meets_steady_points = matches!(
            step.phase,
            Phase::Steady | Phase::Maintenance | Phase::Shutdown
        );
        if step.functions
            && step.hits.is_none()
            && round.explorer.state().functions.steady.is_none()
        {
            self.observe_steady_functions(&present).await?;
        }
        if meets_steady_points && step.hits.is_none() && !is_known {
            let nodes = roles(&self.view, nodes);
            round.discard_passes(&nodes).await;
            self.sleep(SNAPSHOT_TIME).await?;
            round.record_passes(Phase::Steady, &nodes).await;
        }
        Ok(())
    }

    async fn observe_steady_functions(&self, nodes: &[NodeId]) -> Played {
        let tracers = nodes
            .iter()
            .filter_map(|node| self.round.run.ctx.node(node).ok()?.tracer());
        let tracers = Vec::from_iter(tracers);
        let passed = || BTreeSet::from_iter(tracers.iter().flat_map(|tracer| tracer.passed()));
        let load = &self.round.load;
        tracers.iter().for_each(|tracer| tracer.watch_all());
        load.set_demand(Demand::Full);
        // The functions of a snapshot mostly stay out of so short a time, and count as rare.
        self.sleep(GRACE_TIME).await?;
        let steady = passed();

        let before = load.replace_load(Some(Load::Pause));
        // The work that the last writes have left must be over.
        self.sleep(GRACE_TIME).await?;
        tracers.iter().for_each(|tracer| tracer.watch_all());
        load.order(
            nodes.to_vec(),
            RequestKind::Read,
            Goal::Sent(READS_TO_OBSERVE),
        );
        self.sleep(GRACE_TIME).await?;
        load.cancel();
        load.set_load(before);
        let functions = &mut self.round.explorer.state().functions;
        (functions.steady, functions.read_path) = (Some(steady), passed());
        Ok(())
    }

    pub(super) async fn lose_unsynced_files(
        &mut self,
        step: &mut LoseUnsyncedFiles,
    ) -> Played<Acted> {
        let round = self.round;
        let is_skipped = !self.servers(&step.unless).await?.is_empty()
            || round.omitted.kinds.contains(&FaultKind::PowerLoss)
            || !round.run.unhealed.lock().is_empty()
            || !self.active.is_empty();
        if is_skipped {
            return Ok(Acted::No);
        }
        let Some(node) = round.node_with_unsynced_files(step.hit.is_some()).await? else {
            return Ok(Acted::No);
        };
        self.refresh().await?;
        let is_victim = self
            .names
            .get(&step.victim)
            .is_some_and(|victim| victim.contains(&node));
        let action = match &step.hit {
            Some(hit) => hit.action,
            None => round.choose_power_loss(&node).await?,
        };
        let chained = round
            .crash_at_next_point(&node, action, is_victim, &self.view)
            .await?;
        let Some(hit) = chained.hits.first() else {
            return Ok(Acted::No);
        };
        step.hit = Some(hit.clone());
        *round.run.last_hit.lock() = vec![node.clone()];
        self.names.insert(step.victim.clone(), vec![node]);
        self.conclude(chained, &[]);
        Ok(Acted::Yes)
    }

    /// Keeps what a chain has left behind, and records whether it missed a point that was filled in.
    fn conclude(&mut self, chained: Chained, wanted: &[PlannedHit]) {
        self.needs_verification = true;
        self.is_view_current = false;
        // A store need not have the operation that a point with any path stands for.
        let missed = wanted.get(chained.hits.len());
        if let Some(missed) = missed.filter(|hit| !hit.at.has_any_path()) {
            let why = format!("no server reached `{}`", missed.at);
            self.abandon(why);
        }
        for injection in chained.interrupted.into_iter().chain(chained.in_force) {
            self.needs_scenario();
            let _ = self.keep(Some((injection, Instant::now())), None, Names::default());
        }
    }

    async fn window(&self, step: &Inject, nodes: &[NodeId]) -> Window {
        let (with_roles, node) = (roles(&self.view, nodes), nodes[0].clone());
        let goal = highest_index(&self.view);
        match step.phase {
            // The view may be from before the election of its sender.
            Phase::CatchUp if self.evidence.reports_roles => {
                Window::catch_up(node, Role::Follower, goal)
            }
            Phase::CatchUp => Window::catch_up(node, Role::Server, goal),
            Phase::Truncation => {
                // The new leader may be unable to commit without this server.
                let own = self.status(&node).await.and_then(|status| status.applied);
                Window::truncation(node, goal.max(own.map_or(0, |applied| applied + 1)))
            }
            Phase::Join => Window::join(node, goal),
            Phase::Recovery if step.holds() => {
                Window::start(node, self.round.explorer.state().pace.start_timeout())
            }
            Phase::Recovery => Window::recovery(node),
            Phase::Election => Window::election(nodes, self.timeout()),
            _ => Window::steady(with_roles, step.observe_ms.map(Duration::from_millis)),
        }
    }

    /// Returns the actions that the search may choose from.
    fn actions(&self, step: &Inject, is_degraded: bool) -> Vec<Action> {
        let mut actions = self.round.actions.clone();
        actions.retain(|action| {
            let hits_others = *action == Action::PowerLossAll || action.hits_transfer();
            step.allows(*action) && !(is_degraded && hits_others)
        });
        actions
    }
}
