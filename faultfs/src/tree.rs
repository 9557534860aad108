//! Which file the kernel means: it knows each by a number of ours, and we know where that file is now.

use crate::activity::Role;
use crate::reserved::Reserved;
use crate::unsynced::Unsynced;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::sync::Arc;

/// The number of the folder itself.
pub const ROOT: u64 = 1;

/// What a file's writes and syncs are noted in; it stays the same when the file is renamed.
pub type Content = Arc<Mutex<FileState>>;

/// What the simulated disk knows about a file beyond what the backing file holds.
#[derive(Default)]
pub struct FileState {
    pub unsynced: Unsynced,
    pub reserved: Reserved,
    /// Known from the first write on.
    pub role: Option<Role>,
    /// Sequence number of the first name operation after the last change of its content.
    pub written_at: u64,
}

pub struct Tree {
    files: HashMap<u64, File>,
    /// By the folder they are in.
    names: HashMap<(u64, OsString), u64>,
    /// By the number that the machine's own file system knows them by.
    numbers: HashMap<u64, u64>,
    next: u64,
}

#[derive(Default)]
struct File {
    /// A file can have several, and none when it was removed while it was open.
    names: Vec<(u64, OsString)>,
    inode: u64,
    content: Content,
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

    /// The number of a file that was found under this name.
    pub fn found(&mut self, folder: u64, name: &OsStr, inode: u64) -> u64 {
        let number = *self.numbers.entry(inode).or_insert_with(|| {
            self.next += 1;
            self.next - 1
        });
        if self.named((folder, name)) != Some(number) {
            self.removed(folder, name);
            self.files.entry(number).or_default().inode = inode;
            self.give_name(number, (folder, name));
        }
        number
    }

    /// The name stands for nothing any more.
    pub fn removed(&mut self, folder: u64, name: &OsStr) {
        if let Some(number) = self.take_name((folder, name))
            && let Some(file) = self.files.get(&number)
            && file.names.is_empty()
        {
            // Another file may get the same inode.
            self.numbers.remove(&file.inode);
        }
    }

    /// What had a name has another one.
    pub fn renamed(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) {
        // Two names of one file: renaming one to the other changes nothing.
        if self.named(from) != self.named(to) {
            self.removed(to.0, to.1);
            self.exchanged(from, to);
        }
    }

    /// Two names stand for what the other one stood for.
    pub fn exchanged(&mut self, one: (u64, &OsStr), other: (u64, &OsStr)) {
        for (number, name) in [(self.take_name(one), other), (self.take_name(other), one)] {
            if let Some(number) = number {
                self.give_name(number, name);
            }
        }
    }

    /// Returns the number of the file with this name, if the kernel has looked it up.
    pub fn named(&self, (folder, name): (u64, &OsStr)) -> Option<u64> {
        self.names.get(&(folder, name.to_owned())).copied()
    }

    /// Returns the file that had it.
    fn take_name(&mut self, (folder, name): (u64, &OsStr)) -> Option<u64> {
        let (place, number) = self.names.remove_entry(&(folder, name.to_owned()))?;
        let file = self.files.get_mut(&number)?;
        file.names.retain(|known| *known != place);
        Some(number)
    }

    fn give_name(&mut self, number: u64, (folder, name): (u64, &OsStr)) {
        self.names.insert((folder, name.to_owned()), number);
        let file = self.files.entry(number).or_default();
        file.names.push((folder, name.to_owned()));
    }

    /// The kernel won't ask for it by this number again, unless it finds its name first.
    pub fn forgotten(&mut self, number: u64) {
        let gone = |file: &File| file.names.is_empty();
        if number != ROOT && self.files.get(&number).is_some_and(gone) {
            self.files.remove(&number);
        }
    }

    /// Where a file is, seen from the root; nothing if it has no name left.
    pub fn path(&self, number: u64) -> Option<PathBuf> {
        let mut names = Vec::new();
        let mut at = number;
        while at != ROOT {
            let (folder, name) = self.files.get(&at)?.names.first()?;
            names.push(name.as_os_str());
            at = *folder;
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
    fn a_file_keeps_its_number_wherever_it_goes() {
        let mut tree = Tree::new();
        let folder = tree.found(ROOT, "a".as_ref(), 100);
        let file = tree.found(folder, "log".as_ref(), 101);
        assert_eq!(path(&tree, file).unwrap(), "a/log");
        tree.renamed((ROOT, "a".as_ref()), (ROOT, "b".as_ref()));
        assert_eq!(path(&tree, file).unwrap(), "b/log");
        assert_eq!(tree.found(folder, "log".as_ref(), 101), file);

        let other = tree.found(folder, "log.new".as_ref(), 102);
        tree.renamed((folder, "log.new".as_ref()), (folder, "log".as_ref()));
        assert_eq!(path(&tree, other).unwrap(), "b/log");
        // It is open somewhere, perhaps, and has no name.
        assert_eq!(path(&tree, file), None);
        assert!(tree.content(file).is_some());
        tree.forgotten(file);
        assert!(tree.content(file).is_none());
        // Its inode is used again, by another file.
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
