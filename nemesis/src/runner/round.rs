//! One round of an exploration: a sequence of episodes, until time runs out or the run is stopped.
//!
//! Each episode injects its faults, waits until the servers have recovered and their data is checked, and then tries to
//! expose latent damage. `chain` injects at crash points, `window` waits for them, `absence` makes a follower lag,
//! `membership` removes one and `rejoin` wipes one. A site is a crash point together with a phase and a role. Every
//! fault is also recorded in a schedule, which replays it without the explorer.

mod absence;
mod chain;
mod membership;
mod rejoin;
mod unsynced;
mod window;

use super::injection::Injection;
use super::{Flow, Run};
use crate::explore::scenario::Scenario;
use crate::explore::{Action, Episode, Explorer, Phase, Role, fault};
use crate::{Capabilities, Kind, PlannedFault, Result, Stream, Target, View, disks};
use parking_lot::Mutex;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;
use unsynced::CaughtUp;
use window::Window;

/// How long the steady phase is observed before the first injection of a search. `IDLE_TIME` is how long it is observed
/// in [`Scenario::Idle`].
const FIRST_OBSERVATION: Duration = Duration::from_millis(1_500);
const IDLE_TIME: Duration = Duration::from_secs(4);
const VERIFICATION_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The round ends if an episode has no verdict within this time, in addition to a server's startup time.
const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(90);
/// Margin added to the pauses of a replay, in case it runs on a slower machine.
const PAUSE_MARGIN_MS: u64 = 300;
/// Long enough for the observer of a replay to notice a stuck server, and to postpone the next fault.
const MAX_PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(8);
/// One in this many of the plan's own faults is extended by `LONG_FAULT_FACTOR`.
const LONG_FAULT_ODDS: u64 = 6;
const LONG_FAULT_FACTOR: u64 = 5;

pub(super) struct Round<'r, 'a> {
    run: &'r Run<'a>,
    explorer: &'r Explorer,
    stream: Mutex<Stream>,
    /// The actions that this cluster allows and this round uses.
    actions: Vec<Action>,
    /// The kinds of fault that this round leaves out: excluded ones, and those that would end it with a known violation.
    omitted: Vec<Kind>,
    can_transfer: bool,
    episode: Mutex<Episode>,
    /// The nodes that have received an I/O error, after which a server is allowed to exit.
    nodes_with_errors: Mutex<Vec<NodeId>>,
    /// The last uninterrupted catch-up of this episode. `lost_after` is the catch-up that preceded a power loss.
    caught_up: Mutex<Option<CaughtUp>>,
    lost_after: Mutex<Option<CaughtUp>>,
}

/// The target of the last fault of an episode that was injected at a site.
struct Victim {
    node: NodeId,
    /// Whether its server got an I/O error and kept running.
    swallowed_error: bool,
}

impl<'r, 'a> Round<'r, 'a> {
    pub fn new(run: &'r Run<'a>, explorer: &'r Explorer) -> Self {
        let capabilities = Capabilities::from_environment(run.ctx.env.as_ref());
        let is_available =
            |kind| crate::check_at(&[kind], &capabilities, run.ctx.system.as_ref()).is_ok();
        let is_possible = |action: &Action| {
            capabilities.nodes >= action.min_nodes() && is_available(action.kind())
        };
        let mut actions = Vec::from_iter(Action::ALL.into_iter().filter(is_possible));
        actions.retain(|action| !explorer.state().masking.excluded.contains(&action.kind()));
        explorer.state().actions.clone_from(&actions);
        let omitted = explorer.state().masking.begin_round();
        actions.retain(|action| !omitted.contains(&action.kind()));
        Self {
            run,
            explorer,
            stream: Mutex::new(Stream::derive(run.plan.seed, "nemesis/explore")),
            actions,
            omitted,
            can_transfer: is_available(Kind::Transfer),
            episode: Mutex::default(),
            nodes_with_errors: Mutex::default(),
            caught_up: Mutex::default(),
            lost_after: Mutex::default(),
        }
    }

    /// Fails only if the journal cannot be written.
    pub async fn explore(&self) -> Result<()> {
        let (run, nodes) = (self.run, self.run.ctx.node_ids());
        let starting = Vec::from_iter(nodes.iter().map(|node| (node.clone(), Role::Server)));
        self.record_passes(Phase::Start, &starting).await;
        disks::usage::await_first_write(run.ctx, &nodes).await;
        if let Err(bypass @ crate::Error::NoEffect(_)) = disks::usage::check(run.ctx, &nodes).await
        {
            self.explorer.state().log.bypass = Some(bypass.to_string());
            return Ok(());
        }
        let end = run
            .ctx
            .clock
            .at(Duration::from_millis(run.plan.duration_ms));
        let mut other_faults = run.plan.faults.iter().cycle();
        while Instant::now() < end {
            let Some(view) = self.await_leader().await? else {
                break;
            };
            let (began, scenario) = (Instant::now(), self.next_scenario());
            let victim = match scenario {
                Scenario::Steady => self.steady(&view, None).await?,
                Scenario::Idle => self.steady(&view, Some(IDLE_TIME)).await?,
                Scenario::CatchUp => self.catch_up(view).await?,
                Scenario::Maintenance => self.maintenance(view).await?,
                Scenario::Membership => self.membership(view).await?,
                Scenario::Rejoin => self.rejoin(view).await?,
                Scenario::OtherFault => self.other_fault(other_faults.next(), view).await?,
            };
            let victim = self.lose_unsynced_files(victim).await?;
            // An exit that no injected error explains is a violation, which later episodes would only obscure.
            let is_verified = self.expose(victim).await? && !self.has_unexplained_exit();
            self.finish_episode(scenario, began.elapsed(), is_verified);
            if !is_verified {
                break;
            }
        }
        run.wait_after_last_fault(Instant::now()).await
    }

    async fn await_leader(&self) -> Result<Option<View>> {
        self.run
            .await_turn(&fault(Kind::Kill, Target::Leader, 0))
            .await
    }

    fn next_scenario(&self) -> Scenario {
        let (state, ctx) = (self.explorer.state(), self.run.ctx);
        let mut possible = vec![Scenario::Steady];
        // Observe the start and steady phases first, because they are the baseline for the other phases.
        if state.sites.has_seen(Phase::Steady) && state.injections > 0 {
            possible.extend((ctx.env.nodes().len() >= 3).then_some(Scenario::CatchUp));
            possible
                .extend((!ctx.system.maintenance().is_empty()).then_some(Scenario::Maintenance));
            possible.extend((!self.run.plan.faults.is_empty()).then_some(Scenario::OtherFault));
            possible
                .extend((self.run.plan.count(Kind::Members) > 0).then_some(Scenario::Membership));
            possible.extend((self.run.plan.count(Kind::Wipe) > 0).then_some(Scenario::Rejoin));
            possible.push(Scenario::Idle);
        }
        state.scenarios.next(&possible)
    }

    /// Injects at the first armed site that any server reaches. With `idle`, only rare sites are armed, for that
    /// duration.
    async fn steady(&self, view: &View, idle: Option<Duration>) -> Result<Option<Victim>> {
        let has_seen = self.explorer.state().sites.has_seen(Phase::Steady);
        let idle = idle.or((!has_seen).then_some(FIRST_OBSERVATION));
        self.chain(Window::steady(view, idle), None, view).await
    }

    async fn maintenance(&self, view: View) -> Result<Option<Victim>> {
        let mut task = fault(Kind::Maintenance, Target::All, 0);
        let tasks = self.run.ctx.system.maintenance();
        task.details.task = self
            .stream
            .lock()
            .pick(&tasks)
            .map(|name| (*name).to_owned());
        let (done, is_done) = tokio::sync::watch::channel(false);
        let (armed, is_armed) = tokio::sync::oneshot::channel();
        let task = [self.schedule(task, false)];
        let perform = async {
            let _ = is_armed.await;
            let performed = self.run.run_group(&task, view.clone()).await;
            done.send_replace(true);
            performed
        };
        let window = Window::maintenance(&view, armed, is_done);
        let (victim, performed) = tokio::join!(self.chain(window, None, &view), perform);
        performed.and(victim)
    }

    async fn other_fault(
        &self,
        fault: Option<&PlannedFault>,
        view: View,
    ) -> Result<Option<Victim>> {
        if let Some(mut fault) = fault
            .filter(|fault| !self.omitted.contains(&fault.kind))
            .cloned()
        {
            if self.stream.lock().below(LONG_FAULT_ODDS) == 0 {
                fault.duration_ms *= LONG_FAULT_FACTOR;
            } else if fault.kind.stops_servers() && fault.kind != Kind::Pause {
                fault.duration_ms = 0;
            }
            self.run
                .run_group(&[self.schedule(fault, false)], view)
                .await?;
        }
        Ok(None)
    }

    /// Injects a fault that the caller will heal, and returns it with its node.
    async fn start_on_follower(
        &self,
        fault: PlannedFault,
        view: &View,
    ) -> Result<Option<(NodeId, Injection)>> {
        let Ok(target) = crate::create(&fault).aim(&fault, view, &mut self.stream.lock()) else {
            return Ok(None);
        };
        let node = target.nodes[0].clone();
        let started = self
            .run
            .start(&self.schedule(fault, false), target, || ())
            .await?;
        Ok(started.map(|(injection, _)| (node, injection)))
    }

    fn has_unexplained_exit(&self) -> bool {
        let exits = &self.run.summary.lock().unexpected_exits;
        let errors = self.nodes_with_errors.lock();
        exits
            .iter()
            .any(|exit| !exit.with_host && !errors.contains(&exit.node))
    }

    /// Crashes a victim that has swallowed an error, waits for the servers to be checked, and makes the victim the
    /// leader, so that clients see its data. Returns whether everything was verified.
    async fn expose(&self, victim: Option<Victim>) -> Result<bool> {
        let Some(victim) = victim else {
            return self.verify().await;
        };
        if victim.swallowed_error {
            // A crash can hide damage in memory, and the next snapshot can hide damage on disk, so try both orders.
            let checks_first = self.run.ctx.env.nodes().len() > 1 && self.stream.lock().coin();
            if checks_first && !self.verify().await? {
                return Ok(false);
            }
            let view = View::take(self.run.ctx).await;
            let crash = if self.omitted.contains(&Kind::PowerLoss) {
                Kind::Kill
            } else {
                Kind::PowerLoss
            };
            self.follow_up(fault(crash, Target::Same, 0), &victim, view)
                .await?;
        }
        if !self.verify().await? {
            return Ok(false);
        }
        if self.can_transfer
            && let Some(view) = self.await_leader().await?
            && view.leader().is_some_and(|leader| *leader != victim.node)
        {
            let mut transfer = fault(Kind::Transfer, Target::Leader, 0);
            transfer.details.peers = Some(Target::Same);
            self.follow_up(transfer, &victim, view).await?;
        }
        Ok(true)
    }

    /// Runs a fault whose `Target::Same` resolves to the victim.
    async fn follow_up(&self, fault: PlannedFault, victim: &Victim, view: View) -> Result<()> {
        *self.run.last_hit.lock() = vec![victim.node.clone()];
        self.run
            .run_group(&[self.schedule(fault, false)], view)
            .await
    }

    /// Waits until the observer has verified the servers, and returns whether it has.
    async fn verify(&self) -> Result<bool> {
        let (run, began) = (self.run, Instant::now());
        // Nothing is verified while a member is missing.
        if (run.unhealed.lock().iter())
            .any(|pending| matches!(pending.fault.kind, Kind::Members | Kind::Wipe))
        {
            return Ok(false);
        }
        let timeout = VERIFICATION_TIMEOUT + 2 * run.ctx.servers()?.answers_within();
        loop {
            let is_verified = run.observer.lock().has_verified();
            let until = Instant::now()
                + if is_verified {
                    Duration::ZERO
                } else {
                    VERIFICATION_POLL_INTERVAL
                };
            let is_over = run.wait(until, None).await? == Flow::Stop || began.elapsed() >= timeout;
            if is_verified || is_over {
                if let Some(last) = self.episode.lock().faults.last_mut() {
                    // Cap the pause: detecting a failure can take much longer than a passing replay needs.
                    let pause = if is_over {
                        began.elapsed().min(MAX_PAUSE_AFTER_FAILURE)
                    } else {
                        began.elapsed()
                    };
                    last.pause_ms = pause.as_millis() as u64 + PAUSE_MARGIN_MS;
                }
                let recovery = &mut self.explorer.state().recovery;
                *recovery = if is_over {
                    *recovery
                } else {
                    (*recovery * 3 + began.elapsed()) / 4
                };
                return Ok(!is_over);
            }
        }
    }

    /// Assigns a fault its number and start time, and adds it to the episode. With `interrupts` it starts at the end of
    /// the previous fault, which makes a replay arm its crash point before that fault is healed.
    fn schedule(&self, mut fault: PlannedFault, interrupts: bool) -> PlannedFault {
        let mut episode = self.episode.lock();
        let summary = self.run.summary.lock();
        let previous = episode.faults.last().or(summary.replay.last());
        let previous_end = previous.map_or(0, PlannedFault::end_ms);
        fault.number = self.run.supervisor.next_fault_number();
        fault.pause_ms = 0;
        fault.start_ms = if interrupts {
            previous_end
        } else {
            (self.run.ctx.clock.now() / 1_000_000).max(previous_end + 1)
        };
        episode.faults.push(fault.clone());
        fault
    }

    fn finish_episode(&self, scenario: Scenario, took: Duration, is_verified: bool) {
        self.anchor_power_loss(!is_verified);
        let episode = Episode {
            is_verified,
            ..std::mem::take(&mut *self.episode.lock())
        };
        let mut summary = self.run.summary.lock();
        summary.planned += episode.faults.len();
        summary.replay.extend(episode.faults.iter().cloned());
        let mut state = self.explorer.state();
        let kinds = Vec::from_iter(episode.faults.iter().map(|fault| fault.kind));
        state.masking.record_episode(&kinds, !is_verified);
        if is_verified {
            let is_lagging = scenario
                .own_phase()
                .is_some_and(|phase| state.sites.is_lagging(phase));
            state.scenarios.charge(scenario, took, is_lagging);
        } else if let Some(first) = episode.hits.first() {
            state.sites.record_violation(first.action);
        }
        if !episode.faults.is_empty() {
            state.log.episodes.push(episode);
        }
    }
}
