//! The format of a checkpoint file, full or incremental.
//!
//! ```text
//! header   "STRATCKP" | version u32 | length u32 | header (JSON) | crc32c u32
//! block    length u32 | crc32c u32 | pages
//! page     low length u32 | high length u32 (2^32-1: none) | lsn u64 | entries length u32 | low | high | entries
//! index    per block: offset u64 | length u32 | low length u32 | high length u32 (2^32-1: none) | low | high
//! footer   index offset u64 | index length u32 | index crc32c u32 | blocks u64 | pages u64 | crc32c u32
//! ```
//! All numbers are little-endian. A block's checksum is seeded with its number, so flipped bits and missing, duplicated
//! or misplaced blocks are all detected. Pages are sorted by `low` and do not overlap. Entries are encoded as in
//! [`crate::pages`]. The index lets a reader skip blocks that newer files hide.

use super::blocks::{Block, Blocks};
use super::rate_limit::Throttle;
use super::{CheckpointError, Lineage, RateLimit, StateChecksum, corrupt, io_error, refused};
use crate::bugs::Bug;
use crate::disk::{Disk, DiskFile, found};
use crate::pages::{Key, Leaf, Lsn, Page, PageSelection};
use crate::types::{Index, SnapshotMeta};
use crate::version;
use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"STRATCKP";
/// The format version that is written. Version 3 added sums and transaction results to sessions. Version 4 added
/// registered sessions, and sessions that outlive their cached responses.
const VERSION: u32 = 4;
/// The oldest readable version. Its contents have the same meaning in all later versions.
const OLDEST_VERSION: u32 = 2;
/// Target size of a block. Small files use smaller blocks so that they still have several, because blocks are the unit
/// of lazy loading.
const BLOCK_BYTES: usize = 64 << 10;
const SMALL_BLOCK: usize = 1 << 10;
const MIN_BLOCKS: usize = 16;
/// A throttled file is synced after this many bytes.
const SYNC_EVERY: u64 = 4 << 20;
/// Maximum length of a block, header or index. A longer one is treated as corrupt.
const MAX_BLOCK: usize = 1 << 30;
const FOOTER: usize = 36;
const NONE: u32 = u32::MAX;

/// The header of a checkpoint file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileHeader {
    pub lineage: Lineage,
    pub level: u8,
    /// The index of the state on which the pages are overlaid, or 0 for a full file.
    pub base: Index,
    pub target: SnapshotMeta,
    /// Checksum of the state at the target index.
    pub root: StateChecksum,
}

/// The size of a written file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    pub bytes: u64,
    pub pages: u64,
    /// Total bytes of the pages.
    pub page_bytes: u64,
}

/// Writes and syncs a file. Fails if the pages are inconsistent with the header. With a `rate_limit`, the write is
/// throttled and synced periodically.
pub fn write(
    disk: &dyn Disk,
    name: &str,
    header: &FileHeader,
    pages: PageSelection<'_>,
    rate_limit: Option<&RateLimit>,
) -> Result<Written, CheckpointError> {
    let mut file = disk.create(name).map_err(io_error(name))?;
    let written = write_to(file.as_mut(), name, header, pages, rate_limit);
    if matches!(written, Err(CheckpointError::Refused { .. })) {
        discard(disk, name).map_err(io_error(name))?;
    }
    written
}

/// Like [`write()`], into an existing file. Writes strictly sequentially.
pub(crate) fn write_to(
    file: &mut dyn DiskFile,
    name: &str,
    header: &FileHeader,
    pages: PageSelection<'_>,
    rate_limit: Option<&RateLimit>,
) -> Result<Written, CheckpointError> {
    let json = serde_json::to_vec(header).expect("a header is plain data");
    let head = head(VERSION, &json);
    let max_bytes = MIN_BLOCKS * BLOCK_BYTES;
    let size = pages.bytes(max_bytes as u64) as usize;
    let mut writer = Writer {
        file,
        name,
        header,
        throttle: rate_limit.map(RateLimit::begin),
        block_bytes: (size / MIN_BLOCKS).clamp(SMALL_BLOCK, BLOCK_BYTES),
        block: vec![0; 8],
        low: None,
        last_high: None,
        at: head.len() as u64,
        synced: 0,
        index: Vec::new(),
        blocks: 0,
        pages: 0,
        page_bytes: 0,
        sum: 0,
    };
    writer.put(0, &head)?;
    pages.each(|low, high, leaf| writer.take(low, high, leaf))?;
    writer.finish()
}

/// A checkpoint file that is being written.
struct Writer<'a> {
    file: &'a mut dyn DiskFile,
    name: &'a str,
    header: &'a FileHeader,
    throttle: Option<Throttle<'a>>,
    block_bytes: usize,
    /// The block being filled. `low` is the first key of its first page.
    block: Vec<u8>,
    low: Option<Key>,
    /// The end key of the last page, or `None` if it is unbounded or there is no page yet.
    last_high: Option<Key>,
    /// The file offset of the next block.
    at: u64,
    synced: u64,
    index: Vec<u8>,
    blocks: u64,
    pages: u64,
    page_bytes: u64,
    /// Checksum of all entries so far, for a full file.
    sum: u128,
}

impl Writer<'_> {
    fn put(&mut self, at: u64, bytes: &[u8]) -> Result<(), CheckpointError> {
        let put = self.file.write_at(at, bytes);
        put.map_err(io_error(self.name))
    }

    fn sync(&mut self) -> Result<(), CheckpointError> {
        let synced = self.file.sync();
        synced.map_err(io_error(self.name))
    }

    fn refuse<T>(&self, what: String) -> Result<T, CheckpointError> {
        Err(refused(self.name, what))
    }

    fn take(&mut self, low: &Key, high: Option<&Key>, leaf: &Leaf) -> Result<(), CheckpointError> {
        self.check(low, leaf.lsn)?;
        if self.header.base == 0 {
            self.sum = self.sum.wrapping_add(leaf.sum());
        }
        self.low.get_or_insert_with(|| low.clone());
        put_page_parts(&mut self.block, low, high, leaf);
        self.last_high = high.cloned();
        self.pages += 1;
        self.page_bytes += leaf.bytes().len() as u64;
        if self.block.len() < self.block_bytes {
            Ok(())
        } else {
            self.end_block()
        }
    }

    /// Checks that a page is valid as the next page of this full or incremental file.
    fn check(&self, low: &Key, lsn: Lsn) -> Result<(), CheckpointError> {
        let (at, header) = (self.pages, self.header);
        let last_high = self.last_high.as_ref();
        if at > 0 && last_high.is_none_or(|end| **end > **low) {
            return self.refuse(format!("page {at} overlaps the one before it"));
        }
        let gap = match last_high {
            None => !low.is_empty(),
            Some(end) => end != low,
        };
        if header.base == 0 && gap {
            return self.refuse(format!("a full file with a gap before page {at}"));
        }
        if lsn > header.target.index || (header.base > 0 && lsn <= header.base) {
            return self.refuse(format!(
                "page {at} was last changed at {lsn}, the file is for {}..{}",
                header.base, header.target.index
            ));
        }
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), CheckpointError> {
        let Some(low) = self.low.take() else {
            return Ok(());
        };
        let mut block = std::mem::replace(&mut self.block, vec![0; 8]);
        let payload = block.len() - 8;
        let crc = checksum(self.blocks, &block[8..]);
        let mut head = &mut block[..8];
        head.put_u32_le(payload as u32);
        head.put_u32_le(crc);
        self.put(self.at, &block)?;
        self.index.put_u64_le(self.at);
        self.index.put_u32_le(block.len() as u32);
        put_range(&mut self.index, &low, self.last_high.as_ref());
        self.at += block.len() as u64;
        self.blocks += 1;
        if self.throttle.is_some() && self.at - self.synced >= SYNC_EVERY {
            self.sync()?;
            self.synced = self.at;
        }
        if let Some(throttle) = &mut self.throttle {
            throttle.rest(self.at);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Written, CheckpointError> {
        self.end_block()?;
        if self.header.base == 0 && (self.pages == 0 || self.last_high.is_some()) {
            return self.refuse("a full file that ends before the last key".into());
        }
        if self.header.base == 0 && StateChecksum(self.sum) != self.header.root {
            return self.refuse("a full file whose pages do not match its root".into());
        }
        let mut footer = Vec::with_capacity(FOOTER);
        footer.put_u64_le(self.at);
        footer.put_u32_le(self.index.len() as u32);
        footer.put_u32_le(crc32c::crc32c(&self.index));
        footer.put_u64_le(self.blocks);
        footer.put_u64_le(self.pages);
        footer.put_u32_le(crc32c::crc32c(&footer));
        let mut end = std::mem::take(&mut self.index);
        end.extend_from_slice(&footer);
        self.put(self.at, &end)?;
        if !Bug::CheckpointNotSynced.is_planted() {
            self.sync()?;
        }
        Ok(Written {
            bytes: self.at + end.len() as u64,
            pages: self.pages,
            page_bytes: self.page_bytes,
        })
    }
}

/// Reads back a file that was just written, and compares it with the pages.
pub(crate) fn read_back(
    disk: &dyn Disk,
    name: &str,
    pages: PageSelection<'_>,
    rate_limit: Option<&RateLimit>,
) -> Result<(), CheckpointError> {
    let reader = Reader::open(disk, name)?;
    let mut throttle = rate_limit.map(RateLimit::begin);
    let mut read = reader.blocks.iter().flat_map(|block| {
        if let Some(throttle) = &mut throttle {
            throttle.rest(block.offset);
        }
        match reader.read(block) {
            Ok(pages) => pages.into_iter().map(Ok).collect(),
            Err(error) => vec![Err(error)],
        }
    });
    pages.each(|low, high, leaf| {
        let page = read.next().transpose()?;
        let same = page.is_some_and(|read| {
            read.low == *low
                && read.high.as_ref() == high
                && read.leaf().lsn == leaf.lsn
                && read.leaf().bytes() == leaf.bytes()
        });
        if same {
            Ok(())
        } else {
            Err(corrupt(
                name,
                reader.len,
                "its contents differ from what was written",
            ))
        }
    })?;
    match read.next().transpose()? {
        None => Ok(()),
        Some(_) => {
            let what = "it has pages that were not written";
            Err(corrupt(name, reader.len, what))
        }
    }
}

/// Encodes everything before the first block.
fn head(version: u32, json: &[u8]) -> Vec<u8> {
    let mut head = MAGIC.to_vec();
    head.put_u32_le(version);
    head.put_u32_le(json.len() as u32);
    head.extend_from_slice(json);
    head.put_u32_le(crc32c::crc32c(&head));
    head
}

/// Replaces the header in `begin`, the first bytes of a file. The new header is padded with spaces so that no offsets
/// change. Fails if it is longer than the old one.
pub(crate) fn replace_header(
    name: &str,
    begin: &mut [u8],
    header: &FileHeader,
) -> Result<(), CheckpointError> {
    let old_header = begin.strip_prefix(MAGIC).and_then(|mut rest| {
        let (version, capacity) = (rest.try_get_u32_le().ok()?, rest.try_get_u32_le().ok()?);
        Some((version, capacity as usize)).filter(|(_, capacity)| rest.len() >= capacity + 4)
    });
    let Some((version, capacity)) = old_header else {
        return Err(corrupt(name, 0, "not a checkpoint"));
    };
    let mut json = serde_json::to_vec(header).expect("a header is plain data");
    if json.len() > capacity {
        let what = format!(
            "its header of {capacity} bytes has no room for {}",
            json.len()
        );
        return Err(refused(name, what));
    }
    json.resize(capacity, b' ');
    let head = head(version, &json);
    begin[..head.len()].copy_from_slice(&head);
    Ok(())
}

/// A checkpoint file open for reading, whose header, index and footer have been verified.
pub struct Reader {
    pub name: String,
    file: Box<dyn DiskFile>,
    pub header: FileHeader,
    pub blocks: Blocks,
    pub pages: u64,
    pub len: u64,
}

impl Reader {
    pub fn open(disk: &dyn Disk, name: &str) -> Result<Self, CheckpointError> {
        let failed = io_error(name);
        let corrupt = |offset, what: &str| corrupt(name, offset, what);
        let file = disk.open(name).map_err(failed)?;
        let len = file.length().map_err(failed)?;
        let take = |at: u64, bytes: usize| -> Result<Vec<u8>, CheckpointError> {
            if bytes > MAX_BLOCK || at.checked_add(bytes as u64).is_none_or(|end| end > len) {
                return Err(corrupt(at.min(len), "the file ends too early"));
            }
            let mut buffer = vec![0; bytes];
            file.read_at(at, &mut buffer).map_err(failed)?;
            Ok(buffer)
        };
        let head = take(0, 16)?;
        let mut rest = head
            .strip_prefix(MAGIC)
            .ok_or_else(|| corrupt(0, "not a checkpoint"))?;
        version::check(rest.get_u32_le(), OLDEST_VERSION..=VERSION)
            .map_err(|what| corrupt(8, &what))?;
        let json_len = rest.get_u32_le() as usize;
        let json = take(16, json_len)?;
        let crc = take(16 + json_len as u64, 4)?.as_slice().get_u32_le();
        if crc32c::crc32c_append(crc32c::crc32c(&head), &json) != crc {
            return Err(corrupt(0, "the header's checksum differs"));
        }
        let header: FileHeader =
            serde_json::from_slice(&json).map_err(|error| corrupt(16, &error.to_string()))?;
        let begin = 20 + json_len as u64;
        let footer_at = len
            .checked_sub(FOOTER as u64)
            .filter(|&at| at >= begin)
            .ok_or_else(|| corrupt(len, "the file ends too early"))?;
        let footer = take(footer_at, FOOTER)?;
        let (mut rest, mut crc) = footer.split_at(FOOTER - 4);
        if crc32c::crc32c(rest) != crc.get_u32_le() {
            return Err(corrupt(footer_at, "the footer's checksum differs"));
        }
        let (index_at, index_len) = (rest.get_u64_le(), rest.get_u32_le() as usize);
        let (index_crc, blocks, pages) = (rest.get_u32_le(), rest.get_u64_le(), rest.get_u64_le());
        if index_at < begin || index_at + index_len as u64 != footer_at {
            return Err(corrupt(
                footer_at,
                "the footer has an invalid index position",
            ));
        }
        let index = take(index_at, index_len)?;
        if crc32c::crc32c(&index) != index_crc {
            return Err(corrupt(index_at, "the index's checksum differs"));
        }
        let blocks = Blocks::read(index, begin, index_at)
            .filter(|found| found.len() as u64 == blocks)
            .ok_or_else(|| corrupt(index_at, "the index does not cover the file"))?;
        Ok(Self {
            name: name.to_owned(),
            file,
            header,
            blocks,
            pages,
            len,
        })
    }

    /// Reads and verifies one block.
    pub fn read(&self, block: Block<'_>) -> Result<Vec<Page>, CheckpointError> {
        read_block(&*self.file, &self.name, block)
    }
}

/// Reads and verifies one block of an open file.
pub(crate) fn read_block(
    file: &dyn DiskFile,
    name: &str,
    block: Block<'_>,
) -> Result<Vec<Page>, CheckpointError> {
    let corrupt = |what: &str| corrupt(name, block.offset, what);
    let mut bytes = vec![0; block.len as usize];
    let read = file.read_at(block.offset, &mut bytes);
    read.map_err(io_error(name))?;
    let mut head = bytes.as_slice();
    if bytes.len() < 8 || head.get_u32_le() as usize != bytes.len() - 8 {
        return Err(corrupt("the block has the wrong length"));
    }
    if checksum(block.number, &bytes[8..]) != head.get_u32_le() {
        return Err(corrupt("the block's checksum differs"));
    }
    decode_pages(Arc::new(bytes), 8).map_err(|what| corrupt(&what))
}

/// Decodes the pages in `bytes`, starting at offset `from`. The pages share the buffer.
pub(crate) fn decode_pages(bytes: Arc<Vec<u8>>, from: usize) -> Result<Vec<Page>, String> {
    let mut pages = Vec::new();
    let mut at = from;
    let truncated = || "a page is truncated".to_owned();
    while at < bytes.len() {
        let mut head = bytes.get(at..at + 20).ok_or_else(truncated)?;
        let (low, high) = (head.get_u32_le() as usize, head.get_u32_le());
        let lsn: Lsn = head.get_u64_le();
        let entries = head.get_u32_le() as usize;
        let (low, high, _) = take_keys(&bytes[at + 20..], low, high).ok_or_else(truncated)?;
        let entries_at = at + 20 + low.len() + high.map_or(0, <[u8]>::len);
        let leaf = Leaf::part(lsn, &bytes, entries_at..entries_at + entries, low, high)
            .map_err(|error| error.to_string())?;
        pages.push(Page::new(low.into(), high.map(Key::from), leaf));
        at = entries_at + entries;
    }
    let sorted = pages.windows(2).all(|pair| {
        pair[0]
            .high
            .as_ref()
            .is_some_and(|end| **end <= *pair[1].low)
    });
    if sorted {
        Ok(pages)
    } else {
        Err("the pages are not in order".into())
    }
}

#[cfg(test)]
pub(crate) fn put_page(out: &mut Vec<u8>, page: &Page) {
    put_page_parts(out, &page.low, page.high.as_ref(), page.leaf());
}

/// Appends a page in the encoding used by blocks and snapshot chunks.
pub(crate) fn put_page_parts(out: &mut Vec<u8>, low: &Key, high: Option<&Key>, leaf: &Leaf) {
    put_lengths(out, low, high);
    out.put_u64_le(leaf.lsn);
    out.put_u32_le(leaf.bytes().len() as u32);
    out.extend_from_slice(low);
    out.extend_from_slice(high.map_or(&[], |high| &**high));
    out.extend_from_slice(leaf.bytes());
}

fn put_lengths(out: &mut Vec<u8>, low: &Key, high: Option<&Key>) {
    out.put_u32_le(low.len() as u32);
    out.put_u32_le(high.map_or(NONE, |high| high.len() as u32));
}

fn put_range(out: &mut Vec<u8>, low: &Key, high: Option<&Key>) {
    put_lengths(out, low, high);
    out.extend_from_slice(low);
    out.extend_from_slice(high.map_or(&[], |high| &**high));
}

pub(super) type RangeAndRest<'a> = (&'a [u8], Option<&'a [u8]>, &'a [u8]);

pub(super) fn take_range(bytes: &[u8]) -> Option<RangeAndRest<'_>> {
    let (mut head, rest) = bytes.split_at_checked(8)?;
    take_keys(rest, head.get_u32_le() as usize, head.get_u32_le())
}

fn take_keys(bytes: &[u8], low: usize, high: u32) -> Option<RangeAndRest<'_>> {
    let (low, rest) = bytes.split_at_checked(low)?;
    match high {
        NONE => Some((low, None, rest)),
        len => {
            let (high, rest) = rest.split_at_checked(len as usize)?;
            Some((low, Some(high), rest))
        }
    }
}

fn checksum(block: u64, payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&block.to_le_bytes()), payload)
}

/// Removes the partial file of a failed write, if it exists. For callers that continue after the failure.
pub fn discard(disk: &dyn Disk, name: &str) -> io::Result<()> {
    found(disk.remove(name)).map(drop)
}
