//! Lists directories.
//!
//! As on ext4, the position of an entry is a hash of its name. A position therefore stays valid while other entries come
//! and go, after a `rewinddir`, and in another descriptor of the directory.

use super::DiskState;
use fuser::{FileHandle, FileType, INodeNo};
use std::ffi::{OsStr, OsString};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::{fs, io};

/// The positions after `.` and `..`. Those of all other entries are greater.
const AFTER_DOT: u64 = 1;
const AFTER_DOT_DOT: u64 = 2;

/// The names that a directory had when it was last read from its start, in the order of the positions that follow them.
pub(super) type Listing = Arc<[(u64, OsString)]>;

fn position_after(name: &OsStr) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    // A position is a positive `off_t`.
    (hasher.finish() >> 2) + AFTER_DOT_DOT + 1
}

impl DiskState {
    /// Passes the entries from `position` on to `add`, each with the position that follows it, until `add` returns true.
    pub(super) fn list(
        &self,
        dir: INodeNo,
        handle: FileHandle,
        position: u64,
        mut add: impl FnMut(INodeNo, u64, FileType, &OsStr) -> bool,
    ) -> io::Result<()> {
        let known = self.listings.lock().get(&handle.0).cloned();
        let listing = match known.filter(|_| position > 0) {
            Some(listing) => listing,
            None => self.read_directory(dir)?,
        };
        self.listings.lock().insert(handle.0, Arc::clone(&listing));
        let parent = INodeNo(self.tree.lock().parent(dir.0));
        for (number, next, name) in [(dir, AFTER_DOT, "."), (parent, AFTER_DOT_DOT, "..")] {
            if position < next && add(number, next, FileType::Directory, name.as_ref()) {
                return Ok(());
            }
        }
        for (next, name) in &listing[listing.partition_point(|(next, _)| *next <= position)..] {
            // The entry may have been removed since.
            if let Ok(found) = self.lookup_entry(dir, name)
                && add(found.ino, *next, found.kind, name)
            {
                break;
            }
        }
        Ok(())
    }

    fn read_directory(&self, dir: INodeNo) -> io::Result<Listing> {
        let (path, mut names) = (self.path(dir.0)?, Vec::new());
        for entry in fs::read_dir(&path)? {
            let name = entry?.file_name();
            names.push((position_after(&name), name));
        }
        names.sort_unstable();
        Ok(names.into())
    }
}
