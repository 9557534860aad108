//! Watches which files below a directory are opened, with inotify.

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Size of the buffer for events, which must hold at least one with the longest file name.
const BUFFER_BYTES: usize = 4_096;

pub struct Watch {
    events: OwnedFd,
    /// The relative path and the size of each file that is not empty, by the watch of its directory and its name.
    files: BTreeMap<(i32, OsString), (PathBuf, u64)>,
}

/// Which of the files that existed at the start of a watch were opened.
pub struct OpenedFiles {
    pub total_bytes: u64,
    pub opened_bytes: u64,
    /// The relative path and the size of the largest file that was not opened.
    pub largest_ignored: Option<(PathBuf, u64)>,
}

impl Watch {
    pub fn start(directory: &Path) -> io::Result<Self> {
        let mut watch = Self {
            events: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?,
            files: BTreeMap::new(),
        };
        watch.add(directory, Path::new(""))?;
        Ok(watch)
    }

    fn add(&mut self, directory: &Path, relative: &Path) -> io::Result<()> {
        let id = inotify::add_watch(&self.events, directory, WatchFlags::OPEN)?;
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let (metadata, path) = (entry.metadata()?, relative.join(entry.file_name()));
            if metadata.is_dir() {
                self.add(&entry.path(), &path)?;
            } else if metadata.len() > 0 {
                let file = (path, metadata.len());
                self.files.insert((id, entry.file_name()), file);
            }
        }
        Ok(())
    }

    /// Returns `None` if the kernel has dropped events, because too many files were opened.
    pub fn finish(mut self) -> Option<OpenedFiles> {
        let total_bytes = self.files.values().map(|(_, bytes)| bytes).sum();
        let (mut buffer, mut opened_bytes) = ([MaybeUninit::uninit(); BUFFER_BYTES], 0);
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);
        loop {
            let event = match reader.next() {
                Ok(event) if !event.events().contains(ReadFlags::QUEUE_OVERFLOW) => event,
                Err(Errno::AGAIN) => break,
                _ => return None,
            };
            let name = event.file_name().unwrap_or_default().to_bytes();
            let file = self
                .files
                .remove(&(event.wd(), OsStr::from_bytes(name).into()));
            opened_bytes += file.map_or(0, |(_, bytes)| bytes);
        }
        Some(OpenedFiles {
            total_bytes,
            opened_bytes,
            largest_ignored: self.files.into_values().max_by_key(|(_, bytes)| *bytes),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_were_there_and_were_opened_count() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir(path("log")).unwrap();
        for (name, bytes) in [
            ("log/read", 1),
            ("log/ignored", 20),
            ("read", 4),
            ("small", 2),
        ] {
            fs::write(path(name), vec![0; bytes]).unwrap();
        }
        let watch = Watch::start(root.path()).unwrap();
        fs::write(path("log/new"), [0; 100]).unwrap();
        for name in ["log/read", "read", "log/read"] {
            fs::read(path(name)).unwrap();
        }
        let files = watch.finish().unwrap();
        assert_eq!((files.total_bytes, files.opened_bytes), (27, 5));
        assert_eq!(files.largest_ignored, Some(("log/ignored".into(), 20)));
    }
}
