//! The threads that step the replicas: one, or some of several shards each.

use super::config::TICK;
use super::jobs::Jobs;
use super::shared::{Shared, millis};
use super::waiting::Reply;
use super::{ServerError, archive, images, peers, snapshots, storage, thread};
use crate::raft::Impossible;
use crate::replica::{Admin, Effect, Input, Replica, Ticket};
use crate::types::{Index, ShardId};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

/// How often the status is made new while inputs keep coming; where there are more shards, less often.
const PUBLISH_EVERY: Duration = Duration::from_millis(5);
const PUBLISH_AT_LEAST: Duration = Duration::from_millis(50);
/// For another server to take over from one that stops.
const HAND_OVER: Duration = Duration::from_millis(1_000);
/// Of that request; no [`Reply`] has it.
const HAND_OVER_TICKET: Ticket = 0;
/// How often it is looked for requests whose clients have gone.
const LOOK_FOR_ABANDONED: Duration = Duration::from_millis(100);

// Inputs are most of what comes: boxing them would cost each of them.
#[allow(clippy::large_enum_variant)]
pub enum Job {
    Input(Input),
    /// A request of a client or an operator, and where its answer goes.
    Asked(Input, Reply),
    /// Hand the leadership of all shards over, and say up to where each was applied. For a thread, not for a shard.
    Stop {
        done: Sender<(ShardId, Index)>,
    },
}

/// Where effects go.
#[derive(Clone)]
pub struct Doors {
    pub peers: peers::Peers,
    pub log: storage::Storage,
    pub images: images::Images,
    pub jobs: Jobs,
    pub archive: archive::ArchiveThreads,
}

/// One thread.
struct Core {
    /// Its shards, in their order.
    seats: Vec<Seat>,
    /// Number of threads: every so manieth shard is one of this thread's.
    threads: usize,
    doors: Doors,
    shared: Arc<Shared>,
    started: Instant,
}

/// One shard's replica, and who waits for it.
struct Seat {
    shard: ShardId,
    replica: Replica,
    replies: HashMap<Ticket, Reply>,
    /// This server is about to stop, and has asked another one to lead: answered when that one does, or there is none.
    handing_over: bool,
    installed_before: u64,
    /// The log says that the state proved to be broken.
    said_broken: bool,
    alarm: archive::Alarm,
}

/// Starts the threads, each with its queue.
pub fn start(
    replicas: Vec<Replica>,
    queues: Vec<Receiver<(ShardId, Job)>>,
    doors: &Doors,
    shared: &Arc<Shared>,
    fatal: &Sender<Result<(), ServerError>>,
) -> Result<(), ServerError> {
    let threads = doors.jobs.threads();
    let mut seats: Vec<Vec<Seat>> = queues.iter().map(|_| Vec::new()).collect();
    for (shard, replica) in (0..).map(ShardId).zip(replicas) {
        seats[shard.place() % threads].push(Seat {
            shard,
            replica,
            replies: HashMap::new(),
            handing_over: false,
            installed_before: shared.lock(shard).install.installed_total,
            said_broken: false,
            alarm: archive::Alarm::default(),
        });
    }
    for (queue, seats) in queues.into_iter().zip(seats) {
        let mut core = Core {
            seats,
            threads,
            doors: doors.clone(),
            shared: shared.clone(),
            started: Instant::now(),
        };
        let fatal = fatal.clone();
        thread("replica", move || {
            if let Err(error) = core.run(&queue) {
                // Nobody listens only when the process is ending.
                let _ = fatal.send(Err(error.into()));
            }
        })?;
    }
    Ok(())
}

impl Core {
    fn run(&mut self, queue: &Receiver<(ShardId, Job)>) -> Result<(), Impossible> {
        let mut next_tick = Instant::now() + TICK;
        let mut published = Instant::now();
        let mut looked = Instant::now();
        let mut stopping: Option<(Sender<(ShardId, Index)>, Instant)> = None;
        let publish_every = (PUBLISH_EVERY * self.seats.len() as u32).min(PUBLISH_AT_LEAST);
        loop {
            let handed_over = self.seats.iter().all(|seat| !seat.handing_over);
            if let Some((done, _)) =
                stopping.take_if(|(_, until)| handed_over || Instant::now() >= *until)
            {
                for seat in &self.seats {
                    // Who asked may have given up.
                    let _ = done.send((seat.shard, seat.replica.raft().applied()));
                }
                return Ok(());
            }
            let job = queue.recv_timeout(next_tick.saturating_duration_since(Instant::now()));
            // The clock is read after a job came and told before it is done: however long this thread was
            // held up, the replica's time is at most a tick behind the job's arrival, and a leader whose lease ran
            // out meanwhile knows.
            let now = Instant::now();
            if now >= next_tick {
                let now_ms = now.duration_since(self.started).as_millis() as u64;
                for seat in &mut self.seats {
                    seat.step(&self.doors, Input::Tick { now_ms })?;
                }
                // A thread that was held up (paused, starved) does not make up for the ticks it missed: its
                // followers' patience is measured in real time, its own must not run out at once.
                next_tick = (next_tick + TICK).max(now);
            }
            match job {
                Ok((_, Job::Stop { done })) => {
                    stopping = Some((done, Instant::now() + HAND_OVER));
                    for seat in &mut self.seats {
                        seat.hand_over(&self.doors)?;
                    }
                }
                Ok((shard, Job::Input(input))) => {
                    self.seats[shard.place() / self.threads].step(&self.doors, input)?;
                }
                Ok((shard, Job::Asked(input, reply))) => {
                    let seat = &mut self.seats[shard.place() / self.threads];
                    seat.replies.insert(reply.ticket, reply);
                    seat.step(&self.doors, input)?;
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
            if published.elapsed() >= publish_every {
                published = Instant::now();
                for seat in &mut self.seats {
                    seat.publish(&self.shared, self.started);
                }
            }
            if looked.elapsed() >= LOOK_FOR_ABANDONED {
                looked = Instant::now();
                for seat in &mut self.seats {
                    seat.forget_abandoned(&self.doors)?;
                }
            }
        }
    }
}

impl Seat {
    /// The others need not notice first that this server has gone.
    fn hand_over(&mut self, doors: &Doors) -> Result<(), Impossible> {
        self.handing_over = true;
        let order = Input::Admin {
            ticket: HAND_OVER_TICKET,
            request: Admin::Transfer(None),
            timeout_ms: HAND_OVER.as_millis() as u64,
        };
        self.step(doors, order)
    }

    /// Nobody waits for the answers of clients that have gone, and nothing is kept for them.
    fn forget_abandoned(&mut self, doors: &Doors) -> Result<(), Impossible> {
        let abandoned = self
            .replies
            .extract_if(|_, reply| reply.is_abandoned())
            .map(|(ticket, _)| ticket);
        let tickets: BTreeSet<Ticket> = abandoned.collect();
        match tickets.is_empty() {
            true => Ok(()),
            false => self.step(doors, Input::Abandoned { tickets }),
        }
    }

    fn step(&mut self, doors: &Doors, input: Input) -> Result<(), Impossible> {
        if let Input::InstallFailed { meta, why } = &input {
            tracing::warn!(
                index = meta.index,
                why,
                "the image from the leader was refused"
            );
        }
        let effects = self.replica.step(input)?;
        self.say_if_broken();
        self.carry_out(doors, effects);
        let began = Instant::now();
        let effects = self.replica.checkpoint_if_due();
        if !effects.is_empty() {
            let captured = began.elapsed();
            let waits = self.carry_out(doors, effects);
            let pause = if waits { began.elapsed() } else { captured };
            self.replica.paused(pause.as_secs_f64() * 1e6);
        }
        let behind = self.replica.checkpoints_fall_behind();
        doors.images.hurry(self.shard, behind);
        Ok(())
    }

    fn say_if_broken(&mut self) {
        let shard = self.shard.0;
        match (self.replica.broken(), self.said_broken) {
            (Some(what), false) => tracing::error!(
                shard,
                what,
                "a part of the state is broken; this server gets it from another one"
            ),
            (None, true) => tracing::info!(shard, "the state is whole again"),
            _ => return,
        }
        self.said_broken = !self.said_broken;
    }

    /// Returns whether one of them had to be waited for.
    fn carry_out(&mut self, doors: &Doors, effects: Vec<Effect>) -> bool {
        let (shard, mut waited) = (self.shard, false);
        let ours = self.replica.standing();
        for effect in effects {
            match effect {
                Effect::Send { to, message } => doors.peers.send(shard, ours, to, message),
                Effect::Refused { server, standing } => tracing::error!(
                    shard = shard.0,
                    "refused {server}: its folder is of {standing}, this server's of {ours}. Stop the servers whose data you don't \
                     want, and start them on empty folders with --join"
                ),
                Effect::Peers { keep, addresses } => doors.peers.keep(shard, keep, addresses),
                Effect::ToShard { shard, input } => {
                    // The process is ending if nobody takes it.
                    let _ = doors.jobs.input(shard, *input);
                }
                Effect::Named(cluster) => {
                    doors.peers.name(cluster);
                    let _ = doors.jobs.to_all(|| Input::Named(cluster));
                }
                Effect::Snapshot(number) => {
                    let _ = doors.jobs.to_all(|| Input::Snapshot(number));
                }
                Effect::BeginSnapshot { after } => {
                    let _ = snapshots::begin(&doors.jobs, after);
                }
                Effect::Store(_) | Effect::TruncateLog { .. } => doors.log.write(shard, effect),
                Effect::Answer { ticket, result } => {
                    self.handing_over &= ticket != HAND_OVER_TICKET;
                    if let Some(reply) = self.replies.remove(&ticket) {
                        reply.send(result);
                    }
                }
                Effect::WriteCheckpoint { .. } | Effect::Stage(_) | Effect::Install { .. } => {
                    if let Effect::Install { meta, .. } = &effect {
                        tracing::info!(index = meta.index, "installing an image from the leader");
                    }
                    waited |= doors.images.write(shard, effect);
                }
                Effect::HoldCapture { .. } | Effect::KeepCaptures(_) | Effect::ReadChunk(_) => {
                    doors.images.read(shard, effect)
                }
                Effect::Archive(order) => doors.archive.carry_out(shard, order),
            }
        }
        waited
    }

    /// Shows what the replica says, with what only the program knows.
    fn publish(&mut self, shared: &Shared, started: Instant) {
        let mut status = self.replica.status();
        self.alarm.tell(self.shard, &status.archive, Instant::now());
        status.install.installed_total += self.installed_before;
        let mut shown = shared.lock(self.shard);
        status.recovery = std::mem::take(&mut shown.recovery);
        if self.replica.has_joined() {
            let join = status.recovery.phases_ms.entry("join".into());
            join.or_insert_with(|| millis(started));
        }
        *shown = status;
    }
}
