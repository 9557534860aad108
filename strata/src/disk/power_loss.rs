//! A disk on which killing the process has the effect of a power loss.
//!
//! The kernel keeps the writes of a killed process, whereas a power loss does not. This disk buffers writes in process
//! memory until the file is synced, so `kill -9` loses exactly the unsynced data. It is meant for fault experiments
//! (`strata serve --disk power-loss`) and uses memory for every unsynced byte. Creations, renames and removals take
//! effect immediately, so a directory entry that a power loss could have lost survives, with its synced contents.

use super::{Disk, DiskFile, RealDisk};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

pub struct PowerLossDisk {
    real: RealDisk,
    /// Unsynced content by name, shared between the handles of a file.
    open: Mutex<BTreeMap<String, Weak<Mutex<Content>>>>,
}

struct Content {
    file: Box<dyn DiskFile>,
    /// Writes since the last sync, oldest first.
    pending: Vec<(u64, Vec<u8>)>,
    /// The length as the process sees it.
    len: u64,
}

impl PowerLossDisk {
    pub fn new(real: RealDisk) -> Self {
        Self {
            real,
            open: Mutex::default(),
        }
    }

    fn share(&self, name: &str, file: Box<dyn DiskFile>) -> io::Result<Box<dyn DiskFile>> {
        let mut open = self.open.lock();
        open.retain(|_, content| content.strong_count() > 0);
        if let Some(content) = open.get(name).and_then(Weak::upgrade) {
            return Ok(Box::new(PowerLossFile(content)));
        }
        let len = file.length()?;
        let content = Arc::new(Mutex::new(Content {
            file,
            pending: Vec::new(),
            len,
        }));
        open.insert(name.to_owned(), Arc::downgrade(&content));
        Ok(Box::new(PowerLossFile(content)))
    }
}

impl Disk for PowerLossDisk {
    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        self.real.list(directory)
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        // An existing file is emptied at once, as a real disk may do; nothing here depends on its old content.
        let file = self.real.create(name)?;
        self.open.lock().remove(name);
        self.share(name, file)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.real.open(name)?;
        self.share(name, file)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.real.rename(from, to)?;
        let mut open = self.open.lock();
        match open.remove(from) {
            Some(content) => open.insert(to.to_owned(), content),
            None => open.remove(to),
        };
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.open.lock().remove(name);
        self.real.remove(name)
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        self.real.sync_dir(directory)
    }

    fn create_dir(&self, directory: &str) -> io::Result<()> {
        self.real.create_dir(directory)
    }
}

struct PowerLossFile(Arc<Mutex<Content>>);

impl DiskFile for PowerLossFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.0.lock().len)
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        let content = self.0.lock();
        let end = offset + buf.len() as u64;
        if end > content.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buf.fill(0);
        let on_disk = content.file.length()?.clamp(offset, end) - offset;
        content.file.read_at(offset, &mut buf[..on_disk as usize])?;
        for (at, bytes) in &content.pending {
            let (from, to) = ((*at).max(offset), (at + bytes.len() as u64).min(end));
            if from < to {
                let source = &bytes[(from - at) as usize..(to - at) as usize];
                buf[(from - offset) as usize..(to - offset) as usize].copy_from_slice(source);
            }
        }
        Ok(())
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut content = self.0.lock();
        content.len = content.len.max(offset + bytes.len() as u64);
        content.pending.push((offset, bytes.to_vec()));
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut content = self.0.lock();
        for (at, bytes) in std::mem::take(&mut content.pending) {
            content.file.write_at(at, &bytes)?;
        }
        content.file.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_synced_reaches_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let disk = PowerLossDisk::new(RealDisk::open(dir.path()).unwrap());
        let mut file = disk.create("a").unwrap();
        file.write_at(0, b"one").unwrap();
        file.sync().unwrap();
        file.write_at(3, b"two").unwrap();
        let mut seen = [0; 6];
        file.read_at(0, &mut seen).unwrap();
        assert_eq!(&seen, b"onetwo");
        assert_eq!(std::fs::read(dir.path().join("a")).unwrap(), b"one");
        file.sync().unwrap();
        assert_eq!(std::fs::read(dir.path().join("a")).unwrap(), b"onetwo");
    }
}
