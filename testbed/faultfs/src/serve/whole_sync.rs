//! The sync of a whole disk, which a program requests with `sync` or `syncfs`.
//!
//! The kernel does not pass these calls on to a FUSE file system. Whoever starts the programs must therefore intercept them, and
//! report them through a [`SyncHandle`].

use super::DiskState;
use crate::DiskFault;
use crate::process::Process;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// Syncs a disk as a whole. It does not keep the disk mounted.
#[derive(Clone)]
pub struct SyncHandle {
    directory: PathBuf,
    disk: Weak<DiskState>,
}

impl SyncHandle {
    pub(crate) fn new(directory: &Path, disk: &Arc<DiskState>) -> Self {
        Self {
            directory: directory.to_owned(),
            disk: Arc::downgrade(disk),
        }
    }

    /// Returns the directory over which the disk is mounted.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn is_mounted(&self) -> bool {
        self.disk.strong_count() > 0
    }

    /// Makes the kernel hand over the changes to mapped files, so that [`Self::sync`] covers them. It goes through the mount.
    pub fn flush_mapped_files(&self) {
        let Some(disk) = self.disk.upgrade() else {
            return;
        };
        for path in disk.paths(&disk.files_open_for_writing()) {
            // The kernel writes back the dirty pages of a file whenever one of its descriptors is closed.
            drop(File::open(self.directory.join(path)));
        }
    }

    /// Makes all data and names durable for the thread `caller`. It meets the disk's fault as an `fsync` of each file would.
    pub fn sync(&self, caller: u32) -> io::Result<()> {
        self.disk
            .upgrade()
            .map_or(Ok(()), |disk| disk.sync_all(caller))
    }
}

impl DiskState {
    fn sync_all(&self, caller: u32) -> io::Result<()> {
        self.throttle.wait(0);
        self.activity.lock().syncs += 1;
        let access = self.access();
        let dirty = self.dirty_files();
        for content in self.files().iter().flat_map(|number| self.content(*number)) {
            let mut state = self.state(&content);
            self.count_xattrs(&mut state);
            if access.is_ok() {
                state.unsynced.write_back();
                (state.unsynced).sync_succeeded(|| Process::from_thread(caller));
            } else if let Some(caller) = Process::from_thread(caller) {
                state.unsynced.sync_failed(caller);
            }
        }
        let delay = access?;
        self.with_journal(|journal| journal.write_back());
        // Another machine may really be reset.
        if !self.skips_real_syncs.load(Ordering::Relaxed) {
            let open = |number: &u64| File::open(self.path(*number).ok()?).ok();
            for file in dirty.iter().filter_map(open) {
                file.sync_all()?;
            }
        }
        let is_slow = |fault: &mut DiskFault| *fault == DiskFault::Slow(delay);
        self.fault_changed
            .wait_while_for(&mut self.fault.lock(), is_slow, delay);
        Ok(())
    }
}
