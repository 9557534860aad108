//! A state that is there before it is loaded, or of which a part stays in files.
//!
//! The blocks of the full file that a chain begins with cut the key space into parts, of which there are at most [`MOST_PARTS`]. A
//! part is read when something in it is wanted, together with what the increments say of it; [`Rest`] reads all others meanwhile,
//! and holds the whole against the root that the newest file names. What is found broken by then was served by nobody: whoever applies entries to such a state
//! must look at [`crate::machine::Machine::broken`] before anything is answered.
//!
//! Only files that were read back after they were written are trusted so far; any other chain is loaded whole first.

use super::file::Reader;
use super::last_read::{LastRead, Read};
use super::restore::{follows, has_root, open_named};
use super::{Block, Blocks, CheckpointError, FileRef, Lineage, Root, corrupt, machine_of};
use crate::bugs::{Bug, planted};
use crate::disk::Disk;
use crate::machine::Machine;
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Absent, Broken, Key, Leaf, Page, PageSource, Pages, Part};
use parking_lot::Mutex;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// More would take longer to prepare than a restart may take; larger ones keep whoever wants something in them waiting.
const MOST_PARTS: usize = 1 << 14;

/// The parts that nobody has asked for yet.
pub struct Rest {
    parts: Mutex<std::vec::IntoIter<Part>>,
    chain: Arc<Chain>,
    /// All of the state, and what of it is not in memory.
    bytes: u64,
    absent: Arc<Absent>,
    /// So many bytes may be in memory.
    memory: Option<u64>,
}

/// The files of a chain, to read parts of the state from.
pub struct Chain {
    /// With no limit for memory: until every part was loaded.
    files: Mutex<Option<Arc<Files>>>,
    tip: FileRef,
    proof: Mutex<Proof>,
    /// Parts that were not read yet.
    unread: AtomicUsize,
    hurried: Mutex<Vec<Part>>,
    /// Shared with the chains that came of this one.
    broken: Arc<OnceLock<Broken>>,
    keeps_all: bool,
}

/// Whether the parts that were read so far are the state that the newest file names.
#[derive(Default)]
struct Proof {
    /// Where parts begin, and whether each still has to be counted.
    parts: Vec<(Key, bool)>,
    sum: u128,
    bytes_read: u64,
}

struct Files {
    full: Source,
    /// The newest first.
    increments: Vec<Source>,
    bytes_read: AtomicU64,
}

/// A file, and what was read of it.
struct Source {
    file: Arc<Reader>,
    /// Of each block of an increment, once one of its pages was wanted: they belong to many parts. Empty where memory is limited.
    pages: Vec<OnceLock<Read>>,
    last: LastRead,
}

/// A state that can be used, and what loads the rest of it.
pub struct Later {
    pub machine: Machine,
    pub rest: Rest,
}

/// The state at the end of a chain (oldest first), of which so many bytes may be in memory; `None`: it is to be loaded whole.
pub fn open(
    disk: &dyn Disk,
    lineage: Lineage,
    chain: &[FileRef],
    memory: Option<u64>,
) -> Result<Option<Later>, CheckpointError> {
    let Some((pages, rest)) = prepare(disk, lineage, chain, memory)? else {
        return Ok(None);
    };
    let tip = &rest.chain.tip;
    let machine = machine_of(&tip.name, pages, tip.meta.index);
    if let Some(broken) = rest.chain.broken.get() {
        return Err(corrupt(&tip.name, 0, &*broken.what));
    }
    machine.map(|machine| Some(Later { machine, rest }))
}

/// The state at the end of a chain with nothing where it can't be read.
pub fn readable(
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
) -> Result<Option<(Pages, Rest)>, CheckpointError> {
    let (Some(tip), Some(size)) = (chain.last(), proved(chain)) else {
        return Ok(None);
    };
    let files = Files::open(disk, lineage, chain, None, memory.is_none())?;
    let blocks = &files.full.file.blocks;
    let lows = parts(blocks).map(|own| {
        let low = Key::from(blocks.get(own.start).low);
        (low, own.map(|block| u64::from(blocks.get(block).len)).sum())
    });
    let lows: Vec<(Key, u64)> = lows.collect();
    let proof = Proof {
        parts: lows.iter().map(|(low, _)| (low.clone(), true)).collect(),
        ..Proof::default()
    };
    let chain = Arc::new(Chain::new(files, tip, proof, memory.is_none()));
    let (pages, parts) = Pages::of_parts(lows, chain.clone(), tip.meta.index, size, tip.root.0);
    let absent = pages.absent().clone();
    let rest = Rest {
        parts: Mutex::new(parts.into_iter()),
        chain,
        bytes: size.bytes,
        absent,
        memory,
    };
    Ok(Some((pages, rest)))
}

/// The blocks of each part.
fn parts(blocks: &Blocks) -> impl Iterator<Item = Range<usize>> {
    let (count, together) = (blocks.len(), blocks.len().div_ceil(MOST_PARTS).max(1));
    let begins = (0..count).step_by(together);
    begins.map(move |first| first..(first + together).min(count))
}

/// The size of the state at the end of a chain, if all of its files were read back after they were written.
fn proved(chain: &[FileRef]) -> Option<crate::pages::Size> {
    let all = chain.iter().all(|file| file.proved.is_some());
    chain.last().filter(|_| all)?.proved
}

impl Rest {
    /// Loads the next part, unless somebody has; false: there is none left to begin with.
    pub fn load_next(&self) -> bool {
        let hurried = self.chain.hurried.lock().pop();
        let Some(part) = hurried.or_else(|| self.parts.lock().next()) else {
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

    /// Whether all of the state was read, by whomever.
    pub fn is_loaded(&self) -> bool {
        !self.chain.is_loading()
    }

    /// Read from files so far.
    pub fn bytes_read(&self) -> u64 {
        self.chain.proof.lock().bytes_read
    }
}

impl Chain {
    /// The files of a chain that goes on from `before`, whose state was in memory when they were written; `None`: not all of them were
    /// read back.
    pub fn after(
        before: Option<&Arc<Chain>>,
        disk: &dyn Disk,
        lineage: Lineage,
        chain: &[FileRef],
    ) -> Result<Option<Arc<Chain>>, CheckpointError> {
        let (Some(tip), Some(_)) = (chain.last(), proved(chain)) else {
            return Ok(None);
        };
        let known = before.and_then(|before| before.files.lock().clone());
        let files = Files::open(disk, lineage, chain, known.as_deref(), false)?;
        let mut chain = Chain::new(files, tip, Proof::default(), false);
        // One that was broken led to another state, of which nothing is in its files.
        if let Some(sound) = before.filter(|before| before.broken.get().is_none()) {
            chain.broken = sound.broken.clone();
        }
        Ok(Some(Arc::new(chain)))
    }

    fn new(files: Files, tip: &FileRef, proof: Proof, keeps_all: bool) -> Self {
        Self {
            files: Mutex::new(Some(Arc::new(files))),
            tip: tip.clone(),
            unread: AtomicUsize::new(proof.parts.len()),
            proof: Mutex::new(proof),
            hurried: Mutex::default(),
            broken: Arc::default(),
            keeps_all,
        }
    }

    /// Counts a part that was read for the first time.
    fn count(&self, files: &Files, low: &Key, high: Option<&Key>, pages: &[Page]) {
        let mut proof = self.proof.lock();
        proof.bytes_read = files.bytes_read.load(Ordering::Relaxed);
        let Ok(part) = proof.parts.binary_search_by(|(begin, _)| begin.cmp(low)) else {
            return;
        };
        let end = proof.parts.get(part + 1).map(|(end, _)| end);
        if !proof.parts[part].1 || end != high {
            return;
        }
        proof.parts[part].1 = false;
        let sums = pages.iter().map(|page| page.leaf().sum());
        proof.sum = sums.fold(proof.sum, u128::wrapping_add);
        if self.unread.load(Ordering::Relaxed) == 1 {
            // Whoever let changes wait for them finds them loaded.
            self.hurried.lock().clear();
            if self.keeps_all {
                *self.files.lock() = None;
            }
            if let Err(what) = has_root(&self.tip, Root(proof.sum)) {
                let what = format!("{}: {what}", self.tip.name);
                let _ = self.broken.set(Broken { what, range: None });
            }
        }
        // Last, so that whoever finds everything loaded knows whether it is sound.
        self.unread.fetch_sub(1, Ordering::Release);
    }
}

impl Files {
    /// `known`: files that are open already. With `keeps`, what was read of increments is kept for the next part.
    fn open(
        disk: &dyn Disk,
        lineage: Lineage,
        chain: &[FileRef],
        known: Option<&Files>,
        keeps: bool,
    ) -> Result<Self, CheckpointError> {
        let mut sources = Vec::new();
        for (at, file) in chain.iter().enumerate() {
            follows(chain, at)?;
            let named = known.and_then(|known| known.all().find(|one| one.name == file.name));
            let file = match named {
                Some(file) => file.clone(),
                None => Arc::new(open_named(disk, lineage, file)?),
            };
            sources.push(Source {
                pages: match keeps && at > 0 {
                    true => file.blocks.iter().map(|_| OnceLock::new()).collect(),
                    false => Vec::new(),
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

    /// All parts that can't be read if this range can't: they have a broken block in common.
    fn all_broken(&self, low: &Key, high: Option<&Key>) -> Option<(Key, Option<Key>)> {
        let broken = self.all().find_map(|file| {
            let mut touched = touched(&file.blocks, low, high);
            touched.find(|block| file.read(*block).is_err())
        })?;
        let blocks = &self.full.file.blocks;
        let touched = parts(blocks).filter(|own| {
            let (first, last) = (blocks.get(own.start), blocks.get(own.end - 1));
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
        let lacking = planted(Bug::PartWithoutIncrements);
        for increment in self.increments.iter().filter(|_| !lacking) {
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

/// The blocks that touch a range.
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
    /// What it has of a range.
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
                Some(kept) => match kept.get() {
                    Some(pages) => pages.clone(),
                    None => {
                        let read = Arc::new(read()?);
                        kept.get_or_init(|| read).clone()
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
            // The first that was found stays.
            let _ = self.broken.set(Broken {
                what: error.to_string(),
                range: files.all_broken(low, high),
            });
            vec![Page::new(low.clone(), high.cloned(), Leaf::empty(0))]
        });
        self.count(&files, low, high, &pages);
        if !self.keeps_all {
            // Otherwise each would hold the whole block that it was read with.
            for page in &mut pages {
                *page = page.detached();
            }
        }
        pages
    }

    fn broken(&self) -> Option<&Broken> {
        self.broken.get()
    }

    fn is_loading(&self) -> bool {
        self.unread.load(Ordering::Acquire) > 0
    }

    fn keeps_all(&self) -> bool {
        self.keeps_all
    }

    fn hurry(&self, parts: Vec<Part>) {
        self.hurried.lock().extend(parts);
    }
}

impl fmt::Debug for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the chain up to {}", self.tip.name)
    }
}
