//! Cuts the power of a node that has closed a file without syncing it, before a later snapshot replaces that file.
//!
//! The power loss is injected at the next crash point. If the file is from a catch-up, a schedule cannot wait for that
//! point, because the follower also passes it before its snapshot. The schedule instead waits for the last point that
//! only a catch-up passes.

use super::Round;
use super::chain::{Chain, Chained};
use super::window::Window;
use crate::explore::pace::POINT_TIMEOUT;
use crate::explore::{Action, Site};
use crate::faults::disks;
use crate::{Result, Target, View};
use std::time::Duration;
use testbed::NodeId;

/// A catch-up that has completed.
pub(super) struct CaughtUp {
    pub node: NodeId,
    /// The last site of the catch-up that the steady phase does not also pass.
    pub site: Site,
    /// The number of faults in the episode until then.
    pub faults: usize,
}

impl Round<'_, '_> {
    /// Returns a node that has closed a file without syncing it. Unless `is_replay`, names that have been lost often
    /// enough are ignored.
    pub(super) async fn node_with_unsynced_files(&self, is_replay: bool) -> Result<Option<NodeId>> {
        let mut nodes = self.run.ctx.node_ids();
        // The last victim has most likely just written the file that matters.
        nodes.sort_by_key(|node| !self.run.last_hit.lock().contains(node));
        for node in nodes {
            let mut paths = self
                .closed_unsynced_files(&node)
                .await?
                .into_iter()
                .peekable();
            if is_replay && paths.peek().is_some()
                || self.explorer.state().sites.is_worth_losing(paths)
            {
                return Ok(Some(node));
            }
        }
        Ok(None)
    }

    /// Chooses the power loss for the unsynced files of a node. The other nodes would repair its loss, so if they have all
    /// left one of the same files unsynced, half of the power losses hit them too.
    pub(super) async fn choose_power_loss(&self, node: &NodeId) -> Result<Action> {
        if !self.actions.contains(&Action::PowerLossAll) || self.caught_up.lock().is_some() {
            return Ok(Action::PowerLoss);
        }
        let mut shared = self.closed_unsynced_files(node).await?;
        for other in self.run.ctx.node_ids() {
            let files = self.closed_unsynced_files(&other).await?;
            shared.retain(|path| files.contains(path));
        }
        let hits_all = !shared.is_empty() && self.stream.lock().coin();
        Ok(if hits_all {
            Action::PowerLossAll
        } else {
            Action::PowerLoss
        })
    }

    async fn closed_unsynced_files(&self, node: &NodeId) -> Result<Vec<String>> {
        let disk = disks::for_node(self.run.ctx, node)?;
        let Ok(Ok(files)) = disks::run_blocking(&disk, |disk| disk.unsynced_files()).await else {
            return Ok(Vec::new());
        };
        let closed = files.into_iter().filter(|(_, is_open)| !is_open);
        Ok(closed.map(|(path, _)| path).collect())
    }

    /// Crashes a server at its next file operation.
    pub(super) async fn crash_at_next_point(
        &self,
        node: &NodeId,
        action: Action,
        is_victim: bool,
        view: &View,
    ) -> Result<Chained> {
        let faults = self.episode.lock().schedule.len();
        let window = Window::next_point(view, node, action, is_victim);
        let only_this = Chain {
            is_at_functions: false,
            actions: Vec::new(),
            planned: Some([].into()),
            stays_down: false,
            stall: Duration::ZERO,
        };
        let chained = self.chain(window, None, view, only_this).await?;
        let precedes = |caught_up: &CaughtUp| caught_up.node == *node && caught_up.faults == faults;
        let caught_up = self.caught_up.lock().take().filter(precedes);
        *self.lost_after.lock() = caught_up.filter(|_| chained.victim.is_some());
        Ok(chained)
    }

    /// Moves the power loss that followed a catch-up to the end of that catch-up. Only a failed episode is changed, so
    /// that no site counts as survived without having been hit.
    pub(super) fn anchor_power_loss(&self, has_failed: bool) {
        self.caught_up.lock().take();
        let Some(CaughtUp { site, faults, .. }) =
            self.lost_after.lock().take().filter(|_| has_failed)
        else {
            return;
        };
        let episode = &mut *self.episode.lock();
        let Some([.., previous, power_loss]) = episode.schedule.get_mut(..=faults) else {
            return;
        };
        power_loss.start_ms = previous.end_ms();
        power_loss.wait_for(&site.point, &Target::Same, 0, POINT_TIMEOUT);
        if let Some(hit) = episode
            .hits
            .iter_mut()
            .find(|hit| hit.fault == power_loss.number)
        {
            hit.site = site;
        }
    }
}
