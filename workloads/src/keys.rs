//! The key ranges of all workloads. A store may have a single keyspace, so the ranges must not overlap.
//!
//! Keys are numbered in blocks ([`BLOCK`]), and each block holds objects of one [`BlockType`]. The table of workloads
//! in `catalog/mod.rs` assigns the blocks, and generates a constant here with the first key of each workload.

pub use crate::catalog::first_keys::*;
use checker::store::{BLOCK, BlockType, COUNTERS, LISTS, SETS};

// The remaining keys are written by the harness itself, and do not appear in the history.

/// The data that is preloaded before a run and overwritten in the background.
pub const PRELOAD: i64 = 1_024 * BLOCK;
pub const PROBES: i64 = 1_025 * BLOCK;
pub const WARM_UP: i64 = 1_026 * BLOCK;
// Block 1,027 is for the writes that faults issue themselves, such as filler data that forces log compaction.
/// The blocks for probes of stores that have no registers.
pub const PROBED_LISTS: i64 = LISTS.end - BLOCK;
pub const PROBED_SETS: i64 = SETS.end - BLOCK;
pub const PROBED_COUNTERS: i64 = COUNTERS.end - BLOCK;

/// The consecutive blocks that a workload owns, by their numbers.
#[derive(Clone, Copy)]
pub(crate) struct Blocks {
    first: i64,
    last: i64,
}

impl Blocks {
    /// Takes the number of one block, or of the first and the last. Panics if one of the blocks has another type, or
    /// belongs to the harness.
    pub const fn new(holds: BlockType, bounds: &[i64]) -> Self {
        let (first, last) = (bounds[0], bounds[bounds.len() - 1]);
        let mut block = first;
        while block <= last {
            assert!(
                BlockType::from_block(block) as u8 == holds as u8,
                "this block of keys has another type: see checker::store::BlockType"
            );
            assert!(
                !matches!(
                    block * BLOCK,
                    PROBED_LISTS | PROBED_SETS | PROBED_COUNTERS | PRELOAD..
                ),
                "this block of keys is reserved for the harness"
            );
            block += 1;
        }
        Self { first, last }
    }

    pub const fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}
