//! Full and incremental checkpoints of the state machine at exact log indexes, and the manifest that lists them.
//!
//! The order of writes is crash safe. A file is written under its final name, which nothing refers to yet, and then the
//! file and its directory are synced. The manifest is then replaced by write, sync, rename and sync. That rename is the
//! commit point between the old chain and the new one. Only afterwards may the log be truncated and obsolete files
//! removed. A leader's snapshot takes the same path: it is received, overlaid on the state, verified as a whole,
//! written as one file and committed by the manifest.
//!
//! [`chain`] chooses a checkpoint's base, [`mod@file`] defines the format and [`rate_limit`] throttles writes.
//! [`restore`] loads a state completely and [`lazy`] on demand. [`staging`] collects a leader's snapshot and
//! [`install`] makes it the state.

mod blocks;
pub mod chain;
pub mod file;
mod install;
mod last_read;
pub mod lazy;
#[cfg(test)]
mod lazy_tests;
mod manifest;
mod rate_limit;
pub mod restore;
mod spool;
#[cfg(test)]
mod spool_tests;
mod staging;
#[cfg(test)]
mod tests;

pub use blocks::{Block, Blocks};
pub(crate) use manifest::NAME as MANIFEST;
pub use manifest::{FileRef, Manifest, RetentionPolicy, leftover};
pub use rate_limit::{LastWrite, RateLimit};
pub use restore::Loaded;

use crate::bugs::Bug;
use crate::disk::Disk;
use crate::machine::{Capture, Machine, StateError};
use crate::pages::{Page, PageSelection, PageSource, Pages, Size};
use crate::types::{Index, SnapshotMeta};
pub use crate::types::{Lineage, StateChecksum};
use chain::{Mode, Plan};
use staging::Staging;
use std::io;
use std::sync::Arc;
use std::time::Instant;

pub const DIR: &str = "checkpoint";

#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    #[error("{file}: {source}")]
    Io { file: String, source: io::Error },
    #[error("{file}: corrupt at byte {offset}: {what}")]
    Corrupt {
        file: String,
        offset: u64,
        what: String,
    },
    #[error("{file}: {source}")]
    Image { file: String, source: StateError },
    /// The manifest is missing, so it is unknown which files make up the state.
    #[error(
        "MANIFEST: missing, though there is {found}; nothing was changed. Restore it from a copy, or start with an \
         empty directory"
    )]
    NoManifest { found: String },
    /// The data to be written is inconsistent, so nothing was written.
    #[error("{file} was not written: {what}")]
    Refused { file: String, what: String },
}

type Result<T> = std::result::Result<T, CheckpointError>;

/// The captured data from which a checkpoint is written.
#[derive(Clone, Debug)]
pub struct Captured {
    pub root: StateChecksum,
    pub source: Source,
}

#[derive(Clone, Debug)]
pub enum Source {
    /// The whole state. The changed pages are selected while writing.
    State(Box<Capture>),
    /// Only the changed pages, selected at capture time.
    Changed(Vec<Page>),
}

impl Captured {
    /// Wraps a capture of the whole state.
    pub fn state(capture: Capture) -> Self {
        Self {
            root: StateChecksum(capture.pages.sum()),
            source: Source::State(Box::new(capture)),
        }
    }

    pub(crate) fn pages(&self, base: Index) -> PageSelection<'_> {
        match &self.source {
            Source::State(capture) => {
                let late = u64::from(base > 0 && Bug::DeltaMissesFirstIndex.is_planted());
                PageSelection::Since(&capture.pages, base + late)
            }
            Source::Changed(pages) => PageSelection::Picked(pages),
        }
    }

    /// Returns the size of the whole state, if the whole state was captured.
    fn size(&self) -> Option<Size> {
        match &self.source {
            Source::State(capture) => Some(capture.pages.size()),
            Source::Changed(_) => None,
        }
    }

    /// Describes the part of the state that could not be loaded, if any.
    pub fn corruption(&self) -> Option<&str> {
        match &self.source {
            Source::State(capture) => capture
                .pages
                .corruption()
                .map(|broken| broken.what.as_str()),
            Source::Changed(_) => None,
        }
    }
}

/// The checkpoint strategy and retention policy.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policy {
    pub mode: Mode,
    pub keep: RetentionPolicy,
}

/// The checkpoints of one data directory.
pub struct Checkpoints {
    disk: Arc<dyn Disk>,
    manifest: Manifest,
    policy: Policy,
    staging: Option<Staging>,
    /// Whether files are verified by reading them back after writing.
    verify_writes: bool,
    /// Maximum bytes of state in memory. Evicted pages are read from the files.
    memory: Option<u64>,
    /// The chain that was last opened to serve evicted pages.
    open: Option<Arc<lazy::Chain>>,
}

impl Checkpoints {
    /// Reads the manifest, or creates one in an empty directory, and increments the boot counter to at least
    /// `min_boot`.
    pub fn open(disk: Arc<dyn Disk>, min_boot: u64, policy: Policy) -> Result<Self> {
        let mut all = Self::open_shards(vec![disk], min_boot, policy)?;
        Ok(all.swap_remove(0))
    }

    /// Opens the checkpoints of all shards of a server. Only the first shard persists the boot counter, because a sync
    /// per shard would slow down startup.
    pub(crate) fn open_shards(
        disks: Vec<Arc<dyn Disk>>,
        min_boot: u64,
        policy: Policy,
    ) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for disk in disks {
            disk.create_dir(DIR).map_err(io_error(DIR))?;
            let manifest = Manifest::read_or_begin(disk.as_ref())?;
            all.push((disk, manifest));
        }
        let last = all.iter().map(|(_, manifest)| manifest.boot).max();
        let boot = min_boot.max(last.unwrap_or_default() + 1);
        let opened = all.into_iter().enumerate();
        let opened = opened.map(|(at, (disk, mut manifest))| {
            // No server has started on this directory yet, so it may have no manifest.
            let is_new = std::mem::replace(&mut manifest.boot, boot) == 0;
            if at == 0 || is_new {
                manifest.write(disk.as_ref())?;
            }
            Ok(Self::with_manifest(disk, manifest, policy))
        });
        opened.collect()
    }

    /// Prepares an unused directory for a new lineage.
    pub fn begin(disk: Arc<dyn Disk>, lineage: Lineage, policy: Policy) -> Result<Self> {
        disk.create_dir(DIR).map_err(io_error(DIR))?;
        let mut manifest = Manifest::read(disk.as_ref())?;
        manifest.lineage = lineage;
        Ok(Self::with_manifest(disk, manifest, policy))
    }

    fn with_manifest(disk: Arc<dyn Disk>, manifest: Manifest, policy: Policy) -> Self {
        Self {
            disk,
            manifest,
            policy,
            staging: None,
            verify_writes: false,
            memory: None,
            open: None,
        }
    }

    /// Sets whether files are verified by reading them back. A state can be loaded lazily only if all its files were
    /// verified.
    pub(crate) fn set_verify_writes(&mut self, enabled: bool) {
        self.verify_writes = enabled;
    }

    /// Limits the state in memory to `memory` bytes, with evicted pages served from the newest checkpoint. `rest` is
    /// the state's background loader, if any.
    pub(crate) fn serve_cold(&mut self, memory: u64, rest: Option<&lazy::BackgroundLoader>) {
        self.memory = Some(memory);
        self.open = rest.map(|rest| rest.chain().clone());
    }

    /// Opens the newest checkpoint to serve evicted pages, and returns it with its index. Returns `None` if memory is
    /// unlimited or the files cannot be trusted, in which case the previous files stay in use.
    pub(crate) fn cold_files(&mut self) -> Option<(Arc<dyn PageSource>, Index)> {
        self.memory?;
        let (disk, manifest) = (self.disk.as_ref(), &self.manifest);
        let before = self.open.as_ref();
        let next = lazy::Chain::after(before, disk, manifest.lineage, &manifest.chain());
        let next = next.ok()??;
        self.open = Some(next.clone());
        Some((next, self.newest().index))
    }

    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Returns the metadata of the newest checkpoint, or the default if there is none.
    pub fn newest(&self) -> SnapshotMeta {
        let newest = self.manifest.files.last();
        newest.map(|file| file.meta.clone()).unwrap_or_default()
    }

    /// Loads the state that the manifest describes, which is empty if there is no checkpoint.
    pub fn load(&self, threads: usize) -> Result<Loaded> {
        let manifest = &self.manifest;
        restore::load(
            self.disk.as_ref(),
            manifest.lineage,
            &manifest.chain(),
            threads,
        )
    }

    /// Like [`Self::load`], but loads lazily if possible and keeps at most `memory` bytes loaded.
    pub(crate) fn load_later(&self, threads: usize, memory: Option<u64>) -> Result<Loaded> {
        let manifest = &self.manifest;
        let started_at = Instant::now();
        let (disk, lineage) = (self.disk.as_ref(), manifest.lineage);
        match lazy::open(disk, lineage, &manifest.chain(), memory)? {
            Some(lazy::LazyState { machine, rest }) => Ok(Loaded {
                machine,
                full: started_at.elapsed(),
                bytes_read: rest.bytes_read(),
                rest: Some(rest),
                ..Loaded::default()
            }),
            None => self.load(threads),
        }
    }

    /// Writes a captured state according to `plan`, commits it as the checkpoint to restart from, and returns its file.
    /// Does nothing unless the state is newer than the newest checkpoint.
    pub fn write(
        &mut self,
        meta: &SnapshotMeta,
        captured: &Captured,
        plan: Plan,
        time_ms: u64,
        rate_limit: Option<&RateLimit>,
    ) -> Result<Option<FileRef>> {
        if self.newest().index >= meta.index {
            return Ok(None);
        }
        self.staging = None;
        let file = FileRef::planned(plan, meta.clone(), captured.root, time_ms);
        let name = file.name.clone();
        let lineage = self.manifest.lineage;
        let written = self.put(
            file,
            lineage,
            captured.size(),
            captured.pages(plan.base),
            rate_limit,
        );
        if let Some(what) = captured.corruption() {
            return Err(refused(&name, what));
        }
        let file = written?;
        self.commit(file.clone(), lineage, 0)?;
        Ok(Some(file))
    }

    /// Durably writes a file that nothing refers to yet. `size` is the size of the whole state, if known.
    fn put(
        &self,
        mut file: FileRef,
        lineage: Lineage,
        size: Option<Size>,
        pages: PageSelection<'_>,
        rate_limit: Option<&RateLimit>,
    ) -> Result<FileRef> {
        if file.base > 0 && self.manifest.chain_to(file.base).is_empty() {
            let what = format!(
                "there is no state at {} that it could be based on",
                file.base
            );
            return Err(refused(&file.name, what));
        }
        let disk = self.disk.as_ref();
        let header = file.header(lineage);
        let written = file::write(disk, &file.name, &header, pages, rate_limit)?;
        (file.bytes, file.pages) = (written.bytes, written.pages);
        file.proved = size.filter(|_| self.verify_writes);
        if file.proved.is_some() {
            file::read_back(disk, &file.name, pages, rate_limit)?;
        }
        disk.sync_dir(DIR).map_err(io_error(DIR))?;
        Ok(file)
    }

    /// Adds a durable file to the manifest.
    fn commit(&mut self, file: FileRef, lineage: Lineage, installed: u64) -> Result<()> {
        let mut manifest = self.manifest.clone();
        if manifest.lineage != lineage {
            manifest.lineage = lineage;
            manifest.files.clear();
        }
        manifest.files.push(file);
        manifest.installed_total += installed;
        manifest.retain(self.policy.keep);
        if Bug::InputsRemovedBeforeManifest.is_planted() {
            let before = std::mem::replace(&mut self.manifest, manifest.clone());
            self.remove_unreferenced()?;
            self.manifest = before;
        }
        manifest.write(self.disk.as_ref())?;
        self.manifest = manifest;
        self.remove_unreferenced()
    }

    /// Removes the checkpoint files that the manifest does not list. Call this only if the manifest is known to be
    /// current: either this server wrote it, or its chain was loaded and the log continues from it.
    pub fn remove_unreferenced(&self) -> Result<()> {
        let files = self.disk.list(DIR).map_err(io_error(DIR))?;
        let checkpoint_files = files.iter().filter(|file| file.ends_with(".ckp"));
        for file in checkpoint_files.map(|file| format!("{DIR}/{file}")) {
            if !self
                .manifest
                .files
                .iter()
                .any(|retained| retained.name == file)
            {
                self.disk.remove(&file).map_err(io_error(&file))?;
            }
        }
        Ok(())
    }
}

pub(crate) fn io_error(file: &str) -> impl Fn(io::Error) -> CheckpointError + Copy {
    move |source| CheckpointError::Io {
        file: file.to_owned(),
        source,
    }
}

fn refused(file: &str, what: impl Into<String>) -> CheckpointError {
    let (file, what) = (file.to_owned(), what.into());
    CheckpointError::Refused { file, what }
}

/// Creates a state machine from pages. `file` names their source in errors.
fn machine_of(file: &str, pages: Pages, applied: Index) -> Result<Machine> {
    let file = file.to_owned();
    Machine::from_pages(pages, applied).map_err(|source| CheckpointError::Image { file, source })
}

pub(crate) fn corrupt(file: &str, offset: u64, what: impl Into<String>) -> CheckpointError {
    CheckpointError::Corrupt {
        file: file.to_owned(),
        offset,
        what: what.into(),
    }
}
