//! Links, renames and removals, and the entry that each name operation gets in the journal of [`crate::names`].

use super::mutation::Subject;
use super::{DiskState, OpenFile};
use crate::names::undo::{self, Removed};
use crate::names::{Change, Entry, Filesystem, Journal, MAX_TAIL_BYTES, NameOperation};
use crate::points::OperationKind;
use crate::tree::FileState;
use fuser::{FileAttr, FileType, INodeNo, RenameFlags};
use nix::fcntl::{AT_FDCWD, RenameFlags as Flags, renameat2};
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
        self.record_addition(self.describe(kind, &[subject(name)]), name, created);
    }

    fn record_addition(&self, description: Option<String>, name: Name<'_>, file: &FileAttr) {
        if let Some(description) = description {
            self.record(Ok(NameOperation {
                description,
                subject: file.ino.0,
                is_directory: file.kind == FileType::Directory,
                change: Change::Add(entry(name)),
            }));
        }
    }

    /// Journals that a file is about to be truncated to `len`, if that removes durable bytes.
    pub(super) fn record_truncation(&self, open: &OpenFile, state: &mut FileState, len: u64) {
        if self.filesystem().is_none() {
            return;
        }
        let tail = state.unsynced.tail(&open.file, len, MAX_TAIL_BYTES);
        let Some(tail) = tail.transpose() else {
            return;
        };
        // An unlinked file may be restored by a power loss, so its truncation is journaled too.
        let subjects = [Subject::File(INodeNo(open.number))];
        let description = (self.describe(OperationKind::Truncate, &subjects))
            .unwrap_or_else(|| "truncate a removed file".into());
        self.record(tail.and_then(|tail| {
            Ok(NameOperation {
                description,
                subject: open.number,
                is_directory: false,
                change: Change::Truncate(open.file.try_clone()?, tail),
            })
        }));
    }

    pub(super) fn link(&self, file: INodeNo, to: Name<'_>) -> io::Result<FileAttr> {
        fs::hard_link(self.path(file.0)?, self.entry(to.0, to.1)?)?;
        let found = self.lookup_entry(to.0, to.1)?;
        let description = self.describe(OperationKind::Link, &[Subject::File(file), subject(to)]);
        self.record_addition(description, to, &found);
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
            renameat2(AT_FDCWD, &old, AT_FDCWD, &new, flags)?;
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
                    subject: removed.number,
                    is_directory,
                    change: Change::Remove(entry(name), removed),
                })
            }));
        }
        Ok(())
    }

    /// Undoes the name operations that a power loss discards. Call it after discarding the files' unsynced data.
    /// Returns the descriptions of the operations, and the entries that the kernel must look up again.
    pub fn lose_names(&self) -> io::Result<(Vec<String>, Vec<Entry>)> {
        let removed = self.with_journal(|journal| journal.removed());
        for (file, content) in removed.iter().flatten().filter_map(Removed::regular) {
            self.state(content).unsynced.undo(file)?;
        }
        let names_guard = self.names.write();
        let lost = self.with_journal(Journal::lose).unwrap_or_default();
        let entries = undo::undo(&self.root, &mut self.tree.lock(), &lost)?;
        drop(names_guard);
        self.gate.with_trace(|trace| trace.forget_labels());
        let descriptions = lost.into_iter().map(|operation| operation.description);
        Ok((descriptions.collect(), entries))
    }
}
