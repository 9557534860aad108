//! The steps that inject and heal faults.
//!
//! Healing a kill only starts the server, because some stores do not respond without a quorum. The fault counts as
//! healed when a later step sees a response, or at the end of the episode.

use super::{Acted, Halt, Play, Played};
use crate::cluster::links::Link;
use crate::explore::TURNS;
use crate::faults::hold_requests::{self, HoldRequests};
use crate::faults::lose_everything::needs_restore;
use crate::faults::members::Change;
use crate::faults::takeover::{Stalled, Takeover};
use crate::planning::overlap::stops_servers;
use crate::runner::RETRY_TIMEOUT;
use crate::runner::injection::Injection;
use crate::scenario::load::Goal;
use crate::scenario::step::{self, ALL, FOLLOWERS, LEADER, Names};
use crate::scenario::{RequestKind, Scenario};
use crate::{FaultKind, FaultTarget, Result, ScheduledFault, Target};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::time::Duration;
use systems::RemovedMember;
use testbed::NodeId;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Number of writes that are sent while a link waits for requests to hold.
const WRITES_TO_HOLD: u64 = 2;

/// A fault that a step has injected, and that is not being healed yet.
pub(super) struct Active {
    pub label: Option<String>,
    /// The names by which its step has chosen the servers.
    pub target: Names,
    pub injection: Injection,
    pub since: Instant,
    /// The settings with which its servers are started again.
    pub settings: BTreeMap<String, String>,
}

/// A kill or a power loss whose servers have been started, and have not responded yet.
pub(super) struct Restarting {
    pub injection: Injection,
    /// When they were started. `None` if they may have waited for another fault to be healed.
    since: Option<Instant>,
}

impl Play<'_, '_, '_> {
    pub(super) async fn fault(&mut self, step: &mut step::Fault) -> Played<Acted> {
        let round = self.round;
        if round.omitted.kinds.contains(&step.kind) {
            if step.kind != FaultKind::PowerLoss {
                return Ok(Acted::No);
            }
            (step.kind, step.variant) = (FaultKind::Kill, None);
        }
        if round.omitted.torn_writes && step.kind == FaultKind::PowerLoss {
            step.variant = None;
        }
        let mut planned = ScheduledFault::new(step.kind, Target::One, 0);
        planned.variant = step.variant.or_else(|| self.default_variant(step.kind));
        let mut peers = None;
        if let Some(names) = &step.peers {
            peers = Some(self.servers(names).await?);
        }
        if peers.as_ref().is_some_and(Vec::is_empty) {
            return Ok(Acted::No);
        }
        let mut nodes = self.servers(&step.target).await?;
        nodes.retain(|node| !stops_servers(step.kind) || !self.is_down(node));
        if nodes.is_empty() || peers.as_ref() == Some(&nodes) {
            // On another cluster, the same names may stand for servers that it applies to.
            let applies_elsewhere = step.kind == FaultKind::Transfer || !self.active.is_empty();
            return Ok(if applies_elsewhere {
                Acted::Yes
            } else {
                Acted::No
            });
        }
        let mut resolved = planned.clone();
        resolved.target = Target::Nodes(nodes.clone());
        resolved.details.peers = peers.clone().map(Target::Nodes);
        let target = crate::create_nemesis(&resolved).select_target(
            &resolved,
            &self.view,
            &mut round.stream.lock(),
        );
        let target = target.map_err(|error| Halt::Abandoned(error.to_string()))?;

        planned.target = match step.kind {
            FaultKind::Transfer => Target::Leader,
            _ => self.relative_target(&nodes),
        };
        planned.details.peers = peers.map(|peers| self.relative_target(&peers));
        let planned = self.begin(planned, &target);
        let started = round
            .run
            .start(Injection::new(&planned, target), || ())
            .await?;
        self.keep(started, step.label.clone(), step.target.clone())?;
        Ok(Acted::Yes)
    }

    /// Returns the variant of a membership change that the store supports.
    fn default_variant(&self, kind: FaultKind) -> Option<crate::Variant> {
        let admin = self.round.run.ctx.system.admin();
        match admin
            .filter(|_| kind == FaultKind::Members)?
            .removed_member()
        {
            RemovedMember::LosesData => Some(Change::Replace.into()),
            _ => Some(Change::RemoveAdd.into()),
        }
    }

    /// Returns the target with which a schedule hits the corresponding servers of another cluster.
    fn relative_target(&self, nodes: &[NodeId]) -> Target {
        let has_earlier_fault = !self.round.episode.lock().schedule.is_empty();
        match nodes {
            _ if has_earlier_fault && *self.round.run.last_hit.lock() == nodes => Target::Same,
            _ if nodes.len() == self.order.len() => Target::All,
            [node] if self.view.leader() == Some(node) => Target::Leader,
            [_] => Target::Follower,
            _ => Target::Nodes(nodes.to_vec()),
        }
    }

    /// Numbers a fault that is about to be injected.
    pub(super) fn begin(
        &mut self,
        planned: ScheduledFault,
        target: &FaultTarget,
    ) -> ScheduledFault {
        if !self.active.is_empty() {
            self.needs_scenario();
        }
        self.needs_verification |= planned.kind != FaultKind::Transfer;
        self.is_view_current = false;
        self.round.run.last_hit.lock().clone_from(&target.nodes);
        self.round.schedule(planned, false)
    }

    /// Keeps an injected fault until a step heals it.
    pub(super) fn keep(
        &mut self,
        started: Option<(Injection, Instant)>,
        label: Option<String>,
        target: Names,
    ) -> Played {
        let Some((injection, since)) = started else {
            if *self.round.run.stop.borrow() {
                return Err(Halt::Stopped);
            }
            let summary = self.round.run.summary.lock();
            let error = summary.failed.last().map(|(_, error)| error.as_str());
            return Err(Halt::Abandoned(format!(
                "a fault failed: {}",
                error.unwrap_or_default()
            )));
        };
        self.setbacks.has_lost_power |= injection.fault.kind == FaultKind::PowerLoss;
        if injection.fault.kind == FaultKind::Wipe {
            self.setbacks
                .wiped
                .extend_from_slice(&injection.target.nodes);
        }
        self.evidence
            .record_fault(&injection, self.round.run.ctx.clock.now());
        self.active.push(Active {
            label,
            target,
            injection,
            since,
            settings: BTreeMap::new(),
        });
        Ok(())
    }

    pub(super) async fn hold_requests(&mut self, step: &step::HoldRequests) -> Played {
        let link = Link {
            from: self.server(&step.from).await?,
            to: self.server(&step.to).await?,
        };
        let healed = self.take_active(&step.healing).await?;
        let (round, (armed, is_armed)) = (self.round, oneshot::channel());
        let target = FaultTarget {
            links: vec![link.clone()],
            ..FaultTarget::for_serving_nodes(vec![link.to.clone()], &self.view)
        };
        self.needs_scenario();
        let injection = Injection {
            fault: self.begin(
                ScheduledFault::new(FaultKind::Hold, Target::Follower, 0),
                &target,
            ),
            nemesis: Box::new(HoldRequests {
                link: link.clone(),
                min_bytes: step.min_bytes.max(1),
                timeout: self.timeout(),
                armed: Some(armed),
            }),
            target,
            variant: Some(hold_requests::VARIANT),
            may_exit: false,
        };
        let provoke = async {
            let _ = is_armed.await;
            (round.load).order(
                vec![link.from.clone()],
                RequestKind::Write,
                Goal::Sent(WRITES_TO_HOLD),
            );
            for active in healed {
                self.heal_one(active).await?;
            }
            Result::Ok(())
        };
        let (started, provoked) = tokio::join!(round.run.start(injection, || ()), provoke);
        round.load.cancel();
        provoked?;
        self.evidence
            .record_held(&step.label, link, round.run.ctx.clock.now());
        self.keep(started?, Some(step.label.clone()), step.to.clone())
    }

    pub(super) async fn take_over(&mut self, step: &step::Takeover) -> Played {
        let node = self.server(&step.from).await?;
        let target = FaultTarget {
            hit_leader: true,
            ..FaultTarget::for_serving_nodes(vec![node.clone()], &self.view)
        };
        self.needs_scenario();
        let stalled = if step.background {
            // A successor that loses the contest is right to exit.
            self.round.run.unwatched.lock().extend([node]);
            Stalled::Successor
        } else {
            Stalled::Predecessor
        };
        let injection = Injection {
            fault: self.begin(
                ScheduledFault::new(FaultKind::Takeover, Target::One, 0),
                &target,
            ),
            nemesis: Box::new(Takeover::new(stalled, self.round.load.clone())),
            target,
            variant: None,
            may_exit: step.background,
        };
        let started = self.round.run.start(injection, || ()).await?;
        self.keep(started, Some(step.label.clone()), step.from.clone())
    }

    pub(super) async fn join(&mut self, names: &Names) -> Played {
        let ctx = self.round.run.ctx;
        let nodes = self.servers(names).await?;
        let abandon = |error: crate::Error| Halt::Abandoned(error.to_string());
        self.needs_scenario();
        for Active { injection, .. } in &mut self.active {
            if let (FaultKind::Members | FaultKind::Wipe, [node]) =
                (injection.fault.kind, &injection.target.nodes[..])
                && nodes.contains(node)
            {
                injection
                    .nemesis
                    .prepare_healing(ctx)
                    .await
                    .map_err(abandon)?;
                ctx.running_or_started(node).await.map_err(abandon)?;
            }
        }
        // The view must not keep a response of their predecessors.
        self.query(&[]).await
    }

    /// Returns the next of the plan's own faults, unless the round leaves its kind out.
    pub(super) fn next_other_fault(&self) -> Option<ScheduledFault> {
        let (round, used) = (self.round, &mut *self.round.other_faults_used.lock());
        let mut fault = round.run.plan.faults.iter().cycle().nth(*used)?.clone();
        *used += 1;
        (fault.number, fault.start_ms, fault.pause_ms) = (0, 0, 0);
        if round.stream.lock().below(TURNS.into()) == 0 {
            // The long faults get about as much time as all others together.
            fault.duration_ms *= u64::from(TURNS);
        } else if stops_servers(fault.kind) && fault.kind != FaultKind::Pause {
            fault.duration_ms = 0;
        }
        Some(fault).filter(|fault| !round.omitted.kinds.contains(&fault.kind))
    }

    pub(super) async fn run_scheduled(&mut self, fault: ScheduledFault) -> Played {
        if !self.is_view_current {
            self.refresh().await?;
        }
        (self.needs_verification, self.is_view_current) = (true, false);
        let group = [self.round.schedule(fault, false)];
        Ok(self.round.run.run_group(&group, self.view.clone()).await?)
    }

    pub(super) async fn heal(&mut self, names: &Names) -> Played<Acted> {
        let healed = self.take_active(names).await?;
        if healed.is_empty() {
            self.note_idle_heal(names);
            return Ok(Acted::No);
        }
        for active in healed {
            self.heal_one(active).await?;
        }
        Ok(Acted::Yes)
    }

    /// Tells the author of a scenario that a `heal` had no effect. The built-in ones heal servers that may not be down.
    fn note_idle_heal(&self, names: &Names) {
        let own = self.round.explorer.repeated_scenario();
        if own.is_some_and(|own| Scenario::included(own.name()).is_none()) {
            let mut summary = self.round.run.summary.lock();
            summary.idle_heals.insert(names.0.join(", "));
        }
    }

    /// Resolves the names of a healing. A role that is the target of an active fault means the servers of that fault,
    /// because the fault may have cost them the role, or left the cluster without a leader.
    async fn servers_to_heal(&mut self, names: &Names) -> Played<Vec<NodeId>> {
        let (mut nodes, mut others) = (Vec::new(), names.clone());
        for active in self.active.iter().filter(|active| active.label.is_none()) {
            let target = &active.target;
            let has_role = target.has(LEADER) || target.has(FOLLOWERS);
            if has_role && target.0.iter().all(|name| names.has(name)) {
                nodes.extend(active.injection.target.nodes.iter().cloned());
                let is_role = |name: &str| [LEADER, FOLLOWERS].contains(&name);
                others.0.retain(|name| !(is_role(name) && target.has(name)));
            }
        }
        nodes.extend(self.servers(&others).await?);
        Ok(nodes)
    }

    /// Removes the faults with these labels, and the unlabelled ones of these servers, from the active faults.
    pub(super) async fn take_active(&mut self, names: &Names) -> Played<Vec<Active>> {
        let nodes = self.servers_to_heal(names).await?;
        // Any healing may give a started server the quorum that it has been waiting for.
        self.forget_restart_times();
        let is_named = |active: &mut Active| match &active.label {
            Some(label) => names.has(label),
            // A task is not a fault of its target.
            None if active.injection.fault.kind == FaultKind::Maintenance => names.has(ALL),
            None => active
                .injection
                .target
                .nodes
                .iter()
                .all(|node| nodes.contains(node)),
        };
        let taken = Vec::from_iter(self.active.extract_if(.., is_named));
        for active in &taken {
            let faults = &mut self.round.episode.lock().schedule;
            let number = active.injection.fault.number;
            if let Some(fault) = faults.iter_mut().find(|fault| fault.number == number) {
                fault.duration_ms = fault
                    .duration_ms
                    .max(active.since.elapsed().as_millis() as u64);
            }
        }
        Ok(taken)
    }

    /// Keeps the starts that are under way from being timed.
    pub(super) fn forget_restart_times(&mut self) {
        (self.restarting.iter_mut()).for_each(|restart| restart.since = None);
    }

    pub(super) async fn heal_one(&mut self, active: Active) -> Result<()> {
        let run = self.round.run;
        self.is_view_current = false;
        self.tasks_at_stop.clear();
        let must_settle = self.prepare_end_of_task(&active).await?;
        let Active {
            injection,
            settings,
            ..
        } = active;
        run.announce_healing(&injection).await?;
        if !kills(&injection) {
            // If a crashed server has not returned, there is no majority that could add a member.
            let limit = (!must_settle && !run.unhealed.lock().is_empty()).then_some(RETRY_TIMEOUT);
            let exiting = if injection.may_exit {
                injection.target.nodes.clone()
            } else {
                Vec::new()
            };
            self.finish_healing(injection, limit).await?;
            run.unwatched.lock().retain(|node| !exiting.contains(node));
            return Ok(());
        }
        self.setbacks.has_restarted = true;
        if injection.fault.kind == FaultKind::LoseEverything && needs_restore(run.ctx) {
            // The healing starts the servers. Before it has restored their data, they would serve an empty store.
            return self.finish_healing(injection, None).await;
        }
        self.start_servers(&injection.target.nodes, &settings).await;
        let since = self.restarting.is_empty().then(Instant::now);
        self.restarting.push(Restarting { injection, since });
        Ok(())
    }

    async fn finish_healing(&self, injection: Injection, limit: Option<Duration>) -> Result<()> {
        let run = self.round.run;
        match run.heal(injection, limit).await? {
            Some((unhealed, error)) => run.leave_unhealed(unhealed, &error).await,
            None => Ok(()),
        }
    }

    /// Records the faults whose servers respond in the current view as healed.
    pub(super) async fn complete_restarts(&mut self) -> Result<()> {
        let view = &self.view;
        let responds = |restart: &mut Restarting| {
            let nodes = &restart.injection.target.nodes;
            nodes.iter().all(|node| view.status(node).is_some())
        };
        for restart in Vec::from_iter(self.restarting.extract_if(.., responds)) {
            if let Some(since) = restart.since {
                (self.round.explorer.state().pace).record_start(since.elapsed());
            }
            self.finish_healing(restart.injection, None).await?;
        }
        Ok(())
    }

    /// Waits for the servers that have been started.
    pub(super) async fn finish_restarts(&mut self) -> Result<()> {
        for restart in std::mem::take(&mut self.restarting).into_iter().rev() {
            self.finish_healing(restart.injection, None).await?;
        }
        Ok(())
    }

    /// Heals all faults, and leaves the load to the spec. A task settles under the load that it was started with.
    pub(super) async fn heal_all(&mut self) -> Result<()> {
        let waiting = self.begin_healing().await?;
        let load = &self.round.load;
        if self.tasks.is_empty() {
            load.set_load(None)
        } else {
            load.end_pause()
        }
        self.complete_healing(waiting).await?;
        load.set_load(None);
        Ok(())
    }

    /// Heals all faults, and leaves the load as it is.
    pub(super) async fn heal_faults(&mut self) -> Result<()> {
        let waiting = self.begin_healing().await?;
        self.complete_healing(waiting).await
    }

    /// Heals the links first, and starts all servers without waiting for any. Returns the faults that need the whole cluster.
    async fn begin_healing(&mut self) -> Result<Vec<Active>> {
        self.round.load.cancel();
        let mut active = std::mem::take(&mut self.active);
        let waits_for_cluster = |active: &mut Active| {
            matches!(
                active.injection.fault.kind,
                FaultKind::Transfer | FaultKind::Members | FaultKind::Wipe | FaultKind::Maintenance
            )
        };
        let last = Vec::from_iter(active.extract_if(.., waits_for_cluster));
        active.sort_by_key(|active| kills(&active.injection));
        for active in active {
            self.heal_one(active).await?;
        }
        Ok(last)
    }

    async fn complete_healing(&mut self, waiting: Vec<Active>) -> Result<()> {
        self.finish_restarts().await?;
        // The tasks come last, since they may need every member.
        for active in waiting
            .into_iter()
            .sorted_by_key(|active| active.injection.fault.kind == FaultKind::Maintenance)
        {
            self.heal_one(active).await?;
        }
        Ok(())
    }

    pub(super) fn active_on(&self, node: &NodeId) -> impl Iterator<Item = &Injection> {
        let injections = self.active.iter().map(|active| &active.injection);
        injections.filter(move |injection| injection.target.nodes.contains(node))
    }

    /// Returns whether an active fault has killed this node's server.
    pub(super) fn is_down(&self, node: &NodeId) -> bool {
        self.active_on(node).any(kills)
    }

    /// Returns whether an active fault keeps this node's server from responding.
    pub(super) fn is_silenced(&self, node: &NodeId) -> bool {
        (self.active_on(node))
            .any(|injection| stops_servers(injection.fault.kind) || kills(injection))
    }
}

fn kills(injection: &Injection) -> bool {
    matches!(
        injection.fault.kind,
        FaultKind::Kill | FaultKind::Stop | FaultKind::PowerLoss | FaultKind::LoseEverything
    )
}
