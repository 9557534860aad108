//! Files that a child process can read or write, and that leave nothing behind however this program ends.

use nix::sys::memfd::{MFdFlags, memfd_create};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(crate) struct MemoryFile {
    file: File,
    path: PathBuf,
}

impl MemoryFile {
    pub fn new(content: &[u8]) -> io::Result<Self> {
        let mut file = File::from(memfd_create(c"shakedown", MFdFlags::MFD_CLOEXEC)?);
        file.write_all(content)?;
        let path = descriptor_path(&file)?;
        Ok(Self { file, path })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn writer(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    pub fn text(&self) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(&self.path)?).into_owned())
    }
}

/// Returns a short path by which this user's other processes can open a file or a directory, as long as it is open here.
pub(crate) fn descriptor_path(file: &File) -> io::Result<PathBuf> {
    Ok(fs::canonicalize("/proc/self")?.join(format!("fd/{}", file.as_raw_fd())))
}
