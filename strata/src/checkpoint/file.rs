//! The bytes of a checkpoint file, full or incremental.
//!
//! ```text
//! header   "STRATCKP" | version u32 | length u32 | header (JSON) | crc32c u32
//! block    length u32 | crc32c u32 | pages
//! page     low length u32 | high length u32 (2^32-1: none) | lsn u64 | entries length u32 | low | high | entries
//! index    per block: offset u64 | length u32 | low length u32 | high length u32 (2^32-1: none) | low | high
//! footer   index offset u64 | index length u32 | index crc32c u32 | blocks u64 | pages u64 | crc32c u32
//! ```
//! All numbers are little-endian. A block's checksum starts from its number, so neither a flipped bit nor a missing,
//! doubled or displaced block goes unnoticed. Pages are sorted by `low` and don't overlap; entries stand as in
//! [`crate::pages`]. The index lets a reader pass over blocks that newer files hide.

use super::blocks::{Block, Blocks};
use super::pace::Walk;
use super::{CheckpointError, Lineage, Pace, Root, corrupt, io_error, refused};
use crate::bugs::{Bug, planted};
use crate::disk::{Disk, DiskFile, found};
use crate::pages::{Chosen, Key, Leaf, Lsn, Page};
use crate::types::{Index, SnapshotMeta};
use crate::version;
use bytes::{Buf, BufMut};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"STRATCKP";
/// Of what is written. 3: sessions may remember sums and what transactions gave. 4: they outlive their answers, and can be
/// registered.
const VERSION: u32 = 4;
/// The oldest version that is read. Whatever it holds means the same in the later ones.
const OLDEST_VERSION: u32 = 2;
/// A block is written when it has grown to this. Those of small files are smaller, so that there are some: they are the parts
/// that a state is loaded by.
const BLOCK_BYTES: usize = 64 << 10;
const SMALL_BLOCK: usize = 1 << 10;
const LEAST_BLOCKS: usize = 16;
/// A file that takes its time is synced after so many bytes.
const SYNC_EVERY: u64 = 4 << 20;
/// A longer block, header or index is not believed.
const MAX_BLOCK: usize = 1 << 30;
const FOOTER: usize = 36;
const NONE: u32 = u32::MAX;

/// What a file says of itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileHeader {
    pub lineage: Lineage,
    pub level: u8,
    /// The index of the state that the pages are to be laid on; 0: none, the file is full.
    pub base: Index,
    pub target: SnapshotMeta,
    /// Of the state at the target.
    pub root: Root,
}

/// What was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    pub bytes: u64,
    pub pages: u64,
    /// Of these.
    pub page_bytes: u64,
}

/// Writes a file and syncs it. Refuses pages that can't be what the header says. With a pace it takes its time, and syncs as it
/// goes.
pub fn write(
    disk: &dyn Disk,
    name: &str,
    header: &FileHeader,
    pages: Chosen<'_>,
    pace: Option<&Pace>,
) -> Result<Written, CheckpointError> {
    let mut file = disk.create(name).map_err(io_error(name))?;
    let written = write_to(file.as_mut(), name, header, pages, pace);
    if matches!(written, Err(CheckpointError::Refused { .. })) {
        discard(disk, name).map_err(io_error(name))?;
    }
    written
}

/// The same into a file that was made. It is written from its beginning to its end, without going back.
pub fn write_to(
    file: &mut dyn DiskFile,
    name: &str,
    header: &FileHeader,
    pages: Chosen<'_>,
    pace: Option<&Pace>,
) -> Result<Written, CheckpointError> {
    let json = serde_json::to_vec(header).expect("a header is plain data");
    let head = head(VERSION, &json);
    let most = LEAST_BLOCKS * BLOCK_BYTES;
    let size = pages.bytes(most as u64) as usize;
    let mut writer = Writer {
        file,
        name,
        header,
        walk: pace.map(Pace::begin),
        block_bytes: (size / LEAST_BLOCKS).clamp(SMALL_BLOCK, BLOCK_BYTES),
        block: vec![0; 8],
        low: None,
        reached: None,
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

/// A file while it is written.
struct Writer<'a> {
    file: &'a mut dyn DiskFile,
    name: &'a str,
    header: &'a FileHeader,
    walk: Option<Walk<'a>>,
    block_bytes: usize,
    /// The block that is being filled, and where its first page begins.
    block: Vec<u8>,
    low: Option<Key>,
    /// Where the last page ends; `None`: at the end of the keys, or there is none.
    reached: Option<Key>,
    /// Where the next block belongs.
    at: u64,
    synced: u64,
    index: Vec<u8>,
    blocks: u64,
    pages: u64,
    page_bytes: u64,
    /// Over all entries of a full file.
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
        self.reached = high.cloned();
        self.pages += 1;
        self.page_bytes += leaf.bytes().len() as u64;
        match self.block.len() < self.block_bytes {
            true => Ok(()),
            false => self.end_block(),
        }
    }

    /// What must hold of the pages before they are believed to be an increment or a full state.
    fn check(&self, low: &Key, lsn: Lsn) -> Result<(), CheckpointError> {
        let (at, header) = (self.pages, self.header);
        let reached = self.reached.as_ref();
        if at > 0 && reached.is_none_or(|end| **end > **low) {
            return self.refuse(format!("page {at} overlaps the one before it"));
        }
        let gap = match reached {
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
        put_range(&mut self.index, &low, self.reached.as_ref());
        self.at += block.len() as u64;
        self.blocks += 1;
        if self.walk.is_some() && self.at - self.synced >= SYNC_EVERY {
            self.sync()?;
            self.synced = self.at;
        }
        if let Some(walk) = &mut self.walk {
            walk.rest(self.at);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Written, CheckpointError> {
        self.end_block()?;
        if self.header.base == 0 && (self.pages == 0 || self.reached.is_some()) {
            return self.refuse("a full file that ends before the last key".into());
        }
        if self.header.base == 0 && Root(self.sum) != self.header.root {
            return self.refuse("a full file whose pages are not the state it names".into());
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
        if !planted(Bug::CheckpointNotSynced) {
            self.sync()?;
        }
        Ok(Written {
            bytes: self.at + end.len() as u64,
            pages: self.pages,
            page_bytes: self.page_bytes,
        })
    }
}

/// Reads a file that was just written, and holds what it says against what it was to say.
pub fn read_back(
    disk: &dyn Disk,
    name: &str,
    pages: Chosen<'_>,
    pace: Option<&Pace>,
) -> Result<(), CheckpointError> {
    let reader = Reader::open(disk, name)?;
    let mut walk = pace.map(Pace::begin);
    let mut read = reader.blocks.iter().flat_map(|block| {
        if let Some(walk) = &mut walk {
            walk.rest(block.offset);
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
        match same {
            true => Ok(()),
            false => Err(corrupt(name, reader.len, "it is not what was written")),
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

/// All that stands before the first block.
fn head(version: u32, json: &[u8]) -> Vec<u8> {
    let mut head = MAGIC.to_vec();
    head.put_u32_le(version);
    head.put_u32_le(json.len() as u32);
    head.extend_from_slice(json);
    head.put_u32_le(crc32c::crc32c(&head));
    head
}

/// Puts another header in the place of the one at the beginning of a file, whose first bytes these are. It is filled up
/// with spaces, so that nothing behind it moves; one that is longer than the old one is refused.
pub fn replace_header(
    name: &str,
    begin: &mut [u8],
    header: &FileHeader,
) -> Result<(), CheckpointError> {
    let known = begin.strip_prefix(MAGIC).and_then(|mut rest| {
        let (version, room) = (rest.try_get_u32_le().ok()?, rest.try_get_u32_le().ok()?);
        Some((version, room as usize)).filter(|(_, room)| rest.len() >= room + 4)
    });
    let Some((version, room)) = known else {
        return Err(corrupt(name, 0, "not a checkpoint"));
    };
    let mut json = serde_json::to_vec(header).expect("a header is plain data");
    if json.len() > room {
        let what = format!("its header of {room} bytes has no room for {}", json.len());
        return Err(refused(name, what));
    }
    json.resize(room, b' ');
    let head = head(version, &json);
    begin[..head.len()].copy_from_slice(&head);
    Ok(())
}

/// A file that is open for reading; its header, index and footer are verified.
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
            let mut taken = vec![0; bytes];
            file.read_at(at, &mut taken).map_err(failed)?;
            Ok(taken)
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
            return Err(corrupt(footer_at, "the footer points elsewhere"));
        }
        let index = take(index_at, index_len)?;
        if crc32c::crc32c(&index) != index_crc {
            return Err(corrupt(index_at, "the index' checksum differs"));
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

/// Reads and verifies one block of a file that is open.
pub fn read_block(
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
        return Err(corrupt("the block has another length"));
    }
    if checksum(block.number, &bytes[8..]) != head.get_u32_le() {
        return Err(corrupt("the block's checksum differs"));
    }
    decode_pages(Arc::new(bytes), 8).map_err(|what| corrupt(&what))
}

/// The pages that stand in `bytes` from `from` on. They share the buffer.
pub fn decode_pages(bytes: Arc<Vec<u8>>, from: usize) -> Result<Vec<Page>, String> {
    let mut pages = Vec::new();
    let mut at = from;
    let cut = || "a page reaches over the end".to_owned();
    while at < bytes.len() {
        let mut head = bytes.get(at..at + 20).ok_or_else(cut)?;
        let (low, high) = (head.get_u32_le() as usize, head.get_u32_le());
        let lsn: Lsn = head.get_u64_le();
        let entries = head.get_u32_le() as usize;
        let (low, high, _) = take_keys(&bytes[at + 20..], low, high).ok_or_else(cut)?;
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

/// Appends a page as it stands in blocks and in what travels between servers.
pub fn put_page(out: &mut Vec<u8>, page: &Page) {
    put_page_parts(out, &page.low, page.high.as_ref(), page.leaf());
}

pub fn put_page_parts(out: &mut Vec<u8>, low: &Key, high: Option<&Key>, leaf: &Leaf) {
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

/// Removes what a write that failed may have left; used where the caller goes on.
pub fn discard(disk: &dyn Disk, name: &str) -> io::Result<()> {
    found(disk.remove(name)).map(drop)
}
