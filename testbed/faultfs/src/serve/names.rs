//! Links, renames and removals, and the entry that each name operation gets in the journal of [`crate::names`].

use super::mutation::Subject;
use super::{DiskState, OpenFile};
use crate::names::undo::Removed;
use crate::names::{Change, Entry, Filesystem, Journal, MAX_TAIL_BYTES, NameOperation};
use crate::points::OperationKind;
use crate::tree::FileState;
use fuser::{FileAttr, FileType, INodeNo, RenameFlags};
use rustix::fs::{CWD, RenameFlags as Flags, renameat_with};
use std::ffi::OsStr;
use std::sync::atomic::Ordering;
use std::{fs, io};

type Name<'a> = (INodeNo, &'a OsStr);

fn entry((directory, name): Name<'_>) -> Entry {
    (directory.0, name.to_owned())
}

fn subject((directory, name): Name<'_>) -> Subject<'_> {
    Subject::Entry(directory, name)
}

impl DiskState {
    pub fn set_filesystem(&self, filesystem: Filesystem, seed: u64) {
        *self.journal.lock() = Some(Journal::new(filesystem, seed));
    }

    /// Accesses the journal after any writeback that has become due. Returns `None` if names are durable at once.
    pub fn with_journal<T>(&self, access: impl FnOnce(&mut Journal) -> T) -> Option<T> {
        let mut journal = self.journal.lock();
        let journal = journal.as_mut()?;
        journal.write_back_after(*self.writeback_delay.lock());
        Some(access(journal))
    }

    fn filesystem(&self) -> Option<Filesystem> {
        self.with_journal(|journal| journal.filesystem)
    }

    /// Describes an operation for the journal. Returns `None` if it is not to be journaled.
    fn describe(&self, kind: OperationKind, subjects: &[Subject<'_>]) -> Option<String> {
        self.filesystem()?;
        Some(self.operation(kind, subjects)?.to_string())
    }

    /// Journals an operation. One that cannot be undone is made durable, together with all earlier ones.
    fn record(&self, operation: io::Result<NameOperation>) {
        self.with_journal(|journal| match operation {
            Ok(operation) => {
                let sequence = self.next_sequence.fetch_add(1, Ordering::Relaxed);
                journal.push(sequence, operation);
            }
            Err(_) => journal.write_back(),
        });
    }

    /// Retains the file with this name, if there is one. The caller holds `names`.
    fn retain(&self, (directory, name): Name<'_>) -> io::Result<Option<Removed>> {
        let path = self.locate(directory.0)?.join(name);
        let tree = self.tree.lock();
        let file = tree.named((directory.0, name));
        let file = file.and_then(|number| Some((number, tree.content(number)?)));
        file.map(|(number, content)| Removed::retain(&path, number, content))
            .transpose()
    }

    /// Journals that a file or directory was created.
    pub(super) fn record_creation(&self, name: Name<'_>, created: &FileAttr) {
        let kind = match created.kind {
            FileType::Directory => OperationKind::Mkdir,
            _ => OperationKind::Create,
        };
        self.record_addition(kind, &[subject(name)], name, created);
    }

    fn record_addition(
        &self,
        kind: OperationKind,
        subjects: &[Subject<'_>],
        name: Name<'_>,
        file: &FileAttr,
    ) {
        if let Some(description) = self.describe(kind, subjects) {
            self.record(Ok(NameOperation {
                description,
                kind,
                subject: file.ino.0,
                is_directory: file.kind == FileType::Directory,
                change: Change::Add(entry(name)),
            }));
        }
    }

    /// Journals that a file is about to get the length `len`.
    pub(super) fn record_resize(
        &self,
        kind: OperationKind,
        open: &OpenFile,
        state: &mut FileState,
        len: u64,
    ) {
        if self.filesystem().is_none() {
            return;
        }
        // An unlinked file may be restored by a power loss, so it is journaled too.
        let description = (self.describe(kind, &[Subject::File(INodeNo(open.number))]))
            .unwrap_or_else(|| "truncate a removed file".into());
        let resize = state.unsynced.resize(&open.file, len, MAX_TAIL_BYTES);
        self.record(resize.and_then(|resize| {
            Ok(NameOperation {
                description,
                kind,
                subject: open.number,
                is_directory: false,
                change: Change::Resize(open.file.try_clone()?, resize),
            })
        }));
    }

    pub(super) fn link(&self, file: INodeNo, to: Name<'_>) -> io::Result<FileAttr> {
        fs::hard_link(self.path(file.0)?, self.entry(to.0, to.1)?)?;
        let found = self.lookup_entry(to.0, to.1)?;
        self.record_addition(
            OperationKind::Link,
            &[Subject::File(file), subject(to)],
            to,
            &found,
        );
        Ok(found)
    }

    pub(super) fn rename(
        &self,
        from: Name<'_>,
        to: Name<'_>,
        flags: RenameFlags,
    ) -> io::Result<()> {
        let _names_guard = self.names.write();
        let (source, target) = ((from.0.0, from.1), (to.0.0, to.1));
        let old = self.locate(source.0)?.join(source.1);
        let new = self.locate(target.0)?.join(target.1);
        let is_exchange = flags.contains(RenameFlags::RENAME_EXCHANGE);
        let description = self.describe(OperationKind::Rename, &[subject(from), subject(to)]);
        let journaled = description.map(|description| (description, self.retain(to)));

        let mut tree = self.tree.lock();
        let moved = tree.named(source);
        if flags.is_empty() {
            fs::rename(&old, &new)?;
        } else {
            let flags = Flags::from_bits_truncate(flags.bits());
            renameat_with(CWD, &old, CWD, &new, flags)?;
        }
        if is_exchange {
            tree.exchanged(source, target);
        } else {
            tree.renamed(source, target);
        }
        drop(tree);

        let Some((description, replaced)) = journaled else {
            return Ok(());
        };
        let is_directory = |path| fs::symlink_metadata(path).is_ok_and(|found| found.is_dir());
        self.record(replaced.and_then(|replaced| {
            let (from, to) = (entry(from), entry(to));
            Ok(NameOperation {
                description,
                kind: OperationKind::Rename,
                subject: moved.ok_or(io::ErrorKind::NotFound)?,
                is_directory: is_directory(&new) || is_directory(&old),
                change: if is_exchange {
                    Change::Exchange(from, to)
                } else {
                    Change::Rename { from, to, replaced }
                },
            })
        }));
        Ok(())
    }

    /// Executes an unlink or an rmdir.
    pub(super) fn remove(&self, kind: OperationKind, name: Name<'_>) -> io::Result<()> {
        let _names_guard = self.names.write();
        let path = self.locate(name.0.0)?.join(name.1);
        let description = self.describe(kind, &[subject(name)]);
        let journaled = description.map(|description| (description, self.retain(name)));
        let is_directory = kind == OperationKind::Rmdir;
        if is_directory {
            fs::remove_dir(path)?;
        } else {
            fs::remove_file(path)?;
        }
        self.tree.lock().removed(name.0.0, name.1);
        if let Some((description, removed)) = journaled {
            self.record(removed.and_then(|removed| {
                let removed = removed.ok_or(io::ErrorKind::NotFound)?;
                Ok(NameOperation {
                    description,
                    kind,
                    subject: removed.number,
                    is_directory,
                    change: Change::Remove(entry(name), removed),
                })
            }));
        }
        Ok(())
    }
}
