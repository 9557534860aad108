//! Reading the log back: segments are decoded in parallel and put together in order.

use super::reach::Reach;
use super::record::{Framed, HEADER_LEN, Header, Record};
use super::segment::Closed;
use super::{FOLDER, LogError};
use crate::bugs::{Bug, planted};
use crate::disk::{Disk, read_all};
use crate::parallel::in_parallel;
use crate::types::{ClusterId, Entry, EntryKind, HardState, Index, Membership, ShardId, Term};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// What a log holds, of one shard.
#[derive(Debug, Default)]
pub struct Replayed {
    pub hard_state: HardState,
    /// What precedes the first entry; a term of 0 is not known.
    pub base: (Index, Term),
    /// Without gaps.
    pub entries: Vec<Entry>,
    /// When each of them was written, in milliseconds since 1970.
    pub times: Vec<u64>,
    /// Bytes that were cut off as a torn tail.
    pub torn_bytes: u64,
    /// What shows that the end of the log is gone, though it had been durable.
    pub lost: Option<LogError>,
    /// Oldest first.
    pub(super) segments: VecDeque<Closed>,
    pub(super) last_number: u64,
    /// What of the last segment is not known to have been synced: from where to where.
    pub(super) doubtful: Range<u64>,
    /// The first segment's base was read.
    begun: bool,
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
    /// Where the last sound record ends.
    fn end(&self) -> u64 {
        self.torn_at.unwrap_or(self.len) as u64
    }

    /// Up to where its own records say that it was synced.
    fn synced(&self) -> u64 {
        let said = self.records.iter().map(|(_, framed)| framed.synced);
        said.max().unwrap_or(0)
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

/// What a segment holds, for people.
#[derive(Clone, Debug)]
pub struct SegmentInfo {
    pub name: String,
    pub bytes: u64,
    pub records: u64,
    /// The lowest and highest entry index of the first shard; `None`: no entries.
    pub entries: Option<(Index, Index)>,
    /// The same of each shard that has entries in it.
    pub of_shards: BTreeMap<ShardId, (Index, Index)>,
    /// What the newest of them calls the cluster, if one does.
    pub cluster: Option<ClusterId>,
    pub torn_bytes: u64,
}

/// The segment files of these folders, in order of their numbers, which must be without gap.
fn files(disk: &dyn Disk, folders: &[&str]) -> Result<Vec<File>, LogError> {
    let mut files = Vec::new();
    for folder in folders {
        let names = disk.list(folder).map_err(LogError::of(folder))?;
        for file in names {
            let number = file
                .strip_suffix(".seg")
                .and_then(|number| number.parse::<u64>().ok())
                .ok_or_else(|| corrupt(&file, 0, "not the name of a segment"))?;
            files.push(File {
                name: format!("{folder}/{file}"),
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

/// Reads the log of these folders, which has one shard.
pub fn replay(disk: &dyn Disk, folders: &[&str], threads: usize) -> Result<Replayed, LogError> {
    replay_shards(disk, folders, 1, threads).map(|mut shards| shards.swap_remove(0))
}

/// Reads the log of these folders: what it has of each shard. What concerns the log as a whole is said with the first.
pub fn replay_shards(
    disk: &dyn Disk,
    folders: &[&str],
    shards: usize,
    threads: usize,
) -> Result<Vec<Replayed>, LogError> {
    let files = files(disk, folders)?;
    let reach = Reach::read(disk)?.filter(|_| folders.contains(&FOLDER));
    let mut all: Vec<Replayed> = (0..shards).map(|_| Replayed::default()).collect();
    // The last segment that ended in a broken record, and where.
    let mut broken: Option<(&str, usize)> = None;
    let decoded = in_parallel(&files, threads, |file| decode(disk, file))?;
    for (file, decoded) in files.iter().zip(decoded) {
        let mut proved = decoded.synced();
        if let Some(reach) = reach.filter(|reach| reach.segment == file.number) {
            proved = proved.max(reach.bytes);
            if decoded.end() < reach.bytes {
                all[0].lost = Some(lost(&file.name, Some(decoded.end()), reach));
            }
        }
        all[0].doubtful = proved.min(decoded.end())..decoded.end();
        let (number, mut ends) = (file.number, vec![0; shards]);
        for (at, shard, framed) in of_shards(decoded.records) {
            let Some(replayed) = all.get_mut(shard.place()) else {
                let what = format!("it has a shard {}, and {shards} are expected", shard.0);
                return Err(corrupt(&file.name, at as u64, &what));
            };
            if let Record::Entry(entry) = &framed.record {
                ends[shard.place()] = entry.index.max(ends[shard.place()]);
            }
            replayed.apply(framed).map_err(|what| {
                let (name, at) = broken.unwrap_or((&file.name, at));
                corrupt(name, at as u64, &what)
            })?;
        }
        if let Some(at) = decoded.torn_at {
            // A crash tore the tail; what follows in later segments was written after the recovery from it.
            all[0].torn_bytes += (decoded.len - at) as u64;
            broken = Some((&file.name, at));
        }
        all[0].last_number = number;
        all[0].segments.push_back(Closed { number, ends });
    }
    if let Some(reach) = reach.filter(|reach| reach.segment > all[0].last_number) {
        all[0].lost = Some(lost(&super::name(reach.segment), None, reach));
    }
    Ok(all)
}

/// The records of a segment with the shards that they belong to.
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

/// A log that ends here had gone on.
fn lost(file: &str, found: Option<u64>, reach: Reach) -> LogError {
    let Reach { bytes, entry, .. } = reach;
    LogError::Lost {
        file: file.to_owned(),
        found,
        bytes,
        entry,
    }
}

/// The segments of a folder, oldest first.
pub(super) fn ends(
    disk: &dyn Disk,
    folder: &str,
    shards: usize,
) -> Result<VecDeque<Closed>, LogError> {
    let files = files(disk, &[folder])?;
    let infos = inspect(disk, folder)?;
    let end = |info: &SegmentInfo, place: usize| {
        let entries = info.of_shards.get(&ShardId(place as u16));
        entries.map_or(0, |(_, last)| *last)
    };
    let segments = files.iter().zip(infos).map(|(file, info)| Closed {
        number: file.number,
        ends: (0..shards).map(|place| end(&info, place)).collect(),
    });
    Ok(segments.collect())
}

/// What each segment of a folder holds; an error names the first that is corrupt.
pub fn inspect(disk: &dyn Disk, folder: &str) -> Result<Vec<SegmentInfo>, LogError> {
    let files = files(disk, &[folder])?;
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
            entries: entries.get(&ShardId::default()).copied(),
            of_shards: entries,
            torn_bytes,
        });
    }
    Ok(infos)
}

fn decode(disk: &dyn Disk, file: &File) -> Result<Decoded, LogError> {
    let bytes = read_all(disk, &file.name).map_err(LogError::of(&file.name))?;
    let mut decoded = Decoded {
        records: Vec::new(),
        torn_at: None,
        len: bytes.len(),
    };
    match Header::decode(&bytes) {
        Ok(header) if header.number == file.number => {}
        // The header is synced before anything follows it: a crash came first, perhaps long ago. If there had been
        // entries, the next segment would know.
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
            if planted(Bug::TornTailTrusted) {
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
                if !std::mem::replace(&mut self.begun, true) {
                    self.base = (index, term);
                } else {
                    // The segment was begun by a recovery or a roll: it continues exactly here.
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
                    return Err(format!("entry {} where {next} belongs", entry.index));
                }
                if entry.index < next {
                    // It replaces what a removed segment held.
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

/// Whether a sound record behind the broken one at `broken` says that it had been synced.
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
