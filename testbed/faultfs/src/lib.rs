//! A FUSE file system that simulates one server's disk. It can lose unsynced data, run out of space, fail, be slow, and
//! flip bits.
//!
//! The file system is mounted over its backing directory, so every file has the same path before, during and after the
//! mount. Writes go to the backing files immediately. A power loss discards the changes since each file's last sync or
//! writeback, and the data that a failed sync has dropped. Name operations (creating, renaming, removing and resizing
//! files, punching holes and setting extended attributes) are durable immediately, unless [`Disk::set_filesystem`] lets a power loss undo them.
//!
//! | module | purpose |
//! |---|---|
//! | `serve` | file operations; `requests` maps the kernel's FUSE requests to them |
//! | `tree` | the mapping between inode numbers and paths |
//! | `inode`, `sparse` | backing files: their extended attributes, and their holes |
//! | `unsynced` | the data of a file that a power loss would discard; the model of writeback and of failed syncs |
//! | `names` | which name operations would be lost, and undoing them |
//! | `points` | crash points: their names, their counts, and freezing the disk at one |
//! | `process` | which process received an error, and whether it has exited |
//! | `blocks` | which parts of a file need no new space |
//! | `activity` | whether a store writes its data through the disk |
//! | `links` | whether it writes data through a symbolic link that leaves the disk |
//! | `refusals` | the calls that were refused although ext4 accepts them |
//! | `corrupt` | flipping bits and restoring them |
//!
//! The file system stops with the process, but a dead entry stays in the mount table. Mount it only in a private mount
//! namespace, which is destroyed with the process.

mod activity;
mod blocks;
mod corrupt;
mod inode;
mod links;
mod names;
mod points;
mod process;
mod refusals;
mod serve;
mod sparse;
mod throttle;
mod tree;
mod unsynced;

pub use activity::Activity;
pub use corrupt::Flip;
pub use links::ExternalLink;
pub use names::Filesystem;
pub use points::gate::{Freeze, PointAction};
pub use points::request::RequestKind;
pub use points::{ParsePointError, Point};
pub use refusals::Refusal;
pub use serve::SyncHandle;
pub use unsynced::TornWrite;

use fuser::{BackgroundSession, Config, INodeNo, MountOption, Session, SessionACL};
use serve::{DiskState, Server};
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// Number of FUSE threads, so that a request that waits for the real disk does not block the others.
const THREADS: usize = 4;

/// Maximum time that a file stays dirty with Linux's defaults: `vm.dirty_expire_centisecs` plus
/// `vm.dirty_writeback_centisecs`.
const WRITEBACK_DELAY: Duration = Duration::from_secs(30 + 5);

/// Name prefix of the file that [`Disk::probe`] writes.
const PROBE_PREFIX: &str = ".probe-";

#[derive(Debug, thiserror::Error)]
#[error("{}: {what}: {source}", .directory.display())]
pub struct Error {
    /// The directory.
    pub directory: PathBuf,
    pub what: &'static str,
    pub source: io::Error,
}

/// A disk fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum DiskFault {
    #[default]
    None,
    /// Creating a file fails, and so does a write that needs a new block.
    Full,
    /// Reads and syncs fail. A failed sync drops the data that it should have written.
    Errors,
    /// Reads and syncs are delayed by this duration, or until the fault is cleared.
    Slow(Duration),
}

/// A mounted file system that can inject disk faults. Dropping it unmounts it.
pub struct Disk {
    dir: PathBuf,
    state: Arc<DiskState>,
    session: BackgroundSession,
    flipped: parking_lot::Mutex<corrupt::FlippedBits>,
    lost_operations: parking_lot::Mutex<Vec<String>>,
    setup_finished_at: parking_lot::Mutex<SystemTime>,
}

/// Returns why a [`Disk`] cannot be mounted on this machine, or `None` if it can.
pub fn unavailable() -> Option<String> {
    let device = OpenOptions::new().read(true).write(true).open("/dev/fuse");
    device
        .err()
        .map(|error| format!("cannot open /dev/fuse: {error}"))
}

impl Disk {
    /// Mounts a disk over a directory and serves the directory's contents.
    pub fn mount(dir: &Path) -> Result<Self, Error> {
        let io_error = |source| Error {
            directory: dir.to_owned(),
            what: "mount the fault-injecting file system",
            source,
        };
        let state = Arc::new(DiskState::new(dir).map_err(io_error)?);
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("faultfs".into()),
            MountOption::DefaultPermissions,
        ];
        config.acl = SessionACL::All;
        config.n_threads = Some(THREADS);
        let session = Session::new(Server(Arc::clone(&state)), dir, &config);
        let session = session.and_then(Session::spawn).map_err(io_error)?;
        state.kernel.get_or_init(|| session.notifier());
        Ok(Self {
            dir: dir.to_owned(),
            state,
            session,
            flipped: Default::default(),
            lost_operations: Default::default(),
            setup_finished_at: SystemTime::now().into(),
        })
    }

    /// Sets the disk fault, which lasts until the next call.
    pub fn set_fault(&self, fault: DiskFault) {
        self.state.set_fault(fault);
    }

    /// Limits reads and writes to a combined bandwidth, and delays each read and sync by `latency`.
    pub fn throttle(&self, bytes_per_s: Option<u64>, latency: Duration) {
        self.state.throttle.set(bytes_per_s, latency);
    }

    /// Returns the number of requests that the current fault has affected.
    pub fn affected_requests(&self) -> u64 {
        self.state.fault_hits()
    }

    /// Sets how long a file may stay dirty before it is written back without a sync. The default is 35 s.
    pub fn set_writeback_delay(&self, delay: Duration) {
        self.state.set_writeback_delay(delay);
    }

    /// Stops writing back old changes without a sync, so that a later power loss takes what one would take now.
    pub fn stop_writeback(&self) {
        self.state.stop_writeback();
    }

    /// Makes the files that are no longer open for writing durable, as if the store had been installed long ago.
    pub fn finish_setup(&self) {
        // This also makes the kernel flush changes to mapped memory.
        self.invalidate_cache();
        self.state.finish_setup();
        *self.setup_finished_at.lock() = SystemTime::now();
    }

    /// Lets power losses undo name operations from now on. Earlier ones are durable. `seed` decides how many survive.
    pub fn set_filesystem(&self, filesystem: Filesystem, seed: u64) {
        self.state.set_filesystem(filesystem, seed);
    }

    /// Makes the disk sync after each operation at these points, as if the store did: the file after a write or a change
    /// of length, and the directory after any other operation. This confirms that a sync is missing.
    pub fn add_syncs(&self, points: &[Point]) {
        *self.state.added_syncs.write() = points.to_vec();
    }

    /// Returns the handle through which the disk learns of `sync` and `syncfs`.
    pub fn sync_handle(&self) -> SyncHandle {
        SyncHandle::new(&self.dir, &self.state)
    }

    /// Stops passing syncs on to the real disk. What a simulated power loss keeps does not depend on them.
    pub fn skip_real_syncs(&self) {
        (self.state.skips_real_syncs).store(true, std::sync::atomic::Ordering::Relaxed);
    }

    /// Makes all name operations so far durable.
    pub fn write_back_names(&self) {
        self.state.with_journal(names::Journal::write_back);
    }

    /// Returns the name operations that the last power loss has undone, oldest first.
    pub fn lost_operations(&self) -> Vec<String> {
        self.lost_operations.lock().clone()
    }

    /// Returns how much data has been written through the disk.
    pub fn activity(&self) -> Activity {
        // A store that only changes mapped memory has written nothing until the kernel flushes it. That would wait for the
        // requests that a frozen disk holds.
        if self.state.activity().data_bytes == 0 && self.frozen().is_none() {
            self.invalidate_cache();
        }
        self.state.activity()
    }

    /// Returns the first refusal of each call that ext4 accepts, oldest first. The kernel refuses a few more calls without
    /// telling the disk, such as `fallocate` with `FALLOC_FL_COLLAPSE_RANGE`.
    pub fn refusals(&self) -> Vec<Refusal> {
        self.state.refusals.lock().list()
    }

    /// Returns the symbolic links that leave the disk and behind which data has changed since the setup. The disk must not
    /// be frozen.
    pub fn external_links(&self) -> Vec<ExternalLink> {
        let (mut followed, since) = (self.state.followed_links(), *self.setup_finished_at.lock());
        followed.sort();
        let examine =
            |(path, thread): &(PathBuf, u32)| links::examine(&self.dir, path, *thread, since);
        followed.iter().filter_map(examine).collect()
    }

    /// Returns whether a file that is on no simulated disk has changed since the setup, and is neither a pid file, a lock file
    /// nor a diagnostic log. `name` is the store's name for it.
    pub fn is_external_data(&self, path: &Path, name: &Path) -> bool {
        let since = *self.setup_finished_at.lock();
        links::is_changed_data(path, name, since).unwrap_or(false)
    }

    /// Returns the directory over which the disk is mounted.
    pub fn directory(&self) -> &Path {
        &self.dir
    }

    /// Returns how often the disk has passed each crash point.
    pub fn points(&self) -> BTreeMap<Point, u64> {
        self.state.gate.with_trace(|trace| trace.points())
    }

    /// Makes the disk freeze at the first of these points that it reaches. Until [`Disk::act`] is called, a frozen disk
    /// neither executes nor responds to a request that changes it. The requests of a caller that is killed are dropped.
    pub fn arm(&self, points: &[Point]) {
        self.state.gate.arm(points, false);
    }

    /// Like [`Disk::arm`] with all points but these, including those that the disk has never passed.
    pub fn arm_all_except(&self, points: &[Point]) {
        self.state.gate.arm(points, true);
    }

    /// Lets the disk pass each armed point this many times before it freezes there. [`Disk::act`] resets the count.
    pub fn skip(&self, passes: u64) {
        self.state.gate.skip(passes);
    }

    /// Returns how often the disk has passed each crash point since the last call, in the order of their first passes.
    pub fn drain_points(&self) -> Vec<(Point, u64)> {
        self.state.gate.with_trace(|trace| trace.drain_points())
    }

    /// Returns the files with changes that a power loss would undo, each with whether it is open for writing.
    pub fn unsynced_files(&self) -> Vec<(String, bool)> {
        let open = self.state.files_open_for_writing();
        let named = self.state.dirty_files().into_iter().filter_map(|number| {
            let path = self.state.paths(&[number]).pop()?;
            Some((path.display().to_string(), open.contains(&number)))
        });
        named.collect()
    }

    /// Switches the observation of crash points off or on, so that a benchmark can measure its cost.
    pub fn set_observing(&self, is_observing: bool) {
        self.state
            .is_unobserved
            .store(!is_observing, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns the point at which the disk is frozen, if it is.
    pub fn frozen(&self) -> Option<Freeze> {
        self.state.gate.frozen()
    }

    /// Disarms all points. If the disk is frozen, applies the action to the operation at the point.
    pub fn act(&self, action: PointAction) {
        self.state.act(action);
    }

    /// Writes and syncs an unlinked file, and returns how long that took. Nothing of the store's becomes durable by it.
    pub fn probe(&self) -> io::Result<Duration> {
        let start = Instant::now();
        let path = self
            .dir
            .join(format!("{PROBE_PREFIX}{}", std::process::id()));
        if matches!(self.state.fault(), DiskFault::Slow(_)) {
            // Use a child process. A process that waits for its own file system cannot be killed, because the threads
            // that would respond exit first.
            let script =
                r#"exec >"$0" && rm "$0" && echo probe && exec dd if=/dev/null conv=fsync"#;
            let output = Command::new("/bin/sh")
                .args(["-c", script])
                .arg(&path)
                .output()?;
            return if output.status.success() {
                Ok(start.elapsed())
            } else {
                Err(io::Error::other(String::from_utf8_lossy(&output.stderr)))
            };
        }
        let mut file = File::create_new(&path)?;
        fs::remove_file(&path)?;
        file.write_all(b"probe")?;
        file.sync_data()?;
        Ok(start.elapsed())
    }

    /// Discards all unsynced data and returns the number of bytes lost. This includes data that the kernel has cached
    /// for processes that have exited. Writes by running processes fail until this returns.
    pub fn lose_power(&self) -> Result<u64, Error> {
        self.lose(None).map(|(lost, _)| lost)
    }

    /// Like [`Disk::lose_power`], but part of the unsynced data survives. Returns the numbers of lost and surviving
    /// bytes.
    pub fn tear(&self, tear: TornWrite) -> Result<(u64, u64), Error> {
        self.lose(Some(tear))
    }

    fn lose(&self, tear: Option<TornWrite>) -> Result<(u64, u64), Error> {
        self.state.ignore_writes(true);
        self.invalidate_cache();
        let mut changed = self.state.dirty_files();
        // A write to a clean file may be on its way from the kernel. It must fail too: its page has been invalidated, and
        // a reader could cache that page again without the new bytes, which would then read as zeros.
        changed.extend(self.state.files_open_for_writing());
        changed.sort_unstable();
        changed.dedup();
        let lost = self.state.lose_unsynced(tear);
        let lost = lost.and_then(|bytes| self.lose_names().map(|()| bytes));
        self.invalidate_cache();
        self.refresh_lengths(&self.state.paths(&changed));
        self.state.ignore_writes(false);
        lost.map_err(|source| self.io_error("discard unsynced data", source))
    }

    fn lose_names(&self) -> io::Result<()> {
        let (operations, entries) = self.state.lose_names()?;
        *self.lost_operations.lock() = operations;
        let kernel = self.session.notifier();
        for (directory, name) in entries {
            // The kernel may not have the entry in its cache.
            let _ = kernel.inval_entry(INodeNo(directory), &name);
        }
        Ok(())
    }

    /// Makes the kernel adopt the current lengths of these files. Otherwise a program that survives the power loss would
    /// append at the old length, behind a hole of zeros. An invalidation leaves the kernel's length alone, but a `chmod`
    /// waits for writes in progress and then replaces it.
    fn refresh_lengths(&self, paths: &[PathBuf]) {
        // The `chmod` would also wait for a sync that hangs.
        if matches!(self.state.fault(), DiskFault::Slow(_)) {
            return;
        }
        for path in paths.iter().map(|path| self.dir.join(path)) {
            // The file may have been removed since.
            let _ =
                fs::metadata(&path).and_then(|file| fs::set_permissions(&path, file.permissions()));
        }
    }

    /// Flips one bit at each of `count` offsets that hold data, in the files whose paths, relative to the disk's root, satisfy
    /// `among`. Call it only while no process uses the disk.
    pub fn corrupt(
        &self,
        seed: u64,
        count: usize,
        among: &dyn Fn(&Path) -> bool,
    ) -> Result<Vec<Flip>, Error> {
        let root = self.state.root();
        let flips = corrupt::choose(root, seed, count, among);
        let flips = flips.and_then(|flips| self.flipped.lock().apply(root, &flips).map(|()| flips));
        self.invalidate_cache();
        flips.map_err(|source| self.io_error("flip bits", source))
    }

    /// Reverts the flips, except where the file has been removed or overwritten.
    pub fn repair(&self, flips: &[Flip]) -> Result<(), Error> {
        let repaired = self.flipped.lock().revert(self.state.root(), flips);
        self.invalidate_cache();
        repaired.map_err(|source| self.io_error("restore flipped bits", source))
    }

    /// Invalidates the kernel's cache of all files.
    fn invalidate_cache(&self) {
        let kernel = self.session.notifier();
        for number in self.state.files() {
            // The kernel may have evicted the inode already.
            let _ = kernel.inval_inode(INodeNo(number), 0, 0);
        }
    }

    fn io_error(&self, what: &'static str, source: io::Error) -> Error {
        Error {
            directory: self.dir.clone(),
            what,
            source,
        }
    }
}

impl Drop for Disk {
    /// Releases all blocked requests.
    fn drop(&mut self) {
        self.set_fault(DiskFault::None);
        self.act(PointAction::Resume);
    }
}
