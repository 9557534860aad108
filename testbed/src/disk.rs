//! Simulated disks: [`faultfs`] mounted over a node's data directory.

mod external;

use crate::process::lock;
use crate::{Environment, Error, Process, Result, disk_access};
use faultfs::SyncHandle;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use faultfs::{
    Activity, DiskFault, ExternalLink, Filesystem, Flip, Freeze, ParsePointError, Point,
    PointAction, Refusal, TornWrite,
};

/// The error message for an environment without simulated disks.
pub const NO_DISKS: &str = "the nodes have no simulated disks; use --env netns, ssh or vagrant";

/// The disks that this process has mounted.
static MOUNTED: Mutex<Vec<SyncHandle>> = Mutex::new(Vec::new());

/// The simulated disk of one node. Its methods block on file I/O, so call them on a thread that may block.
pub trait Disk: Send + Sync {
    /// Sets the disk fault, which lasts until the next call.
    fn set_fault(&self, fault: DiskFault);
    /// Returns the number of requests that the current fault has affected.
    fn affected_requests(&self) -> u64;
    /// Writes and syncs an unlinked file, and returns how long that took.
    fn probe(&self) -> io::Result<Duration>;
    /// Discards all unsynced data and returns the number of bytes lost. The node's programs must have exited.
    fn lose_power(&self) -> Result<u64>;
    /// Discards part of the unsynced data. Returns the numbers of lost and surviving bytes.
    fn tear(&self, tear: TornWrite) -> Result<(u64, u64)>;
    /// Flips one bit at each of `count` offsets that hold data, in the files whose paths, relative to the disk's root, satisfy
    /// `among`. The node's programs must have exited.
    fn corrupt(&self, seed: u64, count: usize, among: &dyn Fn(&Path) -> bool) -> Result<Vec<Flip>>;
    /// Reverts the flips, except where the data has been overwritten.
    fn repair(&self, flips: &[Flip]) -> Result<()>;
    /// Makes the files that are no longer open for writing durable, as if the store had been installed long ago.
    fn finish_setup(&self) -> Result<()>;
    /// Stops writing back old changes without a sync, so that a later power loss takes what one would take now.
    fn stop_writeback(&self) -> Result<()>;
    /// Returns how much data has been written through the disk.
    fn activity(&self) -> Result<Activity>;
    /// Returns how often the disk has passed each crash point.
    fn points(&self) -> Result<BTreeMap<Point, u64>>;
    /// Makes the disk freeze at the first of these points that it reaches, until [`Disk::act`] is called.
    fn arm(&self, points: &[Point]) -> Result<()>;
    /// Like [`Disk::arm`] with all points but these, including those that the disk has never passed.
    fn arm_all_except(&self, points: &[Point]) -> Result<()>;
    /// Lets the disk pass each armed point this many times before it freezes there. [`Disk::act`] resets the count.
    fn skip(&self, passes: u64) -> Result<()>;
    /// Returns how often the disk has passed each crash point since the last call, in the order of their first passes.
    fn drain_points(&self) -> Result<Vec<(Point, u64)>>;
    /// Returns the files with changes that a power loss would undo, each with whether it is open for writing.
    fn unsynced_files(&self) -> Result<Vec<(String, bool)>>;
    /// Returns the point at which the disk is frozen, if it is.
    fn frozen(&self) -> Result<Option<Freeze>>;
    /// Disarms all points. If the disk is frozen, applies the action to the operation at the point.
    fn act(&self, action: PointAction) -> Result<()>;
    /// Lets power losses undo name operations from now on. Earlier ones are durable. `seed` decides how many survive.
    fn set_filesystem(&self, filesystem: Filesystem, seed: u64) -> Result<()>;
    /// Makes the disk sync after each operation at these points, as if the store did.
    fn add_syncs(&self, points: &[Point]) -> Result<()>;
    /// Limits the bytes per second, and delays each read and sync.
    fn throttle(&self, bytes_per_s: Option<u64>, latency: Duration) -> Result<()>;
    /// Stops passing syncs on to the real disk, if that cannot lose power.
    fn skip_real_syncs(&self);
    /// Makes all name operations so far durable.
    fn write_back_names(&self) -> Result<()>;
    /// Returns the name operations that the last power loss has undone, oldest first.
    fn lost_operations(&self) -> Result<Vec<String>>;
    /// Returns the first refusal of each call that ext4 accepts, oldest first.
    fn refusals(&self) -> Result<Vec<Refusal>>;
    /// Returns the symbolic links that leave the disk and behind which data has changed since the setup. The disk must not
    /// be frozen.
    fn external_links(&self) -> Result<Vec<ExternalLink>>;
    /// Returns a file outside the disk in which the node has changed data since the setup. It is in the node's directory, or
    /// `server` has it open. `scratch` has the patterns of files that are known not to be data.
    fn external_file(&self, server: Option<&Process>, scratch: &[String])
    -> Result<Option<String>>;
}

/// Returns why this machine cannot have simulated disks, or `None` if it can.
pub fn unavailable() -> Option<String> {
    faultfs::unavailable()
}

/// Calls [`Disk::finish_setup`] on every simulated disk of an environment. Call it once the cluster is ready.
pub async fn finish_setup(environment: &dyn Environment) -> Result<()> {
    let disks = disks(environment);
    crate::blocking::spawn(move || disks.iter().try_for_each(|disk| disk.finish_setup()))
        .await
        .map_err(|error| Error::Failed(format!("write back the disks: {error}")))?
}

/// Calls [`Disk::set_filesystem`] on every simulated disk of an environment, each with its own seed.
pub async fn set_filesystem(
    environment: &dyn Environment,
    filesystem: Filesystem,
    seed: u64,
) -> Result<()> {
    let mut disks = (0..).zip(disks(environment));
    let set =
        move || disks.try_for_each(|(index, disk)| disk.set_filesystem(filesystem, seed ^ index));
    crate::blocking::spawn(set)
        .await
        .map_err(|error| Error::Failed(format!("set the file system of the disks: {error}")))?
}

/// Calls [`Disk::add_syncs`] on every simulated disk of an environment.
pub async fn add_syncs(environment: &dyn Environment, points: Vec<Point>) -> Result<()> {
    let disks = disks(environment);
    crate::blocking::spawn(move || disks.iter().try_for_each(|disk| disk.add_syncs(&points)))
        .await
        .map_err(|error| Error::Failed(format!("add syncs to the disks: {error}")))?
}

/// Calls [`Disk::throttle`] on every simulated disk of an environment.
pub async fn throttle(
    environment: &dyn Environment,
    (bytes_per_s, latency): (Option<u64>, Duration),
) -> Result<()> {
    let disks = disks(environment);
    crate::blocking::spawn(move || {
        disks
            .iter()
            .try_for_each(|disk| disk.throttle(bytes_per_s, latency))
    })
    .await
    .map_err(|error| Error::Failed(format!("limit the disks: {error}")))?
}

fn disks(environment: &dyn Environment) -> Vec<Arc<dyn Disk>> {
    let node_disks = environment.nodes().iter().filter_map(|node| node.disk());
    node_disks.chain(environment.shared_disk()).collect()
}

/// Mounts a disk over a directory. Call it only in a mount namespace that is destroyed with this process.
pub(crate) fn mount(dir: &Path) -> Result<Arc<dyn Disk>> {
    Ok(Arc::new(mount_and_register(dir)?))
}

fn mount_and_register(directory: &Path) -> Result<faultfs::Disk> {
    disk_access::record_mount();
    let disk = faultfs::Disk::mount(directory)?;
    let mut mounted = lock(&MOUNTED);
    mounted.retain(|other| other.is_mounted() && other.directory() != directory);
    mounted.push(disk.sync_handle());
    Ok(disk)
}

/// Returns the disks that the node with this directory sees: its own, and those next to it, which all nodes share.
pub(crate) fn sync_handles(node: &Path) -> Vec<SyncHandle> {
    let is_seen = |disk: &&SyncHandle| {
        let parent = disk.directory().parent();
        disk.is_mounted() && (parent == Some(node) || parent == node.parent())
    };
    lock(&MOUNTED).iter().filter(is_seen).cloned().collect()
}

/// Mounts a disk with limited bandwidth and added latency over a directory, until the result is dropped.
///
/// The process must be in a mount namespace of its own, as it is with the `netns` environment.
pub fn mount_throttled(
    directory: &Path,
    bytes_per_s: Option<u64>,
    latency: Duration,
) -> Result<Arc<dyn Disk>> {
    let disk = mount_and_register(directory)?;
    disk.throttle(bytes_per_s, latency);
    Ok(Arc::new(disk))
}

impl From<faultfs::Error> for Error {
    fn from(error: faultfs::Error) -> Self {
        let faultfs::Error {
            directory,
            what,
            source,
        } = error;
        Self::Io {
            what: format!("{}: {what}", directory.display()),
            source,
        }
    }
}

impl Disk for faultfs::Disk {
    fn set_fault(&self, fault: DiskFault) {
        self.set_fault(fault);
    }

    fn affected_requests(&self) -> u64 {
        self.affected_requests()
    }

    fn probe(&self) -> io::Result<Duration> {
        disk_access::run(|| self.probe())
    }

    fn lose_power(&self) -> Result<u64> {
        Ok(self.lose_power()?)
    }

    fn tear(&self, tear: TornWrite) -> Result<(u64, u64)> {
        Ok(self.tear(tear)?)
    }

    fn corrupt(&self, seed: u64, count: usize, among: &dyn Fn(&Path) -> bool) -> Result<Vec<Flip>> {
        Ok(self.corrupt(seed, count, among)?)
    }

    fn repair(&self, flips: &[Flip]) -> Result<()> {
        Ok(self.repair(flips)?)
    }

    fn finish_setup(&self) -> Result<()> {
        self.finish_setup();
        Ok(())
    }

    fn throttle(&self, bytes_per_s: Option<u64>, latency: Duration) -> Result<()> {
        self.throttle(bytes_per_s, latency);
        Ok(())
    }

    fn stop_writeback(&self) -> Result<()> {
        self.stop_writeback();
        Ok(())
    }

    fn activity(&self) -> Result<Activity> {
        Ok(self.activity())
    }

    fn points(&self) -> Result<BTreeMap<Point, u64>> {
        Ok(self.points())
    }

    fn arm(&self, points: &[Point]) -> Result<()> {
        self.arm(points);
        Ok(())
    }

    fn arm_all_except(&self, points: &[Point]) -> Result<()> {
        self.arm_all_except(points);
        Ok(())
    }

    fn skip(&self, passes: u64) -> Result<()> {
        self.skip(passes);
        Ok(())
    }

    fn drain_points(&self) -> Result<Vec<(Point, u64)>> {
        Ok(self.drain_points())
    }

    fn unsynced_files(&self) -> Result<Vec<(String, bool)>> {
        Ok(self.unsynced_files())
    }

    fn frozen(&self) -> Result<Option<Freeze>> {
        Ok(self.frozen())
    }

    fn act(&self, action: PointAction) -> Result<()> {
        self.act(action);
        Ok(())
    }

    fn set_filesystem(&self, filesystem: Filesystem, seed: u64) -> Result<()> {
        self.set_filesystem(filesystem, seed);
        Ok(())
    }

    fn add_syncs(&self, points: &[Point]) -> Result<()> {
        self.add_syncs(points);
        Ok(())
    }

    fn skip_real_syncs(&self) {
        self.skip_real_syncs();
    }

    fn write_back_names(&self) -> Result<()> {
        self.write_back_names();
        Ok(())
    }

    fn lost_operations(&self) -> Result<Vec<String>> {
        Ok(self.lost_operations())
    }

    fn refusals(&self) -> Result<Vec<Refusal>> {
        Ok(self.refusals())
    }

    fn external_links(&self) -> Result<Vec<ExternalLink>> {
        disk_access::run(|| Ok(self.external_links()))
            .map_err(Error::io("examine the links of a disk"))
    }

    fn external_file(
        &self,
        server: Option<&Process>,
        scratch: &[String],
    ) -> Result<Option<String>> {
        let pids = server.map(crate::process::usage::pids).unwrap_or_default();
        let found = disk_access::run(|| Ok(external::find(self, &pids, scratch)))
            .map_err(Error::io("look for data outside a disk"))?;
        Ok(found.map(|name| name.display().to_string()))
    }
}
