//! The interface to stable storage.
//!
//! All of strata's persistent data goes through [`Disk`], so that a simulated disk can lose, tear and fail writes as a
//! real one would. File names are paths relative to the data directory.

pub(crate) mod line;
mod lock;
mod power_loss;
mod real;
mod sim;
mod subdirectory;

pub use lock::NAME as LOCK;
pub use power_loss::PowerLossDisk;
pub use real::RealDisk;
pub use sim::{CrashRng, SimDisk};
pub use subdirectory::Subdirectory;

use std::io;

/// A data directory.
pub trait Disk: Send + Sync {
    /// Returns the sorted names of the files directly in `directory`. An empty `directory` means the data directory itself.
    fn list(&self, directory: &str) -> io::Result<Vec<String>>;
    /// Creates a file, or empties it when it exists. Its name is durable after [`Disk::sync_dir`].
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Replaces `to` atomically. Durable after [`Disk::sync_dir`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations, renames and removals in this directory durable.
    fn sync_dir(&self, directory: &str) -> io::Result<()>;
    /// Creates a directory.
    fn create_dir(&self, directory: &str) -> io::Result<()>;
}

/// Converts a `NotFound` error to `None`.
pub(crate) fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Reads a whole file.
pub(crate) fn read_all(disk: &dyn Disk, name: &str) -> io::Result<Vec<u8>> {
    let file = disk.open(name)?;
    let mut bytes = vec![0; file.length()? as usize];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}

/// An open file.
pub trait DiskFile: Send + Sync {
    fn length(&self) -> io::Result<u64>;
    /// Fills `buf` from `offset`. Fails if the file is too short.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()>;
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes the content and length durable.
    fn sync(&mut self) -> io::Result<()>;
}
