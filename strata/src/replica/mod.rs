//! The logic of one server: consensus, the state machine, client requests, checkpoints and snapshots.
//!
//! It does no I/O: [`Replica::step`] takes one [`Input`] and returns the [`Effect`]s to execute. The server
//! ([`crate::server`]) executes them with threads and sockets, and the `simulation` crate with a simulated disk,
//! network and clock.
//!
//! Any server accepts any request. A write is forwarded to the leader as a command that names its origin, and the
//! origin responds when it applies that command itself. A read obtains an index from the leader and is served from the
//! local state once that index is applied.

mod applying;
mod archiving;
mod channels;
mod checkpoints;
mod config;
mod earlier_leader;
mod effects;
mod lost;
mod members;
mod memory;
mod requests;
mod sender_info;
mod snapshots;
mod spread;
mod status;
#[cfg(test)]
mod succession_tests;
#[cfg(test)]
pub(crate) mod tests;

pub use archiving::ArchiveTrigger;
pub use config::{Ack, CaptureBy, Config, Reads, Retention, Trigger};
pub use effects::{Effect, Input, Ticket};
pub use members::{Admin, MAX_ADMIN_TIMEOUT_MS};
pub use requests::{INSUFFICIENT_FUNDS, MAX_TIMEOUT_MS};
pub use sender_info::SenderInfo;

use crate::checkpoint::FileRef;
use crate::machine::{Command, Machine};
use crate::raft::{self, InvariantViolation, Raft, Role};
use crate::types::{ClusterId, Index};

/// One server's replica of a shard.
pub struct Replica {
    config: Config,
    raft: Raft,
    machine: Machine,
    boot: u64,
    now_ms: u64,
    requests: requests::Requests,
    checkpointing: checkpoints::CheckpointState,
    members: members::Members,
    archiving: archiving::Archiving,
    join: status::Join,
    peer_info: sender_info::PeerInfo,
    earlier_leader: earlier_leader::EarlierLeader,
    spread: spread::Spread,
    channels: channels::Channels,
    /// `None` while the state is intact.
    lost: Option<lost::Lost>,
    replayed: u64,
    effects: Vec<Effect>,
    applied_log: Option<Vec<(Index, Command)>>,
}

impl Replica {
    /// Creates a replica from recovered state. Entries known to be committed are applied before this returns.
    pub fn new(
        config: Config,
        restored: raft::RecoveredLog,
        machine: Machine,
        chain: Vec<FileRef>,
        boot: u64,
    ) -> Result<Self, InvariantViolation> {
        if machine.applied() != restored.snapshot.index {
            return Err(InvariantViolation(format!(
                "the state machine has applied index {}, but its checkpoint is at index {}",
                machine.applied(),
                restored.snapshot.index
            )));
        }
        let checkpoint = restored.snapshot.index;
        let mut replica = Self::from_parts(config, restored, machine, chain, boot)?;
        replica.process_ready()?;
        replica.replayed = replica.machine.applied() - checkpoint;
        replica.compact_log_after_restart();
        replica.drop_broken_state()?;
        Ok(replica)
    }

    /// Creates a replica whose log and vote were recovered but whose checkpoint is corrupt.
    pub(crate) fn without_state(
        config: Config,
        restored: raft::RecoveredLog,
        chain: Vec<FileRef>,
        boot: u64,
        broken: String,
    ) -> Result<Self, InvariantViolation> {
        let mut replica = Self::from_parts(config, restored, Machine::default(), chain, boot)?;
        replica.lose_state(broken, None)?;
        Ok(replica)
    }

    fn from_parts(
        config: Config,
        restored: raft::RecoveredLog,
        machine: Machine,
        chain: Vec<FileRef>,
        boot: u64,
    ) -> Result<Self, InvariantViolation> {
        let raft = Raft::new(config.raft.clone(), restored)?;
        Ok(Self {
            raft,
            boot,
            now_ms: 0,
            requests: requests::Requests::default(),
            checkpointing: checkpoints::CheckpointState::new(chain),
            members: members::Members::default(),
            archiving: archiving::Archiving::default(),
            join: status::Join::default(),
            peer_info: sender_info::PeerInfo::default(),
            earlier_leader: earlier_leader::EarlierLeader::default(),
            spread: spread::Spread::default(),
            channels: channels::Channels::default(),
            lost: None,
            replayed: 0,
            effects: Vec::new(),
            applied_log: None,
            machine,
            config,
        })
    }

    /// Processes one input and returns the effects to execute, in order.
    pub fn step(&mut self, input: Input) -> Result<Vec<Effect>, InvariantViolation> {
        let input = match self.lost {
            Some(_) => self.filter_without_state(input),
            None => Some(input),
        };
        if let Some(input) = input {
            self.dispatch(input)?;
        }
        self.process_ready()?;
        if self.retry_requests()? {
            self.process_ready()?;
        }
        if self.lost.is_none() {
            self.offer_messages();
            self.announce_snapshot();
        }
        self.manage_memory();
        self.begin_install_if_complete();
        self.release_captures();
        if self.lost.is_none() {
            self.archive();
        }
        self.drop_broken_state()?;
        Ok(std::mem::take(&mut self.effects))
    }

    fn dispatch(&mut self, input: Input) -> Result<(), InvariantViolation> {
        match input {
            Input::Tick { now_ms } => {
                self.now_ms = now_ms;
                self.raft.tick(now_ms)?;
                self.expire_requests();
                self.expire_admin();
                if self.lost.is_some() {
                    self.wait_for_snapshot()?;
                } else {
                    self.transfer_to_preferred_leader();
                    self.forget_taken()?;
                    self.propose_snapshot_marker()?;
                }
            }
            Input::Message { from, message } => {
                self.receive_with_sender_info(from, SenderInfo::default(), message)?
            }
            Input::Introduced {
                from,
                standing: sender_info,
                message,
            } => self.receive_with_sender_info(from, sender_info, message)?,
            Input::Request { ticket, request } => self.receive_request(ticket, request)?,
            Input::Admin {
                ticket,
                request,
                timeout_ms,
            } => self.receive_admin(ticket, request, timeout_ms)?,
            Input::Abandoned { tickets } => self.requests.forget(&tickets),
            Input::Ended { server } => self.raft.suspect(server)?,
            Input::Returned { server } => self.raft.returned(server)?,
            Input::Stored { sequence } => self.raft.stored(sequence)?,
            Input::CheckpointWritten {
                meta,
                file,
                chain,
                oldest,
                millis,
            } => {
                self.checkpointing.oldest = oldest;
                self.checkpoint_written(meta, file, chain, millis)
            }
            // Another checkpoint is written once the state has been repaired.
            Input::CheckpointRefused => self.checkpointing.writing = false,
            Input::InFiles { files, index } => self.set_backing_files(files, index),
            Input::Checkpoint => self.checkpointing.requested = true,
            Input::ReleaseLog { worth } => self.release_log(worth),
            Input::Offered {
                from,
                first,
                messages,
                snapshot,
            } => self.take_offered(from, first, messages, snapshot)?,
            Input::TakenBy {
                by,
                up_to,
                snapshot,
            } => self.taken_by(by, up_to, snapshot),
            Input::Snapshot(number) => self.request_snapshot_marker(number)?,
            Input::Named(cluster) => self.archiving.cluster = Some(cluster),
            Input::ChunkRead { request, chunk } => self.raft.chunk_read(&request, chunk),
            Input::Staged {
                target,
                base,
                reached,
            } => self.raft.staged(target, base, reached),
            Input::Installed {
                meta,
                machine,
                chain,
            } => self.snapshot_installed(meta, *machine, chain)?,
            Input::InstallFailed { .. } => self.snapshot_rejected(),
            Input::Archived(report) => self.archived(report),
        }
        Ok(())
    }

    /// Captures the state for a checkpoint if one is due. Must be called after each step. It is separate from `step` so
    /// that the caller can time it.
    pub fn checkpoint_if_due(&mut self) -> Vec<Effect> {
        self.begin_checkpoint_if_due();
        std::mem::take(&mut self.effects)
    }

    /// Records for the status how long the last capture paused this server, as measured by the caller.
    pub fn paused(&mut self, micros: f64) {
        let checkpoint = &mut self.checkpointing.checkpoint;
        checkpoint.last_pause_us = micros;
        checkpoint.longest_pause_us = checkpoint.longest_pause_us.max(micros);
    }

    /// Returns whether the backlog exceeds half its limit, in which case checkpoint writes should not be throttled.
    pub(crate) fn checkpoints_fall_behind(&self) -> bool {
        self.checkpointing.backlog > self.config.backlog_bytes / 2
    }

    /// Processes Raft's pending output.
    fn process_ready(&mut self) -> Result<(), InvariantViolation> {
        let ready = self.raft.ready();
        if let Some(batch) = ready.store {
            self.effects.push(Effect::Store(batch));
        }
        for (to, message) in ready.send {
            let message = self.earlier_leader.outgoing(to, message);
            self.effects.push(Effect::Send { to, message });
        }
        self.apply(ready.apply)?;
        for (id, index) in ready.reads {
            self.admit_read(id, index);
        }
        self.serve_ready_reads();
        self.checkpointing.waiting_followers.extend(ready.offers);
        self.capture_for_followers();
        for (ticket, outcome) in ready.outcomes {
            self.respond_to_admin(ticket, outcome);
        }
        self.report_peers();
        self.effects
            .extend(ready.chunks.into_iter().map(Effect::ReadChunk));
        for chunk in ready.stage {
            self.checkpointing.received(&chunk);
            self.effects.push(Effect::Stage(chunk));
        }
        let caught_up = self.raft.role() == Role::Leader
            && self.raft.term_at(self.raft.commit()) == Some(self.raft.term());
        if !self.raft.abstains() {
            self.join.advance(self.machine.applied(), caught_up);
        }
        Ok(())
    }

    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns the cluster ID, once it is committed.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.members.cluster
    }

    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Returns the checksum of the applied keys and values and of the membership.
    pub(crate) fn checksum(&mut self) -> crate::types::StateChecksum {
        crate::types::StateChecksum(self.machine.digest())
    }
}
