//! Measures the servers for [`progress`](super::progress).
//!
//! The status samples of the run are reused. Whatever costs more is measured only on servers that have not recovered:
//! readiness, markers, and the signs that distinguish a slow server from a stuck one.

use super::SECOND;
use super::progress::{Cluster, Measurement, Progress};
use crate::run::observe::recent::Recent;
use crate::run::observe::requests::Requests;
use checker::{Key, Op, Outcome};
use futures::future::join_all;
use nemesis::Context;
use parking_lot::Mutex;
use results::observe::Sample;
use std::sync::Arc;
use std::time::Duration;
use systems::Client;
use systems::log_excerpt::{self, Severity};
use testbed::{Node, NodeId, Process};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The cluster counts as committing, and a server as serving, for this long after the last sign of it.
const ACTIVITY_WINDOW: u64 = 5 * SECOND;
/// For this long after a fault, a server that has recovered reads no further marker. A local read can cost as much as a restart.
const REREAD_MARKERS_AFTER: u64 = 3 * SECOND / 2;
/// Interval at which the resources of a server that shows no other progress are measured.
const USAGE_INTERVAL: u64 = 2 * SECOND;
/// Growth of the data directory or of resident memory that counts as an arriving snapshot. Only growth beyond the highest
/// size so far counts, so a snapshot that is received and discarded again and again does not.
const MIN_DATA_GROWTH: u64 = 256 << 10;
const MIN_MEMORY_GROWTH: u64 = 32 << 20;
/// Share of a CPU that counts as work, for a server that does not respond yet.
const MIN_CPU_SHARE: f64 = 0.1;

pub struct Observer {
    ctx: Context,
    recent: Recent,
    servers: Vec<Server>,
    probes: Option<Requests>,
    /// The requests for marker writes, if the store reports no applied index but can read its local copy.
    markers: Option<Requests>,
    last_marker: i64,
    marker_written_at: Option<u64>,
    /// The server that markers are sent to.
    writer: usize,
    /// Whether servers have several logs, as with shards. Their status then describes just one of them.
    pub has_several_logs: bool,
    head: Vec<u64>,
    committed_at: Option<u64>,
}

struct Server {
    node: Arc<dyn Node>,
    /// The mutex only makes the observer `Sync`.
    client: Mutex<Option<Box<dyn Client>>>,
    usage: Usage,
}

/// The resources of a server process when they were last measured.
#[derive(Default)]
struct Usage {
    process: Option<Process>,
    time: u64,
    cpu: Duration,
    max_data_bytes: u64,
    max_resident_bytes: u64,
    log_bytes: u64,
    /// The end of its Raft log, as far as it reports that.
    log_end: Option<u64>,
    has_logged_error: bool,
}

impl Observer {
    pub async fn new(ctx: Context, recent: Recent, probes: Option<Requests>) -> Self {
        let mut logs = 0;
        for node in ctx.env.nodes() {
            if let (0, Some(monitor)) = (logs, ctx.system.monitor()) {
                let applied = monitor.applied(node.id(), REQUEST_TIMEOUT).await;
                logs = applied.map_or(0, |applied| applied.len());
            }
        }
        let can_read_markers = |requests: &Requests| {
            let marker = requests.marker(0);
            marker.is_some_and(|(_, read)| ctx.system.supports_local_read(&read))
        };
        let server = |node: &Arc<dyn Node>| Server {
            node: node.clone(),
            client: Mutex::default(),
            usage: Usage::default(),
        };
        let servers: Vec<Server> = ctx.env.nodes().iter().map(server).collect();
        Self {
            markers: probes
                .filter(|_| logs == 0 && servers.len() > 1)
                .filter(can_read_markers),
            has_several_logs: logs > 1,
            servers,
            ctx,
            recent,
            probes,
            last_marker: 0,
            marker_written_at: None,
            writer: 0,
            head: Vec::new(),
            committed_at: None,
        }
    }

    /// Returns whether the store declares that every server holds all data.
    pub fn has_own_reads(&self) -> bool {
        let key = || Key::Int(0);
        let reads = [Op::Read { key: key() }, Op::List { key: key() }];
        reads
            .iter()
            .any(|read| self.ctx.system.supports_local_read(read))
    }

    pub fn leader(&self) -> Option<NodeId> {
        self.recent.leader().map(NodeId::new)
    }

    /// Returns the name of a position's unit, for messages.
    pub fn position_name(&self) -> &'static str {
        if self.markers.is_some() {
            "marker write"
        } else {
            "applied index"
        }
    }

    /// Measures all servers, in the order of their nodes. Status samples from before `since` are ignored.
    pub async fn measure(
        &mut self,
        progress: &[&Progress],
        since: u64,
    ) -> (Vec<Measurement>, Cluster) {
        let all_recovered = progress.iter().all(|server| server.is_recovered);
        let markers = self.markers.filter(|_| !all_recovered);
        let written = match markers {
            Some(markers) => self.write_marker(markers).await,
            None => None,
        };
        let newest = written.or(self.head.first().copied()).unwrap_or(0);
        let (ctx, recent, is_sharded) = (&self.ctx, &self.recent, self.has_several_logs);
        let measuring =
            self.servers
                .iter_mut()
                .zip(progress)
                .map(|(server, progress)| async move {
                    let id = server.node.id().clone();
                    let sample = recent
                        .newest(id.as_str())
                        .filter(|sample| sample.up && sample.time >= since);
                    let mut measurement = server.measure(ctx, sample.as_ref(), progress).await;
                    measurement.serves =
                        is_recent(ctx, recent.served_at(id.as_str()).filter(|at| *at >= since));
                    let is_waiting_for_others =
                        progress.is_recovered && ctx.clock.now() < since + REREAD_MARKERS_AFTER;
                    if markers.is_some() && is_waiting_for_others {
                        measurement.position.clone_from(&progress.position);
                    } else if let Some(markers) = markers {
                        measurement.position =
                            Vec::from_iter(server.read_marker(ctx, markers, newest).await);
                        // If markers are the only measure of progress, a server that cannot read them is not ready.
                        if measurement.position.is_empty()
                            && measurement.not_ready.is_none()
                            && !progress.is_recovered
                        {
                            measurement.not_ready = Some("it cannot read its own copy".into());
                        }
                    } else if let (true, Some(monitor)) = (is_sharded, ctx.system.monitor()) {
                        let applied = monitor.applied(&id, REQUEST_TIMEOUT).await;
                        measurement.position = applied.unwrap_or_default();
                    }
                    measurement
                });
        let measurements = join_all(measuring).await;
        let mut head = Vec::from_iter(written);
        for measurement in &measurements {
            head.resize(head.len().max(measurement.position.len()), 0);
            for (head, position) in head.iter_mut().zip(&measurement.position) {
                *head = (*head).max(*position);
            }
        }
        if head
            .iter()
            .zip(&self.head)
            .any(|(now, before)| now > before)
        {
            self.committed_at = Some(self.ctx.clock.now());
        }
        self.head.clone_from(&head);
        let committed_at = self.committed_at.max(self.recent.written_at());
        let commits = is_recent(&self.ctx, committed_at.filter(|at| *at >= since));
        if written.is_some() {
            self.marker_written_at = Some(self.ctx.clock.now());
        }
        let written_at = self.recent.written_at().max(self.marker_written_at);
        let is_down = written_at.is_some_and(|at| at < since);
        (
            measurements,
            Cluster {
                head,
                commits,
                is_down,
            },
        )
    }

    /// Repeats the description's `bootstrap`, if any, and returns whether any server then accepts a write.
    pub async fn takes_a_write(&self, timeout: Duration) -> bool {
        let (system, Some(probes)) = (&self.ctx.system, self.probes) else {
            return false;
        };
        let _ = tokio::time::timeout(timeout, system.ready(REQUEST_TIMEOUT)).await;
        let write = &probes.spare_write();
        let writes = self.servers.iter().map(|server| async move {
            let mut client = system.connect(server.node.id()).await.ok()?;
            matches!(client.invoke(write, timeout).await, Outcome::Ok(_)).then_some(())
        });
        join_all(writes).await.iter().any(Option::is_some)
    }

    /// Writes the next marker, and returns it if it was acknowledged. After a failure, the next server is tried next time.
    async fn write_marker(&mut self, markers: Requests) -> Option<u64> {
        self.last_marker += 1;
        let (write, _) = markers.marker(self.last_marker)?;
        let (ctx, count) = (&self.ctx, self.servers.len());
        let leader = self.recent.leader();
        let is_leader = |server: &Server| Some(server.node.id().as_str()) == leader.as_deref();
        let index = self
            .servers
            .iter()
            .position(is_leader)
            .unwrap_or(self.writer);
        let client = self.servers[index].client(ctx).await?;
        if let Outcome::Ok(_) = client.invoke(&write, timeout(ctx)).await {
            return Some(self.last_marker as u64);
        }
        client.disconnect();
        self.writer = (index + 1) % count;
        None
    }
}

impl Server {
    async fn client(&mut self, ctx: &Context) -> Option<&mut Box<dyn Client>> {
        let client = self.client.get_mut();
        if client.is_none() {
            *client = ctx.system.connect(self.node.id()).await.ok();
        }
        client.as_mut()
    }

    async fn read_marker(&mut self, ctx: &Context, markers: Requests, newest: u64) -> Option<u64> {
        let (_, read) = markers.marker(0)?;
        let client = self.client(ctx).await?;
        let outcome = client.read_local(&read, timeout(ctx)).await;
        // Reconnect, because a client may cache its reads for the lifetime of its connection.
        client.disconnect();
        // A server without a replica has nothing to catch up on.
        if ctx.system.is_not_a_replica(&outcome) {
            return Some(newest);
        }
        crate::run::observe::catch_up::number_in(&outcome)
    }

    async fn measure(
        &mut self,
        ctx: &Context,
        sample: Option<&Sample>,
        progress: &Progress,
    ) -> Measurement {
        let mut measurement = Measurement {
            responds: sample.is_some() || ctx.system.monitor().is_none(),
            position: Vec::from_iter(sample.and_then(|sample| sample.applied)),
            snapshots_installed: sample.and_then(|sample| sample.snapshots_installed),
            ..Measurement::default()
        };
        if progress.is_recovered {
            return measurement;
        }
        if let Some(monitor) = ctx.system.monitor() {
            let ready = monitor.check_ready(self.node.id(), REQUEST_TIMEOUT).await;
            measurement.not_ready = ready.err().map(|error| error.to_string());
        }
        if ctx.clock.now() >= progress.stuck_since().max(self.usage.time) + USAGE_INTERVAL / 2 {
            measurement.is_working = self.shows_work(ctx, sample).await.unwrap_or(true);
        }
        measurement
    }

    /// Returns whether the server's use of resources suggests progress that its position does not show yet, or `None` if
    /// it cannot be inspected.
    async fn shows_work(&mut self, ctx: &Context, sample: Option<&Sample>) -> Option<bool> {
        let (node, now) = (self.node.as_ref(), ctx.clock.now());
        let Some(process) = ctx.process(node.id()) else {
            return Some(false);
        };
        let is_new = self.usage.process.as_ref() != Some(&process);
        if !is_new && now < self.usage.time + USAGE_INTERVAL {
            return Some(false);
        }
        let cpu = node.cpu_time(&process).await.unwrap_or_default();
        // A file may vanish while the directory is being measured.
        let data_bytes = node.bytes(&systems::data_dir(node)).await.unwrap_or(0);
        let log = ctx.servers().ok()?.processes().log(node.id())?;
        let log_bytes = node.bytes(&log).await.ok()?;
        let log_end = sample.and_then(|sample| sample.last_index.max(sample.commit));
        let before = std::mem::take(&mut self.usage);
        self.usage = Usage {
            process: Some(process.clone()),
            time: now,
            cpu,
            max_data_bytes: data_bytes,
            max_resident_bytes: node.resident(&process).await.unwrap_or(0),
            log_bytes,
            log_end,
            has_logged_error: false,
        };
        if is_new {
            return Some(false);
        }
        let logged = node
            .read(&log, Some(before.log_bytes), log_excerpt::BYTES)
            .await
            .ok()?;
        let is_error = |line: &str| log_excerpt::severity(line) >= Severity::Error;
        self.usage.has_logged_error =
            before.has_logged_error || String::from_utf8_lossy(&logged).lines().any(is_error);
        let grow = |max: &mut u64, before: u64, min_growth: u64| {
            let has_grown = *max >= before + min_growth;
            *max = if has_grown { *max } else { before };
            has_grown
        };
        let has_grown = grow(
            &mut self.usage.max_data_bytes,
            before.max_data_bytes,
            MIN_DATA_GROWTH,
        ) | grow(
            &mut self.usage.max_resident_bytes,
            before.max_resident_bytes,
            MIN_MEMORY_GROWTH,
        );
        // Growth that comes with a longer log is due to appends, which even a stuck server may accept.
        let receives_snapshot = has_grown && log_end == before.log_end;
        let cpu_share =
            cpu.saturating_sub(before.cpu).as_nanos() as f64 / (now - before.time) as f64;
        let is_busy = cpu_share >= MIN_CPU_SHARE || !logged.is_empty();
        let is_starting = sample.is_none() && is_busy && !self.usage.has_logged_error;
        Some(receives_snapshot || is_starting)
    }
}

fn is_recent(ctx: &Context, time: Option<u64>) -> bool {
    time.is_some_and(|time| time + ACTIVITY_WINDOW >= ctx.clock.now())
}

fn timeout(ctx: &Context) -> Duration {
    REQUEST_TIMEOUT.max(2 * ctx.system.properties().slow_response_threshold)
}
