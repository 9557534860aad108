//! The temporary directory for the servers of `system try`. After a failure it is kept for its logs until the next
//! `system try`.

use crate::exit::Result;
use results::dir_lock::DirLock;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const PREFIX: &str = "shakedown-try-";
/// Marker file that distinguishes these directories from others with a similar name.
const MARKER_FILE: &str = ".removed-by-the-next-try";

/// A temporary directory that is removed on drop.
pub struct Scratch {
    directory: TempDir,
    _lock: Option<DirLock>,
}

impl Scratch {
    /// Creates the directory, and removes those left by earlier invocations that have exited.
    pub fn new() -> Result<Self> {
        for entry in fs::read_dir(std::env::temp_dir())
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && path.join(MARKER_FILE).exists()
                && let Ok(Some(_lock)) = DirLock::take(&path)
            {
                // The directory may belong to another user.
                let _ = fs::remove_dir_all(&path);
            }
        }
        let directory = TempDir::with_prefix(PREFIX)?;
        let _lock = DirLock::take(directory.path())?;
        fs::write(directory.path().join(MARKER_FILE), "")?;
        Ok(Self { directory, _lock })
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn keep(self) -> PathBuf {
        self.directory.keep()
    }
}
