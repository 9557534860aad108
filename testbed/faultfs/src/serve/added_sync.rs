//! The sync that the disk adds after each write of a file, for a store that lacks one.
//!
//! It must hide no more than the store's own sync would. So the last write stays dirty until the next write or a power loss. A crash
//! before that write has returned can lose or tear it, and a sync that fails and is retried drops it. Being late also covers
//! a file that was written under a temporary name.

use super::DiskState;
use super::data::SyncTarget;
use super::mutation::Subject;
use crate::points::OperationKind;
use crate::tree::Content;
use fuser::INodeNo;

impl DiskState {
    fn syncs_writes_of(&self, number: u64) -> bool {
        if self.added_syncs.read().is_empty() {
            return false;
        }
        let write = self.operation(OperationKind::Write, &[Subject::File(INodeNo(number))]);
        write.is_some_and(|write| self.has_added_sync(&write))
    }

    /// Saves the earlier writes of a file. Call it before each write.
    pub(super) fn add_sync_of_writes(&self, number: u64) {
        if self.syncs_writes_of(number) {
            self.add_sync(&[SyncTarget::File(number)]);
        }
    }

    /// Saves the writes of a file on which the store may have relied. Call it at a power loss.
    pub(super) fn complete_added_sync(&self, number: u64, content: &Content) {
        if self.syncs_writes_of(number) && *self.interrupted_write.lock() != Some(number) {
            // The store may have acknowledged a write before its own sync failed, which is the bug that is avoided.
            self.state(content).unsynced.save_failed();
            self.add_sync(&[SyncTarget::File(number)]);
        }
    }
}
