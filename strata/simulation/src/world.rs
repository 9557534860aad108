//! The single-threaded event loop of the simulation, which owns the hosts, the network and the clients.

use super::Report;
use super::archive::Archive;
use super::cross_shard::{self, CrossShardTransfers};
use super::events::{Arrival, Event};
use super::host::Host;
use super::invariants::{Cuts, Invariants, Violation};
use super::load::Load;
use super::network::{MAX_MESSAGES_PER_SECOND, Network};
use super::options::Options;
use super::swarm::Swarm;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::collections::BTreeMap;
use strata::raft::{Message, Role, TransferResult};
use strata::replica::{Input, Replica};
use strata::types::{ServerId, ShardId};

pub struct World {
    pub options: Options,
    pub(super) swarm: Swarm,
    pub rng: Pcg64Mcg,
    pub now_ms: u64,
    next: u64,
    /// Pending events, ordered by time and then by creation.
    queue: BTreeMap<(u64, u64), Event>,
    pub hosts: BTreeMap<ServerId, Host>,
    pub network: Network,
    pub(super) archive: Archive,
    pub(super) load: Box<dyn Load>,
    /// Whether the clients have stopped sending requests.
    pub(super) clients_stopped: bool,
    pub(super) cross_shard: CrossShardTransfers,
    /// The invariant checker of each shard.
    pub(super) invariants: Vec<Invariants>,
    cuts: Cuts,
    pub report: Report,
    pub admin_tickets: u64,
    /// For each server, the sender of the last snapshot chunk that it received.
    transfers: BTreeMap<ServerId, ServerId>,
    /// The messages of the current snapshot transfer, by sender, receiver and shard, if transfers are replayed.
    pub(super) recorded_transfers: BTreeMap<(ServerId, ServerId, ShardId), Vec<Message>>,
    /// Whether the cluster was restored from the archive.
    pub(super) is_restored: bool,
    /// A server with data from another incarnation of the cluster, which is exempt from the invariants.
    pub(super) foreign_server: Option<ServerId>,
}

impl World {
    pub fn new(seed: u64, options: Options, load: Box<dyn Load>) -> Self {
        let all = (1..=options.servers + options.spares).map(ServerId);
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let swarm = Swarm::from_seed(seed);
        let hosts = all
            .map(|id| {
                let members = (1..=options.servers).filter(|_| id.0 <= options.servers);
                let mut host =
                    Host::new(id, members.map(ServerId).collect(), seed, &options, &swarm);
                host.drift = (rng.next_u64() % 61) as i64 - 30;
                (id, host)
            })
            .collect();
        Self {
            swarm,
            rng,
            now_ms: 0,
            next: 0,
            queue: BTreeMap::new(),
            hosts,
            network: Network::default(),
            archive: Archive::new(seed, options.shards),
            load,
            clients_stopped: false,
            cross_shard: CrossShardTransfers::new(options.shards),
            invariants: (0..options.shards).map(|_| Invariants::default()).collect(),
            cuts: Cuts::default(),
            report: Report {
                seed,
                ..Report::default()
            },
            admin_tickets: 0,
            transfers: BTreeMap::new(),
            recorded_transfers: BTreeMap::new(),
            is_restored: false,
            foreign_server: None,
            options,
        }
    }

    pub fn play(&mut self) -> Result<(), Violation> {
        if self.options.lease {
            self.report.coverage.count("lease-run");
        }
        self.start_all()?;
        self.schedule(self.swarm.first_fault_ms, Event::Fault);
        self.schedule(700, Event::SwarmFault);
        let faulty_ms = self.options.faulty_ms;
        self.until(faulty_ms, |_| false)?;
        self.finish()
    }

    /// Discards all servers, disks and pending events.
    pub(super) fn lose_everything(&mut self) {
        self.hosts.clear();
        self.queue.clear();
        self.transfers.clear();
        self.invariants.fill_with(Invariants::default);
        self.cuts = Cuts::default();
        (self.is_restored, self.clients_stopped) = (true, false);
    }

    /// Starts all servers and clients.
    pub(super) fn start_all(&mut self) -> Result<(), Violation> {
        for id in self.ids() {
            self.start(id)?;
        }
        for client in 0..self.load.clients() {
            self.schedule(50 + client as u64, Event::Client(client));
        }
        if self.options.shards > 1 {
            self.schedule(60, Event::CrossShardTransfer);
            self.schedule(400, Event::Snapshot);
        }
        Ok(())
    }

    /// Processes events until `end_ms`, or until `stop` returns true.
    pub(super) fn until(
        &mut self,
        end_ms: u64,
        stop: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        while !stop(self) {
            let Some(next) = self.queue.first_entry() else {
                return Ok(());
            };
            let (time, _) = *next.key();
            if time > end_ms {
                self.now_ms = end_ms;
                return Ok(());
            }
            self.now_ms = time;
            self.report.events += 1;
            let event = next.remove();
            self.dispatch(event)?;
        }
        Ok(())
    }

    /// Kills a server's process. With `power_loss`, its machine also loses power.
    pub fn stop(&mut self, id: ServerId, power_loss: bool) {
        let seed = self.rng.next_u64();
        let coverage = &mut self.report.coverage;
        let host = self.hosts.get_mut(&id).expect("the server exists");
        if host.stop(power_loss, seed, coverage) {
            self.hash_into_trace(&[2, id.0]);
            self.load.server_gone(id, self.now_ms);
            // Peers do not notice a power loss, because a machine without power does not refuse connections.
            if !power_loss {
                self.suspect(id, false);
            }
        }
    }

    /// Makes the peers notice, one after another, that a server has exited. With `wrongly`, one or all of them suspect
    /// it falsely.
    pub fn suspect(&mut self, server: ServerId, wrongly: bool) {
        let mut others = self.ids();
        others.retain(|id| *id != server);
        if wrongly && self.random(2) == 0 {
            let chosen = self.random(others.len() as u64) as usize;
            others = vec![others[chosen]];
        }
        for by in others {
            let suspect = Event::Suspect {
                by,
                server,
                wrongly,
            };
            self.schedule_within(1, 10, suspect);
        }
    }

    pub fn start(&mut self, id: ServerId) -> Result<(), Violation> {
        let host = self.hosts.get_mut(&id).expect("the server exists");
        let torn_bytes = match host.start(self.now_ms) {
            Ok(torn_bytes) => torn_bytes,
            Err(error) if error.is_disk() && !self.network.healed => {
                host.stop(false, 0, &mut self.report.coverage);
                host.fail_disk(None);
                self.schedule_within(20, 500, Event::Restart(id));
                return Ok(());
            }
            Err(error) => return Err(Violation(format!("{id} failed to restart: {error}"))),
        };
        let first_start = host.incarnation == 1;
        let has_waiting_writes = |replica: &Replica| replica.machine().has_waiting();
        if host.replicas.iter().any(has_waiting_writes) {
            self.report.coverage.count("waits-for-part");
        }
        if torn_bytes > 0 {
            self.report.coverage.count("torn-tail");
        }
        self.hash_into_trace(&[3, id.0]);
        for invariants in &mut self.invariants {
            invariants.started(id);
        }
        if first_start {
            self.schedule(0, Event::Tick(id));
        }
        self.check(id)
    }

    /// Restarts a server that is no longer a member with an empty disk.
    pub(super) fn wipe(&mut self, id: ServerId) -> Result<(), Violation> {
        self.stop(id, false);
        self.host(id).wipe();
        for invariants in &mut self.invariants {
            invariants.wiped(id);
        }
        self.start(id)
    }

    /// Steps a replica, delivers its effects, and checks the invariants.
    pub fn step(&mut self, id: ServerId, shard: ShardId, input: Input) -> Result<(), Violation> {
        let archived = matches!(input, Input::Archived(_));
        let ticked = matches!(input, Input::Tick { .. });
        if let Input::Request { ticket, request } = &input {
            self.invariants[shard.index()].requested(*ticket, request);
        }
        let host = self.hosts.get_mut(&id).expect("the server exists");
        let outcome = match host.step(shard, input) {
            Ok(outcome) => outcome,
            Err(error) => {
                let power_loss = self.random(2) == 0;
                return self.stopped_by(id, error, power_loss);
            }
        };
        self.report.coverage.add(&outcome.coverage);
        for (to, message) in outcome.send {
            self.send(id, to, shard, message)?;
        }
        for (delay_ms, shard, input) in outcome.later {
            let delay = delay_ms + self.random(8) + self.extra_delay_ms(&input);
            self.schedule_input(delay, id, shard, input);
        }
        if let Some(duration_ms) = outcome.snapshot_job {
            self.post(duration_ms, id, Arrival::SnapshotJob);
        }
        for (shard, order) in outcome.archive {
            self.order(id, shard, order);
        }
        if let Some(after) = outcome.snapshot_after {
            self.begin_snapshot(id, after);
        }
        if archived {
            self.record_archive_progress(id, shard);
        }
        for (ticket, result) in outcome.responses {
            self.hash_into_trace(&[4, ticket, u64::from(result.is_ok())]);
            let served = result.as_ref().ok().map(|response| response.index);
            self.invariants[shard.index()].check_response(id, ticket, served)?;
            match ticket {
                cross_shard::TICKETS..cross_shard::ADMIN_TICKETS => {
                    self.cross_shard.on_response(ticket, &result)
                }
                _ => self.load.answered(ticket, result, self.now_ms),
            }
        }
        if ticked && self.foreign_server != Some(id) {
            let raft = self.hosts[&id].replicas[shard.index()].raft();
            self.invariants[shard.index()].check_lease(raft)?;
        }
        self.check(id)
    }

    fn check(&mut self, id: ServerId) -> Result<(), Violation> {
        if self.foreign_server == Some(id) {
            return Ok(());
        }
        let host = self.hosts.get_mut(&id).expect("the server exists");
        let mut elected = 0;
        let replicas = host.replicas.iter_mut().zip(&host.durable);
        for ((replica, durable), invariants) in replicas.zip(&mut self.invariants) {
            let leaders_before = invariants.leaders();
            invariants.check(replica, *durable)?;
            elected += invariants.leaders() - leaders_before;
        }
        if self.options.shards > 1 {
            for (shard, replica) in (0..).map(ShardId).zip(&host.replicas) {
                self.cuts
                    .check(shard, self.options.shards, replica.machine())?;
            }
        }
        if elected > 0 {
            self.report.coverage.add_to("leader", elected);
            self.leader_elected(id);
        }
        Ok(())
    }

    fn send(
        &mut self,
        from: ServerId,
        to: ServerId,
        shard: ShardId,
        message: Message,
    ) -> Result<(), Violation> {
        if !self.hosts.contains_key(&to) {
            return Ok(());
        }
        let sender_info = self.hosts[&from].replicas[shard.index()].sender_info();
        if self.foreign_server != Some(from) {
            self.invariants[shard.index()].sent(from, to, &message);
        }
        self.replay_snapshot(from, to, shard, sender_info, &message);
        let delays = self.network.send(self.now_ms, &mut self.rng);
        if self.network.sent > MAX_MESSAGES_PER_SECOND {
            return Err(Violation(format!(
                "more than {MAX_MESSAGES_PER_SECOND} messages within a second; the last one was from {from} to {to}: {message:?}"
            )));
        }
        match delays.len() {
            0 => self.report.coverage.count("lost"),
            1 => {}
            _ => self.report.coverage.count("doubled"),
        }
        for delay in delays {
            let arrival = Arrival::Message(self.process(from), shard, sender_info, message.clone());
            self.post(delay, to, arrival);
        }
        Ok(())
    }

    /// Records coverage for snapshot transfers.
    pub(super) fn record_transfer_coverage(
        &mut self,
        from: ServerId,
        to: ServerId,
        message: &Message,
    ) {
        match message {
            Message::Offer { .. } if self.hosts[&to].writes_checkpoint() => {
                self.report.coverage.count("offer-during-checkpoint");
            }
            Message::TransferReply {
                result: TransferResult::Want { have, .. },
                ..
            } if !have.is_empty() => {
                let before = self.transfers.insert(from, to);
                self.report.coverage.count(match before {
                    Some(other) if other != to => "transfer-continued",
                    _ => "transfer-resumed",
                });
            }
            Message::Chunk { .. } => _ = self.transfers.insert(to, from),
            _ => {}
        }
    }

    /// Returns the leader of the first shard with the highest term.
    pub fn leader(&self) -> Option<ServerId> {
        Some(self.leading(ShardId(0))?.raft().id())
    }

    /// Returns the shard's leader replica with the highest term.
    pub fn leading(&self, shard: ShardId) -> Option<&Replica> {
        self.hosts
            .values()
            .filter_map(|host| host.replicas.get(shard.index()))
            .filter(|replica| replica.raft().role() == Role::Leader)
            .max_by_key(|replica| replica.raft().term())
    }

    pub fn host(&mut self, id: ServerId) -> &mut Host {
        self.hosts.get_mut(&id).expect("the server exists")
    }

    pub fn ids(&self) -> Vec<ServerId> {
        self.hosts.keys().copied().collect()
    }

    pub fn random(&mut self, below: u64) -> u64 {
        self.rng.next_u64() % below.max(1)
    }

    pub fn schedule(&mut self, delay_ms: u64, event: Event) {
        let order = self.next;
        self.next += 1;
        self.queue.insert((self.now_ms + delay_ms, order), event);
    }

    /// Schedules an event after a minimum delay plus a random part of `spread_ms`.
    pub fn schedule_within(&mut self, min_ms: u64, spread_ms: u64, event: Event) {
        let delay = min_ms + self.random(spread_ms);
        self.schedule(delay, event);
    }

    pub(super) fn hash_into_trace(&mut self, words: &[u64]) {
        for word in words.iter().chain([&self.now_ms]) {
            self.report.trace = (self.report.trace ^ word)
                .wrapping_mul(0x0000_0100_0000_01b3)
                .rotate_left(7);
        }
    }
}
