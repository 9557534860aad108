//! A state of the past, in a data folder of its own.
//!
//! The newest restore point up to the wanted index or time is loaded, and the log after it, archived segments included,
//! is applied up to exactly there. The new folder begins a new lineage, so that its files and those of the history
//! that went on can't mix. It belongs to no server and to no cluster yet: to restore a cluster, every server is given a
//! copy of it (or the first one, and the others join empty).

use super::{OfflineError, listed, manifest, whole_log};
use crate::checkpoint::chain::Plan;
use crate::checkpoint::{Captured, Checkpoints, Manifest, Policy, leftover, restore as load};
use crate::disk::{Disk, RealDisk};
use crate::log::{self, DeltaLog, Replayed};
use crate::machine::Machine;
use crate::shards::{Layout, folder};
use crate::store;
use crate::types::{HardState, Index, Lineage, Membership, Root, SnapshotMeta, Term};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Where to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// As far as is known to be committed.
    Latest,
    Index(Index),
    /// The last state written up to then, in milliseconds since 1970.
    Time(u64),
}

/// What was restored.
#[derive(Debug)]
pub struct Restored {
    pub index: Index,
    pub term: Term,
    pub root: Root,
    pub checkpoint: Index,
    pub replayed: u64,
    pub keys: u64,
    pub lineage: Lineage,
    pub bytes: u64,
    /// The same of each shard but the first.
    pub other_shards: Vec<Restored>,
}

/// A state that came back, and how.
struct Rebuilt {
    machine: Machine,
    meta: SnapshotMeta,
    lineage: Lineage,
    /// The index of the restore point that it was built on.
    checkpoint: Index,
}

/// Restores a state of the data folder `from` into the folder `out`, which is made if it is missing.
pub fn restore_folder(
    from: &Path,
    out: &Path,
    point: Point,
    threads: usize,
) -> Result<Restored, OfflineError> {
    let about = |folder: &Path| {
        let folder = folder.display().to_string();
        move |error: OfflineError| OfflineError::In {
            folder,
            source: Box::new(error),
        }
    };
    let source = super::open(from).map_err(|error| about(from)(error.into()))?;
    if whole(out).starts_with(whole(from)) {
        let what = "in the folder to restore from; name another one";
        return Err(about(out)(OfflineError::NotPossible(what.into())));
    }
    if out.is_dir() {
        let found = RealDisk::open_shared(out).map_err(|error| about(out)(error.into()))?;
        must_be_free(&found).map_err(about(out))?;
    }
    // Nothing is made before it is certain that there is something to put in.
    let layout = folder::read(&source).map_err(|error| about(from)(error.into()))?;
    let rebuilt = rebuild_all(&source, &layout, point, threads).map_err(about(from))?;
    let into = RealDisk::open_exclusive(out).map_err(|error| about(out)(error.into()))?;
    write_all(Arc::new(into), &layout, rebuilt).map_err(about(out))
}

/// With links followed as far as the path exists.
fn whole(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let known = path
        .ancestors()
        .find_map(|level| Some((level, level.canonicalize().ok()?)));
    match known {
        Some((level, followed)) => followed.join(path.strip_prefix(level).unwrap_or(&path)),
        None => path,
    }
}

/// Restores a state of `from` into `into`, which must hold no data.
pub fn restore(
    from: &dyn Disk,
    into: Arc<dyn Disk>,
    point: Point,
    threads: usize,
) -> Result<Restored, OfflineError> {
    must_be_free(into.as_ref())?;
    let layout = folder::read(from)?;
    let rebuilt = rebuild_all(from, &layout, point, threads)?;
    write_all(into, &layout, rebuilt)
}

pub(crate) fn must_be_free(into: &dyn Disk) -> Result<(), OfflineError> {
    let found = match Manifest::find(into) {
        Ok(None) if store::unfinished::is_marked(into) => None,
        Ok(None) => leftover(into)?,
        // A broken one is there too.
        _ => Some("MANIFEST".into()),
    };
    match found {
        None => Ok(()),
        Some(found) => Err(OfflineError::NotPossible(format!(
            "holds data already ({found}); name an empty folder to restore into"
        ))),
    }
}

/// Builds a state of each shard of `from`.
fn rebuild_all(
    from: &dyn Disk,
    layout: &Layout,
    point: Point,
    threads: usize,
) -> Result<Vec<Rebuilt>, OfflineError> {
    if layout.shards() > 1 && matches!(point, Point::Index(_)) {
        let what =
            "it has several shards, and each counts its own entries: name a time, or `latest`";
        return Err(OfflineError::NotPossible(what.into()));
    }
    // What is no folder of a server has no log that could be read either.
    manifest(from)?;
    let mut replayed = whole_log(from, layout.shards(), threads)?;
    let lost = match replayed[0].lost.take() {
        Some(lost) => Some(lost.to_string()),
        None if log::is_gone(from)? => Some(format!("{}: no segment is left", log::FOLDER)),
        None => None,
    };
    let shards = layout.all().zip(replayed).map(|(shard, replayed)| {
        let part = folder::look_at_shard(from, shard);
        rebuild(&part, &replayed, lost.as_deref(), point, threads)
    });
    let rebuilt: Vec<Rebuilt> = shards.collect::<Result<_, _>>()?;
    // One of several shards may never have been used.
    if rebuilt.iter().all(|shard| shard.meta.index == 0) {
        let what = "there is nothing to restore: no entry is known to be committed";
        return Err(OfflineError::NotPossible(what.into()));
    }
    Ok(rebuilt)
}

/// Builds a state of one shard. `lost`: what shows that the log had gone on.
fn rebuild(
    from: &dyn Disk,
    replayed: &Replayed,
    lost: Option<&str>,
    point: Point,
    threads: usize,
) -> Result<Rebuilt, OfflineError> {
    let manifest = manifest(from)?;
    let commit = replayed.hard_state.commit;
    let end = wanted_index(&manifest, replayed, lost, point)?;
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
            members: settle(members),
        },
        lineage: next_lineage(manifest.lineage, end, term),
        checkpoint: checkpoint.index,
    })
}

fn points(manifest: &Manifest) -> String {
    let files = manifest.files.iter();
    listed(files.map(|file| file.meta.index.to_string()))
}

fn wanted_index(
    manifest: &Manifest,
    replayed: &Replayed,
    lost: Option<&str>,
    point: Point,
) -> Result<Index, OfflineError> {
    let tip = manifest.files.last().map_or(0, |file| file.meta.index);
    let known = replayed.hard_state.commit.max(tip);
    // Whoever names the index knows that there was more.
    let whole = |index: Index| match &lost {
        Some(lost) if index == known && known > 0 => Err(OfflineError::NotPossible(format!(
            "{lost}. What is left can be restored with --to {known}"
        ))),
        _ => Ok(index),
    };
    match point {
        Point::Latest => whole(known),
        Point::Index(index) => Ok(index),
        Point::Time(time_ms) => {
            // A time that goes back counts as the latest before it: nothing is early that follows something late.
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
                    "nothing that is kept is as old as {time_ms} ms since 1970 (restore points: {})",
                    points(manifest)
                ))
            });
            found.and_then(whole)
        }
    }
}

/// A change of members that was under way is as good as done: nobody of the old history is asked any more. The cluster that
/// goes on from here is another one, and gets a name of its own.
fn settle(members: Membership) -> Membership {
    Membership {
        cluster: None,
        outgoing: Default::default(),
        ..members
    }
}

/// The same for every server that is restored to the same point, and for no other history.
pub(crate) fn next_lineage(lineage: Lineage, index: Index, term: Term) -> Lineage {
    let mut hash = 0xcbf2_9ce4_8422_2325u64;
    for word in [lineage.0, index, term] {
        for byte in word.to_le_bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    // Even, and not 0: see `Lineage::fits`.
    Lineage(hash << 2 | 2)
}

/// Makes a folder that holds this state, as the beginning of a new history: for states that are too large to be written by
/// clients.
pub fn found(
    into: Arc<dyn Disk>,
    machine: Machine,
    voters: Membership,
) -> Result<Restored, OfflineError> {
    must_be_free(into.as_ref())?;
    let index = machine.applied();
    let meta = SnapshotMeta {
        index,
        term: 1,
        members: voters,
    };
    let rebuilt = Rebuilt {
        machine,
        meta,
        lineage: next_lineage(Lineage::default(), index, 1),
        checkpoint: index,
    };
    write_all(into, &Layout::default(), vec![rebuilt])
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
            log.append_to(shard, Some((index, term)), &[], Some(state), 0)?;
        }
        Ok(rebuilt)
    };
    let mut made = store::make(&into, layout, rebuilt, log, write)?;
    let other_shards = made.split_off(1);
    Ok(Restored {
        other_shards,
        ..made.remove(0)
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
    checkpoints.prove(true);
    let captured = Captured::state(machine.capture());
    let root = captured.root;
    let now_ms = crate::server::now_ms();
    let file = checkpoints.write(&meta, &captured, Plan::FULL, now_ms)?;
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
