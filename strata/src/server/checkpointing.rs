//! The checkpoint and snapshot threads. One writes checkpoints and stores received snapshots. The other reads snapshot
//! chunks for followers, so that writing a checkpoint does not block a transfer.

use super::jobs::Jobs;
use super::shared::millis;
use super::storage::now_ms;
use super::{ServerError, thread};
use crate::checkpoint::{CheckpointError, Checkpoints, RateLimit};
use crate::replica::{Effect, Input};
use crate::store::snapshots;
use crate::transfer::Captures;
use crate::types::ShardId;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Instant;

struct CheckpointWork {
    shard: ShardId,
    effect: Effect,
    /// Dropped on completion, if the replica is blocked on this work.
    done: Option<Sender<()>>,
}

/// Dispatches work to the checkpoint and snapshot threads.
#[derive(Clone)]
pub struct CheckpointThreads {
    work: Sender<CheckpointWork>,
    reads: Sender<(ShardId, Effect)>,
    /// Checkpoint rate limiters, by shard.
    limiters: Arc<[RateLimit]>,
}

impl CheckpointThreads {
    /// Queues a checkpoint write, a received chunk or a snapshot install. Returns whether the call blocked until
    /// completion.
    pub fn write(&self, shard: ShardId, effect: Effect) -> bool {
        let is_blocking = matches!(effect, Effect::WriteCheckpoint { wait: true, .. });
        let (done, written) = channel();
        let done = is_blocking.then_some(done);
        // The threads run until the process exits.
        let _ = self.work.send(CheckpointWork {
            shard,
            effect,
            done,
        });
        if is_blocking {
            // An error means that the work is done or that the process is exiting.
            let _ = written.recv();
        }
        is_blocking
    }

    /// Queues an effect that retains, releases or reads a capture.
    pub fn read(&self, shard: ShardId, effect: Effect) {
        let _ = self.reads.send((shard, effect));
    }

    /// Disables or re-enables the throttling of a shard's checkpoints.
    pub(crate) fn set_urgent(&self, shard: ShardId, is_urgent: bool) {
        self.limiters[shard.index()].set_urgent(is_urgent);
    }
}

pub fn start(
    checkpoints: Vec<Checkpoints>,
    rate_limit: &RateLimit,
    jobs: Jobs,
    fatal: Sender<Result<(), ServerError>>,
) -> Result<CheckpointThreads, ServerError> {
    let (work, queue) = channel();
    let (reads, read_queue) = channel();
    let shards = checkpoints.len();
    let rate_limits: Arc<[RateLimit]> = checkpoints
        .iter()
        .map(|_| rate_limit.with_own_urgency())
        .collect();
    let (writer_limits, results) = (rate_limits.clone(), jobs.clone());
    thread("images", move || {
        if let Err(error) = write(checkpoints, &writer_limits, &queue, &results) {
            let error = ServerError::Stopped(format!("a checkpoint failed: {error}"));
            let _ = fatal.send(Err(error));
        }
    })?;
    thread("chunks", move || read(shards, &read_queue, &jobs))?;
    Ok(CheckpointThreads {
        work,
        reads,
        limiters: rate_limits,
    })
}

fn write(
    mut checkpoints: Vec<Checkpoints>,
    rate_limits: &[RateLimit],
    queue: &Receiver<CheckpointWork>,
    jobs: &Jobs,
) -> Result<(), CheckpointError> {
    // Remove partial files left by a crash.
    for shard in &checkpoints {
        shard.remove_unreferenced()?;
    }
    for CheckpointWork {
        shard,
        effect,
        done,
    } in queue
    {
        let checkpoints = &mut checkpoints[shard.index()];
        // Do not throttle a write that the replica is blocked on.
        let rate_limit = done.is_none().then_some(&rate_limits[shard.index()]);
        let began = Instant::now();
        let mut input = snapshots::write(checkpoints, effect, now_ms(), rate_limit)?;
        drop(done);
        if let Input::CheckpointWritten { millis: took, .. } = &mut input {
            *took = millis(began);
        }
        let follow_up = snapshots::in_files(checkpoints, &input);
        for input in [Some(input), follow_up].into_iter().flatten() {
            if jobs.input(shard, input).is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn read(shards: usize, queue: &Receiver<(ShardId, Effect)>, jobs: &Jobs) {
    let mut captures: Vec<Captures> = (0..shards).map(|_| Captures::default()).collect();
    for (shard, effect) in queue {
        let result = snapshots::read(&mut captures[shard.index()], effect);
        if result.is_some_and(|result| jobs.input(shard, result).is_err()) {
            return;
        }
    }
}
