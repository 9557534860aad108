//! Applies file operations to the backing directory, subject to the current disk fault.

mod added_sync;
mod data;
mod ioctl;
mod listing;
mod metadata;
mod mutation;
mod names;
mod power_loss;
mod requests;
mod space;
mod whole_sync;

pub use requests::Server;
pub use whole_sync::SyncHandle;

use crate::activity::Activity;
use crate::inode::Inode;
use crate::names::Journal;
use crate::points::gate::{Gate, PointAction};
use crate::process::Process;
use crate::refusals::{Call, Refusals, is_unsupported};
use crate::tree::{Content, FileState, Tree};
use crate::{DiskFault, PROBE_PREFIX, Point, WRITEBACK_DELAY};
use fuser::{FileAttr, FileHandle, INodeNo, Notifier, OpenAccMode, OpenFlags};
use listing::Listing;
use metadata::Ownership;
use nix::libc;
use parking_lot::{Condvar, Mutex, MutexGuard, RecursiveRwLock, RecursiveRwLockReadGuard, RwLock};
use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The state of one mounted disk.
pub struct DiskState {
    /// The backing directory, reached through its open descriptor because its own path leads to the mount.
    root: PathBuf,
    _dir: File,
    /// Held shared while a path is in use, and exclusively for a rename or removal. Locked before `tree`.
    names: RecursiveRwLock<()>,
    tree: Mutex<Tree>,
    /// Open files by handle. `listings` holds the open directories.
    open: Mutex<HashMap<u64, Arc<OpenFile>>>,
    listings: Mutex<HashMap<u64, Listing>>,
    handles: AtomicU64,
    fault: Mutex<DiskFault>,
    fault_changed: Condvar,
    fault_hits: AtomicU64,
    ignores_writes: AtomicBool,
    writeback_delay: Mutex<Duration>,
    activity: Mutex<Activity>,
    /// Its lock is taken before `tree`.
    pub gate: Gate,
    pub throttle: crate::throttle::Throttle,
    /// Whether crash points are ignored, so that operations are neither labeled nor counted. Only a benchmark sets
    /// this.
    pub is_unobserved: AtomicBool,
    /// Whether a sync only changes what a simulated power loss keeps, and does not wait for the real disk.
    pub skips_real_syncs: AtomicBool,
    /// `None` if names are durable immediately. Only `writeback_delay` may be locked while this is held.
    journal: Mutex<Option<Journal>>,
    /// Sequence number of the next name operation in the journal.
    next_sequence: AtomicU64,
    /// The points at which the disk performs a sync that the store has not asked for.
    pub added_syncs: RwLock<Vec<Point>>,
    /// The file of the last operation, if that was a write whose caller died before it returned.
    interrupted_write: Mutex<Option<u64>>,
    pub refusals: Mutex<Refusals>,
    /// The symbolic links that were followed, each with the last thread that did so.
    followed_links: Mutex<HashMap<u64, u32>>,
    /// Set once the disk is mounted.
    pub kernel: OnceLock<Notifier>,
}

/// A path that refers to the same file for as long as this guard lives.
struct Pinned<'s> {
    path: PathBuf,
    _names: RecursiveRwLockReadGuard<'s, ()>,
}

impl AsRef<Path> for Pinned<'_> {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}

struct OpenFile {
    number: u64,
    file: File,
    content: Content,
    /// The process that opened this read-only after a failed sync, unless it did so in order to retry the sync.
    reader: Mutex<Option<Process>>,
    /// The threads whose next sync is only the kernel's completion of a write with `O_DSYNC`.
    synchronous_writers: Mutex<HashSet<u32>>,
}

fn not_found() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOENT)
}

impl DiskState {
    pub fn new(dir: &Path) -> io::Result<Self> {
        let open = File::open(dir)?;
        Ok(Self {
            root: format!("/proc/self/fd/{}", open.as_raw_fd()).into(),
            _dir: open,
            names: RecursiveRwLock::default(),
            tree: Mutex::new(Tree::new()),
            open: Mutex::default(),
            listings: Mutex::default(),
            handles: AtomicU64::new(1),
            fault: Mutex::default(),
            fault_changed: Condvar::new(),
            fault_hits: AtomicU64::new(0),
            ignores_writes: AtomicBool::new(false),
            writeback_delay: Mutex::new(WRITEBACK_DELAY),
            activity: Mutex::default(),
            gate: Gate::default(),
            throttle: Default::default(),
            is_unobserved: AtomicBool::new(false),
            skips_real_syncs: AtomicBool::new(false),
            journal: Mutex::default(),
            next_sequence: AtomicU64::new(0),
            added_syncs: RwLock::default(),
            interrupted_write: Mutex::default(),
            refusals: Mutex::default(),
            followed_links: Mutex::default(),
            kernel: OnceLock::new(),
        })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn files(&self) -> Vec<u64> {
        self.tree.lock().numbers()
    }

    pub fn set_fault(&self, fault: DiskFault) {
        self.fault_hits.store(0, Ordering::Relaxed);
        *self.fault.lock() = fault;
        self.fault_changed.notify_all();
    }

    pub fn fault(&self) -> DiskFault {
        *self.fault.lock()
    }

    pub fn fault_hits(&self) -> u64 {
        self.fault_hits.load(Ordering::Relaxed)
    }

    pub fn act(&self, action: PointAction) {
        if self.gate.act(action) {
            self.fault_hits.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sets whether writes are discarded. During a power loss, the kernel flushes data that it cached for dead
    /// processes.
    pub fn ignore_writes(&self, ignores: bool) {
        self.ignores_writes.store(ignores, Ordering::Relaxed);
    }

    pub fn set_writeback_delay(&self, delay: Duration) {
        *self.writeback_delay.lock() = delay;
    }

    pub fn stop_writeback(&self) {
        // Writeback happens when a file or the journal is next accessed, so what is already due must be applied first.
        self.dirty_files();
        self.with_journal(|_| ());
        self.set_writeback_delay(Duration::MAX);
    }

    pub fn activity(&self) -> Activity {
        self.activity.lock().clone()
    }

    /// Writes back the files that the setup has finished with, and counts later writes separately. The running server
    /// is responsible for syncing a file that is still open for writing, such as a journal.
    pub fn finish_setup(&self) {
        let open = self.files_open_for_writing();
        for number in self
            .files()
            .into_iter()
            .filter(|number| !open.contains(number))
        {
            let content = self.tree.lock().content(number);
            if let Some(content) = content {
                content.lock().unsynced.write_back();
            }
        }
        self.activity.lock().finish_setup();
    }

    /// Returns the numbers of the files that are open for writing.
    pub fn files_open_for_writing(&self) -> Vec<u64> {
        let open = self.open.lock();
        let writable = open.values().filter(|open| is_writable(&open.file));
        writable.map(|open| open.number).collect()
    }

    /// Locks the state of a file, after any writeback that has become due.
    fn state<'c>(&self, content: &'c Content) -> MutexGuard<'c, FileState> {
        let mut state = content.lock();
        let delay = *self.writeback_delay.lock();
        if let Some(sequence) = state.unsynced.write_back_after(delay) {
            self.with_journal(|journal| journal.data_saved(sequence));
        }
        state
    }

    /// Returns the numbers of the files that have unsynced changes.
    pub fn dirty_files(&self) -> Vec<u64> {
        let dirty = self.files().into_iter().filter(|number| {
            let content = self.tree.lock().content(*number);
            content.is_some_and(|content| !self.state(&content).unsynced.is_synced())
        });
        dirty.collect()
    }

    /// Returns the paths, relative to the root, of those of these files that have a name.
    pub fn paths(&self, numbers: &[u64]) -> Vec<PathBuf> {
        let tree = self.tree.lock();
        Vec::from_iter(numbers.iter().filter_map(|number| tree.path(*number)))
    }

    /// Returns the current path of a file. The caller must hold `names`.
    fn locate(&self, number: u64) -> io::Result<PathBuf> {
        let path = self.tree.lock().path(number).ok_or_else(not_found)?;
        // For the root itself the path ends with a slash, so that the `/proc` link is followed.
        Ok(self.root.join(path))
    }

    fn path(&self, number: u64) -> io::Result<Pinned<'_>> {
        // Some requests hold two paths.
        let _names = self.names.read();
        Ok(Pinned {
            path: self.locate(number)?,
            _names,
        })
    }

    fn entry(&self, dir: INodeNo, name: &OsStr) -> io::Result<Pinned<'_>> {
        let mut entry = self.path(dir.0)?;
        entry.path.push(name);
        Ok(entry)
    }

    /// Looks up a name in a directory and returns the attributes of its file.
    fn lookup_entry(&self, dir: INodeNo, name: &OsStr) -> io::Result<FileAttr> {
        let path = self.entry(dir, name)?;
        let found = fs::symlink_metadata(&path)?;
        let number = self.tree.lock().found(dir.0, name, found.ino());
        attributes(number, &found)
    }

    fn attributes(&self, number: u64) -> io::Result<FileAttr> {
        let found = match self.path(number).ok() {
            Some(path) => fs::symlink_metadata(path)?,
            None => self.inode(number)?.metadata()?,
        };
        attributes(number, &found)
    }

    /// Returns the backing file of a file, which need not have a name.
    fn inode(&self, number: u64) -> io::Result<Inode> {
        if let Ok(path) = self.path(number) {
            return Inode::open(&path);
        }
        if let Some(orphan) = self.tree.lock().orphan(number) {
            return Ok(orphan);
        }
        // A power loss has taken its name, but it is still open.
        let all = self.open.lock();
        let open = all.values().find(|open| open.number == number);
        Ok(open.ok_or_else(not_found)?.file.try_clone()?.into())
    }

    fn content(&self, number: u64) -> io::Result<Content> {
        self.tree.lock().content(number).ok_or_else(not_found)
    }

    /// Returns the symbolic links that were followed, each with the last thread that did so.
    pub fn followed_links(&self) -> Vec<(PathBuf, u32)> {
        let (links, tree) = (self.followed_links.lock(), self.tree.lock());
        let named = links
            .iter()
            .filter_map(|(link, thread)| Some((tree.path(*link)?, *thread)));
        named.collect()
    }

    /// Records that a call on a file is refused, and returns the error.
    fn refuse(&self, call: Call, number: u64, errno: i32) -> io::Error {
        let path = self.tree.lock().path(number);
        self.refusals.lock().record(call, path, errno);
        io::Error::from_raw_os_error(errno)
    }

    /// Records a refusal if the backing file system lacks a call.
    fn note_unsupported<T>(&self, call: Call, number: u64, result: io::Result<T>) -> io::Result<T> {
        match result {
            Err(error) if is_unsupported(&error) => {
                Err(self.refuse(call, number, libc::EOPNOTSUPP))
            }
            result => result,
        }
    }

    fn opened(&self, number: u64, file: File) -> io::Result<Arc<OpenFile>> {
        let content = self.content(number)?;
        self.state(&content).unsynced.forgive_exited(&file)?;
        Ok(Arc::new(OpenFile {
            number,
            file,
            content,
            reader: Mutex::default(),
            synchronous_writers: Mutex::default(),
        }))
    }

    fn new_handle(&self) -> FileHandle {
        FileHandle(self.handles.fetch_add(1, Ordering::Relaxed))
    }

    fn register_handle(&self, open: Arc<OpenFile>) -> FileHandle {
        let handle = self.new_handle();
        self.open.lock().insert(handle.0, open);
        handle
    }

    fn handle(&self, handle: FileHandle) -> io::Result<Arc<OpenFile>> {
        let open = self.open.lock().get(&handle.0).cloned();
        open.ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))
    }

    /// Fails if the disk is full. Called by operations that need new blocks.
    fn check_space(&self) -> io::Result<()> {
        match *self.fault.lock() {
            DiskFault::Full => {
                self.fault_hits.fetch_add(1, Ordering::Relaxed);
                Err(io::Error::from_raw_os_error(libc::ENOSPC))
            }
            _ => Ok(()),
        }
    }

    /// Applies the disk fault to a read or a sync: returns the delay to add, or an error.
    fn access(&self) -> io::Result<Duration> {
        let fault = *self.fault.lock();
        if matches!(fault, DiskFault::Errors | DiskFault::Slow(_)) {
            self.fault_hits.fetch_add(1, Ordering::Relaxed);
        }
        match fault {
            DiskFault::Errors => Err(io::Error::from_raw_os_error(libc::EIO)),
            DiskFault::Slow(by) => Ok(by),
            DiskFault::None | DiskFault::Full => Ok(Duration::ZERO),
        }
    }

    /// Creates a file with `make` unless the disk is full.
    fn make<T>(
        &self,
        dir: INodeNo,
        name: &OsStr,
        ownership: Ownership,
        make: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<(FileAttr, T)> {
        self.check_space()?;
        let directory = self.path(dir.0)?;
        let path = directory.path.join(name);
        let created = make(&path)?;
        ownership.apply(&Inode::open(&path)?, &directory.path)?;
        let found = self.lookup_entry(dir, name)?;
        self.record_creation((dir, name), &found);
        Ok((found, created))
    }

    fn create(
        &self,
        dir: INodeNo,
        name: &OsStr,
        ownership: Ownership,
        options: &OpenOptions,
    ) -> io::Result<(FileAttr, FileHandle)> {
        let (found, file) = self.make(dir, name, ownership, |path| options.open(path))?;
        let open = self.opened(found.ino.0, file)?;
        open.content.lock().is_probe = name.as_encoded_bytes().starts_with(PROBE_PREFIX.as_bytes());
        Ok((found, self.register_handle(open)))
    }

    /// Executes an `open` with `O_TMPFILE`. A power loss leaves nothing of such a file until it is linked.
    fn create_temporary(
        &self,
        dir: INodeNo,
        ownership: Ownership,
    ) -> io::Result<(FileAttr, FileHandle)> {
        self.check_space()?;
        let directory = self.path(dir.0)?;
        let mut options = options(OpenFlags(libc::O_RDWR));
        options
            .custom_flags(libc::O_TMPFILE)
            .mode(ownership.mode.unwrap_or(0));
        let file = self.note_unsupported(
            Call::optional("open(O_TMPFILE)"),
            dir.0,
            options.open(&directory),
        )?;
        let inode = Inode::from(file.try_clone()?);
        ownership.apply(&inode, &directory.path)?;
        let number = self.tree.lock().add_temporary(inode);
        let found = attributes(number, &file.metadata()?)?;
        Ok((found, self.register_handle(self.opened(number, file)?)))
    }

    fn open(&self, number: u64, flags: OpenFlags, caller: u32) -> io::Result<FileHandle> {
        let file = match self.path(number).ok() {
            Some(path) => options(flags).open(path)?,
            None => options(flags)
                .custom_flags(0)
                .open(self.inode(number)?.path())?,
        };
        let open = self.opened(number, file)?;
        if flags.acc_mode() == OpenAccMode::O_RDONLY && open.content.lock().unsynced.has_failed() {
            *open.reader.lock() = Process::from_thread(caller);
        }
        Ok(self.register_handle(open))
    }

    /// Called while a program closes a descriptor. The handle is released later.
    fn close(&self, handle: FileHandle) -> io::Result<()> {
        let open = self.handle(handle)?;
        // Reads from the kernel's cache are not visible here, so closing the descriptor counts as a read.
        let Some(reader) = open.reader.lock().take() else {
            return Ok(());
        };
        let mut state = self.state(&open.content);
        state.unsynced.forgive_reader(&open.file, reader)
    }

    /// Returns the delay to add, and the data.
    fn read(&self, handle: FileHandle, offset: u64, size: u32) -> io::Result<(Duration, Vec<u8>)> {
        let delay = self.access()?;
        let file = &self.handle(handle)?.file;
        let mut data = vec![0; size as usize];
        let mut filled = 0;
        while filled < data.len() {
            match file.read_at(&mut data[filled..], offset + filled as u64)? {
                0 => break,
                more => filled += more,
            }
        }
        data.truncate(filled);
        Ok((delay, data))
    }
}

fn writable(path: impl AsRef<Path>) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(path)
}

fn attributes(number: u64, found: &Metadata) -> io::Result<FileAttr> {
    Ok(FileAttr {
        ino: INodeNo(number),
        ..FileAttr::try_from(found)?
    })
}

/// Returns whether the file is open for writing.
fn is_writable(file: &File) -> bool {
    let flags = nix::fcntl::fcntl(file, nix::fcntl::FcntlArg::F_GETFL);
    flags.is_ok_and(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY)
}

/// Returns the options for opening a backing file. It is always readable, because a write first saves the old bytes.
/// The kernel handles the remaining flags.
fn options(flags: OpenFlags) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true);
    options.write(flags.acc_mode() != OpenAccMode::O_RDONLY);
    options.custom_flags(libc::O_NOFOLLOW);
    options
}

#[cfg(test)]
mod tests {
    use super::*;
    use fuser::RenameFlags;

    #[test]
    fn a_file_is_found_while_its_directory_is_renamed_and_looked_up() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        fs::write(dir.path().join("a/a"), "text").unwrap();
        let disk = DiskState::new(dir.path()).unwrap();
        let (root, [a, b]) = (INodeNo(crate::tree::ROOT), ["a", "b"].map(OsStr::new));
        let file = disk
            .lookup_entry(disk.lookup_entry(root, a).unwrap().ino, a)
            .unwrap()
            .ino;
        std::thread::scope(|scope| {
            let renaming = scope.spawn(|| {
                for (from, to) in [(a, b), (b, a)].repeat(2_000) {
                    disk.rename((root, from), (root, to), RenameFlags::empty())
                        .unwrap();
                    assert_eq!(disk.tree.lock().path(file.0), Some(Path::new(to).join(a)));
                }
            });
            while !renaming.is_finished() {
                let _ = disk.lookup_entry(root, a);
                disk.list(root, FileHandle(0), 0, |_, _, _, _| false)
                    .unwrap();
                assert_eq!(disk.attributes(file.0).unwrap().size, 4);
            }
        });
    }
}
