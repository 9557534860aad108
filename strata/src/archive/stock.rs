//! What an archive has of a shard, by the names of its objects, and which states that leads to.

use super::entries::Entries;
use super::layout::{LogObject, LogPiece, Shard};
use super::manifest::Manifests;
use super::restore::AT_ONCE;
use super::writer::pieces;
use super::{ArchiveError, FIRST_SHARD, Manifest, Objects, Result, joined};
use crate::parallel::in_parallel;
use crate::types::{ClusterId, Index};
use std::collections::BTreeMap;

/// See the module.
pub struct Stock {
    pub shard: Shard,
    pub manifest: Manifest,
    /// The newer part of the log.
    pub pieces: Vec<LogPiece>,
    /// The older part, after [`Stock::look_back`].
    pub joined: Vec<LogObject>,
    /// What is wrong with manifests after this one.
    pub damaged: Vec<String>,
    /// By global snapshot, its last entry. Those within joined objects are known when these were read.
    pub(super) cuts: BTreeMap<u64, Index>,
}

/// What there is of each shard of a cluster, of which `first` is a manifest.
pub fn stocks(objects: &dyn Objects, cluster: ClusterId, first: &Manifest) -> Result<Vec<Stock>> {
    let shards = 0..=first.bounds.len() as u32;
    shards
        .map(|number| Stock::read(objects, cluster, number))
        .collect()
}

/// The newest global snapshot up to a time that all shards can go back to, with the last entry of each.
pub fn newest_snapshot(stocks: &[Stock], until_ms: u64) -> Option<(u64, Vec<Index>)> {
    let spans: Vec<_> = stocks.iter().map(Stock::spans).collect();
    let mut known = stocks.first()?.cuts.range(..=until_ms).rev();
    known.find_map(|(number, _)| {
        let cuts = stocks.iter().zip(&spans).map(|(stock, spans)| {
            let cut = *stock.cuts.get(number)?;
            (reach(spans, stock.checkpoint_for(cut)?) >= cut).then_some(cut)
        });
        Some((*number, cuts.collect::<Option<_>>()?))
    })
}

/// What a cluster would come back to: an index, or with several shards a global snapshot.
pub fn durable(objects: &dyn Objects, cluster: ClusterId) -> Result<u64> {
    let mut stocks = vec![Stock::read(objects, cluster, FIRST_SHARD)?];
    for number in 1..=stocks[0].manifest.bounds.len() as u32 {
        stocks.push(Stock::read(objects, cluster, number)?);
    }
    Ok(match &stocks[..] {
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

impl Stock {
    pub fn read(objects: &dyn Objects, cluster: ClusterId, number: u32) -> Result<Self> {
        let shard = Shard::of(cluster, number);
        let Manifests { sound, damaged, .. } = Manifests::read(objects, &shard)?;
        let manifest = sound.ok_or_else(|| {
            let none = || format!("shard {number} was not archived yet");
            ArchiveError::Refused(damaged.first().cloned().unwrap_or_else(none))
        })?;
        let pieces = pieces(objects, &shard)?;
        Ok(Self {
            cuts: pieces.iter().filter_map(LogPiece::cut).collect(),
            shard,
            manifest,
            pieces,
            joined: Vec::new(),
            damaged,
        })
    }

    /// Lists the joined objects. After the pieces, so that none is overlooked that is joined meanwhile.
    pub fn look_back(&mut self, objects: &dyn Objects) -> Result<()> {
        let folders = joined::folders(objects, &self.shard)?;
        let listed = in_parallel(&folders, AT_ONCE, |folder| joined::list(objects, folder))?;
        self.joined = listed.into_iter().flatten().collect();
        self.joined.sort();
        Ok(())
    }

    /// Goes on without these objects, and without the checkpoints that need them.
    pub(super) fn leave_out(&mut self, is_damaged: impl Fn(&str) -> bool) {
        self.manifest.forget(&self.shard, &is_damaged);
        self.pieces
            .retain(|piece| !is_damaged(&self.shard.piece(*piece)));
        self.joined.retain(|object| !is_damaged(&object.name));
    }

    /// All objects of the log, in its order.
    pub(super) fn log(&self) -> Vec<LogObject> {
        let pieces = self.pieces.iter().map(|piece| self.shard.object(*piece));
        let mut all: Vec<_> = self.joined.iter().cloned().chain(pieces).collect();
        all.sort();
        all
    }

    /// The pieces of an object, and its bytes.
    pub(super) fn fetch(
        &self,
        objects: &dyn Objects,
        object: &LogObject,
    ) -> Result<(Vec<(LogPiece, Entries)>, bytes::Bytes)> {
        let bytes = objects.read(&object.name)?;
        let pieces = object.decode(&bytes)?;
        match pieces
            .iter()
            .all(|(_, piece)| piece.lineage.fits(self.manifest.lineage))
        {
            true => Ok((pieces, bytes)),
            false => Err(ArchiveError::corrupt(&object.name, "of another history")),
        }
    }

    /// The stretches of the log without a gap, each from its first entry to its last.
    fn spans(&self) -> Vec<(Index, Index)> {
        let all = self
            .joined
            .iter()
            .map(|object| &object.span)
            .chain(&self.pieces);
        let mut spans: Vec<_> = all.map(|piece| (piece.first, piece.last)).collect();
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

    /// How far the log leads on from a state.
    pub fn reach(&self, from: Index) -> Index {
        reach(&self.spans(), from)
    }

    /// The last entry that there is a sign of.
    pub fn end(&self) -> Index {
        self.spans()
            .last()
            .map_or(0, |(_, last)| *last)
            .max(self.manifest.tip())
    }

    /// The entries after this one that the log lacks, though it goes on behind them: from the first to the last.
    pub fn gaps_after(&self, mut index: Index) -> Vec<(Index, Index)> {
        let mut gaps = Vec::new();
        for (first, last) in self.spans() {
            if first > index + 1 {
                gaps.push((index + 1, first - 1));
            }
            index = index.max(last);
        }
        gaps
    }

    /// The newest checkpoint up to an index.
    pub(super) fn checkpoint_for(&self, index: Index) -> Option<Index> {
        let mut points = self.manifest.files.iter().map(|one| one.file.meta.index);
        points.rfind(|point| *point <= index)
    }
}
