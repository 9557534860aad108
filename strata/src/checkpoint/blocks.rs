//! The block index of a checkpoint file. It stays in its encoded form, because large states have many blocks.

use super::file::take_range;
use bytes::Buf;

/// Bytes of an index entry before its key range: offset u64 and length u32.
const HEAD: usize = 12;

pub struct Blocks {
    index: Vec<u8>,
    /// The offset of each block's entry in the index.
    entry_offsets: Vec<u32>,
}

/// A block's position in the file and its key range.
#[derive(Clone, Copy, Debug)]
pub struct Block<'a> {
    pub number: u64,
    pub offset: u64,
    pub len: u32,
    pub low: &'a [u8],
    /// The end of the key range, or `None` if it is unbounded.
    pub high: Option<&'a [u8]>,
}

impl Blocks {
    /// Parses an index of contiguous blocks from offset `begin` to `end`. Returns `None` if it is invalid.
    pub fn read(index: Vec<u8>, begin: u64, end: u64) -> Option<Self> {
        let mut entry_offsets = Vec::new();
        let (mut rest, mut expected) = (index.as_slice(), begin);
        while !rest.is_empty() {
            entry_offsets.push(u32::try_from(index.len() - rest.len()).ok()?);
            let (mut head, after) = rest.split_at_checked(HEAD)?;
            if head.get_u64_le() != expected {
                return None;
            }
            expected += u64::from(head.get_u32_le());
            (_, _, rest) = take_range(after)?;
        }
        (expected == end).then_some(Self {
            index,
            entry_offsets,
        })
    }

    pub fn len(&self) -> usize {
        self.entry_offsets.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entry_offsets.is_empty()
    }

    pub fn get(&self, number: usize) -> Block<'_> {
        let (mut head, range) = self.index[self.entry_offsets[number] as usize..].split_at(HEAD);
        let (low, high, _) = take_range(range).expect("the index was validated when it was read");
        Block {
            number: number as u64,
            offset: head.get_u64_le(),
            len: head.get_u32_le(),
            low,
            high,
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Block<'_>> {
        (0..self.len()).map(|number| self.get(number))
    }

    /// Returns the number of leading blocks that satisfy the predicate, like [`slice::partition_point`].
    pub(crate) fn partition_point(&self, predicate: impl Fn(Block<'_>) -> bool) -> usize {
        let (mut from, mut to) = (0, self.len());
        while from < to {
            let middle = from + (to - from) / 2;
            if predicate(self.get(middle)) {
                from = middle + 1
            } else {
                to = middle
            }
        }
        from
    }
}
