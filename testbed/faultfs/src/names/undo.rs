//! Undoes name operations in the backing directory.
//!
//! A removed file is kept as an open descriptor, and is copied back from there. A hidden link would be cheaper to restore,
//! but the store could notice it, and it would outlive a harness that is killed.

use super::{Change, Entry, NameOperation};
use crate::inode::Inode;
use crate::sparse;
use crate::tree::{Content, Tree};
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::unistd::linkat;
use rustix::fs::{RenameFlags, renameat_with};
use std::collections::HashMap;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

/// A file or directory that has lost a name.
#[derive(Clone)]
pub struct Removed {
    pub number: u64,
    inode: Inode,
    body: Body,
}

#[derive(Clone)]
enum Body {
    Regular(Content),
    Directory,
    Symlink(PathBuf),
    /// A socket, a pipe or a device.
    Special,
}

impl Removed {
    /// Retains the file at `path`, which is about to lose that name.
    pub fn retain(path: &Path, number: u64, content: Content) -> io::Result<Self> {
        let mut inode = Inode::open(path)?;
        let metadata = inode.metadata()?;
        let body = if metadata.is_file() {
            inode = OpenOptions::new().read(true).write(true).open(path)?.into();
            Body::Regular(content)
        } else if metadata.is_dir() {
            Body::Directory
        } else if metadata.is_symlink() {
            Body::Symlink(fs::read_link(path)?)
        } else {
            Body::Special
        };
        Ok(Self {
            number,
            inode,
            body,
        })
    }

    /// Returns the descriptor and the state of a regular file.
    pub fn regular(&self) -> Option<(&File, &Content)> {
        match &self.body {
            Body::Regular(content) => Some((&self.inode.0, content)),
            _ => None,
        }
    }
}

/// Undoes operations, which are given oldest first. Returns the entries that the kernel must look up again.
pub fn undo(root: &Path, tree: &mut Tree, lost: &[NameOperation]) -> io::Result<Vec<Entry>> {
    let changes = lost.iter().rev().map(|operation| &operation.change);
    // Changes of the files themselves come first, so that a file has its content when it is copied back.
    for change in changes.clone() {
        match change {
            Change::Resize(file, resize) => resize.undo(file)?,
            Change::Xattr(file, name, old) => file.restore_xattr(name, old.as_deref())?,
            _ => {}
        }
    }
    let mut undoer = Undoer {
        root,
        tree,
        directories: HashMap::new(),
        copies: HashMap::new(),
    };
    changes.clone().try_for_each(|change| undoer.undo(change))?;
    Ok(changes.flat_map(Change::entries).cloned().collect())
}

struct Undoer<'a> {
    root: &'a Path,
    tree: &'a mut Tree,
    /// The new numbers of restored directories, by their old ones.
    directories: HashMap<u64, u64>,
    /// Restored files by their old inodes, so that hard links stay one file.
    copies: HashMap<u64, File>,
}

/// An entry with the current number of its directory, and its path.
struct Located {
    entry: Entry,
    path: PathBuf,
}

impl Located {
    fn key(&self) -> (u64, &std::ffi::OsStr) {
        (self.entry.0, &self.entry.1)
    }
}

impl Undoer<'_> {
    fn undo(&mut self, change: &Change) -> io::Result<()> {
        match change {
            Change::Add(entry) => self.remove(&self.locate(entry)?)?,
            Change::Remove(entry, removed) => self.restore(&self.locate(entry)?, removed)?,
            Change::Rename { from, to, replaced } => {
                let (from, to) = (self.locate(from)?, self.locate(to)?);
                // `RENAME_WHITEOUT` has left a device there.
                if from.path.symlink_metadata().is_ok() {
                    self.remove(&from)?;
                }
                fs::rename(&to.path, &from.path)?;
                self.tree.renamed(to.key(), from.key());
                if let Some(replaced) = replaced {
                    self.restore(&to, replaced)?;
                }
            }
            Change::Exchange(one, other) => {
                let (one, other) = (self.locate(one)?, self.locate(other)?);
                let flags = RenameFlags::EXCHANGE;
                renameat_with(AT_FDCWD, &one.path, AT_FDCWD, &other.path, flags)?;
                self.tree.exchanged(one.key(), other.key());
            }
            Change::Resize(..) | Change::Xattr(..) => {}
        }
        Ok(())
    }

    fn locate(&self, (directory, name): &Entry) -> io::Result<Located> {
        let directory = *self.directories.get(directory).unwrap_or(directory);
        let path = self.tree.path(directory).ok_or(io::ErrorKind::NotFound)?;
        Ok(Located {
            entry: (directory, name.clone()),
            path: self.root.join(path).join(name),
        })
    }

    /// Removes an entry. A directory is removed with its content, even if that is durable.
    fn remove(&mut self, at: &Located) -> io::Result<()> {
        let (parent, name) = at.key();
        let metadata = fs::symlink_metadata(&at.path)?;
        if metadata.is_dir() {
            let directory = self.tree.found(parent, name, metadata.ino());
            for child in fs::read_dir(&at.path)? {
                self.remove(&self.locate(&(directory, child?.file_name()))?)?;
            }
            fs::remove_dir(&at.path)?;
        } else {
            fs::remove_file(&at.path)?;
        }
        self.tree.removed(parent, name);
        Ok(())
    }

    fn restore(&mut self, at: &Located, removed: &Removed) -> io::Result<()> {
        let (path, old) = (&at.path, &removed.inode.metadata()?);
        match &removed.body {
            Body::Regular(_) => self.restore_file(path, &removed.inode.0, old)?,
            Body::Directory => fs::create_dir(path)?,
            Body::Symlink(target) => symlink(target, path)?,
            Body::Special => {
                let kind = SFlag::from_bits_truncate(old.mode());
                mknod(path, kind, Mode::empty(), old.rdev())?;
            }
        }
        lchown(path, Some(old.uid()), Some(old.gid()))?;
        if !old.is_symlink() {
            fs::set_permissions(path, old.permissions())?;
        }
        removed.inode.copy_xattrs_to(&Inode::open(path)?)?;
        let (parent, name) = at.key();
        let number = (self.tree).found(parent, name, fs::symlink_metadata(path)?.ino());
        if old.is_dir() {
            self.directories.insert(removed.number, number);
        }
        Ok(())
    }

    fn restore_file(&mut self, path: &Path, file: &File, old: &Metadata) -> io::Result<()> {
        let source = self.copies.get(&old.ino()).unwrap_or(file);
        if source.metadata()?.nlink() > 0 {
            let open = PathBuf::from(format!("/proc/self/fd/{}", source.as_raw_fd()));
            let flags = AtFlags::AT_SYMLINK_FOLLOW;
            return Ok(linkat(AT_FDCWD, &open, AT_FDCWD, path, flags)?);
        }
        let copy = File::create_new(path)?;
        sparse::copy(source, &copy)?;
        copy.set_modified(old.modified()?)?;
        self.copies.insert(old.ino(), copy);
        Ok(())
    }
}
