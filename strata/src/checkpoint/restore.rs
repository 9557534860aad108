//! Loads a state from a chain of files, in parallel and newest file first.
//!
//! The newest file is read completely. From older files, only the blocks that newer ones do not hide are read. Threads
//! share the blocks of a file. The checksum of all entries must match the root in the newest file, so a chain with a
//! missing or foreign page is detected here and never served.

use super::file::Reader;
use super::lazy::BackgroundLoader;
use super::{Block, CheckpointError, FileRef, Lineage, StateChecksum, corrupt, machine_of};
use crate::disk::Disk;
use crate::machine::Machine;
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Page, Pages};
use crate::parallel::in_parallel;
use std::time::{Duration, Instant};

/// A block's buffer is kept only if the ratio of all its pages to its visible pages is at most this value.
const MAX_PAGES_PER_VISIBLE_PAGE: usize = 2;

/// A loaded state and statistics about loading it.
#[derive(Default)]
pub struct Loaded {
    pub machine: Machine,
    /// The loader for the parts that are not loaded yet.
    pub rest: Option<BackgroundLoader>,
    /// Set if the checkpoint is corrupt, in which case `machine` is empty.
    pub broken: Option<String>,
    pub full: Duration,
    pub deltas: Duration,
    pub bytes_read: u64,
    pub blocks_read: u64,
    /// Blocks that were skipped because newer files hide them.
    pub blocks_skipped: u64,
}

/// Loads the state at the end of `chain` (oldest first). An empty chain gives an empty state.
pub fn load(
    disk: &dyn Disk,
    lineage: Lineage,
    chain: &[FileRef],
    threads: usize,
) -> Result<Loaded, CheckpointError> {
    let mut loaded = Loaded::default();
    let Some(tip) = chain.last() else {
        return Ok(loaded);
    };
    let started_at = Instant::now();
    let mut resolved: Vec<Page> = Vec::new();
    for (at, file) in chain.iter().enumerate().rev() {
        follows(chain, at)?;
        if at == 0 {
            loaded.deltas = started_at.elapsed();
        }
        let reader = open_named(disk, lineage, file)?;
        let pages = read_file(&reader, &resolved, threads, &mut loaded)?;
        resolved = overlay(resolved, pages);
    }
    let pages = Pages::build(resolved).map_err(|error| corrupt(&tip.name, 0, error.to_string()))?;
    has_root(tip, StateChecksum(pages.sum())).map_err(|what| corrupt(&tip.name, 0, what))?;
    loaded.machine = machine_of(&tip.name, pages, tip.meta.index)?;
    loaded.full = started_at.elapsed() - loaded.deltas;
    Ok(loaded)
}

/// Checks that the checksum of a loaded chain matches the one in its newest file.
pub(super) fn has_root(tip: &FileRef, found: StateChecksum) -> Result<(), String> {
    let expected = tip.root;
    let what = || format!("the chain gives a state of root {found}, not {expected}");
    (found == expected).then_some(()).ok_or_else(what)
}

/// Checks that a file is based on its predecessor in the chain.
pub(super) fn follows(chain: &[FileRef], at: usize) -> Result<(), CheckpointError> {
    let file = &chain[at];
    let before = at
        .checked_sub(1)
        .map_or(0, |before| chain[before].meta.index);
    if file.base != before {
        let what = format!("based on {}, the chain has {before}", file.base);
        return Err(corrupt(&file.name, 0, what));
    }
    Ok(())
}

/// Opens a file and checks that its header matches the manifest.
pub(super) fn open_named(
    disk: &dyn Disk,
    lineage: Lineage,
    file: &FileRef,
) -> Result<Reader, CheckpointError> {
    let reader = Reader::open(disk, &file.name)?;
    let header = &reader.header;
    if (header.base, &header.target, header.root) != (file.base, &file.meta, file.root) {
        let what = "its header does not match the manifest";
        return Err(corrupt(&file.name, 0, what));
    }
    if header.lineage != lineage {
        let what = format!("of lineage {}, not {lineage}", header.lineage);
        return Err(corrupt(&file.name, 0, what));
    }
    Ok(reader)
}

/// The pages of one file that `resolved` does not hide.
fn read_file(
    reader: &Reader,
    resolved: &[Page],
    threads: usize,
    loaded: &mut Loaded,
) -> Result<Vec<Page>, CheckpointError> {
    let hidden = |block: &Block<'_>| covers(resolved, block.low, block.high);
    let visible_blocks: Vec<Block<'_>> = reader
        .blocks
        .iter()
        .filter(|block| !hidden(block))
        .collect();
    loaded.blocks_skipped += (reader.blocks.len() - visible_blocks.len()) as u64;
    loaded.blocks_read += visible_blocks.len() as u64;
    loaded.bytes_read += visible_blocks
        .iter()
        .map(|block| u64::from(block.len))
        .sum::<u64>();
    let parts = in_parallel(&visible_blocks, threads, |block| {
        Ok(visible(reader.read(*block)?, resolved))
    })?;
    Ok(parts.into_iter().flatten().collect())
}

/// Drops the hidden pages. If most are hidden, copies the rest so that the block's buffer can be freed.
fn visible(mut pages: Vec<Page>, resolved: &[Page]) -> Vec<Page> {
    if resolved.is_empty() {
        return pages;
    }
    let count = pages.len();
    pages.retain(|page| !covers(resolved, &page.low, page.high.as_deref()));
    if pages.len() * MAX_PAGES_PER_VISIBLE_PAGE >= count {
        return pages;
    }
    pages.iter().map(Page::detached).collect()
}
