//! Locks a data directory, either exclusively for a server or shared between read-only tools.
//!
//! The lock is a kernel lock on the file [`NAME`]. It is released when the holder exits for any reason, and child
//! processes do not inherit it. The file contains the ID of the last process that locked it, for error messages.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

pub const NAME: &str = "LOCK";

/// Returns whether the directory has no lock file yet.
pub(crate) fn is_new(dir: &Path) -> bool {
    !dir.join(NAME).exists()
}

/// Takes the exclusive lock, which is held while the returned file is open.
pub(crate) fn exclusive(dir: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(dir.join(NAME))?;
    check_locked(file.try_lock(), &file, dir)?;
    // The fixed width ensures that a concurrent reader sees a complete number.
    file.write_all_at(format!("{:<20}\n", std::process::id()).as_bytes(), 0)?;
    Ok(file)
}

/// Takes a shared lock, which admits other readers but no server. Writes nothing. Returns `None` if the directory has
/// no lock file.
pub fn shared(dir: &Path) -> io::Result<Option<File>> {
    let Some(file) = super::found(File::open(dir.join(NAME)))? else {
        return Ok(None);
    };
    check_locked(file.try_lock_shared(), &file, dir)?;
    Ok(Some(file))
}

/// Fails if the lock is held by another process. On file systems without locks, only logs a warning.
fn check_locked(locked: Result<(), TryLockError>, file: &File, dir: &Path) -> io::Result<()> {
    match locked {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(in_use(file)),
        Err(TryLockError::Error(error)) => {
            let dir = dir.display();
            tracing::warn!(%dir, %error, "cannot lock the data directory; a second server on it would not be detected");
        }
    }
    Ok(())
}

fn in_use(file: &File) -> io::Error {
    let only_read = file.try_lock_shared().is_ok();
    let text = if only_read {
        "in use by strata inspect, verify or restore: wait until it has finished".into()
    } else {
        let mut content = [0; 20];
        // A process that has just taken the lock may not have written its ID yet.
        let read = file.read_exact_at(&mut content, 0);
        let holder = match (
            read,
            String::from_utf8_lossy(&content).trim().parse::<u32>(),
        ) {
            (Ok(()), Ok(id)) => format!("process {id}"),
            _ => "another process".into(),
        };
        format!("in use by {holder}: stop it first, or use another directory")
    };
    io::Error::new(io::ErrorKind::ResourceBusy, text)
}
