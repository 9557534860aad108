//! The operations on a file's content: writes, syncs and changes of length.

use super::mutation::Subject;
use super::{DiskState, OpenFile, writable};
use crate::activity::Role;
use crate::points::OperationKind;
use crate::process::Process;
use crate::tree::FileState;
use fuser::{FileHandle, INodeNo};
use nix::libc;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// What a sync makes durable.
#[derive(Clone)]
pub(super) struct SyncScope {
    /// `None` stands for the whole file.
    pub range: Option<Range<u64>>,
    /// Whether it waits only for the metadata that is needed to read the data.
    pub data_only: bool,
}

impl DiskState {
    /// Writes to a file, and returns the number of bytes written. On a full disk, these are the bytes that fit into the
    /// file's blocks. `is_writeback` means that the data comes from the kernel's cache of a mapped file, so no program
    /// waits for the result.
    pub(super) fn write(
        &self,
        handle: FileHandle,
        offset: u64,
        mut data: &[u8],
        is_writeback: bool,
    ) -> io::Result<u64> {
        let open = self.handle(handle)?;
        if !self.ignores_writes.load(Ordering::Relaxed) {
            self.add_sync_of_writes(open.number);
        }
        let (file, mut state) = (&open.file, self.state(&open.content));
        if self.ignores_writes.load(Ordering::Relaxed) {
            // If the write succeeded, the kernel would show these bytes to readers although the file lacks them.
            if !is_writeback {
                return Err(io::Error::from_raw_os_error(libc::EIO));
            }
            self.record_write(open.number, &mut state, data);
            return Ok(data.len() as u64);
        }
        state.blocks.before_change(file.metadata()?.len());
        let fitting = (state.blocks).allocated_prefix(offset..offset + data.len() as u64) as usize;
        // A real disk refuses a mapped page with `SIGBUS` when it is first changed, and never drops it afterwards.
        if fitting < data.len()
            && !is_writeback
            && let Err(error) = self.check_space()
        {
            if fitting == 0 {
                return Err(error);
            }
            data = &data[..fitting];
        }
        let range = offset..offset + data.len() as u64;
        self.record_write(open.number, &mut state, data);
        let sequence = self.record_change(&mut state);
        state.blocks.allocate(range.clone());
        state.unsynced.before_write(file, range, sequence)?;
        file.write_all_at(data, offset)?;
        Ok(data.len() as u64)
    }

    /// Records which name operations precede a change of a file, and returns the sequence number of the next one.
    pub(super) fn record_change(&self, state: &mut FileState) -> u64 {
        // No operation precedes a probe, because its sync would then make the store's names durable.
        if !state.is_probe {
            state.written_at = self.next_sequence.load(Ordering::Relaxed);
        }
        state.written_at
    }

    fn record_write(&self, number: u64, state: &mut FileState, data: &[u8]) {
        let role = state.role.get_or_insert_with(|| {
            let path = self.tree.lock().path(number);
            let role = Role::new(path.as_deref(), data);
            if let Some(path) = path.filter(|_| role != Role::Data) {
                self.activity.lock().record_ignored(&path);
            }
            role
        });
        self.activity.lock().record_write(role, data);
    }

    /// Completes a write with `O_DSYNC` or `O_SYNC`, which saves only its own range.
    ///
    /// The kernel follows such a write with a request to sync, which FUSE strips of its range. That request must not save
    /// the rest of the file. A direct write may be asynchronous and have no such request, so the next one counts in full.
    pub(super) fn sync_written(
        &self,
        handle: FileHandle,
        range: Range<u64>,
        flags: i32,
        caller: u32,
    ) -> io::Result<Duration> {
        let scope = SyncScope {
            range: Some(range),
            data_only: flags & libc::O_SYNC != libc::O_SYNC,
        };
        let open = self.handle(handle)?;
        let delay = self.sync_scope(&open, scope, caller)?;
        // FUSE reports 0 for every thread outside of this pid namespace.
        if flags & libc::O_DIRECT == 0 && caller != 0 {
            open.synchronous_writers.lock().insert(caller);
        }
        Ok(delay)
    }

    /// Returns whether the thread's request to sync only completes its last write. Call it once for each request.
    pub(super) fn completes_write(&self, handle: FileHandle, caller: u32) -> bool {
        (self.handle(handle)).is_ok_and(|open| open.synchronous_writers.lock().remove(&caller))
    }

    /// Syncs a whole file for the thread `caller`, and returns the delay to add.
    pub(super) fn sync(
        &self,
        handle: FileHandle,
        data_only: bool,
        caller: u32,
    ) -> io::Result<Duration> {
        let range = None;
        self.sync_scope(
            &*self.handle(handle)?,
            SyncScope { range, data_only },
            caller,
        )
    }

    /// The sync does not cover data that is written while it waits for the real disk.
    fn sync_scope(&self, open: &OpenFile, scope: SyncScope, caller: u32) -> io::Result<Duration> {
        open.reader.lock().take();
        let (file, mut state) = (&open.file, self.state(&open.content));
        if let Some(role) = &mut state.role {
            self.activity.lock().count_as_data(role);
        }
        self.count_xattrs(&mut state);
        state.unsynced.forgive_exited(file)?;
        let delay = self.access().inspect_err(|_| {
            // The data stays dirty if a retry by the caller could not be recognized.
            if let Some(caller) = Process::from_thread(caller) {
                state.unsynced.sync_failed(caller);
            }
        })?;
        let sequence = match scope.range {
            Some(range) => state.unsynced.write_back_range(file, range)?,
            None => state.unsynced.write_back(),
        };
        (state.unsynced).sync_succeeded(|| Process::from_thread(caller));
        self.with_journal(|journal| {
            journal.data_saved(sequence);
            if scope.data_only {
                journal.data_synced(open.number);
            } else {
                journal.file_synced(open.number, state.written_at);
            }
        });
        drop(state);
        if self
            .skips_real_syncs
            .load(std::sync::atomic::Ordering::Relaxed)
        {
            return Ok(delay);
        }
        if scope.data_only {
            file.sync_data()?;
        } else {
            file.sync_all()?;
        }
        Ok(delay)
    }

    pub(super) fn sync_directory(&self, directory: INodeNo) -> io::Result<Duration> {
        let delay = self.access()?;
        let content = self.content(directory.0)?;
        let mut state = content.lock();
        self.count_xattrs(&mut state);
        self.with_journal(|journal| {
            journal.data_saved(state.written_at);
            journal.directory_synced(directory.0);
        });
        Ok(delay)
    }

    pub(super) fn count_xattrs(&self, state: &mut FileState) {
        self.activity.lock().data_bytes += std::mem::take(&mut state.unsynced_xattr_bytes);
    }

    /// Performs the sync that makes an operation on these files durable, although the store has not asked for it.
    pub(super) fn add_sync(&self, targets: &[SyncTarget]) {
        for target in targets {
            match *target {
                SyncTarget::Directory(directory) => {
                    self.with_journal(|journal| journal.directory_synced(directory));
                }
                SyncTarget::File(number) => {
                    let content = self.tree.lock().content(number);
                    if let Some(content) = content {
                        let mut state = self.state(&content);
                        state.unsynced.write_back();
                        self.with_journal(|journal| journal.file_synced(number, state.written_at));
                    }
                }
            }
        }
    }

    /// Records that a sync by the thread `caller` fails at a crash point.
    pub(super) fn fail_sync(&self, handle: FileHandle, caller: u32) {
        if let (Ok(open), Some(caller)) = (self.handle(handle), Process::from_thread(caller)) {
            open.reader.lock().take();
            self.state(&open.content).unsynced.sync_failed(caller);
        }
    }

    /// Sets the length of a file. Growth leaves a hole, so it succeeds on a full disk.
    pub(super) fn resize(
        &self,
        number: u64,
        handle: Option<FileHandle>,
        len: u64,
    ) -> io::Result<()> {
        let open = match handle {
            Some(handle) => self.handle(handle)?,
            None => self.opened(number, writable(self.inode(number)?.path())?)?,
        };
        let mut state = self.state(&open.content);
        let old_len = open.file.metadata()?.len();
        state.blocks.before_change(old_len);
        if len <= old_len {
            state.blocks.truncate(len);
        }
        if len != old_len {
            self.record_resize(OperationKind::Truncate, &open, &mut state, len..u64::MAX);
            state.unsynced.before_resize(&open.file, len)?;
        }
        self.record_change(&mut state);
        open.file.set_len(len)
    }
}

/// What must be synced to make an operation durable.
#[derive(Clone, Copy)]
pub(super) enum SyncTarget {
    File(u64),
    Directory(u64),
}

impl From<&Subject<'_>> for SyncTarget {
    fn from(subject: &Subject<'_>) -> Self {
        match subject {
            Subject::File(file) => Self::File(file.0),
            Subject::Entry(directory, _) => Self::Directory(directory.0),
        }
    }
}
