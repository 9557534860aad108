//! The thread that writes the log: everything that waits is appended together and synced once (group commit).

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

/// After so long without work, the log says that all of it was synced.
const IDLE: Duration = Duration::from_millis(50);

/// A shard writes a checkpoint for the others' sake if that is so many times smaller than its even share of the log: one that is
/// written to like the others goes by its own triggers.
const LEAST_GAIN: u64 = 2;

/// Between two requests to a shard to let the log go.
const ASK_AGAIN: Duration = Duration::from_secs(1);

enum LogWork {
    Effect(ShardId, Effect),
    Stop {
        applied: Vec<(ShardId, Index)>,
        done: Sender<()>,
    },
}

/// Hands work to the thread.
#[derive(Clone)]
pub struct Storage(Sender<LogWork>);

impl Storage {
    /// Has a batch stored, or the log cut.
    pub fn write(&self, shard: ShardId, effect: Effect) {
        // The thread ends only with the process.
        let _ = self.0.send(LogWork::Effect(shard, effect));
    }

    /// Ends the thread when all is durable, and with it that everything applied is committed.
    pub fn stop(&self, applied: Vec<(ShardId, Index)>, done: Sender<()>) {
        let _ = self.0.send(LogWork::Stop { applied, done });
    }
}

/// `limit`: bytes of the log from which on a shard that holds up the others must write a checkpoint, whatever it costs.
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
        marked: false,
        asked: Instant::now(),
    };
    thread("log", move || {
        if let Err(error) = writer.run(&queue) {
            let error = ServerError::Stopped(format!("the log can't be written: {error}"));
            let _ = fatal.send(Err(error));
        }
    })?;
    Ok(Storage(sender))
}

struct Writer {
    log: DeltaLog,
    policy: SyncPolicy,
    limit: u64,
    /// Checkpoints give way to what is written here.
    writes: LastWrite,
    jobs: Jobs,
    unsynced: bool,
    last_sync: Instant,
    /// The log says that all of it was synced.
    marked: bool,
    /// When a shard was last asked to let the log go.
    asked: Instant,
}

impl Writer {
    fn run(&mut self, queue: &Receiver<LogWork>) -> Result<(), LogError> {
        loop {
            let patience = match self.policy {
                SyncPolicy::Interval(span) if self.unsynced => {
                    span.saturating_sub(self.last_sync.elapsed())
                }
                _ if self.marked && self.log.held_up_by().is_empty() => Duration::from_secs(3_600),
                _ if self.marked => ASK_AGAIN,
                _ => IDLE,
            };
            let first = match queue.recv_timeout(patience) {
                Ok(work) => Some(work),
                Err(RecvTimeoutError::Timeout) => {
                    if !self.marked {
                        self.log.mark_synced()?;
                        self.marked = true;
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

    /// Does all that waits, with one sync; true if that was the last.
    fn work(&mut self, waiting: impl Iterator<Item = LogWork>) -> Result<bool, LogError> {
        let (mut wrote, mut truncated, mut stop) = (false, false, None);
        // The last batch of each shard.
        let mut stored: BTreeMap<ShardId, u64> = BTreeMap::new();
        for work in waiting {
            match work {
                LogWork::Effect(shard, Effect::Store(batch)) => {
                    if batch.mark.is_some() || batch.hard_state.is_some() {
                        let (mark, state) = (batch.mark, batch.hard_state);
                        self.log
                            .append_to(shard, mark, &batch.entries, state, now_ms())?;
                        wrote = true;
                    }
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
                LogWork::Effect(_, other) => unreachable!("{other:?} is for others"),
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
        self.marked &= !wrote;
        if wrote {
            self.writes.is_now();
        }
        let due = match self.policy {
            SyncPolicy::Always => true,
            SyncPolicy::Interval(span) => self.last_sync.elapsed() >= span,
            SyncPolicy::Never => false,
        };
        if self.unsynced && (due || stop.is_some()) {
            self.log.sync()?;
            self.unsynced = false;
            self.marked = false;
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
        self.ask_for_release();
        Ok(false)
    }

    /// Where several shards share the log, one that is seldom written to must not keep what the others wrote.
    fn ask_for_release(&mut self) {
        if self.asked.elapsed() < ASK_AGAIN {
            return;
        }
        self.asked = Instant::now();
        let bytes = self.log.bytes();
        for shard in self.log.held_up_by() {
            let worth = match bytes >= self.limit {
                true => u64::MAX,
                false => bytes / LEAST_GAIN / self.log.shards(),
            };
            // It answers by a truncation, if it can.
            let _ = self.jobs.input(shard, Input::ReleaseLog { worth });
        }
    }
}

/// Milliseconds since 1970.
pub fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |now| now.as_millis() as u64)
}
