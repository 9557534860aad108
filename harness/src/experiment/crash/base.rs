//! Loads the base state that all variants of one size start from, and clones it.

use super::{Restarts, SAMPLE_INTERVAL, overwrites, rename, state_timeout};
use crate::exit::{At as _, Result};
use crate::experiment::crash::cache::{Cache, Key};
use crate::experiment::crash::mirror;
use crate::progress::Progress;
use crate::run::READY_TIMEOUT;
use crate::run::load::maintenance::Maintenance;
use crate::run::load::prefill::{self, VALUE, Writes};
use crate::run::prepare::ValidatedTest;
use crate::spec::Size;
use testbed::page_cache::PageCache;

use results::amounts::size;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::System;
use testbed::{content, files};
use tokio::time::{Instant, sleep};

/// Increment this when the way of loading changes, to invalidate cached states.
const FORMAT: u32 = 1;

impl Restarts {
    /// Provides the base state of `checked`: it is there already, or comes from the cache, or is loaded on top of the base state
    /// of `smaller_bytes`. `flush_writes` single writes are enough to trigger a checkpoint.
    pub async fn provide_base(
        &self,
        checked: &ValidatedTest,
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
        let is_cacheable = !self.is_remote && checked.program()?.is_some();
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
        self.keep_base(checked, &key, &base).await?;
        let cached = match is_cacheable.then(|| cache.store(&key, &base)) {
            Some(Ok(true)) => format!("cached in {}", entry.display()),
            Some(Ok(false)) => "not cached: it exceeds --cache-size".to_owned(),
            Some(Err(error)) => format!("not cached in {}: {error}", entry.display()),
            None if self.is_remote => "not cached: nothing stays on other machines".to_owned(),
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
        checked: &ValidatedTest,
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
            &overwrites(checked, flush_writes, 1),
            state_timeout(checked),
        )
        .await?;
        self.settle(checked).await;
        self.keep_base(checked, &key, &base).await
    }

    /// Kills the cluster, and moves its data directories to `base`.
    async fn keep_base(&self, checked: &ValidatedTest, key: &Key, base: &Path) -> Result<()> {
        self.kill(checked.system.as_ref()).await?;
        files::create_dir(base)?;
        if let Some(machines) = self.machines() {
            machines.keep_base(checked.spec.prefill.0).await?;
            return key.seal(base).harness_at(base);
        }
        for node in self.environment().nodes() {
            rename(
                &systems::data_dir(node.as_ref()),
                &base.join(node.id().to_string()),
            )?;
        }
        PageCache::Cold.prepare(base)?;
        key.seal(base).harness_at(base)
    }

    /// Grows the state of the running cluster from `present_bytes` to the size in the spec.
    pub(super) async fn fill(
        &self,
        checked: &ValidatedTest,
        present_bytes: u64,
        flush_writes: u64,
        progress: &Progress,
    ) -> Result<()> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let writes = Writes::filling(spec.prefill.0, spec.deadline.0).at_full_speed(system);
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
            &overwrites(checked, flush_writes, 1),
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
    pub(super) async fn load(&self, checked: &ValidatedTest, writes: &Writes) -> Result<()> {
        let system = checked.system.as_ref();
        if prefill::has_batches(system) {
            return self
                .unless_exited(system, writes.make_batches(system, &self.nodes()))
                .await;
        }
        self.send(system, writes, Duration::from_secs(writes.count / 100))
            .await
            .map(drop)
    }

    /// Starts a cluster with the settings of `checked` on a copy of a base state.
    pub(super) async fn clone_base(&self, checked: &ValidatedTest, bytes: u64) -> Result<()> {
        self.copy_base(checked, bytes).await?;
        self.resume(checked).await
    }

    /// Like [`Self::clone_base`], but leaves the servers stopped.
    pub(super) async fn copy_base(&self, checked: &ValidatedTest, bytes: u64) -> Result<()> {
        // A first start on empty nodes writes the configuration files, which contain the settings.
        let system: &dyn System = checked.system.as_ref();
        self.deploy(system).await?;
        self.kill(system).await?;
        if let Some(machines) = self.machines() {
            return machines.clone_base(bytes).await;
        }
        for node in self.environment().nodes() {
            let data = systems::data_dir(node.as_ref());
            mirror::sync(&self.base_path(bytes).join(node.id().to_string()), &data)
                .harness_at(&data)?;
        }
        Ok(())
    }

    fn base_path(&self, bytes: u64) -> PathBuf {
        self.directory.join(format!("base-{bytes}"))
    }

    /// Describes everything that the base state of `checked` depends on.
    fn key(&self, checked: &ValidatedTest) -> Result<Key> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let mut facts = vec![
            ("format".to_owned(), FORMAT.to_string()),
            ("system".into(), system.name().into()),
            ("state".into(), spec.prefill.0.to_string()),
            (
                "maintenance".into(),
                (spec.maintenance == Some(true)).to_string(),
            ),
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
                let path = description.directory.join(&file);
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
