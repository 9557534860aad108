//! The decisions of one server: consensus, the machine, clients' requests, checkpoints and images.
//!
//! Pure: [`Replica::step`] takes one [`Input`] and returns the [`Effect`]s to be carried out. The program
//! ([`crate::server`]) carries them out on threads and sockets, the simulator (the crate `simulation`) on a simulated
//! disk, network and clock; both run this code.
//!
//! Any server takes any request. A write is forwarded to the leader as a command that names its origin, and the
//! origin answers when it applies that command itself; a read asks the leader for an index and is answered
//! from the own state once that index is applied.

mod applying;
mod archiving;
mod channels;
mod checkpoints;
mod config;
mod effects;
mod lost;
mod members;
mod memory;
mod requests;
mod snapshots;
mod spread;
mod standing;
mod status;
#[cfg(test)]
mod succession_tests;
#[cfg(test)]
pub(crate) mod tests;

pub use archiving::ArchiveTrigger;
pub use config::{Ack, CaptureBy, Config, Reads, Retention, Trigger};
pub use effects::{Effect, Input, Ticket};
pub use members::{Admin, MAX_ADMIN_TIMEOUT_MS};
pub use requests::{HOLDS_LESS, MAX_TIMEOUT_MS};
pub use standing::Standing;

use crate::checkpoint::FileRef;
use crate::machine::{Command, Machine};
use crate::raft::{self, Impossible, Raft, Role};
use crate::types::{ClusterId, Index};

#[deprecated(note = "it is called ArchiveTrigger")]
pub type Archive = ArchiveTrigger;

/// One server.
pub struct Replica {
    config: Config,
    raft: Raft,
    machine: Machine,
    boot: u64,
    now_ms: u64,
    requests: requests::Requests,
    images: checkpoints::Images,
    members: members::Members,
    archiving: archiving::Archiving,
    join: status::Join,
    heard: standing::Heard,
    spread: spread::Spread,
    channels: channels::Channels,
    /// `None`: the state is sound.
    lost: Option<lost::Lost>,
    replayed: u64,
    effects: Vec<Effect>,
    applied_log: Option<Vec<(Index, Command)>>,
}

impl Replica {
    /// A server that comes back with what it had. What was known to be committed is applied before this returns.
    pub fn new(
        config: Config,
        restored: raft::RecoveredLog,
        machine: Machine,
        chain: Vec<FileRef>,
        boot: u64,
    ) -> Result<Self, Impossible> {
        if machine.applied() != restored.snapshot.index {
            return Err(Impossible(format!(
                "the machine has applied {}, its checkpoint says {}",
                machine.applied(),
                restored.snapshot.index
            )));
        }
        let checkpoint = restored.snapshot.index;
        let mut replica = Self::with(config, restored, machine, chain, boot)?;
        replica.pump()?;
        replica.replayed = replica.machine.applied() - checkpoint;
        replica.cut_log_left_by_crash();
        replica.drop_broken_state()?;
        Ok(replica)
    }

    /// A server that comes back with its log and its votes, and with a checkpoint that is broken.
    pub fn without_state(
        config: Config,
        restored: raft::RecoveredLog,
        chain: Vec<FileRef>,
        boot: u64,
        broken: String,
    ) -> Result<Self, Impossible> {
        let mut replica = Self::with(config, restored, Machine::default(), chain, boot)?;
        replica.lose_state(broken, None)?;
        Ok(replica)
    }

    fn with(
        config: Config,
        restored: raft::RecoveredLog,
        machine: Machine,
        chain: Vec<FileRef>,
        boot: u64,
    ) -> Result<Self, Impossible> {
        let raft = Raft::new(config.raft.clone(), restored)?;
        Ok(Self {
            raft,
            boot,
            now_ms: 0,
            requests: requests::Requests::default(),
            images: checkpoints::Images::new(chain),
            members: members::Members::default(),
            archiving: archiving::Archiving::default(),
            join: status::Join::default(),
            heard: standing::Heard::default(),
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

    /// Takes what happened; returns what is to be done, in order.
    pub fn step(&mut self, input: Input) -> Result<Vec<Effect>, Impossible> {
        let input = match self.lost {
            Some(_) => self.take_without_state(input),
            None => Some(input),
        };
        if let Some(input) = input {
            self.take(input)?;
        }
        self.pump()?;
        if self.ask_again()? {
            self.pump()?;
        }
        if self.lost.is_none() {
            self.offer_messages();
            self.tell_snapshot();
        }
        self.look_after_memory();
        self.begin_install_if_whole();
        self.let_captures_go();
        if self.lost.is_none() {
            self.archive();
        }
        self.drop_broken_state()?;
        Ok(std::mem::take(&mut self.effects))
    }

    fn take(&mut self, input: Input) -> Result<(), Impossible> {
        match input {
            Input::Tick { now_ms } => {
                self.now_ms = now_ms;
                self.raft.tick(now_ms)?;
                self.expire_requests();
                self.expire_admin();
                if self.lost.is_some() {
                    self.wait_for_image()?;
                } else {
                    self.hand_to_its_server();
                    self.forget_taken()?;
                    self.pass_snapshot()?;
                }
            }
            Input::Message { from, message } => self.take_message(from, message)?,
            Input::Introduced {
                from,
                standing,
                message,
            } => self.take_introduced(from, standing, message)?,
            Input::Request { ticket, request } => self.take_request(ticket, request)?,
            Input::Admin {
                ticket,
                request,
                timeout_ms,
            } => self.take_admin(ticket, request, timeout_ms)?,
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
                self.images.oldest = oldest;
                self.checkpoint_written(meta, file, chain, millis)
            }
            // Another one is written when the state is whole again.
            Input::CheckpointRefused => self.images.writing = false,
            Input::InFiles { files, index } => self.state_is_in(files, index),
            Input::Checkpoint => self.images.wanted = true,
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
            Input::Snapshot(number) => self.order_snapshot(number)?,
            Input::Named(cluster) => self.archiving.cluster = Some(cluster),
            Input::ChunkRead { request, piece } => self.raft.chunk_read(&request, piece),
            Input::Staged {
                target,
                base,
                reached,
            } => self.raft.staged(target, base, reached),
            Input::Installed {
                meta,
                machine,
                chain,
            } => self.image_installed(meta, *machine, chain)?,
            Input::InstallFailed { .. } => self.image_refused(),
            Input::Archived(report) => self.archived(report),
        }
        Ok(())
    }

    /// Captures the state for a checkpoint if one is due. To be called after each step; apart from it, so that the
    /// caller can tell how long it took.
    pub fn checkpoint_if_due(&mut self) -> Vec<Effect> {
        self.begin_checkpoint_if_due();
        std::mem::take(&mut self.effects)
    }

    /// How long the last capture stopped this server, as the caller measured; for the status.
    pub fn paused(&mut self, micros: f64) {
        let checkpoint = &mut self.images.checkpoint;
        checkpoint.last_pause_us = micros;
        checkpoint.longest_pause_us = checkpoint.longest_pause_us.max(micros);
    }

    /// Whether so much waits to be checkpointed that writing it should not take its time: half of what may wait.
    pub fn checkpoints_fall_behind(&self) -> bool {
        self.images.backlog > self.config.backlog_bytes / 2
    }

    /// Carries over what consensus decided.
    fn pump(&mut self) -> Result<(), Impossible> {
        let ready = self.raft.ready();
        if let Some(batch) = ready.store {
            self.effects.push(Effect::Store(batch));
        }
        self.effects.extend(
            ready
                .send
                .into_iter()
                .map(|(to, message)| Effect::Send { to, message }),
        );
        self.apply(ready.apply)?;
        for (id, index) in ready.reads {
            self.admit_read(id, index);
        }
        self.answer_reads();
        self.images.asked.extend(ready.offers);
        self.capture_for_followers();
        for (ticket, outcome) in ready.outcomes {
            self.answer_admin(ticket, outcome);
        }
        self.name_peers();
        self.effects
            .extend(ready.chunks.into_iter().map(Effect::ReadChunk));
        for piece in ready.stage {
            self.images.received(&piece);
            self.effects.push(Effect::Stage(piece));
        }
        let caught_up = self.raft.role() == Role::Leader
            && self.raft.term_at(self.raft.commit()) == Some(self.raft.term());
        self.join.advance(self.machine.applied(), caught_up);
        Ok(())
    }

    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The cluster's name, once it is committed.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.members.cluster
    }

    pub fn machine(&self) -> &Machine {
        &self.machine
    }
}
