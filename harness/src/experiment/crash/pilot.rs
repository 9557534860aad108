//! Measures what a plan needs to know: the speed of the store, and the free resources of the machines.

use super::{IDLE, Restarts, WRITES_TO_START, state_timeout};
use crate::exit::{At as _, Failure, Result};
use crate::experiment::crash::capacity::{Capacity, Speed};
use crate::experiment::crash::mirror;
use crate::run::READY_TIMEOUT;
use crate::run::environment::machine;
use crate::run::load::prefill::{VALUE, Writes};
use crate::run::prepare::ValidatedTest;
use std::sync::atomic::Ordering;
use std::time::Duration;
use testbed::files;
use testbed::page_cache::{self, PageCache};
use tokio::time::{Instant, sleep, timeout};

/// Duration of the pilot load, and its number of keys.
const PILOT_TIME: Duration = Duration::from_secs(2);
const PILOT_KEYS: u64 = 1_000;
/// The load first runs for this long, in which its clients connect.
const WARM_UP: Duration = Duration::from_secs(1);
const MIN_RESTART_SAMPLE_BYTES: f64 = (32 << 20) as f64;
/// Bounds for the disk usage per byte of state. The pilot's state is too small to trust an estimate outside them.
const AMPLIFICATION: (f64, f64) = (1.1, 2.0);

impl Restarts {
    /// Starts a cluster, and measures how long that takes and how fast it accepts writes.
    async fn measure_speed(&self, checked: &ValidatedTest) -> Result<Speed> {
        let (system, start) = (checked.system.as_ref(), Instant::now());
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let deploy_s = start.elapsed().as_secs_f64();
        if system.properties().clients_are_programs {
            let first = Writes::filling(PILOT_KEYS * VALUE, checked.spec.deadline.0);
            let count = WRITES_TO_START * first.clients as u64;
            self.send(system, &Writes { count, ..first }, PILOT_TIME)
                .await?;
        }
        let writes = Writes {
            count: u64::MAX,
            ..Writes::filling(PILOT_KEYS * VALUE, checked.spec.deadline.0).at_full_speed(system)
        };
        let counting = async {
            sleep(WARM_UP).await;
            let before = writes.begun.load(Ordering::Relaxed);
            sleep(PILOT_TIME).await;
            writes.begun.load(Ordering::Relaxed) - before
        };
        let count = tokio::select! {
            count = counting => count,
            Err(failure) = self.send(system, &writes, PILOT_TIME) => return Err(failure),
        };
        Ok(Speed {
            deploy_s,
            max_per_s: count.max(writes.clients as u64) as f64 / PILOT_TIME.as_secs_f64(),
        })
    }

    /// Measures the speed of the store and the free resources of the machine. A sample of the state is loaded for up to
    /// `load_time`, and the cluster is restarted on it.
    pub async fn measure_capacity(
        &self,
        checked: &ValidatedTest,
        load_time: Duration,
    ) -> Result<Capacity> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let speed = self.measure_speed(checked).await?;
        self.kill(system).await?;
        // A cluster may accept writes long before it is ready, so `speed.deploy_s` is no baseline for a restart.
        let deployed = Instant::now();
        self.deploy(system).await?;
        let nodes = self.nodes();
        if let Ok(written) = timeout(READY_TIMEOUT, self.first_write(system)).await {
            written?;
        }
        let empty_start_s = deployed.elapsed().as_secs_f64();
        system.ready(READY_TIMEOUT).await?;
        if let Some(tunable) = system.tunable() {
            // Later failures are only logged, so a mistake in the description must show here.
            tunable
                .inspect_log(&nodes[0])
                .await
                .map_err(Failure::usage)?;
        }
        let largest = async || self.data_bytes().await.into_iter().max().unwrap_or(0);
        let (empty_bytes, start) = (largest().await, Instant::now());
        let writes =
            Writes::filling(spec.prefill.0.max(VALUE), spec.deadline.0).at_full_speed(system);
        if let Ok(done) = timeout(load_time.max(PILOT_TIME), self.load(checked, &writes)).await {
            done?;
        }
        let loaded = (writes.begun.into_inner().clamp(1, writes.count) * VALUE) as f64;
        let load_bytes_per_s = loaded / start.elapsed().as_secs_f64();
        self.await_timed_checkpoint(checked).await?;
        self.settle(checked).await;
        let growth = largest().await.saturating_sub(empty_bytes) as f64;
        self.kill(system).await?;
        self.evict().await?;
        let copy_bytes_per_s = self.measure_copy_speed().await?;
        self.evict().await?;
        let restart = self.time_to_serve(system, state_timeout(checked)).await?;
        let loading_s = (restart.value().unwrap_or_default() - empty_start_s).max(0.0);
        let restarted = Instant::now();
        self.settle(checked).await;
        let settling = restarted.elapsed().saturating_sub(2 * IDLE.1);
        // With a small sample, these times are mostly election noise.
        let sample_bytes = loaded.max(MIN_RESTART_SAMPLE_BYTES);
        self.kill(system).await?;
        let (free_disk_bytes, free_memory_bytes) = self.free_resources().await?;
        Ok(Capacity {
            speed,
            load_bytes_per_s,
            restart_s_per_byte: loading_s / sample_bytes,
            settling_s_per_byte: settling.as_secs_f64() / sample_bytes,
            copy_bytes_per_s,
            empty_bytes,
            amplification: (growth / loaded).clamp(AMPLIFICATION.0, AMPLIFICATION.1),
            nodes: self.nodes_per_machine() as u64,
            run_nodes: self.nodes_per_machine() as u64,
            is_clonable: system.tunable().is_some(),
            free_disk_bytes,
            free_memory_bytes,
        })
    }

    /// Returns whether the servers' files exist only in memory, so that a restart cannot be cold.
    pub async fn is_in_memory(&self) -> Result<bool> {
        match self.machines() {
            Some(machines) => machines.is_in_memory().await,
            None => Ok(page_cache::is_in_memory(&self.directory)),
        }
    }

    fn nodes_per_machine(&self) -> usize {
        if self.is_remote {
            1
        } else {
            self.nodes().len()
        }
    }

    /// Removes the pilot's files, and returns the free bytes of disk and of memory.
    async fn free_resources(&self) -> Result<(u64, u64)> {
        if let Some(machines) = self.machines() {
            machines.clear().await?;
            return Ok((
                machines.min_free_disk_bytes().await?,
                machines.min_free_memory_bytes().await?,
            ));
        }
        files::remove_dir(&self.directory.join("nodes"))?;
        Ok((
            self.free_disk_bytes()?,
            machine::free_memory().unwrap_or(u64::MAX),
        ))
    }

    /// Returns the free disk space on this machine.
    pub(super) fn free_disk_bytes(&self) -> Result<u64> {
        let disk = nix::sys::statvfs::statvfs(&self.directory).harness_at(&self.directory)?;
        Ok(disk.blocks_available() * disk.fragment_size())
    }

    async fn evict(&self) -> Result<()> {
        for node in self.environment().nodes() {
            let data = systems::data_dir(node.as_ref());
            node.prepare_page_cache(&data, PageCache::Cold).await?;
        }
        Ok(())
    }

    /// Returns the bytes per second at which a machine copies its servers' files, as before each restart.
    async fn measure_copy_speed(&self) -> Result<f64> {
        let bytes: u64 = self
            .data_bytes()
            .await
            .iter()
            .take(self.nodes_per_machine())
            .sum();
        let (copy, start) = (self.directory.join("pilot-copy"), Instant::now());
        match self.machines() {
            Some(machines) => machines.try_copy().await?,
            None => mirror::sync(&self.directory.join("nodes"), &copy).harness_at(&copy)?,
        }
        let seconds = start.elapsed().as_secs_f64();
        files::remove_dir(&copy)?;
        Ok((bytes as f64).max(MIN_RESTART_SAMPLE_BYTES) / seconds)
    }
}
