//! The step `task`, and an `inject` in the phase `maintenance`.

use super::super::bursts::REQUESTS_DURING_TASK;
use super::super::chain::{Chain, Chained};
use super::super::window::Window;
use super::faults::Active;
use super::{Acted, Halt, Play, Played};
use crate::explore::Phase;
use crate::explore::target_state::TargetState;
use crate::faults::task::{RunningTask, TRANSFER_TASK};
use crate::runner::injection::Injection;
use crate::scenario::load::Demand;
use crate::scenario::step::{self, ALL, FOLLOWERS, Inject, LEADER, Names, Pair, Values};
use crate::{FaultKind, FaultTarget, ScheduledFault, Target};
use itertools::Itertools;
use std::sync::atomic::Ordering;
use systems::{Call, Task, TaskEffect, TaskTarget};
use testbed::NodeId;
use tokio::sync::{oneshot, watch};

impl Play<'_, '_, '_> {
    pub(super) async fn task(&mut self, step: &mut step::Task) -> Played<Acted> {
        let mut subject = None;
        if let Some(names) = &step.target {
            subject = self.servers(names).await?.into_iter().next();
        }
        let task = match step.pair.take() {
            Some(pair) if step.name.is_none() => {
                let state = self.target_state(subject.as_ref(), step.at_stop);
                let pairs = self.round.explorer.state().task_pairs.clone();
                let count = |task: &Task| pairs.get(&(task.name, state)).copied().unwrap_or(0);
                if pair == Pair::New
                    && self
                        .round
                        .conditions
                        .tasks
                        .iter()
                        .all(|task| count(task) > 0)
                {
                    return Ok(Acted::No);
                }
                self.choose_task(&mut step.name, |task| (false, count(task)))?
            }
            _ => self.choose_task(&mut step.name, |task| {
                (step.target.is_some() && task.target.is_none(), 0)
            })?,
        };
        let call = self
            .call(
                &task,
                step.target.as_ref(),
                step.prefer.as_ref(),
                &mut step.arguments,
            )
            .await?;
        step.prefer.clone_from(&call.target);
        let state = self.target_state(call.target.as_ref().or(subject.as_ref()), step.at_stop);
        let mut running = RunningTask::new(
            task.clone(),
            call.clone(),
            state,
            step.background || step.at_stop,
        );
        if step.at_stop {
            let (stop, is_stopping) = oneshot::channel();
            running = running.in_window(is_stopping, watch::Sender::new(false));
            self.tasks_at_stop.push(stop);
        }
        self.start_task(&task, &call, running, step.label.clone())
            .await?;
        Ok(Acted::Yes)
    }

    /// Runs a chain in a window that lasts as long as a task.
    pub(super) async fn during_maintenance(
        &mut self,
        step: &mut Inject,
        window: Window,
        mut chain: Chain,
    ) -> Played<Chained> {
        let round = self.round;
        // Many tasks have no file operations of their own. They get their turn in the other scenarios.
        let known = round.explorer.state().tasks.clone();
        let rank = |task: &Task| {
            known
                .get(task.name)
                .map_or(0, |has_sites| 1 + u32::from(!has_sites))
        };
        let task = self.choose_task(&mut step.task, |task| {
            (task.name == TRANSFER_TASK, rank(task))
        })?;
        // A task is only observed until it has shown sites of its own.
        if known.get(task.name) != Some(&true) {
            chain.actions.clear();
        }
        // If the target itself was hit, its role matters more than its name.
        if let Some(hit) = step.hits.iter().flatten().next()
            && hit.prefer == step.prefer
        {
            let with_role = window
                .nodes
                .iter()
                .filter(|(_, role)| *role == hit.role)
                .map(|(node, _)| node);
            step.prefer = with_role
                .find_or_first(|node| hit.prefer.as_ref() == Some(node))
                .cloned();
        }
        let call = self
            .call(&task, None, step.prefer.as_ref(), &mut step.arguments)
            .await?;
        step.prefer.clone_from(&call.target);
        let ((done, is_done), (armed, is_armed)) = (watch::channel(false), oneshot::channel());
        let running = RunningTask::new(
            task.clone(),
            call.clone(),
            self.target_state(call.target.as_ref(), false),
            true,
        )
        .in_window(is_armed, done);
        self.start_task(&task, &call, running, None).await?;
        if round.load.is_in_bursts() {
            round.load.burst(REQUESTS_DURING_TASK);
        }
        let passes_before = round.explorer.state().sites.passes(Phase::Maintenance);
        let window = window.until_done(Phase::Maintenance, armed, is_done);
        let chained = round.chain(window, None, &self.view, chain).await?;
        // A task may be unable to end while a server stays down.
        if let Some(running) = self.active.pop_if(|_| chained.in_force.is_none()) {
            self.heal_one(running).await?;
        }
        let state = &mut *round.explorer.state();
        let has_own_sites = state.sites.passes(Phase::Maintenance) > passes_before;
        *state.tasks.entry(task.name.to_owned()).or_default() |= has_own_sites;
        Ok(chained)
    }

    /// Returns the state of a task's target, or else the rarest state of any server.
    fn target_state(&self, target: Option<&NodeId>, is_at_stop: bool) -> TargetState {
        if is_at_stop {
            return TargetState::Stopping;
        }
        let nodes = target.map_or(&self.order[..], std::slice::from_ref);
        nodes
            .iter()
            .map(|node| self.state_of(node))
            .max()
            .unwrap_or(TargetState::Healthy)
    }

    fn state_of(&self, node: &NodeId) -> TargetState {
        let round = self.round;
        let has = |kind| self.active_on(node).any(|active| active.fault.kind == kind);
        let is_active = |number| {
            self.active_on(node)
                .any(|active| active.fault.number == number)
        };
        let held = round
            .episode
            .lock()
            .hits
            .iter()
            .rfind(|hit| is_active(hit.fault))
            .map(|hit| hit.site.clone());
        let is_steady = |point| {
            round
                .explorer
                .state()
                .sites
                .is_known_in(Phase::Steady, point)
        };
        let is_restarting = self
            .restarting
            .iter()
            .any(|restart| restart.injection.target.nodes.contains(node));
        if self.is_down(node) || round.run.ctx.process(node).is_none() {
            TargetState::Down
        } else if has(FaultKind::Members)
            && round.conditions.promises.has_learners
            && self.view.status(node).is_some()
        {
            TargetState::Learner
        } else if has(FaultKind::Members) || has(FaultKind::Wipe) {
            TargetState::Joining
        } else if held
            .as_ref()
            .is_some_and(|site| site.phase == Phase::CatchUp && !is_steady(&site.point))
        {
            TargetState::Installing
        } else if is_restarting {
            TargetState::Recovering
        } else if has(FaultKind::Partition) {
            TargetState::Isolated
        } else {
            TargetState::Healthy
        }
    }

    /// Returns the task with this name, or else fills in the one of the lowest rank that this scenario has started least often.
    fn choose_task(
        &self,
        name: &mut Option<String>,
        rank: impl Fn(&Task) -> (bool, u32),
    ) -> Played<Task> {
        let (state, mut tasks) = (
            &mut *self.round.explorer.state(),
            self.round.conditions.tasks.clone(),
        );
        tasks.retain(|task| name.as_deref().is_none_or(|name| name == task.name));
        self.round.stream.lock().shuffle(&mut tasks);
        let key = |task: &Task| (self.scenario.clone(), task.name);
        let tries = |task: &Task| state.task_tries.get(&key(task)).copied().unwrap_or(0);
        let is_old = |task: &Task| {
            !state
                .scheduler
                .is_new_task(task.name, &self.round.conditions)
        };
        let chosen = tasks
            .into_iter()
            .min_by_key(|task| (rank(task), is_old(task), tries(task)));
        let task = chosen.ok_or_else(|| Halt::Abandoned("there is no such task".into()))?;
        state
            .scheduler
            .record_task(task.name, &self.round.conditions);
        *state.task_tries.entry(key(&task)).or_default() += 1;
        *name = Some(task.name.to_owned());
        Ok(task)
    }

    /// Resolves the target of a task, and fills in the arguments that are not given.
    async fn call(
        &mut self,
        task: &Task,
        target: Option<&Names>,
        preferred: Option<&NodeId>,
        arguments: &mut Values,
    ) -> Played<Call> {
        let mut drawn = task.draw(|bound| self.round.stream.lock().below(bound));
        drawn.append(&mut arguments.0);
        arguments.0 = drawn;
        let mut call = Call {
            name: task.name.to_owned(),
            target: None,
            arguments: arguments.0.clone(),
        };
        if let Some(role) = task.target {
            let role = Names::one(match role {
                TaskTarget::Any => ALL,
                TaskTarget::Leader => LEADER,
                TaskTarget::Follower => FOLLOWERS,
            });
            let names = target.unwrap_or(&role);
            let nodes = self.servers(names).await?;
            let preferred = preferred.filter(|node| nodes.contains(node));
            let node = preferred
                .or_else(|| self.round.stream.lock().pick(&nodes))
                .cloned();
            call.target =
                Some(node.ok_or_else(|| Halt::Abandoned(format!("{names} names no server")))?);
        }
        Ok(call)
    }

    async fn start_task(
        &mut self,
        task: &Task,
        call: &Call,
        running: RunningTask,
        label: Option<String>,
    ) -> Played {
        let run = self.round.run;
        if !task.is_plain() {
            self.needs_scenario();
        }
        let may_exit = task.effects.contains(&TaskEffect::Exit);
        let nodes = call
            .target
            .clone()
            .map_or_else(|| run.ctx.node_ids(), |target| vec![target]);
        run.unwatched
            .lock()
            .extend(nodes.iter().filter(|_| may_exit).cloned());
        let target = FaultTarget {
            hit_leader: task.effects.contains(&TaskEffect::Failover),
            ..FaultTarget::for_serving_nodes(nodes, &self.view)
        };
        let mut planned = ScheduledFault::new(FaultKind::Maintenance, Target::All, 0);
        planned.details.task = Some(task.name.to_owned());
        let state = running.state();
        let injection = Injection {
            nemesis: Box::new(running),
            variant: Some(task.name),
            may_exit,
            ..Injection::new(&self.begin(planned, &target), target)
        };
        let started = run.start(injection, || ()).await?;
        self.keep(started, label, Names::default())?;
        let pair = (task.name, state.result.lock().target_state);
        *self
            .round
            .explorer
            .state()
            .task_pairs
            .entry(pair)
            .or_default() += 1;
        self.tasks.push(state);
        Ok(())
    }

    /// Returns whether a task that is about to be healed must settle, and waits for the servers that it may need.
    pub(super) async fn prepare_end_of_task(&mut self, task: &Active) -> crate::Result<bool> {
        let (round, is_task) = (self.round, |active: &Active| {
            active.injection.fault.kind == FaultKind::Maintenance
        });
        if !is_task(task) {
            return Ok(false);
        }
        round.load.set_demand(Demand::Concurrent);
        if self.active.iter().all(is_task) {
            self.finish_restarts().await?;
        }
        // A server that runs again but does not serve is no excuse. One that cannot start has a finding of its own.
        let has_restarted = |unhealed: &Injection| {
            let is_running = |node| round.run.ctx.process(node).is_some();
            matches!(unhealed.fault.kind, FaultKind::Kill | FaultKind::Stop)
                && unhealed.target.nodes.iter().all(is_running)
                && !round.has_crash_loop()
        };
        let must_settle = self.active.iter().all(is_task)
            && round.processes_with_errors().next().is_none()
            && round.run.unhealed.lock().iter().all(has_restarted);
        let is_stuck = self
            .tasks
            .iter()
            .any(|state| state.is_stuck.load(Ordering::Relaxed));
        for state in &self.tasks {
            state.is_stuck.store(is_stuck, Ordering::Relaxed);
            state.must_settle.store(must_settle, Ordering::Relaxed);
        }
        Ok(must_settle)
    }
}
