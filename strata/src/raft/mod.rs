//! The Raft consensus core. It does no I/O and uses no clock, threads or unseeded randomness.
//!
//! [`Raft`] takes events ([`Raft::tick`], [`Raft::receive`], [`Raft::propose`], [`Raft::stored`], ...) and collects the
//! resulting work in a [`Ready`]. Storage is asynchronous: a batch is written while messages are in flight. Messages
//! that depend on durable state (votes, acknowledgements) are sent only after [`Raft::stored`] confirms the write. The
//! same rule applies to a server's own vote and its own copy of an entry.
//!
//! The modules are [`election`], [`leader`] (replication and commit), [`follower`] (accepting entries), [`read`]
//! (ReadIndex), [`lease`] (lease reads), [`snapshot`] (InstallSnapshot), [`lost`] (recovery from a corrupt state),
//! [`change`] and [`membership`] (membership changes and quorums), [`transfer`] (leadership transfer), [`suspicion`]
//! (fast failover after a leader crash), [`timeout`] (the adaptive election timeout) and [`admission`] (servers that start
//! without data).
//!
//! Sources: Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (Raft), Ongaro's
//! thesis for pre-vote (9.6), check-quorum (6.2), ReadIndex and leases (6.4), membership (4) and transfer (3.10).

mod admission;
mod change;
mod election;
mod follower;
mod leader;
mod lease;
mod log;
mod lost;
mod membership;
mod message;
mod progress;
mod read;
mod snapshot;
mod suspicion;
mod timeout;
mod transfer;

pub use change::{Change, ChangeOutcome, MAX_LAG, Refused};
pub use message::{AdmissionMessage, AppendResult, Message, TransferResult};
pub use snapshot::{ChunkData, ChunkRequest, SnapshotChunk, TransferStats};

use crate::bugs::Bug;
use crate::types::{
    ClusterId, Entry, EntryKind, HardState, Index, Lineage, Membership, ServerId, SnapshotMeta,
    Term,
};
use admission::Standing;
use log::Log;
use progress::{Flow, Progress};
use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// An invariant violation that a correct cluster never reaches. The server must stop, because continuing could spread
/// it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("impossible state: {0}")]
pub struct InvariantViolation(pub String);

#[derive(Clone, Debug)]
pub struct Config {
    pub id: ServerId,
    /// The voters of a new cluster, or empty for a server that waits to be added. Ignored once the server has a log.
    pub members: BTreeSet<ServerId>,
    /// The ID that this server assigns if it becomes the leader of a cluster without one. If `None`, it assigns none.
    pub cluster: Option<ClusterId>,
    /// Maximum election timeout in ticks. Each actual timeout is randomized to between one and two times the base
    /// value.
    pub election_ticks: u32,
    pub heartbeat_ticks: u32,
    /// Minimum election timeout in ticks. The timeout adapts between this and `election_ticks`, based on recent gaps
    /// between the leader's messages.
    pub min_timeout_ticks: u32,
    /// How long a leader may serve reads locally after sending a heartbeat that a majority acknowledged. Must be
    /// shorter than `election_ticks` by every server's clock, and equal on all servers. If `None`, every read needs a
    /// heartbeat round.
    pub lease_ms: Option<u64>,
    /// Seed for randomizing election timeouts.
    pub seed: u64,
    /// Distinguishes this process from all earlier ones of the same server, even if they used another disk.
    pub nonce: u64,
    /// Maximum size of one Append message. The next two fields limit what is in flight to one follower.
    pub max_append_bytes: usize,
    pub max_inflight_messages: usize,
    pub max_inflight_bytes: usize,
    /// Settings for sending snapshots.
    pub transfer: TransferConfig,
}

/// Limits for sending snapshots to followers.
#[derive(Clone, Copy, Debug)]
pub struct TransferConfig {
    /// Size of one chunk.
    pub chunk_bytes: usize,
    /// Maximum bytes in flight to one follower.
    pub window_bytes: usize,
    /// Bytes per tick, to all followers together; `None`: no limit.
    pub bytes_per_tick: Option<u64>,
    /// Whether a snapshot may consist of only the changed pages.
    pub delta: bool,
}

/// The Raft state recovered from disk at startup.
#[derive(Clone, Debug, Default)]
pub struct RecoveredLog {
    pub hard_state: HardState,
    pub lineage: Lineage,
    /// Metadata of the newest checkpoint, or the default if there is none.
    pub snapshot: SnapshotMeta,
    /// Index and term before the first of `entries`.
    pub base: (Index, Term),
    pub entries: Vec<Entry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

/// Writes that must be durable before `stored(sequence)` is called. Batches are stored in order. An entry replaces any
/// entries at its index and after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub sequence: u64,
    /// Index and term of an installed snapshot that replaces the log up to there. Stored before the entries.
    pub mark: Option<(Index, Term)>,
    pub hard_state: Option<HardState>,
    pub entries: Vec<Entry>,
    /// Whether the batch must be synced under every sync policy. It changes whether the server may vote, and a majority
    /// that lost such a batch could never elect a leader again.
    pub must_sync: bool,
}

/// Work that the caller must do, in field order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ready {
    pub store: Option<Batch>,
    pub send: Vec<(ServerId, Message)>,
    /// Committed entries, to be applied in order.
    pub apply: Vec<Entry>,
    /// Reads that may be served once this index is applied.
    pub reads: Vec<(u64, Index)>,
    /// Followers that need a snapshot. The caller responds with [`Raft::offer`].
    pub offers: Vec<ServerId>,
    /// Outcomes of membership changes and leadership transfers, by ticket.
    pub outcomes: Vec<(u64, ChangeOutcome)>,
    /// Snapshot chunks to read. The caller responds with [`Raft::chunk_read`].
    pub chunks: Vec<ChunkRequest>,
    /// Received snapshot chunks to store. The caller responds with [`Raft::staged`].
    pub stage: Vec<SnapshotChunk>,
}

/// The immediate result of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// Appended to this leader's log at this index.
    Appended(Index),
    /// Forwarded to the last known leader.
    Forwarded,
    /// Rejected because no leader is known.
    NoLeader,
    /// Rejected because a leadership transfer is in progress.
    Transferring,
}

pub struct Raft {
    config: Config,
    role: Role,
    term: Term,
    vote: Option<ServerId>,
    leader: Option<ServerId>,
    log: Log,
    /// The newest checkpoint on this server's disk.
    snapshot: SnapshotMeta,
    lineage: Lineage,
    standing: Standing,

    /// The caller's clock at the last tick.
    now_ms: u64,
    ticks_since_election: u32,
    ticks_since_heartbeat: u32,
    /// Ticks since a message from any leader was accepted, or since startup.
    ticks_since_leader_contact: u32,
    has_leader_contact: bool,
    silences: timeout::Silences,
    /// `None` if there is a leader, or if this server has just voted for a candidate.
    leaderless: Option<suspicion::Leaderless>,
    /// A pre-vote request that was ignored because the leader still seemed alive.
    deferred_vote_request: Option<(ServerId, Message)>,
    election_timer: timeout::ElectionTimeout,
    rng: Pcg64Mcg,
    votes: BTreeMap<ServerId, bool>,

    /// Replication progress of each follower. Empty unless this server is the leader.
    progress: BTreeMap<ServerId, Progress>,
    reads: read::Reads,
    sending: snapshot::Sending,
    lease: lease::Lease,
    configs: membership::Configs,
    pending: Option<change::Pending>,
    transfer: Option<transfer::Transfer>,
    receiving: snapshot::Receiving,
    lost: Option<lost::Lost>,

    hard_state_changed: bool,
    standing_changed: bool,
    unsaved_mark: Option<(Index, Term)>,
    unsaved: Vec<Entry>,
    next_sequence: u64,
    /// Sequence number, and last index and term, of each batch that is being written.
    saving: VecDeque<(u64, Option<(Index, Term)>)>,
    /// Messages to send once the batch with the given sequence number is durable.
    awaiting_storage: VecDeque<(u64, ServerId, Message)>,
    ready: Ready,
}

impl Raft {
    pub fn new(config: Config, restored: RecoveredLog) -> Result<Self, InvariantViolation> {
        let standing = Standing::from_recovered(config.id, &config.members, &restored);
        let RecoveredLog {
            hard_state,
            lineage,
            snapshot,
            base,
            entries,
        } = restored;
        let last = base.0 + entries.len() as u64;
        let commit = hard_state.commit.max(snapshot.index).min(last);
        let configs = change::restored(&config, &snapshot, &entries)?;
        let log = Log::new(base, entries, commit, snapshot.index)?;
        let rng =
            Pcg64Mcg::seed_from_u64(config.seed ^ config.id.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let mut raft = Self {
            role: Role::Follower,
            term: hard_state.term,
            vote: hard_state.vote,
            leader: None,
            log,
            snapshot,
            lineage,
            standing,
            now_ms: 0,
            ticks_since_election: 0,
            ticks_since_heartbeat: 0,
            ticks_since_leader_contact: 0,
            has_leader_contact: false,
            silences: timeout::Silences::default(),
            leaderless: Some(suspicion::Leaderless::UNKNOWN),
            deferred_vote_request: None,
            election_timer: timeout::ElectionTimeout::Adaptive(0),
            rng,
            votes: BTreeMap::new(),
            progress: BTreeMap::new(),
            reads: read::Reads::default(),
            sending: snapshot::Sending::default(),
            lease: lease::Lease::default(),
            configs,
            pending: None,
            transfer: None,
            receiving: snapshot::Receiving::default(),
            lost: None,
            hard_state_changed: false,
            standing_changed: false,
            unsaved_mark: None,
            unsaved: Vec::new(),
            next_sequence: 1,
            saving: VecDeque::new(),
            awaiting_storage: VecDeque::new(),
            ready: Ready::default(),
            config,
        };
        raft.reset_election_timer();
        raft.queue_committed();
        raft.query_all_unconfirmed();
        Ok(raft)
    }

    pub fn id(&self) -> ServerId {
        self.config.id
    }

    pub fn role(&self) -> Role {
        self.role
    }

    pub fn term(&self) -> Term {
        self.term
    }

    pub fn vote(&self) -> Option<ServerId> {
        self.vote
    }

    pub fn leader(&self) -> Option<ServerId> {
        self.leader
    }

    pub fn commit(&self) -> Index {
        self.log.commit
    }

    /// Returns the highest index that was passed to the caller to be applied.
    pub fn applied(&self) -> Index {
        self.log.applied
    }

    pub fn first_index(&self) -> Index {
        self.log.first()
    }

    pub fn last_index(&self) -> Index {
        self.log.last()
    }

    /// Returns the term of a retained entry. The simulation uses it to check invariants.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term(index)
    }

    /// Returns the retained entries from `from` to `to`: as many as fit into `max_bytes`, but at least one.
    pub fn entries(&self, from: Index, to: Index, max_bytes: usize) -> Vec<Entry> {
        self.log.read(from, to, max_bytes)
    }

    pub fn lineage(&self) -> Lineage {
        self.lineage
    }

    /// Describes the replication state of each follower, for reports.
    pub fn flows(&self) -> Vec<String> {
        let flow = |follower: &Progress| match &follower.flow {
            Flow::Probe { waiting } => format!("probe{}", if *waiting { " (waiting)" } else { "" }),
            Flow::Replicate { inflight } => format!("replicate ({} under way)", inflight.len()),
            Flow::Snapshot(transfer) => transfer.describe(),
        };
        let flows = self.progress.iter();
        flows
            .map(|(id, follower)| format!("{id}: {}, matched {}", flow(follower), follower.matched))
            .collect()
    }

    /// Returns the membership in effect: the newest in the log, whether or not it is committed.
    pub fn members(&self) -> &Membership {
        self.configs.current()
    }

    /// Returns the membership in effect at `index`, which must not precede the newest snapshot.
    pub fn members_at(&self, index: Index) -> Membership {
        self.configs.at(index).clone()
    }

    /// Remembers the cluster ID. If a leader running an earlier version drops it in a membership change, this server
    /// assigns the same ID again.
    pub(crate) fn remember_cluster(&mut self, name: ClusterId) {
        self.config.cluster = Some(name);
    }

    /// Returns the members of the committed membership and of all later ones.
    pub fn recipients(&self) -> BTreeSet<ServerId> {
        self.configs.recipients(self.log.commit)
    }

    /// Returns a counter that changes whenever the membership does.
    pub fn members_version(&self) -> u64 {
        self.configs.version
    }

    /// Returns the work that has accumulated since the last call.
    pub fn ready(&mut self) -> Ready {
        self.finish_catching_up();
        self.flush_batch();
        std::mem::take(&mut self.ready)
    }

    /// Advances time by one tick. `now_ms` may have any fixed origin. It must be current, even after a pause, because
    /// leases depend on it.
    pub fn tick(&mut self, now_ms: u64) -> Result<(), InvariantViolation> {
        self.now_ms = now_ms;
        self.ticks_since_leader_contact = self.ticks_since_leader_contact.saturating_add(1);
        self.silences.tick();
        match self.role {
            Role::Leader => self.tick_leader(),
            _ => {
                self.tick_founding();
                self.tick_transfer();
                self.tick_election()
            }
        }
    }

    /// Processes a message. Messages may be lost, duplicated or delayed.
    pub fn receive(&mut self, from: ServerId, message: Message) -> Result<(), InvariantViolation> {
        if let Message::Admission(message) = message {
            return self.receive_admission(from, message);
        }
        if !self.standing.replicates() {
            self.receive_before_admission(from, &message);
            return Ok(());
        }
        let is_vote_request = matches!(message, Message::VoteRequest { .. });
        if !message.is_leader_only() && !is_vote_request && !self.is_known_server(from) {
            return Ok(());
        }
        if let Some(term) = message.term()
            && !self.accept_term(from, term, &message)
        {
            return Ok(());
        }
        if message.claims_to_lead() {
            self.follow(from)?;
        }
        match message {
            Message::VoteRequest { .. } => self.receive_vote_request(from, &message),
            Message::VoteReply { term, pre, granted } => {
                self.receive_vote_reply(from, term, pre, granted)?
            }
            Message::Append {
                prev_index,
                prev_term,
                entries,
                commit,
                ..
            } => self.receive_append(from, prev_index, prev_term, entries, commit)?,
            Message::AppendReply { result, .. } => self.receive_append_reply(from, result)?,
            Message::Heartbeat { commit, round, .. } => self.receive_heartbeat(from, commit, round),
            Message::HeartbeatReply { round, .. } => self.receive_heartbeat_reply(from, round),
            Message::Offer {
                transfer,
                meta,
                lineage,
                delta,
                ..
            } => self.receive_offer(from, transfer, meta, lineage, delta),
            Message::Chunk {
                transfer,
                base,
                from: start,
                reached,
                root,
                data,
                ..
            } => self.receive_chunk(from, transfer, base, &start, root, (reached, data)),
            Message::TransferReply {
                transfer, result, ..
            } => self.receive_transfer_reply(from, transfer, result)?,
            Message::TimeoutNow { term } => self.receive_timeout_now(from, term)?,
            Message::Propose { data } => {
                if self.role == Role::Leader && self.transfer.is_none() {
                    self.append_as_leader(EntryKind::Command, data)?;
                }
            }
            Message::ReadIndex { id } => self.receive_read_index(from, id),
            Message::ReadIndexReply { id, index } => self.ready.reads.push((id, index)),
            Message::Admission(_) => unreachable!("it was processed above"),
        }
        Ok(())
    }

    /// Proposes a client's command, forwarding it to the leader if necessary.
    pub fn propose(&mut self, data: Arc<[u8]>) -> Result<Proposed, InvariantViolation> {
        if self.role == Role::Leader {
            if self.transfer.is_some() {
                return Ok(Proposed::Transferring);
            }
            return Ok(Proposed::Appended(
                self.append_as_leader(EntryKind::Command, data)?,
            ));
        }
        match self.leader {
            Some(leader) => {
                self.send(leader, Message::Propose { data });
                Ok(Proposed::Forwarded)
            }
            None => Ok(Proposed::NoLeader),
        }
    }

    /// Reports that all batches up to `sequence` are durable.
    pub fn stored(&mut self, sequence: u64) -> Result<(), InvariantViolation> {
        self.standing_stored(sequence);
        while let Some((_, last)) = self.saving.pop_front_if(|(saved, _)| *saved <= sequence) {
            // Ignore a batch whose last entry has since been overwritten. The overwriting batch will advance the index.
            if let Some((index, term)) = last
                && self.log.term(index) == Some(term)
            {
                self.log.stable = self.log.stable.max(index);
            }
        }
        while let Some((_, to, message)) = self
            .awaiting_storage
            .pop_front_if(|(saved, ..)| *saved <= sequence)
        {
            if to == self.config.id {
                self.receive(to, message)?;
            } else {
                self.send(to, message);
            }
        }
        if self.role == Role::Leader {
            self.advance_commit()?;
        } else {
            // Entries may have been committed before they became durable locally.
            self.queue_committed();
        }
        Ok(())
    }

    /// Reports that a checkpoint at `meta` is durable, and compacts the log up to `compact_to`.
    pub fn checkpointed(&mut self, meta: SnapshotMeta, compact_to: Index) {
        if meta.index > self.snapshot.index {
            self.configs.forget_before(meta.index);
            self.snapshot = meta;
            self.receiving.rebase(self.snapshot.index);
        }
        self.log.compact(compact_to.min(self.snapshot.index));
    }

    /// Returns the lowest index such that the entries after it, up to `to`, total at most `bytes`.
    pub(crate) fn lowest_within(&self, to: Index, bytes: u64) -> Index {
        self.log.lowest_within(to, bytes)
    }

    /// Returns the lowest match index of all followers, or `None` if this server is not the leader.
    pub(crate) fn matched_by_all(&self) -> Option<Index> {
        let matched = self.progress.values().map(|follower| follower.matched);
        matched.min().filter(|_| self.role == Role::Leader)
    }

    /// Sends a message at once.
    fn send(&mut self, to: ServerId, message: Message) {
        self.ready.send.push((to, message));
    }

    /// Sends a message once all state changes made so far are durable.
    fn send_when_durable(&mut self, to: ServerId, message: Message) {
        if Bug::AckBeforeSync.is_planted()
            && to != self.config.id
            && matches!(message, Message::AppendReply { .. })
        {
            self.send(to, message);
            return;
        }
        self.awaiting_storage
            .push_back((self.next_sequence, to, message));
    }

    /// Collects the state changes since the last batch into a new batch.
    fn flush_batch(&mut self) {
        let has_waiting_messages = self
            .awaiting_storage
            .back()
            .is_some_and(|(sequence, ..)| *sequence == self.next_sequence);
        let has_writes =
            self.hard_state_changed || !self.unsaved.is_empty() || self.unsaved_mark.is_some();
        if !has_writes && !has_waiting_messages {
            return;
        }
        let entries = std::mem::take(&mut self.unsaved);
        let last = entries.last().map(|entry| (entry.index, entry.term));
        let mark = self.unsaved_mark.take();
        // The commit index is only a hint, so it is saved only when something else must be written.
        let hard_state = HardState {
            term: self.term,
            vote: self.vote,
            commit: self.log.commit.max(self.standing.required_index()),
        };
        self.saving.push_back((self.next_sequence, last));
        self.ready.store = Some(Batch {
            sequence: self.next_sequence,
            mark,
            hard_state: has_writes.then_some(hard_state),
            entries,
            must_sync: std::mem::take(&mut self.standing_changed),
        });
        self.hard_state_changed = false;
        self.next_sequence += 1;
    }

    /// Queues committed entries to be applied. An entry is applied only once it is durable locally.
    fn queue_committed(&mut self) {
        let to = self.log.commit.min(self.log.stable);
        if self.log.applied < to && self.lost.is_none() {
            let entries = self.log.read(self.log.applied + 1, to, usize::MAX);
            self.log.applied = to;
            self.ready.apply.extend(entries);
        }
    }

    fn commit_to(&mut self, index: Index) {
        self.log.commit = self.log.commit.max(index.min(self.log.last()));
        self.queue_committed();
    }

    /// Returns all servers that receive entries, except this one.
    fn peers(&self) -> impl Iterator<Item = ServerId> + use<> {
        let id = self.config.id;
        let recipients = self.recipients().into_iter();
        recipients.filter(move |&member| member != id)
    }

    fn is_known_server(&self, id: ServerId) -> bool {
        id == self.config.id
            || self.members().contains(id)
            || self.progress.contains_key(&id)
            || self.leader == Some(id)
    }
}
