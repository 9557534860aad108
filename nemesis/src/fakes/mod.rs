//! A cluster of numbers for tests: servers are states, links are a set, the log grows by one entry a
//! millisecond of (virtual) time while a majority is together, and everything done to it is noted down.

mod disk;
mod network;
mod system;

use crate::links::Link;
use crate::{Clock, Context, ProcessJournal};
use async_trait::async_trait;
use checker::history::faults::FaultRecord;
use checker::{Op, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use systems::{Admin, Archive, Client, Monitor, Processes, ServerStatus, Servers, System};
use testbed::disk::{Disk, Trouble};
use testbed::{
    ClockOffset, Environment, LinkCounters, LinkQuality, Network, Node, NodeId, Process,
    ProcessState, Program, Signal,
};
use tokio::time::Instant;

pub(crate) use disk::DiskUse;
use disk::FakeDisk;
use network::FakeNetwork;

/// How the fake misbehaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    NoNetwork,
    /// Links can be cut and not slowed.
    NoShapes,
    /// Links that are to be slow carry everything at once.
    GoodLinks,
    /// Cut links let everything pass.
    LeakyCuts,
    /// Servers compute though they are stopped.
    Tireless,
    /// A kill changes nothing.
    Unkillable,
    /// The leader keeps its whole log.
    NeverCompacts,
    /// A follower catches up from queued appends, without a snapshot, if it lacks at most this many entries.
    QueuedAppends(u64),
    /// A server crashes when it is sent a snapshot.
    CrashesAtSnapshot,
    /// The network can reset connections, which discards queued appends.
    Resets,
    /// The system can transfer leadership but cannot change its members.
    FixedMembers,
    /// No server starts.
    NoStarts,
    /// No link can be mended.
    NoMends,
    /// Nobody ever leads.
    NoLeader,
    /// Whoever is told to hand over keeps leading.
    NoHandOver,
    /// The leader says that it can't hand over yet.
    RefusesHandOver,
    /// Whoever is removed stays a member.
    NoRemovals,
    /// A server without data is sent only what had changed.
    FalseDeltas,
    /// The system can't be told anything.
    NoAdmin,
    /// Nodes are no machines of their own.
    NoMachines,
    /// Machines that are told to start anew do nothing.
    NoReset,
    /// Servers that end do so with their machines.
    HostLost,
    /// Nodes have no clocks of their own.
    NoClocks,
    /// Something sets every clock right at once.
    TimeService,
    /// Nodes have disks that always work.
    NoDisks,
    /// Disks that are to fail work.
    GoodDisks,
    /// When n1, and when the other servers, write data to their disks.
    DiskUse(DiskUse, DiskUse),
    /// Servers end when their disks fail.
    Delicate,
    /// Servers don't start as long as their data is wrong.
    Careful,
    /// The disk of n2 holds no data.
    EmptyDisk,
    /// The disk of n2 does not get its bits back.
    NoRepair,
    /// Servers may take 100 s to answer, and take so many after their disks have failed.
    DeafFor(u64),
    /// The system keeps no archive.
    NoArchive,
    /// It keeps it outside of the run.
    RemoteArchive,
    /// The archive never comes near the servers again.
    StaleArchive,
}

/// Checkpoint interval and trailing entries of the fake's log.
const EVERY: u64 = 1000;
const TRAILING: u64 = 100;

struct State {
    servers: BTreeMap<NodeId, Server>,
    /// Of the disks of nodes, and of the one that they share.
    troubles: BTreeMap<NodeId, Trouble>,
    faults: BTreeSet<Fault>,
    cuts: BTreeSet<Link>,
    /// With the packets that each has kept.
    held: BTreeMap<Link, u64>,
    qualities: BTreeMap<Link, LinkQuality>,
    counters: BTreeMap<Link, LinkCounters>,
    members: BTreeSet<NodeId>,
    leader: Option<NodeId>,
    term: u64,
    commit: u64,
    grown: Instant,
    /// Until when no server answers.
    deaf: Option<Instant>,
    next_pid: i32,
    done: Vec<String>,
    /// The journal whose last line is noted with the first act after it.
    journal: Option<PathBuf>,
}

struct Server {
    /// How often its machine has started.
    boots: u64,
    /// By how much its clock is wrong.
    ahead_ms: i64,
    is_corrupt: bool,
    process: Option<(Process, ProcessState)>,
    /// How long it ran before it was last continued, and since when it runs.
    ran: Duration,
    since: Instant,
    last_index: u64,
    images: u64,
    deltas: u64,
}

#[derive(Clone)]
pub(crate) struct FakeCluster {
    state: Arc<Mutex<State>>,
    processes: Arc<Processes>,
    nodes: Arc<Vec<Arc<dyn Node>>>,
}

pub(crate) struct FakeEnv(FakeCluster);
pub(crate) struct FakeSystem(FakeCluster);
struct FakeNode {
    id: NodeId,
    state: Arc<Mutex<State>>,
}

impl FakeCluster {
    /// Running servers on n1, n2, ...
    pub(crate) fn new(n: usize) -> Self {
        let ids: Vec<_> = (1..=n).map(|i| NodeId::new(format!("n{i}"))).collect();
        let server = |(id, pid): (&NodeId, i32)| {
            let process = Process {
                node: id.clone(),
                pid,
                started: pid as u64 * 10,
            };
            let server = Server {
                boots: 1,
                ahead_ms: 0,
                is_corrupt: false,
                process: Some((process, ProcessState::Running)),
                ran: Duration::ZERO,
                since: Instant::now(),
                last_index: 0,
                images: 0,
                deltas: 0,
            };
            (id.clone(), server)
        };
        let state = Arc::new(Mutex::new(State {
            servers: ids.iter().zip(101..).map(server).collect(),
            troubles: BTreeMap::new(),
            faults: BTreeSet::new(),
            cuts: BTreeSet::new(),
            held: BTreeMap::new(),
            qualities: BTreeMap::new(),
            counters: BTreeMap::new(),
            members: ids.iter().cloned().collect(),
            leader: None,
            term: 0,
            commit: 0,
            grown: Instant::now(),
            deaf: None,
            next_pid: 201,
            done: Vec::new(),
            journal: None,
        }));
        let node = |id: NodeId| -> Arc<dyn Node> {
            Arc::new(FakeNode {
                id,
                state: Arc::clone(&state),
            })
        };
        let nodes: Vec<Arc<dyn Node>> = ids.into_iter().map(node).collect();
        let processes = Processes::of("fake");
        for node in &nodes {
            let held = state.lock().unwrap().servers[node.id()].process.clone();
            processes.adopt(node, held.unwrap().0, program().log);
        }
        Self {
            nodes: Arc::new(nodes),
            processes: Arc::new(processes),
            state,
        }
    }

    pub(crate) fn env(&self) -> Arc<FakeEnv> {
        Arc::new(FakeEnv(self.clone()))
    }

    pub(crate) fn system(&self) -> Arc<FakeSystem> {
        Arc::new(FakeSystem(self.clone()))
    }

    pub(crate) fn context(&self, folder: &Path) -> Context {
        self.lock().journal = Some(folder.join(crate::journal::FAULTS_FILE));
        Context {
            env: self.env(),
            system: self.system(),
            impairments: Arc::default(),
            clock: Clock::new(Instant::now()),
            processes: Arc::new(ProcessJournal::create(folder, None).unwrap()),
        }
    }

    pub(crate) fn break_with(&self, fault: Fault) {
        self.lock().faults.insert(fault);
    }

    /// The opposite of [`Self::break_with`].
    pub(crate) fn mend_with(&self, fault: Fault) {
        self.lock().faults.remove(&fault);
    }

    /// What a bug in the server would do.
    pub(crate) fn crash(&self, node: &str) {
        let mut state = self.lock();
        let server = state.servers.get_mut(&NodeId::new(node)).unwrap();
        server.process.as_mut().unwrap().1 = ProcessState::Gone;
    }

    /// Everything that was done, one act a line.
    pub(crate) fn done(&self) -> String {
        self.lock().done.join("\n")
    }

    /// Whether every link passes and every server runs and is a member.
    pub(crate) fn is_whole(&self) -> bool {
        let state = self.lock();
        let runs = |server: &Server| matches!(server.process, Some((_, ProcessState::Running)));
        let all = state.members.len() == state.servers.len();
        all && state.cuts.is_empty() && state.servers.values().all(runs)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl State {
    fn deaf_for(&self) -> Option<Duration> {
        self.faults.iter().find_map(|fault| match fault {
            Fault::DeafFor(seconds) => Some(Duration::from_secs(*seconds)),
            _ => None,
        })
    }

    fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    fn note(&mut self, act: String) {
        if let Some(path) = &self.journal
            && let Ok(text) = std::fs::read_to_string(path)
            && let Some(line) = text.lines().last()
        {
            let last: FaultRecord = serde_json::from_str(line).unwrap();
            let step = serde_json::to_value(last.step).unwrap();
            let seen = format!("[journal: {} {}]", last.fault, step.as_str().unwrap());
            if self.done.iter().rfind(|line| line.starts_with('[')) != Some(&seen) {
                self.done.push(seen);
            }
        }
        self.done.push(act);
    }

    fn runs(&self, node: &NodeId) -> bool {
        let server = self.servers.get(node);
        matches!(
            server.and_then(|s| s.process.as_ref()),
            Some((_, ProcessState::Running))
        )
    }

    fn passes(&self, from: &NodeId, to: &NodeId) -> bool {
        let link = Link {
            from: from.clone(),
            to: to.clone(),
        };
        self.has(Fault::LeakyCuts) || !(self.cuts.contains(&link) || self.held.contains_key(&link))
    }

    /// Those that run and exchange messages with this node, which runs.
    fn company(&self, node: &NodeId) -> Vec<NodeId> {
        let all = self.members.iter();
        let meets =
            |peer: &&NodeId| self.runs(peer) && self.passes(node, peer) && self.passes(peer, node);
        all.filter(meets).cloned().collect()
    }

    /// Lets the cluster do what it would have done since it was last looked at.
    fn advance(&mut self) {
        let quorum = self.members.len() / 2 + 1;
        let can_lead = |state: &State, node: &NodeId| {
            state.members.contains(node)
                && state.runs(node)
                && state.company(node).len() >= quorum
                && !state.has(Fault::NoLeader)
        };
        let leads = self.leader.clone().filter(|node| can_lead(self, node));
        if leads.is_none() {
            let next = self.members.iter().find(|node| can_lead(self, node));
            self.leader = next.cloned();
            self.term += u64::from(self.leader.is_some());
        }
        let passed = self.grown.elapsed().as_millis() as u64;
        self.grown = Instant::now();
        let Some(leader) = self.leader.clone() else {
            return;
        };
        self.commit += passed;
        let (commit, first) = (self.commit, self.first_index());
        for node in self.company(&leader) {
            let all = self.has(Fault::FalseDeltas);
            let missing = commit.saturating_sub(self.servers[&node].last_index);
            let covers = |fault: &Fault| matches!(fault, Fault::QueuedAppends(n) if *n >= missing);
            let is_queued = self.faults.iter().any(covers);
            let server = self.servers.get_mut(&node).unwrap();
            let behind = server.last_index + 1 < first && !is_queued;
            if behind && self.faults.remove(&Fault::CrashesAtSnapshot) {
                server.process.as_mut().unwrap().1 = ProcessState::Gone;
                continue;
            }
            server.images += u64::from(behind);
            server.deltas += u64::from(behind && (all || server.last_index > 0));
            server.last_index = commit;
        }
    }

    fn first_index(&self) -> u64 {
        if self.has(Fault::NeverCompacts) {
            return 1;
        }
        (self.commit / EVERY * EVERY)
            .saturating_sub(TRAILING)
            .max(1)
    }
}

#[async_trait]
impl Node for FakeNode {
    fn id(&self) -> &NodeId {
        &self.id
    }

    fn addr(&self) -> IpAddr {
        Ipv4Addr::LOCALHOST.into()
    }

    fn dir(&self) -> &Path {
        Path::new("nowhere")
    }

    fn route(&self, _peer: &NodeId, port: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, port).into()
    }

    async fn spawn(&self, _program: &Program) -> testbed::Result<Process> {
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.note(format!("start {}", self.id));
        if state.has(Fault::NoStarts) {
            let text = format!("{}: the server does not start", self.id);
            return Err(testbed::Error::Failed(text));
        }
        let pid = state.next_pid;
        state.next_pid += 1;
        let process = Process {
            node: self.id.clone(),
            pid,
            started: pid as u64 * 10,
        };
        let careful = state.has(Fault::Careful);
        let server = state.servers.get_mut(&self.id).unwrap();
        let now = match careful && server.is_corrupt {
            true => ProcessState::Gone,
            false => ProcessState::Running,
        };
        server.process = Some((process.clone(), now));
        Ok(process)
    }

    async fn signal(&self, process: &Process, signal: Signal) -> testbed::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.note(format!("{signal:?} {} {}", process.node, process.pid));
        let unkillable = state.has(Fault::Unkillable);
        let tireless = state.has(Fault::Tireless);
        let server = state.servers.get_mut(&self.id).unwrap();
        if let Some((held, now)) = &mut server.process
            && held == process
        {
            match signal {
                Signal::Stop if !tireless => server.ran += server.since.elapsed(),
                Signal::Continue if !tireless => server.since = Instant::now(),
                _ => {}
            }
            *now = match signal {
                Signal::Kill if unkillable => *now,
                Signal::Kill | Signal::Terminate => ProcessState::Gone,
                Signal::Stop => ProcessState::Stopped,
                Signal::Continue => ProcessState::Running,
            };
        }
        Ok(())
    }

    fn taken_down(&self, _process: &Process) -> Option<String> {
        let lost = self.state.lock().unwrap().has(Fault::HostLost);
        lost.then(|| "its machine has started anew".into())
    }

    async fn boot(&self) -> testbed::Result<String> {
        let state = self.state.lock().unwrap();
        Ok(format!("{}", state.servers[&self.id].boots))
    }

    async fn clock_offset(&self) -> testbed::Result<ClockOffset> {
        let ahead_ms = self.state.lock().unwrap().servers[&self.id].ahead_ms;
        Ok(ClockOffset {
            offset_ns: ahead_ms * 1_000_000,
            uncertainty_ns: 1_000_000,
        })
    }

    async fn set_clock(&self, ahead_ms: i64) -> testbed::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.note(format!("clock {} {ahead_ms:+}", self.id));
        if !state.has(Fault::TimeService) {
            state.servers.get_mut(&self.id).unwrap().ahead_ms = ahead_ms;
        }
        Ok(())
    }

    async fn reboot(&self, boot: &str) -> testbed::Result<()> {
        let same = self.boot().await? == boot;
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.note(format!("reboot {}", self.id));
        if state.has(Fault::NoReset) {
            let text = format!("{}: it answers still", self.id);
            return Err(testbed::Error::Failed(text));
        }
        let server = state.servers.get_mut(&self.id).unwrap();
        if same {
            server.boots += 1;
            server.process = None;
        }
        Ok(())
    }

    fn disk(&self) -> Option<Arc<dyn Disk>> {
        let missing = self.state.lock().unwrap().has(Fault::NoDisks);
        let (id, state) = (self.id.clone(), Arc::clone(&self.state));
        (!missing).then(|| Arc::new(FakeDisk { id, state }) as Arc<dyn Disk>)
    }

    async fn processor_time(&self, process: &Process) -> testbed::Result<Duration> {
        let runs = self.state(process).await? == ProcessState::Running;
        let state = self.state.lock().unwrap();
        let server = &state.servers[&self.id];
        let now = match runs || state.has(Fault::Tireless) {
            true => server.since.elapsed(),
            false => Duration::ZERO,
        };
        // Both its threads compute all the time.
        Ok((server.ran + now) * 2)
    }

    async fn state(&self, process: &Process) -> testbed::Result<ProcessState> {
        let state = self.state.lock().unwrap();
        Ok(match &state.servers[&self.id].process {
            Some((held, now)) if held == process => *now,
            _ => ProcessState::Gone,
        })
    }

    async fn await_state(
        &self,
        process: &Process,
        wanted: ProcessState,
        limit: Duration,
    ) -> testbed::Result<std::time::Instant> {
        if self.state(process).await? == wanted {
            return Ok(Instant::now().into_std());
        }
        tokio::time::sleep(limit).await;
        let text = format!("{}: process {} is not {wanted:?}", self.id, process.pid);
        Err(testbed::Error::Failed(text))
    }
}

#[async_trait]
impl Environment for FakeEnv {
    fn name(&self) -> &'static str {
        "fake"
    }

    fn nodes(&self) -> &[Arc<dyn Node>] {
        &self.0.nodes
    }

    fn network(&self) -> Option<Arc<dyn Network>> {
        let missing = self.0.lock().has(Fault::NoNetwork);
        (!missing).then(|| Arc::new(FakeNetwork(self.0.clone())) as Arc<dyn Network>)
    }

    fn reboots(&self) -> bool {
        !self.0.lock().has(Fault::NoMachines)
    }

    fn no_clocks(&self) -> Option<String> {
        let missing = self.0.lock().has(Fault::NoClocks);
        missing.then(|| testbed::environments::NO_CLOCKS.into())
    }

    fn no_disks(&self) -> Option<String> {
        let missing = self.0.lock().has(Fault::NoDisks);
        missing.then(|| testbed::disk::NO_DISKS.into())
    }

    fn shared_disk(&self) -> Option<Arc<dyn Disk>> {
        let id = NodeId::new("archive");
        let state = Arc::clone(&self.0.state);
        Some(Arc::new(FakeDisk { id, state }))
    }

    fn client_addr(&self, _node: &NodeId, port: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, port).into()
    }

    async fn teardown(&self) -> testbed::Result<()> {
        Ok(())
    }
}

fn program() -> Program {
    Program {
        path: "fake".into(),
        args: Vec::new(),
        env: Vec::new(),
        log: "fake.log".into(),
    }
}
