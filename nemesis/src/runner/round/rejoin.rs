//! Wipes a follower, and injects faults while it rejoins the cluster.

use super::window::Window;
use super::{Round, Victim};
use crate::catch_up::highest_index;
use crate::explore::fault;
use crate::{Kind, Result, Target, View};

impl Round<'_, '_> {
    pub(super) async fn rejoin(&self, view: View) -> Result<Option<Victim>> {
        let wipe = fault(Kind::Wipe, Target::Follower, 0);
        let Some((node, mut wipe)) = self.start_on_follower(wipe, &view).await? else {
            return Ok(None);
        };
        // The operator's commands also use the disk, and must not be mistaken for the server. The healing reports their
        // errors.
        let _ = wipe.nemesis.prepare_healing(self.run.ctx).await;
        let window = Window::join(node.clone(), highest_index(&view));
        let victim = self.chain(window, Some(wipe), &view).await?;
        Ok(victim.or(Some(Victim {
            node,
            swallowed_error: false,
        })))
    }
}
