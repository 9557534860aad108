//! The folder of the servers of `system try`. That of a try that went wrong stays until the next one, for its logs.

use crate::exit::Result;
use results::hold::Hold;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const PREFIX: &str = "shakedown-try-";
/// Tells such a folder from any other of a like name.
const MARK: &str = ".removed-by-the-next-try";

/// Removed when it is dropped.
pub struct Scratch {
    folder: TempDir,
    _hold: Option<Hold>,
}

impl Scratch {
    /// Removes those of earlier tries that have ended.
    pub fn new() -> Result<Self> {
        for entry in fs::read_dir(std::env::temp_dir())
            .into_iter()
            .flatten()
            .flatten()
        {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(PREFIX)
                && path.join(MARK).exists()
                && let Ok(Some(_hold)) = Hold::take(&path)
            {
                // It may be another user's.
                let _ = fs::remove_dir_all(&path);
            }
        }
        let folder = TempDir::with_prefix(PREFIX)?;
        let _hold = Hold::take(folder.path())?;
        fs::write(folder.path().join(MARK), "")?;
        Ok(Self { folder, _hold })
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    pub fn keep(self) -> PathBuf {
        self.folder.keep()
    }
}
