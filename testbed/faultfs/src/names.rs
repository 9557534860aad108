//! Tracks the name operations that have not reached the disk, and decides which of them a power loss undoes.
//!
//! Name operations are create, mkdir, link, rename, unlink, rmdir and truncation. They are applied to the backing directory
//! at once. The [`Journal`] keeps what is needed to undo each of them until a sync or its age makes it durable, and `undo`
//! does that after a power loss. Making an operation durable early is always allowed, so that is how the journal stays bounded.

pub(crate) mod undo;

use crate::unsynced::Tail;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde::{Deserialize, Serialize};
use std::collections::{HashSet, VecDeque};
use std::ffi::OsString;
use std::fs::File;
use std::time::{Duration, Instant};
use undo::Removed;

/// At `ordered`, one in this many power losses keeps a random prefix of the unsynced operations. The others keep none,
/// which exposes a missing sync most often.
const PARTIAL_LOSS_ODDS: u32 = 4;
/// Maximum number of operations that are not durable.
const MAX_OPERATIONS: usize = 1000;
/// Maximum number of removed or truncated files that are kept open. A process serves the disks of up to nine nodes.
const MAX_OPEN_FILES: usize = 64;
/// Maximum number of truncated bytes that are kept in memory.
pub const MAX_TAIL_BYTES: u64 = 64 << 20;

/// The guarantees of a file system for name operations at a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Filesystem {
    /// A prefix of the operations survives, as on ext4 and xfs.
    Ordered,
    /// Only the operations that a directory sync has protected survive.
    Posix,
}

impl Filesystem {
    /// All levels, mildest first.
    pub const ALL: &[Self] = &[Self::Ordered, Self::Posix];

    /// Returns its name in specs and flags.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ordered => "ordered",
            Self::Posix => "posix",
        }
    }
}

/// A directory entry: the directory's inode number and a name.
pub type Entry = (u64, OsString);

/// The effect of a name operation, with what is needed to undo it.
pub enum Change {
    Add(Entry),
    Remove(Entry, Removed),
    Rename {
        from: Entry,
        to: Entry,
        replaced: Option<Removed>,
    },
    Exchange(Entry, Entry),
    Truncate(File, Tail),
}

/// A name operation that is not durable.
pub struct NameOperation {
    /// How the operation appears in the report of a power loss, such as `rename a -> b`.
    pub description: String,
    /// Inode number of the file or directory that was created, linked, renamed, removed or truncated.
    pub subject: u64,
    pub is_directory: bool,
    pub change: Change,
}

struct Pending {
    sequence: u64,
    since: Instant,
    operation: NameOperation,
}

/// The name operations of a disk that are not durable, oldest first.
pub struct Journal {
    pub filesystem: Filesystem,
    pending: VecDeque<Pending>,
    random: Pcg64,
}

impl Change {
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        let entries = match self {
            Self::Add(entry) | Self::Remove(entry, _) => [Some(entry), None],
            Self::Rename { from, to, .. } | Self::Exchange(from, to) => [Some(from), Some(to)],
            Self::Truncate(..) => [None, None],
        };
        entries.into_iter().flatten()
    }

    pub fn removed(&self) -> Option<&Removed> {
        match self {
            Self::Remove(_, removed) => Some(removed),
            Self::Rename { replaced, .. } => replaced.as_ref(),
            _ => None,
        }
    }

    fn tail(&self) -> Option<&Tail> {
        match self {
            Self::Truncate(_, tail) => Some(tail),
            _ => None,
        }
    }

    fn is_in(&self, directory: u64) -> bool {
        self.entries().any(|entry| entry.0 == directory)
    }

    fn crosses_directories(&self) -> bool {
        (self.entries().zip(self.entries().skip(1))).any(|(from, to)| from.0 != to.0)
    }
}

impl Journal {
    pub fn new(filesystem: Filesystem, seed: u64) -> Self {
        Self {
            filesystem,
            pending: VecDeque::new(),
            random: Pcg64::seed_from_u64(seed),
        }
    }

    /// Adds an operation. `sequence` must be greater than that of all earlier ones.
    pub fn push(&mut self, sequence: u64, operation: NameOperation) {
        self.pending.push_back(Pending {
            sequence,
            since: Instant::now(),
            operation,
        });
        let (mut files, mut bytes) = (0, 0);
        let excess = self.pending.iter().rposition(|pending| {
            let change = &pending.operation.change;
            files += usize::from(change.removed().is_some() || change.tail().is_some());
            bytes += change.tail().map_or(0, Tail::size);
            files > MAX_OPEN_FILES || bytes > MAX_TAIL_BYTES
        });
        self.commit_through(excess.max(self.pending.len().checked_sub(MAX_OPERATIONS + 1)));
    }

    /// Makes all operations durable.
    pub fn write_back(&mut self) {
        self.pending.clear();
    }

    /// Makes the operations durable that are at least `delay` old.
    pub fn write_back_after(&mut self, delay: Duration) {
        let old = (self.pending).partition_point(|pending| pending.since.elapsed() >= delay);
        self.pending.drain(..old);
    }

    /// Records a sync of a file. `written_at` is the sequence number of the first name operation after its last write.
    ///
    /// ext4 commits its journal, and xfs forces its log, up to the file's last change. POSIX promises nothing about names.
    pub fn file_synced(&mut self, file: u64, written_at: u64) {
        if self.filesystem == Filesystem::Ordered {
            self.commit_through_last(|pending| {
                pending.sequence < written_at || pending.operation.subject == file
            });
        }
    }

    pub fn directory_synced(&mut self, directory: u64) {
        match self.filesystem {
            Filesystem::Ordered => self.commit_through_last(|Pending { operation, .. }| {
                operation.subject == directory || operation.change.is_in(directory)
            }),
            Filesystem::Posix => self.commit_directory(directory),
        }
    }

    /// Returns the files and directories that pending operations have removed.
    pub fn removed(&self) -> Vec<Removed> {
        let changes = self.pending.iter().map(|pending| &pending.operation.change);
        changes.filter_map(Change::removed).cloned().collect()
    }

    /// Empties the journal, and returns the operations that a power loss undoes, oldest first.
    pub fn lose(&mut self) -> Vec<NameOperation> {
        // A file's new length reaches the disk with its data.
        let is_written_back =
            |pending: &Pending| (pending.operation.change.tail()).is_some_and(Tail::is_obsolete);
        match self.filesystem {
            Filesystem::Ordered => {
                self.commit_through_last(is_written_back);
                if self.random.random_ratio(1, PARTIAL_LOSS_ODDS) {
                    let survivors = self.random.random_range(0..=self.pending.len());
                    self.pending.drain(..survivors);
                }
            }
            Filesystem::Posix => self.pending.retain(|pending| !is_written_back(pending)),
        }
        Vec::from_iter(self.pending.drain(..).map(|pending| pending.operation))
    }

    fn commit_through_last(&mut self, is_covered: impl Fn(&Pending) -> bool) {
        self.commit_through(self.pending.iter().rposition(is_covered));
    }

    fn commit_through(&mut self, index: Option<usize>) {
        self.pending.drain(..index.map_or(0, |index| index + 1));
    }

    /// Makes the operations in one directory durable, along with the earlier ones that they depend on. The remaining
    /// operations can then still be undone in reverse order, even though some later ones are durable.
    fn commit_directory(&mut self, directory: u64) {
        let mut directories = HashSet::from([directory]);
        let mut entries = HashSet::new();
        // A durable move between directories must not target a directory that is lost, or one in its own subtree.
        let mut needs_hierarchy = false;
        let mut remaining = VecDeque::new();
        while let Some(pending) = self.pending.pop_back() {
            let NameOperation {
                change,
                is_directory,
                ..
            } = &pending.operation;
            let is_durable = (needs_hierarchy && *is_directory)
                || (change.entries())
                    .any(|entry| directories.contains(&entry.0) || entries.contains(entry));
            if is_durable {
                entries.extend(change.entries().cloned());
                // A directory can only be removed after it has been emptied.
                directories.extend(change.removed().map(|removed| removed.number));
                needs_hierarchy |= change.crosses_directories();
            } else {
                remaining.push_front(pending);
            }
        }
        self.pending = remaining;
    }
}
