//! Offline operations on a stopped server's data directory: inspect, verify and point-in-time restore.
//!
//! These operations never write to the source directory. They lock it, so no server can start on it in the meantime.

mod restore;
#[cfg(test)]
mod tests;
mod verify;

pub use restore::{Point, Restored, restore_dir};
pub(crate) use restore::{ensure_empty, next_lineage};
pub use verify::{Finding, verify};

use crate::checkpoint::file::Reader;
use crate::checkpoint::{CheckpointError, FileRef, Manifest, leftover};
use crate::disk::{Disk, RealDisk};
use crate::log::{self, LogError, Replayed, SegmentInfo};
use crate::shards::Layout;
use crate::shards::data_dir::{self, ShardDirError};
use crate::store::StoreError;
use crate::store::owner::{self, OwnerError};
use crate::types::{ClusterId, ServerId};
use std::fmt::Write;
use std::io;
use std::path::Path;

#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Owner(#[from] OwnerError),
    #[error(transparent)]
    Shards(#[from] ShardDirError),
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An I/O error in the data directory.
    #[error(transparent)]
    Directory(#[from] io::Error),
    /// An error that names its directory, for operations that involve two.
    #[error("{directory}: {source}")]
    In {
        /// Path of the directory.
        directory: String,
        source: Box<OfflineError>,
    },
    #[error("{0}")]
    NotPossible(String),
}

/// The contents of a data directory.
pub struct Contents {
    /// The server that owns the directory, if any.
    pub server: Option<ServerId>,
    /// The cluster ID, if one has been assigned.
    pub cluster: Option<ClusterId>,
    pub manifest: Manifest,
    /// The number of blocks and pages in each checkpoint file.
    pub blocks: Vec<(usize, u64)>,
    pub log: Vec<SegmentInfo>,
    pub archive: Vec<SegmentInfo>,
    pub layout: Layout,
    /// The contents of each shard after the first.
    pub other_shards: Vec<Contents>,
}

/// Opens a stopped server's data directory for reading.
pub fn open(directory: &Path) -> io::Result<RealDisk> {
    if !directory.is_dir() {
        let what = if directory.exists() {
            "not a directory"
        } else {
            "no such directory"
        };
        return Err(io::Error::new(io::ErrorKind::NotFound, what));
    }
    RealDisk::open_shared(directory)
}

/// Reads the manifest, and fails if there is none.
fn manifest(disk: &dyn Disk) -> Result<Manifest, OfflineError> {
    match (Manifest::find(disk)?, leftover(disk)?) {
        (Some(manifest), _) => Ok(manifest),
        (None, Some(found)) => Err(CheckpointError::NoManifest { found }.into()),
        (None, None) => Err(OfflineError::NotPossible(
            "not a strata data directory: it has no MANIFEST".into(),
        )),
    }
}

/// Reads a summary of a data directory.
pub fn inspect(disk: &dyn Disk) -> Result<Contents, OfflineError> {
    let layout = data_dir::read(disk)?;
    let others = layout.all().skip(1);
    let others = others.map(|shard| inspect_shard(&data_dir::view_shard(disk, shard)));
    let others = others.collect::<Result<_, _>>()?;
    Ok(Contents {
        layout,
        other_shards: others,
        ..inspect_shard(disk)?
    })
}

fn inspect_shard(disk: &dyn Disk) -> Result<Contents, OfflineError> {
    let manifest = manifest(disk)?;
    let mut blocks = Vec::new();
    for file in &manifest.files {
        let reader = Reader::open(disk, &file.name)?;
        blocks.push((reader.blocks.len(), reader.pages));
    }
    let log = segments(disk, log::DIR)?;
    let newest = manifest.files.last();
    let logged = log.iter().rev().find_map(|segment| segment.cluster);
    Ok(Contents {
        server: owner::read(disk)?,
        cluster: logged.or(newest.and_then(|file| file.meta.members.cluster)),
        manifest,
        blocks,
        log,
        archive: segments(disk, log::ARCHIVE)?,
        layout: Layout::default(),
        other_shards: Vec::new(),
    })
}

/// Summarizes the segments in a directory. A missing directory has none.
fn segments(disk: &dyn Disk, directory: &str) -> Result<Vec<SegmentInfo>, LogError> {
    match log::inspect(disk, directory) {
        Err(LogError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
            Ok(Vec::new())
        }
        other => other,
    }
}

/// Replays the whole log, including archived segments.
fn whole_log(disk: &dyn Disk, shards: usize, threads: usize) -> Result<Vec<Replayed>, LogError> {
    let mut directories = vec![log::ARCHIVE, log::DIR];
    directories.retain(|directory| disk.list(directory).is_ok());
    log::replay(disk, &directories, shards, threads)
}

/// Joins the items with commas, or returns `none` if there are none.
fn join_or_none(items: impl Iterator<Item = String>) -> String {
    let all = items.reduce(|all, next| all + ", " + &next);
    all.unwrap_or_else(|| "none".into())
}

impl Contents {
    /// Formats the contents for display.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        let name = |name: Option<String>| name.unwrap_or_else(|| "none yet".into());
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "server {}, cluster {}",
            name(self.server.map(|server| server.to_string())),
            name(self.cluster.map(|cluster| cluster.to_string()))
        );
        if !self.other_shards.is_empty() {
            let _ = writeln!(text, "{}", self.layout);
        }
        self.describe_checkpoints(&mut text);
        for (shard, contents) in self.layout.all().skip(1).zip(&self.other_shards) {
            let _ = writeln!(text, "\nshard {}", shard.0);
            contents.describe_checkpoints(&mut text);
        }
        let _ = writeln!(
            text,
            "\n{:<36} {:>12} {:>9} {:>21} {:>8}",
            "segment", "bytes", "records", "entries", "torn"
        );
        for segment in self.archive.iter().chain(&self.log) {
            let _ = writeln!(
                text,
                "{:<36} {:>12} {:>9} {:>21} {:>8}",
                segment.name,
                segment.bytes,
                segment.records,
                entries(segment, self.layout.shards() > 1),
                segment.torn_bytes
            );
        }
        text
    }

    fn describe_checkpoints(&self, text: &mut String) {
        let manifest = &self.manifest;
        let _ = writeln!(
            text,
            "boot {}, lineage {}, {} snapshots installed\nchain: {}\n",
            manifest.boot,
            manifest.lineage,
            manifest.installed_total,
            join_or_none(manifest.chain().iter().map(FileRef::describe))
        );
        let _ = writeln!(
            text,
            "{:<8} {:>10} {:>10} {:>6} {:>12} {:>8} {:>7}  root",
            "kind", "base", "index", "term", "bytes", "pages", "blocks"
        );
        for (file, (blocks, pages)) in manifest.files.iter().zip(&self.blocks) {
            let kind = match file.base {
                0 => "full".to_owned(),
                _ => format!("L{}", file.level),
            };
            let _ = writeln!(
                text,
                "{kind:<8} {:>10} {:>10} {:>6} {:>12} {pages:>8} {blocks:>7}  {}",
                file.base, file.meta.index, file.meta.term, file.bytes, file.root
            );
        }
    }
}

/// Formats a segment's entry range as `1..=50`, or by shard as `0: 1..=50, 2: 3..=9`.
fn entries(segment: &SegmentInfo, by_shard: bool) -> String {
    let shards = segment.of_shards.iter();
    join_or_none(shards.map(|(shard, (low, high))| {
        if by_shard {
            format!("{}: {low}..={high}", shard.0)
        } else {
            format!("{low}..={high}")
        }
    }))
}
