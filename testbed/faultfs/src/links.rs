//! Finds data that a store has written through a symbolic link that leaves the disk. No disk fault reaches such data.

use crate::activity::{Role, SAMPLE_BYTES};
use crate::inode::Inode;
use nix::sys::statfs::{FUSE_SUPER_MAGIC, PROC_SUPER_MAGIC, SYSFS_MAGIC, statfs};
use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Maximum number of files and directories that are examined behind one link.
const MAX_EXAMINED_FILES: usize = 1000;

/// A symbolic link that leaves the disk, and behind which data has changed since the setup.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ExternalLink {
    /// The link, relative to the disk's root.
    pub path: String,
    /// The content of the link.
    pub target: String,
    /// One of the changed files, as a path through the link.
    pub file: String,
}

/// Examines the link at `path` below a mount point. `follower` is the last thread that has followed it.
pub fn examine(
    mount: &Path,
    path: &Path,
    follower: u32,
    since: SystemTime,
) -> Option<ExternalLink> {
    let link = mount.join(path);
    let target = fs::read_link(&link).ok()?;
    // `/dev/stdout` would lead to our own output.
    if target.starts_with("/dev") && !target.starts_with("/dev/shm") || target.starts_with("/proc")
    {
        return None;
    }
    let in_container = resolve_in_root(follower, &target);
    let outside = in_container.as_ref().map_or(link, Inode::path);
    Some(ExternalLink {
        file: changed_data(&outside, path, since)?.display().to_string(),
        path: path.display().to_string(),
        target: target.display().to_string(),
    })
}

/// Resolves an absolute path as a thread does, whose root may be that of a container.
fn resolve_in_root(thread: u32, path: &Path) -> Option<Inode> {
    let root = File::open(format!("/proc/{thread}/root"))
        .ok()
        .filter(|_| path.is_absolute())?;
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let file = openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT);
    Some(File::from(file.ok()?).into())
}

/// Returns a data file at or below `outside` that has changed. `name` is the store's name for `outside`.
fn changed_data(outside: &Path, name: &Path, since: SystemTime) -> Option<PathBuf> {
    let mut files = vec![(outside.to_owned(), name.to_owned())];
    for index in 0..MAX_EXAMINED_FILES {
        let (path, name) = files.get(index)?.clone();
        if is_changed_data(&path, &name, since).unwrap_or(false) {
            return Some(name);
        }
        if is_real_disk(&path) {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            let entries =
                entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink()));
            let room = MAX_EXAMINED_FILES - files.len();
            files.extend(
                entries
                    .take(room)
                    .map(|entry| (entry.path(), name.join(entry.file_name()))),
            );
        }
    }
    None
}

/// A link may lead back into this disk, or into another simulated one.
fn is_real_disk(path: &Path) -> bool {
    let others = [FUSE_SUPER_MAGIC, PROC_SUPER_MAGIC, SYSFS_MAGIC];
    statfs(path).is_ok_and(|found| !others.contains(&found.filesystem_type()))
}

/// Returns whether a file on a real disk holds data and has changed. `name` is the store's name for it.
pub fn is_changed_data(path: &Path, name: &Path, since: SystemTime) -> io::Result<bool> {
    let found = fs::metadata(path)?;
    if !found.is_file() || found.modified()? < since || !is_real_disk(path) {
        return Ok(false);
    }
    let mut start = Vec::new();
    File::open(path)?
        .take(SAMPLE_BYTES as u64)
        .read_to_end(&mut start)?;
    Ok(!start.is_empty() && Role::new(Some(name), &start) == Role::Data)
}
