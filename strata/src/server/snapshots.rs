//! Global snapshots: the server that leads the first shard begins them, by interval or when it is asked to.
//!
//! Their numbers are the time in milliseconds since 1970, or one more than that of the last one where a clock is behind.

use super::http::Door;
use super::jobs::{Ended, Jobs};
use super::shared::Shared;
use super::storage::now_ms;
use crate::api::ApiError;
use crate::replica::Input;
use crate::types::ShardId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Until all shards have passed one.
const PATIENCE: Duration = Duration::from_secs(10);
/// Between two looks at the shards.
const LOOK: Duration = Duration::from_millis(2);

/// Begins one with a higher number than `after`, and returns it.
pub(super) fn begin(jobs: &Jobs, after: u64) -> Result<u64, Ended> {
    let number = now_ms().max(after + 1);
    jobs.to_all(|| Input::Snapshot(number))?;
    Ok(number)
}

/// Begins one every so often, unless nothing was written since.
pub async fn order(every: Duration, shared: Arc<Shared>, jobs: Jobs) {
    let mut before: Vec<u64> = Vec::new();
    let mut ordered = false;
    loop {
        sleep(every).await;
        let applied = shared.applied();
        // The last one has put an entry into the log of each shard.
        let own = u64::from(ordered);
        let idle = before.len() == applied.len()
            && before
                .iter()
                .zip(&applied)
                .all(|(before, now)| *now <= before + own);
        before = applied;
        ordered = !idle && shared.leads_first();
        if ordered && begin(&jobs, shared.newest_snapshot()).is_err() {
            return;
        }
    }
}

/// Takes one now; returns its number when all shards have passed it.
pub(super) async fn take(door: &Door) -> Result<u64, ApiError> {
    let refused = |code, definite, message| ApiError {
        leader: door.shared.lock(ShardId(0)).leader.clone(),
        ..ApiError::new(code, definite, message)
    };
    if door.layout.shards() == 1 {
        let message = "there is one shard: every entry of its log is a consistent point";
        return Err(refused("bad-request", true, message));
    }
    if !door.shared.leads_first() {
        let message = "the leader of the first shard takes global snapshots";
        return Err(refused("not-leader", true, message));
    }
    let number = begin(&door.jobs, door.shared.newest_snapshot())
        .map_err(|_| refused("no-answer", false, "the server is stopping"))?;
    await_passed(&door.shared, None, number, PATIENCE)
        .await
        .then_some(number)
        .ok_or_else(|| refused("timeout", false, "not all shards have passed it in time"))
}

/// Waits until a shard, or all, have passed this snapshot; false if that takes too long.
pub(super) async fn await_passed(
    shared: &Shared,
    shard: Option<ShardId>,
    number: u64,
    patience: Duration,
) -> bool {
    let end = Instant::now() + patience;
    while shared.passed(shard) < number {
        if Instant::now() >= end {
            return false;
        }
        sleep(LOOK).await;
    }
    true
}
