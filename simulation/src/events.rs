//! What happens in a simulated world, and what it does there.

use super::host::TICK_MS;
use super::invariants::Violation;
use super::world::World;
use rand::Rng;
use strata::api::{ApiError, Request};
use strata::archive::Order;
use strata::raft::Message;
use strata::replica::{Input, Standing};
use strata::types::{ServerId, ShardId};

/// One crash within so many pieces of work of a disk, while there are faults.
const CRASH_IN_IMAGE_WORK: u64 = 12;
const CRASH_IN_SYNC: u64 = 400;

/// A server from one start to its end: what is meant for an earlier process is void.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Process {
    id: ServerId,
    life: u64,
}

/// What comes to a process.
pub enum Arrival {
    /// From this process, which stood so when it sent it.
    Message(Process, ShardId, Standing, Message),
    /// Its storage finished something, or a client asks.
    Input(ShardId, Input),
    /// Its thread for images finished something.
    ImageWork,
    /// Its threads that archive have done something.
    Archive(ShardId, Order),
}

pub enum Event {
    Tick(ServerId),
    Arrive(Process, Box<Arrival>),
    /// A global snapshot is ordered.
    Snapshot,
    Client(usize),
    /// An amount travels from one shard to another.
    Purse,
    Fault,
    /// The periodic faults of [`super::swarm`].
    SwarmFault,
    /// A leader is isolated just after its election.
    Depose(ServerId),
    Restart(ServerId),
    /// A server finds that the process of another one has ended, or takes it for ended.
    Suspect {
        by: ServerId,
        server: ServerId,
        wrongly: bool,
    },
    /// A server finds that another one takes connections again.
    Return {
        by: ServerId,
        server: ServerId,
    },
    Mend,
}

impl World {
    pub(super) fn happen(&mut self, event: Event) -> Result<(), Violation> {
        // A server that stands still takes what came meanwhile when it goes on.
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
            self.tell_time(id)?;
        }
        match event {
            Event::Tick(id) => self.schedule(1, Event::Tick(id)),
            Event::Arrive(to, arrival) => {
                if to == self.process(to.id) && self.hosts[&to.id].is_running() {
                    self.arrive(to.id, *arrival)?;
                }
            }
            Event::Snapshot => self.order_snapshot(),
            Event::Client(client) => {
                if !self.is_over && self.load.is_idle(client) {
                    self.ask(client);
                }
                self.schedule_within(1, 50, Event::Client(client));
            }
            Event::Purse => {
                // In the end, what is under way has time to arrive.
                if !self.network.healed {
                    self.ask_purses();
                    self.schedule_within(1, 60, Event::Purse);
                }
            }
            Event::Fault => {
                if !self.network.healed {
                    self.fault()?;
                    self.schedule_within(100, 1_200, Event::Fault);
                }
            }
            Event::SwarmFault => self.swarm_fault(),
            Event::Depose(leader) => self.depose(leader),
            Event::Restart(id) => {
                if !self.hosts[&id].is_running() {
                    self.perhaps_rot(id);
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
                // One that runs again takes connections, and one that is cut off refuses none.
                let refused = !self.hosts[&server].is_running() && !self.network.is_cut(by, server);
                if self.hosts[&by].is_running() && (wrongly || refused) {
                    self.report.coverage.count(match wrongly {
                        true => "suspected-wrongly",
                        false => "suspected",
                    });
                    self.step_all(by, || Input::Ended { server })?;
                }
            }
            Event::Mend => self.network.mend(),
        }
        Ok(())
    }

    fn arrive(&mut self, to: ServerId, arrival: Arrival) -> Result<(), Violation> {
        match arrival {
            Arrival::Message(sender, shard, standing, message) => {
                // A message dies with the process at either end, as its connection would.
                let from = sender.id;
                if sender != self.process(from)
                    || self.network.is_cut(from, to)
                    || self.network.is_filtered(from, to, &message, self.now_ms)
                {
                    return Ok(());
                }
                self.note(&[1, from.0, to.0, message.term().unwrap_or(0)]);
                self.watch(from, to, &message);
                let input = Input::Introduced {
                    from,
                    standing,
                    message,
                };
                self.step(to, shard, input)
            }
            Arrival::Input(shard, input) => self.take(to, shard, input),
            Arrival::ImageWork => self.image_work(to),
            Arrival::Archive(shard, order) => self.archive_work(to, shard, order),
        }
    }

    fn ask(&mut self, client: usize) {
        let ids = self.ids();
        let rng = &mut self.rng;
        let mut draw = |below: u64| rng.next_u64() % below;
        let asked = self.load.ask(client, &ids, self.now_ms, &mut draw);
        let Some((server, ticket, request)) = asked else {
            return;
        };
        if !self.hosts[&server].is_running() {
            // Nobody listens: certainly not done.
            let error = ApiError::new("refused", true, "");
            self.load.answered(ticket, Err(error), self.now_ms);
            return;
        }
        let delay = self.random(3);
        let input = Input::Request { ticket, request };
        self.tell(delay, server, ShardId::default(), input);
    }

    /// Any server takes the request; one that is off never answers.
    fn ask_purses(&mut self) {
        let ids = self.ids();
        let to = ids[self.random(ids.len() as u64) as usize];
        let rng = &mut self.rng;
        let (ticket, shard, op) = self.purses.ask(&mut |below| rng.next_u64() % below);
        let request = Request {
            op,
            session: None,
            stale: false,
            timeout_ms: Some(1_500),
        };
        self.tell(1, to, shard, Input::Request { ticket, request });
    }

    /// All shards of a server take the same.
    fn step_all(&mut self, id: ServerId, input: impl Fn() -> Input) -> Result<(), Violation> {
        for shard in (0..self.options.shards).map(ShardId) {
            // One of them may stop the server.
            if self.hosts[&id].is_running() {
                self.step(id, shard, input())?;
            }
        }
        Ok(())
    }

    /// A server takes the time of its clock before it takes anything else, as the program does.
    fn tell_time(&mut self, id: ServerId) -> Result<(), Violation> {
        let host = self.hosts.get_mut(&id).expect("a server");
        let now_ms = host.clock(self.now_ms);
        if !host.is_running() || now_ms < host.ticked_ms + TICK_MS {
            return Ok(());
        }
        host.ticked_ms = now_ms;
        self.step_all(id, || Input::Tick { now_ms })
    }

    /// The replica of a shard gets an input after so many milliseconds.
    pub(super) fn tell(&mut self, delay_ms: u64, to: ServerId, shard: ShardId, input: Input) {
        self.post(delay_ms, to, Arrival::Input(shard, input));
    }

    /// Something comes to the process that this server has now, if it lives so long.
    pub(super) fn post(&mut self, delay_ms: u64, to: ServerId, arrival: Arrival) {
        self.schedule(delay_ms, Event::Arrive(self.process(to), Box::new(arrival)));
    }

    pub(super) fn process(&self, id: ServerId) -> Process {
        let life = self.hosts[&id].life;
        Process { id, life }
    }

    /// What storage finished may have been broken off by a crash.
    fn take(&mut self, id: ServerId, shard: ShardId, input: Input) -> Result<(), Violation> {
        let may_crash = matches!(input, Input::Stored { .. }) && !self.network.healed;
        if may_crash && self.random(CRASH_IN_SYNC) == 0 {
            self.fail_disk_within(id, 2, "crash-in-sync");
        }
        self.step(id, shard, input)
    }

    fn image_work(&mut self, id: ServerId) -> Result<(), Violation> {
        let faulty = !self.network.healed && self.random(CRASH_IN_IMAGE_WORK) == 0;
        let dangerous = self.hosts[&id].image_work().filter(|_| faulty);
        if let Some(name) = dangerous {
            self.fail_disk_within(id, 14, name);
        }
        let coverage = &mut self.report.coverage;
        let host = self.hosts.get_mut(&id).expect("a server");
        match host.finish_image_work(coverage) {
            Ok(Some((shard, input, next))) => {
                if dangerous.is_some() {
                    host.fail_disk(None);
                }
                if let Some(takes_ms) = next {
                    self.post(takes_ms, id, Arrival::ImageWork);
                }
                // The answer takes its way: a crash may come before it.
                let delay = 1 + self.random(10);
                self.tell(delay, id, shard, input);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) => self.stopped_by(id, error, true),
        }
    }
}
