//! Point-in-time restore into a new data directory.
//!
//! A restore loads the newest restore point at or before the target index or time, and replays the log, including
//! archived segments, up to the target. The new directory starts a new lineage, so that its files cannot mix with those
//! of the original history. It belongs to no server or cluster yet. To restore a cluster, give a majority of its
//! servers a copy. The others can start with empty directories.

use super::{OfflineError, join_or_none, manifest, whole_log};
use crate::checkpoint::chain::Plan;
use crate::checkpoint::{Captured, Checkpoints, Manifest, Policy, leftover, restore as load};
use crate::disk::{Disk, RealDisk};
use crate::log::{self, DeltaLog, Replayed};
use crate::machine::Machine;
use crate::shards::{Layout, data_dir};
use crate::store;
use crate::types::{HardState, Index, Lineage, Membership, SnapshotMeta, StateChecksum, Term};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The target of a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// The last entry known to be committed.
    Latest,
    Index(Index),
    /// The last state written at or before this Unix time in milliseconds.
    Time(u64),
}

/// A summary of a completed restore.
#[derive(Debug)]
pub struct Restored {
    pub index: Index,
    pub term: Term,
    pub root: StateChecksum,
    pub checkpoint: Index,
    pub replayed: u64,
    pub keys: u64,
    pub lineage: Lineage,
    pub bytes: u64,
    /// The summaries of the shards after the first.
    pub other_shards: Vec<Restored>,
}

/// A reconstructed state and its metadata.
struct Rebuilt {
    machine: Machine,
    meta: SnapshotMeta,
    lineage: Lineage,
    /// The index of the restore point that it was built on.
    checkpoint: Index,
}

/// Restores a state from the data directory `from` into the directory `out`, which is created if necessary.
pub fn restore_dir(
    from: &Path,
    out: &Path,
    point: Point,
    threads: usize,
) -> Result<Restored, OfflineError> {
    let in_directory = |directory: &Path| {
        let directory = directory.display().to_string();
        move |error: OfflineError| OfflineError::In {
            directory,
            source: Box::new(error),
        }
    };
    let source = super::open(from).map_err(|error| in_directory(from)(error.into()))?;
    if absolute_path(out).starts_with(absolute_path(from)) {
        let what = "inside the directory to restore from; choose another one";
        return Err(in_directory(out)(OfflineError::NotPossible(what.into())));
    }
    if out.is_dir() {
        let found = RealDisk::open_shared(out).map_err(|error| in_directory(out)(error.into()))?;
        ensure_empty(&found).map_err(in_directory(out))?;
    }
    // Create nothing until it is certain that there is a state to restore.
    let layout = data_dir::read(&source).map_err(|error| in_directory(from)(error.into()))?;
    let rebuilt = rebuild_all(&source, &layout, point, threads).map_err(in_directory(from))?;
    let into = RealDisk::open_exclusive(out).map_err(|error| in_directory(out)(error.into()))?;
    write_all(Arc::new(into), &layout, rebuilt).map_err(in_directory(out))
}

/// Returns the absolute path, with symbolic links resolved as far as the path exists.
fn absolute_path(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let known = path
        .ancestors()
        .find_map(|ancestor| Some((ancestor, ancestor.canonicalize().ok()?)));
    match known {
        Some((ancestor, canonical)) => canonical.join(path.strip_prefix(ancestor).unwrap_or(&path)),
        None => path,
    }
}

/// Restores a state of one simulated disk into another, which must hold no data.
#[cfg(test)]
pub(super) fn restore(
    from: &dyn Disk,
    into: Arc<dyn Disk>,
    point: Point,
    threads: usize,
) -> Result<Restored, OfflineError> {
    ensure_empty(into.as_ref())?;
    let layout = data_dir::read(from)?;
    let rebuilt = rebuild_all(from, &layout, point, threads)?;
    write_all(into, &layout, rebuilt)
}

pub(crate) fn ensure_empty(into: &dyn Disk) -> Result<(), OfflineError> {
    let found = match Manifest::find(into) {
        Ok(None) if store::unfinished::is_marked(into) => None,
        Ok(None) => leftover(into)?,
        // A corrupt manifest also counts as data.
        _ => Some("MANIFEST".into()),
    };
    match found {
        None => Ok(()),
        Some(found) => Err(OfflineError::NotPossible(format!(
            "already contains data ({found}); choose an empty directory to restore into"
        ))),
    }
}

/// Reconstructs the state of each shard in `from`.
fn rebuild_all(
    from: &dyn Disk,
    layout: &Layout,
    point: Point,
    threads: usize,
) -> Result<Vec<Rebuilt>, OfflineError> {
    if layout.shards() > 1 && matches!(point, Point::Index(_)) {
        let what = "it has several shards, each with its own indexes: specify a time or `latest`";
        return Err(OfflineError::NotPossible(what.into()));
    }
    // Check first that this is a data directory at all.
    manifest(from)?;
    let mut replayed = whole_log(from, layout.shards(), threads)?;
    let lost = match replayed[0].lost.take() {
        Some(lost) => Some(lost.to_string()),
        None if log::is_gone(from)? => Some(format!("{}: no segment is left", log::DIR)),
        None => None,
    };
    let shards = layout.all().zip(replayed).map(|(shard, replayed)| {
        let part = data_dir::view_shard(from, shard);
        rebuild(&part, &replayed, lost.as_deref(), point, threads)
    });
    let rebuilt: Vec<Rebuilt> = shards.collect::<Result<_, _>>()?;
    // Individual shards may be empty, but not all of them.
    if rebuilt.iter().all(|shard| shard.meta.index == 0) {
        let what = "there is nothing to restore: no entry is known to be committed";
        return Err(OfflineError::NotPossible(what.into()));
    }
    check_consistent_cut(layout, &rebuilt)?;
    Ok(rebuilt)
}

/// Fails if two shards disagree on the messages between them. Each shard's log reaches a server at its own pace, so one
/// may be restored with the arrival of a transfer, and the other without its departure. The amount would then exist twice,
/// and the receiver would drop the next transfer as a duplicate.
fn check_consistent_cut(layout: &Layout, rebuilt: &[Rebuilt]) -> Result<(), OfflineError> {
    for (from, sender) in layout.all().zip(rebuilt) {
        for (to, receiver) in layout.all().zip(rebuilt) {
            let taken = receiver.machine.taken_from(from);
            if !sender.machine.expected_taken(to).contains(&taken) {
                return Err(OfflineError::NotPossible(format!(
                    "at that point, shards {} and {} disagree on a transfer between them, so an amount would be lost or \
                     doubled; choose a slightly earlier time, or the directory of another server",
                    from.0, to.0
                )));
            }
        }
    }
    Ok(())
}

/// Reconstructs one shard's state. `lost` describes the log's missing tail, if there is one.
fn rebuild(
    from: &dyn Disk,
    replayed: &Replayed,
    lost: Option<&str>,
    point: Point,
    threads: usize,
) -> Result<Rebuilt, OfflineError> {
    let manifest = manifest(from)?;
    let commit = replayed.hard_state.commit;
    let end = target_index(&manifest, replayed, lost, point)?;
    let newest = manifest.files.iter().rfind(|file| file.meta.index <= end);
    let checkpoint = newest.map(|file| file.meta.clone()).unwrap_or_default();
    if end > commit.max(checkpoint.index) {
        return Err(OfflineError::NotPossible(format!(
            "entry {end} is not known to be committed; the last one known is {}",
            commit.max(checkpoint.index)
        )));
    }
    let chain = manifest.chain_to(checkpoint.index);
    let loaded = load::load(from, manifest.lineage, &chain, threads)?;
    let mut machine = loaded.machine;
    let mut members = checkpoint.members;
    let mut term = checkpoint.term;
    let first = replayed.base.0 + 1;
    if checkpoint.index < end && first > checkpoint.index + 1 {
        return Err(OfflineError::NotPossible(format!(
            "{end} can't be reached: the restore point before it is {}, and the log begins at {first} \
             (restore points: {})",
            checkpoint.index,
            points(&manifest)
        )));
    }
    for entry in &replayed.entries {
        if entry.index <= checkpoint.index || entry.index > end {
            continue;
        }
        machine
            .apply_entry(entry.index, entry.kind, &entry.data)
            .map_err(|error| OfflineError::NotPossible(error.to_string()))?;
        term = entry.term;
        if let Some(changed) = machine.members() {
            members = changed;
        }
    }
    if machine.applied() != end {
        return Err(OfflineError::NotPossible(format!(
            "the log ends at {}, before {end}",
            machine.applied()
        )));
    }
    Ok(Rebuilt {
        machine,
        meta: SnapshotMeta {
            index: end,
            term,
            members: finalize_membership(members),
        },
        lineage: next_lineage(manifest.lineage, end, term),
        checkpoint: checkpoint.index,
    })
}

fn points(manifest: &Manifest) -> String {
    let files = manifest.files.iter();
    join_or_none(files.map(|file| file.meta.index.to_string()))
}

fn target_index(
    manifest: &Manifest,
    replayed: &Replayed,
    lost: Option<&str>,
    point: Point,
) -> Result<Index, OfflineError> {
    let tip = manifest.files.last().map_or(0, |file| file.meta.index);
    let known = replayed.hard_state.commit.max(tip);
    // If the log's tail is lost, require an explicit index, so that the user knowingly accepts the loss.
    let reject_lost_tail = |index: Index| match &lost {
        Some(lost) if index == known && known > 0 => Err(OfflineError::NotPossible(format!(
            "{lost}. What is left can be restored with --to {known}"
        ))),
        _ => Ok(index),
    };
    match point {
        Point::Latest => reject_lost_tail(known),
        Point::Index(index) => Ok(index),
        Point::Time(time_ms) => {
            // Stop at the first entry after the target time, even if the clock later went backwards.
            let times = replayed.times.iter();
            let early = times.take_while(|time| **time <= time_ms).count();
            let (early, late) = replayed.entries.split_at(early);
            let logged = early
                .iter()
                .map(|entry| entry.index)
                .rfind(|index| *index <= known);
            let late = late.first().map_or(Index::MAX, |entry| entry.index);
            let checkpoint = manifest
                .files
                .iter()
                .take_while(|file| file.time_ms <= time_ms && file.meta.index < late)
                .last()
                .map(|file| file.meta.index);
            let found = logged.max(checkpoint).ok_or_else(|| {
                OfflineError::NotPossible(format!(
                    "no retained state is as old as {time_ms} ms since 1970 (restore points: {})",
                    points(manifest)
                ))
            });
            found.and_then(reject_lost_tail)
        }
    }
}

/// Returns the membership of the restored cluster. A joint membership is completed, since the old voters no longer
/// matter. The cluster ID is cleared, because the restored cluster gets its own.
fn finalize_membership(members: Membership) -> Membership {
    Membership {
        cluster: None,
        outgoing: Default::default(),
        ..members
    }
}

/// Derives the new lineage. It is the same for all servers restored to the same point, and differs for any other
/// history.
pub(crate) fn next_lineage(lineage: Lineage, index: Index, term: Term) -> Lineage {
    let mut hash = 0xcbf2_9ce4_8422_2325u64;
    for word in [lineage.0, index, term] {
        for byte in word.to_le_bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    // The result must be even and nonzero; see `Lineage::fits`.
    Lineage(hash << 2 | 2)
}

fn write_all(
    into: Arc<dyn Disk>,
    layout: &Layout,
    rebuilt: Vec<Rebuilt>,
) -> Result<Restored, OfflineError> {
    let log = |shard, rebuilt: Rebuilt, log: &mut DeltaLog| {
        let SnapshotMeta { index, term, .. } = rebuilt.meta;
        if index > 0 {
            let state = HardState {
                term,
                vote: None,
                commit: index,
            };
            log.append(shard, Some((index, term)), &[], Some(state), 0)?;
        }
        Ok(rebuilt)
    };
    let mut created = store::make(&into, layout, rebuilt, log, write)?;
    let other_shards = created.split_off(1);
    Ok(Restored {
        other_shards,
        ..created.remove(0)
    })
}

fn write(into: Arc<dyn Disk>, rebuilt: Rebuilt) -> Result<Restored, OfflineError> {
    let Rebuilt {
        mut machine,
        meta,
        lineage,
        checkpoint,
    } = rebuilt;
    let mut checkpoints = Checkpoints::begin(into, lineage, Policy::default())?;
    checkpoints.set_verify_writes(true);
    let captured = Captured::state(machine.capture());
    let root = captured.root;
    let now_ms = crate::server::now_ms();
    let file = checkpoints.write(&meta, &captured, Plan::FULL, now_ms, None)?;
    Ok(Restored {
        index: meta.index,
        term: meta.term,
        root,
        checkpoint,
        replayed: meta.index - checkpoint,
        keys: machine.keys(),
        lineage,
        bytes: file.map_or(0, |file| file.bytes),
        other_shards: Vec::new(),
    })
}
