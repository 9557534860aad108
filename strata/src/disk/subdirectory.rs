//! A view of a subdirectory as a [`Disk`] of its own.

use super::{Disk, DiskFile};
use std::io;
use std::ops::Deref;
use std::sync::Arc;

pub struct Subdirectory<D> {
    disk: D,
    /// Path of the subdirectory, or empty for the whole disk.
    directory: String,
}

impl Subdirectory<Arc<dyn Disk>> {
    /// Opens a subdirectory, creating it if necessary.
    pub fn open(disk: Arc<dyn Disk>, directory: &str) -> io::Result<Self> {
        disk.create_dir(directory)?;
        disk.sync_dir("")?;
        Ok(Self::new(disk, directory))
    }
}

impl<D> Subdirectory<D> {
    /// Creates the view without touching the disk. If the subdirectory is missing, so are its files.
    pub fn new(disk: D, directory: &str) -> Self {
        Self {
            disk,
            directory: directory.to_owned(),
        }
    }

    fn path(&self, name: &str) -> String {
        match (self.directory.as_str(), name) {
            ("", name) => name.to_owned(),
            (directory, "") => directory.to_owned(),
            (directory, name) => format!("{directory}/{name}"),
        }
    }
}

impl<'d, D: Deref<Target = dyn Disk + 'd> + Send + Sync> Disk for Subdirectory<D> {
    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.disk.list(&self.path(directory))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.disk.create(&self.path(name))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.disk.open(&self.path(name))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(&self.path(from), &self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(&self.path(name))
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        self.disk.sync_dir(&self.path(directory))
    }

    fn create_dir(&self, directory: &str) -> io::Result<()> {
        self.disk.create_dir(&self.path(directory))
    }
}

#[cfg(test)]
mod tests {
    use super::super::SimDisk;
    use super::*;

    #[test]
    fn files_are_visible_through_the_view_and_the_outer_disk() {
        let outer = SimDisk::new();
        let inner = Subdirectory::open(Arc::new(outer.clone()), "part").unwrap();
        inner.create("a.tmp").unwrap().write_at(0, b"1").unwrap();
        inner.rename("a.tmp", "a").unwrap();
        inner.create("deep/b").unwrap();
        assert_eq!(inner.list("").unwrap(), ["a"]);
        assert_eq!(outer.list("part").unwrap(), ["a"]);
        assert_eq!(outer.list("part/deep").unwrap(), ["b"]);
        assert_eq!(outer.open("part/a").unwrap().length().unwrap(), 1);
        inner.remove("a").unwrap();
        assert!(outer.open("part/a").is_err());
    }
}
