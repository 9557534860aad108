//! A state out of a chain of files: in parallel, newest first.
//!
//! The newest file is read whole; of the older ones only the blocks that it does not hide. Threads share the blocks
//! of a file. The sum over all entries must be the root that the newest file names, so a chain that lacks a page, or
//! holds one that belongs elsewhere, is found here and never served.

use super::file::Reader;
use super::lazy::Rest;
use super::{Block, CheckpointError, FileRef, Lineage, Root, corrupt, machine_of};
use crate::disk::Disk;
use crate::machine::Machine;
use crate::pages::overlay::{covers, overlay};
use crate::pages::{Page, Pages};
use crate::parallel::in_parallel;
use std::time::{Duration, Instant};

/// A block of which so much is hidden is not kept in memory for the rest.
const LEAST_USED: usize = 2;

/// A state that came back, and how.
#[derive(Default)]
pub struct Loaded {
    pub machine: Machine,
    /// What of it is still to be loaded.
    pub rest: Option<Rest>,
    /// Why there is none, though there should be one.
    pub broken: Option<String>,
    pub full: Duration,
    pub deltas: Duration,
    pub bytes_read: u64,
    pub blocks_read: u64,
    /// Blocks that newer files hid.
    pub blocks_skipped: u64,
}

/// Loads the state at the end of `chain` (oldest first); an empty one from an empty chain.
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
    let began = Instant::now();
    let mut resolved: Vec<Page> = Vec::new();
    for (at, file) in chain.iter().enumerate().rev() {
        follows(chain, at)?;
        if at == 0 {
            loaded.deltas = began.elapsed();
        }
        let reader = open_named(disk, lineage, file)?;
        let pages = read_file(&reader, &resolved, threads, &mut loaded)?;
        resolved = overlay(resolved, pages);
    }
    let pages = Pages::build(resolved).map_err(|error| corrupt(&tip.name, 0, error.to_string()))?;
    has_root(tip, Root(pages.sum())).map_err(|what| corrupt(&tip.name, 0, what))?;
    loaded.machine = machine_of(&tip.name, pages, tip.meta.index)?;
    loaded.full = began.elapsed() - loaded.deltas;
    Ok(loaded)
}

/// Whether what a chain gave is the state that its newest file names.
pub(super) fn has_root(tip: &FileRef, found: Root) -> Result<(), String> {
    let named = tip.root;
    let what = || format!("the chain gives a state of root {found}, not {named}");
    (found == named).then_some(()).ok_or_else(what)
}

/// Whether a file is based on the one before it in the chain.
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

/// Opens a file that must be what the manifest says of it.
pub(super) fn open_named(
    disk: &dyn Disk,
    lineage: Lineage,
    file: &FileRef,
) -> Result<Reader, CheckpointError> {
    let reader = Reader::open(disk, &file.name)?;
    let header = &reader.header;
    if (header.base, &header.target, header.root) != (file.base, &file.meta, file.root) {
        let what = "the manifest names another content";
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
    let wanted: Vec<Block<'_>> = reader
        .blocks
        .iter()
        .filter(|block| !hidden(block))
        .collect();
    loaded.blocks_skipped += (reader.blocks.len() - wanted.len()) as u64;
    loaded.blocks_read += wanted.len() as u64;
    loaded.bytes_read += wanted.iter().map(|block| u64::from(block.len)).sum::<u64>();
    let parts = in_parallel(&wanted, threads, |block| {
        Ok(visible(reader.read(*block)?, resolved))
    })?;
    Ok(parts.into_iter().flatten().collect())
}

/// Drops pages that are hidden. If most are, the others are copied, so that the block's buffer can go.
fn visible(mut pages: Vec<Page>, resolved: &[Page]) -> Vec<Page> {
    if resolved.is_empty() {
        return pages;
    }
    let count = pages.len();
    pages.retain(|page| !covers(resolved, &page.low, page.high.as_deref()));
    if pages.len() * LEAST_USED >= count {
        return pages;
    }
    pages.iter().map(Page::detached).collect()
}
