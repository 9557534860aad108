//! The steps that inject at crash points. They open the window of their phase, and `chain` does the rest.

use super::super::chain::{Chain, Chained};
use super::super::window::{Window, roles};
use super::{Acted, Halt, Play, Played};
use crate::ScheduledFault;
use crate::cluster::catch_up::highest_index;
use crate::explore::{Action, Phase};
use crate::lag::Witness;
use crate::runner::injection::Injection;
use crate::scenario::step::{Inject, LoseUnsyncedFiles, Names, PlannedHit};
use crate::{Kind, Target};
use std::time::Duration;
use testbed::NodeId;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

/// How long the steady phase is observed before the first injection of a search, and before that of a round with rare
/// snapshots, which only needs to see the points of the log.
const FIRST_OBSERVATION: Duration = Duration::from_millis(1_500);
const SHORT_OBSERVATION: Duration = Duration::from_millis(200);

impl Play<'_, '_, '_> {
    pub(super) async fn inject(&mut self, step: &mut Inject) -> Played {
        if step.holds() {
            return self.hold(step).await;
        }
        let round = self.round;
        let mut nodes = self.servers(&step.on).await?;
        let mut healed = self.take_active(&step.healing).await?;
        let mut in_force = healed.pop().map(|active| active.injection);
        for other in healed {
            self.heal_one(other).await?;
        }
        nodes.retain(|node| !self.is_silenced(node));
        if nodes.is_empty() {
            self.keep_in_force(in_force);
            return Err(Halt::Abandoned(format!(
                "{} names no running server",
                step.on
            )));
        }
        if let Some(wipe) = &mut in_force {
            // The operator's commands also use the disk, and must not be mistaken for the server. The healing reports
            // their errors.
            let _ = wipe.nemesis.prepare_healing(round.run.ctx).await;
        }
        let away = in_force
            .iter()
            .flat_map(|injection| &injection.target.nodes);
        let away = Vec::from_iter(away.cloned());
        if !self.is_view_current {
            let mut present = self.order.clone();
            present.retain(|node| !away.contains(node));
            if let Err(halt) = self.query(&present).await {
                self.keep_in_force(in_force);
                return Err(halt);
            }
        }
        if step.stall_ms > 0 {
            self.needs_scenario();
        }
        if step.phase == Phase::Steady && step.hits.is_none() {
            self.observe_steady(&nodes).await?;
        }

        let mut window = self.window(step, &nodes).await;
        window.is_degraded = !self.active.is_empty() || step.phase == Phase::Join;
        if let Some(hits) = &mut step.hits {
            hits.retain(|hit| !round.omitted.at_points.contains(&hit.action.kind()));
        }
        let chain = Chain {
            actions: self.actions(step, window.is_degraded),
            planned: step.hits.clone().map(Into::into),
            stays_down: step.stay_down,
            stall: Duration::from_millis(step.stall_ms),
        };
        let is_catch_up = matches!(step.phase, Phase::CatchUp | Phase::Truncation);
        if is_catch_up {
            self.witness = Witness::new(round.run.ctx, &nodes[0]).await.ok();
        }
        let chained = if step.phase == Phase::Maintenance {
            self.during_maintenance(&mut step.task, window, chain)
                .await?
        } else {
            round.chain(window, in_force, &self.view, chain).await?
        };
        if is_catch_up {
            self.count_snapshots(&nodes[0], step.phase, !chained.hits.is_empty())
                .await;
        }

        let only = Some(&nodes[0]).filter(|_| nodes.len() == 1 && step.phase != Phase::Steady);
        let victim = Vec::from_iter(chained.victim.as_ref().or(only).cloned());
        let survivor = if chained.has_survived_error {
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
        self.conclude(chained, &wanted);
        Ok(())
    }

    pub(super) async fn lose_unsynced_files(
        &mut self,
        step: &mut LoseUnsyncedFiles,
    ) -> Played<Acted> {
        let round = self.round;
        let is_skipped = !self.servers(&step.unless).await?.is_empty()
            || round.omitted.at_points.contains(&Kind::PowerLoss)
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
        let action = step
            .hit
            .as_ref()
            .map_or(Action::PowerLoss, |hit| hit.action);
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
    pub(super) fn conclude(&mut self, chained: Chained, wanted: &[PlannedHit]) {
        self.needs_verification = true;
        self.is_view_current = false;
        // A store need not have the operation that a point with any path stands for.
        let missed = wanted.get(chained.hits.len());
        if let Some(missed) = missed.filter(|hit| !hit.at.has_any_path()) {
            let why = format!("no server reached `{}`", missed.at);
            self.round.episode.lock().abandoned.get_or_insert(why);
        }
        if chained.in_force.is_some() {
            self.needs_scenario();
        }
        self.keep_in_force(chained.in_force);
    }

    fn keep_in_force(&mut self, injection: Option<Injection>) {
        if let Some(injection) = injection {
            let _ = self.keep(Some((injection, Instant::now())), None, Names::default());
        }
    }

    /// Learns the points of the steady phase, if the search or this round does not know them yet.
    pub(super) async fn observe_steady(&mut self, nodes: &[NodeId]) -> Played {
        let time = {
            let sites = &self.round.explorer.state().sites;
            let reachable = &self.round.explorer.round().reachable;
            match (
                sites.needs_observation(reachable),
                sites.has_seen(Phase::Steady),
            ) {
                (false, _) => return Ok(()),
                (true, false) => FIRST_OBSERVATION,
                (true, true) => SHORT_OBSERVATION,
            }
        };
        let nodes = roles(&self.view, nodes);
        self.round.discard_passes(&nodes).await;
        self.sleep(time).await?;
        self.round.record_passes(Phase::Steady, &nodes).await;
        let explorer = self.round.explorer;
        (explorer.state().sites).record_steady_time(time, &explorer.round().reachable);
        Ok(())
    }

    pub(super) async fn window(&self, step: &Inject, nodes: &[NodeId]) -> Window {
        let (with_roles, node) = (roles(&self.view, nodes), nodes[0].clone());
        let goal = highest_index(&self.view);
        match step.phase {
            Phase::CatchUp => Window::catch_up(node, with_roles[0].1, goal),
            Phase::Truncation => {
                // The new leader may be unable to commit without this server.
                let own = self.status(&node).await.and_then(|status| status.applied);
                Window::truncation(node, goal.max(own.map_or(0, |applied| applied + 1)))
            }
            Phase::Join => Window::join(node, goal),
            Phase::Recovery => Window::recovery(node),
            Phase::Election => Window::election(nodes, self.timeout()),
            _ => Window::steady(with_roles, step.observe_ms.map(Duration::from_millis)),
        }
    }

    /// Returns the actions that the search may choose from.
    pub(super) fn actions(&self, step: &Inject, is_degraded: bool) -> Vec<Action> {
        let mut actions = self.round.actions.clone();
        actions.retain(|action| {
            let hits_others = *action == Action::PowerLossAll || action.hits_transfer();
            step.allows(*action) && !(is_degraded && hits_others)
        });
        actions
    }

    /// Runs a chain in a window that lasts as long as a maintenance task.
    async fn during_maintenance(
        &self,
        task: &mut Option<String>,
        window: Window,
        mut chain: Chain,
    ) -> Played<Chained> {
        let round = self.round;
        if task.is_none() {
            let tasks = round.run.ctx.system.maintenance();
            let (state, stream) = (round.explorer.state(), &mut round.stream.lock());
            let chosen = if round.is_for_coverage {
                state.coverage.choose_task(&tasks, stream)
            } else {
                stream.pick(&tasks).copied()
            };
            *task = chosen.map(str::to_owned);
        }
        // A task is only observed until it has shown sites of its own.
        if !(task.as_ref()).is_some_and(|task| round.explorer.state().coverage.has_sites(task)) {
            chain.actions.clear();
        }
        let mut maintenance = ScheduledFault::new(Kind::Maintenance, Target::All, 0);
        maintenance.details.task.clone_from(task);
        let ((done, is_done), (armed, is_armed)) = (watch::channel(false), oneshot::channel());
        let group = [round.schedule(maintenance, false)];
        let perform = async {
            let _ = is_armed.await;
            let performed = round.run.run_group(&group, self.view.clone()).await;
            done.send_replace(true);
            performed
        };
        let window = window.during_maintenance(armed, is_done);
        let passes_before = round.explorer.state().sites.passes(Phase::Maintenance);
        let (chained, performed) =
            tokio::join!(round.chain(window, None, &self.view, chain), perform);
        let chained = performed.and(chained)?;
        if let Some(task) = task {
            let state = &mut *round.explorer.state();
            let has_own_sites = state.sites.passes(Phase::Maintenance) > passes_before;
            state.coverage.record_task(task, has_own_sites);
        }
        Ok(chained)
    }

    /// Counts the snapshots that a server has installed since the episode began, and adapts the next absence to that.
    async fn count_snapshots(&mut self, node: &NodeId, phase: Phase, was_hit: bool) {
        let installed = self.installed_snapshots(node).await;
        let known = match installed {
            None => self.logged_snapshots(node).await,
            counted => counted,
        };
        let state = &mut *self.round.explorer.state();
        if let Some(installed) = known {
            let log = &mut self.round.explorer.round().log;
            *log.snapshots_installed.get_or_insert(0) += installed;
        }
        // An injection may have reset the counter, in which case a count of zero proves nothing.
        if phase == Phase::CatchUp && (installed != Some(0) || !was_hit) {
            let needed_snapshot = installed.map(|count| count > 0);
            if self.has_compacted_by_restart {
                state
                    .pace
                    .record_restart_shortcut(needed_snapshot == Some(true));
            } else {
                state.pace.record_catch_up(needed_snapshot);
            }
        }
    }
}
