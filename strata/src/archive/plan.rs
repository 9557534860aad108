//! Which objects make up the state that a restore asks for.
//!
//! An object that proves to be damaged is left out, and the same state is sought without it. Less than was asked for is never
//! chosen: [`ArchiveError::Incomplete`] says what is missing, and how to ask for the rest.

use super::catalog::Catalog;
use super::layout::LogObject;
use super::manifest::Archived;
use super::restore::{AT_ONCE, Wanted};
use super::stock::{Stock, newest_snapshot, stocks};
use super::{ArchiveError, Objects, Result};
use crate::offline::Point;
use crate::parallel::in_parallel;
use crate::shards::Layout;
use crate::types::{ClusterId, Index};
use std::collections::{BTreeMap, BTreeSet};

/// So many pieces before a checkpoint are read for their times. Only archives of earlier versions have more that are not joined;
/// of those, the last of each leader is read.
const LOOKED_BACK: usize = 1_024;
/// The search for a time reads one piece at a time, and one more for every so many that were early.
const WIDEN: usize = 128;

pub struct Plan {
    pub cluster: ClusterId,
    pub layout: Layout,
    /// 0: there is one shard.
    pub snapshot: u64,
    pub shards: Vec<Source>,
}

/// Where a state of one shard is.
pub struct Source {
    pub stock: Stock,
    /// The files of the checkpoint, the full one first.
    pub chain: Vec<Archived>,
    /// The log after it.
    pub log: Vec<LogObject>,
    /// The last entry.
    pub index: Index,
}

/// Has `fetch` follow a plan, and another one whenever it meets damage. Also returns what was left out.
pub fn follow<T>(
    objects: &dyn Objects,
    wanted: &Wanted,
    mut fetch: impl FnMut(&Plan) -> Result<T>,
) -> Result<(T, Vec<String>)> {
    let catalog = Catalog::read(objects)?;
    let (cluster, first) = catalog.choose(wanted)?;
    let layout = Layout::with_bounds(first.bounds.clone());
    let layout = layout.map_err(|error| ArchiveError::corrupt("manifest", error.to_string()))?;
    let or_earlier = |error| catalog.or_earlier(wanted, error);
    let mut damaged: BTreeMap<String, String> = BTreeMap::new();
    loop {
        // Anew each time: a cluster that runs removes objects and makes others.
        let mut stocks = stocks(objects, *cluster, first).map_err(or_earlier)?;
        let mut left_out: Vec<String> = damaged.values().cloned().collect();
        let mut ends = Vec::new();
        for stock in &mut stocks {
            stock.look_back(objects)?;
            ends.push(stock.end());
            stock.leave_out(|name| damaged.contains_key(name));
            left_out.append(&mut stock.damaged);
        }
        let found = match &mut stocks[..] {
            [only] => index(objects, wanted, only, ends[0]).map(|index| (0, vec![index])),
            all => snapshot(objects, wanted, all, &ends),
        };
        let fetched = found.map_err(or_earlier).and_then(|(snapshot, indices)| {
            let shards = stocks.into_iter().zip(indices).map(Source::of).collect();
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

/// Of the gap after `reached`, in a log that went on to `end`.
fn missing(stock: &Stock, reached: Index, end: Index) -> String {
    let last = stock
        .gaps_after(reached)
        .first()
        .map_or(end, |(_, last)| *last);
    format!("the log from {} to {last} is missing", reached + 1)
}

/// The last entry to restore of a single shard, whose log went on to `end`.
fn index(objects: &dyn Objects, wanted: &Wanted, stock: &Stock, end: Index) -> Result<Index> {
    let index = match wanted.point {
        Point::Latest => end,
        Point::Index(index) => index,
        Point::Time(time_ms) => index_at(objects, stock, time_ms)?,
    };
    let checkpoint = stock.checkpoint_for(index).ok_or_else(|| {
        ArchiveError::Refused(match stock.manifest.files.first() {
            Some(Archived { file, .. }) => format!(
                "nothing as old is kept: the oldest restore point is {}, of @{}",
                file.meta.index, file.time_ms
            ),
            None => "there is no sound checkpoint".into(),
        })
    })?;
    if index > end {
        return Err(ArchiveError::Refused(format!(
            "{index} can't be reached: the archive ends at {end}"
        )));
    }
    let reached = stock.reach(checkpoint);
    let gap = || missing(stock, reached, end);
    let what = match wanted.point {
        _ if reached < index => format!("{index} can't be reached: {}", gap()),
        Point::Time(_) if reached == index && index < end => {
            format!("{}, and may be of before that time", gap())
        }
        _ => return Ok(index),
    };
    Err(wanted.incomplete(what, wanted.cluster, Point::Index(reached)))
}

/// The last entry that was archived by this time; 0: none that can be restored. A time that goes back counts as the latest before it
/// in the order of the log, so all ends at the first piece or checkpoint that is late.
fn index_at(objects: &dyn Objects, stock: &Stock, time_ms: u64) -> Result<Index> {
    let files = &stock.manifest.files;
    let early = files
        .iter()
        .take_while(|one| one.file.time_ms <= time_ms)
        .count();
    let Some(newest) = files[..early].last().map(|one| one.file.meta.index) else {
        return Ok(0);
    };
    let limit = files
        .get(early)
        .map_or(Index::MAX, |one| one.file.meta.index);
    let mut log = stock.log();
    log.retain(|object| object.span.first <= limit);
    let near = log
        .partition_point(|object| object.span.first <= newest)
        .saturating_sub(LOOKED_BACK);
    let may_be_late = |at: &usize| match log[*at].latest_ms {
        Some(latest_ms) => latest_ms > time_ms || log[*at].span.last > limit,
        None => *at >= near || log[*at].span.term != log[*at + 1].span.term,
    };
    let end_of = |log: &[LogObject]| log.iter().map(|object| object.span.last).fold(0, u64::max);
    let mut doubtful: Vec<usize> = (0..log.len()).filter(may_be_late).collect();
    let (mut done, mut narrowed) = (0, false);
    while done < doubtful.len() {
        let batch = doubtful[done..]
            .iter()
            .take((1 + done / WIDEN).min(AT_ONCE));
        let batch: Vec<usize> = batch.copied().collect();
        let read = in_parallel(&batch, AT_ONCE, |at| stock.fetch(objects, &log[*at]))?;
        for (at, (pieces, _)) in batch.into_iter().zip(read) {
            let late = pieces
                .iter()
                .position(|(piece, read)| read.time_ms > time_ms || piece.last > limit);
            let Some(late) = late else {
                done += 1;
                continue;
            };
            if at <= near && log[at].latest_ms.is_none() && !narrowed {
                // One of those that were passed over may be the first.
                let after = done.checked_sub(1).map_or(0, |before| doubtful[before] + 1);
                let pieces = (after..=at).filter(|at| log[*at].latest_ms.is_none());
                (doubtful, done, narrowed) = (pieces.collect(), 0, true);
                break;
            }
            let logged = pieces[..late]
                .iter()
                .map(|(piece, _)| piece.last)
                .fold(end_of(&log[..at]), u64::max);
            let checkpoint = stock.checkpoint_for(newest.min(pieces[late].0.last));
            return Ok(checkpoint.map_or(0, |checkpoint| checkpoint.max(logged)));
        }
    }
    Ok(newest.max(end_of(&log)))
}

/// The global snapshot to restore, and the last entry of each shard. Their logs went on to `ends`.
fn snapshot(
    objects: &dyn Objects,
    wanted: &Wanted,
    stocks: &mut [Stock],
    ends: &[Index],
) -> Result<(u64, Vec<Index>)> {
    let refused = |what| ArchiveError::Refused(format!("it has several shards, and {what}"));
    let until = match wanted.point {
        Point::Latest => u64::MAX,
        Point::Time(time_ms) => time_ms,
        Point::Index(_) => {
            return Err(refused(
                "each counts its own entries: name a time, or `latest`",
            ));
        }
    };
    let found = seek_snapshot(objects, stocks, until)?;
    let (number, cuts) =
        found.ok_or_else(|| refused("no global snapshot that is as old and whole is kept"))?;
    let known = stocks
        .iter()
        .filter_map(|stock| stock.cuts.range(..=until).next_back());
    let newest = known.map(|(number, _)| *number).fold(0, u64::max);
    // A shard that is merely behind the others has lost nothing.
    for (shard, stock) in stocks.iter().enumerate().filter(|_| newest > number) {
        let needed = stock
            .cuts
            .range(newest..)
            .next()
            .map_or(ends[shard], |(_, cut)| *cut);
        let reached = stock.reach(cuts[shard]);
        if reached < needed {
            let gap = missing(stock, reached, ends[shard]);
            let what = format!("snapshot @{newest} can't be reached: in shard {shard} {gap}");
            return Err(wanted.incomplete(what, wanted.cluster, Point::Time(number)));
        }
    }
    Ok((number, cuts))
}

/// As [`newest_snapshot`], and reads joined objects from `until` backwards while they may have a newer one.
fn seek_snapshot(
    objects: &dyn Objects,
    stocks: &mut [Stock],
    until: u64,
) -> Result<Option<(u64, Vec<Index>)>> {
    let mut read = BTreeSet::new();
    loop {
        let found = newest_snapshot(stocks, until);
        let (number, before) = (found.as_ref().map_or(0, |(number, _)| *number), read.len());
        for stock in stocks.iter_mut() {
            let late = stock
                .joined
                .iter()
                .find(|object| object.span.snapshot > until);
            let limit = late.map_or(Index::MAX, |object| object.span.last);
            let next = stock.joined.iter().rfind(|LogObject { span, name, .. }| {
                span.first <= limit && span.snapshot > number && !read.contains(name)
            });
            if let Some(object) = next {
                read.insert(object.name.clone());
                let (pieces, _) = stock.fetch(objects, object)?;
                stock
                    .cuts
                    .extend(pieces.iter().filter_map(|(piece, _)| piece.cut()));
            }
        }
        if read.len() == before {
            return Ok(found);
        }
    }
}

impl Source {
    /// Of an index that can be reached.
    fn of((stock, index): (Stock, Index)) -> Self {
        let mut end = stock.checkpoint_for(index).unwrap_or_default();
        let chain = stock.manifest.checkpoints().chain_to(end);
        let files = stock
            .manifest
            .files
            .iter()
            .filter(|one| chain.contains(&one.file));
        let mut log = stock.log();
        log.retain(|object| {
            let leads_on = end < index && end < object.span.last;
            end = end.max(object.span.last);
            leads_on
        });
        Self {
            chain: files.cloned().collect(),
            log,
            index,
            stock,
        }
    }
}
