//! Merges old log chunks into larger objects, so that directories stay bounded and large ones are rarely listed.
//!
//! ```text
//! "STRATJOI" | version u32
//! chunk   term u64 | snapshot u64 | length u32 | the chunk, as in `entries`
//! crc32c u32 of all preceding bytes
//! ```
//! Each chunk keeps its time and its snapshot number. A merged object has no gaps, and is written before its chunks are
//! removed. Chunks after the newest checkpoint are not merged, because a new leader only looks at unmerged ones.

use super::entries::{Entries, VERSION, seal, unseal};
use super::layout::{self, LogChunk, LogObject, Shard};
use super::restore::MAX_CONCURRENT_FETCHES;
use super::upload::PART_BYTES;
use super::{ArchiveError, Objects, Result};
use crate::parallel::in_parallel;
use crate::types::Index;
use bytes::{Buf, BufMut, Bytes};

const MAGIC: &[u8; 8] = b"STRATJOI";
const HEADER: usize = 12;
const CHUNK_HEADER: usize = 20;
/// Maximum chunks merged after one checkpoint. An archive from an earlier version may have a million, and the next
/// checkpoint must not wait for them all.
const MAX_MERGED_CHUNKS: usize = 1 << 15;

/// Settings for merging log chunks.
#[derive(Clone, Copy, Debug)]
pub struct MergeSettings {
    /// Number of chunks merged into one object, unless they are large. The same number of newest chunks stays unmerged.
    pub chunks: usize,
    /// Maximum number of merged objects in one directory.
    pub per_directory: usize,
    /// Number of concurrent requests.
    pub at_once: usize,
}

impl Default for MergeSettings {
    fn default() -> Self {
        Self {
            chunks: 256,
            per_directory: 1_000,
            at_once: MAX_CONCURRENT_FETCHES,
        }
    }
}

impl LogObject {
    /// Decodes the chunks in this object, in order.
    pub fn decode(&self, bytes: &[u8]) -> Result<Vec<(LogChunk, Entries)>> {
        let corrupt = |what| ArchiveError::corrupt(&self.name, what);
        let chunk = |term, snapshot, bytes| {
            let read = Entries::decode(&self.name, bytes)?;
            let ends = read.entries.first().zip(read.entries.last());
            let (first, last) = ends.ok_or_else(|| corrupt("it has no entries"))?;
            Ok::<_, ArchiveError>((
                LogChunk {
                    first: first.index,
                    last: last.index,
                    term,
                    snapshot,
                },
                read,
            ))
        };
        let mut chunks = Vec::new();
        if self.latest_ms.is_none() {
            chunks.push(chunk(self.span.term, self.span.snapshot, bytes)?);
        } else {
            let mut rest = unseal(&self.name, bytes, MAGIC, HEADER)?;
            while !rest.is_empty() {
                let truncated = || corrupt("a chunk is truncated");
                let (mut head, after) =
                    rest.split_at_checked(CHUNK_HEADER).ok_or_else(truncated)?;
                let (term, snapshot) = (head.get_u64_le(), head.get_u64_le());
                let (bytes, after) = after
                    .split_at_checked(head.get_u32_le() as usize)
                    .ok_or_else(truncated)?;
                chunks.push(chunk(term, snapshot, bytes)?);
                rest = after;
            }
        }
        if chunks.iter().map(|(chunk, _)| *chunk).reduce(span) == Some(self.span) {
            Ok(chunks)
        } else {
            Err(corrupt("its entries do not match its name"))
        }
    }
}

fn span(a: LogChunk, b: LogChunk) -> LogChunk {
    LogChunk {
        first: a.first,
        last: a.last.max(b.last),
        term: a.term.max(b.term),
        snapshot: a.snapshot.max(b.snapshot),
    }
}

fn encode(chunks: &[(LogChunk, Entries)]) -> Bytes {
    let mut out = MAGIC.to_vec();
    out.put_u32_le(VERSION);
    for (chunk, entries) in chunks {
        let bytes = entries.encode();
        out.put_u64_le(chunk.term);
        out.put_u64_le(chunk.snapshot);
        out.put_u32_le(bytes.len() as u32);
        out.put(bytes);
    }
    seal(out)
}

/// Lists the directories of merged objects, oldest first.
pub(super) fn directories(objects: &dyn Objects, shard: &Shard) -> Result<Vec<String>> {
    let names = objects.subdirectories(&shard.joined())?.into_iter();
    let numbered = names.filter(|name| layout::number(name).is_some());
    Ok(numbered
        .map(|name| format!("{}/{name}", shard.joined()))
        .collect())
}

pub(super) fn list(objects: &dyn Objects, directory: &str) -> Result<Vec<LogObject>> {
    let listed = objects.list(directory)?.into_iter();
    Ok(listed
        .filter_map(|listed_object| LogObject::parse_joined(directory, &listed_object.name))
        .collect())
}

impl MergeSettings {
    /// Merges the older chunks that end at or before `tip`. `chunks` is sorted and includes each chunk's size.
    pub(super) fn join(
        self,
        objects: &dyn Objects,
        shard: &Shard,
        chunks: &[(LogChunk, u64)],
        tip: Index,
    ) -> Result<()> {
        let mergeable = chunks
            .len()
            .saturating_sub(self.chunks)
            .min(MAX_MERGED_CHUNKS);
        let mergeable = chunks[..mergeable]
            .iter()
            .take_while(|(chunk, _)| chunk.last <= tip);
        let (mut group, mut bytes) = (Vec::new(), 0);
        for (chunk, length) in mergeable {
            group.push(shard.object(*chunk));
            bytes += length;
            if group.len() >= self.chunks || bytes >= PART_BYTES as u64 {
                self.merge_group(objects, shard, &group)?;
                (group, bytes) = (Vec::new(), 0);
            }
        }
        Ok(())
    }

    fn merge_group(self, objects: &dyn Objects, shard: &Shard, group: &[LogObject]) -> Result<()> {
        let read = in_parallel(group, self.at_once, |object| {
            match objects
                .read(&object.name)
                .and_then(|bytes| object.decode(&bytes))
            {
                // Leave a damaged chunk in place, so that `verify` reports it.
                Err(error) if error.damaged().is_some() => Ok(Vec::new()),
                read => read,
            }
        })?;
        let read: Vec<_> = read.into_iter().flatten().collect();
        for run in read.chunk_by(|(before, _), (next, _)| next.first <= before.last + 1) {
            let all = run.iter().map(|(chunk, _)| *chunk).fold(run[0].0, span);
            let latest_ms = run.iter().map(|(_, chunk)| chunk.time_ms).fold(0, u64::max);
            let directory = match directories(objects, shard)?.pop() {
                Some(newest) if objects.list(&newest)?.len() < self.per_directory => newest,
                _ => format!("{}/{:020}", shard.joined(), all.first),
            };
            objects.put(
                &LogObject::joined(&directory, all, latest_ms).name,
                encode(run),
            )?;
            in_parallel(run, self.at_once, |(chunk, _)| {
                objects.remove(&shard.chunk(*chunk))
            })?;
        }
        Ok(())
    }
}
