//! A real file system on a loop device, which can be shut down without flushing anything.

use super::super::model::Snapshot;
use super::super::names::snapshot;
use super::sequence::{self, Operation};
use nix::libc;
use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// xfs refuses anything below 300 MB. The image is sparse.
const IMAGE_BYTES: u64 = 320 << 20;
/// `FS_IOC_SHUTDOWN` and `FS_SHUTDOWN_FLAGS_NOLOGFLUSH`, which ext4 and xfs share.
const SHUTDOWN: u32 = 0x8004_587D;
const NO_LOG_FLUSH: u32 = 2;
/// Longer than a tick of the kernel's clock. An overwrite in the same tick as the file's last change leaves its
/// modification time alone, and so never reaches the journal.
const CLOCK_TICK: Duration = Duration::from_millis(11);

/// It is mounted in the thread's mount namespace, so the kernel releases the loop device however the test ends.
pub struct RealDisk {
    pub name: &'static str,
    dir: TempDir,
}

fn run(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().display().to_string();
    let output = (command.output()).map_err(|error| format!("{program}: {error}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    (output.status.success().then_some(())).ok_or_else(|| format!("{program}: {errors}"))
}

pub fn can_format(name: &str) -> bool {
    run(Command::new(format!("mkfs.{name}")).arg("-V")).is_ok()
}

impl RealDisk {
    pub fn new(name: &'static str) -> Result<Self, String> {
        let dir = tempfile::tempdir().unwrap();
        let disk = Self { name, dir };
        File::create(disk.image())
            .unwrap()
            .set_len(IMAGE_BYTES)
            .unwrap();
        fs::create_dir(disk.mount_point()).unwrap();
        let options: &[&str] = match name {
            "ext4" => &["-q", "-b4096", "-Elazy_itable_init=0,lazy_journal_init=0"],
            _ => &["-q"],
        };
        run(Command::new(format!("mkfs.{name}"))
            .args(options)
            .arg(disk.image()))?;
        disk.mount()?;
        Ok(disk)
    }

    fn image(&self) -> PathBuf {
        self.dir.path().join("image")
    }

    pub fn mount_point(&self) -> PathBuf {
        self.dir.path().join("mount")
    }

    fn root(&self) -> PathBuf {
        self.mount_point().join("data")
    }

    /// Mounts it without the timer and the heuristics with which ext4 saves more than was asked for.
    fn mount(&self) -> Result<(), String> {
        let options = match self.name {
            "ext4" => "-oloop,noatime,noauto_da_alloc,commit=600",
            _ => "-oloop,noatime",
        };
        run(Command::new("mount")
            .arg(options)
            .args([self.image(), self.mount_point()]))
    }

    /// Prepares the initial files, calls `operate` with their directory, and returns what a shutdown leaves of it.
    pub fn crash_after(&self, operate: impl FnOnce(&Path)) -> Snapshot {
        let root = self.root();
        if root.exists() {
            fs::remove_dir_all(&root).unwrap();
        }
        fs::create_dir(&root).unwrap();
        sequence::prepare(&root);
        fs::write(self.mount_point().join("commits"), "").unwrap();
        let mount = File::open(self.mount_point()).unwrap();
        nix::unistd::syncfs(&mount).unwrap();
        operate(&root);
        // SAFETY: The descriptor is open, and this request only reads one `u32` through the pointer.
        #[allow(unsafe_code)]
        let result = unsafe { libc::ioctl(mount.as_raw_fd(), SHUTDOWN as _, &NO_LOG_FLUSH) };
        assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
        drop(mount);
        // A process that another test has just forked may hold one of our descriptors until it executes its program.
        let unmount = |_| {
            let is_unmounted = nix::mount::umount(&self.mount_point()).is_ok();
            if !is_unmounted {
                std::thread::sleep(CLOCK_TICK);
            }
            is_unmounted
        };
        assert!((0..1000).any(unmount), "{} stays busy", self.name);
        self.mount().unwrap();
        snapshot(&root)
    }

    pub fn run(&self, operation: &Operation) {
        if operation.tag().is_some() {
            std::thread::sleep(CLOCK_TICK);
        }
        operation.run(&self.root());
    }

    /// Commits the journal, as its timer or another program would.
    pub fn commit(&self) {
        let path = self.mount_point().join("commits");
        let mut file = OpenOptions::new().append(true).open(path).unwrap();
        file.write_all(b".").unwrap();
        file.sync_all().unwrap();
    }
}

impl Drop for RealDisk {
    fn drop(&mut self) {
        let _ = nix::mount::umount2(&self.mount_point(), nix::mount::MntFlags::MNT_DETACH);
    }
}
