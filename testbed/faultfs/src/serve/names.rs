//! Links, renames and removals, and the entry that each name operation gets in the journal of [`crate::names`].

use super::mutation::Subject;
use super::{DiskState, OpenFile};
use crate::inode::Inode;
use crate::names::undo::Removed;
use crate::names::{Change, Entry, Filesystem, Journal, MAX_REMOVED_BYTES, NameOperation};
use crate::points::OperationKind;
use crate::refusals::Call;
use crate::tree::FileState;
use fuser::{FileAttr, FileType, INodeNo, RenameFlags};
use nix::libc;
use rustix::fs::{AtFlags, CWD, RenameFlags as Flags, linkat, renameat_with};
use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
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
        let loses_names = filesystem != Filesystem::Immediate;
        *self.journal.lock() = loses_names.then(|| Journal::new(filesystem, seed));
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

    /// Describes a change of a file itself. An unlinked file may be restored by a power loss, so it is journaled too.
    pub(super) fn describe_change(&self, kind: OperationKind, file: Subject<'_>) -> Option<String> {
        self.filesystem()?;
        let description = self.describe(kind, &[file]);
        Some(description.unwrap_or_else(|| format!("{} a removed file", kind.name())))
    }

    /// Journals an operation. One that cannot be undone is made durable, together with all earlier ones.
    pub(super) fn record(&self, operation: io::Result<NameOperation>) {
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
        self.record_addition(kind, self.describe(kind, &[subject(name)]), name, created);
    }

    fn record_addition(
        &self,
        kind: OperationKind,
        description: Option<String>,
        name: Name<'_>,
        file: &FileAttr,
    ) {
        if let Some(description) = description {
            self.record(Ok(NameOperation {
                description,
                kind,
                subject: file.ino.0,
                is_directory: file.kind == FileType::Directory,
                change: Change::Add(entry(name)),
            }));
        }
    }

    /// Journals that a file is about to change its length or get a hole, and to lose the bytes in `removed`.
    pub(super) fn record_resize(
        &self,
        kind: OperationKind,
        open: &OpenFile,
        state: &mut FileState,
        removed: Range<u64>,
    ) {
        let Some(description) = self.describe_change(kind, Subject::File(INodeNo(open.number)))
        else {
            return;
        };
        let resize = state
            .unsynced
            .resize(&open.file, removed, MAX_REMOVED_BYTES);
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
        let description = self.describe(OperationKind::Link, &[Subject::File(file), subject(to)]);
        let (source, path) = (self.inode(file.0)?, self.entry(to.0, to.1)?);
        // A listing must not find the new name before the tree knows which file it is.
        let mut tree = self.tree.lock();
        // For a sync, the first link of a temporary file is its creation.
        let kind = if tree.is_temporary(file.0) {
            OperationKind::Create
        } else {
            OperationKind::Link
        };
        linkat(
            CWD,
            source.path(),
            CWD,
            path.as_ref(),
            AtFlags::SYMLINK_FOLLOW,
        )?;
        tree.linked(file.0, (to.0.0, to.1), source.metadata()?.ino());
        drop((tree, path));
        if let Some(role) = &mut self.content(file.0)?.lock().role {
            self.activity.lock().record_link(role);
        }
        let found = self.lookup_entry(to.0, to.1)?;
        self.record_addition(kind, description, to, &found);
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
        let displaced =
            (tree.named(target)).and_then(|number| Some((number, Inode::open(&new).ok()?)));
        if flags.is_empty() {
            fs::rename(&old, &new)?;
        } else {
            let flags = Flags::from_bits_truncate(flags.bits());
            let renamed = renameat_with(CWD, &old, CWD, &new, flags);
            // The kernel has checked the arguments, so the backing file system lacks the flag.
            if renamed == Err(rustix::io::Errno::INVAL) {
                drop(tree);
                return Err(self.refuse(Call::optional("renameat2"), source.0, libc::EINVAL));
            }
            renamed?;
        }
        if is_exchange {
            tree.exchanged(source, target);
        } else {
            tree.renamed(source, target);
        }
        if let Some((number, inode)) = displaced {
            tree.keep_orphan(number, inode);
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
        let inode = Inode::open(&path);
        if is_directory {
            fs::remove_dir(path)?;
        } else {
            fs::remove_file(path)?;
        }
        let mut tree = self.tree.lock();
        let number = tree.named((name.0.0, name.1));
        tree.removed(name.0.0, name.1);
        if let (Some(number), Ok(inode)) = (number, inode) {
            tree.keep_orphan(number, inode);
        }
        drop(tree);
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
