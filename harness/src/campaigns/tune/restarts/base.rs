//! Loads the base state that all variants of one size start from, and clones it.

use super::{
    IDLE, PILOT_TIME, RETRY_TIME, Restarts, SAMPLE_INTERVAL, data_bytes, overwrites, rename,
    state_timeout,
};
use crate::campaigns::tune::cache::{Cache, Key};
use crate::campaigns::tune::design::sized::Capacity;
use crate::campaigns::tune::page_cache::PageCache;
use crate::campaigns::tune::{first_write, mirror};
use crate::exit::{At as _, Failure, Result};
use crate::progress::Progress;
use crate::run::maintenance::Maintenance;
use crate::run::prefill::{VALUE, Writes};
use crate::run::prepare::ValidatedSpec;
use crate::run::{READY_TIMEOUT, machine};
use crate::spec::Size;
use futures::future::try_join_all;
use results::amounts::size;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::{System, Tunable};
use testbed::{content, files};
use tokio::time::{Instant, sleep, timeout};

/// Increment this when the way of loading changes, to invalidate cached states.
const FORMAT: u32 = 1;
/// Number of concurrent requests while loading, with and without batches.
const BATCH_WRITERS: usize = 4;
const SINGLE_WRITERS: usize = 64;
const BATCH_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum size of the state that the pilot loads.
const MAX_PILOT_BYTES: u64 = 128 << 20;
const MIN_RESTART_SAMPLE_BYTES: f64 = (32 << 20) as f64;
/// Bounds for the disk usage per byte of state. The pilot's state is too small to trust an estimate outside them.
const AMPLIFICATION: (f64, f64) = (1.1, 2.0);

impl Restarts {
    /// Measures the speed of the store and the free resources of the machine. A sample of the state is loaded for up to
    /// `load_time`, and the cluster is restarted on it.
    pub async fn measure_capacity(
        &self,
        checked: &ValidatedSpec,
        load_time: Duration,
    ) -> Result<Capacity> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let speed = self.measure_speed(checked).await?;
        self.kill(system).await?;
        // A cluster may accept writes long before it is ready, so `speed.deploy_s` is no baseline for a restart.
        let deployed = Instant::now();
        self.deploy(system).await?;
        let nodes = self.nodes();
        if let Ok(written) = timeout(READY_TIMEOUT, first_write::at_any(system, &nodes)).await {
            written?;
        }
        let empty_start_s = deployed.elapsed().as_secs_f64();
        system.ready(READY_TIMEOUT).await?;
        let largest = || {
            let nodes = self.environment().nodes().iter();
            nodes
                .map(|node| data_bytes(node.as_ref()))
                .max()
                .unwrap_or(0)
        };
        let (empty_bytes, start) = (largest(), Instant::now());
        let writes = Writes::filling(spec.prefill.0.min(MAX_PILOT_BYTES), spec.deadline.0);
        if let Ok(done) = timeout(load_time.max(PILOT_TIME), self.load(checked, &writes)).await {
            done?;
        }
        let loaded = (writes.begun.into_inner().clamp(1, writes.count) * VALUE) as f64;
        let load_bytes_per_s = loaded / start.elapsed().as_secs_f64();
        self.await_timed_checkpoint(checked).await?;
        self.settle(checked).await;
        let growth = largest().saturating_sub(empty_bytes) as f64;
        self.kill(system).await?;
        let nodes = self.directory.join("nodes");
        PageCache::Cold.prepare(&nodes).harness_at(&nodes)?;
        let copy_bytes_per_s = self.measure_copy_speed(&nodes)?;
        PageCache::Cold.prepare(&nodes).harness_at(&nodes)?;
        let restart = self.time_to_serve(system, state_timeout(checked)).await?;
        let loading_s = (restart.reading().known() / 1e3 - empty_start_s).max(0.0);
        let restarted = Instant::now();
        self.settle(checked).await;
        let settling = restarted.elapsed().saturating_sub(2 * IDLE.1);
        // With a small sample, these times are mostly election noise.
        let sample_bytes = loaded.max(MIN_RESTART_SAMPLE_BYTES);
        self.kill(system).await?;
        files::remove_dir(&nodes)?;
        let disk = nix::sys::statvfs::statvfs(&self.directory).harness_at(&self.directory)?;
        Ok(Capacity {
            speed,
            load_bytes_per_s,
            restart_s_per_byte: loading_s / sample_bytes,
            settling_s_per_byte: settling.as_secs_f64() / sample_bytes,
            copy_bytes_per_s,
            empty_bytes,
            amplification: (growth / loaded).clamp(AMPLIFICATION.0, AMPLIFICATION.1),
            nodes: spec.nodes as u64,
            is_clonable: system.tunable().is_some(),
            free_disk_bytes: disk.blocks_available() * disk.fragment_size(),
            free_memory_bytes: machine::free_memory().unwrap_or(u64::MAX),
        })
    }

    /// Returns the bytes per second at which `directory` is copied, as before each restart.
    fn measure_copy_speed(&self, directory: &Path) -> Result<f64> {
        let (copy, start) = (self.directory.join("pilot-copy"), Instant::now());
        mirror::sync(directory, &copy).harness_at(&copy)?;
        let seconds = start.elapsed().as_secs_f64();
        let bytes = files::bytes(&copy).unwrap_or(0) as f64;
        files::remove_dir(&copy)?;
        Ok(bytes.max(MIN_RESTART_SAMPLE_BYTES) / seconds)
    }

    /// Provides the base state of `checked`: it is there already, or comes from the cache, or is loaded on top of the base state
    /// of `smaller_bytes`. `flush_writes` single writes are enough to trigger a checkpoint.
    pub async fn provide_base(
        &self,
        checked: &ValidatedSpec,
        smaller_bytes: Option<u64>,
        flush_writes: u64,
        cache: &Cache<'_>,
        progress: &Progress,
    ) -> Result<()> {
        let (system, bytes) = (checked.system.as_ref(), checked.spec.prefill.0);
        let (base, key) = (self.base_path(bytes), self.key(checked)?);
        if key.matches(&base) {
            return Ok(());
        }
        files::remove_dir(&base)?;
        // A program that cannot be identified may have changed.
        let is_cacheable = checked.program()?.is_some();
        let entry = cache.entry(&key);
        if is_cacheable && cache.fetch(&key, &base).harness_at(&entry)? {
            progress.note(&format!("using the cached base state {}", entry.display()));
            return Ok(());
        }
        let start = Instant::now();
        match smaller_bytes {
            Some(smaller) => self.clone_base(checked, smaller).await?,
            None => {
                self.deploy(system).await?;
                system.ready(READY_TIMEOUT).await?;
            }
        }
        self.fill(checked, smaller_bytes.unwrap_or(0), flush_writes, progress)
            .await?;
        self.keep_base(system, &key, &base).await?;
        let cached = match is_cacheable.then(|| cache.store(&key, &base)) {
            Some(Ok(true)) => format!("cached in {}", entry.display()),
            Some(Ok(false)) => "not cached: it exceeds --cache-size".to_owned(),
            Some(Err(error)) => format!("not cached in {}: {error}", entry.display()),
            None => "not cached: the server program cannot be identified".to_owned(),
        };
        let seconds = start.elapsed().as_secs();
        progress.note(&format!(
            "loaded a base state of {} in {seconds} s; {cached}",
            size(bytes)
        ));
        Ok(())
    }

    /// Like [`Self::provide_base`], from the user's data. They are not cached, so that no copy outlives the tuning.
    pub async fn import_base(
        &self,
        checked: &ValidatedSpec,
        source: &Path,
        flush_writes: u64,
        progress: &Progress,
    ) -> Result<()> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let (base, key) = (self.base_path(spec.prefill.0), self.key(checked)?);
        if key.matches(&base) {
            return Ok(());
        }
        files::remove_dir(&base)?;
        progress.phase("load", &source.display().to_string());
        self.start_from(checked, source).await?;
        self.send(
            system,
            &overwrites(spec, flush_writes, 1),
            state_timeout(checked),
        )
        .await?;
        self.settle(checked).await;
        self.keep_base(system, &key, &base).await
    }

    /// Kills the cluster, and moves its data directories to `base`.
    async fn keep_base(&self, system: &dyn System, key: &Key, base: &Path) -> Result<()> {
        self.kill(system).await?;
        files::create_dir(base)?;
        for node in self.environment().nodes() {
            rename(
                &systems::data_dir(node.as_ref()),
                &base.join(node.id().to_string()),
            )?;
        }
        PageCache::Cold.prepare(base).harness_at(base)?;
        key.seal(base).harness_at(base)
    }

    /// Grows the state of the running cluster from `present_bytes` to the size in the spec.
    pub(super) async fn fill(
        &self,
        checked: &ValidatedSpec,
        present_bytes: u64,
        flush_writes: u64,
        progress: &Progress,
    ) -> Result<()> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let writes = Writes::filling(spec.prefill.0, spec.deadline.0);
        writes.begun.store(present_bytes / VALUE, Ordering::Relaxed);
        progress.phase("load", &spec.prefill.to_string());
        let reporting = async {
            loop {
                sleep(SAMPLE_INTERVAL).await;
                let loaded = writes.begun.load(Ordering::Relaxed).min(writes.count) * VALUE;
                progress.show(format!("{} of {}", size(loaded), size(spec.prefill.0)));
            }
        };
        tokio::select! {
            done = self.load(checked, &writes) => done?,
            never = reporting => never,
        }
        // A batch is one log entry, but replays as slowly as all its writes. Trigger a checkpoint so that none stays in
        // the log.
        self.send(
            system,
            &overwrites(spec, flush_writes, 1),
            state_timeout(checked),
        )
        .await?;
        self.settle(checked).await;
        Maintenance::new(system, spec, progress).once().await;
        self.await_timed_checkpoint(checked).await?;
        self.settle(checked).await;
        Ok(())
    }

    /// Sends the writes of a state as fast as the store accepts them.
    async fn load(&self, checked: &ValidatedSpec, writes: &Writes) -> Result<()> {
        let system = checked.system.as_ref();
        if let Some(tunable) = system.tunable()
            && let Some(batch_size) = tunable.batch_size()
        {
            let writers = (0..BATCH_WRITERS)
                .map(|writer| self.send_batches(tunable, batch_size as u64, writes, writer));
            return try_join_all(writers).await.map(drop);
        }
        // Each call of `send` has its own clients, and all of them draw from the same writes.
        let calls = if system.clients_are_programs() {
            1
        } else {
            SINGLE_WRITERS / writes.clients
        };
        let expected = Duration::from_secs(writes.count / 100);
        try_join_all((0..calls).map(|_| self.send(system, writes, expected)))
            .await
            .map(drop)
    }

    async fn send_batches(
        &self,
        tunable: &dyn Tunable,
        batch_size: u64,
        writes: &Writes,
        mut target: usize,
    ) -> Result<()> {
        let nodes = self.nodes();
        loop {
            let first = writes.begun.fetch_add(batch_size, Ordering::Relaxed);
            let batch = Vec::from_iter(
                (first..writes.count.min(first + batch_size)).map(|number| writes.op(number)),
            );
            if batch.is_empty() {
                return Ok(());
            }
            let deadline = Instant::now() + RETRY_TIME;
            while let Err(error) = tunable
                .write_batch(&nodes[target % nodes.len()], &batch, BATCH_TIMEOUT)
                .await
            {
                if Instant::now() >= deadline {
                    let loaded = size(first * VALUE);
                    return Err(Failure::harness(format!(
                        "the store accepts no more writes after {loaded}: {error}"
                    )));
                }
                // Perhaps only one server accepts writes.
                target += 1;
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Starts a cluster with the settings of `checked` on a copy of a base state.
    pub(super) async fn clone_base(&self, checked: &ValidatedSpec, bytes: u64) -> Result<()> {
        // A first start on empty nodes writes the configuration files, which contain the settings.
        let system: &dyn System = checked.system.as_ref();
        self.deploy(system).await?;
        self.kill(system).await?;
        for node in self.environment().nodes() {
            let data = systems::data_dir(node.as_ref());
            mirror::sync(&self.base_path(bytes).join(node.id().to_string()), &data)
                .harness_at(&data)?;
        }
        self.resume(checked).await
    }

    /// Saves disk space by linking the files that a variant has not changed to those of its base state.
    pub(super) fn share_with_base(&self, slot: usize, bytes: u64) -> Result<()> {
        let (running, saved) = (self.directory.join("nodes"), self.path(slot, "kept"));
        for node in self.environment().nodes() {
            let data = systems::data_dir(node.as_ref());
            let relative = std::path::absolute(&running)
                .ok()
                .and_then(|running| data.strip_prefix(running).ok());
            if let Some(data) = relative.map(|relative| saved.join(relative)) {
                mirror::share(&self.base_path(bytes).join(node.id().to_string()), &data)
                    .harness_at(&data)?;
            }
        }
        Ok(())
    }

    fn base_path(&self, bytes: u64) -> PathBuf {
        self.directory.join(format!("base-{bytes}"))
    }

    /// Describes everything that the base state of `checked` depends on.
    fn key(&self, checked: &ValidatedSpec) -> Result<Key> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let mut facts = vec![
            ("format".to_owned(), FORMAT.to_string()),
            ("system".into(), system.name().into()),
            ("state".into(), spec.prefill.0.to_string()),
            ("upkeep".into(), (spec.upkeep == Some(true)).to_string()),
            ("environment".into(), self.environment().name().into()),
        ];
        let load = spec.background.clone().unwrap_or_default();
        facts.push((
            "overwrites".into(),
            format!("{} keys of {}", load.keys, load.value),
        ));
        facts.extend(
            checked
                .program()?
                .map(|program| ("program".into(), program.sha256)),
        );
        facts.extend(system.versions());
        if let Some(description) = systems::registry::described(&spec.system)? {
            facts.push((
                "description".into(),
                content::sha256(description.text.as_bytes()),
            ));
            for file in systems::described::named_files(description, &checked.settings()) {
                let path = description.folder.join(&file);
                facts.extend(hash(&path).map(|hash| (format!("file {}", path.display()), hash)));
            }
        }
        let nodes = self.environment().nodes().iter();
        facts.extend(nodes.map(|node| (node.id().to_string(), node.addr().to_string())));
        facts.extend(
            checked
                .settings()
                .into_iter()
                .map(|(key, value)| (format!("setting {key}"), value)),
        );
        Ok(Key {
            label: format!("{}-{}", system.name(), Size(spec.prefill.0)),
            text: facts
                .iter()
                .map(|(name, value)| format!("{name}: {value:?}\n"))
                .collect(),
        })
    }
}

fn hash(file: &Path) -> Option<String> {
    content::from_file(file).ok().map(|content| content.sha256)
}
