//! A disk for one server, over a folder of this machine: it can lose what was not synced, be full, fail, be slow, and turn
//! bits over.
//!
//! The file system is mounted over the folder that it serves, so every file is where it was before, and stays there
//! afterwards. Writes go to the folder's files at once. What a loss of power would take is the content since the last sync
//! or writeback of each file, and what a failed sync has dropped. Name operations (creating, renaming, removing and
//! truncating files) are durable at once, unless [`Disk::set_filesystem`] lets a power loss undo them.
//!
//! | module | what it is |
//! |---|---|
//! | `serve` | what is done to files, and the kernel's `requests` for it |
//! | `tree` | which file is meant |
//! | `unsynced` | what would be lost of a file; the model of writeback and of failed syncs |
//! | `names` | which name operations would be lost, and undoing them |
//! | `points` | crash points: their names, their counts, and freezing the disk at one |
//! | `process` | which process received an error, and whether it has exited |
//! | `reserved` | space that `fallocate` has reserved |
//! | `activity` | whether a store writes its data through the disk |
//! | `corrupt` | bits turned over, and back |
//!
//! The mount ends with the process, but a dead one stays in the mount table: mount only where that goes with the process,
//! in a mount namespace of its own.

mod activity;
mod corrupt;
mod names;
mod points;
mod process;
mod reserved;
mod serve;
mod tree;
mod unsynced;

pub use activity::Activity;
pub use corrupt::Flip;
pub use names::Filesystem;
pub use points::gate::{Freeze, PointAction};
pub use points::{ParsePointError, Point};
pub use unsynced::Tear;

use fuser::{BackgroundSession, Config, INodeNo, MountOption, Session, SessionACL};
use serve::{Served, Server};
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Requests that wait for the machine's own disk don't hold up others.
const THREADS: usize = 4;

/// How long a file stays dirty at most with Linux's defaults: `vm.dirty_expire_centisecs` plus `vm.dirty_writeback_centisecs`.
const WRITEBACK_DELAY: Duration = Duration::from_secs(30 + 5);

/// Start of the name of the file that [`Disk::probe`] writes.
const PROBE_PREFIX: &str = ".probe-";

#[derive(Debug, thiserror::Error)]
#[error("{}: {what}: {source}", .folder.display())]
pub struct Error {
    pub folder: PathBuf,
    pub what: &'static str,
    pub source: io::Error,
}

/// What is wrong with a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Trouble {
    #[default]
    None,
    /// No file can be made, or grow beyond the space that was reserved for it.
    Full,
    /// Reads and syncs fail. A failed sync drops the data that it was to write.
    Errors,
    /// Reads and syncs take so much longer, or until the trouble is over.
    Slow(Duration),
}

/// See the module. Unmounted when it is dropped.
pub struct Disk {
    folder: PathBuf,
    served: Arc<Served>,
    session: BackgroundSession,
    turned: parking_lot::Mutex<corrupt::Turned>,
    lost_operations: parking_lot::Mutex<Vec<String>>,
}

/// Why no such disk can be had here, if none can.
pub fn unavailable() -> Option<String> {
    let device = OpenOptions::new().read(true).write(true).open("/dev/fuse");
    device
        .err()
        .map(|error| format!("/dev/fuse can't be opened: {error}"))
}

impl Disk {
    /// Mounts one over a folder, which serves what is in it.
    pub fn mount(folder: &Path) -> Result<Self, Error> {
        let wrong = |source| Error {
            folder: folder.to_owned(),
            what: "mount a disk for faults",
            source,
        };
        let served = Arc::new(Served::new(folder).map_err(wrong)?);
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("faultfs".into()),
            MountOption::DefaultPermissions,
        ];
        config.acl = SessionACL::All;
        config.n_threads = Some(THREADS);
        let session = Session::new(Server(Arc::clone(&served)), folder, &config);
        let session = session.and_then(Session::spawn).map_err(wrong)?;
        Ok(Self {
            folder: folder.to_owned(),
            served,
            session,
            turned: Default::default(),
            lost_operations: Default::default(),
        })
    }

    /// From now on until the next call.
    pub fn set_trouble(&self, trouble: Trouble) {
        self.served.set_trouble(trouble);
    }

    /// How many requests have met the trouble since it was set.
    pub fn met(&self) -> u64 {
        self.served.met()
    }

    /// Sets how long a file may stay dirty before it is written back without a sync. The default is 35 s.
    pub fn set_writeback_delay(&self, delay: Duration) {
        self.served.set_writeback_delay(delay);
    }

    /// Makes the files that are no longer open for writing durable, as if the store had been installed long ago.
    pub fn finish_setup(&self) {
        // This also makes the kernel hand over changes to mapped memory.
        self.forget_cached();
        self.served.finish_setup();
    }

    /// Lets power losses undo name operations from now on. Earlier ones are durable. `seed` decides how many survive.
    pub fn set_filesystem(&self, filesystem: Filesystem, seed: u64) {
        self.served.set_filesystem(filesystem, seed);
    }

    /// Makes all name operations so far durable.
    pub fn write_back_names(&self) {
        self.served.with_journal(names::Journal::write_back);
    }

    /// Returns the name operations that the last power loss has undone, oldest first.
    pub fn lost_operations(&self) -> Vec<String> {
        self.lost_operations.lock().clone()
    }

    /// Returns how much data has been written through the disk.
    pub fn activity(&self) -> Activity {
        self.served.activity()
    }

    /// Returns how often the disk has passed each crash point.
    pub fn points(&self) -> BTreeMap<Point, u64> {
        self.served.gate.with_trace(|trace| trace.points())
    }

    /// Makes the disk freeze at the first of these points that it reaches. Until [`Disk::act`] is called, a frozen disk
    /// neither executes nor answers a request that changes it. The requests of a caller that is killed are dropped.
    pub fn arm(&self, points: &[Point]) {
        self.served.gate.arm(points, false);
    }

    /// Like [`Disk::arm`] with all points but these, including those that the disk has never passed.
    pub fn arm_all_except(&self, points: &[Point]) {
        self.served.gate.arm(points, true);
    }

    /// Lets each point that is armed next be passed this many times before it freezes the disk. [`Disk::act`] ends that.
    pub fn skip(&self, passes: u64) {
        self.served.gate.skip(passes);
    }

    /// Returns how often the disk has passed each crash point since the last call, in the order of their first passes.
    pub fn drain_points(&self) -> Vec<(Point, u64)> {
        self.served.gate.with_trace(|trace| trace.drain_points())
    }

    /// Returns the files with changes that a power loss would undo, each with whether it is open for writing.
    pub fn unsynced_files(&self) -> Vec<(String, bool)> {
        let open = self.served.files_open_for_writing();
        let named = self.served.dirty_files().into_iter().filter_map(|number| {
            let path = self.served.paths(&[number]).pop()?;
            Some((path.display().to_string(), open.contains(&number)))
        });
        named.collect()
    }

    /// Switches the observation of crash points off or on, so that a benchmark can measure its cost.
    #[doc(hidden)]
    pub fn set_observing(&self, is_observing: bool) {
        self.served
            .is_unobserved
            .store(!is_observing, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns the point at which the disk is frozen, if it is.
    pub fn frozen(&self) -> Option<Freeze> {
        self.served.gate.frozen()
    }

    /// Disarms all points. If the disk is frozen, applies the action to the operation at the point.
    pub fn act(&self, action: PointAction) {
        self.served.act(action);
    }

    /// Writes a file that has no name, and syncs it: how long that took, or what went wrong.
    pub fn probe(&self) -> io::Result<Duration> {
        let start = Instant::now();
        let path = self
            .folder
            .join(format!("{PROBE_PREFIX}{}", std::process::id()));
        if matches!(self.served.trouble(), Trouble::Slow(_)) {
            // A process that waits for its own file system can't be killed: its threads that would answer end first.
            let script =
                r#"exec >"$0" && rm "$0" && echo probe && exec dd if=/dev/null conv=fsync"#;
            let ended = Command::new("/bin/sh")
                .args(["-c", script])
                .arg(&path)
                .output()?;
            return match ended.status.success() {
                true => Ok(start.elapsed()),
                false => Err(io::Error::other(String::from_utf8_lossy(&ended.stderr))),
            };
        }
        let mut file = File::create_new(&path)?;
        fs::remove_file(&path)?;
        file.write_all(b"probe")?;
        file.sync_data()?;
        Ok(start.elapsed())
    }

    /// Takes what was not synced, and returns how many bytes that were. What the kernel would still write for programs
    /// that are gone is lost as well. Writes of programs that still run fail until this returns.
    pub fn lose_power(&self) -> Result<u64, Error> {
        self.lose(None).map(|(lost, _)| lost)
    }

    /// The same, but a part of what was not synced survives. Returns the bytes that were lost, and those that survived.
    pub fn tear(&self, tear: Tear) -> Result<(u64, u64), Error> {
        self.lose(Some(tear))
    }

    fn lose(&self, tear: Option<Tear>) -> Result<(u64, u64), Error> {
        self.served.ignore_writes(true);
        self.forget_cached();
        let changed = self.served.dirty_files();
        let lost = self.served.lose_unsynced(tear);
        let lost = lost.and_then(|bytes| self.lose_names().map(|()| bytes));
        self.forget_cached();
        self.refresh_lengths(&self.served.paths(&changed));
        self.served.ignore_writes(false);
        lost.map_err(|source| self.wrong("lose what was not synced", source))
    }

    fn lose_names(&self) -> io::Result<()> {
        let (operations, entries) = self.served.lose_names()?;
        *self.lost_operations.lock() = operations;
        let kernel = self.session.notifier();
        for (directory, name) in entries {
            // It may not have the entry in its cache.
            let _ = kernel.inval_entry(INodeNo(directory), &name);
        }
        Ok(())
    }

    /// Makes the kernel adopt the current lengths of these files. Otherwise a program that survives the power loss would
    /// append at the old length, behind a hole of zeros. An invalidation leaves the kernel's length alone, but a `chmod`
    /// waits for writes in progress and then replaces it.
    fn refresh_lengths(&self, paths: &[PathBuf]) {
        // It would also wait for a sync that hangs.
        if matches!(self.served.trouble(), Trouble::Slow(_)) {
            return;
        }
        for path in paths.iter().map(|path| self.folder.join(path)) {
            // The file may have been removed since.
            let _ =
                fs::metadata(&path).and_then(|file| fs::set_permissions(&path, file.permissions()));
        }
    }

    /// Turns over one bit in each of so many places that hold data. For when no program uses the disk.
    pub fn corrupt(&self, seed: u64, places: usize) -> Result<Vec<Flip>, Error> {
        self.corrupt_among(seed, places, &|_| true)
    }

    /// The same in some files only, which are chosen by their paths below the disk's folder.
    pub fn corrupt_among(
        &self,
        seed: u64,
        places: usize,
        among: &dyn Fn(&Path) -> bool,
    ) -> Result<Vec<Flip>, Error> {
        let root = self.served.root();
        let flips = corrupt::choose(root, seed, places, among);
        let flips = flips.and_then(|flips| self.turned.lock().turn(root, &flips).map(|()| flips));
        self.forget_cached();
        flips.map_err(|source| self.wrong("turn bits over", source))
    }

    /// Turns them back, where the file is still there and has not changed in that place.
    pub fn repair(&self, flips: &[Flip]) -> Result<(), Error> {
        let repaired = self.turned.lock().turn_back(self.served.root(), flips);
        self.forget_cached();
        repaired.map_err(|source| self.wrong("turn bits back", source))
    }

    /// Has the kernel ask anew for what is in the files.
    fn forget_cached(&self) {
        let kernel = self.session.notifier();
        for number in self.served.files() {
            // It may know nothing of the file any more.
            let _ = kernel.inval_inode(INodeNo(number), 0, 0);
        }
    }

    fn wrong(&self, what: &'static str, source: io::Error) -> Error {
        Error {
            folder: self.folder.clone(),
            what,
            source,
        }
    }
}

impl Drop for Disk {
    /// Nobody is left waiting for it.
    fn drop(&mut self) {
        self.set_trouble(Trouble::None);
        self.act(PointAction::Resume);
    }
}
