//! What an archive asks of storage. Names are paths with `/`; objects are whole or not there at all.

use super::{ArchiveError, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// An object without its bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Without the folder.
    pub name: String,
    pub bytes: u64,
}

pub trait Objects: Send + Sync {
    /// Makes an object, or replaces it.
    fn put(&self, name: &str, bytes: Bytes) -> Result<()>;
    /// Makes an object; false if there is one of this name, which stays as it is.
    fn create(&self, name: &str, bytes: Bytes) -> Result<bool>;
    fn read(&self, name: &str) -> Result<Bytes>;
    /// The objects right in a folder, by name. One that is not there is empty.
    fn list(&self, folder: &str) -> Result<Vec<Listed>>;
    /// The names of the folders right in a folder (empty: the uppermost).
    fn folders(&self, folder: &str) -> Result<Vec<String>>;
    /// Removes an object, if there is one.
    fn remove(&self, name: &str) -> Result<()>;
    /// Removes an empty folder, where folders are more than a part of names.
    fn remove_folder(&self, _folder: &str) -> Result<()> {
        Ok(())
    }
    /// Removes what writes left behind that failed long ago.
    fn tidy(&self) -> Result<()> {
        Ok(())
    }
}

/// Objects in memory, for the simulation and for tests: they can be out of reach, or get out of reach at a certain step.
#[derive(Clone, Default)]
pub struct MemoryObjects(Arc<Mutex<Stored>>);

#[derive(Default)]
struct Stored {
    objects: BTreeMap<String, Bytes>,
    unreachable: bool,
    /// So many changes succeed, and then nothing does.
    changes_left: Option<u64>,
}

impl MemoryObjects {
    /// From now on nothing can be reached, or all can.
    pub fn cut_off(&self, yes: bool) {
        let mut state = self.0.lock();
        (state.unreachable, state.changes_left) = (yes, None);
    }

    /// After so many more changes nothing can be reached.
    pub fn cut_off_after(&self, changes: u64) {
        self.0.lock().changes_left = Some(changes);
    }

    /// Turns a bit of an object over.
    pub fn damage(&self, name: &str, at: usize) {
        let mut state = self.0.lock();
        if let Some(object) = state.objects.get_mut(name) {
            let mut bytes = object.to_vec();
            bytes[at] ^= 1;
            *object = bytes.into();
        }
    }

    /// All that is there, within reach whatever becomes of this one.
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
    fn below(&self, folder: &str) -> impl Iterator<Item = (&String, &Bytes)> {
        let from = self.objects.range(folder.to_owned()..);
        from.take_while(move |(name, _)| name.starts_with(folder))
    }

    fn reach(&self, object: &str) -> Result<()> {
        match self.unreachable {
            false => Ok(()),
            true => Err(ArchiveError::Failed {
                object: object.to_owned(),
                why: "the storage can't be reached".into(),
            }),
        }
    }

    fn change(&mut self, object: &str) -> Result<()> {
        self.unreachable |= self.changes_left == Some(0);
        self.reach(object)?;
        self.changes_left = self.changes_left.map(|left| left - 1);
        Ok(())
    }
}

/// What follows the folder in a name; `None`: it is elsewhere.
fn inside<'a>(name: &'a str, folder: &str) -> Option<&'a str> {
    match folder {
        "" => Some(name),
        _ => name.strip_prefix(folder)?.strip_prefix('/'),
    }
}

impl Objects for MemoryObjects {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        let mut state = self.0.lock();
        state.change(name)?;
        state.objects.insert(name.to_owned(), bytes);
        Ok(())
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        let mut state = self.0.lock();
        state.change(name)?;
        let free = !state.objects.contains_key(name);
        if free {
            state.objects.insert(name.to_owned(), bytes);
        }
        Ok(free)
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        let state = self.0.lock();
        state.reach(name)?;
        let found = state.objects.get(name).cloned();
        found.ok_or_else(|| ArchiveError::missing(name))
    }

    fn list(&self, folder: &str) -> Result<Vec<Listed>> {
        let state = self.0.lock();
        state.reach(folder)?;
        let found = state.below(folder).filter_map(|(name, bytes)| {
            let name = inside(name, folder).filter(|name| !name.contains('/'))?;
            Some(Listed {
                name: name.to_owned(),
                bytes: bytes.len() as u64,
            })
        });
        Ok(found.collect())
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let state = self.0.lock();
        state.reach(folder)?;
        let names = state.below(folder).map(|(name, _)| name);
        let found = names.filter_map(|name| Some(inside(name, folder)?.split_once('/')?.0));
        let found: BTreeSet<&str> = found.collect();
        Ok(found.into_iter().map(str::to_owned).collect())
    }

    fn remove(&self, name: &str) -> Result<()> {
        let mut state = self.0.lock();
        state.change(name)?;
        state.objects.remove(name);
        Ok(())
    }
}
