//! File operations and process queries for nodes on this machine.

use crate::{Error, Process, Result, disk_access};
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// Creates a directory and its parents.
pub fn create_dir(path: &Path) -> Result<()> {
    disk_access::run(|| fs::create_dir_all(path)).map_err(at(path))
}

/// Removes a directory recursively, if it exists. A mount point is emptied but stays.
pub fn remove_dir(path: &Path) -> Result<()> {
    use io::ErrorKind::{NotFound, ResourceBusy};
    match disk_access::run(|| fs::remove_dir_all(path)) {
        Err(error) if !matches!(error.kind(), NotFound | ResourceBusy) => Err(at(path)(error)),
        _ => Ok(()),
    }
}

/// Reads up to `max_bytes` of a file, starting at `offset`, or the end of the file if there is no offset.
pub fn read(path: &Path, offset: Option<u64>, max_bytes: u64) -> Result<Vec<u8>> {
    // The file may be the log of a running program.
    crate::process::output::flush();
    let read = || {
        let mut file = File::open(path)?;
        let offset = match offset {
            Some(offset) => offset,
            None => file.metadata()?.len().saturating_sub(max_bytes),
        };
        file.seek(SeekFrom::Start(offset))?;
        let mut bytes = Vec::new();
        file.take(max_bytes).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    disk_access::run(read).map_err(at(path))
}

/// Returns the size of a file, or of all files in a directory. Files that are removed during the scan are skipped.
pub fn bytes(path: &Path) -> Result<u64> {
    disk_access::run(|| total_size(path)).map_err(at(path))
}

fn total_size(path: &Path) -> io::Result<u64> {
    let info = path.symlink_metadata()?;
    if !info.is_dir() {
        return Ok(info.len());
    }
    let mut sum = 0;
    for entry in fs::read_dir(path)? {
        let entry = entry?.path();
        match total_size(&entry) {
            Ok(bytes) => sum += bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(io::Error::other(at(&entry)(error))),
        }
    }
    Ok(sum)
}

pub fn write(path: &Path, bytes: &[u8]) -> Result<()> {
    disk_access::run(|| fs::write(path, bytes)).map_err(at(path))
}

/// Writes and syncs a file, so that it survives a power loss.
pub fn write_synced(path: &Path, bytes: &[u8]) -> Result<()> {
    let write = || fs::write(path, bytes).and_then(|()| File::open(path)?.sync_all());
    disk_access::run(write).map_err(at(path))
}

/// Returns the resident memory of a process in bytes, from `/proc/<pid>/status`, or 0 if it has exited.
pub fn resident(process: &Process) -> u64 {
    let kib = || {
        let text = fs::read_to_string(format!("/proc/{}/status", process.pid)).ok()?;
        let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    kib().unwrap_or_default() << 10
}

/// Returns a function for `map_err` that adds a path to an I/O error.
pub fn at(path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    Error::io(path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn a_directory_is_created_measured_and_removed() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("a/b");
        create_dir(&dir).unwrap();
        create_dir(&dir).unwrap();
        fs::write(dir.join("x"), [0; 100]).unwrap();
        fs::write(root.path().join("a/y"), [0; 11]).unwrap();
        assert_eq!(bytes(&root.path().join("a")).unwrap(), 111);
        remove_dir(&dir).unwrap();
        remove_dir(&dir).unwrap();
        assert_eq!(bytes(&root.path().join("a")).unwrap(), 11);
        let error = bytes(&dir).unwrap_err().to_string();
        assert!(error.contains("a/b"), "{error}");
    }

    #[test]
    fn a_read_returns_exactly_the_requested_range() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("log");
        fs::write(&path, "one\ntwo\n").unwrap();
        assert_eq!(read(&path, None, 4).unwrap(), b"two\n");
        assert_eq!(read(&path, None, 400).unwrap(), b"one\ntwo\n");
        assert_eq!(read(&path, Some(2), 3).unwrap(), b"e\nt");
        assert_eq!(read(&path, Some(80), 3).unwrap(), b"");
        assert!(read(&root.path().join("none"), None, 4).is_err());
    }

    #[test]
    fn only_an_existing_process_has_resident_memory() {
        let resident_of = |pid| {
            let node = NodeId::new("n1");
            resident(&Process {
                node,
                pid,
                started: 0,
            })
        };
        assert!(resident_of(std::process::id() as i32) > 1 << 20);
        assert_eq!(resident_of(i32::MAX), 0);
    }
}
