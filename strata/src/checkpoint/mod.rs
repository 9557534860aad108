//! Checkpoints of the machine at exact log indices: full files and increments, and the manifest that says which of
//! them are the state.
//!
//! Order that survives a crash after every step: the file is written under its final name, which nothing refers to
//! yet, and synced, then its folder; then the manifest names it, by write, sync, rename and sync. That rename is
//! the commit point: before it the old chain counts, after it the new one. Only then may the log be cut and files
//! removed that nothing needs. An image from a leader takes the same way: received, laid over the state,
//! verified as a whole, written as one file, committed by the manifest.
//!
//! [`chain`] decides what a checkpoint is based on, [`mod@file`] is the bytes, [`pace`] how fast they are written,
//! [`restore`] the way back, [`lazy`] a way back that does not wait until all is loaded, [`staging`] what
//! comes from a leader, [`install`] how that becomes the state.

mod blocks;
pub mod chain;
pub mod file;
mod install;
mod last_read;
pub mod lazy;
#[cfg(test)]
mod lazy_tests;
mod manifest;
mod pace;
pub mod restore;
mod spool;
#[cfg(test)]
mod spool_tests;
mod staging;
#[cfg(test)]
mod tests;

pub use blocks::{Block, Blocks};
pub(crate) use manifest::NAME as MANIFEST;
pub use manifest::{FileRef, Keep, Manifest, leftover};
pub use pace::{LastWrite, Pace};
pub use restore::Loaded;

use crate::bugs::{Bug, planted};
use crate::disk::Disk;
use crate::machine::{Capture, ImageError, Machine};
use crate::pages::{Chosen, Page, PageSource, Pages, Size};
use crate::types::{Index, SnapshotMeta};
pub use crate::types::{Lineage, Root};
use chain::{Mode, Plan};
use staging::Staging;
use std::io;
use std::sync::Arc;
use std::time::Instant;

pub const FOLDER: &str = "checkpoint";

#[deprecated(note = "it is called raft::ImagePiece")]
pub type Piece = crate::raft::ImagePiece;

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
    Image { file: String, source: ImageError },
    /// Nothing says which files are the state.
    #[error(
        "MANIFEST: missing, though there is {found}; nothing was changed. Bring it back from a copy, or begin with an \
         empty folder"
    )]
    NoManifest { found: String },
    /// What was to be written can't be right; nothing was.
    #[error("{file} is not written: {what}")]
    Refused { file: String, what: String },
}

type Result<T> = std::result::Result<T, CheckpointError>;

/// What a checkpoint is written from.
#[derive(Clone, Debug)]
pub struct Captured {
    pub applied: Index,
    pub root: Root,
    pub source: Source,
}

#[derive(Clone, Debug)]
pub enum Source {
    /// The whole state, from which the changed pages are picked while it is written.
    State(Box<Capture>),
    /// The changed pages only, picked at the capture.
    Changed(Vec<Page>),
}

impl Captured {
    /// All of a state.
    pub fn state(capture: Capture) -> Self {
        Self {
            applied: capture.applied,
            root: Root(capture.pages.sum()),
            source: Source::State(Box::new(capture)),
        }
    }

    pub(crate) fn pages(&self, base: Index) -> Chosen<'_> {
        match &self.source {
            Source::State(capture) => {
                let late = u64::from(base > 0 && planted(Bug::DeltaMissesFirstIndex));
                Chosen::Since(&capture.pages, base + late)
            }
            Source::Changed(pages) => Chosen::Picked(pages),
        }
    }

    /// What the whole state has, where it was captured.
    fn size(&self) -> Option<Size> {
        match &self.source {
            Source::State(capture) => Some(capture.pages.size()),
            Source::Changed(_) => None,
        }
    }

    /// What of the state could not be loaded, if anything.
    pub fn broken(&self) -> Option<&str> {
        match &self.source {
            Source::State(capture) => capture.pages.broken().map(|broken| broken.what.as_str()),
            Source::Changed(_) => None,
        }
    }
}

/// How checkpoints are made and kept.
#[derive(Clone, Copy, Debug, Default)]
pub struct Policy {
    pub mode: Mode,
    pub keep: Keep,
}

/// The checkpoints of one data folder.
pub struct Checkpoints {
    disk: Arc<dyn Disk>,
    manifest: Manifest,
    policy: Policy,
    staging: Option<Staging>,
    /// Files are read back after they were written.
    proves: bool,
    /// Of the state so many bytes may be in memory; cold pages are read from the files.
    memory: Option<u64>,
    /// The files that were last opened for that.
    open: Option<Arc<lazy::Chain>>,
}

impl Checkpoints {
    /// Reads the manifest, or begins with an empty one in an empty folder, and counts this start. `least_boot` is a
    /// lower bound for the boot number.
    pub fn open(disk: Arc<dyn Disk>, least_boot: u64, policy: Policy) -> Result<Self> {
        let mut all = Self::open_shards(vec![disk], least_boot, policy)?;
        Ok(all.swap_remove(0))
    }

    /// Those of all shards of a server. The first one notes the number of this start: a sync for each would keep a server with many
    /// shards waiting.
    pub fn open_shards(
        disks: Vec<Arc<dyn Disk>>,
        least_boot: u64,
        policy: Policy,
    ) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for disk in disks {
            disk.create_folder(FOLDER).map_err(io_error(FOLDER))?;
            let manifest = Manifest::read_or_begin(disk.as_ref())?;
            all.push((disk, manifest));
        }
        let last = all.iter().map(|(_, manifest)| manifest.boot).max();
        let boot = least_boot.max(last.unwrap_or_default() + 1);
        let opened = all.into_iter().enumerate();
        let opened = opened.map(|(at, (disk, mut manifest))| {
            // No server has started on it yet: it may have no manifest.
            let is_new = std::mem::replace(&mut manifest.boot, boot) == 0;
            if at == 0 || is_new {
                manifest.write(disk.as_ref())?;
            }
            Ok(Self::of(disk, manifest, policy))
        });
        opened.collect()
    }

    /// A folder of a new lineage, which no server has used yet.
    pub fn begin(disk: Arc<dyn Disk>, lineage: Lineage, policy: Policy) -> Result<Self> {
        disk.create_folder(FOLDER).map_err(io_error(FOLDER))?;
        let mut manifest = Manifest::read(disk.as_ref())?;
        manifest.lineage = lineage;
        Ok(Self::of(disk, manifest, policy))
    }

    fn of(disk: Arc<dyn Disk>, manifest: Manifest, policy: Policy) -> Self {
        Self {
            disk,
            manifest,
            policy,
            staging: None,
            proves: false,
            memory: None,
            open: None,
        }
    }

    /// From now on files are read back after they were written, or not any more. A state can be served before it is loaded
    /// only if all of its files were.
    pub fn prove(&mut self, yes: bool) {
        self.proves = yes;
    }

    /// From now on only so many bytes of the state are to be in memory, and cold pages are read from the newest checkpoint. `rest`: what
    /// the state is being loaded by.
    pub fn serve_cold(&mut self, memory: u64, rest: Option<&lazy::Rest>) {
        self.memory = Some(memory);
        self.open = rest.map(|rest| rest.chain().clone());
    }

    /// The files that have the state as it was at the newest checkpoint, and its index. `None` where nobody reads them, or they
    /// can't be relied on: then those from before go on to serve.
    pub fn cold_files(&mut self) -> Option<(Arc<dyn PageSource>, Index)> {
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

    /// The newest checkpoint; the default if there is none.
    pub fn newest(&self) -> SnapshotMeta {
        let newest = self.manifest.files.last();
        newest.map(|file| file.meta.clone()).unwrap_or_default()
    }

    /// Loads the state that the manifest names: an empty one if there is none.
    pub fn load(&self, threads: usize) -> Result<Loaded> {
        let manifest = &self.manifest;
        restore::load(
            self.disk.as_ref(),
            manifest.lineage,
            &manifest.chain(),
            threads,
        )
    }

    /// The same state, of which most may still have to be loaded, and only so many bytes are to be in memory.
    pub fn load_later(&self, threads: usize, memory: Option<u64>) -> Result<Loaded> {
        let manifest = &self.manifest;
        let began = Instant::now();
        let (disk, lineage) = (self.disk.as_ref(), manifest.lineage);
        match lazy::open(disk, lineage, &manifest.chain(), memory)? {
            Some(lazy::Later { machine, rest }) => Ok(Loaded {
                machine,
                full: began.elapsed(),
                bytes_read: rest.bytes_read(),
                rest: Some(rest),
                ..Loaded::default()
            }),
            None => self.load(threads),
        }
    }

    /// Writes a captured state as planned and makes it the one to restart from; returns its file. One that is not
    /// newer than the newest changes nothing.
    pub fn write(
        &mut self,
        meta: &SnapshotMeta,
        captured: &Captured,
        plan: Plan,
        time_ms: u64,
    ) -> Result<Option<FileRef>> {
        self.write_at(meta, captured, plan, time_ms, None)
    }

    /// The same, at a pace.
    pub fn write_at(
        &mut self,
        meta: &SnapshotMeta,
        captured: &Captured,
        plan: Plan,
        time_ms: u64,
        pace: Option<&Pace>,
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
            pace,
        );
        if let Some(what) = captured.broken() {
            return Err(refused(&name, what));
        }
        let file = written?;
        self.commit(file.clone(), lineage, 0)?;
        Ok(Some(file))
    }

    /// Writes a file that nothing refers to yet, durably. `size`: of the whole state, where it is known.
    fn put(
        &self,
        mut file: FileRef,
        lineage: Lineage,
        size: Option<Size>,
        pages: Chosen<'_>,
        pace: Option<&Pace>,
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
        let written = file::write(disk, &file.name, &header, pages, pace)?;
        (file.bytes, file.pages) = (written.bytes, written.pages);
        file.proved = size.filter(|_| self.proves);
        if file.proved.is_some() {
            file::read_back(disk, &file.name, pages, pace)?;
        }
        disk.sync_folder(FOLDER).map_err(io_error(FOLDER))?;
        Ok(file)
    }

    /// Lets the manifest name a file that is durable.
    fn commit(&mut self, file: FileRef, lineage: Lineage, installed: u64) -> Result<()> {
        let mut manifest = self.manifest.clone();
        if manifest.lineage != lineage {
            manifest.lineage = lineage;
            manifest.files.clear();
        }
        manifest.files.push(file);
        manifest.installed_total += installed;
        manifest.retain(self.policy.keep);
        if planted(Bug::InputsRemovedBeforeManifest) {
            let before = std::mem::replace(&mut self.manifest, manifest.clone());
            self.remove_unreferenced()?;
            self.manifest = before;
        }
        manifest.write(self.disk.as_ref())?;
        self.manifest = manifest;
        self.remove_unreferenced()
    }

    /// Removes the checkpoint files that the manifest does not name. Only to be called when the manifest has proved to be
    /// the right one: its chain was loaded and the log continues it, or this server wrote it.
    pub fn remove_unreferenced(&self) -> Result<()> {
        let files = self.disk.list(FOLDER).map_err(io_error(FOLDER))?;
        let ours = files.iter().filter(|file| file.ends_with(".ckp"));
        for file in ours.map(|file| format!("{FOLDER}/{file}")) {
            if !self.manifest.files.iter().any(|kept| kept.name == file) {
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

/// The state whose pages came of this file.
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
