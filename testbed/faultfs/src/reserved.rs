//! The space that `fallocate` has reserved for one file. Writes into it succeed on a full disk.

use std::ops::Range;

/// File systems reserve whole blocks.
const BLOCK_BYTES: u64 = 4096;

/// Byte ranges that neither overlap nor touch.
#[derive(Default)]
pub struct Reserved(Vec<Range<u64>>);

impl Reserved {
    pub fn add(&mut self, range: Range<u64>) {
        let mut merged =
            range.start - range.start % BLOCK_BYTES..range.end.next_multiple_of(BLOCK_BYTES);
        self.0.retain(|other| {
            let is_apart = other.end < merged.start || merged.end < other.start;
            if !is_apart {
                merged = merged.start.min(other.start)..merged.end.max(other.end);
            }
            is_apart
        });
        self.0.push(merged);
    }

    /// Returns whether all of the range is reserved, which an empty range always is.
    pub fn covers(&self, range: Range<u64>) -> bool {
        let contains = |other: &Range<u64>| other.start <= range.start && range.end <= other.end;
        range.is_empty() || self.0.iter().any(contains)
    }

    /// Releases the blocks beyond `len`, as truncating a file does.
    pub fn truncate(&mut self, len: u64) {
        self.0.retain_mut(|range| {
            range.end = range.end.min(len.next_multiple_of(BLOCK_BYTES));
            !range.is_empty()
        });
    }
}
