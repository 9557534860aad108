//! Measures many recoveries from one crash: a cluster takes its writes and is killed, its files are kept, and servers are
//! restarted from a copy of them as often as needed.
//!
//! [`base`] loads the state that variants share, or takes it from [`source`]. [`tail`] writes the rest of each variant's state,
//! and [`catch_up`] times a returning follower. [`costs`] measures what a setting costs, [`power_loss`] what it loses, and
//! [`empty`] what needs no state. [`observe`] watches the servers.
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
//!
//! On other machines, [`remote`] keeps these files.

mod base;
mod catch_up;
mod costs;
mod cycle;
mod empty;
mod observe;
mod pilot;
mod power_loss;
mod remote;
mod source;
mod tail;

pub use catch_up::Absence;
pub use power_loss::{Crash, Loss, Moment};
pub use tail::Tail;

use super::page_cache::PageCache;
use super::{first_write, mirror};
use crate::exit::{At as _, Failure, Result};
use crate::progress::Progress;
use crate::run::prefill::{VALUE, Writes};
use crate::run::prepare::ValidatedTest;
use crate::run::{background, servers};
use crate::spec::TestSpec;
use futures::future::try_join_all;
use results::sweep::{Recovered, WaitTime};
use results::tune::{Design, Sizing};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::{ServerStatus, System};
use testbed::disk::{self, Disk};
use testbed::{Environment, Node, NodeId, files};
use tokio::time::{Instant, sleep, timeout};

/// Interval between samples of memory and disk usage.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Interval between checks that the servers are still running.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(250);
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
const KILL_TIMEOUT: Duration = Duration::from_secs(30);
/// Failed writes are retried until a load has taken this multiple of its expected duration, plus `RETRY_TIME`.
const MAX_SLOWDOWN: u32 = 10;
const RETRY_TIME: Duration = Duration::from_secs(60);
/// Client programs get this many writes each before a speed is measured. Starting them can take seconds on a busy machine.
const WRITES_TO_START: u64 = 2;
/// A cluster is idle when it writes less than this many bytes in this time.
const IDLE: (u64, Duration) = (64 << 10, Duration::from_millis(400));
/// Timeouts allow for a store that processes its state this slowly.
const MIN_BYTES_PER_S: u64 = 4 << 20;

pub struct Restarts {
    /// `None` only while it is being replaced.
    environment: Option<Arc<dyn Environment>>,
    directory: PathBuf,
    /// Whether the nodes are other machines.
    is_remote: bool,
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

impl Restarts {
    pub async fn open(
        environment: &str,
        checked: &ValidatedTest,
        directory: &Path,
        sizing: &Sizing,
        progress: &Progress,
    ) -> Result<Self> {
        let is_remote = sizing.is_remote;
        if sizing.source.is_some() {
            source::make_private(directory)?;
        }
        let environment = if is_remote {
            // The machines keep nothing from before an interruption.
            files::remove_dir(directory)?;
            checked
                .open_environment(environment, directory, progress)
                .await?
        } else {
            open_nodes(environment, checked.spec.nodes, directory).await?
        };
        let throttle = sizing.is_throttled().then(|| {
            let latency_s = sizing.disk_latency_ms.unwrap_or(0.0) / 1e3;
            (sizing.disk_bytes_per_s, Duration::from_secs_f64(latency_s))
        });
        Ok(Self {
            environment: Some(environment),
            directory: directory.to_owned(),
            is_remote,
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

    /// Sends writes that should take about `expected`. Returns their latencies if they are paced.
    async fn send(
        &self,
        system: &dyn System,
        writes: &Writes,
        expected: Duration,
    ) -> Result<Vec<f64>> {
        let deadline = Instant::now() + RETRY_TIME + MAX_SLOWDOWN * expected;
        self.unless_exited(system, writes.make(system, &self.nodes(), deadline))
            .await?
            .map_err(Failure::harness)
    }

    /// Waits until any server has accepted a write. The caller must set a timeout.
    async fn first_write(&self, system: &dyn System) -> Result<()> {
        self.unless_exited(system, first_write::at_any(system, &self.nodes()))
            .await
    }

    /// Runs `work`, but fails as soon as a server has exited. Requests would otherwise be retried until their time limit.
    async fn unless_exited<T>(
        &self,
        system: &dyn System,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let exit = async {
            loop {
                sleep(EXIT_POLL_INTERVAL).await;
                self.check_running(system).await?;
            }
        };
        tokio::select! {
            done = work => done,
            failed = exit => failed,
        }
    }

    /// Fails if a server has exited without being killed.
    async fn check_running(&self, system: &dyn System) -> Result<()> {
        let processes = servers::require(system)?.processes();
        for node in self.environment().nodes() {
            if let Some(exit) = processes.exit_report(node.id()).await {
                return Err(exit.into());
            }
        }
        Ok(())
    }

    /// Kills the cluster and moves its files to the slot's directory.
    async fn keep(&mut self, slot: usize, checked: &ValidatedTest) -> Result<()> {
        self.kill(checked.system.as_ref()).await?;
        self.disks.clear();
        files::create_dir(&self.path(slot, ""))?;
        self.systems.insert(slot, checked.system.clone());
        if let Some(machines) = self.machines() {
            return machines.keep(slot).await;
        }
        rename(&self.directory.join("nodes"), &self.path(slot, "kept"))
    }

    /// Marks the kept files of a slot as complete.
    fn seal(&self, slot: usize) -> Result<()> {
        // Otherwise their writeback would slow down the next measurement.
        let saved = self.path(slot, "");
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
        checked: &ValidatedTest,
        cache: PageCache,
        limit: Duration,
    ) -> Result<Restart> {
        let system = self.prepared(slot, checked).await?;
        let system = system.as_ref();
        self.restore(slot, cache).await?;
        let service = self.time_to_serve(system, limit).await?;
        let usage = self.first_server_usage(system).await;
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

    /// Gives the nodes a copy of the files of a slot.
    async fn restore(&mut self, slot: usize, cache: PageCache) -> Result<()> {
        if let Some(machines) = self.machines() {
            machines.restore(slot).await?;
            return machines.prepare(cache).await;
        }
        let nodes = self.directory.join("nodes");
        mirror::sync(&self.path(slot, "kept"), &nodes).harness_at(&nodes)?;
        let environment = self.environment().clone();
        environment
            .nodes()
            .iter()
            .try_for_each(|node| self.prepare_disk(node.as_ref(), cache))
    }

    fn machines(&self) -> Option<remote::Machines<'_>> {
        self.is_remote
            .then(|| remote::Machines(self.environment().nodes()))
    }

    /// Returns the system of a slot, starting it once on empty nodes if needed. The first start writes files, so it
    /// must not run on the saved state.
    async fn prepared(&mut self, slot: usize, checked: &ValidatedTest) -> Result<Arc<dyn System>> {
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
        let start = Instant::now();
        self.start(system).await?;
        let first_write_result = timeout(limit, self.first_write(system)).await;
        let ms = start.elapsed().as_secs_f64() * 1e3;
        match first_write_result {
            Ok(first_write_result) => first_write_result.map(|()| WaitTime::Ms(ms)),
            Err(_) => Ok(WaitTime::LongerThanMs(ms)),
        }
    }

    /// Starts the servers on existing data, and waits until all of them have caught up and are idle.
    async fn resume(&self, checked: &ValidatedTest) -> Result<()> {
        self.start_serving(checked).await?;
        self.settle(checked).await;
        Ok(())
    }

    /// Starts a new cluster on empty nodes.
    async fn deploy(&self, system: &dyn System) -> Result<()> {
        let nodes = self.directory.join("nodes");
        match self.machines() {
            Some(machines) => machines.clear().await?,
            None => mirror::sync(&self.directory.join("empty"), &nodes).harness_at(&nodes)?,
        }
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
        self.check_running(system).await?;
        self.abandon(system).await
    }

    /// Kills the servers that are still running, after the work on them was cancelled.
    pub async fn abandon(&self, system: &dyn System) -> Result<()> {
        let nodes = self.environment().nodes().iter();
        let kills = nodes.map(|node| servers::kill(system, node.as_ref(), KILL_TIMEOUT));
        try_join_all(kills).await.map(drop)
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
fn overwrites(spec: &TestSpec, count: u64, seed: u64) -> Writes {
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
pub fn state_timeout(checked: &ValidatedTest) -> Duration {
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

fn rename(from: &Path, to: &Path) -> Result<()> {
    std::fs::rename(from, to).harness_at(to)
}
