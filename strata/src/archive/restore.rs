//! Restores a data directory from an archive alone.
//!
//! The state is not loaded during a restore. Checkpoint files are copied unchanged except for their headers, which get
//! the new lineage, and the log after them is written as a server would write it. A restore therefore takes about as
//! long as the download. The server that starts on the directory recovers as it would after a crash, and verifies the
//! whole state then.
//!
//! Several shards are restored into one directory, to the newest global snapshot that all of them can reach.
//!
//! The restore appends one entry with the membership of the restored cluster, which has no ID yet. The same archive,
//! target and members always give the same directory, so the servers can be restored independently and concurrently.

pub use super::catalog::clusters;
pub use super::inventory::{Inventory, inventories, newest_snapshot};
use super::plan::{self, Plan, Source};
use super::{ArchiveError, Objects, Result};
use crate::checkpoint::file::replace_header;
use crate::checkpoint::{self, io_error};
use crate::disk::{Disk, RealDisk};
use crate::log::DeltaLog;
use crate::offline::{self, OfflineError, Point};
use crate::parallel::in_parallel;
use crate::store;
use crate::types::{
    ClusterId, Entry, EntryKind, HardState, Index, Lineage, Membership, ServerId, ShardId, Term,
};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Number of objects fetched concurrently. Latency is high and each request is cheap.
pub const MAX_CONCURRENT_FETCHES: usize = 8;

/// Selects a cluster in an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterSelector {
    /// The only cluster. Fails if there are several.
    Only,
    /// The most recently archived cluster.
    Newest,
    Named(ClusterId),
}

/// The target of a restore.
#[derive(Clone, Debug)]
pub struct RestoreTarget {
    pub cluster: ClusterSelector,
    pub point: Point,
    /// The voters of the restored cluster, or `None` to keep the original ones.
    pub voters: Option<BTreeSet<ServerId>>,
}

impl RestoreTarget {
    /// Returns the error for a target that cannot be restored because of `what`, with `cluster` and `point` as the
    /// alternative.
    pub(super) fn incomplete(
        &self,
        what: String,
        cluster: ClusterSelector,
        point: Point,
    ) -> ArchiveError {
        let mut left = Box::new(self.clone());
        (left.cluster, left.point) = (cluster, point);
        ArchiveError::Incomplete { what, left }
    }

    /// Formats the cluster and point as flags for `strata restore`.
    pub fn flags(&self) -> String {
        let to = match self.point {
            Point::Latest => "--to latest".into(),
            Point::Index(index) => format!("--to {index}"),
            Point::Time(time_ms) => format!("--to @{time_ms}"),
        };
        match self.cluster {
            ClusterSelector::Only => to,
            ClusterSelector::Newest => format!("--cluster newest {to}"),
            ClusterSelector::Named(name) => format!("--cluster {name} {to}"),
        }
    }
}

/// A summary of a completed restore.
#[derive(Clone, Debug, PartialEq)]
pub struct RestoredCluster {
    pub cluster: ClusterId,
    /// The global snapshot that was restored, or 0 if there is only one shard.
    pub snapshot: u64,
    pub index: Index,
    pub term: Term,
    pub lineage: Lineage,
    /// Index of the checkpoint that the log follows.
    pub checkpoint: Index,
    pub members: Membership,
    pub bytes: u64,
    /// The summaries of the shards after the first.
    pub other_shards: Vec<RestoredCluster>,
    /// Damaged objects in the archive that the restore did not need.
    pub left_out: Vec<String>,
}

/// Restores into a directory, which is created if necessary and must hold no data.
pub fn restore_dir(
    objects: &dyn Objects,
    target: &RestoreTarget,
    out: &Path,
) -> Result<RestoredCluster> {
    let with_path =
        |error: OfflineError| ArchiveError::Refused(format!("{}: {error}", out.display()));
    if out.is_dir() {
        let found = RealDisk::open_shared(out).map_err(|error| with_path(error.into()))?;
        offline::ensure_empty(&found).map_err(with_path)?;
    }
    restore_onto(objects, target, || {
        let into = RealDisk::open_exclusive(out).map_err(|error| with_path(error.into()))?;
        Ok(Arc::new(into))
    })
}

/// Restores onto a disk that holds no data.
pub fn restore(
    objects: &dyn Objects,
    target: &RestoreTarget,
    into: Arc<dyn Disk>,
) -> Result<RestoredCluster> {
    restore_onto(objects, target, || Ok(into.clone()))
}

/// Restores onto the disk that `open` returns. It is called only once there is a state to restore.
fn restore_onto(
    objects: &dyn Objects,
    target: &RestoreTarget,
    open: impl Fn() -> Result<Arc<dyn Disk>>,
) -> Result<RestoredCluster> {
    let (restored, left_out) = plan::follow(objects, target, |plan| {
        let into = open()?;
        offline::ensure_empty(into.as_ref())
            .map_err(|error| ArchiveError::Refused(error.to_string()))?;
        plan.fetch(objects, target, into)
    })?;
    Ok(RestoredCluster {
        left_out,
        ..restored
    })
}

/// Calls `restore`, falling back to the remaining state whenever data is missing. Each loss is reported to `lost`.
pub fn accepting_loss<T>(
    target: &RestoreTarget,
    mut lost: impl FnMut(String),
    restore: impl Fn(&RestoreTarget) -> Result<T>,
) -> Result<T> {
    let mut target = target.clone();
    loop {
        match restore(&target) {
            Err(ArchiveError::Incomplete { what, left }) => {
                lost(what);
                target = *left;
            }
            restored => return restored,
        }
    }
}

impl Plan {
    /// Downloads all objects and writes the data directory.
    fn fetch(
        &self,
        objects: &dyn Objects,
        target: &RestoreTarget,
        into: Arc<dyn Disk>,
    ) -> Result<RestoredCluster> {
        let log = |shard, source, log: &mut DeltaLog| {
            let restored = Source::fetch_log(source, objects, target, self.cluster, shard, log)?;
            Ok((source, restored))
        };
        let files = |part: Arc<dyn Disk>, (source, restored): (&Source, RestoredCluster)| {
            let files = source.fetch_files(objects, part.as_ref(), restored.lineage)?;
            Ok::<_, ArchiveError>(RestoredCluster {
                snapshot: self.snapshot,
                bytes: restored.bytes + files,
                ..restored
            })
        };
        let mut restored = store::make(&into, &self.layout, &self.shards, log, files)?;
        let other_shards = restored.split_off(1);
        Ok(RestoredCluster {
            other_shards,
            ..restored.remove(0)
        })
    }
}

impl Source {
    /// Appends the log of a shard, without a sync.
    fn fetch_log(
        &self,
        objects: &dyn Objects,
        target: &RestoreTarget,
        cluster: ClusterId,
        shard: ShardId,
        log: &mut DeltaLog,
    ) -> Result<RestoredCluster> {
        let tip = match self.chain.last() {
            Some(last) => last.file.meta.clone(),
            None => return Err(ArchiveError::corrupt("manifest", "a chain without files")),
        };
        let begin = Some((tip.index, tip.term));
        log.append(shard, begin, &[], None, 0)?;
        let mut end = (tip.index, tip.term);
        let mut members = tip.members;
        let mut bytes = 0;
        for batch in self.log.chunks(MAX_CONCURRENT_FETCHES) {
            let read = in_parallel(batch, MAX_CONCURRENT_FETCHES, |object| {
                self.inventory.fetch(objects, object)
            })?;
            bytes += read
                .iter()
                .map(|(_, bytes)| bytes.len() as u64)
                .sum::<u64>();
            for (_, mut chunk) in read.into_iter().flat_map(|(chunks, _)| chunks) {
                let needed = end.0 + 1..=self.index;
                chunk.entries.retain(|entry| needed.contains(&entry.index));
                for entry in &chunk.entries {
                    end = follow(end, entry)?;
                    if entry.kind == EntryKind::Config {
                        members = read_members(entry)?;
                    }
                }
                log.append(shard, None, &chunk.entries, None, chunk.time_ms)?;
            }
        }
        let members = restored_membership(members, target.voters.as_ref());
        let (index, term) = (end.0 + 1, end.1 + 1);
        let last = Entry {
            term,
            index,
            kind: EntryKind::Config,
            data: members.encode(),
        };
        let state = HardState {
            term,
            vote: None,
            commit: index,
        };
        log.append(shard, None, &[last], Some(state), crate::server::now_ms())?;
        // The lineage must differ from that of another cluster at the same index, and from a restore with other
        // members.
        let members_hash = xxhash_rust::xxh3::xxh3_64(&members.encode());
        let origin = Lineage(self.inventory.manifest.lineage.0 ^ cluster.0 ^ members_hash);
        Ok(RestoredCluster {
            cluster,
            snapshot: 0,
            index: end.0,
            term: end.1,
            lineage: offline::next_lineage(origin, end.0, end.1),
            checkpoint: tip.index,
            members,
            bytes,
            other_shards: Vec::new(),
            left_out: Vec::new(),
        })
    }

    /// Writes the checkpoint files and then the manifest, which completes the directory. Returns the files' total size.
    fn fetch_files(&self, objects: &dyn Objects, into: &dyn Disk, lineage: Lineage) -> Result<u64> {
        into.create_dir(checkpoint::DIR)
            .map_err(io_error(checkpoint::DIR))?;
        let mut files = Vec::new();
        let mut jobs = Vec::new();
        for archived in &self.chain {
            let mut file = archived.file.clone();
            file.meta.members = restored_membership(file.meta.members, None);
            into.create(&file.name).map_err(io_error(&file.name))?;
            let mut offset = 0;
            for (index, part) in archived.parts.iter().enumerate() {
                jobs.push((files.len(), index, offset));
                offset += part.bytes;
            }
            if offset != file.bytes {
                let what = format!("{offset} bytes of parts, not {}", file.bytes);
                return Err(ArchiveError::corrupt(&file.name, what));
            }
            files.push((file, AtomicUsize::new(archived.parts.len())));
        }
        in_parallel(&jobs, MAX_CONCURRENT_FETCHES, |&(at, part, offset)| {
            let (file, left) = &files[at];
            let mut bytes = Vec::from(self.chain[at].read(objects, &self.inventory.shard, part)?);
            if part == 0 {
                replace_header(&file.name, &mut bytes, &file.header(lineage))?;
            }
            let written = into.open(&file.name).and_then(|mut open| {
                open.write_at(offset, &bytes)?;
                // The thread that writes the last part syncs the whole file.
                match left.fetch_sub(1, Ordering::AcqRel) {
                    1 => open.sync(),
                    _ => Ok(()),
                }
            });
            Ok::<_, ArchiveError>(written.map_err(io_error(&file.name))?)
        })?;
        into.sync_dir(checkpoint::DIR)
            .map_err(io_error(checkpoint::DIR))?;
        let mut manifest = checkpoint::Manifest::read(into)?;
        manifest.lineage = lineage;
        manifest.files = files.into_iter().map(|(file, _)| file).collect();
        manifest.write(into)?;
        Ok(manifest.files.iter().map(|file| file.bytes).sum())
    }
}

/// Checks that `entry` directly follows `end`, and returns its position.
fn follow(end: (Index, Term), entry: &Entry) -> Result<(Index, Term)> {
    if entry.index != end.0 + 1 || entry.term < end.1 {
        let what = format!(
            "entry {} of term {} follows {} of term {}",
            entry.index, entry.term, end.0, end.1
        );
        return Err(ArchiveError::corrupt("log", what));
    }
    Ok((entry.index, entry.term))
}

fn read_members(entry: &Entry) -> Result<Membership> {
    postcard::from_bytes(&entry.data)
        .map_err(|error| ArchiveError::corrupt("log", format!("entry {}: {error}", entry.index)))
}

/// Returns the membership of the restored cluster. A joint membership is completed. The cluster ID and the addresses
/// are dropped: the cluster gets a new ID, and its servers use their configured addresses.
fn restored_membership(members: Membership, voters: Option<&BTreeSet<ServerId>>) -> Membership {
    match voters {
        Some(voters) => Membership::from_voters(voters.iter().copied()),
        None => Membership {
            learners: &members.learners - &members.voters,
            ..Membership::from_voters(members.voters)
        },
    }
}
