//! The delta log (write-ahead log): one durable, ordered stream of entries, hard states and snapshot marks.
//!
//! A single stream keeps entries and hard state consistent after a crash. All shards of a server share it, so that one
//! sync serves them all. The log is divided into segments. Each starts with the state that the earlier segments
//! established (the hard state and the position before its first entry), so a segment can be removed once checkpoints
//! cover it for every shard.
//!
//! A record with a bad checksum is treated as a torn tail and truncated, unless a later record proves that it had been
//! synced. For this purpose, every record stores how much of the segment was synced when it was written, and an idle
//! log gets a dedicated record ([`DeltaLog::mark_synced`]). Damage to synced data is always an error with file and
//! offset, never a silent truncation. A separate file ([`reach`]) records how far the log was durable, so that a
//! missing tail is an error too. See [`record`] for the format.

mod reach;
mod record;
mod replay;
mod segment;

pub use reach::NAME as REACH;
pub use replay::{Replayed, SegmentInfo, inspect, replay};

use crate::bugs::Bug;
use crate::disk::{Disk, found};
use crate::types::{Entry, HardState, Index, ShardId, Term};
use reach::{DurableEnd, EndMarker};
use record::Record;
use segment::{Closed, Segment};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// The directory that holds the segments.
pub const DIR: &str = "log";
/// The directory of obsolete segments that are kept for point-in-time restores.
pub const ARCHIVE: &str = "archive";

/// Settings for segment rotation and retention.
#[derive(Clone, Copy, Debug)]
pub struct Segments {
    pub bytes: u64,
    /// Maximum age of a segment before a new one is started.
    pub millis: Option<u64>,
    /// Whether obsolete segments are moved to [`ARCHIVE`] instead of being removed.
    pub archive: bool,
}

impl Segments {
    /// Returns settings that rotate by size only and remove obsolete segments.
    pub fn with_size(bytes: u64) -> Self {
        Self {
            bytes,
            millis: None,
            archive: false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("{file}: {source}")]
    Io { file: String, source: io::Error },
    #[error("{file}: corrupt at byte {offset}: {what}")]
    Corrupt {
        file: String,
        offset: u64,
        what: String,
    },
    /// The log's tail is missing although it had been durable. Only the separate end marker reveals this.
    #[error(
        "{file}: {}, but it was durable up to byte {bytes}: the log had reached entry {entry} or later. Restore the file \
         from a copy, or empty the data directory, so that the server fetches the data from the others",
        found.map_or("missing".into(), |end| format!("ends at byte {end}"))
    )]
    Lost {
        file: String,
        /// The segment's current length, or `None` if it is missing.
        found: Option<u64>,
        bytes: u64,
        entry: Index,
    },
}

impl LogError {
    fn in_file(file: &str) -> impl Fn(io::Error) -> Self + Copy {
        move |source| LogError::Io {
            file: file.to_owned(),
            source,
        }
    }

    fn for_segment(number: u64) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::in_file(&name(number))(source)
    }
}

/// Bytes that an entry occupies in addition to its data.
pub(crate) const ENTRY_OVERHEAD: u64 = record::RECORD_LEN as u64;

/// Maximum number of segments of a shared log that are retained only for followers. Startup reads all of them.
const MAX_SEGMENTS_FOR_FOLLOWERS: u64 = 2;

/// The log, open for appending.
pub struct DeltaLog {
    disk: Arc<dyn Disk>,
    segments: Segments,
    /// The state of each shard.
    streams: Vec<Stream>,
    /// The shard whose records are currently being written.
    writing: ShardId,
    /// Completed segments, oldest first.
    closed: VecDeque<Closed>,
    archived: VecDeque<Closed>,
    current: Segment,
    end_marker: EndMarker,
    buffer: Vec<u8>,
}

/// The log's state for one shard.
#[derive(Clone, Copy, Debug, Default)]
struct Stream {
    hard_state: HardState,
    last: (Index, Term),
    /// Entries before this index are no longer needed.
    first: Index,
    /// Entries up to this index are in a checkpoint, and only useful to followers.
    covered: Index,
    /// The oldest restore point. Archived entries up to it are no longer needed.
    oldest: Index,
}

impl DeltaLog {
    /// Opens or creates the log of a data directory, and returns the contents of each shard.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        segments: Segments,
        shards: usize,
        threads: usize,
    ) -> Result<(Self, Vec<Replayed>), LogError> {
        for directory in [DIR, ARCHIVE] {
            disk.create_dir(directory)
                .map_err(LogError::in_file(directory))?;
        }
        let mut replayed = replay::replay(disk.as_ref(), &[DIR], shards, threads)?;
        if let Some(lost) = replayed[0].lost.take() {
            return Err(lost);
        }
        rewrite_unsynced_tail(disk.as_ref(), &replayed[0])?;
        let archived = replay::ends(disk.as_ref(), ARCHIVE, shards)?;
        let closed = std::mem::take(&mut replayed[0].segments);
        let number = replayed[0].last_number + 1;
        let streams = replayed.iter().map(|replayed| Stream {
            hard_state: replayed.hard_state,
            last: replayed
                .entries
                .last()
                .map_or(replayed.base, |entry| (entry.index, entry.term)),
            ..Stream::default()
        });
        // Always start a new segment, so that nothing is appended to an old one.
        let current = Segment::create(disk.as_ref(), number, shards)?;
        let end_marker = EndMarker::open(disk.as_ref())?;
        let mut log = Self {
            streams: streams.collect(),
            writing: ShardId::default(),
            disk,
            segments,
            closed,
            archived,
            current,
            end_marker,
            buffer: Vec::new(),
        };
        log.put_preamble();
        log.write()?;
        log.sync()?;
        log.write_end_marker()?;
        Ok((log, replayed))
    }

    /// Appends a batch to a shard: first the mark, which restarts the log after an installed snapshot, then the entries, then the
    /// hard state. The batch is durable after [`DeltaLog::sync`].
    pub fn append(
        &mut self,
        shard: ShardId,
        mark: Option<(Index, Term)>,
        entries: &[Entry],
        hard_state: Option<HardState>,
        time_ms: u64,
    ) -> Result<(), LogError> {
        let since = *self.current.since_ms.get_or_insert(time_ms);
        let is_too_old = self
            .segments
            .millis
            .is_some_and(|limit| time_ms.saturating_sub(since) >= limit);
        if self.current.len >= self.segments.bytes || is_too_old {
            self.roll()?;
            self.current.since_ms = Some(time_ms);
        }
        self.switch_shard(shard);
        let shard_index = shard.index();
        if let Some((index, term)) = mark {
            self.put(Record::Mark { index, term }, time_ms);
            self.streams[shard_index].last = (index, term);
        }
        for entry in entries {
            self.put(Record::Entry(entry.clone()), time_ms);
            self.streams[shard_index].last = (entry.index, entry.term);
            let end = &mut self.current.ends[shard_index];
            *end = entry.index.max(*end);
        }
        if let Some(hard_state) = hard_state {
            self.streams[shard_index].hard_state = hard_state;
            self.put(Record::HardState(hard_state), time_ms);
        }
        self.write()
    }

    /// Records that a shard's entries up to `index` are committed, if that is not recorded yet. The commit index is
    /// normally saved with later entries, so it lags for the last ones. The log must hold the committed versions of
    /// these entries.
    pub(crate) fn note_commit(&mut self, shard: ShardId, index: Index) -> Result<(), LogError> {
        let stream = &mut self.streams[shard.index()];
        let commit = index.min(stream.last.0);
        if commit <= stream.hard_state.commit {
            return Ok(());
        }
        stream.hard_state.commit = commit;
        let state = stream.hard_state;
        self.switch_shard(shard);
        self.put(Record::HardState(state), 0);
        self.write()
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> Result<(), LogError> {
        let synced = self.current.file.sync();
        synced.map_err(LogError::for_segment(self.current.number))?;
        self.current.synced = self.current.len;
        Ok(())
    }

    /// Appends a record stating that everything before it was synced, if that is true and not yet recorded. The record
    /// itself need not be synced: without it, a corrupt tail is merely treated as torn.
    pub(crate) fn mark_synced(&mut self) -> Result<(), LogError> {
        if self.current.synced < self.current.len || self.current.marked == self.current.len {
            return Ok(());
        }
        self.write_end_marker()?;
        self.put(Record::Synced, 0);
        self.write()?;
        self.current.marked = self.current.len;
        Ok(())
    }

    /// Removes or archives the segments that hold only entries before `first`. Also removes archived segments that hold
    /// only entries up to `oldest`, the oldest restore point.
    #[cfg(test)]
    pub(crate) fn remove_before(&mut self, first: Index, oldest: Index) -> Result<(), LogError> {
        self.release(ShardId::default(), first, oldest);
        self.remove_released()
    }

    /// Declares that a shard no longer needs entries before `first`, or archived entries up to `oldest`.
    pub fn release(&mut self, shard: ShardId, first: Index, oldest: Index) {
        let stream = &mut self.streams[shard.index()];
        (stream.first, stream.oldest) = (first, oldest);
    }

    /// Declares that a checkpoint covers a shard's entries up to `covered`.
    pub fn cover(&mut self, shard: ShardId, covered: Index) {
        self.streams[shard.index()].covered = covered;
    }

    /// Removes or archives the segments that no shard needs. In a shared log, entries that one shard retains for its
    /// followers can pin only a few segments.
    pub fn remove_released(&mut self) -> Result<(), LogError> {
        let streams = &self.streams;
        let mut segments = self.closed.len() as u64;
        let removed = segment::take_while(&mut self.closed, |closed| {
            let too_many_segments = streams.len() > 1 && segments > MAX_SEGMENTS_FOR_FOLLOWERS;
            segments -= 1;
            closed.is_before(streams.iter().map(|stream| {
                if too_many_segments {
                    stream.first.max(stream.covered + 1)
                } else {
                    stream.first
                }
            }))
        });
        // Until the current segment's preamble is durable, the last closed segment has the only durable hard state.
        let is_preamble_durable = self.current.synced > record::HEADER_LEN as u64;
        if !removed.is_empty() && self.closed.is_empty() && !is_preamble_durable {
            self.sync()?;
        }
        for segment in &removed {
            let file = name(segment.number);
            if self.segments.archive {
                self.disk.rename(&file, &archived_name(segment.number))
            } else {
                self.disk.remove(&file)
            }
            .map_err(LogError::in_file(&file))?;
        }
        let changed = !removed.is_empty();
        if self.segments.archive {
            self.archived.extend(removed);
        }
        let outdated = segment::take_while(&mut self.archived, |archived| {
            archived.is_before(self.streams.iter().map(|stream| stream.oldest + 1))
        });
        for segment in &outdated {
            let file = archived_name(segment.number);
            self.disk.remove(&file).map_err(LogError::in_file(&file))?;
        }
        if !outdated.is_empty() || (changed && self.segments.archive) {
            self.disk
                .sync_dir(ARCHIVE)
                .map_err(LogError::in_file(ARCHIVE))?;
        }
        if changed {
            self.disk.sync_dir(DIR).map_err(LogError::in_file(DIR))?;
        }
        Ok(())
    }

    pub fn shards(&self) -> u64 {
        self.streams.len() as u64
    }

    /// Returns the approximate size of the completed segments.
    pub fn bytes(&self) -> u64 {
        self.closed.len() as u64 * self.segments.bytes
    }

    /// Returns the shards whose next checkpoint is needed to remove the oldest segment, if there are too many segments.
    /// Otherwise a rarely written shard would pin everything that the others have written since.
    pub fn held_up_by(&self) -> Vec<ShardId> {
        let is_shared =
            self.streams.len() > 1 && self.closed.len() as u64 > MAX_SEGMENTS_FOR_FOLLOWERS;
        let Some(oldest) = self.closed.front().filter(|_| is_shared) else {
            return Vec::new();
        };
        let streams = (0..).map(ShardId).zip(&self.streams);
        streams
            .filter(|(shard, stream)| {
                oldest.ends[shard.index()] >= stream.first.max(stream.covered + 1)
            })
            .map(|(shard, _)| shard)
            .collect()
    }

    /// Number of segments, the current one included.
    pub fn count(&self) -> usize {
        self.closed.len() + 1
    }

    fn roll(&mut self) -> Result<(), LogError> {
        self.sync()?;
        let (number, shards) = (self.current.number + 1, self.streams.len());
        let next = Segment::create(self.disk.as_ref(), number, shards)?;
        let Segment { number, ends, .. } = std::mem::replace(&mut self.current, next);
        self.closed.push_back(Closed { number, ends });
        self.writing = ShardId::default();
        self.write_end_marker()?;
        self.put_preamble();
        self.write()
    }

    /// Records in the end marker how far the log is durable.
    fn write_end_marker(&mut self) -> Result<(), LogError> {
        self.end_marker.write(DurableEnd {
            segment: self.current.number,
            bytes: self.current.synced,
            entry: self.streams[self.writing.index()].last.0,
        })
    }

    /// Writes the state that the earlier segments established.
    fn put_preamble(&mut self) {
        for shard_index in 0..self.streams.len() {
            let Stream {
                hard_state,
                last: (index, term),
                ..
            } = self.streams[shard_index];
            self.switch_shard(ShardId(shard_index as u16));
            self.put(Record::HardState(hard_state), 0);
            self.put(Record::Base { index, term }, 0);
        }
    }

    /// Starts writing records for the given shard.
    fn switch_shard(&mut self, shard: ShardId) {
        if self.writing != shard {
            self.writing = shard;
            self.put(Record::Shard(shard), 0);
        }
    }

    fn put(&mut self, record: Record, time_ms: u64) {
        record.encode(
            self.current.number,
            time_ms,
            self.current.synced,
            &mut self.buffer,
        );
    }

    fn write(&mut self) -> Result<(), LogError> {
        if !self.buffer.is_empty() {
            let written = self.current.file.write_at(self.current.len, &self.buffer);
            written.map_err(LogError::for_segment(self.current.number))?;
            self.current.len += self.buffer.len() as u64;
            self.buffer.clear();
        }
        Ok(())
    }
}

/// Rewrites and syncs the part of the last segment that is not known to be synced, so that it can be relied on.
///
/// A killed process may have written it without syncing. A sync alone is not enough: after a failed sync the kernel
/// marks the pages as clean, so the next one succeeds without writing anything (Rebello et al., "Can Applications
/// Recover from fsync Failures?", ATC 2020). Only the last segment can have such a tail.
fn rewrite_unsynced_tail(disk: &dyn Disk, replayed: &Replayed) -> Result<(), LogError> {
    let Some(&Closed { number, .. }) = replayed.segments.back() else {
        return Ok(());
    };
    let failed = LogError::for_segment(number);
    let unsynced = replayed.unsynced.clone();
    let mut file = disk.open(&name(number)).map_err(failed)?;
    if !Bug::FailedSyncTrusted.is_planted() {
        let mut chunk = vec![0; (unsynced.end - unsynced.start).min(1 << 20) as usize];
        for at in unsynced.clone().step_by(chunk.len().max(1)) {
            chunk.truncate((unsynced.end - at) as usize);
            file.read_at(at, &mut chunk).map_err(failed)?;
            file.write_at(at, &chunk).map_err(failed)?;
        }
    }
    file.sync().map_err(failed)?;
    disk.sync_dir(DIR).map_err(failed)
}

/// Returns whether there are no segments, other than ones whose creation was interrupted by a crash. Every start
/// creates a segment before removing older ones, so this should only hold for a new directory.
pub(crate) fn is_gone(disk: &dyn Disk) -> Result<bool, LogError> {
    let failed = LogError::in_file(DIR);
    let files = found(disk.list(DIR)).map_err(failed)?;
    for file in files.unwrap_or_default() {
        let opened = disk.open(&format!("{DIR}/{file}"));
        if opened.and_then(|file| file.length()).map_err(failed)? >= record::HEADER_LEN as u64 {
            return Ok(false);
        }
    }
    Ok(true)
}

fn name(number: u64) -> String {
    format!("{DIR}/{number:020}.seg")
}

fn archived_name(number: u64) -> String {
    format!("{ARCHIVE}/{number:020}.seg")
}

#[cfg(test)]
mod shards_tests;
#[cfg(test)]
mod tests;
