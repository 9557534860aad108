//! A data folder out of an archive alone.
//!
//! Nothing is loaded on the way: the checkpoint files come as they are, but for their headers, which get the new lineage;
//! the log after them is written as a server writes it. So a restore takes as long as the download, and the server that
//! starts on the folder comes back as from a crash, and verifies the whole state then.
//!
//! Several shards go back to the newest global snapshot that all of them can reach, into one folder.
//!
//! The last entry of the log is new: it says who belongs to the restored cluster, which has no name yet. The same archive,
//! point and members give the same folder, so every server can be restored by itself, at the same time.

pub use super::catalog::clusters;
use super::plan::{self, Plan, Source};
pub use super::stock::{Stock, newest_snapshot, stocks};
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

/// Objects that are fetched at the same time: the way there is long, and each costs little.
pub const AT_ONCE: usize = 8;

/// Which cluster of an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Which {
    /// There must be no other.
    Only,
    /// The one that was archived last.
    Newest,
    Named(ClusterId),
}

/// What is to be restored.
#[derive(Clone, Debug)]
pub struct Wanted {
    pub cluster: Which,
    pub point: Point,
    /// Who shall vote; `None`: those who did.
    pub voters: Option<BTreeSet<ServerId>>,
}

impl Wanted {
    /// This can't be had, because of `what`; that point of that cluster can.
    pub(super) fn incomplete(&self, what: String, cluster: Which, point: Point) -> ArchiveError {
        let mut left = Box::new(self.clone());
        (left.cluster, left.point) = (cluster, point);
        ArchiveError::Incomplete { what, left }
    }

    /// Cluster and point, as `strata restore` is told them.
    pub fn flags(&self) -> String {
        let to = match self.point {
            Point::Latest => "--to latest".into(),
            Point::Index(index) => format!("--to {index}"),
            Point::Time(time_ms) => format!("--to @{time_ms}"),
        };
        match self.cluster {
            Which::Only => to,
            Which::Newest => format!("--cluster newest {to}"),
            Which::Named(name) => format!("--cluster {name} {to}"),
        }
    }
}

#[deprecated(note = "it is called RestoredCluster")]
pub type Restored = RestoredCluster;

/// What was restored.
#[derive(Clone, Debug, PartialEq)]
pub struct RestoredCluster {
    pub cluster: ClusterId,
    /// The global snapshot that several shards went back to; 0: there is one shard.
    pub snapshot: u64,
    pub index: Index,
    pub term: Term,
    pub lineage: Lineage,
    /// Index of the checkpoint that the log follows.
    pub checkpoint: Index,
    pub members: Membership,
    pub bytes: u64,
    /// The same of each shard but the first.
    pub other_shards: Vec<RestoredCluster>,
    /// What is damaged in the archive, and was not needed.
    pub left_out: Vec<String>,
}

/// Restores into a folder, which is made if it is missing and must hold no data.
pub fn restore_folder(
    objects: &dyn Objects,
    wanted: &Wanted,
    out: &Path,
) -> Result<RestoredCluster> {
    let about = |error: OfflineError| ArchiveError::Refused(format!("{}: {error}", out.display()));
    if out.is_dir() {
        let found = RealDisk::open_shared(out).map_err(|error| about(error.into()))?;
        offline::must_be_free(&found).map_err(about)?;
    }
    restore_onto(objects, wanted, || {
        let into = RealDisk::open_exclusive(out).map_err(|error| about(error.into()))?;
        Ok(Arc::new(into))
    })
}

/// Restores onto a disk that holds no data.
pub fn restore(
    objects: &dyn Objects,
    wanted: &Wanted,
    into: Arc<dyn Disk>,
) -> Result<RestoredCluster> {
    restore_onto(objects, wanted, || Ok(into.clone()))
}

/// Nothing is opened before it is certain that there is something to put in.
fn restore_onto(
    objects: &dyn Objects,
    wanted: &Wanted,
    open: impl Fn() -> Result<Arc<dyn Disk>>,
) -> Result<RestoredCluster> {
    let (restored, left_out) = plan::follow(objects, wanted, |plan| {
        let into = open()?;
        offline::must_be_free(into.as_ref())
            .map_err(|error| ArchiveError::Refused(error.to_string()))?;
        plan.fetch(objects, wanted, into)
    })?;
    Ok(RestoredCluster {
        left_out,
        ..restored
    })
}

/// Has `restore` go on with what is left wherever something is missing; `lost` hears what that is.
pub fn accepting_loss<T>(
    wanted: &Wanted,
    mut lost: impl FnMut(String),
    restore: impl Fn(&Wanted) -> Result<T>,
) -> Result<T> {
    let mut wanted = wanted.clone();
    loop {
        match restore(&wanted) {
            Err(ArchiveError::Incomplete { what, left }) => {
                lost(what);
                wanted = *left;
            }
            restored => return restored,
        }
    }
}

impl Plan {
    /// Fetches everything and writes the folder.
    fn fetch(
        &self,
        objects: &dyn Objects,
        wanted: &Wanted,
        into: Arc<dyn Disk>,
    ) -> Result<RestoredCluster> {
        let log = |shard, source, log: &mut DeltaLog| {
            let restored = Source::fetch_log(source, objects, wanted, self.cluster, shard, log)?;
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
        wanted: &Wanted,
        cluster: ClusterId,
        shard: ShardId,
        log: &mut DeltaLog,
    ) -> Result<RestoredCluster> {
        let tip = match self.chain.last() {
            Some(last) => last.file.meta.clone(),
            None => return Err(ArchiveError::corrupt("manifest", "a chain without files")),
        };
        let begin = Some((tip.index, tip.term));
        log.append_to(shard, begin, &[], None, 0)?;
        let mut end = (tip.index, tip.term);
        let mut members = tip.members;
        let mut bytes = 0;
        for some in self.log.chunks(AT_ONCE) {
            let read = in_parallel(some, AT_ONCE, |object| self.stock.fetch(objects, object))?;
            bytes += read
                .iter()
                .map(|(_, bytes)| bytes.len() as u64)
                .sum::<u64>();
            for (_, mut piece) in read.into_iter().flat_map(|(pieces, _)| pieces) {
                let wanted = end.0 + 1..=self.index;
                piece.entries.retain(|entry| wanted.contains(&entry.index));
                for entry in &piece.entries {
                    end = follow(end, entry)?;
                    if entry.kind == EntryKind::Config {
                        members = read_members(entry)?;
                    }
                }
                log.append_to(shard, None, &piece.entries, None, piece.time_ms)?;
            }
        }
        let members = settle(members, wanted.voters.as_ref());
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
        log.append_to(shard, None, &[last], Some(state), crate::server::now_ms())?;
        // Not the same as of another cluster that had come as far, nor as for other members.
        let for_whom = xxhash_rust::xxh3::xxh3_64(&members.encode());
        let origin = Lineage(self.stock.manifest.lineage.0 ^ cluster.0 ^ for_whom);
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

    /// Writes the checkpoint files, and the manifest that makes the folder whole; returns their bytes.
    fn fetch_files(&self, objects: &dyn Objects, into: &dyn Disk, lineage: Lineage) -> Result<u64> {
        into.create_folder(checkpoint::FOLDER)
            .map_err(io_error(checkpoint::FOLDER))?;
        let mut files = Vec::new();
        let mut jobs = Vec::new();
        for archived in &self.chain {
            let mut file = archived.file.clone();
            file.meta.members = settle(file.meta.members, None);
            into.create(&file.name).map_err(io_error(&file.name))?;
            let mut offset = 0;
            for part in 0..archived.parts.len() {
                jobs.push((files.len(), part, offset));
                offset += archived.parts[part].bytes;
            }
            if offset != file.bytes {
                let what = format!("{offset} bytes of parts, not {}", file.bytes);
                return Err(ArchiveError::corrupt(&file.name, what));
            }
            files.push((file, AtomicUsize::new(archived.parts.len())));
        }
        in_parallel(&jobs, AT_ONCE, |&(at, part, offset)| {
            let (file, left) = &files[at];
            let mut bytes = Vec::from(self.chain[at].read(objects, &self.stock.shard, part)?);
            if part == 0 {
                replace_header(&file.name, &mut bytes, &file.header(lineage))?;
            }
            let written = into.open(&file.name).and_then(|mut open| {
                open.write_at(offset, &bytes)?;
                // Whoever writes the last part makes all of them durable.
                match left.fetch_sub(1, Ordering::AcqRel) {
                    1 => open.sync(),
                    _ => Ok(()),
                }
            });
            Ok::<_, ArchiveError>(written.map_err(io_error(&file.name))?)
        })?;
        into.sync_folder(checkpoint::FOLDER)
            .map_err(io_error(checkpoint::FOLDER))?;
        let mut manifest = checkpoint::Manifest::read(into)?;
        manifest.lineage = lineage;
        manifest.files = files.into_iter().map(|(file, _)| file).collect();
        manifest.write(into)?;
        Ok(manifest.files.iter().map(|file| file.bytes).sum())
    }
}

/// The entry must be the next one.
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

/// Who belongs to the restored cluster. A change that was under way is as good as done; the cluster gets a name of its own,
/// and its servers are where their configurations say.
fn settle(members: Membership, voters: Option<&BTreeSet<ServerId>>) -> Membership {
    match voters {
        Some(voters) => Membership::of(voters.iter().copied()),
        None => Membership {
            learners: &members.learners - &members.voters,
            ..Membership::of(members.voters)
        },
    }
}
