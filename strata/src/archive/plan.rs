//! Selects the objects that make up the state requested for a restore.
//!
//! If an object turns out to be damaged, the same state is planned again without it. An earlier state is never
//! substituted silently: [`ArchiveError::Incomplete`] reports what is missing and how to request what remains.

use super::catalog::Catalog;
use super::inventory::{Inventory, inventories, newest_snapshot};
use super::layout::LogObject;
use super::manifest::Archived;
use super::restore::{MAX_CONCURRENT_FETCHES, RestoreTarget};
use super::{ArchiveError, Objects, Result};
use crate::offline::Point;
use crate::parallel::in_parallel;
use crate::shards::Layout;
use crate::types::{ClusterId, Index};
use std::collections::{BTreeMap, BTreeSet};

/// Number of chunks before a checkpoint whose times are read. Only archives from earlier versions have more unmerged
/// chunks; of those, only each leader's last is read.
const MAX_LOOKBACK_CHUNKS: usize = 1_024;
/// A search by time starts with one read at a time, and adds a concurrent read each time this many chunks have turned
/// out to precede the requested time.
const EARLY_CHUNKS_PER_EXTRA_READ: usize = 128;

pub struct Plan {
    pub cluster: ClusterId,
    pub layout: Layout,
    /// The global snapshot, or 0 if there is only one shard.
    pub snapshot: u64,
    pub shards: Vec<Source>,
}

/// The objects that hold one shard's state.
pub struct Source {
    pub inventory: Inventory,
    /// The checkpoint chain, starting with the full file.
    pub chain: Vec<Archived>,
    /// The log after the checkpoint.
    pub log: Vec<LogObject>,
    /// The last entry to restore.
    pub index: Index,
}

/// Calls `fetch` with a plan, and with a new plan whenever it hits a damaged object. Also returns what was skipped.
pub fn follow<T>(
    objects: &dyn Objects,
    target: &RestoreTarget,
    mut fetch: impl FnMut(&Plan) -> Result<T>,
) -> Result<(T, Vec<String>)> {
    let catalog = Catalog::read(objects)?;
    let (cluster, first) = catalog.choose(target)?;
    let layout = Layout::with_bounds(first.bounds.clone());
    let layout = layout.map_err(|error| ArchiveError::corrupt("manifest", error.to_string()))?;
    let or_earlier = |error| catalog.or_earlier(target, error);
    let mut damaged: BTreeMap<String, String> = BTreeMap::new();
    loop {
        // List the objects again on each attempt, because a running cluster adds and removes some.
        let mut shard_inventories = inventories(objects, *cluster, first).map_err(or_earlier)?;
        let mut left_out: Vec<String> = damaged.values().cloned().collect();
        let mut ends = Vec::new();
        for inventory in &mut shard_inventories {
            inventory.list_merged(objects)?;
            ends.push(inventory.end());
            inventory.leave_out(|name| damaged.contains_key(name));
            left_out.append(&mut inventory.damaged);
        }
        let found = match &mut shard_inventories[..] {
            [only] => index(objects, target, only, ends[0]).map(|index| (0, vec![index])),
            all => snapshot(objects, target, all, &ends),
        };
        let fetched = found.map_err(or_earlier).and_then(|(snapshot, indices)| {
            let shards = shard_inventories
                .into_iter()
                .zip(indices)
                .map(Source::select)
                .collect();
            fetch(&Plan {
                cluster: *cluster,
                layout: layout.clone(),
                snapshot,
                shards,
            })
        });
        let mut error = match fetched {
            Ok(fetched) => {
                left_out.extend(catalog.unreadable.iter().map(ToString::to_string));
                return Ok((fetched, left_out));
            }
            Err(error) => error,
        };
        if let ArchiveError::Incomplete { what, .. } | ArchiveError::Refused(what) = &mut error
            && !left_out.is_empty()
        {
            *what += &format!(" ({})", left_out.join("; "));
        }
        match error.damaged() {
            Some(object)
                if damaged
                    .insert(object.to_owned(), error.to_string())
                    .is_none() => {}
            _ => return Err(error),
        }
    }
}

/// Describes the gap after `reached` in a log that extended to `end`.
fn missing(inventory: &Inventory, reached: Index, end: Index) -> String {
    let last = inventory
        .gaps_after(reached)
        .first()
        .map_or(end, |(_, last)| *last);
    format!("the log from {} to {last} is missing", reached + 1)
}

/// Returns the last entry to restore for a single shard whose log extended to `end`.
fn index(
    objects: &dyn Objects,
    target: &RestoreTarget,
    inventory: &Inventory,
    end: Index,
) -> Result<Index> {
    let index = match target.point {
        Point::Latest => end,
        Point::Index(index) => index,
        Point::Time(time_ms) => index_at(objects, inventory, time_ms)?,
    };
    let checkpoint = inventory.checkpoint_for(index).ok_or_else(|| {
        ArchiveError::Refused(match inventory.manifest.files.first() {
            Some(Archived { file, .. }) => format!(
                "no state that old is kept: the oldest restore point is {}, from @{}",
                file.meta.index, file.time_ms
            ),
            None => "there is no valid checkpoint".into(),
        })
    })?;
    if index > end {
        return Err(ArchiveError::Refused(format!(
            "{index} can't be reached: the archive ends at {end}"
        )));
    }
    let reached = inventory.reach(checkpoint);
    let gap = || missing(inventory, reached, end);
    let what = match target.point {
        _ if reached < index => format!("{index} can't be reached: {}", gap()),
        Point::Time(_) if reached == index && index < end => {
            format!("{}, and may contain entries from before that time", gap())
        }
        _ => return Ok(index),
    };
    Err(target.incomplete(what, target.cluster, Point::Index(reached)))
}

/// Returns the last entry archived by the given time, or 0 if there is no restorable one. Clocks can go backwards, so
/// the search stops at the first chunk or checkpoint in log order that is too late.
fn index_at(objects: &dyn Objects, inventory: &Inventory, time_ms: u64) -> Result<Index> {
    let files = &inventory.manifest.files;
    let early = files
        .iter()
        .take_while(|archived| archived.file.time_ms <= time_ms)
        .count();
    let Some(newest) = files[..early]
        .last()
        .map(|archived| archived.file.meta.index)
    else {
        return Ok(0);
    };
    let limit = files
        .get(early)
        .map_or(Index::MAX, |archived| archived.file.meta.index);
    let mut log = inventory.log();
    log.retain(|object| object.span.first <= limit);
    let lookback_start = log
        .partition_point(|object| object.span.first <= newest)
        .saturating_sub(MAX_LOOKBACK_CHUNKS);
    let may_be_late = |at: &usize| match log[*at].latest_ms {
        Some(latest_ms) => latest_ms > time_ms || log[*at].span.last > limit,
        None => *at >= lookback_start || log[*at].span.term != log[*at + 1].span.term,
    };
    let last_index =
        |log: &[LogObject]| log.iter().map(|object| object.span.last).fold(0, u64::max);
    let mut candidates: Vec<usize> = (0..log.len()).filter(may_be_late).collect();
    let (mut checked, mut narrowed) = (0, false);
    while checked < candidates.len() {
        let batch = candidates[checked..]
            .iter()
            .take((1 + checked / EARLY_CHUNKS_PER_EXTRA_READ).min(MAX_CONCURRENT_FETCHES));
        let batch: Vec<usize> = batch.copied().collect();
        let read = in_parallel(&batch, MAX_CONCURRENT_FETCHES, |at| {
            inventory.fetch(objects, &log[*at])
        })?;
        for (at, (chunks, _)) in batch.into_iter().zip(read) {
            let late = chunks
                .iter()
                .position(|(chunk, read)| read.time_ms > time_ms || chunk.last > limit);
            let Some(late) = late else {
                checked += 1;
                continue;
            };
            if at <= lookback_start && log[at].latest_ms.is_none() && !narrowed {
                // One of the skipped chunks may be the first late one.
                let after = checked
                    .checked_sub(1)
                    .map_or(0, |before| candidates[before] + 1);
                let chunks = (after..=at).filter(|at| log[*at].latest_ms.is_none());
                (candidates, checked, narrowed) = (chunks.collect(), 0, true);
                break;
            }
            let logged = chunks[..late]
                .iter()
                .map(|(chunk, _)| chunk.last)
                .fold(last_index(&log[..at]), u64::max);
            let checkpoint = inventory.checkpoint_for(newest.min(chunks[late].0.last));
            return Ok(checkpoint.map_or(0, |checkpoint| checkpoint.max(logged)));
        }
    }
    Ok(newest.max(last_index(&log)))
}

/// Returns the global snapshot to restore and each shard's last entry in it. `ends` gives the end of each shard's log.
fn snapshot(
    objects: &dyn Objects,
    target: &RestoreTarget,
    inventories: &mut [Inventory],
    ends: &[Index],
) -> Result<(u64, Vec<Index>)> {
    let refused = |what| ArchiveError::Refused(format!("it has several shards, and {what}"));
    let until = match target.point {
        Point::Latest => u64::MAX,
        Point::Time(time_ms) => time_ms,
        Point::Index(_) => {
            return Err(refused(
                "each has its own indexes: specify a time or `latest`",
            ));
        }
    };
    let found = seek_snapshot(objects, inventories, until)?;
    let (number, cuts) =
        found.ok_or_else(|| refused("no complete global snapshot that old is kept"))?;
    let known = inventories
        .iter()
        .filter_map(|inventory| inventory.cuts.range(..=until).next_back());
    let newest = known.map(|(number, _)| *number).fold(0, u64::max);
    // A shard that is merely behind the others has lost nothing.
    for (shard, inventory) in inventories.iter().enumerate().filter(|_| newest > number) {
        let needed = inventory
            .cuts
            .range(newest..)
            .next()
            .map_or(ends[shard], |(_, cut)| *cut);
        let reached = inventory.reach(cuts[shard]);
        if reached < needed {
            let gap = missing(inventory, reached, ends[shard]);
            let what = format!("snapshot @{newest} can't be reached: in shard {shard} {gap}");
            return Err(target.incomplete(what, target.cluster, Point::Time(number)));
        }
    }
    Ok((number, cuts))
}

/// Like [`newest_snapshot`], but also reads merged objects, backwards from `until`, as long as they may hold a newer
/// snapshot.
fn seek_snapshot(
    objects: &dyn Objects,
    inventories: &mut [Inventory],
    until: u64,
) -> Result<Option<(u64, Vec<Index>)>> {
    let mut read = BTreeSet::new();
    loop {
        let found = newest_snapshot(inventories, until);
        let (number, before) = (found.as_ref().map_or(0, |(number, _)| *number), read.len());
        for inventory in inventories.iter_mut() {
            let late = inventory
                .joined
                .iter()
                .find(|object| object.span.snapshot > until);
            let limit = late.map_or(Index::MAX, |object| object.span.last);
            let next = inventory
                .joined
                .iter()
                .rfind(|LogObject { span, name, .. }| {
                    span.first <= limit && span.snapshot > number && !read.contains(name)
                });
            if let Some(object) = next {
                read.insert(object.name.clone());
                let (chunks, _) = inventory.fetch(objects, object)?;
                inventory
                    .cuts
                    .extend(chunks.iter().filter_map(|(chunk, _)| chunk.cut()));
            }
        }
        if read.len() == before {
            return Ok(found);
        }
    }
}

impl Source {
    /// Selects the objects for an index that is known to be reachable.
    fn select((inventory, index): (Inventory, Index)) -> Self {
        let mut end = inventory.checkpoint_for(index).unwrap_or_default();
        let chain = inventory.manifest.checkpoints().chain_to(end);
        let files = inventory
            .manifest
            .files
            .iter()
            .filter(|archived| chain.contains(&archived.file));
        let mut log = inventory.log();
        log.retain(|object| {
            let is_needed = end < index && end < object.span.last;
            end = end.max(object.span.last);
            is_needed
        });
        Self {
            chain: files.cloned().collect(),
            log,
            index,
            inventory,
        }
    }
}
