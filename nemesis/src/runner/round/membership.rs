//! Crashes a server while another one is out of the cluster, so that it recovers from a snapshot whose membership
//! differs from the initial one.

use super::window::Window;
use super::{Round, Victim};
use crate::explore::fault;
use crate::members::Change;
use crate::runner::RETRY_TIMEOUT;
use crate::{Kind, Result, Target, View};
use std::time::Duration;
use systems::RemovedMember;
use tokio::time::Instant;

/// Delay from the removal to the injection, so that snapshots get written. `AFTER_RECOVERY` is the delay from the
/// recovery to the member's return, so that the restarted server reports its membership.
const BEFORE_INJECTION: Duration = Duration::from_millis(1_500);
const AFTER_RECOVERY: Duration = Duration::from_millis(700);

impl Round<'_, '_> {
    pub(super) async fn membership(&self, view: View) -> Result<Option<Victim>> {
        let (run, mut removal) = (self.run, fault(Kind::Members, Target::Follower, 0));
        let keeps_data = run.ctx.admin()?.removed_member() != RemovedMember::LosesData;
        removal.variant = Some(
            if keeps_data {
                Change::RemoveAdd
            } else {
                Change::Replace
            }
            .into(),
        );
        let Some((removed, injection)) = self.start_on_follower(removal, &view).await? else {
            return Ok(None);
        };
        let began = Instant::now();
        run.wait(began + BEFORE_INJECTION, None).await?;
        let victim = self
            .chain(Window::steady_without(&view, &removed), None, &view)
            .await?;
        run.wait(Instant::now() + AFTER_RECOVERY, None).await?;
        if let Some(removal) = self.episode.lock().faults.first_mut() {
            removal.duration_ms = began.elapsed().as_millis() as u64;
        }
        run.announce_healing(&injection).await?;
        // If the crashed server has not returned, there is no majority that could add the member.
        let limit = (!run.unhealed.lock().is_empty()).then_some(RETRY_TIMEOUT);
        if let Some((still_unhealed, error)) = run.heal(injection, limit).await? {
            run.leave_unhealed(still_unhealed, &error).await?;
        }
        Ok(victim)
    }
}
