//! The state machine's interface to lazy loading, deferred changes and page eviction.

use super::Machine;
use crate::pages::PageSource;
use crate::types::Index;
use std::sync::Arc;

impl Machine {
    /// Returns whether changes are deferred until their parts are loaded. A capture would have to load those parts.
    pub fn has_waiting(&self) -> bool {
        self.pages.has_waiting()
    }

    /// Applies the deferred changes of up to `max_parts` parts that have been loaded.
    pub(crate) fn apply_deferred(&mut self, max_parts: usize) {
        self.pages.apply_deferred(max_parts);
        self.count_late();
    }

    pub(super) fn apply_all_deferred(&mut self) {
        self.pages.apply_all_deferred();
        self.count_late();
    }

    /// Declares that `files` hold the state as of entry `index`.
    pub(crate) fn set_backing_files(&mut self, files: Arc<dyn PageSource>, index: Index) {
        self.pages.set_source(files, index);
    }

    /// Bytes of the pages that are in memory.
    pub fn bytes_in_memory(&self) -> u64 {
        self.pages.bytes_in_memory()
    }

    /// Evicts pages that are on disk and were not used recently, aiming for `bytes` in memory. Examines at most
    /// `max_subtrees`.
    pub(crate) fn evict_to(&mut self, bytes: u64, max_subtrees: usize) {
        self.pages.evict_to(bytes, max_subtrees);
    }

    /// Adjusts the totals by a number of user keys and the bytes of their stored keys and values.
    pub(super) fn count(&mut self, keys: i64, content: i64) {
        let totals = &mut self.totals;
        totals.keys = totals.keys.saturating_add_signed(keys);
        // Exclude the one-byte prefix of each stored key.
        totals.bytes = totals.bytes.saturating_add_signed(content - keys);
    }

    /// Adds the effect of deferred changes to the totals.
    pub(super) fn count_late(&mut self) {
        let late = self.pages.take_late();
        if (late.keys, late.content) != (0, 0) {
            self.count(late.keys, late.content);
        }
    }
}
