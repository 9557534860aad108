//! Cuts the power of a node that has closed a file without syncing it, before a later snapshot replaces that file.
//!
//! The power loss is injected at the next crash point. If the file is from a catch-up, a replay cannot wait for that
//! point, because the follower also passes it before its snapshot. The replay instead waits for the last point that
//! only a catch-up passes.

use super::window::Window;
use super::{Round, Victim};
use crate::explore::Site;
use crate::{Kind, Result, Target, View, disks};
use std::time::Duration;
use testbed::NodeId;

/// How long a replay waits for the crash point.
const REPLAY_WAIT: Duration = Duration::from_secs(15);

/// A catch-up that has completed.
pub(super) struct CaughtUp {
    pub node: NodeId,
    /// The last site of the catch-up that the steady phase does not also pass.
    pub site: Site,
    /// The number of faults in the episode until then.
    pub faults: usize,
}

impl Round<'_, '_> {
    pub(super) async fn lose_unsynced_files(
        &self,
        victim: Option<Victim>,
    ) -> Result<Option<Victim>> {
        if victim.as_ref().is_some_and(|victim| victim.swallowed_error)
            || self.omitted.contains(&Kind::PowerLoss)
            || !self.run.unhealed.lock().is_empty()
        {
            return Ok(victim);
        }
        for node in self.run.ctx.node_ids() {
            let Ok(Ok(files)) =
                disks::run_blocking(&disks::for_node(self.run.ctx, &node)?, |disk| {
                    disk.unsynced_files()
                })
                .await
            else {
                continue;
            };
            let closed = files
                .into_iter()
                .filter(|(_, is_open)| !is_open)
                .map(|(path, _)| path);
            if self.explorer.state().sites.is_worth_losing(closed) {
                let view = View::take(self.run.ctx).await;
                let is_victim = victim.as_ref().is_some_and(|victim| victim.node == node);
                let faults = self.episode.lock().faults.len();
                let hit = self
                    .chain(Window::power_loss(&view, &node, is_victim), None, &view)
                    .await?;
                let precedes =
                    |caught_up: &CaughtUp| caught_up.node == node && caught_up.faults == faults;
                let caught_up = self.caught_up.lock().take().filter(precedes);
                *self.lost_after.lock() = caught_up.filter(|_| hit.is_some());
                return Ok(hit.or(victim));
            }
        }
        Ok(victim)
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
        let Some([.., previous, power_loss]) = episode.faults.get_mut(..=faults) else {
            return;
        };
        power_loss.start_ms = previous.end_ms();
        power_loss
            .details
            .wait_for(&site.point, &Target::Same, REPLAY_WAIT);
        if let Some(hit) = episode
            .hits
            .iter_mut()
            .find(|hit| hit.fault == power_loss.number)
        {
            hit.site = site;
        }
    }
}
