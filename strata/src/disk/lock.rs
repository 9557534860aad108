//! Who may use a data folder: one server alone, or any number of tools that only read.
//!
//! The lock is the kernel's, on the file [`NAME`]. It ends with the process that holds it, however that ends, and
//! programs that this one starts do not inherit it. The file's content is for people: the process that locked it last.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const NAME: &str = "LOCK";

/// Whether nobody has locked this folder yet, since there were locks.
pub fn is_new(folder: &Path) -> bool {
    !folder.join(NAME).exists()
}

/// For who writes: nobody else may use the folder while the file is open.
pub fn exclusive(folder: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(folder.join(NAME))?;
    must_hold(file.try_lock(), &file, folder)?;
    // Always as long, so that whoever reads it meanwhile sees a whole number.
    file.write_all_at(format!("{:<20}\n", std::process::id()).as_bytes(), 0)?;
    Ok(file)
}

/// For who only reads: others may read too, and no server may start. Nothing is written; `None`: no server that locks
/// has ever used the folder.
pub fn shared(folder: &Path) -> io::Result<Option<File>> {
    let Some(file) = super::found(File::open(folder.join(NAME)))? else {
        return Ok(None);
    };
    must_hold(file.try_lock_shared(), &file, folder)?;
    Ok(Some(file))
}

/// Some file systems have no locks. What worked without goes on working.
fn must_hold(locked: Result<(), TryLockError>, file: &File, folder: &Path) -> io::Result<()> {
    match locked {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(in_use(file)),
        Err(TryLockError::Error(error)) => {
            let folder = folder.display();
            tracing::warn!(%folder, %error, "the data folder can't be locked: a second server on it would not be noticed");
        }
    }
    Ok(())
}

fn in_use(file: &File) -> io::Error {
    let only_read = file.try_lock_shared().is_ok();
    let text = if only_read {
        "in use by strata inspect, verify or restore: wait until that has ended".into()
    } else {
        let mut content = [0; 20];
        // Who just took it may not have written yet.
        let read = file.read_exact_at(&mut content, 0);
        let holder = match (
            read,
            String::from_utf8_lossy(&content).trim().parse::<u32>(),
        ) {
            (Ok(()), Ok(id)) => format!("process {id}"),
            _ => "another process".into(),
        };
        format!("in use by {holder}: stop that first, or name another folder")
    };
    io::Error::new(io::ErrorKind::ResourceBusy, text)
}
