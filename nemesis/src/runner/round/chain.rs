//! A chain of injections: each crash opens a window on the following recovery, in which the next fault may be injected.

use super::Round;
use super::sequel::{self, Persistence};
use super::window::{Armed, Reached, Window};
use crate::explore::{Action, Hit, Phase, Role};
use crate::points::{HeldOperation, Trap};
use crate::runner::injection::Injection;
use crate::runner::targeting::WHEN;
use crate::scenario::step::PlannedHit;
use crate::{Error, FaultTarget, Kind, Result, ScheduledFault, Target, View};
use std::collections::VecDeque;
use std::time::Duration;
use systems::Restart;
use testbed::NodeId;
use tokio::sync::watch;
use tokio::time::Instant;

/// A schedule waits for each point this many times as long as the exploration did, and at least `MIN_REPLAY_WAIT`.
const REPLAY_WAIT_FACTOR: u32 = 3;
const MIN_REPLAY_WAIT: Duration = Duration::from_secs(2);
/// Maximum time to wait for a rename to recur. Snapshots are more frequent than this.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// What a chain may inject.
pub(super) struct Chain {
    /// The actions that the search chooses from.
    pub actions: Vec<Action>,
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
}

/// A fault that has been injected at a site.
struct Injected {
    reached: Reached,
    injection: Injection,
    /// The end of its planned duration.
    end: Instant,
    hit: PlannedHit,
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
        let (run, persistence) = (self.run, self.persistence(window.phase));
        let (mut next, mut interrupted, mut chained) =
            (Some(window), Vec::new(), Chained::default());
        let (mut change, mut process_with_error) = (None, None);
        for injections in 1..=persistence.max_injections() {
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
            // A server that survives its fault should have something to write meanwhile.
            self.need_load(!hit.action.is_crash() && window.phase == Phase::Steady);
            chained.victim = Some(reached.node.clone());
            process_with_error = run
                .ctx
                .process(&reached.node)
                .filter(|_| hit.action.is_error());
            if chain.stays_down && hit.action.is_crash() {
                chained.in_force = Some(injection);
                chained.hits.push(hit);
                break;
            }
            in_force = Some(injection);
            hit.replace_leader |= chain.planned.is_none()
                && sequel::replaces_leader(&window, &reached, persistence, &mut self.stream.lock());
            if hit.replace_leader {
                change = self.change_sender(&reached).await?;
            } else {
                next = sequel::next_window(
                    &window,
                    reached,
                    injections,
                    persistence,
                    &mut self.stream.lock(),
                );
            }
            chained.hits.push(hit);
            run.wait(end, None).await?;
        }
        let mut killed_sender = None;
        if let Some(change) = change {
            run.announce_healing(&change).await?;
            if change.fault.kind == Kind::Kill && run.ctx.system.restart() == Restart::AllNodes {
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
        run.unwatched.lock().clear();
        chained.has_survived_error = process_with_error
            .is_some_and(|process| run.ctx.process(&process.node) == Some(process));
        if let Some(hit) = chained.hits.last().filter(|_| chained.has_survived_error) {
            self.explorer
                .state()
                .sites
                .record_survived_error(&hit.site());
        }
        Ok(chained)
    }

    /// Waits until a server reaches a site of an armed window, and holds its operation there. The caller must heal that.
    pub(super) async fn hold(
        &self,
        window: &Window,
        armed: Armed,
        trap: &mut Trap<'_>,
        view: &View,
    ) -> Result<Chained> {
        let (_, is_healed) = watch::channel(true);
        let targeted = async {
            let Some(reached) = self.watch(window, &armed, trap, is_healed).await? else {
                return Ok(None);
            };
            let fault = Action::Hold.fault(0, None);
            let mut fault = at_site(fault, &reached, window, false, Duration::ZERO);
            fault.trigger.skip = Some(trap.skips).filter(|skips| *skips > 0);
            let hit = planned_hit(&reached, &fault, trap.skips);
            let target = self.select_target_at(&fault, &reached, view, trap).await?;
            Ok::<_, Error>(Some((reached, fault, target, hit)))
        };
        let mut chained = Chained::default();
        match targeted.await {
            Ok(Some((reached, fault, target, hit))) => {
                let fault = self.schedule(fault, false);
                if let Some((injection, _)) = self.inject_at(&reached, &fault, target).await? {
                    chained.hits.push(hit);
                    chained.victim = Some(reached.node);
                    chained.in_force = Some(injection);
                }
                return Ok(chained);
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot hold an operation"),
        }
        if let Err(error) = trap.keep_only(&[]).await {
            tracing::warn!(%error, "cannot disarm the crash points");
        }
        Ok(chained)
    }

    /// Returns how persistently a chain that begins in this phase goes on.
    fn persistence(&self, phase: Phase) -> Persistence {
        let state = self.explorer.state();
        // The kills of every phase come before the other actions of the recovery.
        let is_recovery_due =
            state.sites.lacks_kills(Phase::Recovery) || !state.sites.lacks_kills(phase);
        let is_continued = matches!(phase, Phase::CatchUp | Phase::Join | Phase::Truncation);
        if self.is_for_coverage && (is_recovery_due || is_continued) {
            Persistence::Always
        } else if state.pace.is_catch_up_costly() {
            Persistence::ThroughCatchUp
        } else {
            Persistence::Sometimes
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
        let (healed, is_healed) = watch::channel(!follows_fault);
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
        let inject = async {
            let began = Instant::now();
            let targeted = async {
                let armed = armed?;
                let Some(reached) = self.watch(window, &armed, &trap, is_healed).await? else {
                    return Ok(None);
                };
                if !self.stall(&reached, chain.stall, &mut trap).await? {
                    return Ok(None);
                }
                let (fault, replace_leader) = match armed {
                    Armed::Planned(hit) => (
                        hit.action.fault(hit.duration_ms, hit.variant),
                        hit.replace_leader,
                    ),
                    _ => (self.draw_fault(&reached), false),
                };
                let hit = PlannedHit {
                    replace_leader,
                    ..planned_hit(&reached, &fault, trap.skips)
                };
                let mut fault = at_site(fault, &reached, window, follows_fault, began.elapsed());
                fault.trigger.skip = Some(trap.skips).filter(|skips| *skips > 0);
                let target = self
                    .select_target_at(&fault, &reached, view, &mut trap)
                    .await?;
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
        };
        let (healed, injected) = tokio::join!(heal, inject);
        healed.and(injected)
    }

    fn draw_fault(&self, reached: &Reached) -> ScheduledFault {
        let carries_on = self
            .explorer
            .state()
            .sites
            .has_survived_error(&reached.site);
        reached
            .action
            .draw_fault(carries_on, &mut self.stream.lock())
    }

    /// Lets a rename pass, delays the next one of its kind, and waits until the node is frozen after that. The file that
    /// it publishes then lacks all that other threads have acknowledged meanwhile. Returns false if there is no next one.
    async fn stall(&self, reached: &Reached, delay: Duration, trap: &mut Trap<'_>) -> Result<bool> {
        let (node, site) = (&reached.node, &reached.site);
        let is_after_rename = !site.point.is_before() && site.point.operation() == "rename";
        if delay.is_zero() || !is_after_rename || site.phase != Phase::Steady {
            return Ok(true);
        }
        trap.keep_only(&[]).await?;
        trap.arm(node, vec![site.point.before()]).await?;
        let delayed = async {
            trap.await_freeze().await?;
            trap.delay(node, delay, &site.point).await?;
            trap.await_freeze().await
        };
        let frozen = tokio::time::timeout(STALL_TIMEOUT + delay, delayed).await;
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
        let mut target =
            crate::create_nemesis(&resolved).aim(&resolved, &view, &mut self.stream.lock())?;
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
        if fault.traits().ends_servers {
            self.run
                .unwatched
                .lock()
                .extend(target.nodes.iter().cloned());
        }
        if reached.action.is_error() {
            self.nodes_with_errors.lock().push(reached.node.clone());
        }
        let mut injection = Injection::new(fault, target);
        if reached.action == Action::Hold {
            injection.nemesis = HeldOperation::create();
            injection.variant = Some(HeldOperation::VARIANT);
        }
        let started = self.run.start_injection(injection, || ()).await?;
        let mut state = self.explorer.state();
        // A failed injection also counts as an attempt, or it would be repeated forever.
        state.sites.record_try(&reached.site, reached.action);
        let Some((injection, end)) = started else {
            return Ok(None);
        };
        state.injections += 1;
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
                Kind::Transfer
            } else {
                Kind::Kill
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
        let target =
            crate::create_nemesis(&resolved).aim(&resolved, &view, &mut self.stream.lock());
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
        let started = self.run.start(&change, target, || ()).await?;
        Ok(started.map(|(injection, _)| injection))
    }
}

fn planned_hit(reached: &Reached, fault: &ScheduledFault, skip: u64) -> PlannedHit {
    PlannedHit {
        action: reached.action,
        at: reached.site.point.clone(),
        role: reached.site.role,
        phase: reached.site.phase,
        skip,
        variant: fault.variant.filter(|_| fault.kind == Kind::PowerLoss),
        duration_ms: fault.duration_ms,
        replace_leader: false,
    }
}

/// Adds a site to a fault, in the form used by schedules.
fn at_site(
    mut fault: ScheduledFault,
    reached: &Reached,
    window: &Window,
    follows_fault: bool,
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
    let within = MIN_REPLAY_WAIT.max(waited * REPLAY_WAIT_FACTOR);
    fault.wait_for(&reached.site.point, &on, within);
    fault
}
