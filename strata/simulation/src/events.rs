//! The events of the simulation, and their dispatch.

use super::host::TICK_MS;
use super::invariants::Violation;
use super::world::World;
use rand::Rng;
use strata::api::{ApiError, Request};
use strata::archive::ArchiveRequest;
use strata::raft::Message;
use strata::replica::{Input, SenderInfo};
use strata::types::{ServerId, ShardId};

/// While faults are active, a snapshot job crashes the server with a probability of 1 in this value.
const CRASH_IN_SNAPSHOT_JOB: u64 = 12;
/// While faults are active, a log sync crashes the server with a probability of 1 in this value.
const CRASH_IN_SYNC: u64 = 400;

/// One incarnation of a server, from start to exit. Events for an earlier incarnation are dropped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Process {
    id: ServerId,
    incarnation: u64,
}

/// Something that is delivered to a process.
pub enum Arrival {
    /// A Raft message, with its sender and the sender's lineage and cluster id ([`SenderInfo`]) when it was sent.
    Message(Process, ShardId, SenderInfo, Message),
    /// A storage completion or a client request.
    Input(ShardId, Input),
    /// The snapshot thread has finished a job.
    SnapshotJob,
    /// An archive job is due.
    Archive(ShardId, ArchiveRequest),
}

pub enum Event {
    Tick(ServerId),
    Arrive(Process, Box<Arrival>),
    /// A global snapshot is requested.
    Snapshot,
    Client(usize),
    /// An amount is transferred from one shard to another.
    CrossShardTransfer,
    Fault,
    /// The periodic faults of [`super::swarm`].
    SwarmFault,
    /// A leader is isolated just after its election.
    Depose(ServerId),
    Restart(ServerId),
    /// The disks whose mounts failed are back.
    Remount,
    /// A server detects, or wrongly suspects, that a peer's process has exited.
    Suspect {
        by: ServerId,
        server: ServerId,
        wrongly: bool,
    },
    /// A server detects that a peer accepts connections again.
    Return {
        by: ServerId,
        server: ServerId,
    },
    Reconnect,
}

impl World {
    pub(super) fn dispatch(&mut self, event: Event) -> Result<(), Violation> {
        // Events for a paused server are postponed until it resumes.
        let server = match &event {
            Event::Tick(id) => Some(*id),
            Event::Arrive(to, arrival) if !matches!(**arrival, Arrival::Archive(..)) => Some(to.id),
            _ => None,
        };
        if let Some(id) = server {
            let until = self.hosts[&id].paused_until;
            if until > self.now_ms {
                self.schedule(until - self.now_ms, event);
                return Ok(());
            }
            self.tick_if_due(id)?;
        }
        match event {
            Event::Tick(id) => self.schedule(1, Event::Tick(id)),
            Event::Arrive(to, arrival) => {
                if to == self.process(to.id) && self.hosts[&to.id].is_running() {
                    self.arrive(to.id, *arrival)?;
                }
            }
            Event::Snapshot => self.request_snapshot(),
            Event::Client(client) => {
                if !self.clients_stopped && self.load.is_idle(client) {
                    self.send_request(client);
                }
                self.schedule_within(1, 50, Event::Client(client));
            }
            Event::CrossShardTransfer => {
                // Stop after healing, so that transfers in flight have time to arrive.
                if !self.network.healed {
                    self.request_cross_shard_transfer();
                    self.schedule_within(1, 60, Event::CrossShardTransfer);
                }
            }
            Event::Fault => {
                if !self.network.healed {
                    self.fault()?;
                    self.schedule_within(100, 1_200, Event::Fault);
                }
            }
            Event::SwarmFault => self.swarm_fault(),
            Event::Remount => self.remount()?,
            Event::Depose(leader) => self.depose(leader),
            Event::Restart(id) => {
                if !self.hosts[&id].is_running() {
                    self.maybe_corrupt(id);
                    self.start(id)?;
                    for by in self.ids().into_iter().filter(|by| *by != id) {
                        for (by, server) in [(by, id), (id, by)] {
                            self.schedule_within(1, 10, Event::Return { by, server });
                        }
                    }
                }
            }
            Event::Return { by, server } => {
                let both = [by, server].map(|id| self.hosts[&id].is_running());
                if both == [true; 2] && !self.network.is_cut(by, server) {
                    self.step_all(by, || Input::Returned { server })?;
                }
            }
            Event::Suspect {
                by,
                server,
                wrongly,
            } => {
                // A restarted server accepts connections, and a partitioned one times out instead of refusing them.
                let refused = !self.hosts[&server].is_running() && !self.network.is_cut(by, server);
                if self.hosts[&by].is_running() && (wrongly || refused) {
                    self.report.coverage.count(if wrongly {
                        "suspected-wrongly"
                    } else {
                        "suspected"
                    });
                    self.step_all(by, || Input::Ended { server })?;
                }
            }
            Event::Reconnect => self.network.reconnect(),
        }
        Ok(())
    }

    fn arrive(&mut self, to: ServerId, arrival: Arrival) -> Result<(), Violation> {
        match arrival {
            Arrival::Message(sender, shard, sender_info, message) => {
                // A message is lost if the process at either end exits, as its connection would be.
                let from = sender.id;
                if sender != self.process(from)
                    || self.network.is_cut(from, to)
                    || self.network.is_filtered(from, to, &message, self.now_ms)
                {
                    return Ok(());
                }
                self.hash_into_trace(&[1, from.0, to.0, message.term().unwrap_or(0)]);
                self.record_transfer_coverage(from, to, &message);
                let input = Input::Introduced {
                    from,
                    standing: sender_info,
                    message,
                };
                self.step(to, shard, input)
            }
            Arrival::Input(shard, input) => self.deliver_input(to, shard, input),
            Arrival::SnapshotJob => self.snapshot_job(to),
            Arrival::Archive(shard, job) => self.run_archive_job(to, shard, job),
        }
    }

    fn send_request(&mut self, client: usize) {
        let ids = self.ids();
        let rng = &mut self.rng;
        let mut draw = |below: u64| rng.next_u64() % below;
        let next_request = self.load.ask(client, &ids, self.now_ms, &mut draw);
        let Some((server, ticket, request)) = next_request else {
            return;
        };
        if !self.hosts[&server].is_running() {
            // The connection is refused, which is a definite failure.
            let error = ApiError::new("refused", true, "");
            self.load.answered(ticket, Err(error), self.now_ms);
            return;
        }
        let delay = self.random(3);
        let input = Input::Request { ticket, request };
        self.schedule_input(delay, server, ShardId::default(), input);
    }

    /// Sends a cross-shard request to a random server. A server that is down never responds.
    fn request_cross_shard_transfer(&mut self) {
        let ids = self.ids();
        let to = ids[self.random(ids.len() as u64) as usize];
        let rng = &mut self.rng;
        let (ticket, shard, op) = self
            .cross_shard
            .next_request(&mut |below| rng.next_u64() % below);
        let request = Request {
            op,
            session: None,
            stale: false,
            timeout_ms: Some(1_500),
        };
        self.schedule_input(1, to, shard, Input::Request { ticket, request });
    }

    /// Passes the same input to all shards of a server.
    fn step_all(&mut self, id: ServerId, input: impl Fn() -> Input) -> Result<(), Violation> {
        for shard in (0..self.options.shards).map(ShardId) {
            // An earlier shard may have stopped the server.
            if self.hosts[&id].is_running() {
                self.step(id, shard, input())?;
            }
        }
        Ok(())
    }

    /// Delivers a clock tick if one is due. Like the real server, a host does this before it handles any other input.
    fn tick_if_due(&mut self, id: ServerId) -> Result<(), Violation> {
        let host = self.hosts.get_mut(&id).expect("the server exists");
        let now_ms = host.clock(self.now_ms);
        if !host.is_running() || now_ms < host.ticked_ms + TICK_MS {
            return Ok(());
        }
        host.ticked_ms = now_ms;
        self.step_all(id, || Input::Tick { now_ms })
    }

    /// Schedules an input for the replica of a shard.
    pub(super) fn schedule_input(
        &mut self,
        delay_ms: u64,
        to: ServerId,
        shard: ShardId,
        input: Input,
    ) {
        self.post(delay_ms, to, Arrival::Input(shard, input));
    }

    /// Schedules a delivery to the server's current process. It is dropped if that process exits first.
    pub(super) fn post(&mut self, delay_ms: u64, to: ServerId, arrival: Arrival) {
        self.schedule(delay_ms, Event::Arrive(self.process(to), Box::new(arrival)));
    }

    pub(super) fn process(&self, id: ServerId) -> Process {
        let incarnation = self.hosts[&id].incarnation;
        Process { id, incarnation }
    }

    /// Delivers an input. A storage completion may be interrupted by a crash.
    fn deliver_input(
        &mut self,
        id: ServerId,
        shard: ShardId,
        input: Input,
    ) -> Result<(), Violation> {
        let may_crash = matches!(input, Input::Stored { .. }) && !self.network.healed;
        if may_crash && self.random(CRASH_IN_SYNC) == 0 {
            self.fail_disk_within(id, 2, "crash-in-sync");
        }
        self.step(id, shard, input)
    }

    fn snapshot_job(&mut self, id: ServerId) -> Result<(), Violation> {
        let faulty = !self.network.healed && self.random(CRASH_IN_SNAPSHOT_JOB) == 0;
        let crash_path = self.hosts[&id].snapshot_job().filter(|_| faulty);
        if let Some(name) = crash_path {
            self.fail_disk_within(id, 14, name);
        }
        let coverage = &mut self.report.coverage;
        let host = self.hosts.get_mut(&id).expect("the server exists");
        match host.finish_snapshot_job(coverage) {
            Ok(Some((shard, input, next))) => {
                if crash_path.is_some() {
                    host.fail_disk(None);
                }
                if let Some(duration_ms) = next {
                    self.post(duration_ms, id, Arrival::SnapshotJob);
                }
                // The result is delivered with a delay, so the server may crash first.
                let delay = 1 + self.random(10);
                self.schedule_input(delay, id, shard, input);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) => self.stopped_by(id, error, true),
        }
    }
}
