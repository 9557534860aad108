//! Moves the files of a cluster out of the page cache, or into it, before a restart.

use crate::{disk_access, files};
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::path::Path;

/// Where a restart finds its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PageCache {
    /// On disk, as after a reboot.
    Cold,
    /// In memory, as after a process crash.
    Warm,
}

impl PageCache {
    /// Applies to every file below `directory`. Needs no privileges.
    pub fn prepare(self, directory: &Path) -> crate::Result<()> {
        disk_access::run(|| self.prepare_directory(directory)).map_err(files::at(directory))
    }

    fn prepare_directory(self, directory: &Path) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            if kind.is_dir() {
                self.prepare_directory(&entry.path())?;
            } else if kind.is_file() {
                self.prepare_file(File::open(entry.path())?)?;
            }
        }
        Ok(())
    }

    fn prepare_file(self, file: File) -> io::Result<()> {
        match self {
            Self::Cold => {
                // The kernel does not drop dirty pages.
                file.sync_all()?;
                Ok(posix_fadvise(
                    &file,
                    0,
                    0,
                    PosixFadviseAdvice::POSIX_FADV_DONTNEED,
                )?)
            }
            Self::Warm => io::copy(
                &mut io::BufReader::with_capacity(1 << 20, file),
                &mut io::sink(),
            )
            .map(drop),
        }
    }
}

/// Returns whether the files below `directory` exist only in memory, so that they cannot be evicted.
pub fn is_in_memory(directory: &Path) -> bool {
    statfs(directory).is_ok_and(|found| found.filesystem_type() == TMPFS_MAGIC)
}
