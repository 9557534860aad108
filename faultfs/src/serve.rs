//! What programs do on the disk, done to the folder's own files, with the trouble that the disk has.

mod mutation;
mod names;
mod requests;

pub use requests::Server;

use crate::activity::{Activity, Role};
use crate::names::Journal;
use crate::points::gate::{Gate, PointAction};
use crate::process::Process;
use crate::tree::{Content, FileState, Tree};
use crate::{Tear, Trouble, WRITEBACK_DELAY};
use fuser::{FileAttr, FileHandle, FileType, INodeNo, OpenAccMode, OpenFlags, Owner, TimeOrNow};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use parking_lot::{Condvar, Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::collections::HashMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, FileTimes, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// What is known of one disk.
pub struct Served {
    /// Below what is mounted over it; named by the open folder, since its own path leads to the mount.
    root: PathBuf,
    _folder: File,
    /// Shared by all who use a path; whoever renames or removes has it alone. Taken before `tree`.
    names: RwLock<()>,
    tree: Mutex<Tree>,
    /// Files and folders, by their handles.
    open: Mutex<HashMap<u64, Arc<OpenFile>>>,
    listings: Mutex<HashMap<u64, Listing>>,
    handles: AtomicU64,
    trouble: Mutex<Trouble>,
    trouble_changed: Condvar,
    met: AtomicU64,
    ignores_writes: AtomicBool,
    writeback_delay: Mutex<Duration>,
    activity: Mutex<Activity>,
    /// Its lock is taken before `tree`.
    pub gate: Gate,
    /// Whether operations pass the gate without a name. Only a benchmark sets this.
    pub is_unobserved: AtomicBool,
    /// Absent if names are durable at once. Only `writeback_delay` is locked while this is.
    journal: Mutex<Option<Journal>>,
    /// Sequence number of the next name operation in the journal.
    next_sequence: AtomicU64,
}

/// A path that leads to the same file for as long as this is kept.
struct Pinned<'s> {
    path: PathBuf,
    _names: RwLockReadGuard<'s, ()>,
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
}

/// What was in a folder when it was opened.
type Listing = Vec<(u64, FileType, OsString)>;

fn gone() -> io::Error {
    io::Error::from_raw_os_error(libc::ENOENT)
}

impl Served {
    pub fn new(folder: &Path) -> io::Result<Self> {
        let open = File::open(folder)?;
        Ok(Self {
            root: format!("/proc/self/fd/{}", open.as_raw_fd()).into(),
            _folder: open,
            names: RwLock::default(),
            tree: Mutex::new(Tree::new()),
            open: Mutex::default(),
            listings: Mutex::default(),
            handles: AtomicU64::new(1),
            trouble: Mutex::default(),
            trouble_changed: Condvar::new(),
            met: AtomicU64::new(0),
            ignores_writes: AtomicBool::new(false),
            writeback_delay: Mutex::new(WRITEBACK_DELAY),
            activity: Mutex::default(),
            gate: Gate::default(),
            is_unobserved: AtomicBool::new(false),
            journal: Mutex::default(),
            next_sequence: AtomicU64::new(0),
        })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn files(&self) -> Vec<u64> {
        self.tree.lock().numbers()
    }

    pub fn set_trouble(&self, trouble: Trouble) {
        self.met.store(0, Ordering::Relaxed);
        *self.trouble.lock() = trouble;
        self.trouble_changed.notify_all();
    }

    pub fn trouble(&self) -> Trouble {
        *self.trouble.lock()
    }

    pub fn met(&self) -> u64 {
        self.met.load(Ordering::Relaxed)
    }

    pub fn act(&self, action: PointAction) {
        if self.gate.act(action) {
            self.met.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// What comes then is what the kernel had kept for programs that are gone.
    pub fn ignore_writes(&self, ignores: bool) {
        self.ignores_writes.store(ignores, Ordering::Relaxed);
    }

    pub fn set_writeback_delay(&self, delay: Duration) {
        *self.writeback_delay.lock() = delay;
    }

    pub fn activity(&self) -> Activity {
        self.activity.lock().clone()
    }

    /// Writes back the files that the setup has finished with, and counts later writes separately. A file that is still open
    /// for writing, such as a journal, is the running server's to sync.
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
        state.unsynced.write_back_after(delay);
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

    /// Bytes that were lost, and that survived.
    pub fn lose_unsynced(&self, tear: Option<Tear>) -> io::Result<(u64, u64)> {
        let (mut lost, mut kept) = (0, 0);
        for number in self.files() {
            let content = self.tree.lock().content(number);
            let (Ok(path), Some(content)) = (self.path(number), content) else {
                continue;
            };
            let content = &mut self.state(&content).unsynced;
            if !content.is_synced() {
                let file = writable(path)?;
                let of_file = match tear {
                    None => (content.undo(&file)?, 0),
                    Some(mut tear) => {
                        tear.seed ^= number;
                        content.tear(&file, tear)?
                    }
                };
                lost += of_file.0;
                kept += of_file.1;
            }
        }
        Ok((lost, kept))
    }

    /// Where a file is now, for who holds `names`.
    fn locate(&self, number: u64) -> io::Result<PathBuf> {
        let path = self.tree.lock().path(number).ok_or_else(gone)?;
        // For the root itself this ends with a slash, which leads through the link.
        Ok(self.root.join(path))
    }

    fn path(&self, number: u64) -> io::Result<Pinned<'_>> {
        // Some requests hold two paths.
        let _names = self.names.read_recursive();
        Ok(Pinned {
            path: self.locate(number)?,
            _names,
        })
    }

    fn entry(&self, folder: INodeNo, name: &OsStr) -> io::Result<Pinned<'_>> {
        let mut entry = self.path(folder.0)?;
        entry.path.push(name);
        Ok(entry)
    }

    /// What a name stands for now.
    fn look(&self, folder: INodeNo, name: &OsStr) -> io::Result<FileAttr> {
        let path = self.entry(folder, name)?;
        let found = fs::symlink_metadata(&path)?;
        let number = self.tree.lock().found(folder.0, name, found.ino());
        attributes(number, &found)
    }

    fn attributes(&self, number: u64) -> io::Result<FileAttr> {
        let found = match self.path(number).ok() {
            Some(path) => fs::symlink_metadata(path)?,
            // Removed, but still open.
            None => self.still_open(number)?.metadata()?,
        };
        attributes(number, &found)
    }

    fn still_open(&self, number: u64) -> io::Result<File> {
        let all = self.open.lock();
        let open = all.values().find(|open| open.number == number);
        open.ok_or_else(gone)?.file.try_clone()
    }

    fn opened(&self, number: u64, file: File) -> io::Result<Arc<OpenFile>> {
        let content = self.tree.lock().content(number).ok_or_else(gone)?;
        self.state(&content).unsynced.forgive_exited(&file)?;
        Ok(Arc::new(OpenFile {
            number,
            file,
            content,
            reader: Mutex::default(),
        }))
    }

    fn keep<T>(&self, among: &Mutex<HashMap<u64, T>>, open: T) -> FileHandle {
        let handle = self.handles.fetch_add(1, Ordering::Relaxed);
        among.lock().insert(handle, open);
        FileHandle(handle)
    }

    fn handle(&self, handle: FileHandle) -> io::Result<Arc<OpenFile>> {
        let open = self.open.lock().get(&handle.0).cloned();
        open.ok_or_else(|| io::Error::from_raw_os_error(libc::EBADF))
    }

    /// For what makes files, or makes them longer.
    fn room(&self) -> io::Result<()> {
        match *self.trouble.lock() {
            Trouble::Full => {
                self.met.fetch_add(1, Ordering::Relaxed);
                Err(io::Error::from_raw_os_error(libc::ENOSPC))
            }
            _ => Ok(()),
        }
    }

    /// For what a program waits for the disk with: how much longer it takes, or that it fails.
    fn access(&self) -> io::Result<Duration> {
        let trouble = *self.trouble.lock();
        if matches!(trouble, Trouble::Errors | Trouble::Slow(_)) {
            self.met.fetch_add(1, Ordering::Relaxed);
        }
        match trouble {
            Trouble::Errors => Err(io::Error::from_raw_os_error(libc::EIO)),
            Trouble::Slow(by) => Ok(by),
            Trouble::None | Trouble::Full => Ok(Duration::ZERO),
        }
    }

    /// Has a file made, if there is room. It belongs to who made it.
    fn make<T>(
        &self,
        folder: INodeNo,
        name: &OsStr,
        owner: Owner,
        make: impl FnOnce(&Path) -> io::Result<T>,
    ) -> io::Result<(FileAttr, T)> {
        self.room()?;
        let path = self.entry(folder, name)?;
        let made = make(path.as_ref())?;
        let found = fs::symlink_metadata(&path)?;
        if (found.uid(), found.gid()) != (owner.uid, owner.gid) {
            lchown(&path, Some(owner.uid), Some(owner.gid))?;
        }
        let found = self.look(folder, name)?;
        self.record_creation((folder, name), &found);
        Ok((found, made))
    }

    fn create(
        &self,
        folder: INodeNo,
        name: &OsStr,
        owner: Owner,
        options: &OpenOptions,
    ) -> io::Result<(FileAttr, FileHandle)> {
        let (found, file) = self.make(folder, name, owner, |path| options.open(path))?;
        Ok((
            found,
            self.keep(&self.open, self.opened(found.ino.0, file)?),
        ))
    }

    fn open(&self, number: u64, flags: OpenFlags, caller: u32) -> io::Result<FileHandle> {
        let file = match self.path(number).ok() {
            Some(path) => options(flags).open(path)?,
            None => self.still_open(number)?,
        };
        let open = self.opened(number, file)?;
        if flags.acc_mode() == OpenAccMode::O_RDONLY && open.content.lock().unsynced.has_failed() {
            *open.reader.lock() = Process::of_thread(caller);
        }
        Ok(self.keep(&self.open, open))
    }

    /// Called while a program closes a descriptor. The handle is released later.
    fn close(&self, handle: FileHandle) -> io::Result<()> {
        let open = self.handle(handle)?;
        // Reads from the kernel's cache are not seen here, so the descriptor stands for them.
        let Some(reader) = open.reader.lock().take() else {
            return Ok(());
        };
        let mut state = self.state(&open.content);
        state.unsynced.forgive_reader(&open.file, reader)
    }

    /// How much longer it is to take, and the bytes.
    fn read(&self, handle: FileHandle, offset: u64, size: u32) -> io::Result<(Duration, Vec<u8>)> {
        let longer = self.access()?;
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
        Ok((longer, data))
    }

    /// `is_writeback`: the data come from the kernel's cache of a mapped file, and no program waits for the result.
    fn write(
        &self,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        is_writeback: bool,
    ) -> io::Result<()> {
        let open = self.handle(handle)?;
        let (file, mut state) = (&open.file, self.state(&open.content));
        if self.ignores_writes.load(Ordering::Relaxed) {
            // After a success, the kernel would show these bytes to readers although the file lacks them.
            if !is_writeback {
                return Err(io::Error::from_raw_os_error(libc::EIO));
            }
            self.record_write(open.number, &mut state, data);
            return Ok(());
        }
        let (len, bytes) = (file.metadata()?.len(), data.len() as u64);
        if !state.reserved.covers(offset.max(len)..offset + bytes) {
            self.room()?;
        }
        self.record_write(open.number, &mut state, data);
        self.note_change(&mut state);
        state.unsynced.before_write(file, offset, bytes)?;
        file.write_all_at(data, offset)
    }

    /// Notes which name operations precede a change of a file's content or length.
    fn note_change(&self, state: &mut FileState) {
        state.written_at = self.next_sequence.load(Ordering::Relaxed);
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

    /// Syncs a file for the thread `caller`. What is written while this waits for the machine's disk is not synced by it.
    fn sync(&self, handle: FileHandle, data_only: bool, caller: u32) -> io::Result<Duration> {
        let open = self.handle(handle)?;
        open.reader.lock().take();
        let (file, mut state) = (&open.file, self.state(&open.content));
        if let Some(role) = &mut state.role {
            self.activity.lock().count_as_data(role);
        }
        state.unsynced.forgive_exited(file)?;
        let longer = self.access().inspect_err(|_| {
            // The data stays dirty if a retry by the caller could not be recognized.
            if let Some(caller) = Process::of_thread(caller) {
                state.unsynced.sync_failed(caller);
            }
        })?;
        state.unsynced.sync_succeeded(|| Process::of_thread(caller));
        self.with_journal(|journal| journal.file_synced(open.number, state.written_at));
        drop(state);
        match data_only {
            true => file.sync_data()?,
            false => file.sync_all()?,
        }
        Ok(longer)
    }

    fn sync_directory(&self, directory: INodeNo) -> io::Result<Duration> {
        let longer = self.access()?;
        self.with_journal(|journal| journal.directory_synced(directory.0));
        Ok(longer)
    }

    /// Records that a sync by the thread `caller` fails at a crash point.
    fn fail_sync(&self, handle: FileHandle, caller: u32) {
        if let (Ok(open), Some(caller)) = (self.handle(handle), Process::of_thread(caller)) {
            open.reader.lock().take();
            self.state(&open.content).unsynced.sync_failed(caller);
        }
    }

    fn resize(&self, number: u64, handle: Option<FileHandle>, bytes: u64) -> io::Result<()> {
        let open = match handle {
            Some(handle) => self.handle(handle)?,
            None => self.opened(number, writable(self.path(number)?)?)?,
        };
        let (file, mut state) = (&open.file, self.state(&open.content));
        let len = file.metadata()?.len();
        if bytes <= len {
            state.reserved.truncate(bytes);
        } else if !state.reserved.covers(len..bytes) {
            self.room()?;
        }
        self.record_truncation(&open, &mut state, bytes);
        self.note_change(&mut state);
        state.unsynced.before_resize(file, bytes)?;
        file.set_len(bytes)
    }

    fn reserve(&self, handle: FileHandle, offset: u64, bytes: u64, mode: i32) -> io::Result<()> {
        let mode = FallocateFlags::from_bits_truncate(mode);
        if !(mode - FallocateFlags::FALLOC_FL_KEEP_SIZE).is_empty() {
            // Programs do it by hand then.
            return Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP));
        }
        let OpenFile { file, content, .. } = &*self.handle(handle)?;
        let mut state = self.state(content);
        if !state.reserved.covers(offset..offset + bytes) {
            self.room()?;
        }
        self.note_change(&mut state);
        state.unsynced.before_write(file, offset, 0)?;
        fallocate(file, mode, offset as i64, bytes as i64)?;
        state.reserved.add(offset..offset + bytes);
        Ok(())
    }

    fn list(&self, folder: INodeNo) -> io::Result<FileHandle> {
        let mut entries = vec![
            (folder.0, FileType::Directory, ".".into()),
            (folder.0, FileType::Directory, "..".into()),
        ];
        let path = self.path(folder.0)?;
        for entry in fs::read_dir(&path)? {
            let entry = entry?;
            let name = entry.file_name();
            let kind = FileType::from_std(entry.file_type()?).unwrap_or(FileType::RegularFile);
            let found = fs::symlink_metadata(entry.path());
            // It may be gone already.
            let Ok(found) = found else { continue };
            let number = self.tree.lock().found(folder.0, &name, found.ino());
            entries.push((number, kind, name));
        }
        Ok(self.keep(&self.listings, entries))
    }

    /// All that can be changed of a file but its content.
    fn change(
        &self,
        number: u64,
        mode: Option<u32>,
        owner: (Option<u32>, Option<u32>),
        times: (Option<TimeOrNow>, Option<TimeOrNow>),
    ) -> io::Result<()> {
        let path = self.path(number)?;
        if owner != (None, None) {
            lchown(&path, owner.0, owner.1)?;
        }
        if let Some(mode) = mode {
            fs::set_permissions(&path, Permissions::from_mode(mode & 0o7777))?;
        }
        if times.0.is_some() || times.1.is_some() {
            let moment = |time| match time {
                TimeOrNow::SpecificTime(time) => time,
                TimeOrNow::Now => SystemTime::now(),
            };
            let mut set = FileTimes::new();
            if let Some(time) = times.0 {
                set = set.set_accessed(moment(time));
            }
            if let Some(time) = times.1 {
                set = set.set_modified(moment(time));
            }
            File::open(&path)?.set_times(set)?;
        }
        Ok(())
    }
}

fn writable(path: Pinned<'_>) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).open(path)
}

fn attributes(number: u64, found: &Metadata) -> io::Result<FileAttr> {
    Ok(FileAttr {
        ino: INodeNo(number),
        ..FileAttr::try_from(found)?
    })
}

/// As a program wants a file opened, but for what the kernel does itself. What is written has to be read first.
fn is_writable(file: &File) -> bool {
    let flags = nix::fcntl::fcntl(file, nix::fcntl::FcntlArg::F_GETFL);
    flags.is_ok_and(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY)
}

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
    fn a_file_is_found_while_its_folder_is_renamed_and_looked_up() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("a")).unwrap();
        fs::write(folder.path().join("a/a"), "text").unwrap();
        let served = Served::new(folder.path()).unwrap();
        let (root, [a, b]) = (INodeNo(crate::tree::ROOT), ["a", "b"].map(OsStr::new));
        let file = served
            .look(served.look(root, a).unwrap().ino, a)
            .unwrap()
            .ino;
        std::thread::scope(|scope| {
            let renaming = scope.spawn(|| {
                for (from, to) in [(a, b), (b, a)].repeat(2_000) {
                    served
                        .rename((root, from), (root, to), RenameFlags::empty())
                        .unwrap();
                    assert_eq!(served.tree.lock().path(file.0), Some(Path::new(to).join(a)));
                }
            });
            while !renaming.is_finished() {
                let _ = served.look(root, a);
                served.listings.lock().clear();
                served.list(root).unwrap();
                assert_eq!(served.attributes(file.0).unwrap().size, 4);
            }
        });
    }
}
