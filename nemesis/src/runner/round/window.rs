//! A window is the interval in which some servers are in one phase. Their sites are armed, and the sites that they pass
//! are recorded.

use super::Round;
use super::unsynced::CaughtUp;
use crate::crash_point::trap::Trap;
use crate::explore::sites::Choice;
use crate::explore::{Action, Phase, Role, Site};
use crate::runner::{SETTLE_POLL_INTERVAL, stopped};
use crate::servers::STATUS_TIMEOUT;
use crate::{Result, View, disks};
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::Point;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep};

/// Maximum time for which a follower's catch-up is watched. The observer decides whether it is stuck.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a catch-up is watched if the store reports no applied index.
const BLIND_CATCH_UP_TIME: Duration = Duration::from_secs(2);
/// A phase is watched for this much longer, since servers clean up after they report that they are done.
const CLEANUP_TIME: Duration = Duration::from_millis(40);

pub(super) struct Window {
    pub phase: Phase,
    pub nodes: Vec<(NodeId, Role)>,
    /// Whether only new and rare sites are armed.
    pub only_rare: bool,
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
    /// When the server has also applied this index.
    Applied(u64),
}

/// A node that is frozen at a site.
pub(super) struct Reached {
    pub node: NodeId,
    pub site: Site,
    pub action: Action,
}

impl Window {
    fn new(phase: Phase, nodes: Vec<(NodeId, Role)>, end: End) -> Self {
        Self {
            phase,
            nodes,
            only_rare: false,
            is_degraded: false,
            is_on_victim: false,
            action: None,
            end,
            armed: None,
        }
    }

    pub fn steady(view: &View, idle: Option<Duration>) -> Self {
        Self {
            only_rare: idle.is_some(),
            ..Self::new(Phase::Steady, roles(view), End::After(idle))
        }
    }

    pub fn steady_without(view: &View, removed: &NodeId) -> Self {
        let mut window = Self::steady(view, None);
        window.nodes.retain(|(node, _)| node != removed);
        window.is_degraded = true;
        window
    }

    pub fn power_loss(view: &View, node: &NodeId, is_on_victim: bool) -> Self {
        let mut window = Self::steady(view, None);
        window.nodes.retain(|(other, _)| other == node);
        (window.action, window.is_on_victim) = (Some(Action::PowerLoss), is_on_victim);
        window
    }

    pub fn maintenance(
        view: &View,
        armed: oneshot::Sender<()>,
        is_done: watch::Receiver<bool>,
    ) -> Self {
        Self {
            armed: Some(armed),
            ..Self::new(Phase::Maintenance, roles(view), End::Signal(is_done))
        }
    }

    pub fn recovery(node: NodeId) -> Self {
        Self::new(Phase::Recovery, vec![(node, Role::Server)], End::Healed)
    }

    pub fn catch_up(node: NodeId, role: Role, goal: u64) -> Self {
        Self::new(Phase::CatchUp, vec![(node, role)], End::Applied(goal))
    }

    pub fn join(node: NodeId, goal: u64) -> Self {
        Self {
            is_degraded: true,
            ..Self::new(Phase::Join, vec![(node, Role::Server)], End::Applied(goal))
        }
    }

    /// Returns the window that continues this catch-up after a fault, or `None` if this is not a catch-up.
    pub fn continued(&self) -> Option<Self> {
        let End::Applied(goal) = self.end else {
            return None;
        };
        Some(Self::new(
            self.phase,
            self.nodes.clone(),
            End::Applied(goal),
        ))
    }
}

pub(super) fn roles(view: &View) -> Vec<(NodeId, Role)> {
    let nodes = view.nodes();
    let role = |node: &NodeId| match view.leader() {
        Some(leader) if nodes.len() > 1 && leader == node => Role::Leader,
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
    pub(super) async fn arm(&self, window: &mut Window, trap: &mut Trap<'_>) -> Result<Choice> {
        let (phase, roles) = (
            window.phase,
            Vec::from_iter(window.nodes.iter().map(|(_, role)| *role)),
        );
        let mut actions = self.actions.clone();
        actions.retain(|action| !window.is_degraded || *action != Action::PowerLossAll);
        let (choice, has_seen) = {
            let sites = &mut self.explorer.state().sites;
            let has_seen = sites.has_seen(phase);
            if let Some(action) = window.action {
                (sites.everywhere(phase, action), has_seen)
            } else if window.only_rare || !has_seen {
                (Choice::only_rare(phase), has_seen)
            } else {
                (
                    sites.choose(phase, &roles, &actions, &mut self.stream.lock()),
                    true,
                )
            }
        };
        // A frequent site is hit on the node that is armed first.
        self.stream.lock().shuffle(&mut window.nodes);
        for (node, _) in &window.nodes {
            self.drain_points(node).await?;
        }
        trap.skips = choice.skips;
        for (node, role) in window.nodes.iter().filter(|_| has_seen) {
            let (listed, unarmed) = {
                let sites = &self.explorer.state().sites;
                (
                    sites.armed_if_full(&choice, *role),
                    sites.unarmed(&choice, *role),
                )
            };
            match listed {
                Some(points) => trap.arm(node, points).await?,
                None => trap.arm_all_except(node, unarmed).await?,
            }
        }
        if let Some(armed) = window.armed.take() {
            let _ = armed.send(());
        }
        Ok(choice)
    }

    /// Waits until a node is frozen at a site, or the window ends. `is_healed` becomes true when the previous fault is
    /// over.
    pub(super) async fn watch(
        &self,
        window: &Window,
        choice: &Choice,
        trap: &Trap<'_>,
        is_healed: watch::Receiver<bool>,
    ) -> Result<Option<Reached>> {
        let began = Instant::now();
        let frozen = tokio::select! {
            biased;
            () = stopped(self.run.stop.clone()) => None,
            node = trap.await_freeze() => Some(node?),
            // Poll once more, because a slow machine may not have reported its freeze yet.
            () = self.await_end(window, choice, is_healed) => trap.first_frozen().await?,
        };
        let disk = frozen
            .as_ref()
            .map(|node| disks::for_node(self.run.ctx, node));
        let freeze = match disk {
            Some(disk) => disks::run_blocking(&disk?, |disk| disk.frozen()).await??,
            None => None,
        };
        let passes_before = self.explorer.state().sites.passes(window.phase);
        let last_rare = self.record_passes(window.phase, &window.nodes).await;
        if window.phase == Phase::CatchUp {
            let (node, faults) = (window.nodes[0].0.clone(), self.episode.lock().faults.len());
            *self.caught_up.lock() =
                last_rare
                    .filter(|_| frozen.is_none())
                    .map(|site| CaughtUp { node, site, faults });
        }
        let sites = &mut self.explorer.state().sites;
        if window.phase == Phase::Steady {
            sites.record_steady_time(began.elapsed());
        }
        let node = window
            .nodes
            .iter()
            .find(|(node, _)| Some(node) == frozen.as_ref());
        let Some(((node, role), freeze)) = node.zip(freeze) else {
            // A task without file operations of its own gives no information about the sites of the other tasks.
            if window.phase != Phase::Maintenance || sites.passes(window.phase) > passes_before {
                sites.record_miss(choice);
            }
            return Ok(None);
        };
        let site = sites.site(window.phase, *role, &freeze.point);
        let (node, action) = (node.clone(), choice.action_at(&site));
        Ok(Some(Reached { node, site, action }))
    }

    async fn await_end(&self, window: &Window, choice: &Choice, is_healed: watch::Receiver<bool>) {
        stopped(is_healed).await;
        match &window.end {
            End::After(time) => {
                let overdue = self.explorer.state().sites.steady_wait(choice);
                sleep(time.unwrap_or(overdue)).await;
            }
            End::Signal(is_done) => stopped(is_done.clone()).await,
            End::Healed => {}
            End::Applied(goal) => {
                let caught_up = self.await_applied(&window.nodes[0].0, *goal);
                let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await;
            }
        }
        sleep(CLEANUP_TIME).await;
    }

    /// Returns when the server has applied this index, or has exited.
    async fn await_applied(&self, node: &NodeId, goal: u64) {
        let ctx = self.run.ctx;
        if goal == 0 {
            return sleep(BLIND_CATCH_UP_TIME).await;
        }
        while !matches!(ctx.running(node).await, Ok(None)) {
            let status = ctx.status(node, STATUS_TIMEOUT).await;
            if status.is_ok_and(|status| status.applied.or(status.commit) >= Some(goal)) {
                return;
            }
            sleep(SETTLE_POLL_INTERVAL / 2).await;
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

    async fn drain_points(&self, node: &NodeId) -> Result<Vec<(Point, u64)>> {
        Ok(
            disks::run_blocking(&disks::for_node(self.run.ctx, node)?, |disk| {
                disk.drain_points()
            })
            .await??,
        )
    }
}
