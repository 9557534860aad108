//! A change of a file's length or blocks by `ftruncate` or `fallocate`. It goes through the journal, like a rename, and
//! independently of the file's data.

use crate::sparse;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What becomes of the unsynced changes of a file. It is shared with each [`Resize`] among them.
#[derive(Default)]
pub(super) struct Fate {
    pub is_written_back: AtomicBool,
    /// The end of the last sector that has survived a power loss.
    pub survivors_end: AtomicU64,
}

/// What is needed to undo a change of length, a punched hole, or both.
pub struct Resize {
    /// The file's length on the disk before the change.
    pub(super) disk_len: u64,
    /// Its length for programs before the change, which includes unsynced appends.
    pub(super) visible_len: u64,
    /// The durable bytes that the change has removed, and their offset.
    pub(super) removed: Vec<u8>,
    pub(super) offset: u64,
    pub(super) fate: Arc<Fate>,
}

impl Resize {
    pub fn removed_bytes(&self) -> u64 {
        self.removed.len() as u64
    }

    /// Returns whether the file has been written back since, which makes its length durable.
    pub fn is_durable(&self) -> bool {
        self.fate.is_written_back.load(Ordering::Relaxed)
    }

    /// Restores the old length and the removed bytes. Earlier appends that have survived the power loss count towards it.
    pub fn undo(&self, file: &File) -> io::Result<()> {
        let survivors_end = self.fate.survivors_end.load(Ordering::Relaxed);
        file.set_len(self.disk_len.max(survivors_end.min(self.visible_len)))?;
        sparse::write_changed(file, &self.removed, self.offset)
    }
}
