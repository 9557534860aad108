//! Log replay. Segments are decoded in parallel and combined in order.

use super::reach::DurableEnd;
use super::record::{Framed, HEADER_LEN, Header, Record};
use super::segment::Closed;
use super::{DIR, LogError};
use crate::bugs::Bug;
use crate::disk::{Disk, read_all};
use crate::parallel::in_parallel;
use crate::types::{ClusterId, Entry, EntryKind, HardState, Index, Membership, ShardId, Term};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// The contents of the log for one shard.
#[derive(Debug, Default)]
pub struct Replayed {
    pub hard_state: HardState,
    /// The position before the first entry. Term 0 means unknown.
    pub base: (Index, Term),
    /// Consecutive entries.
    pub entries: Vec<Entry>,
    /// The Unix time in milliseconds at which each entry was written.
    pub times: Vec<u64>,
    /// Bytes discarded as a torn tail.
    pub torn_bytes: u64,
    /// Set if the log's tail is missing although it had been durable.
    pub lost: Option<LogError>,
    /// The segments, oldest first.
    pub(super) segments: VecDeque<Closed>,
    pub(super) last_number: u64,
    /// The byte range of the last segment that is not known to have been synced.
    pub(super) unsynced: Range<u64>,
    /// Whether the first segment's base record has been read.
    has_base: bool,
}

/// A segment file.
#[derive(Clone, Debug)]
struct File {
    name: String,
    number: u64,
}

/// A segment's records, up to where it ends or is torn.
struct Decoded {
    records: Vec<(usize, Framed)>,
    /// Where the torn tail begins, if there is one.
    torn_at: Option<usize>,
    len: usize,
}

impl Decoded {
    /// Returns the offset at which the last valid record ends.
    fn end(&self) -> u64 {
        self.torn_at.unwrap_or(self.len) as u64
    }

    /// Returns the offset up to which the segment's own records prove that it was synced.
    fn synced(&self) -> u64 {
        let claims = self.records.iter().map(|(_, framed)| framed.synced);
        claims.max().unwrap_or(0)
    }

    fn cluster(&self) -> Option<ClusterId> {
        let mut newest_first = self.records.iter().rev();
        newest_first.find_map(|(_, framed)| match &framed.record {
            Record::Entry(entry) if entry.kind == EntryKind::Config => {
                let members: Membership = postcard::from_bytes(&entry.data).ok()?;
                members.cluster
            }
            _ => None,
        })
    }
}

/// A summary of a segment, for display.
#[derive(Clone, Debug)]
pub struct SegmentInfo {
    pub name: String,
    pub bytes: u64,
    pub records: u64,
    /// The lowest and highest entry index of each shard that has entries here.
    pub of_shards: BTreeMap<ShardId, (Index, Index)>,
    /// The cluster ID in the segment's newest membership entry that has one.
    pub cluster: Option<ClusterId>,
    pub torn_bytes: u64,
}

/// Lists the segment files in these directories in order. Fails if their numbers have a gap.
fn files(disk: &dyn Disk, directories: &[&str]) -> Result<Vec<File>, LogError> {
    let mut files = Vec::new();
    for directory in directories {
        let names = disk.list(directory).map_err(LogError::in_file(directory))?;
        for file in names {
            let number = file
                .strip_suffix(".seg")
                .and_then(|number| number.parse::<u64>().ok())
                .ok_or_else(|| corrupt(&file, 0, "not the name of a segment"))?;
            files.push(File {
                name: format!("{directory}/{file}"),
                number,
            });
        }
    }
    files.sort_by_key(|file| file.number);
    for pair in files.windows(2) {
        if pair[1].number != pair[0].number + 1 {
            let missing = super::name(pair[0].number + 1);
            return Err(corrupt(&missing, 0, "the segment is missing"));
        }
    }
    Ok(files)
}

/// Replays the log in these directories and returns each shard's contents. Information about the log as a whole is
/// returned with the first shard.
pub fn replay(
    disk: &dyn Disk,
    directories: &[&str],
    shards: usize,
    threads: usize,
) -> Result<Vec<Replayed>, LogError> {
    let files = files(disk, directories)?;
    let durable_end = DurableEnd::read(disk)?.filter(|_| directories.contains(&DIR));
    let mut all: Vec<Replayed> = (0..shards).map(|_| Replayed::default()).collect();
    // The last segment that ended in an invalid record, and that record's offset.
    let mut broken: Option<(&str, usize)> = None;
    let decoded = in_parallel(&files, threads, |file| decode(disk, file))?;
    for (file, decoded) in files.iter().zip(decoded) {
        let mut synced_to = decoded.synced();
        if let Some(durable_end) =
            durable_end.filter(|durable_end| durable_end.segment == file.number)
        {
            synced_to = synced_to.max(durable_end.bytes);
            if decoded.end() < durable_end.bytes {
                all[0].lost = Some(lost(&file.name, Some(decoded.end()), durable_end));
            }
        }
        all[0].unsynced = synced_to.min(decoded.end())..decoded.end();
        let (number, mut ends) = (file.number, vec![0; shards]);
        for (at, shard, framed) in of_shards(decoded.records) {
            let Some(replayed) = all.get_mut(shard.index()) else {
                let what = format!(
                    "it has records of shard {}, but the shard count is {shards}",
                    shard.0
                );
                return Err(corrupt(&file.name, at as u64, &what));
            };
            if let Record::Entry(entry) = &framed.record {
                ends[shard.index()] = entry.index.max(ends[shard.index()]);
            }
            replayed.apply(framed).map_err(|what| {
                let (name, at) = broken.unwrap_or((&file.name, at));
                corrupt(name, at as u64, &what)
            })?;
        }
        if let Some(at) = decoded.torn_at {
            // A crash tore the tail. Any later segments were written after recovering from that crash.
            all[0].torn_bytes += (decoded.len - at) as u64;
            broken = Some((&file.name, at));
        }
        all[0].last_number = number;
        all[0].segments.push_back(Closed { number, ends });
    }
    if let Some(durable_end) =
        durable_end.filter(|durable_end| durable_end.segment > all[0].last_number)
    {
        all[0].lost = Some(lost(&super::name(durable_end.segment), None, durable_end));
    }
    Ok(all)
}

/// Pairs each record of a segment with its shard.
fn of_shards(records: Vec<(usize, Framed)>) -> impl Iterator<Item = (usize, ShardId, Framed)> {
    let mut writing = ShardId::default();
    records.into_iter().filter_map(move |(at, framed)| {
        if let Record::Shard(shard) = framed.record {
            writing = shard;
            return None;
        }
        Some((at, writing, framed))
    })
}

/// Returns the error for a log that ends before its end marker.
fn lost(file: &str, found: Option<u64>, durable_end: DurableEnd) -> LogError {
    let DurableEnd { bytes, entry, .. } = durable_end;
    LogError::Lost {
        file: file.to_owned(),
        found,
        bytes,
        entry,
    }
}

/// Returns the segments in a directory with each shard's last index, oldest first.
pub(super) fn ends(
    disk: &dyn Disk,
    directory: &str,
    shards: usize,
) -> Result<VecDeque<Closed>, LogError> {
    let files = files(disk, &[directory])?;
    let infos = inspect(disk, directory)?;
    let end = |info: &SegmentInfo, shard_index: usize| {
        let entries = info.of_shards.get(&ShardId(shard_index as u16));
        entries.map_or(0, |(_, last)| *last)
    };
    let segments = files.iter().zip(infos).map(|(file, info)| Closed {
        number: file.number,
        ends: (0..shards)
            .map(|shard_index| end(&info, shard_index))
            .collect(),
    });
    Ok(segments.collect())
}

/// Summarizes each segment in a directory. Fails at the first corrupt one.
pub fn inspect(disk: &dyn Disk, directory: &str) -> Result<Vec<SegmentInfo>, LogError> {
    let files = files(disk, &[directory])?;
    let mut infos = Vec::new();
    for file in &files {
        let decoded = decode(disk, file)?;
        let (cluster, records) = (decoded.cluster(), decoded.records.len() as u64);
        let torn_bytes = decoded.torn_at.map_or(0, |at| (decoded.len - at) as u64);
        let mut entries: BTreeMap<ShardId, (Index, Index)> = BTreeMap::new();
        for (_, shard, framed) in of_shards(decoded.records) {
            if let Record::Entry(Entry { index, .. }) = framed.record {
                let (low, high) = entries.entry(shard).or_insert((index, index));
                (*low, *high) = (index.min(*low), index.max(*high));
            }
        }
        infos.push(SegmentInfo {
            cluster,
            name: file.name.clone(),
            bytes: decoded.len as u64,
            records,
            of_shards: entries,
            torn_bytes,
        });
    }
    Ok(infos)
}

fn decode(disk: &dyn Disk, file: &File) -> Result<Decoded, LogError> {
    let bytes = read_all(disk, &file.name).map_err(LogError::in_file(&file.name))?;
    let mut decoded = Decoded {
        records: Vec::new(),
        torn_at: None,
        len: bytes.len(),
    };
    match Header::decode(&bytes) {
        Ok(header) if header.number == file.number => {}
        // The header is synced before anything is written after it, so a crash interrupted the segment's creation,
        // possibly long ago. If it had held entries, the next segment's base record would reveal the gap.
        _ if bytes.len() <= HEADER_LEN => {
            decoded.torn_at = Some(0);
            return Ok(decoded);
        }
        Ok(_) => return Err(corrupt(&file.name, 0, "the header of another segment")),
        Err(error) => return Err(corrupt(&file.name, 0, &error.to_string())),
    }
    let mut at = HEADER_LEN;
    while at < bytes.len() {
        let Some(framed) = Record::decode(file.number, &bytes[at..]) else {
            if proves_synced(file.number, &bytes, at) {
                return Err(corrupt(
                    &file.name,
                    at as u64,
                    "a record that had been synced fails its checksum",
                ));
            }
            if Bug::TornTailTrusted.is_planted() {
                return Err(corrupt(&file.name, at as u64, "the last record is torn"));
            }
            decoded.torn_at = Some(at);
            break;
        };
        let len = framed.len;
        decoded.records.push((at, framed));
        at += len;
    }
    Ok(decoded)
}

impl Replayed {
    fn apply(&mut self, framed: Framed) -> Result<(), String> {
        match framed.record {
            Record::Synced | Record::Shard(_) => {}
            Record::HardState(state) => self.hard_state = state,
            Record::Base { index, term } => {
                if !std::mem::replace(&mut self.has_base, true) {
                    self.base = (index, term);
                } else {
                    // A later segment, started by a recovery or a rotation, continues exactly from its base.
                    let last = self.base.0 + self.entries.len() as u64;
                    if last < index {
                        return Err(format!(
                            "the log continues after entry {index}, but ends at {last}"
                        ));
                    }
                    self.truncate(index + 1);
                }
            }
            Record::Mark { index, term } => {
                if self.term(index) != Some(term) {
                    self.entries.clear();
                    self.times.clear();
                    self.base = (index, term);
                }
            }
            Record::Entry(entry) => {
                self.truncate(entry.index);
                let next = self.base.0 + self.entries.len() as u64 + 1;
                if entry.index > next {
                    return Err(format!("found entry {}, expected {next}", entry.index));
                }
                if entry.index < next {
                    // This entry overwrites one from a removed segment.
                    self.base = (entry.index - 1, 0);
                }
                self.entries.push(entry);
                self.times.push(framed.time_ms);
            }
        }
        Ok(())
    }

    fn truncate(&mut self, from: Index) {
        let keep = from.saturating_sub(self.base.0 + 1) as usize;
        self.entries.truncate(keep);
        self.times.truncate(keep);
    }

    /// The term at an index, if it is known.
    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        match index.checked_sub(self.base.0)? {
            0 => Some(self.base.1),
            offset => self
                .entries
                .get(offset as usize - 1)
                .map(|entry| entry.term),
        }
    }
}

/// Returns whether a later valid record proves that the invalid record at offset `broken` had been synced.
fn proves_synced(number: u64, bytes: &[u8], broken: usize) -> bool {
    (broken + 1..bytes.len()).any(|at| {
        Record::decode(number, &bytes[at..]).is_some_and(|later| later.synced > broken as u64)
    })
}

fn corrupt(file: &str, offset: u64, what: &str) -> LogError {
    LogError::Corrupt {
        file: file.to_owned(),
        offset,
        what: what.to_owned(),
    }
}
