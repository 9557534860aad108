//! The delta log: one durable, ordered stream of entries, hard states and marks.
//!
//! One stream, so that entries and hard state can't disagree after a crash. Where a server has several shards, they share
//! it, so that one sync serves all; a segment goes when no shard needs it. It is cut into segments; each begins
//! with what the removed ones before it would have told (hard state, and what precedes its first entry),
//! so the beginning of the log can go segment by segment once a checkpoint covers it.
//!
//! A record that fails its checksum ends the log if nothing behind it proves that it had been synced: that is the
//! torn tail of a crash, and it is cut off. Every record says up to where the segment was synced when it was
//! written; where a later record proves that the broken one had been synced, the log is corrupt, and that is
//! an error with file and offset, never a silent cut. When nothing more comes after a sync, a record of its own says
//! so ([`DeltaLog::mark_synced`]). A note beside the log ([`reach`]) says how far it had come, so that a lost end is an
//! error too. See [`record`] for the bytes.

mod reach;
mod record;
mod replay;
mod segment;

pub use reach::NAME as REACH;
pub use replay::{Replayed, SegmentInfo, inspect, replay, replay_shards};

use crate::bugs::{Bug, planted};
use crate::disk::{Disk, found};
use crate::types::{Entry, HardState, Index, ShardId, Term};
use reach::{Note, Reach};
use record::Record;
use segment::{Closed, Segment};
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// The folder of the segments.
pub const FOLDER: &str = "log";
/// The folder of segments that are kept for restoring states of the past.
pub const ARCHIVE: &str = "archive";

/// When a segment ends, and what becomes of it.
#[derive(Clone, Copy, Debug)]
pub struct Segments {
    pub bytes: u64,
    /// A segment also ends at this age.
    pub millis: Option<u64>,
    /// Segments that are not needed any more are kept in [`ARCHIVE`].
    pub archive: bool,
}

impl Segments {
    /// Ended by size only, and removed.
    pub fn of(bytes: u64) -> Self {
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
    /// Nothing in the log itself shows it.
    #[error(
        "{file}: {}, and was durable up to byte {bytes}: the log had gone on to entry {entry} at least. Bring the file \
         back from a copy, or replace this server (remove it, empty its folder, add it)",
        found.map_or("missing".into(), |end| format!("ends at byte {end}"))
    )]
    Lost {
        file: String,
        /// Where it ends now, if it is there.
        found: Option<u64>,
        bytes: u64,
        entry: Index,
    },
}

impl LogError {
    fn of(file: &str) -> impl Fn(io::Error) -> Self + Copy {
        move |source| LogError::Io {
            file: file.to_owned(),
            source,
        }
    }

    fn of_segment(number: u64) -> impl Fn(io::Error) -> Self + Copy {
        move |source| Self::of(&name(number))(source)
    }
}

/// Bytes that an entry takes besides its data.
pub const ENTRY_OVERHEAD: u64 = record::RECORD_LEN as u64;

/// Of a log that is shared, so many segments may hold what is of use to others only. A start reads them all.
const ROOM_FOR_OTHERS: u64 = 2;

/// The log, open for appending.
pub struct DeltaLog {
    disk: Arc<dyn Disk>,
    segments: Segments,
    /// By shard.
    streams: Vec<Stream>,
    /// Whose records are being written.
    writing: ShardId,
    /// Oldest first.
    closed: VecDeque<Closed>,
    archived: VecDeque<Closed>,
    current: Segment,
    note: Note,
    buffer: Vec<u8>,
}

/// What the log has of one shard.
#[derive(Clone, Copy, Debug, Default)]
struct Stream {
    hard_state: HardState,
    last: (Index, Term),
    /// Entries before this one are not needed any more.
    first: Index,
    /// Those up to this one are in a checkpoint, and only of use to others.
    covered: Index,
    /// Nor are archived ones up to this restore point.
    oldest: Index,
}

impl DeltaLog {
    /// Opens the log of a data folder, or makes an empty one; returns what it holds.
    pub fn open(
        disk: Arc<dyn Disk>,
        segments: Segments,
        threads: usize,
    ) -> Result<(Self, Replayed), LogError> {
        let (log, mut replayed) = Self::open_shards(disk, segments, 1, threads)?;
        Ok((log, replayed.swap_remove(0)))
    }

    /// The same for several shards; what it holds of each.
    pub fn open_shards(
        disk: Arc<dyn Disk>,
        segments: Segments,
        shards: usize,
        threads: usize,
    ) -> Result<(Self, Vec<Replayed>), LogError> {
        for folder in [FOLDER, ARCHIVE] {
            disk.create_folder(folder).map_err(LogError::of(folder))?;
        }
        let mut replayed = replay::replay_shards(disk.as_ref(), &[FOLDER], shards, threads)?;
        if let Some(lost) = replayed[0].lost.take() {
            return Err(lost);
        }
        write_again(disk.as_ref(), &replayed[0])?;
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
        // Always a new segment: the old ones are never written again.
        let current = Segment::create(disk.as_ref(), number, shards)?;
        let note = Note::open(disk.as_ref())?;
        let mut log = Self {
            streams: streams.collect(),
            writing: ShardId::default(),
            disk,
            segments,
            closed,
            archived,
            current,
            note,
            buffer: Vec::new(),
        };
        log.put_preamble();
        log.write()?;
        log.sync()?;
        log.note_reach()?;
        Ok((log, replayed))
    }

    /// Appends a batch: first the mark (the log starts anew after an installed image), then the entries, then
    /// the hard state. Durable after [`DeltaLog::sync`].
    pub fn append(
        &mut self,
        mark: Option<(Index, Term)>,
        entries: &[Entry],
        hard_state: Option<HardState>,
        time_ms: u64,
    ) -> Result<(), LogError> {
        self.append_to(ShardId::default(), mark, entries, hard_state, time_ms)
    }

    /// The same for one of several shards.
    pub fn append_to(
        &mut self,
        shard: ShardId,
        mark: Option<(Index, Term)>,
        entries: &[Entry],
        hard_state: Option<HardState>,
        time_ms: u64,
    ) -> Result<(), LogError> {
        let since = *self.current.since_ms.get_or_insert(time_ms);
        let old = self
            .segments
            .millis
            .is_some_and(|limit| time_ms.saturating_sub(since) >= limit);
        if self.current.len >= self.segments.bytes || old {
            self.roll()?;
            self.current.since_ms = Some(time_ms);
        }
        self.turn_to(shard);
        let place = shard.place();
        if let Some((index, term)) = mark {
            self.put(Record::Mark { index, term }, time_ms);
            self.streams[place].last = (index, term);
        }
        for entry in entries {
            self.put(Record::Entry(entry.clone()), time_ms);
            self.streams[place].last = (entry.index, entry.term);
            let end = &mut self.current.ends[place];
            *end = entry.index.max(*end);
        }
        if let Some(hard_state) = hard_state {
            self.streams[place].hard_state = hard_state;
            self.put(Record::HardState(hard_state), time_ms);
        }
        self.write()
    }

    /// Says that everything of this shard up to `index` is committed, if nothing said it yet: the last entries are, when no
    /// other came after them. They must be in this log as they were committed.
    pub fn note_commit(&mut self, shard: ShardId, index: Index) -> Result<(), LogError> {
        let stream = &mut self.streams[shard.place()];
        let commit = index.min(stream.last.0);
        if commit <= stream.hard_state.commit {
            return Ok(());
        }
        stream.hard_state.commit = commit;
        let state = stream.hard_state;
        self.turn_to(shard);
        self.put(Record::HardState(state), 0);
        self.write()
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> Result<(), LogError> {
        let synced = self.current.file.sync();
        synced.map_err(LogError::of_segment(self.current.number))?;
        self.current.synced = self.current.len;
        Ok(())
    }

    /// Says in the log that everything so far was synced, if that is so and nothing said it yet. Need not be synced
    /// itself: without it a broken end merely looks like one that was torn.
    pub fn mark_synced(&mut self) -> Result<(), LogError> {
        if self.current.synced < self.current.len || self.current.marked == self.current.len {
            return Ok(());
        }
        self.note_reach()?;
        self.put(Record::Synced, 0);
        self.write()?;
        self.current.marked = self.current.len;
        Ok(())
    }

    /// Removes segments that hold only entries before `first`, or archives them; archived ones go when they hold only
    /// entries up to `oldest`, the oldest restore point.
    pub fn remove_before(&mut self, first: Index, oldest: Index) -> Result<(), LogError> {
        self.release(ShardId::default(), first, oldest);
        self.remove_released()
    }

    /// This shard does not need entries before `first` any more, nor archived ones up to `oldest`.
    pub fn release(&mut self, shard: ShardId, first: Index, oldest: Index) {
        let stream = &mut self.streams[shard.place()];
        (stream.first, stream.oldest) = (first, oldest);
    }

    /// A checkpoint of this shard has all entries up to this one.
    pub fn cover(&mut self, shard: ShardId, covered: Index) {
        self.streams[shard.place()].covered = covered;
    }

    /// Removes or archives the segments that no shard needs any more. Where shards share the log, what one of them keeps for others
    /// must not keep much of what the rest has written.
    pub fn remove_released(&mut self) -> Result<(), LogError> {
        let streams = &self.streams;
        let mut segments = self.closed.len() as u64;
        let removed = segment::take_while(&mut self.closed, |closed| {
            let crowded = streams.len() > 1 && segments > ROOM_FOR_OTHERS;
            segments -= 1;
            closed.is_before(streams.iter().map(|stream| match crowded {
                true => stream.first.max(stream.covered + 1),
                false => stream.first,
            }))
        });
        for segment in &removed {
            let file = name(segment.number);
            match self.segments.archive {
                true => self.disk.rename(&file, &archived_name(segment.number)),
                false => self.disk.remove(&file),
            }
            .map_err(LogError::of(&file))?;
        }
        let changed = !removed.is_empty();
        if self.segments.archive {
            self.archived.extend(removed);
        }
        let outdated = segment::take_while(&mut self.archived, |archived| {
            archived.is_before(streams.iter().map(|stream| stream.oldest + 1))
        });
        for segment in &outdated {
            let file = archived_name(segment.number);
            self.disk.remove(&file).map_err(LogError::of(&file))?;
        }
        if !outdated.is_empty() || (changed && self.segments.archive) {
            self.disk
                .sync_folder(ARCHIVE)
                .map_err(LogError::of(ARCHIVE))?;
        }
        if changed {
            self.disk
                .sync_folder(FOLDER)
                .map_err(LogError::of(FOLDER))?;
        }
        Ok(())
    }

    pub fn shards(&self) -> u64 {
        self.streams.len() as u64
    }

    /// Bytes of the segments that are complete.
    pub fn bytes(&self) -> u64 {
        self.closed.len() as u64 * self.segments.bytes
    }

    /// The shards without whose next checkpoint the oldest segment can't go, where there are more segments than there should be.
    /// A shard that is seldom written to would keep what the others have written since.
    pub fn held_up_by(&self) -> Vec<ShardId> {
        let is_shared = self.streams.len() > 1 && self.closed.len() as u64 > ROOM_FOR_OTHERS;
        let Some(oldest) = self.closed.front().filter(|_| is_shared) else {
            return Vec::new();
        };
        let streams = (0..).map(ShardId).zip(&self.streams);
        streams
            .filter(|(shard, stream)| {
                oldest.ends[shard.place()] >= stream.first.max(stream.covered + 1)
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
        self.note_reach()?;
        self.put_preamble();
        self.write()
    }

    /// Notes how far the log is durable.
    fn note_reach(&mut self) -> Result<(), LogError> {
        self.note.write(Reach {
            segment: self.current.number,
            bytes: self.current.synced,
            entry: self.streams[self.writing.place()].last.0,
        })
    }

    /// What the segments before this one would have told.
    fn put_preamble(&mut self) {
        for place in 0..self.streams.len() {
            let Stream {
                hard_state,
                last: (index, term),
                ..
            } = self.streams[place];
            self.turn_to(ShardId(place as u16));
            self.put(Record::HardState(hard_state), 0);
            self.put(Record::Base { index, term }, 0);
        }
    }

    /// The records that follow are of this shard.
    fn turn_to(&mut self, shard: ShardId) {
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
            written.map_err(LogError::of_segment(self.current.number))?;
            self.current.len += self.buffer.len() as u64;
            self.buffer.clear();
        }
        Ok(())
    }
}

/// Writes the end of the last segment once more, as far as nothing proves that it was synced, and syncs it: only then may
/// it be relied on.
///
/// A process that was killed had written it, but perhaps not synced it. And where a sync had failed, another one would
/// succeed without writing anything: the kernel takes pages whose writing failed for clean (Rebello et al., "Can
/// Applications Recover from fsync Failures?", ATC 2020). Only the last segment can end so.
fn write_again(disk: &dyn Disk, replayed: &Replayed) -> Result<(), LogError> {
    let Some(&Closed { number, .. }) = replayed.segments.back() else {
        return Ok(());
    };
    let failed = LogError::of_segment(number);
    let doubtful = replayed.doubtful.clone();
    let mut file = disk.open(&name(number)).map_err(failed)?;
    if !planted(Bug::FailedSyncTrusted) {
        let mut piece = vec![0; (doubtful.end - doubtful.start).min(1 << 20) as usize];
        for at in doubtful.clone().step_by(piece.len().max(1)) {
            piece.truncate((doubtful.end - at) as usize);
            file.read_at(at, &mut piece).map_err(failed)?;
            file.write_at(at, &piece).map_err(failed)?;
        }
    }
    file.sync().map_err(failed)?;
    disk.sync_folder(FOLDER).map_err(failed)
}

/// Whether no segment is there, or only such as a crash left when the very first one was made. Every start makes a segment
/// before older ones may go, so that is so in new folders only.
pub fn is_gone(disk: &dyn Disk) -> Result<bool, LogError> {
    let failed = LogError::of(FOLDER);
    let files = found(disk.list(FOLDER)).map_err(failed)?;
    for file in files.unwrap_or_default() {
        let opened = disk.open(&format!("{FOLDER}/{file}"));
        if opened.and_then(|file| file.length()).map_err(failed)? >= record::HEADER_LEN as u64 {
            return Ok(false);
        }
    }
    Ok(true)
}

fn name(number: u64) -> String {
    format!("{FOLDER}/{number:020}.seg")
}

fn archived_name(number: u64) -> String {
    format!("{ARCHIVE}/{number:020}.seg")
}

#[cfg(test)]
mod shards_tests;
#[cfg(test)]
mod tests;
