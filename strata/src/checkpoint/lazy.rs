//! Lazy loading: a state that is usable before it is loaded, or that stays partly on disk.
//!
//! The blocks of a chain's full file divide the key space into parts, and a part that has grown since is divided further.
//! A part is read on first access, together with the increments' changes to it. [`BackgroundLoader`] reads the remaining
//! parts in the background, and the whole state is then verified against the checksum in the newest file. Corrupt data
//! must never be served, so code that uses such a state must check [`crate::machine::Machine::corruption`] before
//! sending any response.
//!
//! Only files that were verified by reading them back are loaded lazily. Any other chain is loaded completely first.

use super::file::Reader;
use super::last_read::{LastRead, Read};
use super::restore::{follows, has_root, open_named};
use super::{Block, Blocks, CheckpointError, FileRef, Lineage, StateChecksum, corrupt, machine_of};
use crate::bugs::Bug;
use crate::disk::Disk;
use crate::machine::Machine;
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Absent, Corruption, Key, Leaf, Page, PageSource, Pages, Part};
use parking_lot::Mutex;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// Maximum number of parts that one file defines. More would slow down a restart, and fewer, larger ones would slow down
/// the first access to each.
const MAX_PARTS: usize = 1 << 14;
/// Minimum size of a part that is split off for the blocks of an increment.
const MIN_SPLIT_BYTES: u64 = 512 << 10;

/// Loads the parts of a state that have not been accessed yet.
pub struct BackgroundLoader {
    parts: Mutex<std::vec::IntoIter<Part>>,
    chain: Arc<Chain>,
    /// Size of the whole state. `absent` tracks how much of it is not in memory.
    bytes: u64,
    absent: Arc<Absent>,
    /// Maximum bytes to keep in memory.
    memory: Option<u64>,
}

/// The open files of a chain, from which parts of the state are read.
pub struct Chain {
    /// The files. Without a memory limit, they are closed once every part is loaded.
    files: Mutex<Option<Arc<Files>>>,
    tip: FileRef,
    verification: Mutex<Verification>,
    /// Number of parts that have not been read yet.
    unread: AtomicUsize,
    prioritized: Mutex<Vec<Part>>,
    /// The first corruption found. Shared with the chains that succeed this one.
    broken: Arc<OnceLock<Corruption>>,
    keeps_all: bool,
}

/// The running checksum of the parts read so far, to be compared with the newest file's.
#[derive(Default)]
struct Verification {
    /// Each part's first key, and whether it has yet to be added to the checksum.
    parts: Vec<(Key, bool)>,
    sum: u128,
    bytes_read: u64,
}

struct Files {
    full: Source,
    /// The incremental files, newest first.
    increments: Vec<Source>,
    bytes_read: AtomicU64,
}

/// A checkpoint file and its cached blocks.
struct Source {
    file: Arc<Reader>,
    /// The cached pages of each block of an increment, since one block spans many parts. Empty if memory is limited.
    pages: Vec<OnceLock<Read>>,
    last: LastRead,
}

/// A usable state, and the loader for the rest of it.
pub struct LazyState {
    pub machine: Machine,
    pub rest: BackgroundLoader,
}

/// Lazily opens the state at the end of a chain (oldest first), keeping up to `memory` bytes loaded. Returns `None` if
/// the chain must be loaded completely.
pub fn open(
    disk: &dyn Disk,
    lineage: Lineage,
    chain: &[FileRef],
    memory: Option<u64>,
) -> Result<Option<LazyState>, CheckpointError> {
    let Some((pages, rest)) = prepare(disk, lineage, chain, memory)? else {
        return Ok(None);
    };
    let tip = &rest.chain.tip;
    let machine = machine_of(&tip.name, pages, tip.meta.index);
    if let Some(broken) = rest.chain.broken.get() {
        return Err(corrupt(&tip.name, 0, &*broken.what));
    }
    machine.map(|machine| Some(LazyState { machine, rest }))
}

/// Opens the state at the end of a chain, treating unreadable ranges as empty.
pub(crate) fn readable(
    disk: &dyn Disk,
    lineage: Lineage,
    chain: &[FileRef],
) -> Result<Option<Pages>, CheckpointError> {
    let prepared = prepare(disk, lineage, chain, None)?;
    Ok(prepared.map(|(pages, _)| pages))
}

fn prepare(
    disk: &dyn Disk,
    lineage: Lineage,
    chain: &[FileRef],
    memory: Option<u64>,
) -> Result<Option<(Pages, BackgroundLoader)>, CheckpointError> {
    let (Some(tip), Some(size)) = (chain.last(), proved(chain)) else {
        return Ok(None);
    };
    let files = Files::open(disk, lineage, chain, None, memory.is_none())?;
    let blocks = &files.full.file.blocks;
    let lows = parts(blocks).map(|part_blocks| {
        let low = Key::from(blocks.get(part_blocks.start).low);
        (
            low,
            part_blocks
                .map(|block| u64::from(blocks.get(block).len))
                .sum(),
        )
    });
    let mut lows: Vec<(Key, u64)> = lows.collect();
    for increment in files.increments.iter().rev() {
        split_grown_parts(&mut lows, &increment.file.blocks);
    }
    let verification = Verification {
        parts: lows.iter().map(|(low, _)| (low.clone(), true)).collect(),
        ..Verification::default()
    };
    let chain = Arc::new(Chain::new(files, tip, verification, memory.is_none()));
    let (pages, parts) = Pages::from_parts(lows, chain.clone(), tip.meta.index, size, tip.root.0);
    let absent = pages.absent().clone();
    let rest = BackgroundLoader {
        parts: Mutex::new(parts.into_iter()),
        chain,
        bytes: size.bytes,
        absent,
        memory,
    };
    Ok(Some((pages, rest)))
}

/// Starts a new part at each long run of an increment's blocks that lies inside one part. `lows` has each part's first
/// key and size. Without this, ascending keys would put everything written since the full file into a single part, which
/// a restart would have to read before serving.
fn split_grown_parts(lows: &mut Vec<(Key, u64)>, increment: &Blocks) {
    let total: u64 = increment.iter().map(|block| u64::from(block.len)).sum();
    let min_bytes = MIN_SPLIT_BYTES.max(total / MAX_PARTS as u64);
    let mut added = Vec::new();
    let mut run = None;
    for block in increment.iter() {
        let (low, bytes) = run.get_or_insert((block.low, 0));
        *bytes += u64::from(block.len);
        if *bytes >= min_bytes {
            let next_part = lows.get(lows.partition_point(|(start, _)| **start < **low));
            if next_part.is_none_or(|(start, _)| block.high.is_some_and(|high| high <= &**start)) {
                added.push((Key::from(*low), *bytes));
            }
            run = None;
        }
    }
    lows.append(&mut added);
    lows.sort_by(|a, b| a.0.cmp(&b.0));
}

/// Returns the range of the full file's blocks in each part, before any part is split.
fn parts(blocks: &Blocks) -> impl Iterator<Item = Range<usize>> {
    let (count, blocks_per_part) = (blocks.len(), blocks.len().div_ceil(MAX_PARTS).max(1));
    let starts = (0..count).step_by(blocks_per_part);
    starts.map(move |first| first..(first + blocks_per_part).min(count))
}

/// Returns the size of the state at the end of a chain, if all its files were verified by reading them back.
fn proved(chain: &[FileRef]) -> Option<crate::pages::Size> {
    let all = chain.iter().all(|file| file.proved.is_some());
    chain.last().filter(|_| all)?.proved
}

impl BackgroundLoader {
    /// Loads the next part, unless it is already loaded. Returns false if there are no more parts to start.
    pub fn load_next(&self) -> bool {
        let prioritized = self.chain.prioritized.lock().pop();
        let Some(part) = prioritized.or_else(|| self.parts.lock().next()) else {
            return false;
        };
        let present = self.bytes.saturating_sub(self.absent.bytes());
        match self.memory {
            Some(memory) if present >= memory && !part.has_waiting() => part.check(),
            _ => part.load(),
        }
        true
    }

    pub fn chain(&self) -> &Arc<Chain> {
        &self.chain
    }

    /// Returns whether every part has been read, by any thread.
    pub fn is_loaded(&self) -> bool {
        !self.chain.is_loading()
    }

    /// Returns the bytes read from files so far.
    pub fn bytes_read(&self) -> u64 {
        self.chain.verification.lock().bytes_read
    }
}

impl Chain {
    /// Opens a chain that succeeds `before` and was written from a state in memory. Returns `None` unless all its files
    /// were verified.
    pub fn after(
        before: Option<&Arc<Chain>>,
        disk: &dyn Disk,
        lineage: Lineage,
        chain: &[FileRef],
    ) -> Result<Option<Arc<Chain>>, CheckpointError> {
        let (Some(tip), Some(_)) = (chain.last(), proved(chain)) else {
            return Ok(None);
        };
        let already_open = before.and_then(|before| before.files.lock().clone());
        let files = Files::open(disk, lineage, chain, already_open.as_deref(), false)?;
        let mut chain = Chain::new(files, tip, Verification::default(), false);
        // Do not inherit a corruption: the corrupt state was replaced, and none of it is in these files.
        if let Some(intact) = before.filter(|before| before.broken.get().is_none()) {
            chain.broken = intact.broken.clone();
        }
        Ok(Some(Arc::new(chain)))
    }

    fn new(files: Files, tip: &FileRef, verification: Verification, keeps_all: bool) -> Self {
        Self {
            files: Mutex::new(Some(Arc::new(files))),
            tip: tip.clone(),
            unread: AtomicUsize::new(verification.parts.len()),
            verification: Mutex::new(verification),
            prioritized: Mutex::default(),
            broken: Arc::default(),
            keeps_all,
        }
    }

    /// Adds a part to the running checksum if this is its first read.
    fn count(&self, files: &Files, low: &Key, high: Option<&Key>, pages: &[Page]) {
        let mut verification = self.verification.lock();
        verification.bytes_read = files.bytes_read.load(Ordering::Relaxed);
        let Ok(part) = verification
            .parts
            .binary_search_by(|(begin, _)| begin.cmp(low))
        else {
            return;
        };
        let end = verification.parts.get(part + 1).map(|(end, _)| end);
        if !verification.parts[part].1 || end != high {
            return;
        }
        verification.parts[part].1 = false;
        let sums = pages.iter().map(|page| page.leaf().sum());
        verification.sum = sums.fold(verification.sum, u128::wrapping_add);
        if self.unread.load(Ordering::Relaxed) == 1 {
            // This is the last part, so all prioritized parts are loaded.
            self.prioritized.lock().clear();
            if self.keeps_all {
                *self.files.lock() = None;
            }
            if let Err(what) = has_root(&self.tip, StateChecksum(verification.sum)) {
                let what = format!("{}: {what}", self.tip.name);
                let _ = self.broken.set(Corruption { what, range: None });
            }
        }
        // Decrement last, so that a thread that sees everything loaded also sees the result of the verification.
        self.unread.fetch_sub(1, Ordering::Release);
    }
}

impl Files {
    /// Opens the files of a chain, reusing those in `already_open`. If `cache_blocks` is set, blocks of increments are
    /// cached for other parts.
    fn open(
        disk: &dyn Disk,
        lineage: Lineage,
        chain: &[FileRef],
        already_open: Option<&Files>,
        cache_blocks: bool,
    ) -> Result<Self, CheckpointError> {
        let mut sources = Vec::new();
        for (at, file) in chain.iter().enumerate() {
            follows(chain, at)?;
            let reused = already_open.and_then(|already_open| {
                already_open.all().find(|reader| reader.name == file.name)
            });
            let file = match reused {
                Some(file) => file.clone(),
                None => Arc::new(open_named(disk, lineage, file)?),
            };
            sources.push(Source {
                pages: if cache_blocks && at > 0 {
                    file.blocks.iter().map(|_| OnceLock::new()).collect()
                } else {
                    Vec::new()
                },
                last: LastRead::default(),
                file,
            });
        }
        let increments = sources.split_off(1).into_iter().rev();
        Ok(Self {
            increments: increments.collect(),
            full: sources.remove(0),
            bytes_read: AtomicU64::new(0),
        })
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Reader>> {
        let sources = self.increments.iter().chain([&self.full]);
        sources.map(|source| &source.file)
    }

    /// Returns the key range of all parts that share a corrupt block with the given range.
    fn corrupt_range(&self, low: &Key, high: Option<&Key>) -> Option<(Key, Option<Key>)> {
        let broken = self.all().find_map(|file| {
            let mut touched = touched(&file.blocks, low, high);
            touched.find(|block| file.read(*block).is_err())
        })?;
        let blocks = &self.full.file.blocks;
        let touched = parts(blocks).filter(|part_blocks| {
            let (first, last) = (
                blocks.get(part_blocks.start),
                blocks.get(part_blocks.end - 1),
            );
            broken.high.is_none_or(|end| first.low < end)
                && last.high.is_none_or(|end| broken.low < end)
        });
        let touched: Vec<_> = touched.collect();
        let (first, last) = (touched.first()?, touched.last()?);
        let end = blocks.get(last.end - 1).high.map(Key::from);
        Some((Key::from(blocks.get(first.start).low), end))
    }

    fn read(&self, low: &Key, high: Option<&Key>) -> Result<Vec<Page>, CheckpointError> {
        let mut found = Vec::new();
        let skip_increments = Bug::PartWithoutIncrements.is_planted();
        for increment in self.increments.iter().filter(|_| !skip_increments) {
            let newer = increment.within(low, high, &self.bytes_read)?;
            found = overlay(found, newer);
        }
        if !covers(&found, low, high.map(|high| &**high)) {
            let full = self.full.within(low, high, &self.bytes_read)?;
            found = overlay(found, full);
        }
        Ok(found)
    }
}

/// Returns the blocks that overlap a key range.
fn touched<'a>(
    blocks: &'a Blocks,
    low: &Key,
    high: Option<&Key>,
) -> impl Iterator<Item = Block<'a>> + use<'a> {
    let ends_before = |block: Block<'_>| block.high.is_some_and(|end| end <= &**low);
    let begins_before = |block: Block<'_>| high.is_none_or(|high| block.low < &**high);
    let first = blocks.partition_point(ends_before);
    let end = blocks.partition_point(begins_before);
    (first..end).map(|block| blocks.get(block))
}

impl Source {
    /// Reads this file's pages within a key range.
    fn within(
        &self,
        low: &Key,
        high: Option<&Key>,
        bytes_read: &AtomicU64,
    ) -> Result<Vec<Page>, CheckpointError> {
        let mut found = Vec::new();
        for block in touched(&self.file.blocks, low, high) {
            let number = block.number as usize;
            let read = || {
                bytes_read.fetch_add(u64::from(block.len), Ordering::Relaxed);
                self.file.read(block)
            };
            let pages = match self.pages.get(number) {
                Some(cached) => match cached.get() {
                    Some(pages) => pages.clone(),
                    None => {
                        let read = Arc::new(read()?);
                        cached.get_or_init(|| read).clone()
                    }
                },
                None => self.last.pages(number, read)?,
            };
            found.extend(pages.iter().filter_map(|page| page.within(low, high)));
        }
        Ok(found)
    }
}

impl PageSource for Chain {
    fn load(&self, low: &Key, high: Option<&Key>) -> Vec<Page> {
        let files = self.files.lock().clone();
        let files = files.expect("there are files until every part was loaded once");
        let mut pages = files.read(low, high).unwrap_or_else(|error| {
            // Keep the first corruption that was found.
            let _ = self.broken.set(Corruption {
                what: error.to_string(),
                range: files.corrupt_range(low, high),
            });
            vec![Page::new(low.clone(), high.cloned(), Leaf::empty(0))]
        });
        self.count(&files, low, high, &pages);
        if !self.keeps_all {
            // Copy the pages, or each would keep its whole block in memory.
            for page in &mut pages {
                *page = page.detached();
            }
        }
        pages
    }

    fn broken(&self) -> Option<&Corruption> {
        self.broken.get()
    }

    fn is_loading(&self) -> bool {
        self.unread.load(Ordering::Acquire) > 0
    }

    fn keeps_all(&self) -> bool {
        self.keeps_all
    }

    fn hurry(&self, parts: Vec<Part>) {
        self.prioritized.lock().extend(parts);
    }
}

impl fmt::Debug for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the chain up to {}", self.tip.name)
    }
}
