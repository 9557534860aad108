//! Keeps a follower out until the log has been compacted past it, and injects faults while it catches up.
//!
//! Unlike the fault `lag`, this works for stores that do not report their first log index: the absence is then
//! lengthened until the follower reports a snapshot. If the store retains more of its log than the load writes quickly,
//! filler is written meanwhile. A replay writes the same amount, and keeps the follower out for the time that this took.

use super::window::{Window, roles};
use super::{Round, Victim};
use crate::catch_up::highest_index;
use crate::explore::scenario::MAX_ABSENCE;
use crate::explore::{Action, Role, fault};
use crate::hold::Packets;
use crate::lag::FillerAmount;
use crate::links::Shape;
use crate::runner::injection::Injection;
use crate::runner::{Flow, SETTLE_POLL_INTERVAL};
use crate::snapshots::SnapshotCounter;
use crate::{Kind, PlannedFault, Result, Target, View};
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

/// Entries that a follower may have received beyond what was committed when it left.
const ENTRIES_IN_FLIGHT: u64 = 10;
/// Minimum time over which the log's growth rate is measured.
const RATE_SAMPLE: Duration = Duration::from_secs(3);

impl Round<'_, '_> {
    pub(super) async fn catch_up(&self, view: View) -> Result<Option<Victim>> {
        let Some((node, absence)) = self.start_on_follower(self.draw_absence(), &view).await?
        else {
            return Ok(None);
        };
        let began = Instant::now();
        let goal = self.await_compaction(&absence).await?;
        self.explorer.state().scenarios.last_absence = began.elapsed();
        if let Some(scheduled) = self.episode.lock().faults.last_mut() {
            scheduled.duration_ms = began.elapsed().as_millis() as u64 * 3 / 2;
        }
        let role = roles(&view).into_iter().find(|(other, _)| *other == node);
        let window = Window::catch_up(
            node.clone(),
            role.map_or(Role::Server, |(_, role)| role),
            goal,
        );
        let victim = self.chain(window, Some(absence), &view).await?;
        self.count_snapshots(&node, &view, victim.is_some()).await;
        let swallowed_error = false;
        Ok(victim.or(Some(Victim {
            node,
            swallowed_error,
        })))
    }

    /// Chooses the fault that takes the follower out. A kill is quickest. After a partition or a hold, old appends race
    /// with the snapshot. A follower that can still send repeats the requests that it has forwarded, so that the
    /// snapshot holds one copy and the log another.
    fn draw_absence(&self) -> PlannedFault {
        let is_enabled = |action| self.actions.contains(&action);
        let (kind, variant) = match self.stream.lock().below(8) {
            0 if is_enabled(Action::CutLink) => (Kind::Partition, Some(Shape::One.into())),
            1 if is_enabled(Action::HoldLink) => (Kind::Hold, Some(Packets::BothWays.into())),
            2 | 3 if is_enabled(Action::HoldLink) => (Kind::Hold, Some(Packets::Incoming.into())),
            _ => (Kind::Kill, None),
        };
        let mut absence = fault(kind, Target::Follower, 0);
        absence.variant = variant;
        let filler = FillerAmount::beyond_retained_log(self.run.ctx.system.as_ref());
        absence.details.set_filler(filler);
        absence
    }

    /// Waits until the others should have discarded the entries that the absent node needs. Returns their highest index.
    async fn await_compaction(&self, injection: &Injection) -> Result<u64> {
        let (ctx, began, absent) = (self.run.ctx, Instant::now(), &injection.target.nodes[0]);
        let query = || View::without(ctx, std::slice::from_ref(absent));
        let needed = highest_index(&query().await) + ENTRIES_IN_FLIGHT;
        self.run.write_filler(injection).await;
        let monitor = ctx.system.monitor();
        let retained_entries = monitor.and_then(|monitor| monitor.entries_kept());
        let absence = self.explorer.state().scenarios.absence;
        loop {
            let view = query().await;
            let (index, elapsed) = (highest_index(&view), began.elapsed());
            let first_indexes = Option::<Vec<u64>>::from_iter(
                view.responses().map(|(_, status)| status.first_index),
            );
            let is_compacted = match (first_indexes, retained_entries) {
                (Some(first), _) => first.iter().all(|first| *first > needed),
                (None, Some(retained)) if index > 0 => {
                    index > needed + retained && elapsed >= absence
                }
                (None, _) => elapsed >= absence,
            };
            // Give up if compaction would take too long at this rate. The follower then catches up from the log.
            let compaction_progress =
                (index.saturating_sub(needed) as f64) / retained_entries.unwrap_or(0).max(1) as f64;
            let should_give_up = retained_entries.is_some()
                && index > 0
                && elapsed >= RATE_SAMPLE
                && MAX_ABSENCE.mul_f64(compaction_progress) < elapsed;
            if is_compacted
                || should_give_up
                || elapsed >= MAX_ABSENCE
                || self
                    .run
                    .wait(Instant::now() + SETTLE_POLL_INTERVAL, None)
                    .await?
                    == Flow::Stop
            {
                return Ok(index);
            }
        }
    }

    /// Counts the follower's new snapshots. An injection may have reset its counter, in which case a count of zero
    /// proves nothing.
    async fn count_snapshots(&self, node: &NodeId, before: &View, was_hit: bool) {
        let status = self.run.ctx.status(node, Duration::from_secs(1)).await.ok();
        let reports_snapshots = status.as_ref().is_some_and(|status| {
            status
                .snapshots_installed
                .or(status.snapshots_installed_total)
                .is_some()
        });
        let Some((mut before, status)) = before
            .status(node)
            .cloned()
            .zip(status)
            .filter(|_| reports_snapshots)
        else {
            return self.explorer.state().scenarios.record_catch_up(None);
        };
        if self
            .episode
            .lock()
            .faults
            .iter()
            .any(|fault| fault.kind.stops_servers())
        {
            before.snapshots_installed = Some(0);
        }
        let installed = SnapshotCounter::new(&before).observe(&status);
        let mut state = self.explorer.state();
        *state.log.snapshots_installed.get_or_insert(0) += installed;
        if installed > 0 || !was_hit {
            state.scenarios.record_catch_up(Some(installed > 0));
        }
    }
}
