//! One simulated machine: a disk, a drifting clock and, while it is running, a replica of each shard.

use super::archive;
use super::coverage::Coverage;
use super::invariants::{EntryId, Violation};
use super::misuse;
use super::options::Options;
use super::swarm::Swarm;
use rand::SeedableRng;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use strata::api::{ApiError, ApiResponse};
use strata::archive::ArchiveRequest;
use strata::bugs::Bug;
use strata::checkpoint::chain::Mode;
use strata::checkpoint::lazy::BackgroundLoader;
use strata::checkpoint::{CheckpointError, Checkpoints, Policy};
use strata::disk::{CrashRng, SimDisk};
use strata::log::{DeltaLog, LogError, Segments};
use strata::raft::{self, Message};
use strata::replica::{Ack, Config, Effect, Input, Reads, Replica, Ticket, Trigger};
use strata::shards::Layout;
use strata::shards::data_dir::ShardDirError;
use strata::store::{self, StoreError, owner::OwnerError, snapshots};
use strata::transfer::Captures;
use strata::types::{ClusterId, ServerId, ShardId};

/// Tick interval of a replica in milliseconds, by its own clock.
pub const TICK_MS: u64 = 10;
const ELECTION_TICKS: u32 = 20;
/// Number of log batches between requests to checkpoint the shards that prevent log truncation.
const RELEASE_LOG_EVERY: u64 = 16;
/// A lease lasts an election timeout, minus the possible clock drift in that time and a safety margin.
const LEASE_MS: u64 = ELECTION_TICKS as u64 * TICK_MS * 3 / 4;

pub struct Host {
    config: Config,
    segments: Segments,
    pub(super) disk: SimDisk,
    layout: Layout,
    /// One replica per shard. Empty while the server is down.
    pub replicas: Vec<Replica>,
    log: Option<DeltaLog>,
    /// The last entry that each shard has written to the log.
    written: Vec<EntryId>,
    /// The last entry of each shard when the log was last synced.
    pub durable: Vec<EntryId>,
    checkpoints: Vec<Checkpoints>,
    /// The parts of the replicas' states that are not loaded yet.
    background_loaders: Vec<BackgroundLoader>,
    captures: Vec<Captures>,
    /// The job queue of the snapshot thread, which writes checkpoints and installs snapshots. The first job is in
    /// progress.
    snapshot_jobs: VecDeque<(ShardId, Effect)>,
    /// Whether a checkpoint has been committed but the log has not been truncated yet.
    truncation_pending: bool,
    /// Number of starts. Events for an earlier incarnation are dropped.
    pub incarnation: u64,
    /// The clock drift, in parts per thousand.
    pub drift: i64,
    /// The local time of the last tick.
    pub ticked_ms: u64,
    /// The server is paused until this time.
    pub paused_until: u64,
    /// A checkpoint file with a flipped bit.
    pub(super) corrupt_file: Option<String>,
    /// The real disk, while the server runs on an empty one because its mount has failed.
    unmounted: Option<SimDisk>,
    /// Whether the server counts as a member, but would abstain if it restarted now.
    pub(super) is_recovering: bool,
}

/// The effects of one step, which the simulation must deliver.
#[derive(Default)]
pub struct StepEffects {
    pub send: Vec<(ServerId, Message)>,
    /// Inputs from storage or from another shard, each with its delay in milliseconds and its target shard.
    pub later: Vec<(u64, ShardId, Input)>,
    pub responses: Vec<(Ticket, Result<ApiResponse, ApiError>)>,
    /// The duration in milliseconds of a job that the snapshot thread has started.
    pub snapshot_job: Option<u64>,
    pub archive: Vec<(ShardId, ArchiveRequest)>,
    /// If set, a global snapshot with a number above this value is requested.
    pub snapshot_after: Option<u64>,
    pub coverage: Coverage,
}

/// Why a host stopped.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Impossible(#[from] raft::InvariantViolation),
}

impl HostError {
    /// Returns whether this is a disk error, which the simulation injects on purpose.
    pub fn is_disk(&self) -> bool {
        matches!(
            self,
            HostError::Store(
                StoreError::Log(LogError::Io { .. })
                    | StoreError::Checkpoint(CheckpointError::Io { .. })
                    | StoreError::Owner(OwnerError::Io(_))
                    | StoreError::Shards(ShardDirError::Io(_))
            )
        )
    }
}

impl Host {
    pub fn new(
        id: ServerId,
        members: BTreeSet<ServerId>,
        seed: u64,
        options: &Options,
        swarm: &Swarm,
    ) -> Self {
        let lease = options.lease;
        let is_founder = !members.is_empty();
        let config = Config {
            raft: raft::Config {
                id,
                members,
                // Each server proposes a different id, and the first leader's wins.
                cluster: Some(ClusterId(seed.rotate_left(8) ^ id.0)),
                election_ticks: ELECTION_TICKS,
                heartbeat_ticks: 5,
                min_timeout_ticks: 15,
                lease_ms: lease.then_some(LEASE_MS),
                seed,
                nonce: 0,
                max_append_bytes: swarm.max_append_bytes,
                max_inflight_messages: 8,
                max_inflight_bytes: options.inflight_bytes,
                transfer: raft::TransferConfig {
                    chunk_bytes: options.chunk_bytes,
                    window_bytes: 4 * options.chunk_bytes,
                    bytes_per_tick: options.transfer_rate,
                    delta: swarm.delta_snapshots,
                },
            },
            checkpoint: Trigger {
                entries: Some(options.checkpoint_entries),
                ..Trigger::default()
            },
            mode: Mode::Levels,
            capture: options.capture,
            retention: options.retention,
            backlog_bytes: 1 << 30,
            pinned_bytes: 64 << 10,
            reads: if lease {
                Reads::Lease
            } else {
                Reads::Linearizable
            },
            ack: if Bug::AckBeforeReplication.is_planted() {
                Ack::Leader
            } else {
                Ack::Quorum
            },
            shard: None,
            archive: archive::settings(options),
            memory: options.memory,
        };
        Self {
            config,
            segments: Segments::with_size(options.segment_bytes),
            disk: SimDisk::new(),
            layout: Layout::even(options.shards.into()).expect("a valid number of shards"),
            replicas: Vec::new(),
            log: None,
            written: Vec::new(),
            durable: Vec::new(),
            checkpoints: Vec::new(),
            background_loaders: Vec::new(),
            captures: Vec::new(),
            snapshot_jobs: VecDeque::new(),
            truncation_pending: false,
            incarnation: 0,
            drift: 0,
            ticked_ms: 0,
            paused_until: 0,
            corrupt_file: None,
            unmounted: None,
            is_recovering: is_founder,
        }
    }

    /// Starts the replicas from the disk, and returns the length of the log's torn tail. Like the real server, it
    /// derives the boot number from the time, so that a server that lost its disk does not mistake its old commands for
    /// new ones.
    pub fn start(&mut self, now_ms: u64) -> Result<u64, HostError> {
        self.incarnation += 1;
        let policy = Policy::default();
        let disk = Arc::new(self.disk.clone());
        let (id, layout) = (self.config.raft.id, &self.layout);
        let opened = store::open(id, layout, disk, self.segments, now_ms + 1, policy, 1)?;
        // Every second start loads the state lazily. So does a corrupt server, because an eager load would reject its
        // state.
        let later = self.incarnation.is_multiple_of(2) || self.is_corrupt();
        let recovered = if later {
            opened.load_shards_later(self.config.memory)?
        } else {
            opened.load_shards()?
        };
        self.background_loaders.clear();
        self.log = Some(recovered.log);
        self.checkpoints.clear();
        self.captures = layout.all().map(|_| Captures::default()).collect();
        self.snapshot_jobs.clear();
        self.truncation_pending = false;
        let mut replicas = Vec::new();
        for (shard, recovered) in layout.all().zip(recovered.shards) {
            let mut config = self.config.clone();
            config.raft.seed ^= (self.incarnation << 32) ^ (u64::from(shard.0) << 16);
            config.raft.nonce = self.incarnation;
            config.shard = (layout.shards() > 1).then_some(shard);
            if shard.0 > 0 {
                config.raft.cluster = None;
            }
            let (mut replica, checkpoints, loader) = recovered.begin(config, true)?;
            replica.record_applied();
            replicas.push(replica);
            self.checkpoints.push(checkpoints);
            self.background_loaders.extend(loader);
        }
        for checkpoints in self.checkpoints.iter().filter(|_| later) {
            let removed = checkpoints.remove_unreferenced();
            removed.map_err(StoreError::from)?;
        }
        let rafts = replicas.iter().map(Replica::raft);
        self.written = rafts
            .map(|raft| EntryId::in_log(raft, raft.last_index()))
            .collect();
        self.durable.clone_from(&self.written);
        self.replicas = replicas;
        Ok(recovered.torn_bytes)
    }

    pub fn is_running(&self) -> bool {
        !self.replicas.is_empty()
    }

    /// Returns the replica of the first shard, if the server is running.
    pub fn replica(&self) -> Option<&Replica> {
        self.replicas.first()
    }

    /// Converts simulation time to this machine's local time.
    pub fn clock(&self, now_ms: u64) -> u64 {
        (now_ms as i64 + now_ms as i64 * self.drift / 1_000).max(0) as u64
    }

    /// Kills the process. With `power_loss`, the machine also loses power and may lose unsynced writes. Returns false
    /// if the server was already down.
    pub fn stop(&mut self, power_loss: bool, seed: u64, coverage: &mut Coverage) -> bool {
        self.count_resent(coverage);
        let catches_up = |replica: &Replica| replica.raft().abstains() && replica.raft().term() > 0;
        if self.replicas.iter().any(catches_up) {
            coverage.count("crash-after-admission");
        }
        let replicas = std::mem::take(&mut self.replicas);
        let Some(replica) = replicas.first() else {
            // The server may have failed to start.
            self.disk.kill();
            return false;
        };
        if self.truncation_pending {
            coverage.count("crash-before-truncation");
        }
        if replica.raft().members().is_joint()
            && replica.raft().leader() == Some(replica.raft().id())
        {
            coverage.count("crash-while-joint");
        }
        self.log = None;
        self.checkpoints.clear();
        if self
            .background_loaders
            .iter()
            .any(|loader| !loader.is_loaded())
        {
            coverage.count("crash-while-loading");
        }
        self.background_loaders.clear();
        if power_loss {
            self.disk.crash(&mut CrashRng::seed_from_u64(seed));
        } else {
            self.disk.kill();
        }
        true
    }

    /// Checks that damaged copies of this server's data directory are rejected.
    pub fn try_misuse(&self) -> Result<(), Violation> {
        misuse::try_all(self.config.raft.id, &self.layout, &self.disk, self.segments)
    }

    pub fn count_resent(&self, coverage: &mut Coverage) {
        let resent = |replica: &Replica| replica.raft().transfer_stats().resent;
        if self.replicas.iter().map(resent).sum::<u64>() > 0 {
            coverage.count("transfer-went-back");
        }
    }

    /// Replaces the disk with an empty one. From then on, the server waits to be added to the cluster.
    pub fn wipe(&mut self) {
        self.disk = SimDisk::new();
        self.corrupt_file = None;
        self.config.raft.members.clear();
        self.is_recovering = false;
    }

    /// Replaces a member's disk with an empty one. With `joins`, the server is started with `--join` from now on.
    pub fn lose_disk(&mut self, joins: bool) {
        self.disk = SimDisk::new();
        self.is_recovering = true;
        if joins {
            self.config.raft.members.clear();
        }
    }

    /// Hides the disk behind an empty one, until [`Host::remount`].
    pub fn unmount(&mut self) {
        self.unmounted = Some(std::mem::replace(&mut self.disk, SimDisk::new()));
        self.is_recovering = true;
    }

    pub fn is_unmounted(&self) -> bool {
        self.unmounted.is_some()
    }

    pub fn remount(&mut self) {
        self.disk = self.unmounted.take().expect("the disk is unmounted");
        self.is_recovering = false;
    }

    /// Makes the disk fail after this many mutations. `None` clears the fault.
    pub fn fail_disk(&self, after: Option<u64>) {
        self.disk
            .crash_at(after.map(|after| self.disk.steps() + after));
    }

    /// Steps the replica and performs its storage effects. Completions are delivered later, so a crash may come first.
    pub fn step(&mut self, shard: ShardId, input: Input) -> Result<StepEffects, HostError> {
        if matches!(input, Input::Stored { .. })
            && let Some(log) = &mut self.log
        {
            // The sync completes now. A crash before this point loses some or all of the appended entries.
            log.sync().map_err(StoreError::from)?;
            self.durable.clone_from(&self.written);
            let abstains = |replica: &Replica| replica.raft().abstains();
            if !self.is_unmounted() && !self.replicas.iter().any(abstains) {
                self.is_recovering = false;
            }
        }
        // Each step also loads a little more of the state in the background.
        self.background_loaders.retain(BackgroundLoader::load_next);
        let follow_up = snapshots::in_files(&mut self.checkpoints[shard.index()], &input);
        let replica = &mut self.replicas[shard.index()];
        let was_intact = replica.corruption().is_none();
        let mut effects = replica.step(input)?;
        if let Some(follow_up) = follow_up {
            effects.extend(replica.step(follow_up)?);
        }
        effects.extend(replica.checkpoint_if_due());
        let mut outcome = StepEffects::default();
        if was_intact && replica.corruption().is_some() {
            outcome.coverage.count("state-lost");
        }
        for effect in effects {
            self.execute_effect(shard, effect, &mut outcome)?;
        }
        Ok(outcome)
    }

    fn execute_effect(
        &mut self,
        shard: ShardId,
        effect: Effect,
        outcome: &mut StepEffects,
    ) -> Result<(), StoreError> {
        let captures = &mut self.captures[shard.index()];
        let log = self.log.as_mut().expect("a running host has a log");
        match effect {
            Effect::Named(cluster) => {
                let others = self.layout.all();
                let inputs = others.map(|shard| (0, shard, Input::Named(cluster)));
                outcome.later.extend(inputs);
            }
            Effect::Snapshot(number) => {
                let all = self.layout.all();
                let inputs = all.map(|shard| (0, shard, Input::Snapshot(number)));
                outcome.later.extend(inputs);
            }
            Effect::BeginSnapshot { after } => {
                outcome.coverage.count("snapshot-for-archive");
                outcome.snapshot_after = Some(after);
            }
            Effect::ToShard { shard, input } => outcome.later.push((0, shard, *input)),
            Effect::Send { to, message } => outcome.send.push((to, message)),
            Effect::Respond { ticket, result } => outcome.responses.push((ticket, result)),
            Effect::Peers { .. } => {}
            Effect::Refused { .. } => outcome.coverage.count("lineage-refused"),
            Effect::Archive(request) => outcome.archive.push((shard, *request)),
            Effect::Store(batch) => {
                log.append(shard, batch.mark, &batch.entries, batch.hard_state, 0)?;
                let last = batch.entries.last().map(|entry| (entry.index, entry.term));
                if let Some((index, term)) = last.or(batch.mark) {
                    self.written[shard.index()] = EntryId { term, index };
                }
                let sequence = batch.sequence;
                outcome.later.push((2, shard, Input::Stored { sequence }));
                if sequence % RELEASE_LOG_EVERY == 0 {
                    for shard in log.held_up_by() {
                        outcome.coverage.count("log-held-up");
                        let worth = log.bytes() / 2;
                        outcome.later.push((2, shard, Input::ReleaseLog { worth }));
                    }
                }
            }
            Effect::TruncateLog {
                first,
                covered,
                oldest,
            } => {
                let before = log.count();
                log.release(shard, first, oldest);
                log.cover(shard, covered);
                log.remove_released()?;
                self.truncation_pending = false;
                let removed = (before - log.count()) as u64;
                outcome.coverage.add_to("truncation", removed);
            }
            Effect::HoldCapture { .. } | Effect::KeepCaptures(_) | Effect::ReadChunk(_) => {
                let response = snapshots::read(captures, effect);
                let response = response.map(|response| (1, shard, response));
                outcome.later.extend(response);
            }
            Effect::WriteCheckpoint { .. } | Effect::Stage(_) | Effect::Install { .. } => {
                let machine = self.replicas[shard.index()].machine();
                if matches!(effect, Effect::WriteCheckpoint { .. })
                    && machine.bytes_in_memory() < machine.counters().bytes / 2
                {
                    outcome.coverage.count("cold-pages");
                }
                self.snapshot_jobs.push_back((shard, effect));
                if self.snapshot_jobs.len() == 1 {
                    outcome.snapshot_job = self.next_job_duration_ms();
                }
            }
        }
        Ok(())
    }

    pub fn writes_checkpoint(&self) -> bool {
        self.snapshot_job() == Some("crash-in-checkpoint")
    }

    /// Returns the name of the coverage counter for a crash during the snapshot thread's current job, if it has one.
    pub fn snapshot_job(&self) -> Option<&'static str> {
        match &self.snapshot_jobs.front()?.1 {
            Effect::WriteCheckpoint { .. } => Some("crash-in-checkpoint"),
            Effect::Install { .. } => Some("crash-in-install"),
            _ => None,
        }
    }

    /// Returns the duration of the snapshot thread's next job, if there is one.
    fn next_job_duration_ms(&self) -> Option<u64> {
        let (_, effect) = self.snapshot_jobs.front()?;
        Some(match effect {
            Effect::WriteCheckpoint { .. } => 40,
            Effect::Install { .. } => 15,
            _ => 1,
        })
    }

    /// Completes the snapshot thread's current job. Returns its result and the duration of the next job.
    pub fn finish_snapshot_job(
        &mut self,
        coverage: &mut Coverage,
    ) -> Result<Option<(ShardId, Input, Option<u64>)>, HostError> {
        let Some((shard, effect)) = self.snapshot_jobs.pop_front() else {
            return Ok(None);
        };
        let checkpoints = &mut self.checkpoints[shard.index()];
        let is_delta = checkpoints.staged_base().is_some_and(|base| base > 0);
        let paths: &[&str] = match &effect {
            Effect::WriteCheckpoint { plan, .. } => match plan.level {
                _ if plan.is_full() => &["checkpoint-full"],
                0 => &["checkpoint-increment"],
                _ => &["checkpoint-merge"],
            },
            Effect::Install { .. } if !is_delta => &["install-full"],
            Effect::Install { live: None, .. } => &["install-delta", "broken-part-replaced"],
            Effect::Install { .. } => &["install-delta"],
            _ => &[],
        };
        let input = snapshots::write(checkpoints, effect, 0, None).map_err(StoreError::from)?;
        self.truncation_pending |= matches!(input, Input::CheckpointWritten { .. });
        if !matches!(
            input,
            Input::CheckpointRefused | Input::InstallFailed { .. }
        ) {
            paths.iter().for_each(|path| coverage.count(path));
        }
        Ok(Some((shard, input, self.next_job_duration_ms())))
    }
}
