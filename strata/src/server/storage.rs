//! The log writer thread. All pending batches are appended together and synced once (group commit).

use super::config::SyncPolicy;
use super::jobs::Jobs;
use super::{ServerError, thread};
use crate::checkpoint::LastWrite;
use crate::log::{DeltaLog, LogError};
use crate::replica::{Effect, Input};
use crate::types::{Index, ShardId};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Idle time after which a record is written to mark the log as fully synced.
const IDLE: Duration = Duration::from_millis(50);

/// A shard that blocks compaction takes a checkpoint if the checkpoint is at least this many times smaller than an even
/// share of the log. A shard with an average write rate therefore just follows its own triggers.
const MIN_GAIN: u64 = 2;

/// Interval between requests to a shard to release the log.
const RELEASE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

enum LogWork {
    Effect(ShardId, Effect),
    Stop {
        applied: Vec<(ShardId, Index)>,
        done: Sender<()>,
    },
}

/// Sends work to the log writer thread.
#[derive(Clone)]
pub struct Storage(Sender<LogWork>);

impl Storage {
    /// Queues a batch or a truncation.
    pub fn write(&self, shard: ShardId, effect: Effect) {
        // The thread runs until the process exits.
        let _ = self.0.send(LogWork::Effect(shard, effect));
    }

    /// Records the applied indexes as committed, syncs the log and stops the thread.
    pub fn stop(&self, applied: Vec<(ShardId, Index)>, done: Sender<()>) {
        let _ = self.0.send(LogWork::Stop { applied, done });
    }
}

/// Starts the thread. Once the log reaches `limit` bytes, a shard that blocks compaction must take a checkpoint
/// whatever its size.
pub fn start(
    log: DeltaLog,
    policy: SyncPolicy,
    limit: u64,
    writes: LastWrite,
    jobs: Jobs,
    fatal: Sender<Result<(), ServerError>>,
) -> Result<Storage, ServerError> {
    let (sender, queue) = channel();
    let mut writer = Writer {
        log,
        policy,
        limit,
        writes,
        jobs,
        unsynced: false,
        last_sync: Instant::now(),
        marked_synced: false,
        last_release_request: Instant::now(),
    };
    thread("log", move || {
        if let Err(error) = writer.run(&queue) {
            let error = ServerError::Stopped(format!("failed to write the log: {error}"));
            let _ = fatal.send(Err(error));
        }
    })?;
    Ok(Storage(sender))
}

struct Writer {
    log: DeltaLog,
    policy: SyncPolicy,
    limit: u64,
    /// Time of the last log write, which checkpoint writes yield to.
    writes: LastWrite,
    jobs: Jobs,
    unsynced: bool,
    last_sync: Instant,
    /// Whether the log is marked as fully synced.
    marked_synced: bool,
    /// When a shard was last asked to release the log.
    last_release_request: Instant,
}

impl Writer {
    fn run(&mut self, queue: &Receiver<LogWork>) -> Result<(), LogError> {
        loop {
            let timeout = match self.policy {
                SyncPolicy::Interval(span) if self.unsynced => {
                    span.saturating_sub(self.last_sync.elapsed())
                }
                _ if self.marked_synced && self.log.held_up_by().is_empty() => {
                    Duration::from_secs(3_600)
                }
                _ if self.marked_synced => RELEASE_RETRY_INTERVAL,
                _ => IDLE,
            };
            let first = match queue.recv_timeout(timeout) {
                Ok(work) => Some(work),
                Err(RecvTimeoutError::Timeout) => {
                    if !self.marked_synced {
                        self.log.mark_synced()?;
                        self.marked_synced = true;
                    }
                    None
                }
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            };
            if self.work(first.into_iter().chain(queue.try_iter()))? {
                return Ok(());
            }
        }
    }

    /// Does all pending work with a single sync. Returns true if the thread should stop.
    fn work(&mut self, waiting: impl Iterator<Item = LogWork>) -> Result<bool, LogError> {
        let (mut wrote, mut truncated, mut stop) = (false, false, None);
        let mut must_sync = false;
        // The last batch of each shard.
        let mut stored: BTreeMap<ShardId, u64> = BTreeMap::new();
        for work in waiting {
            match work {
                LogWork::Effect(shard, Effect::Store(batch)) => {
                    if batch.mark.is_some() || batch.hard_state.is_some() {
                        let (mark, state) = (batch.mark, batch.hard_state);
                        self.log
                            .append(shard, mark, &batch.entries, state, now_ms())?;
                        wrote = true;
                    }
                    must_sync |= batch.must_sync;
                    stored.insert(shard, batch.sequence);
                }
                LogWork::Effect(
                    shard,
                    Effect::TruncateLog {
                        first,
                        covered,
                        oldest,
                    },
                ) => {
                    self.log.release(shard, first, oldest);
                    self.log.cover(shard, covered);
                    truncated = true;
                }
                LogWork::Effect(_, other) => unreachable!("{other:?} is not a log effect"),
                LogWork::Stop { applied, done } => stop = Some((applied, done)),
            }
        }
        if let Some((applied, _)) = &stop {
            for (shard, applied) in applied {
                self.log.note_commit(*shard, *applied)?;
            }
            wrote = true;
        }
        self.unsynced |= wrote;
        self.marked_synced &= !wrote;
        if wrote {
            self.writes.is_now();
        }
        let due = match self.policy {
            SyncPolicy::Always => true,
            SyncPolicy::Interval(span) => self.last_sync.elapsed() >= span,
            SyncPolicy::Never => false,
        };
        if self.unsynced && (due || must_sync || stop.is_some()) {
            self.log.sync()?;
            self.unsynced = false;
            self.marked_synced = false;
            self.last_sync = Instant::now();
        }
        for (shard, sequence) in stored {
            if self.jobs.input(shard, Input::Stored { sequence }).is_err() {
                return Ok(true);
            }
        }
        if truncated {
            self.log.remove_released()?;
        }
        if let Some((_, done)) = stop {
            self.log.mark_synced()?;
            self.log.sync()?;
            let _ = done.send(());
            return Ok(true);
        }
        self.request_release();
        Ok(false)
    }

    /// Asks shards to release the shared log, so that a rarely written shard does not pin the other shards' entries.
    fn request_release(&mut self) {
        if self.last_release_request.elapsed() < RELEASE_RETRY_INTERVAL {
            return;
        }
        self.last_release_request = Instant::now();
        let bytes = self.log.bytes();
        for shard in self.log.held_up_by() {
            let worth = if bytes >= self.limit {
                u64::MAX
            } else {
                bytes / MIN_GAIN / self.log.shards()
            };
            // The shard responds with a truncation if it can.
            let _ = self.jobs.input(shard, Input::ReleaseLog { worth });
        }
    }
}

/// Returns the Unix time in milliseconds.
pub fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_millis() as u64)
}
