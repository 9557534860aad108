//! One round of an exploration: a sequence of episodes, until time runs out or the run is stopped. A test that repeats
//! one scenario is a round too.
//!
//! `play` executes the steps of an episode's scenario. Where a step injects at crash points, `chain` does so and
//! `window` waits for them. `bursts` has the few requests that a silent cluster gets meanwhile. A site is a crash point together with a phase and a role.

mod bursts;
mod chain;
mod play;
mod unsynced;
mod window;

use super::{Flow, Injection, Run};
use crate::explore::pace::{GRACE_TIME, POINT_TIMEOUT, SETTLING_TIME, SLOW_POLL_INTERVAL, WARM_UP};
use crate::explore::{Action, Episode, Explorer, FUNCTIONS, MAX_ATTEMPTS, Phase, Role};
use crate::faults::disks;
use crate::scenario::draw::Conditions;
use crate::scenario::load::Demand;
use crate::scenario::{LoadControl, Scenario};
use crate::{Capabilities, FaultKind, Result, ScheduledFault, Stream, Target, View};
use parking_lot::Mutex;
use play::Play;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use systems::Restart;
use testbed::{NodeId, Process};
use tokio::time::Instant;
use unsynced::CaughtUp;

/// The round ends if an episode has no verdict within this time, in addition to a server's startup time.
const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(90);
/// While a verification waits, it looks this often for servers that an I/O error has stopped.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(5);

/// For this many planned repetitions, one may be abandoned before any has run to its end.
const REPETITIONS_PER_ABANDONMENT: usize = 5;

/// The kinds of fault that a round leaves out.
struct Omitted {
    kinds: Vec<FaultKind>,
    torn_writes: bool,
}

impl Omitted {
    fn has(&self, action: Action) -> bool {
        self.kinds.contains(&action.kind())
            || self.torn_writes && action.base() == Action::TornWrite
    }
}

pub(super) struct Round<'r, 'a> {
    run: &'r Run<'a>,
    explorer: &'r Explorer,
    load: Arc<LoadControl>,
    stream: Mutex<Stream>,
    /// What the cluster allows in any round.
    conditions: Conditions,
    /// The actions that this cluster allows and this round uses.
    actions: Vec<Action>,
    /// The kinds of fault that this round leaves out: excluded ones, and those that would end it with a known violation.
    omitted: Omitted,
    /// Number of the plan's own faults that have been used.
    other_faults_used: Mutex<usize>,
    episode: Mutex<Episode>,
    /// The nodes that have received an I/O error, after which a server is allowed to exit.
    nodes_with_errors: Mutex<Vec<NodeId>>,
    /// The processes that have received those errors.
    failed_processes: Arc<Mutex<Vec<Process>>>,
    /// The last count of installed snapshots that each process has reported in a catch-up of this episode. A crash resets it.
    installations: Mutex<Vec<(Process, u64)>>,
    /// The last uninterrupted catch-up of this episode. `lost_after` is the catch-up that preceded a power loss.
    caught_up: Mutex<Option<CaughtUp>>,
    lost_after: Mutex<Option<CaughtUp>>,
    /// The nodes that run the new release.
    upgraded: Mutex<Vec<NodeId>>,
    /// The round's own values of the settings that a restart has changed.
    replaced_settings: Mutex<BTreeMap<String, String>>,
}

impl<'r, 'a> Round<'r, 'a> {
    pub fn new(run: &'r Run<'a>, explorer: &'r Explorer) -> Self {
        let capabilities = Capabilities::from_environment(run.ctx.env.as_ref());
        let mut conditions = Conditions::new(&capabilities, run.ctx.system.as_ref());
        let state = &mut *explorer.state();
        let tracer = run.ctx.env.nodes().iter().find_map(|node| node.tracer());
        conditions.no_functions = match (tracer, &state.functions.catalog) {
            (Some(tracer), _) => tracer.catalog().why_empty(),
            (None, Some(_)) => Some(testbed::tracer::NO_TRACER.into()),
            (None, None) if state.untouchable.contains(FUNCTIONS) => {
                Some("functions are excluded".into())
            }
            (None, None) => Some("the functions of this system cannot be traced".into()),
        };
        let may_use = |name: &str| !state.untouchable.contains(name);
        let avoided = explorer.round().avoided.clone();
        let is_avoided = |name: &str| avoided.tasks.iter().any(|task| task == name);
        (conditions.tasks).retain(|task| may_use(task.name) && !is_avoided(task.name));
        conditions.may_roll_back = may_use(crate::explore::ROLLBACK);
        conditions.changeable.retain(|(name, _)| may_use(name));
        let hands_over = conditions.allows_hand_over();
        let is_possible = |action: &Action| {
            capabilities.nodes >= action.min_nodes()
                && !conditions.unavailable.contains_key(&action.kind())
                && !state.excluded.contains(&action.kind())
                && (conditions.bucket.is_some() || !action.needs_bucket())
                && (hands_over || !action.is_on_witness())
                && (*action != Action::PowerLossAll || conditions.restart != Restart::Operator)
        };
        let mut actions = Vec::from_iter(Action::ALL.into_iter().filter(is_possible));
        if actions.len() > state.scheduler.actions.len() {
            state.scheduler.actions.clone_from(&actions);
        }
        let omitted = Omitted {
            kinds: [&state.excluded[..], &avoided.kinds].concat(),
            torn_writes: avoided.torn_writes,
        };
        actions.retain(|action| !omitted.has(*action));
        explorer.round().is_ending = false;
        let load = explorer.load();
        load.reset(explorer.round().is_quiet);
        Self {
            run,
            explorer,
            load,
            stream: Mutex::new(Stream::derive(run.plan.seed, "nemesis/explore")),
            conditions,
            actions,
            omitted,
            other_faults_used: Mutex::default(),
            episode: Mutex::default(),
            nodes_with_errors: Mutex::default(),
            failed_processes: Arc::default(),
            installations: Mutex::default(),
            caught_up: Mutex::default(),
            lost_after: Mutex::default(),
            upgraded: Mutex::default(),
            replaced_settings: Mutex::default(),
        }
    }

    /// Fails only if the journal cannot be written.
    pub async fn explore(&self) -> Result<()> {
        let run = self.run;
        if !self.observe_start().await {
            return Ok(());
        }
        if self.explorer.state().is_repeating {
            run.wait(run.ctx.clock.at(WARM_UP), None).await?;
        }
        loop {
            self.explorer.set_activity("await a healthy cluster");
            self.load.set_demand(Demand::None);
            let any_leader = ScheduledFault::new(FaultKind::Kill, Target::Leader, 0);
            let Some(view) = run.await_turn(&any_leader).await? else {
                break;
            };
            let Some(scenario) = self.next_scenario(&view) else {
                run.wait(self.end(), None).await?;
                break;
            };
            let began = Instant::now();
            let played = Play::new(self, view).run(&scenario).await;
            self.load.set_load(None);
            // An exit that no injected error explains is a violation, which later episodes would only obscure.
            let is_verified = played? && !self.has_unexplained_exit();
            self.finish_episode(scenario.name(), began.elapsed(), is_verified);
            // An episode begins with the old release.
            let has_upgraded = !self.upgraded.lock().is_empty();
            if !is_verified || has_upgraded || self.is_over() || self.has_repeated_enough() {
                break;
            }
            // A scenario without faults must not spin.
            run.wait(began + SETTLING_TIME, None).await?;
        }
        self.explorer.set_activity("final checks");
        run.wait_after_last_fault(Instant::now()).await
    }

    fn end(&self) -> Instant {
        (self.run.ctx.clock).at(Duration::from_millis(self.run.plan.duration_ms))
    }

    /// Returns whether no further episode begins.
    fn is_over(&self) -> bool {
        Instant::now() >= self.end() || self.explorer.round().is_ending
    }

    fn has_repeated_enough(&self) -> bool {
        let round = self.explorer.round();
        let completed = round
            .log
            .episodes
            .iter()
            .filter(|episode| episode.abandoned.is_none())
            .count();
        // Steps that can never end would otherwise wait out their timeouts until the time is over.
        let abandoned = round.log.episodes.len() - completed;
        round.max_repetitions.is_some_and(|max| {
            completed >= max || abandoned > 2 * completed + max / REPETITIONS_PER_ABANDONMENT
        })
    }

    /// Records the points of the servers' first start. Returns false if their writes bypass the simulated disks.
    async fn observe_start(&self) -> bool {
        let repeated = self.explorer.repeated_scenario();
        if repeated.is_some_and(|scenario| !scenario.uses_crash_points()) {
            return true;
        }
        let (ctx, nodes) = (self.run.ctx, self.run.ctx.node_ids());
        let starting = Vec::from_iter(nodes.iter().map(|node| (node.clone(), Role::Server)));
        self.record_passes(Phase::Start, &starting).await;
        disks::usage::await_first_write(ctx, &nodes).await;
        if let Err(bypass @ crate::Error::NoEffect(_)) = disks::usage::check(ctx, &nodes).await {
            self.explorer.round().log.bypass = Some(bypass.to_string());
            return false;
        }
        true
    }

    /// Chooses the next scenario and its alternatives, or returns `None` if this round allows none.
    fn next_scenario(&self, view: &View) -> Option<Scenario> {
        let (state, plan) = (&mut *self.explorer.state(), self.run.plan);
        let mut conditions = Conditions {
            reports_roles: view.reports_roles(),
            has_other_faults: !state.is_repeating,
            ..self.conditions.clone()
        };
        let is_unusual = conditions.promises.is_partial || self.explorer.round().is_resized;
        if !is_unusual || state.unavailable.is_empty() {
            state.scheduler.conditions = conditions.clone();
            state.scheduler.knows_conditions = true;
        }
        // Rounds differ in their size and their settings.
        let with_reason = |scenario: &Scenario| {
            let why = conditions.why_not(&scenario.steps);
            let known = state
                .unavailable
                .entry(scenario.name().to_owned())
                .or_insert(why.clone());
            if why.is_none() || known.is_some() && !is_unusual {
                *known = why;
            }
            (scenario.clone(), known.clone())
        };
        self.explorer.round().log.scenarios =
            state.scheduler.scenarios().map(with_reason).collect();
        if !state.is_repeating {
            let other_faults = Vec::from_iter(plan.faults.iter().map(|fault| fault.kind));
            conditions = conditions.in_round(self.explorer.round().snapshots, &other_faults);
            conditions.has_watchers &= self.explorer.round().has_watchers;
            conditions.is_untouched = Some(self.explorer.round().is_untouched);
        }
        let avoided = &self.explorer.round().avoided;
        (state.scheduler).next(&conditions, avoided, &mut self.stream.lock())
    }

    /// Returns whether every earlier fault is healed, and no server has got an I/O error, after which it may stop working.
    fn is_undamaged(&self) -> bool {
        self.run.unhealed.lock().is_empty() && self.processes_with_errors().next().is_none()
    }

    fn processes_with_errors(&self) -> impl Iterator<Item = Process> {
        let processes = self.failed_processes.lock().clone().into_iter();
        processes.filter(|process| self.run.ctx.process(&process.node).as_ref() == Some(process))
    }

    fn can_transfer(&self) -> bool {
        !self
            .conditions
            .unavailable
            .contains_key(&FaultKind::Transfer)
    }

    fn has_unexplained_exit(&self) -> bool {
        let exits = &self.run.summary.lock().unexpected_exits;
        let errors = self.nodes_with_errors.lock();
        exits
            .iter()
            .any(|exit| !exit.with_host && !errors.contains(&exit.node))
    }

    /// Returns whether a server will most likely never start, so that the search need not wait for the proof.
    fn has_crash_loop(&self) -> bool {
        let ctx = self.run.ctx;
        let crash_loops = ctx
            .env
            .nodes()
            .iter()
            .filter_map(|node| self.run.supervisor.crash_loop(node.id(), ctx.clock.now()));
        crash_loops.map(|crash_loop| crash_loop.exits.len()).max() >= Some(MAX_ATTEMPTS as usize)
    }

    /// Waits until the observer has verified the servers, and returns whether it has.
    async fn verify(&self) -> Result<bool> {
        let (run, began) = (self.run, Instant::now());
        let unhealed = Vec::from_iter(run.unhealed.lock().iter().map(|each| each.fault.kind));
        let startup_timeout = run.ctx.servers()?.startup_timeout();
        let Some(timeout) = verification_timeout(&unhealed, startup_timeout) else {
            return Ok(false);
        };
        self.explorer.set_activity("verify");
        self.load.set_demand(Demand::None);
        let mut next_inspection = began + INSPECTION_INTERVAL;
        loop {
            let is_verified = run.observer.lock().has_verified();
            let until = Instant::now()
                + if is_verified {
                    Duration::ZERO
                } else {
                    SLOW_POLL_INTERVAL
                };
            let is_over = run.wait(until, None).await? == Flow::Stop || began.elapsed() >= timeout;
            if is_verified || is_over {
                if is_verified {
                    self.episode.lock().unchecked = run.observer.lock().why_unchecked();
                }
                if let Some(last) = self.episode.lock().schedule.last_mut() {
                    // Proving a failure can take much longer than a schedule needs to notice it, and to postpone its next fault.
                    let limit = if is_over { POINT_TIMEOUT } else { timeout };
                    let pause = began.elapsed().min(limit) + GRACE_TIME;
                    last.pause_ms = last.pause_ms.max(pause.as_millis() as u64);
                }
                if !is_over {
                    self.explorer.state().recovery = began.elapsed();
                }
                return Ok(!is_over);
            }
            if Instant::now() >= next_inspection {
                self.restart_failed_servers().await?;
                next_inspection = Instant::now() + INSPECTION_INTERVAL;
            }
        }
    }

    /// Restarts the servers that have stopped working some time after an I/O error, as its healing does with those that stop at once.
    async fn restart_failed_servers(&self) -> Result<()> {
        let run = self.run;
        for Process { node, .. } in Vec::from_iter(self.processes_with_errors()) {
            let view = View::take(run.ctx).await;
            // The supervisor restarts a server that has exited.
            let exit = run.ctx.servers()?.processes().exit_report(&node).await;
            if view.status(&node).is_some() || exit.is_some() {
                continue;
            }
            let kill = ScheduledFault::new(FaultKind::Kill, Target::Nodes(vec![node]), 0);
            let kill = self.schedule(kill, false);
            let target = crate::create_nemesis(&kill).select_target(
                &kill,
                &view,
                &mut self.stream.lock(),
            )?;
            let Some((injection, _)) = run.start(Injection::new(&kill, target), || ()).await?
            else {
                continue;
            };
            run.announce_healing(&injection).await?;
            if let Some((unhealed, error)) = run.heal(injection, None).await? {
                run.leave_unhealed(unhealed, &error).await?;
            }
        }
        Ok(())
    }

    /// Assigns a fault its number and start time, and adds it to the episode. With `interrupts` it starts at the end of
    /// the previous fault, which makes a schedule arm its crash point before that fault is healed.
    fn schedule(&self, mut fault: ScheduledFault, interrupts: bool) -> ScheduledFault {
        let mut episode = self.episode.lock();
        let summary = self.run.summary.lock();
        let previous = episode.schedule.last().or(summary.replay.last());
        let previous_end = previous.map_or(0, ScheduledFault::end_ms);
        fault.number = self.run.supervisor.next_fault_number();
        fault.pause_ms = 0;
        fault.start_ms = if interrupts {
            previous_end
        } else {
            (self.run.ctx.clock.now() / 1_000_000).max(previous_end + 1)
        };
        episode.schedule.push(fault.clone());
        fault
    }

    fn finish_episode(&self, scenario: &str, took: Duration, is_verified: bool) {
        self.anchor_power_loss(!is_verified);
        self.installations.lock().clear();
        let episode = Episode {
            is_verified,
            took,
            ..std::mem::take(&mut *self.episode.lock())
        };
        let mut summary = self.run.summary.lock();
        summary.planned += episode.schedule.len();
        summary.replay.extend(episode.schedule.iter().cloned());
        let state = &mut *self.explorer.state();
        if self.explorer.round().is_shed && !is_verified {
            state.scheduler.cancel(scenario);
        } else {
            let has_points = state.sites.coverage().1 > 0;
            state.scheduler.charge(scenario, &episode, has_points);
        }
        // An episode without faults has shown nothing, unless its scenario is meant to leave the cluster alone.
        let inject = episode.scenario.as_ref().and_then(Scenario::own_injection);
        let is_idle = inject.is_some_and(|inject| inject.observe_ms.is_some());
        if !episode.schedule.is_empty() || is_idle || state.is_repeating {
            self.explorer.round().log.episodes.push(episode);
        }
    }
}

/// Returns how long to wait for the verdict of an episode that has left some faults unhealed, or `None` if it can have none.
fn verification_timeout(unhealed: &[FaultKind], startup_timeout: Duration) -> Option<Duration> {
    if unhealed.contains(&FaultKind::Members) || unhealed.contains(&FaultKind::Wipe) {
        // Nothing is verified while a member is missing.
        None
    } else if unhealed.contains(&FaultKind::Maintenance) {
        // No failure can be proved while a task is not undone, so only a prompt recovery is worth waiting for.
        Some(startup_timeout)
    } else {
        Some(VERIFICATION_TIMEOUT + 2 * startup_timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_member_or_an_unfinished_task_shortens_the_wait_for_a_verdict() {
        let timeout_s = |unhealed: &[FaultKind]| {
            verification_timeout(unhealed, Duration::from_secs(30)).map(|time| time.as_secs())
        };
        assert_eq!(timeout_s(&[]), Some(150));
        assert_eq!(
            timeout_s(&[FaultKind::Kill, FaultKind::Maintenance]),
            Some(30)
        );
        assert_eq!(timeout_s(&[FaultKind::Maintenance, FaultKind::Wipe]), None);
        let shortening = FaultKind::injected().filter(|kind| timeout_s(&[*kind]) != Some(150));
        let mut names = Vec::from_iter(shortening.map(|kind| kind.to_string()));
        names.sort();
        assert_eq!(names, ["maintenance", "members", "wipe"]);
    }
}
