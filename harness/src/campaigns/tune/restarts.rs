//! Measures many recoveries from one crash: a cluster takes its writes and is killed, its files are kept, and servers are
//! restarted from a copy of them as often as needed.
//!
//! [`base`] loads the state that variants share, or takes it from [`source`]. [`tail`] writes the rest of each variant's state,
//! and [`catch_up`] times a returning follower. [`empty`] and [`power_loss`] measure what needs no state.
//!
//! Each cluster of each variant is kept in a numbered *slot*. Servers write paths and addresses into their files, so all
//! slots take turns on the same nodes:
//!
//! | below `states/` | content |
//! |---|---|
//! | `nodes/` | the directories of the running cluster |
//! | `empty/` | the same, as the environment created them |
//! | `base-BYTES/` | the data directories of a base state |
//! | `N/kept/` | the directories of slot N after the crash |
//! | `N/nodes.txt` | paths and addresses of the nodes; written last |

mod base;
mod catch_up;
mod cycle;
mod empty;
mod power_loss;
mod source;
mod tail;

pub use catch_up::Absence;
pub use power_loss::Moment;
pub use tail::Tail;

use super::design::sized::writes_in;
use super::design::{Speed, writes_made};
use super::page_cache::PageCache;
use super::{first_write, mirror};
use crate::exit::{At as _, Failure, Result};
use crate::progress::Progress;
use crate::run::maintenance::Maintenance;
use crate::run::prefill::{VALUE, Writes};
use crate::run::prepare::ValidatedSpec;
use crate::run::{READY_TIMEOUT, background, servers};
use crate::spec::Spec;
use futures::future::{join_all, try_join_all};
use results::statistics::{median, quantile};
use results::sweep::{Cost, Recovered, WaitTime};
use results::tune::{Design, Sizing};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::{ServerStatus, System};
use testbed::disk::{self, Disk};
use testbed::process::usage::{Usage, cpu_time_and_bytes_read};
use testbed::{Environment, Node, NodeId, files};
use tokio::time::{Instant, sleep, timeout};

/// Duration of the pilot load, and its number of keys.
const PILOT_TIME: Duration = Duration::from_secs(3);
const PILOT_KEYS: u64 = 1_000;
/// Interval between samples of memory and disk usage.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Time for followers to receive the last write.
const REPLICATION_DELAY: Duration = Duration::from_millis(300);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Failed writes are retried until a load has taken this multiple of its expected duration, plus `RETRY_TIME`.
const MAX_SLOWDOWN: u32 = 10;
const RETRY_TIME: Duration = Duration::from_secs(60);
/// A cluster is idle when it writes less than this many bytes in this time.
const IDLE: (u64, Duration) = (64 << 10, Duration::from_millis(400));
/// Timeouts allow for a store that processes its state this slowly.
const MIN_BYTES_PER_S: u64 = 4 << 20;

pub struct Restarts {
    /// `None` only while it is being replaced.
    environment: Option<Arc<dyn Environment>>,
    directory: PathBuf,
    /// The system of each slot whose nodes have been prepared.
    systems: BTreeMap<usize, Arc<dyn System>>,
    /// Bandwidth and latency of the disks in cold restarts, and the disks that are mounted for it.
    throttle: Option<(Option<u64>, Duration)>,
    disks: Vec<Arc<dyn Disk>>,
    /// For stores that only count their checkpoints: the applied index just before the count last rose.
    observed_checkpoint: Cell<Option<u64>>,
}

/// The measurements of one restart.
pub struct Restart {
    pub recovered: Recovered,
    /// The CPU time of the first server until the first write, and the bytes that it had read from disk.
    pub usage: Option<(Duration, Option<u64>)>,
}

/// The peak usage of each server, in bytes.
struct Peaks {
    memory: Vec<u64>,
    disk: Vec<u64>,
}

/// The log that a restart would replay.
#[derive(Clone, Copy)]
struct Log {
    /// Exact if the store counts entries, and estimated from `bytes` otherwise.
    writes: u64,
    bytes: Option<u64>,
    checkpoint_bytes: Option<u64>,
}

impl Restarts {
    pub async fn open(
        environment: &str,
        nodes: usize,
        directory: &Path,
        sizing: Option<&Sizing>,
    ) -> Result<Self> {
        let environment = open_nodes(environment, nodes, directory).await?;
        let throttle = sizing.filter(|sizing| sizing.is_throttled()).map(|sizing| {
            let latency_s = sizing.disk_latency_ms.unwrap_or(0.0) / 1e3;
            (sizing.disk_bytes_per_s, Duration::from_secs_f64(latency_s))
        });
        Ok(Self {
            environment: Some(environment),
            directory: directory.to_owned(),
            systems: BTreeMap::new(),
            throttle,
            disks: Vec::new(),
            observed_checkpoint: Cell::new(None),
        })
    }

    /// Replaces the nodes, and whatever runs on them, with this many empty ones.
    pub async fn reset(&mut self, nodes: usize) -> Result<()> {
        let name = self.environment().name();
        self.environment().teardown().await?;
        self.systems.clear();
        self.disks.clear();
        // The new environment needs the sockets of the old one.
        self.environment = None;
        self.environment = Some(open_nodes(name, nodes, &self.directory).await?);
        Ok(())
    }

    pub async fn close(self) -> Result<()> {
        match &self.environment {
            Some(environment) => Ok(environment.teardown().await?),
            None => Ok(()),
        }
    }

    fn environment(&self) -> &Arc<dyn Environment> {
        self.environment
            .as_ref()
            .expect("only `close` follows a failed reset")
    }

    /// Returns whether a slot can be restarted. A state from before a resume is valid if the nodes are unchanged.
    pub fn has_state(&self, slot: usize) -> bool {
        std::fs::read_to_string(self.path(slot, "nodes.txt"))
            .is_ok_and(|nodes| nodes == self.node_list())
    }

    /// Measures how long a cluster takes to start, and how fast it accepts writes.
    pub async fn pilot(&self, checked: &ValidatedSpec) -> Result<Speed> {
        let speed = self.measure_speed(checked).await?;
        self.kill(checked.system.as_ref()).await?;
        Ok(speed)
    }

    /// Like [`Self::pilot`], but leaves the cluster running.
    async fn measure_speed(&self, checked: &ValidatedSpec) -> Result<Speed> {
        let (system, start) = (checked.system.as_ref(), Instant::now());
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let deploy_s = start.elapsed().as_secs_f64();
        let writes = Writes {
            count: u64::MAX,
            ..Writes::filling(PILOT_KEYS * VALUE, checked.spec.deadline.0)
        };
        if let Ok(failed) = timeout(PILOT_TIME, self.send(system, &writes, PILOT_TIME)).await {
            failed?;
        }
        Ok(Speed {
            deploy_s,
            most_per_s: writes.begun.into_inner() as f64 / PILOT_TIME.as_secs_f64(),
        })
    }

    /// Writes the whole state of a variant on a new cluster, and keeps it. Returns the cost, and the log length if it is known.
    pub async fn write_state(
        &mut self,
        slot: usize,
        checked: &ValidatedSpec,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<(Cost, Option<u64>)> {
        let system = checked.system.as_ref();
        files::remove_dir(&self.path(slot, ""))?;
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let load = self.write_all(checked, design, seed, progress);
        let (cost, peaks) = self.with_peaks(system, load).await?;
        let log = self.log(checked).await.filter(|log| log.bytes.is_none());
        let cost = self.complete(system, cost, &peaks).await;
        self.keep(slot, checked).await?;
        self.seal(slot)?;
        Ok((cost, log.map(|log| log.writes)))
    }

    /// Writes the prefill at full speed, and then the remaining writes at the rate of the design.
    async fn write_all(
        &self,
        checked: &ValidatedSpec,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<Cost> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let expected = Duration::from_secs_f64(design.setup_s + design.load_s);
        let prefill = Writes::filling(spec.prefill.0, spec.deadline.0);
        progress.phase("prefill", &spec.prefill.to_string());
        prefill
            .make_shown(
                system,
                &self.nodes(),
                Instant::now() + RETRY_TIME + 2 * expected,
                progress,
            )
            .await?
            .map_err(Failure::harness)?;
        let maintenance = Maintenance::new(system, spec, progress);
        maintenance.once().await;
        let writes = Writes {
            rate: Some(design.writes_per_s),
            ..overwrites(
                spec,
                writes_made(design).saturating_sub(prefill.count),
                seed,
            )
        };
        let start = Instant::now();
        let load = self.send(system, &writes, expected);
        let latencies = maintenance
            .run_during(|| nominal_time(&writes, design), load)
            .await?;
        let entries_per_s = latencies.len() as f64 / start.elapsed().as_secs_f64();
        sleep(REPLICATION_DELAY).await;
        Ok(Cost {
            entries_per_s,
            entries: prefill.count + writes.count,
            p50_ms: median(&latencies),
            p99_ms: quantile(&latencies, 0.99),
            ..Cost::default()
        })
    }

    /// Sends writes that should take about `expected`. Returns their latencies if they are paced.
    async fn send(
        &self,
        system: &dyn System,
        writes: &Writes,
        expected: Duration,
    ) -> Result<Vec<f64>> {
        let deadline = Instant::now() + RETRY_TIME + MAX_SLOWDOWN * expected;
        writes
            .make(system, &self.nodes(), deadline)
            .await?
            .map_err(Failure::harness)
    }

    /// Runs `load` while sampling the servers.
    async fn with_peaks<T>(
        &self,
        system: &dyn System,
        load: impl Future<Output = Result<T>>,
    ) -> Result<(T, Peaks)> {
        let nodes = self.environment().nodes();
        let mut peaks = Peaks {
            memory: vec![0; nodes.len()],
            disk: vec![0; nodes.len()],
        };
        let sampling = async {
            let mut previous: Option<(u64, u64)> = None;
            loop {
                for (i, node) in nodes.iter().enumerate() {
                    let resident = usage(system, node.id()).map_or(0, |usage| usage.resident);
                    peaks.memory[i] = peaks.memory[i].max(resident);
                    peaks.disk[i] = peaks.disk[i].max(data_bytes(node.as_ref()));
                }
                if system.tunable().is_none()
                    && let Some(status) = status(system, nodes[0].id()).await
                    && let Some((count, applied)) = status.checkpoints_written.zip(status.applied)
                    && let Some((count_before, applied_before)) = previous.replace((count, applied))
                    && count > count_before
                {
                    self.observed_checkpoint.set(Some(applied_before));
                }
                sleep(SAMPLE_INTERVAL).await;
            }
        };
        let result = tokio::select! {
            result = load => result?,
            never = sampling => never,
        };
        Ok((result, peaks))
    }

    /// Adds what the servers and the kernel report to the cost of a load.
    async fn complete(&self, system: &dyn System, cost: Cost, peaks: &Peaks) -> Cost {
        let statuses = self.statuses(system).await;
        let statuses = || statuses.iter().map(|(_, status)| status);
        Cost {
            resident_bytes: peaks.memory.iter().copied().max(),
            disk_bytes: peaks.disk.iter().copied().max(),
            written_bytes: self.written_bytes(system),
            checkpoints: statuses()
                .filter_map(|status| status.checkpoints_written)
                .sum(),
            checkpoint_bytes: statuses()
                .map(|status| status.checkpoint_bytes_written)
                .sum(),
            checkpoint_ms: statuses()
                .map(|status| status.checkpoint_last_ms)
                .find(|ms| *ms > 0.0),
            ..cost
        }
    }

    /// Returns the leader's log, from its status, its files or its count of checkpoints.
    async fn log(&self, checked: &ValidatedSpec) -> Option<Log> {
        let system = checked.system.as_ref();
        let (id, status) = self.leader(system).await?;
        let data = systems::data_dir(self.node(&id)?);
        let files = system
            .tunable()
            .map(|tunable| tunable.log_files(&data))
            .unwrap_or_default();
        let checkpoint = status
            .checkpoint_index
            .or(files.checkpoint_index)
            .or(self.observed_checkpoint.get());
        let entries = status
            .applied
            .zip(checkpoint)
            .map(|(last, first)| last.saturating_sub(first));
        let write_bytes = checked.spec.background.clone().unwrap_or_default().value.0;
        Some(Log {
            writes: entries.or(files
                .log_bytes
                .map(|bytes| writes_in(bytes, write_bytes) as u64))?,
            bytes: files.log_bytes.filter(|_| entries.is_none()),
            checkpoint_bytes: files.checkpoint_bytes,
        })
    }

    /// Kills the cluster and moves its files to the slot's directory.
    async fn keep(&mut self, slot: usize, checked: &ValidatedSpec) -> Result<()> {
        self.kill(checked.system.as_ref()).await?;
        self.disks.clear();
        files::create_dir(&self.path(slot, ""))?;
        self.systems.insert(slot, checked.system.clone());
        rename(&self.directory.join("nodes"), &self.path(slot, "kept"))
    }

    /// Marks the kept files of a slot as complete.
    fn seal(&self, slot: usize) -> Result<()> {
        // Otherwise their writeback would slow down the next measurement.
        let saved = self.path(slot, "kept");
        PageCache::Cold.prepare(&saved).harness_at(&saved)?;
        Ok(files::write(
            &self.path(slot, "nodes.txt"),
            self.node_list().as_bytes(),
        )?)
    }

    /// Restarts all servers of a slot from its state, and measures the time until a write succeeds.
    pub async fn recover(
        &mut self,
        slot: usize,
        checked: &ValidatedSpec,
        cache: PageCache,
        limit: Duration,
    ) -> Result<Restart> {
        let system = self.prepared(slot, checked).await?;
        let system = system.as_ref();
        let nodes = self.directory.join("nodes");
        mirror::sync(&self.path(slot, "kept"), &nodes).harness_at(&nodes)?;
        for node in self.environment().clone().nodes() {
            self.prepare_disk(node.as_ref(), cache)?;
        }
        let service = self.time_to_serve(system, limit).await?;
        let usage = servers::process(system, &self.nodes()[0])
            .map(|server| cpu_time_and_bytes_read(&server));
        let (_, leader) = self.leader(system).await.unzip();
        let leader = leader
            .filter(|status| status.role == "leader")
            .unwrap_or_default();
        self.kill(system).await?;
        self.disks.clear();
        let recovered = Recovered {
            service: Some(service),
            replayed_entries: leader.recovery_counts.get("replayed_entries").copied(),
            loaded_bytes: leader.recovery_counts.get("loaded_bytes").copied(),
            phases_ms: leader.recovery_ms,
            ..Recovered::default()
        };
        Ok(Restart { recovered, usage })
    }

    /// Returns the system of a slot, starting it once on empty nodes if needed. The first start writes files, so it
    /// must not run on the saved state.
    async fn prepared(&mut self, slot: usize, checked: &ValidatedSpec) -> Result<Arc<dyn System>> {
        if !self.systems.contains_key(&slot) {
            self.deploy(checked.system.as_ref()).await?;
            self.kill(checked.system.as_ref()).await?;
            self.systems.insert(slot, checked.system.clone());
        }
        Ok(self.systems[&slot].clone())
    }

    /// Prepares the page cache of a stopped server, and throttles its disk if the restart is cold.
    fn prepare_disk(&mut self, node: &dyn Node, cache: PageCache) -> Result<()> {
        let data = systems::data_dir(node);
        cache.prepare(&data).harness_at(&data)?;
        if let Some((bytes_per_s, latency)) = self.throttle.filter(|_| cache == PageCache::Cold) {
            self.disks
                .push(disk::mount_throttled(&data, bytes_per_s, latency)?);
        }
        Ok(())
    }

    async fn time_to_serve(&self, system: &dyn System, limit: Duration) -> Result<WaitTime> {
        let (nodes, start) = (self.nodes(), Instant::now());
        self.start(system).await?;
        let first_write_result = timeout(limit, first_write::at_any(system, &nodes)).await;
        let ms = start.elapsed().as_secs_f64() * 1e3;
        match first_write_result {
            Ok(first_write_result) => first_write_result.map(|()| WaitTime::Ms(ms)),
            Err(_) => Ok(WaitTime::LongerThanMs(ms)),
        }
    }

    /// Starts the servers on existing data, and waits until all of them have caught up and are idle.
    async fn resume(&self, checked: &ValidatedSpec) -> Result<()> {
        self.start_serving(checked).await?;
        self.settle(checked).await;
        Ok(())
    }

    /// Waits, for a limited time, until the followers have caught up and the servers are idle.
    async fn settle(&self, checked: &ValidatedSpec) {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        if let Some(index) = self
            .leader(system)
            .await
            .and_then(|(_, leader)| leader.applied)
            .filter(|_| self.environment().nodes().len() > 1)
        {
            // Redis reports 0 on all servers until a replica has connected, which must not count as caught up.
            let nodes = self.nodes();
            let followers = nodes.iter().map(|node| applied(system, node, index.max(1)));
            timeout(limit, join_all(followers)).await.ok();
        }
        self.await_idle(checked).await;
    }

    /// Waits, for a limited time, until no server is writing a checkpoint.
    async fn await_idle(&self, checked: &ValidatedSpec) {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        let activity = || {
            let nodes = self.environment().nodes().iter();
            let stored: u64 = nodes.map(|node| data_bytes(node.as_ref())).sum();
            (stored, self.written_bytes(system).unwrap_or(0))
        };
        let (deadline, mut before) = (Instant::now() + limit / 4, activity());
        while Instant::now() < deadline {
            sleep(IDLE.1).await;
            let after = activity();
            if after.0.abs_diff(before.0) + after.1.abs_diff(before.1) < IDLE.0 {
                break;
            }
            before = after;
        }
    }

    /// Starts a new cluster on empty nodes.
    async fn deploy(&self, system: &dyn System) -> Result<()> {
        let nodes = self.directory.join("nodes");
        mirror::sync(&self.directory.join("empty"), &nodes).harness_at(&nodes)?;
        self.observed_checkpoint.set(None);
        system.setup(self.environment().clone()).await?;
        self.start(system).await
    }

    async fn start(&self, system: &dyn System) -> Result<()> {
        for node in self.environment().nodes() {
            servers::require(system)?.start(node.id()).await?;
        }
        Ok(())
    }

    /// Kills all servers. Fails if one has already exited, because the trial then did not measure the whole cluster.
    async fn kill(&self, system: &dyn System) -> Result<()> {
        let processes = servers::require(system)?.processes();
        for node in self.environment().nodes() {
            if let Some(exit) = processes.exit_report(node.id()).await {
                return Err(exit.into());
            }
        }
        let nodes = self.environment().nodes().iter();
        let kills = nodes.map(|node| servers::kill(system, node.as_ref(), KILL_TIMEOUT));
        try_join_all(kills).await.map(drop)
    }

    /// Returns the status of each server that responds.
    async fn statuses(&self, system: &dyn System) -> Vec<(NodeId, ServerStatus)> {
        let requests = self.nodes().into_iter().map(|node| async move {
            let status = status(system, &node).await?;
            Some((node, status))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Returns the leader, or the first server that responds if none leads.
    async fn leader(&self, system: &dyn System) -> Option<(NodeId, ServerStatus)> {
        let statuses = self.statuses(system).await.into_iter();
        statuses.min_by_key(|(_, status)| status.role != "leader")
    }

    /// Returns the number of bytes that all servers have written to disk since they started.
    fn written_bytes(&self, system: &dyn System) -> Option<u64> {
        let nodes = self.environment().nodes().iter();
        nodes
            .filter_map(|node| usage(system, node.id()))
            .map(|usage| usage.written)
            .sum()
    }

    fn node(&self, id: &NodeId) -> Option<&dyn Node> {
        let mut nodes = self.environment().nodes().iter();
        nodes.find(|node| node.id() == id).map(Arc::as_ref)
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.environment()
            .nodes()
            .iter()
            .map(|node| node.id().clone())
            .collect()
    }

    fn node_list(&self) -> String {
        let nodes = self.environment().nodes().iter();
        nodes
            .map(|node| format!("{} {}\n", node.addr(), node.dir().display()))
            .collect()
    }

    fn path(&self, slot: usize, name: &str) -> PathBuf {
        self.directory.join(slot.to_string()).join(name)
    }
}

/// Creates empty nodes, and keeps a copy of their directories.
async fn open_nodes(
    environment: &str,
    nodes: usize,
    directory: &Path,
) -> Result<Arc<dyn Environment>> {
    let (running, empty) = (directory.join("nodes"), directory.join("empty"));
    files::remove_dir(&running)?;
    let environment = testbed::open(environment, nodes, &running).await?;
    mirror::sync(&running, &empty).harness_at(&empty)?;
    Ok(environment)
}

/// Returns unpaced writes to random keys of the state, shaped like the background load of the spec.
fn overwrites(spec: &Spec, count: u64, seed: u64) -> Writes {
    let load = spec.background.clone().unwrap_or_default();
    Writes {
        count,
        keys: match (load.keys, spec.prefill.0.div_ceil(VALUE)) {
            (0, keys @ 1..) => keys,
            _ => background::keys(&load, spec.prefill),
        },
        seed,
        bytes: load.value.0 as usize,
        clients: load.clients,
        ..Writes::filling(0, spec.deadline.0)
    }
}

/// Returns the time that the writes so far take at the write rate. Maintenance follows this clock, so that it runs
/// after the same writes in all variants, whatever their speed.
fn nominal_time(writes: &Writes, design: &Design) -> Duration {
    Duration::from_secs_f64(writes.begun.load(Ordering::Relaxed) as f64 / design.writes_per_s)
}

/// Returns the timeout for anything that processes the whole state, such as a restart.
pub fn state_timeout(checked: &ValidatedSpec) -> Duration {
    2 * servers::startup_timeout(checked.system.as_ref())
        + Duration::from_secs(checked.spec.prefill.0 / MIN_BYTES_PER_S)
}

/// Waits until a server has applied the log up to `index`. The caller must set a timeout.
async fn applied(system: &dyn System, node: &NodeId, index: u64) {
    while status(system, node).await.and_then(|status| status.applied) < Some(index) {
        sleep(POLL_INTERVAL).await;
    }
}

async fn status(system: &dyn System, node: &NodeId) -> Option<ServerStatus> {
    system.monitor()?.status(node, STATUS_TIMEOUT).await.ok()
}

fn usage(system: &dyn System, node: &NodeId) -> Option<Usage> {
    Some(Usage::measure(&servers::process(system, node)?))
}

fn data_bytes(node: &dyn Node) -> u64 {
    files::bytes(&systems::data_dir(node)).unwrap_or(0)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    std::fs::rename(from, to).harness_at(to)
}
