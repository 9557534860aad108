//! Tracks the name operations that have not reached the disk, and decides which of them a power loss undoes.
//!
//! Name operations are create, mkdir, link, rename, unlink, rmdir, changes of length, punched holes and changes of extended
//! attributes. They are applied to the backing directory at once.
//!
//! The [`Journal`] keeps what is needed to undo each of them until a sync or its age makes it durable, and `undo`
//! does that after a power loss. Making an operation durable early is always allowed, so that is how the journal stays bounded.

pub(crate) mod undo;

use crate::inode::Inode;
use crate::points::OperationKind;
use crate::unsynced::Resize;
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
/// At `posix`, each power loss draws one of these. Losing everything exposes a missing sync, and keeping only what
/// destroys data exposes a missing barrier between saving the new data and removing the old.
const POSIX_SURVIVORS: [Survivors; 4] = [
    Survivors::None,
    Survivors::None,
    Survivors::Removals,
    Survivors::Random,
];
/// Maximum number of operations that are not durable.
const MAX_OPERATIONS: usize = 1000;
/// Maximum number of removed or changed files that are kept open. A process serves the disks of up to nine nodes.
const MAX_OPEN_FILES: usize = 64;
/// Maximum number of truncated or punched bytes that are kept in memory.
pub const MAX_REMOVED_BYTES: u64 = 64 << 20;

/// The guarantees of a file system for name operations at a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Filesystem {
    /// Every operation is durable at once, which no common file system promises.
    Immediate,
    /// A prefix of the operations survives, as on ext4 and xfs.
    Ordered,
    /// Only the operations that a directory sync has protected are certain to survive. The others are not ordered.
    Posix,
}

impl Filesystem {
    /// All levels, mildest first.
    pub const ALL: &[Self] = &[Self::Immediate, Self::Ordered, Self::Posix];

    /// Returns its name in specs and flags.
    pub fn name(self) -> &'static str {
        match self {
            Self::Immediate => "immediate",
            Self::Ordered => "ordered",
            Self::Posix => "posix",
        }
    }
}

#[derive(Clone, Copy)]
enum Survivors {
    None,
    Removals,
    Random,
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
    Resize(File, Resize),
    /// A file, the name of an extended attribute, and its old value.
    Xattr(Inode, OsString, Option<Vec<u8>>),
}

/// A name operation that is not durable.
pub struct NameOperation {
    /// How the operation appears in the report of a power loss, such as `rename a -> b`.
    pub description: String,
    pub kind: OperationKind,
    /// Inode number of the file or directory that was created, linked, renamed, removed or changed.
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

impl NameOperation {
    /// Returns whether it only destroys data.
    fn is_removal(&self) -> bool {
        matches!(self.change, Change::Remove(..))
            || (self.change.resize()).is_some_and(|resize| resize.removed_bytes() > 0)
    }
}

impl Change {
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        let entries = match self {
            Self::Add(entry) | Self::Remove(entry, _) => [Some(entry), None],
            Self::Rename { from, to, .. } | Self::Exchange(from, to) => [Some(from), Some(to)],
            Self::Resize(..) | Self::Xattr(..) => [None, None],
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

    fn resize(&self) -> Option<&Resize> {
        match self {
            Self::Resize(_, resize) => Some(resize),
            _ => None,
        }
    }

    /// Returns whether it changes a file itself, and none of its names.
    fn is_of_inode(&self) -> bool {
        matches!(self, Self::Resize(..) | Self::Xattr(..))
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
        self.commit_written_back();
        self.pending.push_back(Pending {
            sequence,
            since: Instant::now(),
            operation,
        });
        let (mut files, mut bytes) = (0, 0);
        let excess = self.pending.iter().rposition(|pending| {
            let change = &pending.operation.change;
            files += usize::from(change.removed().is_some() || change.is_of_inode());
            bytes += change.resize().map_or(0, Resize::removed_bytes);
            files > MAX_OPEN_FILES || bytes > MAX_REMOVED_BYTES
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

    /// Records that data has reached the disk whose allocation depends on the operations below `sequence`.
    pub fn data_saved(&mut self, sequence: u64) {
        self.commit_journal(|pending| pending.sequence < sequence);
    }

    /// Records an `fdatasync` of a file, which waits only for the metadata that is needed to read its data.
    pub fn data_synced(&mut self, file: u64) {
        self.commit_journal(|Pending { operation, .. }| {
            operation.subject == file && operation.kind == OperationKind::Create
        });
    }

    /// Records an `fsync` of a file, which waits for every change of its inode. `written_at` is the sequence number of the
    /// first name operation after its last write.
    pub fn file_synced(&mut self, file: u64, written_at: u64) {
        self.commit_journal(|pending| {
            let removed = pending.operation.change.removed();
            pending.sequence < written_at
                || pending.operation.subject == file
                || removed.is_some_and(|removed| removed.number == file)
        });
        self.commit_xattrs(file);
    }

    pub fn directory_synced(&mut self, directory: u64) {
        self.commit_xattrs(directory);
        match self.filesystem {
            Filesystem::Immediate | Filesystem::Ordered => {
                self.commit_through_last(|Pending { operation, .. }| {
                    operation.subject == directory || operation.change.is_in(directory)
                })
            }
            Filesystem::Posix => self.commit_each(|operation| operation.change.is_in(directory)),
        }
    }

    /// Returns the files and directories that pending operations have removed.
    pub fn removed(&self) -> Vec<Removed> {
        let changes = self.pending.iter().map(|pending| &pending.operation.change);
        changes.filter_map(Change::removed).cloned().collect()
    }

    /// Empties the journal, and returns the operations that a power loss undoes, oldest first.
    pub fn lose(&mut self) -> Vec<NameOperation> {
        self.commit_written_back();
        match self.filesystem {
            Filesystem::Immediate => self.write_back(),
            Filesystem::Ordered => {
                if self.random.random_ratio(1, PARTIAL_LOSS_ODDS) {
                    let survivors = self.random.random_range(0..=self.pending.len());
                    self.pending.drain(..survivors);
                }
            }
            Filesystem::Posix => {
                let mut random = Pcg64::from_rng(&mut self.random);
                let survivors = POSIX_SURVIVORS[random.random_range(0..POSIX_SURVIVORS.len())];
                self.commit_each(|operation| match survivors {
                    Survivors::None => false,
                    Survivors::Removals => operation.is_removal(),
                    Survivors::Random => random.random(),
                });
            }
        }
        Vec::from_iter(self.pending.drain(..).map(|pending| pending.operation))
    }

    /// Makes the changes of length durable whose files have been written back.
    fn commit_written_back(&mut self) {
        let is_durable =
            |pending: &Pending| (pending.operation.change.resize()).is_some_and(Resize::is_durable);
        self.commit_journal(is_durable);
        self.pending.retain(|pending| !is_durable(pending));
    }

    /// Makes the extended attributes of a file durable, which even POSIX promises of a sync.
    fn commit_xattrs(&mut self, file: u64) {
        let is_covered = |Pending { operation, .. }: &Pending| {
            operation.subject == file && operation.kind == OperationKind::Xattr
        };
        self.commit_journal(is_covered);
        self.pending.retain(|pending| !is_covered(pending));
    }

    /// Commits the journal of ext4, or forces the log of xfs, up to the last covered operation. POSIX promises no such thing.
    fn commit_journal(&mut self, is_covered: impl Fn(&Pending) -> bool) {
        if self.filesystem == Filesystem::Ordered {
            self.commit_through_last(is_covered);
        }
    }

    fn commit_through_last(&mut self, is_covered: impl Fn(&Pending) -> bool) {
        self.commit_through(self.pending.iter().rposition(is_covered));
    }

    fn commit_through(&mut self, index: Option<usize>) {
        self.pending.drain(..index.map_or(0, |index| index + 1));
    }

    /// Makes the selected operations durable, along with the earlier ones that they depend on. The remaining
    /// operations can then still be undone in reverse order, even though some later ones are durable.
    fn commit_each(&mut self, mut is_selected: impl FnMut(&NameOperation) -> bool) {
        let (mut directories, mut entries) = (HashSet::new(), HashSet::new());
        let mut inodes = HashSet::new();
        // A durable move between directories must not target a directory that is lost, or one in its own subtree.
        let mut needs_hierarchy = false;
        let mut remaining = VecDeque::new();
        while let Some(pending) = self.pending.pop_back() {
            let (operation, change) = (&pending.operation, &pending.operation.change);
            let is_durable = is_selected(operation)
                || (needs_hierarchy && operation.is_directory)
                || (change.is_of_inode() && inodes.contains(&operation.subject))
                || (change.entries())
                    .any(|entry| directories.contains(&entry.0) || entries.contains(entry));
            if is_durable {
                entries.extend(change.entries().cloned());
                inodes.extend(change.is_of_inode().then_some(operation.subject));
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
