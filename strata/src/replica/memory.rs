//! Memory management for the state: adopts lazily loaded parts and enforces the memory limit.

use super::Replica;
use crate::pages::PageSource;
use crate::types::Index;
use std::sync::Arc;

/// Maximum number of loaded parts whose deferred changes are applied in one step.
const MAX_PARTS_PER_STEP: usize = 64;
/// Maximum number of subtrees examined for eviction in one step.
const MAX_EVICTION_SCANS_PER_STEP: usize = 16;

impl Replica {
    /// Applies deferred changes and evicts pages. Must be called on every step.
    pub(super) fn manage_memory(&mut self) {
        self.machine.apply_deferred(MAX_PARTS_PER_STEP);
        if let Some(memory) = self.config.memory
            && !self.checkpointing.holds_captures()
        {
            self.machine.evict_to(memory, MAX_EVICTION_SCANS_PER_STEP);
        }
    }

    pub(super) fn set_backing_files(&mut self, files: Arc<dyn PageSource>, index: Index) {
        // The files may belong to a snapshot that has not replaced the state yet.
        if index <= self.machine.applied() {
            self.machine.set_backing_files(files, index);
        }
    }

    /// Returns whether a checkpoint is needed to free memory. Changed pages and their neighbours cannot be evicted
    /// before one.
    pub(super) fn memory_wants_checkpoint(&self) -> bool {
        let changed = self.machine.counters().changed_bytes;
        self.config.memory.is_some_and(|memory| {
            let is_far_over_limit = self.machine.bytes_in_memory() > memory + memory / 2;
            changed > memory / 2 || (is_far_over_limit && changed > memory / 64)
        })
    }
}
