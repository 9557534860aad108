//! Discards what a power loss destroys: first the unsynced data, and then the name operations that no surviving data
//! depends on.

use super::{DiskState, writable};
use crate::TornWrite;
use crate::names::{Entry, Journal, undo};
use crate::tree::Content;
use std::collections::HashMap;
use std::fs::File;
use std::io;

/// Derives a seed for each file from that of a power loss, since the kernel writes files back independently.
struct FileTears {
    tear: Option<TornWrite>,
    /// How many files of each kind have got a seed.
    counts: HashMap<u64, u64>,
}

impl FileTears {
    /// Returns the tear for the next file of a kind.
    fn next(&mut self, kind: u64) -> Option<TornWrite> {
        let tear = self.tear?;
        let count = self.counts.entry(kind).or_default();
        // The count goes into the upper 32 bits, which the hash of a name does not reach.
        let seed = tear.seed ^ kind ^ (*count << u32::BITS);
        *count += 1;
        Some(TornWrite { seed, ..tear })
    }
}

impl DiskState {
    /// Discards unsynced data, and returns the numbers of lost and surviving bytes in the files that have a name.
    pub fn lose_unsynced(&self, tear: Option<TornWrite>) -> io::Result<(u64, u64)> {
        let (mut lost, mut surviving) = (0, 0);
        let mut tears = FileTears {
            tear,
            counts: HashMap::new(),
        };
        let mut files = self.files();
        files.sort_unstable();
        for number in files {
            let content = self.tree.lock().content(number);
            let (Ok(path), Some(content)) = (self.path(number), content) else {
                continue;
            };
            self.complete_added_sync(number, &content);
            let mut state = self.state(&content);
            state.blocks.forget_holes();
            let is_synced = state.unsynced.is_synced();
            drop(state);
            if !is_synced {
                let tear = tears.next(self.name_hash(number));
                let bytes = self.lose_data(&writable(path)?, &content, tear)?;
                (lost, surviving) = (lost + bytes.0, surviving + bytes.1);
            }
        }
        // These files come back if their removal is undone.
        let removed = self.with_journal(|journal| journal.removed());
        for removed in removed.iter().flatten() {
            if let Some((file, content)) = removed.regular() {
                let tear = tears.next(self.name_hash(removed.number));
                self.lose_data(file, content, tear)?;
            }
        }
        Ok((lost, surviving))
    }

    fn lose_data(
        &self,
        file: &File,
        content: &Content,
        tear: Option<TornWrite>,
    ) -> io::Result<(u64, u64)> {
        let loss = self.state(content).unsynced.lose(file, tear)?;
        self.with_journal(|journal| journal.data_saved(loss.sequence));
        Ok((loss.lost_bytes, loss.surviving_bytes))
    }

    /// Returns a number that differs between kinds of file, but not between runs. A seed then tears the same file in the same way.
    fn name_hash(&self, number: u64) -> u64 {
        let path = self.tree.lock().path(number).unwrap_or_default();
        let bytes = path.as_os_str().as_encoded_bytes().iter();
        bytes
            .filter(|byte| !byte.is_ascii_hexdigit())
            .map(|byte| u64::from(*byte))
            .sum()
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
