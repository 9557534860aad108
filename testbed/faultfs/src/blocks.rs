//! The blocks that one file occupies. Writes into them succeed on a full disk, and writes into a hole do not.

use std::collections::BTreeMap;
use std::ops::Range;

/// File systems allocate whole blocks, and the kernel writes back whole pages. Both have this size.
pub const BLOCK_BYTES: u64 = 4096;

/// Returns the whole blocks that a range of bytes touches.
pub fn round_out(range: Range<u64>) -> Range<u64> {
    range.start - range.start % BLOCK_BYTES..range.end.next_multiple_of(BLOCK_BYTES)
}

/// Returns the whole blocks within a range of bytes. If there are none, returns the empty range at its end.
pub fn round_in(range: Range<u64>) -> Range<u64> {
    let (start, end) = (
        range.start.next_multiple_of(BLOCK_BYTES),
        range.end - range.end % BLOCK_BYTES,
    );
    if start < end {
        start..end
    } else {
        range.end..range.end
    }
}

#[derive(Default)]
pub struct Blocks {
    /// The ends of the allocated ranges by their starts. The ranges neither overlap nor touch.
    ranges: BTreeMap<u64, u64>,
    /// Whether `ranges` includes the content that the file had before it was first changed.
    has_old_content: bool,
}

impl Blocks {
    /// Must be called with the file's length before every change. Content of unknown origin is taken to have no holes.
    pub fn before_change(&mut self, len: u64) {
        if !std::mem::replace(&mut self.has_old_content, true) {
            self.allocate(0..len);
        }
    }

    /// Records that a power loss may have restored content.
    pub fn forget_holes(&mut self) {
        self.has_old_content = false;
    }

    pub fn allocate(&mut self, range: Range<u64>) {
        if self.allocated_prefix(range.clone()) == range.end - range.start {
            return;
        }
        let mut merged = round_out(range);
        while let Some((&start, &end)) = self.ranges.range(..=merged.end).next_back()
            && end >= merged.start
        {
            self.ranges.remove(&start);
            merged = merged.start.min(start)..merged.end.max(end);
        }
        self.ranges.insert(merged.start, merged.end);
    }

    /// Returns how many bytes at the start of a range are allocated.
    pub fn allocated_prefix(&self, range: Range<u64>) -> u64 {
        let before = self.ranges.range(..=range.start).next_back();
        before.map_or(0, |(_, end)| {
            range.end.min(*end).saturating_sub(range.start)
        })
    }

    /// Releases the blocks beyond `len`, as truncating a file does.
    pub fn truncate(&mut self, len: u64) {
        self.release(len.next_multiple_of(BLOCK_BYTES)..u64::MAX);
    }

    /// Releases a range of whole blocks.
    pub fn release(&mut self, range: Range<u64>) {
        while let Some((&start, &end)) = self.ranges.range(..range.end).next_back()
            && end > range.start
            && !range.is_empty()
        {
            self.ranges.remove(&start);
            let rests = [(start, range.start), (range.end, end)];
            self.ranges
                .extend(rests.into_iter().filter(|(start, end)| start < end));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_merged_and_released_in_whole_blocks() {
        let mut blocks = Blocks::default();
        blocks.before_change(10);
        blocks.allocate(9000..9001);
        assert_eq!(blocks.allocated_prefix(4000..20_000), 96);
        assert_eq!(blocks.allocated_prefix(4096..4097), 0);
        blocks.allocate(5000..5001);
        assert_eq!(blocks.allocated_prefix(0..20_000), 12_288);
        blocks.release(round_in(1..12_287));
        assert_eq!(blocks.allocated_prefix(0..20_000), 4096);
        assert_eq!(blocks.allocated_prefix(8192..20_000), 4096);
        blocks.allocate(5000..5001);
        blocks.truncate(4097);
        assert_eq!(blocks.allocated_prefix(0..20_000), 8192);
    }
}
