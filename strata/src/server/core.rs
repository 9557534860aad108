//! The threads that drive the replicas. Each thread owns one or more shards.

use super::config::TICK;
use super::jobs::Jobs;
use super::shared::{Shared, millis};
use super::waiting::Reply;
use super::{ServerError, archive, checkpointing, peers, snapshots, storage, thread};
use crate::raft::InvariantViolation;
use crate::replica::{Admin, Effect, Input, Replica, Ticket};
use crate::types::{Index, ShardId, StateChecksum};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// Interval between status updates for one shard. It grows with the number of shards, up to `MAX_PUBLISH_INTERVAL`.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(5);
const MAX_PUBLISH_INTERVAL: Duration = Duration::from_millis(50);
/// How long a stopping server waits for another to take over leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_000);
/// The ticket of that transfer request. No [`Reply`] uses it.
const TRANSFER_TICKET: Ticket = 0;
/// Interval between checks for requests whose clients have disconnected.
const ABANDONED_CHECK_INTERVAL: Duration = Duration::from_millis(100);

// Most jobs are inputs, so boxing that variant would add an allocation to nearly every job.
#[allow(clippy::large_enum_variant)]
pub enum Job {
    Input(Input),
    /// A client or admin request, and the channel for its response.
    Call(Input, Reply),
    /// Reports the checksum of a shard's state.
    Digest(tokio::sync::oneshot::Sender<StateChecksum>),
    /// Transfers leadership of all of a thread's shards and reports their applied indexes. Sent once per thread.
    Stop {
        done: Sender<(ShardId, Index)>,
    },
}

/// The destinations of effects.
#[derive(Clone)]
pub struct EffectSinks {
    pub peers: peers::Peers,
    pub log: storage::Storage,
    pub checkpointing: checkpointing::CheckpointThreads,
    pub jobs: Jobs,
    pub archive: archive::ArchiveThreads,
}

/// The state of one replica thread.
struct Core {
    /// This thread's shards, in order.
    slots: Vec<ShardSlot>,
    /// Total number of threads. Shards are assigned to them round-robin.
    threads: usize,
    sinks: EffectSinks,
    shared: Arc<Shared>,
    started: Instant,
}

/// One shard's replica and its pending responses.
struct ShardSlot {
    shard: ShardId,
    replica: Replica,
    replies: HashMap<Ticket, Reply>,
    /// Whether a leadership transfer for shutdown is in progress. Cleared when it succeeds or fails.
    transferring: bool,
    installed_before: u64,
    /// Whether the corruption of the state has been logged.
    logged_corruption: bool,
    /// The last logged reason for which the replica does not vote.
    logged_abstention: Option<String>,
    failure_logger: archive::FailureLogger,
}

/// Starts the threads, each with its queue.
pub fn start(
    replicas: Vec<Replica>,
    queues: Vec<Receiver<(ShardId, Job)>>,
    sinks: &EffectSinks,
    shared: &Arc<Shared>,
    fatal: &Sender<Result<(), ServerError>>,
) -> Result<(), ServerError> {
    let threads = sinks.jobs.threads();
    let mut slots: Vec<Vec<ShardSlot>> = queues.iter().map(|_| Vec::new()).collect();
    for (shard, replica) in (0..).map(ShardId).zip(replicas) {
        slots[shard.index() % threads].push(ShardSlot {
            shard,
            replica,
            replies: HashMap::new(),
            transferring: false,
            installed_before: shared.lock(shard).install.installed_total,
            logged_corruption: false,
            logged_abstention: None,
            failure_logger: archive::FailureLogger::default(),
        });
    }
    for (queue, slots) in queues.into_iter().zip(slots) {
        let mut core = Core {
            slots,
            threads,
            sinks: sinks.clone(),
            shared: shared.clone(),
            started: Instant::now(),
        };
        let fatal = fatal.clone();
        thread("replica", move || {
            if let Err(error) = core.run(&queue) {
                // The receiver is gone only if the process is exiting.
                let _ = fatal.send(Err(error.into()));
            }
        })?;
    }
    Ok(())
}

impl Core {
    fn run(&mut self, queue: &Receiver<(ShardId, Job)>) -> Result<(), InvariantViolation> {
        let mut next_tick = Instant::now() + TICK;
        let mut published = Instant::now();
        let mut checked = Instant::now();
        let mut stopping: Option<(Sender<(ShardId, Index)>, Instant)> = None;
        let publish_every = (PUBLISH_INTERVAL * self.slots.len() as u32).min(MAX_PUBLISH_INTERVAL);
        loop {
            let handed_over = self.slots.iter().all(|slot| !slot.transferring);
            if let Some((done, _)) =
                stopping.take_if(|(_, until)| handed_over || Instant::now() >= *until)
            {
                for slot in &self.slots {
                    // The requester may have timed out.
                    let _ = done.send((slot.shard, slot.replica.raft().applied()));
                }
                return Ok(());
            }
            let job = queue.recv_timeout(next_tick.saturating_duration_since(Instant::now()));
            // Read the clock after receiving a job, and tick before running it. However long this thread was stalled,
            // the replica's time is then at most one tick behind the job's arrival, so a leader notices an expired
            // lease.
            let now = Instant::now();
            if now >= next_tick {
                let now_ms = now.duration_since(self.started).as_millis() as u64;
                for slot in &mut self.slots {
                    slot.step(&self.sinks, Input::Tick { now_ms })?;
                }
                // A stalled thread (paused or starved) does not catch up on missed ticks. Otherwise its own timeouts
                // would all expire at once, before it has processed the messages that arrived in the meantime.
                next_tick = (next_tick + TICK).max(now);
            }
            match job {
                Ok((_, Job::Stop { done })) => {
                    stopping = Some((done, Instant::now() + TRANSFER_TIMEOUT));
                    for slot in &mut self.slots {
                        slot.transfer_leadership(&self.sinks)?;
                    }
                }
                Ok((shard, Job::Input(input))) => {
                    self.slots[shard.index() / self.threads].step(&self.sinks, input)?;
                }
                Ok((shard, Job::Call(input, reply))) => {
                    let slot = &mut self.slots[shard.index() / self.threads];
                    slot.replies.insert(reply.ticket, reply);
                    slot.step(&self.sinks, input)?;
                }
                Ok((shard, Job::Digest(reply))) => {
                    // The requester may have timed out.
                    let _ = reply.send(self.slots[shard.index() / self.threads].replica.checksum());
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            if published.elapsed() >= publish_every {
                published = Instant::now();
                for slot in &mut self.slots {
                    slot.publish(&self.shared, self.started);
                }
            }
            if checked.elapsed() >= ABANDONED_CHECK_INTERVAL {
                checked = Instant::now();
                for slot in &mut self.slots {
                    slot.forget_abandoned(&self.sinks)?;
                }
            }
        }
    }
}

impl ShardSlot {
    /// Transfers leadership before shutdown, so that the other servers need not detect the failure first.
    fn transfer_leadership(&mut self, sinks: &EffectSinks) -> Result<(), InvariantViolation> {
        self.transferring = true;
        let transfer_request = Input::Admin {
            ticket: TRANSFER_TICKET,
            request: Admin::Transfer(None),
            timeout_ms: TRANSFER_TIMEOUT.as_millis() as u64,
        };
        self.step(sinks, transfer_request)
    }

    /// Drops the requests of clients that have disconnected.
    fn forget_abandoned(&mut self, sinks: &EffectSinks) -> Result<(), InvariantViolation> {
        let abandoned = self
            .replies
            .extract_if(|_, reply| reply.is_abandoned())
            .map(|(ticket, _)| ticket);
        let tickets: BTreeSet<Ticket> = abandoned.collect();
        if tickets.is_empty() {
            Ok(())
        } else {
            self.step(sinks, Input::Abandoned { tickets })
        }
    }

    fn step(&mut self, sinks: &EffectSinks, input: Input) -> Result<(), InvariantViolation> {
        if let Input::InstallFailed { meta, why } = &input {
            tracing::warn!(index = meta.index, why, "rejected the leader's snapshot");
        }
        let effects = self.replica.step(input)?;
        self.log_corruption();
        self.execute(sinks, effects);
        let began = Instant::now();
        let effects = self.replica.checkpoint_if_due();
        if !effects.is_empty() {
            let capture_time = began.elapsed();
            let blocked = self.execute(sinks, effects);
            let pause = if blocked {
                began.elapsed()
            } else {
                capture_time
            };
            self.replica.paused(pause.as_secs_f64() * 1e6);
        }
        let behind = self.replica.checkpoints_fall_behind();
        sinks.checkpointing.set_urgent(self.shard, behind);
        Ok(())
    }

    fn log_corruption(&mut self) {
        let shard = self.shard.0;
        match (self.replica.corruption(), self.logged_corruption) {
            (Some(what), false) => tracing::error!(
                shard,
                what,
                "a part of the state is corrupt; fetching it from another server"
            ),
            (None, true) => tracing::info!(shard, "the state has been repaired"),
            _ => return,
        }
        self.logged_corruption = !self.logged_corruption;
    }

    fn log_abstention(&mut self, abstention: &Option<String>) {
        if *abstention != self.logged_abstention {
            let message = abstention
                .as_deref()
                .unwrap_or("this server votes from now on");
            tracing::info!(shard = self.shard.0, "{message}");
            self.logged_abstention.clone_from(abstention);
        }
    }

    /// Executes effects. Returns whether it had to block on one of them.
    fn execute(&mut self, sinks: &EffectSinks, effects: Vec<Effect>) -> bool {
        let (shard, mut waited) = (self.shard, false);
        let local_info = self.replica.sender_info();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => sinks.peers.send(shard, local_info, to, message),
                Effect::Refused {
                    server,
                    standing: sender_info,
                } => tracing::error!(
                    shard = shard.0,
                    "refused {server}: its data directory has {sender_info}, but this server's has {local_info}. Stop the servers whose data you don't \
                     want, and start them on empty directories with --join"
                ),
                Effect::Peers { keep, addresses } => sinks.peers.keep(shard, keep, addresses),
                Effect::ToShard { shard, input } => {
                    // This fails only if the process is exiting.
                    let _ = sinks.jobs.input(shard, *input);
                }
                Effect::Named(cluster) => {
                    sinks.peers.name(cluster);
                    let _ = sinks.jobs.to_all(|| Input::Named(cluster));
                }
                Effect::Snapshot(number) => {
                    let _ = sinks.jobs.to_all(|| Input::Snapshot(number));
                }
                Effect::BeginSnapshot { after } => {
                    let _ = snapshots::begin(&sinks.jobs, after);
                }
                Effect::Store(_) | Effect::TruncateLog { .. } => sinks.log.write(shard, effect),
                Effect::Respond { ticket, result } => {
                    self.transferring &= ticket != TRANSFER_TICKET;
                    if let Some(reply) = self.replies.remove(&ticket) {
                        reply.send(result);
                    }
                }
                Effect::WriteCheckpoint { .. } | Effect::Stage(_) | Effect::Install { .. } => {
                    if let Effect::Install { meta, .. } = &effect {
                        tracing::info!(index = meta.index, "installing a snapshot from the leader");
                    }
                    waited |= sinks.checkpointing.write(shard, effect);
                }
                Effect::HoldCapture { .. } | Effect::KeepCaptures(_) | Effect::ReadChunk(_) => {
                    sinks.checkpointing.read(shard, effect)
                }
                Effect::Archive(transfer_request) => sinks.archive.submit(shard, transfer_request),
            }
        }
        waited
    }

    /// Publishes the replica's status, together with the fields that only the server knows.
    fn publish(&mut self, shared: &Shared, started: Instant) {
        let mut status = self.replica.status();
        self.log_abstention(&status.abstains);
        self.failure_logger
            .report(self.shard, &status.archive, Instant::now());
        status.install.installed_total += self.installed_before;
        let mut shared_status = shared.lock(self.shard);
        status.recovery = std::mem::take(&mut shared_status.recovery);
        if self.replica.has_joined() {
            let join = status.recovery.phases_ms.entry("join".into());
            join.or_insert_with(|| millis(started));
        }
        *shared_status = status;
    }
}
