//! Discards what a power loss destroys: first the unsynced data, and then the name operations that no surviving data
//! depends on.

use super::data::SyncTarget;
use super::mutation::Subject;
use super::{DiskState, writable};
use crate::TornWrite;
use crate::names::{Entry, Journal, undo};
use crate::points::OperationKind;
use crate::tree::Content;
use fuser::INodeNo;
use std::fs::File;
use std::io;

impl DiskState {
    /// Performs the sync that was added after a file's writes, if any. A file may be written under a temporary name, so this waits
    /// until its data could be lost: at a power loss, or in a sync that fails.
    pub(super) fn add_sync_of_writes(&self, number: u64) {
        if self.added_syncs.read().is_empty() {
            return;
        }
        let write = self.operation(OperationKind::Write, &[Subject::File(INodeNo(number))]);
        if write.is_some_and(|write| self.has_added_sync(&write)) {
            self.add_sync(&[SyncTarget::File(number)]);
        }
    }

    /// Discards unsynced data, and returns the numbers of lost and surviving bytes in the files that have a name.
    pub fn lose_unsynced(&self, tear: Option<TornWrite>) -> io::Result<(u64, u64)> {
        let (mut lost, mut surviving) = (0, 0);
        for number in self.files() {
            let content = self.tree.lock().content(number);
            let (Ok(path), Some(content)) = (self.path(number), content) else {
                continue;
            };
            self.add_sync_of_writes(number);
            let mut state = self.state(&content);
            state.blocks.forget_holes();
            let is_synced = state.unsynced.is_synced();
            drop(state);
            if !is_synced {
                let bytes = self.lose_data(number, &writable(path)?, &content, tear)?;
                (lost, surviving) = (lost + bytes.0, surviving + bytes.1);
            }
        }
        // These files come back if their removal is undone.
        let removed = self.with_journal(|journal| journal.removed());
        for removed in removed.iter().flatten() {
            if let Some((file, content)) = removed.regular() {
                self.lose_data(removed.number, file, content, tear)?;
            }
        }
        Ok((lost, surviving))
    }

    fn lose_data(
        &self,
        number: u64,
        file: &File,
        content: &Content,
        tear: Option<TornWrite>,
    ) -> io::Result<(u64, u64)> {
        let tear = tear.map(|tear| TornWrite {
            seed: tear.seed ^ number,
            ..tear
        });
        let loss = self.state(content).unsynced.lose(file, tear)?;
        self.with_journal(|journal| journal.data_saved(loss.sequence));
        Ok((loss.lost_bytes, loss.surviving_bytes))
    }

    /// Undoes the name operations that a power loss discards. Call it after [`Self::lose_unsynced`]. Returns the
    /// descriptions of the operations, and the entries that the kernel must look up again.
    pub fn lose_names(&self) -> io::Result<(Vec<String>, Vec<Entry>)> {
        let names_guard = self.names.write();
        let lost = self.with_journal(Journal::lose).unwrap_or_default();
        let entries = undo::undo(&self.root, &mut self.tree.lock(), &lost)?;
        drop(names_guard);
        self.gate.with_trace(|trace| trace.forget_labels());
        let descriptions = lost.into_iter().map(|operation| operation.description);
        Ok((descriptions.collect(), entries))
    }
}
