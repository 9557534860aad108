//! The object storage interface of an archive. Names are paths separated by `/`, and objects are written atomically.

use super::{ArchiveError, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An entry in a directory listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The object's name, without its directory.
    pub name: String,
    pub bytes: u64,
}

pub trait Objects: Send + Sync {
    /// Creates or replaces an object.
    fn put(&self, name: &str, bytes: Bytes) -> Result<()>;
    /// Creates an object. Returns false, leaving the existing one unchanged, if the name is taken.
    fn create(&self, name: &str, bytes: Bytes) -> Result<bool>;
    fn read(&self, name: &str) -> Result<Bytes>;
    /// Lists the objects directly in a directory, sorted by name. A missing directory is empty.
    fn list(&self, directory: &str) -> Result<Vec<Listed>>;
    /// Lists the immediate subdirectories of a directory. An empty name means the root.
    fn subdirectories(&self, directory: &str) -> Result<Vec<String>>;
    /// Removes an object, if there is one.
    fn remove(&self, name: &str) -> Result<()>;
    /// Removes an empty directory, on storage that has real directories.
    fn remove_dir(&self, _directory: &str) -> Result<()> {
        Ok(())
    }
    /// Removes the leftovers of writes that failed long ago.
    fn tidy(&self) -> Result<()> {
        Ok(())
    }
}

/// In-memory storage for the simulation and for tests. It can be made unreachable, immediately or after a number of
/// writes.
#[derive(Clone, Default)]
pub struct MemoryObjects(Arc<Mutex<Stored>>);

#[derive(Default)]
struct Stored {
    objects: BTreeMap<String, Bytes>,
    unreachable: bool,
    /// Number of changes that still succeed before the storage becomes unreachable.
    changes_left: Option<u64>,
}

impl MemoryObjects {
    /// Makes the storage unreachable, or reachable again.
    pub fn set_unreachable(&self, is_unreachable: bool) {
        let mut state = self.0.lock();
        (state.unreachable, state.changes_left) = (is_unreachable, None);
    }

    /// Makes the storage unreachable after this many more changes.
    pub fn set_unreachable_after(&self, changes: u64) {
        self.0.lock().changes_left = Some(changes);
    }

    /// Flips a bit in an object.
    #[cfg(test)]
    pub(crate) fn damage(&self, name: &str, at: usize) {
        let mut state = self.0.lock();
        if let Some(object) = state.objects.get_mut(name) {
            let mut bytes = object.to_vec();
            bytes[at] ^= 1;
            *object = bytes.into();
        }
    }

    /// Returns an independent, reachable copy of the storage.
    pub fn copy(&self) -> Self {
        let objects = self.0.lock().objects.clone();
        Self(Arc::new(Mutex::new(Stored {
            objects,
            ..Stored::default()
        })))
    }

    /// The names of all objects.
    pub fn names(&self) -> Vec<String> {
        self.0.lock().objects.keys().cloned().collect()
    }
}

impl Stored {
    fn with_prefix(&self, directory: &str) -> impl Iterator<Item = (&String, &Bytes)> {
        let from = self.objects.range(directory.to_owned()..);
        from.take_while(move |(name, _)| name.starts_with(directory))
    }

    fn check_reachable(&self, object: &str) -> Result<()> {
        if self.unreachable {
            Err(ArchiveError::Failed {
                object: object.to_owned(),
                why: "the storage can't be reached".into(),
            })
        } else {
            Ok(())
        }
    }

    fn count_change(&mut self, object: &str) -> Result<()> {
        self.unreachable |= self.changes_left == Some(0);
        self.check_reachable(object)?;
        self.changes_left = self.changes_left.map(|left| left - 1);
        Ok(())
    }
}

/// Returns the part of `name` below the directory, or `None` if it is not in that directory.
fn inside<'a>(name: &'a str, directory: &str) -> Option<&'a str> {
    match directory {
        "" => Some(name),
        _ => name.strip_prefix(directory)?.strip_prefix('/'),
    }
}

impl Objects for MemoryObjects {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        let mut state = self.0.lock();
        state.count_change(name)?;
        state.objects.insert(name.to_owned(), bytes);
        Ok(())
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        let mut state = self.0.lock();
        state.count_change(name)?;
        let is_new = !state.objects.contains_key(name);
        if is_new {
            state.objects.insert(name.to_owned(), bytes);
        }
        Ok(is_new)
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        let state = self.0.lock();
        state.check_reachable(name)?;
        let found = state.objects.get(name).cloned();
        found.ok_or_else(|| ArchiveError::missing(name))
    }

    fn list(&self, directory: &str) -> Result<Vec<Listed>> {
        let state = self.0.lock();
        state.check_reachable(directory)?;
        let found = state.with_prefix(directory).filter_map(|(name, bytes)| {
            let name = inside(name, directory).filter(|name| !name.contains('/'))?;
            Some(Listed {
                name: name.to_owned(),
                bytes: bytes.len() as u64,
            })
        });
        Ok(found.collect())
    }

    fn subdirectories(&self, directory: &str) -> Result<Vec<String>> {
        let state = self.0.lock();
        state.check_reachable(directory)?;
        let names = state.with_prefix(directory).map(|(name, _)| name);
        let found = names.filter_map(|name| Some(inside(name, directory)?.split_once('/')?.0));
        let found: BTreeSet<&str> = found.collect();
        Ok(found.into_iter().map(str::to_owned).collect())
    }

    fn remove(&self, name: &str) -> Result<()> {
        let mut state = self.0.lock();
        state.count_change(name)?;
        state.objects.remove(name);
        Ok(())
    }
}
