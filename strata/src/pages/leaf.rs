//! A single page: entries in key order, packed into one buffer.
//!
//! ```text
//! entry    key length u16 | value length u32 | key | value
//! ```
//! Numbers are little-endian. The format is the same in memory and in checkpoint files.

use super::{Change, Key, Lsn, PAGE_BYTES, PageError};
use std::sync::Arc;

const HEADER_BYTES: usize = 6;
/// Maximum key length in bytes.
pub const MAX_KEY: usize = u16::MAX as usize;

/// A page and the LSN of its last change.
#[derive(Clone, Debug)]
pub struct Leaf {
    pub lsn: Lsn,
    entries: u32,
    bytes: Bytes,
    /// Cached sum of the entries' hashes, if it was computed when the page was read.
    sum: Option<u128>,
}

/// A page's buffer: either owned, or a slice of a block that was read from a file.
#[derive(Clone, Debug)]
enum Bytes {
    Own(Vec<u8>),
    Part(Arc<Vec<u8>>, u32, u32),
}

/// The result of setting a key.
pub struct Put {
    /// Length of the previous value.
    pub old: Option<usize>,
    /// Whether the entry is the last in the page.
    pub at_end: bool,
    /// The amount to add to the state's checksum.
    pub sum: u128,
}

/// The result of merging changes into a page.
#[derive(Default)]
pub struct Merged {
    pub pages: Vec<(Key, Leaf)>,
    /// Change in the number of keys. `content` is the change in the bytes of keys and values.
    pub keys: i64,
    pub content: i64,
    /// The amount to add to the state's checksum.
    pub sum: u128,
}

/// A key's position in the buffer, or the position at which it would be inserted.
enum Slot {
    At { start: usize, end: usize },
    Before(usize),
}

impl Leaf {
    pub fn empty(lsn: Lsn) -> Self {
        Self::from_bytes(lsn, 0, Vec::new())
    }

    fn from_bytes(lsn: Lsn, entries: u32, bytes: Vec<u8>) -> Self {
        Self {
            lsn,
            entries,
            bytes: Bytes::Own(bytes),
            sum: None,
        }
    }

    /// Creates a page from a slice of a block. Checks that the entries are complete and that the keys are strictly
    /// ascending and within `[low, high)`.
    pub fn part(
        lsn: Lsn,
        block: &Arc<Vec<u8>>,
        range: std::ops::Range<usize>,
        low: &[u8],
        high: Option<&[u8]>,
    ) -> Result<Self, PageError> {
        let bytes = block.get(range.clone()).ok_or(PageError::Cut)?;
        let (mut rest, mut entries, mut sum, mut last) = (bytes, 0u32, 0u128, None);
        while !rest.is_empty() {
            let len = entry_len(rest).ok_or(PageError::Cut)?;
            let key = entry_key(rest);
            if last.is_some_and(|last| last >= key) {
                return Err(PageError::Order);
            }
            if key < low || high.is_some_and(|high| key >= high) {
                return Err(PageError::Outside);
            }
            sum = sum.wrapping_add(hash(&rest[..len]));
            last = Some(key);
            entries += 1;
            rest = &rest[len..];
        }
        Ok(Self {
            lsn,
            entries,
            bytes: Bytes::Part(block.clone(), range.start as u32, range.end as u32),
            sum: Some(sum),
        })
    }

    /// The packed entries.
    pub fn bytes(&self) -> &[u8] {
        match &self.bytes {
            Bytes::Own(bytes) => bytes,
            Bytes::Part(block, start, end) => &block[*start as usize..*end as usize],
        }
    }

    pub fn len(&self) -> usize {
        self.entries as usize
    }

    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Returns the sum of the hashes of all entries. Sums over several pages do not depend on the page boundaries.
    pub fn sum(&self) -> u128 {
        self.sum
            .unwrap_or_else(|| self.encoded_entries().map(hash).fold(0, u128::wrapping_add))
    }

    /// Iterates over the encoded entries.
    fn encoded_entries(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.bytes();
        std::iter::from_fn(move || rest.split_off(..entry_len(rest)?))
    }

    /// Keys and values in order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.encoded_entries()
            .map(|entry| entry[HEADER_BYTES..].split_at(entry_key(entry).len()))
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        match self.find_slot(key) {
            Slot::At { start, end } => Some(&self.bytes()[start + HEADER_BYTES + key.len()..end]),
            Slot::Before(_) => None,
        }
    }

    fn find_slot(&self, key: &[u8]) -> Slot {
        let bytes = self.bytes();
        let mut at = 0;
        while let Some(len) = entry_len(&bytes[at..]) {
            match entry_key(&bytes[at..]).cmp(key) {
                std::cmp::Ordering::Less => at += len,
                std::cmp::Ordering::Equal => {
                    return Slot::At {
                        start: at,
                        end: at + len,
                    };
                }
                std::cmp::Ordering::Greater => return Slot::Before(at),
            }
        }
        Slot::Before(at)
    }

    /// Returns the buffer for writing, copying it first if it is a slice of a block.
    fn bytes_mut(&mut self) -> &mut Vec<u8> {
        self.sum = None;
        if let Bytes::Part(..) = self.bytes {
            self.bytes = Bytes::Own(self.bytes().to_vec());
        }
        match &mut self.bytes {
            Bytes::Own(bytes) => bytes,
            Bytes::Part(..) => unreachable!("copied above"),
        }
    }

    /// Sets a key.
    pub fn put(&mut self, lsn: Lsn, key: &[u8], value: &[u8]) -> Put {
        self.lsn = lsn;
        let slot = self.find_slot(key);
        let bytes = self.bytes_mut();
        let (start, end, old) = match slot {
            Slot::At { start, end } => (start, end, Some(end - start - HEADER_BYTES - key.len())),
            Slot::Before(at) => (at, at, None),
        };
        let new = HEADER_BYTES + key.len() + value.len();
        let tail = bytes.len() - end;
        let before = old.map_or(0, |_| hash(&bytes[start..end]));
        resize_gap(bytes, start, end, new);
        let entry = &mut bytes[start..start + new];
        entry[..2].copy_from_slice(&(key.len() as u16).to_le_bytes());
        entry[2..HEADER_BYTES].copy_from_slice(&(value.len() as u32).to_le_bytes());
        entry[HEADER_BYTES..HEADER_BYTES + key.len()].copy_from_slice(key);
        entry[HEADER_BYTES + key.len()..].copy_from_slice(value);
        let sum = hash(entry).wrapping_sub(before);
        self.entries += u32::from(old.is_none());
        Put {
            old,
            at_end: tail == 0,
            sum,
        }
    }

    /// Returns the page with the given sorted changes applied, split into several if it is too large. Each page comes
    /// with its first key.
    pub fn merge(&self, changes: &[Change<'_>]) -> Merged {
        let mut lsn = self.lsn;
        let mut merged = Merged::default();
        let mut bytes = Vec::with_capacity(self.bytes().len() + 64);
        // The offset of each entry in the new buffer.
        let mut offsets = Vec::with_capacity(self.len() + changes.len());
        let mut rest = self.bytes();
        for change in changes {
            lsn = lsn.max(change.lsn);
            // Copy the entries before this change.
            let mut before = 0;
            let mut old = None;
            while let Some(len) = entry_len(&rest[before..]) {
                match entry_key(&rest[before..]).cmp(change.key) {
                    std::cmp::Ordering::Less => {
                        offsets.push(bytes.len() + before);
                        before += len;
                    }
                    std::cmp::Ordering::Equal => {
                        old = Some(len);
                        break;
                    }
                    std::cmp::Ordering::Greater => break,
                }
            }
            bytes.extend_from_slice(&rest[..before]);
            rest = &rest[before..];
            if let Some(len) = old {
                merged.sum = merged.sum.wrapping_sub(hash(&rest[..len]));
                merged.keys -= 1;
                merged.content -= (len - HEADER_BYTES) as i64;
                rest = &rest[len..];
            }
            if let Some(value) = change.value {
                let begin = bytes.len();
                offsets.push(begin);
                bytes.extend_from_slice(&(change.key.len() as u16).to_le_bytes());
                bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
                bytes.extend_from_slice(change.key);
                bytes.extend_from_slice(value);
                merged.sum = merged.sum.wrapping_add(hash(&bytes[begin..]));
                merged.keys += 1;
                merged.content += (bytes.len() - begin - HEADER_BYTES) as i64;
            }
        }
        let mut at = 0;
        while let Some(len) = entry_len(&rest[at..]) {
            offsets.push(bytes.len() + at);
            at += len;
        }
        bytes.extend_from_slice(rest);
        merged.pages = split_into_pages(lsn, bytes, &offsets);
        merged
    }

    /// Removes a key. Returns the length of its value and the amount to subtract from the checksum.
    pub fn remove(&mut self, lsn: Lsn, key: &[u8]) -> Option<(usize, u128)> {
        let Slot::At { start, end } = self.find_slot(key) else {
            return None;
        };
        self.lsn = lsn;
        let bytes = self.bytes_mut();
        let removed_hash = hash(&bytes[start..end]);
        bytes.drain(start..end);
        self.entries -= 1;
        Some((end - start - HEADER_BYTES - key.len(), removed_hash))
    }

    /// Splits the page near its middle, or near its end if `at_end` is set. Returns the second page and its first key,
    /// or `None` if there is only one entry.
    pub fn split(&mut self, at_end: bool) -> Option<(Vec<u8>, Leaf)> {
        if self.entries < 2 {
            return None;
        }
        let bytes = self.bytes();
        let split_offset = if at_end { bytes.len() } else { bytes.len() / 2 };
        let (mut at, mut before) = (0, 0u32);
        while let Some(len) = entry_len(&bytes[at..]) {
            let end = at + len;
            if before > 0 && (end > split_offset || before + 1 == self.entries) {
                break;
            }
            at = end;
            before += 1;
        }
        let key = entry_key(&bytes[at..]).to_vec();
        let second = Leaf::from_bytes(self.lsn, self.entries - before, bytes[at..].to_vec());
        let bytes = self.bytes_mut();
        bytes.truncate(at);
        bytes.shrink_to_fit();
        self.entries = before;
        Some((key, second))
    }

    /// Appends the entries of the following page.
    pub(crate) fn absorb(&mut self, lsn: Lsn, next: &Leaf) {
        self.lsn = lsn;
        self.entries += next.entries;
        self.bytes_mut().extend_from_slice(next.bytes());
    }

    /// Returns the entries within `[low, high)` as a page with the same LSN.
    pub(crate) fn clip(&self, low: &[u8], high: Option<&[u8]>) -> Leaf {
        let mut bytes = Vec::new();
        let mut entries = 0;
        for entry in self.encoded_entries() {
            let key = entry_key(entry);
            if key >= low && high.is_none_or(|high| key < high) {
                bytes.extend_from_slice(entry);
                entries += 1;
            }
        }
        Leaf::from_bytes(self.lsn, entries, bytes)
    }

    /// Copies the page into its own buffer, so that the block it was read from can be freed.
    pub(crate) fn detached(&self) -> Leaf {
        Leaf {
            bytes: Bytes::Own(self.bytes().to_vec()),
            ..self.clone()
        }
    }
}

/// Splits a buffer into pages of about equal size. Only a page with a single entry may exceed the maximum.
fn split_into_pages(lsn: Lsn, bytes: Vec<u8>, offsets: &[usize]) -> Vec<(Key, Leaf)> {
    if bytes.len() <= PAGE_BYTES || offsets.len() < 2 {
        let low = Key::from(if offsets.is_empty() {
            &[][..]
        } else {
            entry_key(&bytes)
        });
        return vec![(low, Leaf::from_bytes(lsn, offsets.len() as u32, bytes))];
    }
    // Fill pages to three quarters, to leave room for later entries.
    let target_bytes = bytes.len() / (bytes.len() / (PAGE_BYTES * 3 / 4)).max(2);
    let mut pages = Vec::new();
    let mut first = 0;
    for at in 1..=offsets.len() {
        let end = offsets.get(at + 1).copied().unwrap_or(bytes.len());
        let from = offsets[first];
        // End the page if the entry at `at` would make it too large, or if there are no more entries.
        if at == offsets.len() || end - from > target_bytes.min(PAGE_BYTES) {
            let to = offsets.get(at).copied().unwrap_or(bytes.len());
            let part = bytes[from..to].to_vec();
            let low = Key::from(entry_key(&part));
            pages.push((low, Leaf::from_bytes(lsn, (at - first) as u32, part)));
            first = at;
        }
    }
    pages
}

/// Resizes `bytes[start..end]` to `new` bytes. Reserves little extra capacity, because there are many pages.
fn resize_gap(bytes: &mut Vec<u8>, start: usize, end: usize, new: usize) {
    let (len, old) = (bytes.len(), end - start);
    if new > old {
        let more = new - old;
        if bytes.capacity() < len + more {
            bytes.reserve_exact(more + (len + more) / 8);
        }
        bytes.resize(len + more, 0);
        bytes.copy_within(end..len, end + more);
    } else {
        bytes.copy_within(end..len, start + new);
        bytes.truncate(len - (old - new));
    }
}

fn hash(entry: &[u8]) -> u128 {
    xxhash_rust::xxh3::xxh3_128(entry)
}

/// Returns the length of the first entry, if it is complete.
fn entry_len(bytes: &[u8]) -> Option<usize> {
    let head = bytes.get(..HEADER_BYTES)?;
    let key = u16::from_le_bytes([head[0], head[1]]) as usize;
    let value = u32::from_le_bytes([head[2], head[3], head[4], head[5]]) as usize;
    let len = HEADER_BYTES + key + value;
    (bytes.len() >= len).then_some(len)
}

fn entry_key(entry: &[u8]) -> &[u8] {
    let len = u16::from_le_bytes([entry[0], entry[1]]) as usize;
    &entry[HEADER_BYTES..HEADER_BYTES + len]
}
