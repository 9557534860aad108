//! A window is the interval in which some servers are in one phase. Their sites are armed, and the sites that they pass
//! are recorded.

use super::Round;
use super::bursts::REQUESTS_FOR_FUNCTIONS;
use super::chain::Chain;
use super::unsynced::CaughtUp;
use crate::cluster::servers::STATUS_TIMEOUT;
use crate::explore::pace::{
    GRACE_TIME, POINT_TIMEOUT, SETTLING_TIME, SLOW_POLL_INTERVAL, SNAPSHOT_TIME, WARM_UP,
    poll_pause,
};
use crate::explore::sites::{Choice, Scope};
use crate::explore::{Action, Phase, Role, Site};
use crate::faults::lag::Witness;
use crate::points::{PointSource, Selection, Trap, source};
use crate::runner::stopped;
use crate::scenario::draw::SnapshotRate;
use crate::scenario::step::PlannedHit;
use crate::{Result, View};
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::Point;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep};

/// Maximum time to wait for the log line of a snapshot transfer. A NATS server needs over a second just to reconnect.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Window {
    pub phase: Phase,
    pub nodes: Vec<(NodeId, Role)>,
    scope: Scope,
    /// Whether a member is out of the cluster, so that faults must avoid its node.
    pub is_degraded: bool,
    /// Whether the window's node is the target of the previous fault.
    pub is_on_victim: bool,
    /// If set, this action is injected at the first site that is reached.
    action: Option<Action>,
    end: End,
    /// Notified when the sites are armed.
    armed: Option<oneshot::Sender<()>>,
}

enum End {
    /// After this time, or else when the awaited sites are overdue.
    After(Option<Duration>),
    Signal(watch::Receiver<bool>),
    /// When the previous fault is healed.
    Healed,
    /// When the server reports its status, or after this time.
    Responds(Duration),
    /// When the server has also applied this index.
    Applied(u64),
    /// When one of the window's servers leads, or after this time.
    Elected(Duration),
}

/// What a window injects.
pub(super) enum Armed {
    Chosen(Choice),
    Planned(PlannedHit),
    /// This action hits the next point, whichever that is.
    Anywhere(Action),
    /// This action hits the first of these functions that is entered.
    Functions(Action, Vec<Point>),
    Nothing,
}

/// A node that is frozen at a site.
pub(super) struct Reached {
    pub node: NodeId,
    pub site: Site,
    pub action: Action,
}

impl Reached {
    pub fn is_after_rename(&self) -> bool {
        !self.site.point.is_before() && self.site.point.operation() == "rename"
    }
}

impl Window {
    fn new(phase: Phase, nodes: Vec<(NodeId, Role)>, end: End) -> Self {
        Self {
            phase,
            nodes,
            scope: Scope::All,
            is_degraded: false,
            is_on_victim: false,
            action: None,
            end,
            armed: None,
        }
    }

    pub fn steady(nodes: Vec<(NodeId, Role)>, idle: Option<Duration>) -> Self {
        Self {
            scope: idle.map_or(Scope::All, |_| Scope::Rare),
            ..Self::new(Phase::Steady, nodes, End::After(idle))
        }
    }

    /// Returns a window in which the next file operation of a node gets this action.
    pub fn next_point(view: &View, node: &NodeId, action: Action, is_on_victim: bool) -> Self {
        Self {
            action: Some(action),
            is_on_victim,
            ..Self::steady(roles(view, std::slice::from_ref(node)), None)
        }
    }

    /// Makes a steady window last until a task or a shutdown is done.
    pub fn until_done(
        self,
        phase: Phase,
        armed: oneshot::Sender<()>,
        is_done: watch::Receiver<bool>,
    ) -> Self {
        Self {
            phase,
            end: End::Signal(is_done),
            armed: Some(armed),
            ..self
        }
    }

    /// Makes a catch-up stop at its first operation of ordinary work.
    pub fn before_ordinary_work(self) -> Self {
        Self {
            scope: Scope::Ordinary,
            ..self
        }
    }

    pub fn election(nodes: &[NodeId], timeout: Duration) -> Self {
        let nodes = nodes.iter().map(|node| (node.clone(), Role::Server));
        Self::new(Phase::Election, nodes.collect(), End::Elected(timeout))
    }

    pub fn truncation(node: NodeId, goal: u64) -> Self {
        Self::new(
            Phase::Truncation,
            vec![(node, Role::Server)],
            End::Applied(goal),
        )
    }

    pub fn recovery(node: NodeId) -> Self {
        Self::new(Phase::Recovery, vec![(node, Role::Server)], End::Healed)
    }

    /// Returns a recovery whose server has been started, but that no healing waits for.
    pub fn start(node: NodeId, timeout: Duration) -> Self {
        Self {
            end: End::Responds(timeout),
            ..Self::recovery(node)
        }
    }

    pub fn catch_up(node: NodeId, role: Role, goal: u64) -> Self {
        Self::new(Phase::CatchUp, vec![(node, role)], End::Applied(goal))
    }

    pub fn join(node: NodeId, goal: u64) -> Self {
        Self::new(Phase::Join, vec![(node, Role::Server)], End::Applied(goal))
    }

    /// Returns the window that follows a crash of this node: the rest of its catch-up, or else its recovery.
    pub fn after_crash(self, node: NodeId, scope: Scope) -> Self {
        let next = match self.end {
            End::Applied(goal) => Self::new(self.phase, self.nodes, End::Applied(goal)),
            _ => Self::recovery(node),
        };
        Self {
            scope,
            is_degraded: self.is_degraded,
            ..next
        }
    }
}

/// Returns these nodes with their roles.
pub(super) fn roles(view: &View, nodes: &[NodeId]) -> Vec<(NodeId, Role)> {
    let role = |node: &NodeId| match view.leader() {
        Some(leader) if view.nodes().len() > 1 && leader == node => Role::Leader,
        Some(leader) if leader != node => Role::Follower,
        _ => Role::Server,
    };
    nodes
        .iter()
        .map(|node| (node.clone(), role(node)))
        .collect()
}

impl Round<'_, '_> {
    /// Opens a window, and returns the injection to make in it.
    pub(super) async fn arm(
        &self,
        window: &mut Window,
        trap: &mut Trap<'_>,
        chain: &mut Chain,
    ) -> Result<Armed> {
        // A frequent site is hit on the node that is armed first.
        self.stream.lock().shuffle(&mut window.nodes);
        self.discard_passes(&window.nodes).await;
        let armed = match (window.action, &mut chain.planned) {
            (Some(action), _) => {
                trap.add(&window.nodes[0].0, Selection::AllExcept(Vec::new()))
                    .await?;
                Armed::Anywhere(action)
            }
            (None, Some(planned)) => match planned.pop_front() {
                Some(hit) => self.arm_planned(window, trap, hit).await?,
                None => Armed::Nothing,
            },
            (None, None) if chain.is_at_functions => {
                self.arm_functions(window, trap, &chain.actions).await?
            }
            (None, None) => self.arm_least_tried(window, trap, &chain.actions).await?,
        };
        if let Some(armed) = window.armed.take() {
            let _ = armed.send(());
        }
        Ok(armed)
    }

    async fn arm_functions(
        &self,
        window: &Window,
        trap: &mut Trap<'_>,
        actions: &[Action],
    ) -> Result<Armed> {
        let catalog = self.explorer.state().functions.catalog.clone();
        let action = self.stream.lock().pick(actions).copied();
        let Some((catalog, action)) = catalog.zip(action) else {
            return Ok(Armed::Nothing);
        };
        let reached = catalog.reached();
        let mut points = {
            let functions = &self.explorer.state().functions;
            functions.choose(&reached, window.phase, action, &mut self.stream.lock())
        };
        points.retain(|point| {
            !self
                .explorer
                .round()
                .avoided
                .has_injection(action, window.phase, point)
        });
        let mut nodes = &window.nodes[..];
        if window.phase == Phase::Steady && self.load.is_in_bursts() {
            // The leader enters most functions first, and each of its crashes costs an election.
            nodes = &nodes[..1];
            self.load.burst(REQUESTS_FOR_FUNCTIONS);
        }
        for (node, _) in nodes {
            trap.arm(node, points.clone()).await?;
        }
        Ok(Armed::Functions(action, points))
    }

    async fn arm_least_tried(
        &self,
        window: &Window,
        trap: &mut Trap<'_>,
        actions: &[Action],
    ) -> Result<Armed> {
        let roles = Vec::from_iter(window.nodes.iter().map(|(_, role)| *role));
        let scope = match (window.phase, window.scope, self.explorer.round().snapshots) {
            (Phase::Steady, Scope::All, SnapshotRate::Rare) => Scope::Frequent,
            (_, scope, _) => scope,
        };
        let choice = {
            let sites = &self.explorer.state().sites;
            if !sites.is_ready(window.phase) || actions.is_empty() {
                return Ok(Armed::Nothing);
            }
            sites.choose(
                (window.phase, scope),
                &roles,
                actions,
                &mut self.stream.lock(),
            )
        };
        trap.skips = choice.skips;
        for (node, role) in &window.nodes {
            let selection = self.explorer.state().sites.selection(&choice, *role);
            trap.add(node, selection).await?;
        }
        Ok(Armed::Chosen(choice))
    }

    /// Waits until a node is frozen at a site, or the window ends. `is_healed` becomes true when the previous fault is
    /// over.
    pub(super) async fn watch(
        &self,
        window: &Window,
        armed: &Armed,
        trap: &Trap<'_>,
        is_healed: Option<watch::Receiver<bool>>,
    ) -> Result<Option<Reached>> {
        let frozen = tokio::select! {
            biased;
            () = stopped(self.run.stop.clone()) => None,
            node = trap.await_freeze() => Some(node?),
            // Poll once more, because a slow machine may not have reported its freeze yet.
            () = self.await_end(window, armed, is_healed) => trap.first_frozen().await?,
        };
        let freeze = match &frozen {
            Some(node) => source(self.run.ctx, node)?.hit().await?,
            None => None,
        };
        let passes_before = self.explorer.state().sites.passes(window.phase);
        let last_rare = self.record_passes(window.phase, &window.nodes).await;
        if window.phase == Phase::CatchUp {
            let (node, faults) = (
                window.nodes[0].0.clone(),
                self.episode.lock().schedule.len(),
            );
            *self.caught_up.lock() =
                last_rare
                    .filter(|_| frozen.is_none())
                    .map(|site| CaughtUp { node, site, faults });
        }
        if let (Armed::Functions(action, points), None) = (armed, &freeze) {
            (self.explorer.state().functions).record_miss(points, window.phase, *action);
        }
        let sites = &mut self.explorer.state().sites;
        let node = window
            .nodes
            .iter()
            .find(|(node, _)| Some(node) == frozen.as_ref());
        let Some(((node, role), freeze)) = node.zip(freeze) else {
            // A task without file operations of its own gives no information about the sites of the other tasks.
            if let Armed::Chosen(choice) = armed
                && (window.phase != Phase::Maintenance
                    || sites.passes(window.phase) > passes_before)
            {
                sites.record_miss(choice);
            }
            return Ok(None);
        };
        let site = sites.site(window.phase, *role, &freeze.point);
        let (site, action) = match armed {
            Armed::Chosen(choice) => {
                let action = sites.action_at(choice, &site, &mut self.stream.lock());
                (site, action)
            }
            Armed::Planned(hit) if hit.at.has_any_path() => (site, hit.action),
            Armed::Planned(hit) => (hit.site(), hit.action),
            Armed::Anywhere(action) | Armed::Functions(action, _) => (site, *action),
            Armed::Nothing => return Ok(None),
        };
        // A point may have been armed by a pattern.
        if sites.avoided.has_injection(action, site.phase, &site.point) {
            return Ok(None);
        }
        let node = node.clone();
        Ok(Some(Reached { node, site, action }))
    }

    async fn await_end(
        &self,
        window: &Window,
        armed: &Armed,
        is_healed: Option<watch::Receiver<bool>>,
    ) {
        if let Some(is_healed) = is_healed {
            stopped(is_healed).await;
        }
        match &window.end {
            End::After(None) if matches!(armed, Armed::Functions(..)) => {
                let _ = tokio::time::timeout(SNAPSHOT_TIME, self.await_end_of_burst()).await;
            }
            End::After(time) => {
                let overdue = match armed {
                    Armed::Chosen(choice) => self.explorer.state().sites.steady_wait(choice),
                    Armed::Planned(_) | Armed::Anywhere(_) => POINT_TIMEOUT,
                    Armed::Functions(..) | Armed::Nothing => Duration::ZERO,
                };
                sleep(time.unwrap_or(overdue)).await;
            }
            End::Signal(is_done) => stopped(is_done.clone()).await,
            End::Healed => {}
            End::Responds(timeout) => {
                let status = || {
                    self.run
                        .ctx
                        .brief_status(&window.nodes[0].0, STATUS_TIMEOUT)
                };
                let _ = crate::until(*timeout, SLOW_POLL_INTERVAL, status).await;
            }
            End::Elected(timeout) => {
                let _ = tokio::time::timeout(*timeout, self.await_election(window)).await;
            }
            // Without indexes, a server gets as long as a new cluster does.
            End::Applied(0) => {
                tokio::join!(sleep(WARM_UP), self.await_logged_transfer(window));
            }
            End::Applied(goal) => {
                // The observer decides whether the server is stuck.
                let caught_up = self.await_applied(&window.nodes[0].0, *goal);
                let _ = tokio::time::timeout(POINT_TIMEOUT, caught_up).await;
            }
        }
        sleep(SETTLING_TIME).await;
    }

    /// Returns when one of the window's servers leads.
    async fn await_election(&self, window: &Window) {
        let mut others = self.run.ctx.node_ids();
        others.retain(|other| window.nodes.iter().all(|(node, _)| node != other));
        let began = Instant::now();
        while View::brief(self.run.ctx, &others).await.leader().is_none() {
            sleep(poll_pause(SLOW_POLL_INTERVAL, began.elapsed())).await;
        }
    }

    /// Returns when a store that logs its snapshot transfers has logged one for a catch-up, or evidently needs none.
    async fn await_logged_transfer(&self, window: &Window) {
        if window.phase != Phase::CatchUp {
            return;
        }
        let Ok(witness) = Witness::new(self.run.ctx, &window.nodes[0].0).await else {
            return;
        };
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        while witness.installed_count().await == Some(0) && Instant::now() < deadline {
            sleep(GRACE_TIME).await;
        }
    }

    /// Returns when the server has applied this index, or has exited.
    async fn await_applied(&self, node: &NodeId, goal: u64) {
        let ctx = self.run.ctx;
        while !matches!(ctx.running(node).await, Ok(None)) {
            let process = ctx.process(node);
            let status = ctx.status(node, STATUS_TIMEOUT).await.ok();
            let count = status
                .as_ref()
                .and_then(|status| status.snapshots_installed);
            if let Some((process, count)) = process.zip(count) {
                let installations = &mut self.installations.lock();
                installations.retain(|(other, _)| *other != process);
                installations.push((process, count));
            }
            if status.is_some_and(|status| status.applied.or(status.commit) >= Some(goal)) {
                return;
            }
            sleep(SLOW_POLL_INTERVAL).await;
        }
    }

    /// Records the points that these nodes have passed since the last query, skipping unreachable disks. Returns the
    /// last of them that only this phase passes.
    pub(super) async fn record_passes(
        &self,
        phase: Phase,
        nodes: &[(NodeId, Role)],
    ) -> Option<Site> {
        let mut last_rare = None;
        for (node, role) in nodes {
            match self.drain_points(node).await {
                Ok(passed) => {
                    let sites = &mut self.explorer.state().sites;
                    sites.observe(phase, *role, &passed);
                    let mut passed = passed
                        .iter()
                        .map(|(point, _)| sites.site(phase, *role, point));
                    last_rare = passed.rfind(|site| {
                        site.phase == phase && !sites.is_known_in(Phase::Steady, &site.point)
                    });
                }
                Err(error) => tracing::warn!(%node, %error, "cannot list the crash points"),
            }
        }
        last_rare
    }

    /// Forgets the points that these nodes have passed before a window. An unreachable disk fails when it is armed.
    pub(super) async fn discard_passes(&self, nodes: &[(NodeId, Role)]) {
        for (node, _) in nodes {
            let _ = self.drain_points(node).await;
        }
    }

    async fn drain_points(&self, node: &NodeId) -> Result<Vec<(Point, u64)>> {
        source(self.run.ctx, node)?.take_passes().await
    }

    /// Arms a point that is filled in, on the servers that have its role, or else on all of the window.
    async fn arm_planned(
        &self,
        window: &Window,
        trap: &mut Trap<'_>,
        mut hit: PlannedHit,
    ) -> Result<Armed> {
        let mut nodes = window.nodes.clone();
        let is_preferred = |(node, _): &(NodeId, Role)| hit.prefer.as_ref() == Some(node);
        if nodes.iter().any(|(_, role)| *role == hit.role) {
            // A task may always run on the same node, whatever its role.
            nodes.retain(|node| {
                node.1 == hit.role || window.phase == Phase::Maintenance && is_preferred(node)
            });
        }
        // Otherwise, which server passes the point is not up to the scenario.
        let all_pass_it = window.phase == Phase::Steady
            && !self.conditions.promises.is_partial
            && hit.at.function().is_none();

        if all_pass_it && nodes.iter().any(is_preferred) {
            nodes.retain(is_preferred);
        }
        // With a supplied sync, only a write that has not returned can be torn.
        let has_supplied_sync = self
            .explorer
            .round()
            .avoided
            .synced_writes()
            .next()
            .is_some();
        if has_supplied_sync && hit.at.has_any_path() && hit.action.base() == Action::TornWrite {
            hit.at = "after write **".parse().expect("it is a point");
        }
        trap.skips = hit.skip;
        for (node, _) in &nodes {
            trap.arm(node, vec![hit.at.clone()]).await?;
        }
        Ok(Armed::Planned(hit))
    }
}
