//! A fake cluster for tests. Servers are plain states and blocked links are a set. The log grows by one entry per
//! millisecond of virtual time while a majority is connected. Every action on the cluster is recorded.
//!
//! `store` replaces that model with one that has delays, clients and scripted `points`, on which a whole search can run.

mod disk;
mod network;
mod points;
mod store;
mod system;

use crate::cluster::links::Link;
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
use testbed::disk::{Disk, DiskFault};
use testbed::{
    ClockOffset, Environment, LinkCounters, LinkQuality, Network, Node, NodeId, Process,
    ProcessState, Program, Signal,
};
use tokio::time::Instant;

pub(crate) use disk::DiskUse;
use disk::FakeDisk;
use network::FakeNetwork;
pub(crate) use store::Timing;

/// Ways in which the fake can misbehave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Flaw {
    NoNetwork,
    /// Links can be blocked but not degraded.
    NoShapes,
    /// Degrading a link has no effect.
    GoodLinks,
    /// Blocking a link has no effect.
    LeakyCuts,
    /// Servers use CPU time although they are stopped.
    RunsWhileStopped,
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
    /// A server without data is only restarted, and stays a member.
    RejoinsEmpty,
    /// A server without data exits whenever it is sent a snapshot.
    ExitsAfterWipe,
    /// No server starts.
    NoStarts,
    /// No link can be unblocked.
    NoUnblocking,
    /// No leader is ever elected.
    NoLeader,
    /// A leadership transfer has no effect.
    IgnoresTransfer,
    /// The leader rejects leadership transfers.
    RefusesTransfer,
    /// A removed server stays a member.
    NoRemovals,
    /// A server without data is sent an incremental snapshot.
    AlwaysSendsDeltas,
    /// The system supports no administrative requests.
    NoAdmin,
    /// Nodes are not separate machines.
    NoMachines,
    /// A reboot has no effect.
    NoReset,
    /// Server exits are caused by the loss of their machine.
    HostLost,
    /// Nodes share one clock.
    NoClocks,
    /// A time service corrects every clock immediately.
    TimeService,
    /// Nodes have no simulated disks.
    NoDisks,
    /// Disk faults have no effect.
    GoodDisks,
    /// When n1 and the other servers, respectively, write data to their disks.
    DiskUse(DiskUse, DiskUse),
    /// Servers exit when their disks fail.
    ExitsOnDiskError,
    /// Servers refuse to start with corrupted data.
    RefusesCorruptData,
    /// The disk of n2 holds no data.
    EmptyDisk,
    /// Repairing the disk of n2 fails.
    NoRepair,
    /// Servers have a startup timeout of 100 s, and do not respond for this many seconds after a disk fault.
    UnresponsiveFor(u64),
    /// The system keeps no archive.
    NoArchive,
    /// The archive is outside of the run.
    RemoteArchive,
    /// The archive never catches up.
    StaleArchive,
    /// Snapshots can be requested. `kills` and `strands` are as in a description's `absence` and `stranded`.
    SnapshotsOnRequest {
        kills: bool,
        strands: bool,
    },
}

/// Checkpoint interval and trailing entries of the fake's log.
const CHECKPOINT_INTERVAL: u64 = 1000;
const TRAILING_ENTRIES: u64 = 100;

struct State {
    servers: BTreeMap<NodeId, Server>,
    /// The current fault of each node's disk and of the shared disk.
    disk_faults: BTreeMap<NodeId, DiskFault>,
    flaws: BTreeSet<Flaw>,
    cuts: BTreeSet<Link>,
    /// Held links, each with its number of held packets.
    held: BTreeMap<Link, u64>,
    qualities: BTreeMap<Link, LinkQuality>,
    counters: BTreeMap<Link, LinkCounters>,
    members: BTreeSet<NodeId>,
    leader: Option<NodeId>,
    term: u64,
    commit: u64,
    advanced_at: Instant,
    /// No server responds before this time.
    unresponsive_until: Option<Instant>,
    next_pid: i32,
    done: Vec<String>,
    /// Path of the fault journal. Its newest record is added to the action log before the next action.
    journal: Option<PathBuf>,
    store: Option<store::Store>,
    /// The nodes on which an operation has been failed or delayed at a point, since their disk fault was last set.
    hit_at_point: BTreeSet<NodeId>,
}

struct Server {
    /// Number of times that its machine has booted.
    boots: u64,
    /// Skew of its clock.
    ahead_ms: i64,
    is_corrupt: bool,
    process: Option<(Process, ProcessState)>,
    /// Running time until it was last stopped. `resumed_at` is when it was last resumed.
    run_time: Duration,
    resumed_at: Instant,
    last_index: u64,
    snapshots: u64,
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
    /// Creates a cluster with running servers on n1, n2, ...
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
                run_time: Duration::ZERO,
                resumed_at: Instant::now(),
                last_index: 0,
                snapshots: 0,
                deltas: 0,
            };
            (id.clone(), server)
        };
        let state = Arc::new(Mutex::new(State {
            servers: ids.iter().zip(101..).map(server).collect(),
            disk_faults: BTreeMap::new(),
            flaws: BTreeSet::new(),
            cuts: BTreeSet::new(),
            held: BTreeMap::new(),
            qualities: BTreeMap::new(),
            counters: BTreeMap::new(),
            members: ids.iter().cloned().collect(),
            leader: None,
            term: 0,
            commit: 0,
            advanced_at: Instant::now(),
            unresponsive_until: None,
            next_pid: 201,
            done: Vec::new(),
            journal: None,
            store: None,
            hit_at_point: BTreeSet::new(),
        }));
        let node = |id: NodeId| -> Arc<dyn Node> {
            Arc::new(FakeNode {
                id,
                state: Arc::clone(&state),
            })
        };
        let nodes: Vec<Arc<dyn Node>> = ids.into_iter().map(node).collect();
        let processes = Processes::new("fake");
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

    pub(crate) fn context(&self, run_dir: &Path) -> Context {
        self.lock().journal = Some(run_dir.join(crate::cleanup::journal::FAULTS_FILE));
        Context {
            env: self.env(),
            system: self.system(),
            impairments: Arc::default(),
            status_interval: Duration::ZERO,
            clock: Clock::new(Instant::now()),
            processes: Arc::new(ProcessJournal::create(run_dir, None).unwrap()),
        }
    }

    pub(crate) fn enable_flaw(&self, flaw: Flaw) {
        self.lock().flaws.insert(flaw);
    }

    /// Reverts [`Self::enable_flaw`].
    pub(crate) fn disable_flaw(&self, flaw: Flaw) {
        self.lock().flaws.remove(&flaw);
    }

    /// Crashes a server, as a bug in it would.
    pub(crate) fn crash(&self, node: &str) {
        self.lock().exit(&NodeId::new(node));
    }

    /// Returns all recorded actions, one per line.
    pub(crate) fn done(&self) -> String {
        self.lock().done.join("\n")
    }

    /// Returns whether no link is blocked, and every server is running and a member.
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
    fn unresponsive_for(&self) -> Option<Duration> {
        self.flaws.iter().find_map(|fault| match fault {
            Flaw::UnresponsiveFor(seconds) => Some(Duration::from_secs(*seconds)),
            _ => None,
        })
    }

    fn has(&self, flaw: Flaw) -> bool {
        self.flaws.contains(&flaw)
    }

    fn record_action(&mut self, act: String) {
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
        self.has(Flaw::LeakyCuts) || !(self.cuts.contains(&link) || self.held.contains_key(&link))
    }

    /// Returns the running members that exchange messages with this running node.
    fn connected_peers(&self, node: &NodeId) -> Vec<NodeId> {
        let all = self.members.iter();
        let is_connected =
            |peer: &&NodeId| self.runs(peer) && self.passes(node, peer) && self.passes(peer, node);
        all.filter(is_connected).cloned().collect()
    }

    /// Simulates the elections and replication since the last call.
    fn advance(&mut self) {
        if self.store.is_some() {
            return;
        }
        let quorum = self.members.len() / 2 + 1;
        let can_lead = |state: &State, node: &NodeId| {
            state.members.contains(node)
                && state.runs(node)
                && state.connected_peers(node).len() >= quorum
                && !state.has(Flaw::NoLeader)
        };
        let current_leader = self.leader.clone().filter(|node| can_lead(self, node));
        if current_leader.is_none() {
            let next = self.members.iter().find(|node| can_lead(self, node));
            self.leader = next.cloned();
            self.term += u64::from(self.leader.is_some());
        }
        let passed = self.advanced_at.elapsed().as_millis() as u64;
        self.advanced_at = Instant::now();
        let Some(leader) = self.leader.clone() else {
            return;
        };
        self.commit += passed;
        let (commit, first) = (self.commit, self.first_index());
        for node in self.connected_peers(&leader) {
            let all = self.has(Flaw::AlwaysSendsDeltas);
            let missing = commit.saturating_sub(self.servers[&node].last_index);
            let covers = |fault: &Flaw| matches!(fault, Flaw::QueuedAppends(n) if *n >= missing);
            let is_queued = self.flaws.iter().any(covers);
            let server = self.servers.get_mut(&node).unwrap();
            let behind = server.last_index + 1 < first && !is_queued;
            let lacks_data = server.last_index == 0 && self.flaws.contains(&Flaw::ExitsAfterWipe);
            if behind && (lacks_data || self.flaws.remove(&Flaw::CrashesAtSnapshot)) {
                server.process.as_mut().unwrap().1 = ProcessState::Gone;
                continue;
            }
            server.snapshots += u64::from(behind);
            server.deltas += u64::from(behind && (all || server.last_index > 0));
            server.last_index = commit;
        }
    }

    fn first_index(&self) -> u64 {
        if self.has(Flaw::NeverCompacts) {
            return 1;
        }
        (self.commit / CHECKPOINT_INTERVAL * CHECKPOINT_INTERVAL)
            .saturating_sub(TRAILING_ENTRIES)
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
        // Other tasks run while a real process starts.
        tokio::task::yield_now().await;
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.record_action(format!("start {}", self.id));
        if state.has(Flaw::NoStarts) {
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
        let refuses_corrupt_data = state.has(Flaw::RefusesCorruptData);
        let state = &mut *state;
        let server = state.servers.get_mut(&self.id).unwrap();
        if let Some(store) = &mut state.store {
            store.start(&self.id, server.last_index);
            server.snapshots = 0;
        }
        let now = if refuses_corrupt_data && server.is_corrupt {
            ProcessState::Gone
        } else {
            ProcessState::Running
        };
        server.process = Some((process.clone(), now));
        Ok(process)
    }

    async fn signal(&self, process: &Process, signal: Signal) -> testbed::Result<()> {
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.record_action(format!("{signal:?} {} {}", process.node, process.pid));
        let unkillable = state.has(Flaw::Unkillable);
        let runs_while_stopped = state.has(Flaw::RunsWhileStopped);
        let server = state.servers.get_mut(&self.id).unwrap();
        if let Some((held, now)) = &mut server.process
            && held == process
        {
            match signal {
                Signal::Stop if !runs_while_stopped => {
                    server.run_time += server.resumed_at.elapsed()
                }
                Signal::Continue if !runs_while_stopped => server.resumed_at = Instant::now(),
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

    fn external_exit_cause(&self, _process: &Process) -> Option<String> {
        let lost = self.state.lock().unwrap().has(Flaw::HostLost);
        lost.then(|| "its machine has rebooted".into())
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
        state.record_action(format!("clock {} {ahead_ms:+}", self.id));
        if !state.has(Flaw::TimeService) {
            state.servers.get_mut(&self.id).unwrap().ahead_ms = ahead_ms;
        }
        Ok(())
    }

    async fn reboot(&self, boot: &str) -> testbed::Result<()> {
        let same = self.boot().await? == boot;
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.record_action(format!("reboot {}", self.id));
        if state.has(Flaw::NoReset) {
            let text = format!("{}: it still responds", self.id);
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
        let missing = self.state.lock().unwrap().has(Flaw::NoDisks);
        let (id, state) = (self.id.clone(), Arc::clone(&self.state));
        (!missing).then(|| Arc::new(FakeDisk { id, state }) as Arc<dyn Disk>)
    }

    async fn cpu_time(&self, process: &Process) -> testbed::Result<Duration> {
        let runs = self.state(process).await? == ProcessState::Running;
        let state = self.state.lock().unwrap();
        let server = &state.servers[&self.id];
        let now = if runs || state.has(Flaw::RunsWhileStopped) {
            server.resumed_at.elapsed()
        } else {
            Duration::ZERO
        };
        // The server keeps two threads busy.
        Ok((server.run_time + now) * 2)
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
        expected: ProcessState,
        limit: Duration,
    ) -> testbed::Result<std::time::Instant> {
        if self.state(process).await? == expected {
            return Ok(Instant::now().into_std());
        }
        tokio::time::sleep(limit).await;
        let text = format!("{}: process {} is not {expected:?}", self.id, process.pid);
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
        let missing = self.0.lock().has(Flaw::NoNetwork);
        (!missing).then(|| Arc::new(FakeNetwork(self.0.clone())) as Arc<dyn Network>)
    }

    fn reboots(&self) -> bool {
        !self.0.lock().has(Flaw::NoMachines)
    }

    fn no_clocks(&self) -> Option<String> {
        let missing = self.0.lock().has(Flaw::NoClocks);
        missing.then(|| testbed::environments::NO_CLOCKS.into())
    }

    fn no_disks(&self) -> Option<String> {
        let missing = self.0.lock().has(Flaw::NoDisks);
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
