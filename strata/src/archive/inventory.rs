//! An inventory of a shard's archived objects, based on their names, and the states that they can restore.

use super::entries::Entries;
use super::layout::{LogChunk, LogObject, Shard};
use super::manifest::Manifests;
use super::restore::MAX_CONCURRENT_FETCHES;
use super::writer::list_chunks;
use super::{ArchiveError, FIRST_SHARD, Manifest, Objects, Result, joined};
use crate::parallel::in_parallel;
use crate::types::{ClusterId, Index};
use std::collections::BTreeMap;

/// The inventory of one shard's archived objects.
pub struct Inventory {
    pub shard: Shard,
    pub manifest: Manifest,
    /// The unmerged chunks, which are the newer part of the log.
    pub chunks: Vec<LogChunk>,
    /// The merged objects, which are the older part. Filled in by [`Inventory::list_merged`].
    pub joined: Vec<LogObject>,
    /// The errors of any manifests newer than `manifest`.
    pub damaged: Vec<String>,
    /// The last entry of each global snapshot. Snapshots inside merged objects are added when those are read.
    pub(super) cuts: BTreeMap<u64, Index>,
}

/// Returns the inventory of each shard of a cluster. `first` is one of its manifests.
pub fn inventories(
    objects: &dyn Objects,
    cluster: ClusterId,
    first: &Manifest,
) -> Result<Vec<Inventory>> {
    let shards = 0..=first.bounds.len() as u32;
    shards
        .map(|number| Inventory::read(objects, cluster, number))
        .collect()
}

/// Returns the newest global snapshot up to `until_ms` that all shards can restore, with each shard's last entry in it.
pub fn newest_snapshot(inventories: &[Inventory], until_ms: u64) -> Option<(u64, Vec<Index>)> {
    let spans: Vec<_> = inventories.iter().map(Inventory::spans).collect();
    let mut snapshots = inventories.first()?.cuts.range(..=until_ms).rev();
    snapshots.find_map(|(number, _)| {
        let cuts = inventories.iter().zip(&spans).map(|(inventory, spans)| {
            let cut = *inventory.cuts.get(number)?;
            (reach(spans, inventory.checkpoint_for(cut)?) >= cut).then_some(cut)
        });
        Some((*number, cuts.collect::<Option<_>>()?))
    })
}

/// Returns the newest restorable index or, with several shards, the newest restorable global snapshot.
pub fn durable(objects: &dyn Objects, cluster: ClusterId) -> Result<u64> {
    let mut inventories = vec![Inventory::read(objects, cluster, FIRST_SHARD)?];
    for number in 1..=inventories[0].manifest.bounds.len() as u32 {
        inventories.push(Inventory::read(objects, cluster, number)?);
    }
    Ok(match &inventories[..] {
        [only] => only.reach(only.manifest.tip()),
        all => newest_snapshot(all, u64::MAX).map_or(0, |(number, _)| number),
    })
}

fn reach(spans: &[(Index, Index)], from: Index) -> Index {
    let span = spans
        .iter()
        .find(|(first, last)| *first <= from + 1 && from < *last);
    span.map_or(from, |(_, last)| *last)
}

impl Inventory {
    pub fn read(objects: &dyn Objects, cluster: ClusterId, number: u32) -> Result<Self> {
        let shard = Shard::new(cluster, number);
        let Manifests { valid, damaged, .. } = Manifests::read(objects, &shard)?;
        let manifest = valid.ok_or_else(|| {
            let none = || format!("shard {number} was not archived yet");
            ArchiveError::Refused(damaged.first().cloned().unwrap_or_else(none))
        })?;
        let chunks = list_chunks(objects, &shard)?;
        Ok(Self {
            cuts: chunks.iter().filter_map(LogChunk::cut).collect(),
            shard,
            manifest,
            chunks,
            joined: Vec::new(),
            damaged,
        })
    }

    /// Lists the merged objects. This happens after listing the chunks, so that a concurrently merged chunk is not
    /// missed.
    pub(crate) fn list_merged(&mut self, objects: &dyn Objects) -> Result<()> {
        let directories = joined::directories(objects, &self.shard)?;
        let listed = in_parallel(&directories, MAX_CONCURRENT_FETCHES, |directory| {
            joined::list(objects, directory)
        })?;
        self.joined = listed.into_iter().flatten().collect();
        self.joined.sort();
        Ok(())
    }

    /// Excludes damaged objects and the checkpoints that depend on them.
    pub(super) fn leave_out(&mut self, is_damaged: impl Fn(&str) -> bool) {
        self.manifest.forget(&self.shard, &is_damaged);
        self.chunks
            .retain(|chunk| !is_damaged(&self.shard.chunk(*chunk)));
        self.joined.retain(|object| !is_damaged(&object.name));
    }

    /// Returns all log objects in log order.
    pub(super) fn log(&self) -> Vec<LogObject> {
        let chunks = self.chunks.iter().map(|chunk| self.shard.object(*chunk));
        let mut all: Vec<_> = self.joined.iter().cloned().chain(chunks).collect();
        all.sort();
        all
    }

    /// Downloads a log object and returns its decoded chunks and its raw bytes.
    pub(super) fn fetch(
        &self,
        objects: &dyn Objects,
        object: &LogObject,
    ) -> Result<(Vec<(LogChunk, Entries)>, bytes::Bytes)> {
        let bytes = objects.read(&object.name)?;
        let chunks = object.decode(&bytes)?;
        if chunks
            .iter()
            .all(|(_, chunk)| chunk.lineage.fits(self.manifest.lineage))
        {
            Ok((chunks, bytes))
        } else {
            Err(ArchiveError::corrupt(
                &object.name,
                "it belongs to a different lineage",
            ))
        }
    }

    /// Returns the contiguous ranges of the log, each as its first and last index.
    fn spans(&self) -> Vec<(Index, Index)> {
        let all = self
            .joined
            .iter()
            .map(|object| &object.span)
            .chain(&self.chunks);
        let mut spans: Vec<_> = all.map(|chunk| (chunk.first, chunk.last)).collect();
        spans.sort_unstable();
        spans.dedup_by(|next, before| {
            let touches = next.0 <= before.1 + 1;
            if touches {
                before.1 = before.1.max(next.1);
            }
            touches
        });
        spans
    }

    /// Returns the last index that the log reaches without a gap from the state at `from`.
    pub fn reach(&self, from: Index) -> Index {
        reach(&self.spans(), from)
    }

    /// Returns the highest index in any log object or checkpoint.
    pub fn end(&self) -> Index {
        self.spans()
            .last()
            .map_or(0, |(_, last)| *last)
            .max(self.manifest.tip())
    }

    /// Returns the gaps in the log after `index`, as inclusive ranges.
    pub(crate) fn gaps_after(&self, mut index: Index) -> Vec<(Index, Index)> {
        let mut gaps = Vec::new();
        for (first, last) in self.spans() {
            if first > index + 1 {
                gaps.push((index + 1, first - 1));
            }
            index = index.max(last);
        }
        gaps
    }

    /// Returns the index of the newest checkpoint at or before `index`.
    pub(super) fn checkpoint_for(&self, index: Index) -> Option<Index> {
        let mut points = self
            .manifest
            .files
            .iter()
            .map(|archived| archived.file.meta.index);
        points.rfind(|point| *point <= index)
    }
}
