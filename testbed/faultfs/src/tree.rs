//! Maps the inode numbers that faultfs reports to the kernel to the current paths and states of the files.

use crate::activity::Role;
use crate::blocks::Blocks;
use crate::inode::Inode;
use crate::unsynced::Unsynced;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::sync::Arc;

/// Inode number of the root directory.
pub const ROOT: u64 = 1;

/// The shared state of a file. It is preserved when the file is renamed.
pub type Content = Arc<Mutex<FileState>>;

/// The simulated state of a file, in addition to the content of its backing file.
#[derive(Default)]
pub struct FileState {
    pub unsynced: Unsynced,
    pub blocks: Blocks,
    /// Set at the first write.
    pub role: Option<Role>,
    /// Sequence number of the first name operation after the last change of its content, mode, owner or times.
    pub written_at: u64,
    /// Bytes of extended attributes that were set since the last sync. They count as data once they are synced.
    pub unsynced_xattr_bytes: u64,
    /// Whether it is the file of [`crate::Disk::probe`].
    pub is_probe: bool,
}

pub struct Tree {
    files: HashMap<u64, File>,
    /// Inode numbers by parent directory and name.
    names: HashMap<(u64, OsString), u64>,
    /// Inode numbers by the inode number in the backing file system.
    numbers: HashMap<u64, u64>,
    next: u64,
}

#[derive(Default)]
struct File {
    /// A file has several names if it is hard-linked, and none if it was removed while open.
    names: Vec<(u64, OsString)>,
    inode: u64,
    content: Content,
    /// Keeps a file without a name reachable for as long as the kernel knows it.
    orphan: Option<Inode>,
    /// Whether it comes from `O_TMPFILE` and has never had a name.
    is_temporary: bool,
}

impl Tree {
    pub fn new() -> Self {
        Self {
            files: HashMap::from([(ROOT, File::default())]),
            names: HashMap::new(),
            numbers: HashMap::new(),
            next: ROOT + 1,
        }
    }

    /// Records that a lookup found `inode` under this name, and returns the file's number.
    pub fn found(&mut self, dir: u64, name: &OsStr, inode: u64) -> u64 {
        let number = *self.numbers.entry(inode).or_insert_with(|| {
            self.next += 1;
            self.next - 1
        });
        if self.named((dir, name)) != Some(number) {
            self.removed(dir, name);
            self.files.entry(number).or_default().inode = inode;
            self.give_name(number, (dir, name));
        }
        number
    }

    /// Adds a file from `O_TMPFILE`, and returns its number.
    pub fn add_temporary(&mut self, inode: Inode) -> u64 {
        let state = FileState {
            role: Some(Role::Temporary(0)),
            ..FileState::default()
        };
        let file = File {
            content: Arc::new(Mutex::new(state)),
            orphan: Some(inode),
            is_temporary: true,
            ..File::default()
        };
        self.files.insert(self.next, file);
        self.next += 1;
        self.next - 1
    }

    pub fn is_temporary(&self, number: u64) -> bool {
        self.files
            .get(&number)
            .is_some_and(|file| file.is_temporary)
    }

    /// Records a new name of a file, which may be its first.
    pub fn linked(&mut self, number: u64, (dir, name): (u64, &OsStr), inode: u64) {
        self.numbers.insert(inode, number);
        self.found(dir, name, inode);
    }

    /// Keeps the backing file of a file that has just lost a name, if that was its last.
    pub fn keep_orphan(&mut self, number: u64, inode: Inode) {
        if let Some(file) = self
            .files
            .get_mut(&number)
            .filter(|file| file.names.is_empty())
        {
            file.orphan = Some(inode);
        }
    }

    pub fn orphan(&self, number: u64) -> Option<Inode> {
        self.files.get(&number)?.orphan.clone()
    }

    /// Returns the directory that contains a directory. The root is its own parent.
    pub fn parent(&self, dir: u64) -> u64 {
        let name = self.files.get(&dir).and_then(|file| file.names.first());
        name.map_or(dir, |(parent, _)| *parent)
    }

    /// Records that a name was removed.
    pub fn removed(&mut self, dir: u64, name: &OsStr) {
        if let Some(number) = self.take_name((dir, name))
            && let Some(file) = self.files.get(&number)
            && file.names.is_empty()
        {
            // The backing file system may reuse the inode.
            self.numbers.remove(&file.inode);
        }
    }

    /// Records a rename.
    pub fn renamed(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) {
        // A rename between two links to the same file changes nothing.
        if self.named(from) != self.named(to) {
            self.removed(to.0, to.1);
            self.exchanged(from, to);
        }
    }

    /// Records that two names were exchanged.
    pub fn exchanged(&mut self, one: (u64, &OsStr), other: (u64, &OsStr)) {
        for (number, name) in [(self.take_name(one), other), (self.take_name(other), one)] {
            if let Some(number) = number {
                self.give_name(number, name);
            }
        }
    }

    /// Returns the number of the file with this name, if the kernel has looked it up.
    pub fn named(&self, (dir, name): (u64, &OsStr)) -> Option<u64> {
        self.names.get(&(dir, name.to_owned())).copied()
    }

    /// Removes a name, and returns the number of the file that had it.
    fn take_name(&mut self, (dir, name): (u64, &OsStr)) -> Option<u64> {
        let (key, number) = self.names.remove_entry(&(dir, name.to_owned()))?;
        let file = self.files.get_mut(&number)?;
        file.names.retain(|known| *known != key);
        Some(number)
    }

    fn give_name(&mut self, number: u64, (dir, name): (u64, &OsStr)) {
        self.names.insert((dir, name.to_owned()), number);
        let file = self.files.entry(number).or_default();
        file.names.push((dir, name.to_owned()));
        (file.orphan, file.is_temporary) = (None, false);
    }

    /// Records that the kernel has forgotten this number, and will not use it again without a new lookup.
    pub fn forgotten(&mut self, number: u64) {
        let is_unlinked = |file: &File| file.names.is_empty();
        if number != ROOT && self.files.get(&number).is_some_and(is_unlinked) {
            self.files.remove(&number);
        }
    }

    /// Returns the path of a file relative to the root, or `None` if it has no name left.
    pub fn path(&self, number: u64) -> Option<PathBuf> {
        let mut names = Vec::new();
        let mut at = number;
        while at != ROOT {
            let (dir, name) = self.files.get(&at)?.names.first()?;
            names.push(name.as_os_str());
            at = *dir;
        }
        Some(names.into_iter().rev().collect())
    }

    pub fn content(&self, number: u64) -> Option<Content> {
        Some(Arc::clone(&self.files.get(&number)?.content))
    }

    pub fn numbers(&self) -> Vec<u64> {
        self.files.keys().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(tree: &Tree, number: u64) -> Option<String> {
        tree.path(number).map(|path| path.display().to_string())
    }

    #[test]
    fn a_file_keeps_its_inode_number_across_renames() {
        let mut tree = Tree::new();
        let dir = tree.found(ROOT, "a".as_ref(), 100);
        let file = tree.found(dir, "log".as_ref(), 101);
        assert_eq!(path(&tree, file).unwrap(), "a/log");
        tree.renamed((ROOT, "a".as_ref()), (ROOT, "b".as_ref()));
        assert_eq!(path(&tree, file).unwrap(), "b/log");
        assert_eq!(tree.found(dir, "log".as_ref(), 101), file);

        let other = tree.found(dir, "log.new".as_ref(), 102);
        tree.renamed((dir, "log.new".as_ref()), (dir, "log".as_ref()));
        assert_eq!(path(&tree, other).unwrap(), "b/log");
        // The replaced file has no name, but may still be open.
        assert_eq!(path(&tree, file), None);
        assert!(tree.content(file).is_some());
        tree.forgotten(file);
        assert!(tree.content(file).is_none());
        // Another file reuses its inode.
        assert_ne!(tree.found(ROOT, "c".as_ref(), 101), file);
    }

    #[test]
    fn names_can_be_exchanged_and_shared() {
        let mut tree = Tree::new();
        let one = tree.found(ROOT, "one".as_ref(), 1);
        let two = tree.found(ROOT, "two".as_ref(), 2);
        tree.exchanged((ROOT, "one".as_ref()), (ROOT, "two".as_ref()));
        assert_eq!(path(&tree, one).unwrap(), "two");
        assert_eq!(path(&tree, two).unwrap(), "one");

        assert_eq!(tree.found(ROOT, "link".as_ref(), 1), one);
        tree.removed(ROOT, "two".as_ref());
        assert_eq!(path(&tree, one).unwrap(), "link");
    }
}
