//! A chain of injections: each crash opens a window on the following recovery, in which the next fault may be injected.

use super::Round;
use super::window::{Armed, Reached, Window};
use crate::explore::pace::{POINT_TIMEOUT, SLOW_POLL_INTERVAL, WARM_UP};
use crate::explore::sites::Scope;
use crate::explore::{Action, Hit, Phase, Role, TURNS};
use crate::points::{HeldOperation, Trap};
use crate::runner::injection::Injection;
use crate::runner::targeting::WHEN;
use crate::scenario::load::Demand;
use crate::scenario::step::PlannedHit;
use crate::{Error, FaultKind, FaultTarget, Result, ScheduledFault, Target, View};
use std::collections::VecDeque;
use std::time::Duration;
use systems::Restart;
use testbed::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// Maximum number of injections that the search chooses for one crash and the recoveries that follow.
const MAX_CHAIN: usize = 6;
/// The same for a state that is expensive to reach, such as a follower that needs a snapshot. It lasts while the server crashes.
const MAX_CHAIN_IN_COSTLY_STATE: usize = 32;
/// A chain chooses no further crash after this time, so that a store which starts slowly gets to its other scenarios too.
const MAX_CHAIN_TIME: Duration = Duration::from_secs(12);
/// How long a thread is held at a function. Other requests and periodic work overtake it, but no election begins.
const FUNCTION_DELAY_MS: u64 = 200;
/// A schedule waits for each point this many times as long as the exploration did.
const REPLAY_WAIT_FACTOR: u32 = 3;

/// What a chain may inject.
pub(super) struct Chain {
    /// The actions that the search chooses from.
    pub actions: Vec<Action>,
    /// Whether it chooses a function, and not a file operation. It then makes one injection.
    pub is_at_functions: bool,
    /// The remaining injections, if they are filled in.
    pub planned: Option<VecDeque<PlannedHit>>,
    /// Whether the chain ends at its first crash, and leaves the server down.
    pub stays_down: bool,
    /// How long a steady rename is delayed before the point after it is hit.
    pub stall: Duration,
}

/// What a chain has done.
#[derive(Default)]
pub(super) struct Chained {
    pub hits: Vec<PlannedHit>,
    /// The node of the last injection.
    pub victim: Option<NodeId>,
    /// Whether its server got an I/O error and kept running.
    pub has_survived_error: bool,
    /// The crash or the hold that the caller must heal.
    pub in_force: Option<Injection>,
    /// The earlier faults whose healing that crash has interrupted. Healing them would start the server again.
    pub interrupted: Vec<Injection>,
}

/// A fault that has been injected at a site.
pub(super) struct Injected {
    pub reached: Reached,
    pub injection: Injection,
    /// The end of its planned duration.
    end: Instant,
    pub hit: PlannedHit,
}

impl Round<'_, '_> {
    /// Injects in this window and in those that follow from it, and heals everything. `in_force` is a fault whose healing
    /// begins the window's phase.
    pub(super) async fn chain(
        &self,
        window: Window,
        mut in_force: Option<Injection>,
        view: &View,
        mut chain: Chain,
    ) -> Result<Chained> {
        let run = self.run;
        let unwatched = run.unwatched.lock().len();
        let max_chosen = match window.phase {
            _ if chain.is_at_functions && window.phase == Phase::Steady => 1,
            // The hand-over only exposes what the last crashes have left.
            _ if chain.actions.iter().any(|action| action.is_on_witness()) => MAX_CHAIN,
            phase if phase.is_resumable() => MAX_CHAIN_IN_COSTLY_STATE,
            _ => MAX_CHAIN,
        };
        let max_length = (chain.planned.as_ref()).map_or(max_chosen, |planned| planned.len() + 1);
        let (mut next, mut interrupted, mut chained) =
            (Some(window), Vec::new(), Chained::default());
        let (mut change, mut process_with_error) = (None, None);
        let mut first_hit_at = None;
        for length in 1..=max_length {
            let Some(mut window) = next.take() else { break };
            let injected = self.inject_in(
                &mut window,
                in_force.take(),
                &mut interrupted,
                view,
                &mut chain,
            );
            let Some(Injected {
                reached,
                injection,
                end,
                mut hit,
            }) = injected.await?
            else {
                break;
            };
            if hit.action.is_crash() {
                self.load.set_demand(Demand::None);
            }
            chained.victim = Some(reached.node.clone());
            process_with_error = run
                .ctx
                .process(&reached.node)
                .filter(|_| hit.action.is_error());
            if chain.stays_down && hit.action.is_crash() {
                chained.in_force = Some(injection);
                let has_victim = |fault: &mut Injection| fault.target.nodes.contains(&reached.node);
                chained.interrupted = interrupted.extract_if(.., has_victim).collect();
                chained.hits.push(hit);
                break;
            }
            in_force = Some(injection);
            let took = first_hit_at.get_or_insert_with(Instant::now).elapsed();
            let is_over = took >= MAX_CHAIN_TIME || self.explorer.round().is_overdue;
            hit.replace_leader |= chain.planned.is_none()
                && self.replaces_leader(&window, &reached, is_over || length == max_length);
            if hit.replace_leader {
                change = self.change_sender(&reached).await?;
            }
            // Many servers exit at an I/O error. Their recovery is like that from a crash.
            let has_exited = async || {
                hit.action.is_error() && matches!(run.ctx.running(&reached.node).await, Ok(None))
            };
            while Instant::now() < end && !has_exited().await && !*run.stop.borrow() {
                run.wait(end.min(Instant::now() + SLOW_POLL_INTERVAL), None)
                    .await?;
            }
            let goes_on = hit.action.is_crash() || !chain.stays_down && has_exited().await;
            if goes_on && !hit.replace_leader && !(is_over && chain.planned.is_none()) {
                next = Some(window.after_crash(reached.node, self.next_scope()));
            }
            chained.hits.push(hit);
        }
        let mut killed_sender = None;
        if let Some(change) = change {
            run.announce_healing(&change).await?;
            if change.fault.kind == FaultKind::Kill
                && run.ctx.system.properties().restart == Restart::AllNodes
            {
                // The follower may not respond until its sender runs again.
                killed_sender = Some(change);
            } else {
                // A transfer is healed last, because it waits for the whole cluster.
                interrupted.insert(0, change);
            }
        }
        if let Some(injection) = in_force {
            run.announce_healing(&injection).await?;
            interrupted.push(injection);
        }
        let heal_in_turn = async |injections: Vec<Injection>| {
            for injection in injections {
                if let Some((unhealed, error)) = run.heal(injection, None).await? {
                    run.leave_unhealed(unhealed, &error).await?;
                }
            }
            Ok::<_, Error>(())
        };
        // The newest fault restarts the server. The earlier ones then find it running.
        interrupted.reverse();
        let (victim, sender) = tokio::join!(
            heal_in_turn(interrupted),
            heal_in_turn(Vec::from_iter(killed_sender))
        );
        victim.and(sender)?;
        // A stop or a task that the caller has begun keeps its servers unsupervised.
        run.unwatched.lock().truncate(unwatched);
        chained.has_survived_error = process_with_error
            .is_some_and(|process| run.ctx.process(&process.node) == Some(process));
        Ok(chained)
    }

    /// Decides whether the leader is replaced during this injection, which ends the chain. The old leader would send its
    /// snapshot again, and so repair the damage. That matters most if the follower has just published a file.
    fn replaces_leader(&self, window: &Window, reached: &Reached, is_last: bool) -> bool {
        let is_receiver_down = window.phase == Phase::CatchUp
            && !window.is_degraded
            && reached.action.is_crash()
            && reached.action != Action::PowerLossAll;
        let is_exception = self.stream.lock().below(TURNS.into()) == 0;
        let is_due = (reached.is_after_rename() || is_last) && !is_exception;
        reached.action == Action::HoldLink || is_receiver_down && is_due
    }

    /// Returns the sites to arm after a crash. What was tried before is only repeated in some chains.
    fn next_scope(&self) -> Scope {
        match self.stream.lock().below(TURNS.into()) {
            0 => Scope::All,
            _ => Scope::Untried,
        }
    }

    /// Arms a window, heals the active fault, and injects at the first site that is reached. If that interrupts the
    /// healing, the fault is added to `interrupted`.
    async fn inject_in(
        &self,
        window: &mut Window,
        in_force: Option<Injection>,
        interrupted: &mut Vec<Injection>,
        view: &View,
        chain: &mut Chain,
    ) -> Result<Option<Injected>> {
        let (run, mut trap) = (self.run, Trap::new(self.run.ctx));
        let armed = self.arm(window, &mut trap, chain).await;
        let (window, follows_fault) = (&*window, in_force.is_some());
        let (healed, is_healed) = watch::channel(false);
        let heal = async {
            if let Some(injection) = in_force {
                run.announce_healing(&injection).await?;
                let is_plain_restart = window.phase == Phase::Recovery
                    && !window.is_degraded
                    && injection.target.nodes.len() == 1;
                let began = Instant::now();
                match run.heal(injection, None).await? {
                    Some((unhealed, _)) => interrupted.push(unhealed),
                    None if is_plain_restart => {
                        self.explorer.state().pace.record_start(began.elapsed());
                    }
                    None => {}
                }
            }
            healed.send_replace(true);
            Ok(())
        };
        let inject = self.inject_when_hit(
            window,
            armed,
            &mut trap,
            follows_fault.then_some(is_healed),
            view,
            chain.stall,
        );
        let (healed, injected) = tokio::join!(heal, inject);
        healed.and(injected)
    }

    /// Injects at the first site of an armed window that a server reaches. `is_healed` is present if the window begins with the
    /// healing of a fault, and becomes true when that is over.
    pub(super) async fn inject_when_hit(
        &self,
        window: &Window,
        armed: Result<Armed>,
        trap: &mut Trap<'_>,
        is_healed: Option<watch::Receiver<bool>>,
        view: &View,
        stall: Duration,
    ) -> Result<Option<Injected>> {
        let (began, follows_fault) = (Instant::now(), is_healed.is_some());
        let targeted = async {
            let armed = armed?;
            let Some(reached) = self.watch(window, &armed, trap, is_healed).await? else {
                return Ok(None);
            };
            if !self.stall(&reached, stall, trap).await? {
                return Ok(None);
            }
            let is_at_function = reached.site.point.function().is_some();
            self.set_load_during(reached.action, window.phase, is_at_function);
            let seed = match &armed {
                Armed::Planned(hit) => hit.seed,
                _ => None,
            };
            let (fault, replace_leader) = match armed {
                Armed::Planned(hit) => (
                    hit.action.fault(hit.duration_ms, hit.variant),
                    hit.replace_leader,
                ),
                Armed::Functions(Action::Delay, _) => {
                    (Action::Delay.fault(FUNCTION_DELAY_MS, None), false)
                }
                _ => (reached.action.draw_fault(&mut self.stream.lock()), false),
            };
            let mut hit = PlannedHit {
                prefer: Some(reached.node.clone()),
                seed,
                action: reached.action,
                at: reached.site.point.clone(),
                role: reached.site.role,
                phase: reached.site.phase,
                skip: trap.skips,
                variant: fault.variant.filter(|_| fault.kind == FaultKind::PowerLoss),
                duration_ms: fault.duration_ms,
                replace_leader,
            };
            let fault = at_site(
                fault,
                &reached,
                window,
                follows_fault,
                trap.skips,
                began.elapsed(),
            );
            let mut target = self.select_target_at(&fault, &reached, view, trap).await?;
            if hit.variant.is_some() {
                let seed = *hit.seed.get_or_insert(target.seed());
                target.shape.insert("seed".into(), seed.into());
            }
            Ok::<_, Error>(Some((reached, fault, target, hit)))
        };
        match targeted.await {
            Ok(Some((reached, fault, target, hit))) => {
                // A maintenance task has no planned duration, so a fault that interrupts it also starts at its end.
                let fault =
                    self.schedule(fault, follows_fault || window.phase == Phase::Maintenance);
                let started = self.inject_at(&reached, &fault, target).await?;
                return Ok(started.map(|(injection, end)| Injected {
                    reached,
                    injection,
                    end,
                    hit,
                }));
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot inject at a crash point"),
        }
        if let Err(error) = trap.keep_only(&[]).await {
            tracing::warn!(%error, "cannot disarm the crash points");
        }
        Ok(None)
    }

    /// Lets a rename pass, delays the next one of its kind, and waits until the node is frozen after that. The file that
    /// it publishes then lacks all that other threads have acknowledged meanwhile. Returns false if there is no next one.
    async fn stall(&self, reached: &Reached, delay: Duration, trap: &mut Trap<'_>) -> Result<bool> {
        let (node, site) = (&reached.node, &reached.site);
        if delay.is_zero() || !reached.is_after_rename() || site.phase != Phase::Steady {
            return Ok(true);
        }
        trap.keep_only(&[]).await?;
        trap.arm(node, vec![site.point.before()]).await?;
        let delayed = async {
            trap.await_freeze().await?;
            trap.delay(node, delay, &site.point).await?;
            trap.await_freeze().await
        };
        let frozen = tokio::time::timeout(POINT_TIMEOUT + delay, delayed).await;
        if frozen.is_err() {
            self.explorer.state().sites.record_try(site, reached.action);
        }
        Ok(frozen.ok().transpose()?.is_some())
    }

    async fn select_target_at(
        &self,
        fault: &ScheduledFault,
        reached: &Reached,
        view: &View,
        trap: &mut Trap<'_>,
    ) -> Result<FaultTarget> {
        let (node, point) = (&reached.node, &reached.site.point);
        trap.keep_only(std::slice::from_ref(node)).await?;
        let mut view = view.clone();
        if reached.action.hits_transfer() {
            view = View::without(self.run.ctx, std::slice::from_ref(node)).await;
        }
        let mut resolved = fault.clone();
        if resolved.target == Target::Matched {
            resolved.target = Target::Node(node.clone());
        }
        let mut target = crate::create_nemesis(&resolved).select_target(
            &resolved,
            &view,
            &mut self.stream.lock(),
        )?;
        trap.close(&mut target, node, point).await?;
        target
            .shape
            .insert(WHEN.into(), format!("{node} reached `{point}`").into());
        Ok(target)
    }

    async fn inject_at(
        &self,
        reached: &Reached,
        fault: &ScheduledFault,
        target: FaultTarget,
    ) -> Result<Option<(Injection, Instant)>> {
        // No chain follows a hold, so its server stays supervised.
        if fault.traits().ends_servers && !reached.action.is_hold() {
            self.run
                .unwatched
                .lock()
                .extend(target.nodes.iter().cloned());
        }
        if reached.action.is_error() {
            self.nodes_with_errors.lock().push(reached.node.clone());
            self.failed_processes
                .lock()
                .extend(self.run.ctx.process(&reached.node));
        }
        let mut injection = Injection::new(fault, target);
        if reached.action.is_hold() {
            injection.nemesis = HeldOperation::create();
            injection.variant = Some(HeldOperation::VARIANT);
        }
        let started = self.run.start(injection, || ()).await?;
        let mut state = self.explorer.state();
        // A failed injection also counts as an attempt, or it would be repeated forever.
        state.sites.record_try(&reached.site, reached.action);
        if let Some(function) = reached.site.point.function() {
            state.functions.record_try(function, reached.action);
        }
        let Some((injection, end)) = started else {
            return Ok(None);
        };
        state.injections += 1;
        self.explorer.round().injections += 1;
        self.episode.lock().hits.push(Hit {
            site: reached.site.clone(),
            action: reached.action,
            fault: fault.number,
        });
        Ok(Some((injection, end)))
    }

    /// Replaces the leader while the fault on its follower is active: by a transfer if possible, otherwise by a kill.
    async fn change_sender(&self, reached: &Reached) -> Result<Option<Injection>> {
        let view = View::without(self.run.ctx, std::slice::from_ref(&reached.node)).await;
        let mut change = ScheduledFault::new(
            if self.can_transfer() {
                FaultKind::Transfer
            } else {
                FaultKind::Kill
            },
            Target::Leader,
            0,
        );
        let mut resolved = change.clone();
        if self.can_transfer() {
            let others = view
                .nodes()
                .into_iter()
                .filter(|node| *node != reached.node);
            (change.details.peers, resolved.details.peers) =
                (Some(Target::Others), Some(Target::Nodes(others.collect())));
        }
        let target = crate::create_nemesis(&resolved).select_target(
            &resolved,
            &view,
            &mut self.stream.lock(),
        );
        let Some(target) = target
            .ok()
            .filter(|target| !target.nodes.contains(&reached.node))
        else {
            return Ok(None);
        };
        let change = self.schedule(change, false);
        if let [.., first, change] = &mut self.episode.lock().schedule[..] {
            // A schedule heals a fault only after those that start within it.
            first.duration_ms = first.duration_ms.max(2);
            change.start_ms = first.start_ms + 1;
        }
        if !self.can_transfer() {
            self.run
                .unwatched
                .lock()
                .extend(target.nodes.iter().cloned());
        }
        let started = self
            .run
            .start(Injection::new(&change, target), || ())
            .await?;
        Ok(started.map(|(injection, _)| injection))
    }
}

/// Adds a site to a fault, in the form used by schedules.
fn at_site(
    mut fault: ScheduledFault,
    reached: &Reached,
    window: &Window,
    follows_fault: bool,
    skips: u64,
    waited: Duration,
) -> ScheduledFault {
    let role = window.nodes.iter().find(|(node, _)| *node == reached.node);
    let on = match role.map(|(_, role)| role) {
        _ if follows_fault || window.is_on_victim => Target::Same,
        Some(Role::Leader) => Target::Leader,
        _ if window.is_degraded => Target::Others,
        Some(Role::Follower) => Target::Follower,
        _ => Target::One,
    };
    let within = WARM_UP.max(waited * REPLAY_WAIT_FACTOR);
    fault.wait_for(&reached.site.point, &on, skips, within);
    fault
}
