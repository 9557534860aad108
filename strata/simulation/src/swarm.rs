//! Faults and settings that only some seeds have (Groce et al., "Swarm Testing", ISSTA 2012).
//!
//! The faults of [`super::faults`] hit random servers at random times, so logs rarely diverge far, and a snapshot
//! rarely reaches a follower whose log is already longer. The faults here provoke those cases. Each would hide other
//! bugs if it were always on, for example by starving the clients, so every seed enables its own subset.

use super::events::{Arrival, Event};
use super::network::MessageKind;
use super::world::World;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use strata::api::{KvOp, Request};
use strata::raft::Message;
use strata::replica::{Input, SenderInfo};
use strata::types::{ServerId, ShardId};

/// Maximum number of writes in a burst: enough for a deposed leader's log to outgrow its successor's next snapshot.
const MAX_BURST_WRITES: u64 = 120;
/// A burst's writes are retried only this long.
const BURST_TIMEOUT_MS: u64 = 200;

/// The swarm faults and settings that one seed enables.
#[derive(Clone, Copy, Debug)]
pub struct Swarm {
    /// Maximum bytes of one AppendEntries message. A small limit sends a new leader's first entry separately from the
    /// older ones.
    pub max_append_bytes: usize,
    /// Whether followers may ask for incremental snapshots.
    pub delta_snapshots: bool,
    /// Whether the clients stop before the faults are healed, so that followers must catch up in an idle cluster.
    pub idle_recovery: bool,
    /// Maximum extra duration of a log sync.
    max_sync_delay_ms: u64,
    /// Maximum extra delay until a shard learns of a global snapshot from another shard on its server.
    max_marker_delay_ms: u64,
    /// Whether leaders are isolated with uncommitted entries, often just after their election.
    leader_churn: bool,
    /// Whether all messages of one kind are dropped for a while.
    message_filters: bool,
    /// Whether whole snapshot transfers are delivered a second time.
    snapshot_replay: bool,
    /// Whether members start on empty disks.
    empty_disks: bool,
    /// When the first of the ordinary faults is injected. An early one hits the founding of the cluster.
    pub first_fault_ms: u64,
}

impl Swarm {
    pub fn from_seed(seed: u64) -> Self {
        let mut rng = Pcg64Mcg::seed_from_u64(seed ^ 0x5a4a_2012_9e37_79b9);
        let mut draw = |below: u64| rng.next_u64() % below;
        Self {
            max_append_bytes: [200, 2_048, 2_048, 65_536][draw(4) as usize],
            delta_snapshots: draw(5) > 0,
            idle_recovery: draw(3) == 0,
            max_sync_delay_ms: [0, 0, 0, 60][draw(4) as usize],
            max_marker_delay_ms: [0, 250][draw(2) as usize],
            leader_churn: draw(4) == 0,
            message_filters: draw(3) == 0,
            snapshot_replay: draw(2) == 0,
            empty_disks: draw(3) == 0,
            first_fault_ms: [draw(30), draw(300), 500, 500][draw(4) as usize],
        }
    }
}

impl World {
    /// Returns whether swarm faults may be injected now. A cluster that was restored from the archive has none.
    fn is_swarming(&self) -> bool {
        !self.network.healed && !self.is_restored
    }

    /// Injects the periodic faults of this seed, and schedules the next ones.
    pub(super) fn swarm_fault(&mut self) {
        if !self.is_swarming() {
            return;
        }
        self.schedule_within(200, 1_500, Event::SwarmFault);
        if self.swarm.message_filters {
            self.filter_messages();
        }
        if self.swarm.empty_disks && self.random(2) == 0 {
            self.empty_disks();
        }
        if self.swarm.leader_churn
            && self.random(4) == 0
            && let Some(leader) = self.leader()
        {
            self.depose(leader);
        }
    }

    /// Drops one kind of message from and to a random server for a while.
    fn filter_messages(&mut self) {
        use MessageKind::*;
        self.report.coverage.count("message-filter");
        let ids = self.ids();
        let server = ids[self.random(ids.len() as u64) as usize];
        // Favor acknowledgements, because losing one makes a leader underestimate a follower's progress.
        let kinds = [
            Acknowledgement,
            Acknowledgement,
            Acknowledgement,
            Append,
            Heartbeat,
            Vote,
            SnapshotReply,
        ];
        let kind = kinds[self.random(kinds.len() as u64) as usize];
        let until_ms = self.now_ms + 100 + self.random(1_500);
        self.network.filter(server, kind, until_ms);
    }

    /// Called when a server has won an election. It may be deposed before or while it replicates its first entry.
    pub(super) fn leader_elected(&mut self, leader: ServerId) {
        if self.swarm.leader_churn && self.is_swarming() && self.random(2) == 0 {
            let delay_ms = self.random(2) * self.random(40);
            self.schedule(delay_ms, Event::Depose(leader));
        }
    }

    /// Isolates a leader, lets it accept writes that it cannot commit, and reconnects all other servers, among them the
    /// previous leader with its own uncommitted entries.
    pub(super) fn depose(&mut self, leader: ServerId) {
        if !self.is_swarming() {
            return;
        }
        self.report.coverage.count("leader-deposed");
        self.network.reconnect();
        self.network.isolate(leader, &self.ids(), true, true);
        self.schedule_within(200, 1_000, Event::Reconnect);
        if self.random(2) == 0 {
            self.suspect(leader, true);
        }
        let writes = self.random(2) * self.random(MAX_BURST_WRITES);
        for _ in 0..writes {
            // This uses a log entry without changing anything that a client could see.
            let request = Request {
                op: KvOp::Delete {
                    key: "0-burst".into(),
                },
                session: None,
                stale: false,
                timeout_ms: Some(BURST_TIMEOUT_MS),
            };
            let ticket = self.operator_ticket();
            self.schedule_input(
                0,
                leader,
                ShardId::default(),
                Input::Request { ticket, request },
            );
        }
    }

    /// Returns this seed's extra delay for an input that a server sends to itself.
    pub(super) fn extra_delay_ms(&mut self, input: &Input) -> u64 {
        let max_ms = match input {
            Input::Stored { .. } => self.swarm.max_sync_delay_ms,
            Input::Snapshot(_) => self.swarm.max_marker_delay_ms,
            _ => 0,
        };
        if max_ms > 0 && self.is_swarming() {
            self.random(max_ms)
        } else {
            0
        }
    }

    /// Records the messages of a snapshot transfer and, after the last one, delivers them all again later, as a retried
    /// InstallSnapshot request would be. Duplicates of single messages never add up to a whole snapshot.
    pub(super) fn replay_snapshot(
        &mut self,
        from: ServerId,
        to: ServerId,
        shard: ShardId,
        sender_info: SenderInfo,
        message: &Message,
    ) {
        if !self.swarm.snapshot_replay || !self.is_swarming() {
            return;
        }
        let link = (from, to, shard);
        match message {
            Message::Offer { .. } => {
                _ = self.recorded_transfers.insert(link, vec![message.clone()])
            }
            Message::Chunk {
                reached: Some(_), ..
            } => {
                self.recorded_transfers
                    .entry(link)
                    .and_modify(|recorded| recorded.push(message.clone()));
            }
            Message::Chunk { reached: None, .. } => {
                let Some(recorded) = self.recorded_transfers.remove(&link) else {
                    return;
                };
                self.report.coverage.count("snapshot-replayed");
                let delay_ms = 20 + self.random(600);
                for message in recorded.into_iter().chain([message.clone()]) {
                    self.post(
                        delay_ms,
                        to,
                        Arrival::Message(self.process(from), shard, sender_info, message),
                    );
                }
            }
            _ => {}
        }
    }
}
