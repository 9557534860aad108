//! Makes the fake cluster behave like a Raft store under load, so that a whole search can run on it in virtual time.
//!
//! Its servers take time to start and to elect a leader, and pass the points of the scripts below. They hold no data.

use super::points::{ScriptedPoints, Thread};
use super::{FakeCluster, State};
use crate::Clock;
use crate::scenario::{LoadControl, RequestKind};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use systems::ServerStatus;
use testbed::disk::{Point, PointAction};
use testbed::{NodeId, ProcessState};
use tokio::time::Instant;

const TICK: Duration = Duration::from_millis(10);
const ENTRIES_PER_TICK: u64 = 2;
/// Probes write once in this many ticks.
const TICKS_PER_PROBE: u64 = 10;

type Script = LazyLock<Vec<Point>>;

static APPEND: Script = LazyLock::new(|| script("write wal/1, write wal/1, sync wal/1"));
static SNAPSHOT: Script = LazyLock::new(|| {
    script(
        "create snap/1.tmp, write snap/1.tmp, write snap/1.tmp, sync snap/1.tmp, rename snap/1.tmp -> snap/1.db, \
         sync-dir snap, create manifest.tmp, write manifest.tmp, sync manifest.tmp, rename manifest.tmp -> manifest, \
         sync-dir ., create wal/1, unlink wal/1, unlink snap/1.db",
    )
});
static RECOVERY: Script = LazyLock::new(|| {
    script(
        "create lock, write lock, create wal/new, write wal/new, sync wal/new, rename wal/new -> wal/1, sync-dir wal, \
         write state, write state, write state, sync state",
    )
});
/// A recovery only passes these after a torn write, and after a crash during a background task.
static REPAIR: Script = LazyLock::new(|| script("truncate wal/1, sync wal/1"));
static CLEANUP: Script = LazyLock::new(|| script("unlink snap/1.tmp"));
static INSTALLATION: Script = LazyLock::new(|| {
    script(
        "create snap/part, write snap/part, write snap/part, write snap/part, write snap/part, sync snap/part, \
         rename snap/part -> snap/1.db, sync-dir snap, write snap/origin, write manifest.tmp, sync manifest.tmp, \
         rename manifest.tmp -> manifest, unlink wal/1",
    )
});
static VOTE: Script = LazyLock::new(|| {
    script("create vote.tmp, write vote.tmp, sync vote.tmp, rename vote.tmp -> vote")
});
static TRUNCATION: Script =
    LazyLock::new(|| script("write wal/end, sync wal/end, truncate wal/end"));
static COMPACTION: Script = LazyLock::new(|| {
    script("create state.tmp, write state.tmp, sync state.tmp, rename state.tmp -> state")
});
/// The scripts of timers, each with its period in ticks.
static TIMERS: LazyLock<[(u64, Vec<Point>); 2]> = LazyLock::new(|| {
    [
        (500, script("write stats.tmp, rename stats.tmp -> stats")),
        (1_500, script("unlink old/1")),
    ]
});

/// Returns the points before and after each of these operations.
fn script(operations: &str) -> Vec<Point> {
    let sides = |operation| ["before", "after"].map(|side| format!("{side} {operation}"));
    let names = operations.split(", ").flat_map(sides);
    names.map(|name| name.parse().unwrap()).collect()
}

/// How long a store takes for what.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    pub start: Duration,
    pub election: Duration,
    /// The time of load between two snapshots.
    pub snapshots: Duration,
    /// The time of load whose entries stay in the log after a snapshot, until the server restarts.
    pub retention: Duration,
}

pub(super) struct Store {
    timing: Timing,
    load: Arc<LoadControl>,
    clock: Clock,
    /// Whether the load pauses during recoveries.
    is_quiet: bool,
    ticks: u64,
    leaderless_since: Option<Instant>,
    replicas: BTreeMap<NodeId, Replica>,
}

#[derive(Default)]
pub(super) struct Replica {
    pub points: ScriptedPoints,
    is_recovering: bool,
    uptime_ticks: u64,
    snapshot_index: u64,
    first_index: u64,
    /// The index of the snapshot that it is installing.
    installing: Option<u64>,
    /// The term in which it believes that it leads.
    led_term: Option<u64>,
    /// The number of its unreplicated entries.
    pub tail: u64,
    pub is_torn: bool,
    /// Whether its newest snapshot is one that it has received. `snap/origin` is then closed and unsynced.
    pub has_received_snapshot: bool,
}

fn entries(time: Duration) -> u64 {
    time.div_duration_f64(TICK) as u64 * ENTRIES_PER_TICK
}

impl FakeCluster {
    /// Simulates the store and its clients. It never completes.
    pub(crate) fn run_store(
        &self,
        timing: Timing,
        load: Arc<LoadControl>,
        clock: Clock,
        is_quiet: bool,
    ) -> impl Future<Output = ()> {
        let state = &mut *self.lock();
        let replica = |node: &NodeId| (node.clone(), Replica::default());
        let mut replicas = BTreeMap::from_iter(state.servers.keys().map(replica));
        state.advance();
        replicas.first_entry().unwrap().get_mut().led_term = Some(state.term);
        // The action log would read the whole journal at each action.
        state.journal = None;
        state.store = Some(Store {
            timing,
            load,
            clock,
            is_quiet,
            ticks: 0,
            leaderless_since: None,
            replicas,
        });
        async {
            loop {
                tokio::time::sleep(TICK).await;
                let state = &mut *self.lock();
                let mut store = state.store.take().unwrap();
                store.tick(state);
                state.store = Some(store);
            }
        }
    }

    /// Returns whether every server has recovered and caught up.
    pub(crate) fn has_recovered(&self) -> bool {
        let state = &*self.lock();
        let store = state.store.as_ref().unwrap();
        let followers = (state.leader.iter()).flat_map(|leader| store.peers(state, leader));
        let is_current = |node: &NodeId| store.replicas[node].installing.is_none();
        followers.filter(is_current).count() == state.servers.len()
    }
}

impl Store {
    pub fn replica(&mut self, node: &NodeId) -> &mut Replica {
        self.replicas.get_mut(node).unwrap()
    }

    /// Begins the recovery of a server that has been started.
    pub fn start(&mut self, node: &NodeId, last_index: u64) {
        let ready = Instant::now() + self.timing.start;
        let replica = self.replica(node);
        let has_leftovers = replica.points.reset_threads();
        let is_torn = std::mem::take(&mut replica.is_torn);
        replica.snapshot_index = replica.snapshot_index.min(last_index);
        replica.first_index = replica.snapshot_index;
        (replica.installing, replica.led_term) = (None, None);
        (replica.is_recovering, replica.uptime_ticks) = (true, 0);
        replica.points.block(Thread::Main, ready);
        for (is_needed, script) in [
            (is_torn, &REPAIR),
            (has_leftovers, &CLEANUP),
            (true, &RECOVERY),
        ] {
            if is_needed {
                self.replica(node).points.enqueue(Thread::Main, script);
            }
        }
    }

    /// Starts a maintenance task on all servers. Only `compaction` changes any file.
    pub fn start_task(&mut self, task: &str) {
        for replica in self.replicas.values_mut().filter(|_| task == "compaction") {
            replica.points.enqueue(Thread::Background, &COMPACTION);
        }
    }

    /// Applies an action at a point. Returns `None` if it has affected no operation, or else whether the server exits, as it
    /// does after an error on its main thread.
    pub fn act(&mut self, node: &NodeId, action: PointAction) -> Option<bool> {
        let (_, thread) = self.replica(node).points.act(action)?;
        let is_error = !matches!(action, PointAction::Delay(_));
        Some(is_error && thread == Thread::Main)
    }

    /// Completes the status of a server, or returns `None` if it does not respond yet.
    pub fn status(&self, node: &NodeId, mut status: ServerStatus) -> Option<ServerStatus> {
        let replica = &self.replicas[node];
        if let Some(term) = replica.led_term {
            (status.role, status.term) = ("leader".into(), term);
        }
        status.first_index = Some(replica.first_index + 1);
        status.last_index = status.last_index.map(|index| index + replica.tail);
        status.snapshots_installed = status.snapshots_installed_total.take();
        (!replica.is_recovering).then_some(status)
    }

    /// Returns the servers that have recovered and exchange messages with this one, including itself.
    fn peers(&self, state: &State, node: &NodeId) -> Vec<NodeId> {
        let is_up = |node: &NodeId| state.runs(node) && !self.replicas[node].is_recovering;
        let mut peers = state.connected_peers(node);
        peers.retain(|peer| is_up(peer) && is_up(node) && state.members.contains(node));
        peers
    }

    fn tick(&mut self, state: &mut State) {
        self.ticks += 1;
        for (_, replica) in (self.replicas.iter_mut()).filter(|(node, _)| state.runs(node)) {
            replica.points.tick(Instant::now());
            replica.is_recovering &= !replica.points.is_idle(Thread::Main);
            replica.uptime_ticks += 1;
            for (period, script) in TIMERS.iter() {
                if replica.uptime_ticks.is_multiple_of(*period) {
                    replica.points.enqueue(Thread::Background, script);
                }
            }
        }
        let peers = self.elect(state);
        let is_writable = |node: &&NodeId| {
            let replica = &self.replicas[*node];
            replica.installing.is_none() && replica.points.is_idle(Thread::Main)
        };
        let commits = peers.iter().filter(is_writable).count() > state.members.len() / 2;
        state.commit += self.serve_clients(state, if commits { &peers } else { &[] });
        for node in &peers {
            self.replicate(state, node);
        }
    }

    /// Keeps or replaces the leader, and returns the servers that it reaches.
    fn elect(&mut self, state: &mut State) -> Vec<NodeId> {
        let has_quorum = |node: &&NodeId| self.peers(state, node).len() > state.members.len() / 2;
        if let Some(leader) = state.leader.as_ref().filter(has_quorum) {
            let peers = self.peers(state, leader);
            for peer in &peers {
                self.replica(peer).led_term = (peer == leader).then_some(state.term);
            }
            self.leaderless_since = None;
            return peers;
        }
        let candidates = state.members.iter().filter(has_quorum);
        let winner = candidates.max_by_key(|node| state.servers[*node].last_index);
        let since = *self.leaderless_since.get_or_insert_with(Instant::now);
        let is_due = since.elapsed() >= self.timing.election || state.members.len() == 1;
        state.leader = winner.filter(|_| is_due).cloned();
        if let Some(leader) = &state.leader {
            state.term += 1;
            self.replica(leader).tail = 0;
            for voter in self.peers(state, leader) {
                self.replica(&voter).points.enqueue(Thread::Main, &VOTE);
            }
        }
        Vec::new()
    }

    /// Sends the requests of one tick, and returns the number of new entries. `serving` are the servers that can commit.
    fn serve_clients(&mut self, state: &State, serving: &[NodeId]) -> u64 {
        let (load, now, mut entries) = (self.load.clone(), self.clock.now(), 0);
        let request = |kind, is_ordered, succeeds| {
            let kind = if kind == RequestKind::Read {
                kind
            } else {
                RequestKind::Write
            };
            load.record_invocation(0, kind, is_ordered, now);
            load.record_completion(0, succeeds);
            u64::from(kind == RequestKind::Write)
        };
        for (node, replica) in &mut self.replicas {
            if let Some(kind) = load.wanted(node) {
                let writes = request(kind, true, serving.contains(node));
                if serving.contains(node) {
                    entries += writes;
                } else if replica.led_term.is_some() && state.leader.as_ref() != Some(node) {
                    replica.tail += writes;
                }
            }
        }
        let is_recovering = |(node, replica): (&NodeId, &Replica)| {
            state.runs(node) && (replica.is_recovering || replica.installing.is_some())
        };
        let yields = self.is_quiet && !load.is_forced() && self.replicas.iter().any(is_recovering);
        let is_probe_due = !load.is_silent() && self.ticks.is_multiple_of(TICKS_PER_PROBE);
        let background = if load.is_paused() || yields {
            u64::from(is_probe_due)
        } else {
            ENTRIES_PER_TICK
        };
        for _ in (0..background).filter(|_| !serving.is_empty()) {
            entries += request(RequestKind::Write, false, true);
        }
        entries
    }

    /// Gives the next work to a server that the leader reaches.
    fn replicate(&mut self, state: &mut State, node: &NodeId) {
        let leader_first_index = self.replicas[state.leader.as_ref().unwrap()].first_index;
        let (timing, server) = (self.timing, state.servers.get_mut(node).unwrap());
        let replica = self.replica(node);
        if !replica.points.is_idle(Thread::Main) {
            return;
        }
        if let Some(index) = replica.installing.take() {
            (server.last_index, server.snapshots) = (index, server.snapshots + 1);
            (replica.snapshot_index, replica.first_index) = (index, index);
            replica.has_received_snapshot = true;
        } else if std::mem::take(&mut replica.tail) > 0 {
            replica.points.enqueue(Thread::Main, &TRUNCATION);
            return;
        } else if server.last_index < leader_first_index {
            replica.points.enqueue(Thread::Main, &INSTALLATION);
            replica.installing = Some(state.commit);
            return;
        } else if server.last_index < state.commit {
            replica.points.enqueue(Thread::Main, &APPEND);
            server.last_index = state.commit;
        }
        if server.last_index >= replica.snapshot_index + entries(timing.snapshots)
            && replica.points.is_idle(Thread::Background)
        {
            replica.points.enqueue(Thread::Background, &SNAPSHOT);
            let first_retained = server.last_index.saturating_sub(entries(timing.retention));
            replica.first_index = replica.first_index.max(first_retained);
            (replica.snapshot_index, replica.has_received_snapshot) = (server.last_index, false);
        }
    }
}

impl State {
    pub(super) fn replica(&mut self, node: &NodeId) -> Option<&mut Replica> {
        self.store.as_mut()?.replicas.get_mut(node)
    }

    pub(super) fn exit(&mut self, node: &NodeId) {
        let server = self.servers.get_mut(node);
        if let Some((_, state)) = server.and_then(|server| server.process.as_mut()) {
            *state = ProcessState::Gone;
        }
    }
}
