//! The [`Disk`] implementation for the real file system.

use super::{Disk, DiskFile, lock};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// A directory in the file system.
pub struct RealDisk {
    root: PathBuf,
    /// Holds the directory's lock for the lifetime of this disk.
    _lock: Option<File>,
}

impl RealDisk {
    /// Opens a directory without locking it, creating it if necessary.
    pub fn open(root: &Path) -> io::Result<Self> {
        create_durably(root, &sync)?;
        Ok(Self {
            root: root.to_owned(),
            _lock: None,
        })
    }

    /// Opens a directory for a server, creating it if necessary. Fails if another process is using it.
    pub fn open_exclusive(root: &Path) -> io::Result<Self> {
        let created = create_durably(root, &sync)?;
        if !created && lock::is_new(root) {
            // The directory's creator may not have synced its entry. Ignore errors, since this server may lack
            // permission.
            let _ = sync(&parent(root)?);
        }
        Ok(Self {
            root: root.to_owned(),
            _lock: Some(lock::exclusive(root)?),
        })
    }

    /// Opens an existing directory for reading. Fails if a server is using it.
    pub(crate) fn open_shared(root: &Path) -> io::Result<Self> {
        Ok(Self {
            root: root.to_owned(),
            _lock: lock::shared(root)?,
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }
}

/// Durably creates a directory and any missing parents. Returns false if it already existed.
fn create_durably(directory: &Path, sync: &dyn Fn(&Path) -> io::Result<()>) -> io::Result<bool> {
    let directory = std::path::absolute(directory)?;
    let missing: Vec<&Path> = directory
        .ancestors()
        .take_while(|level| !level.exists())
        .collect();
    fs::create_dir_all(&directory)?;
    for level in missing.iter().rev() {
        sync(&parent(level)?)?;
    }
    Ok(!missing.is_empty())
}

fn parent(directory: &Path) -> io::Result<PathBuf> {
    let directory = std::path::absolute(directory)?;
    Ok(directory.parent().unwrap_or(&directory).to_owned())
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

impl Disk for RealDisk {
    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path(directory))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        let file = options
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(self.path(name))?;
        Ok(Box::new(RealFile(file)))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(self.path(name))?;
        Ok(Box::new(RealFile(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path(from), self.path(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        sync(&self.path(directory))
    }

    fn create_dir(&self, directory: &str) -> io::Result<()> {
        fs::create_dir_all(self.path(directory))?;
        sync(&self.root)
    }
}

struct RealFile(File);

impl DiskFile for RealFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buf, offset)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;
    use std::process::{Command, Stdio};

    #[test]
    fn the_parents_of_all_created_directories_are_synced() {
        let dir = tempfile::tempdir().unwrap();
        let synced = RefCell::new(Vec::new());
        let recording_sync = |directory: &Path| {
            synced.borrow_mut().push(directory.to_owned());
            sync(directory)
        };
        let deep = dir.path().join("a/b/c");
        assert!(create_durably(&deep, &recording_sync).unwrap());
        let parents = [
            dir.path().into(),
            dir.path().join("a"),
            dir.path().join("a/b"),
        ];
        assert_eq!(synced.take(), parents);
        assert!(!create_durably(&deep, &recording_sync).unwrap());
        assert!(synced.take().is_empty());
    }

    fn refusal(opened: io::Result<RealDisk>) -> String {
        opened.err().expect("the directory is in use").to_string()
    }

    #[test]
    fn a_directory_has_one_writer_or_many_readers() {
        let dir = tempfile::tempdir().unwrap();
        let directory = dir.path();
        // A directory that was never locked has no lock file, and a reader does not create one.
        RealDisk::open_shared(directory).unwrap();
        assert_eq!(fs::read_dir(directory).unwrap().count(), 0);

        let server = RealDisk::open_exclusive(directory).unwrap();
        let holder = format!("process {}", std::process::id());
        assert!(refusal(RealDisk::open_exclusive(directory)).contains(&holder));
        assert!(refusal(RealDisk::open_shared(directory)).contains(&holder));
        // Child processes do not inherit the lock.
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        drop(server);

        let readers = [(); 2].map(|()| RealDisk::open_shared(directory).unwrap());
        assert!(refusal(RealDisk::open_exclusive(directory)).contains("strata inspect"));
        drop(readers);
        RealDisk::open_exclusive(directory).unwrap();
        drop(child.stdin.take());
        child.wait().unwrap();
    }
}
