//! Global snapshots. The leader of the first shard starts them, periodically or on request.
//!
//! A snapshot's number is the Unix time in milliseconds, or the previous number plus one if the clock is behind.

use super::http::AppState;
use super::jobs::{Jobs, Stopped};
use super::shared::Shared;
use super::storage::now_ms;
use crate::api::ApiError;
use crate::replica::Input;
use crate::types::ShardId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Timeout for all shards to pass a snapshot.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between polls of the shards.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Starts a snapshot and returns its number, which is higher than `after`.
pub(super) fn begin(jobs: &Jobs, after: u64) -> Result<u64, Stopped> {
    let number = now_ms().max(after + 1);
    jobs.to_all(|| Input::Snapshot(number))?;
    Ok(number)
}

/// Starts a snapshot at each interval in which something was written.
pub(crate) async fn take_periodically(every: Duration, shared: Arc<Shared>, jobs: Jobs) {
    let mut previous: Vec<u64> = Vec::new();
    let mut started = false;
    loop {
        sleep(every).await;
        let applied = shared.applied();
        // The previous snapshot itself added one entry to each shard's log.
        let marker_entries = u64::from(started);
        let idle = previous.len() == applied.len()
            && previous
                .iter()
                .zip(&applied)
                .all(|(previous, now)| *now <= previous + marker_entries);
        previous = applied;
        started = !idle && shared.leads_first();
        if started && begin(&jobs, shared.newest_snapshot()).is_err() {
            return;
        }
    }
}

/// Takes a snapshot now, and returns its number once all shards have passed it.
pub(super) async fn take(app: &AppState) -> Result<u64, ApiError> {
    let refused = |code, definite, message| ApiError {
        leader: app.shared.lock(ShardId(0)).leader.clone(),
        ..ApiError::new(code, definite, message)
    };
    if app.layout.shards() == 1 {
        let message = "there is one shard: every entry of its log is a consistent point";
        return Err(refused("bad-request", true, message));
    }
    if !app.shared.leads_first() {
        let message = "the leader of the first shard takes global snapshots";
        return Err(refused("not-leader", true, message));
    }
    let number = begin(&app.jobs, app.shared.newest_snapshot())
        .map_err(|_| refused("no-answer", false, "the server is stopping"))?;
    await_passed(&app.shared, None, number, TIMEOUT)
        .await
        .then_some(number)
        .ok_or_else(|| {
            refused(
                "timeout",
                false,
                "not all shards passed the snapshot in time",
            )
        })
}

/// Waits until the given shard, or every shard, has passed a snapshot. Returns false on timeout.
pub(super) async fn await_passed(
    shared: &Shared,
    shard: Option<ShardId>,
    number: u64,
    max_wait: Duration,
) -> bool {
    let end = Instant::now() + max_wait;
    while shared.passed(shard) < number {
        if Instant::now() >= end {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}
