//! Holes, extended attributes and temporary files at a power loss and on a full disk.

use super::calls::{PUNCH, ZERO, allocate, link, open, remove_xattr, set_xattr, temporary, xattr};
use super::disk;
use super::names::{LOSE_ALL, snapshot};
use faultfs::{DiskFault, Filesystem};
use nix::fcntl::AT_FDCWD;
use nix::unistd::{Whence, lseek};
use rustix::fs::{RenameFlags, renameat_with};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::SystemTime;

const BLOCK: usize = 4096;

fn prepare(root: &Path) {
    fs::write(root.join("file"), [1; 3 * BLOCK]).unwrap();
    fs::create_dir(root.join("directory")).unwrap();
    for name in ["file", "directory"] {
        set_xattr(&root.join(name), b"old");
    }
}

#[test]
fn a_hole_is_durable_at_once_but_not_the_zeros_at_its_edges() {
    let Some((dir, disk)) = disk(prepare) else {
        return;
    };
    let path = dir.path().join("file");
    open(&path).write_all_at(&[2; 3 * BLOCK], 0).unwrap();
    allocate(&open(&path), PUNCH, 100, 2 * BLOCK as u64).unwrap();
    disk.lose_power().unwrap();
    assert!(fs::read(&path).unwrap() == [[1; BLOCK], [0; BLOCK], [1; BLOCK]].concat());

    allocate(&open(&path), PUNCH, 100, 100).unwrap();
    disk.lose_power().unwrap();
    assert_eq!(fs::read(&path).unwrap()[100], 1);
    allocate(&open(&path), PUNCH, 100, 100).unwrap();
    open(&path).sync_data().unwrap();
    disk.lose_power().unwrap();
    assert_eq!(fs::read(&path).unwrap()[99..101], [1, 0]);
}

#[test]
fn holes_and_attributes_are_undone_unless_their_file_is_synced() {
    for is_synced in [false, true] {
        let Some((dir, disk)) = disk(prepare) else {
            return;
        };
        let path = |name| dir.path().join(name);
        let before = snapshot(dir.path());
        disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
        let file = open(&path("file"));
        allocate(&file, PUNCH, 0, 5000).unwrap();
        file.write_all_at(b"in the hole", 10).unwrap();
        allocate(&file, ZERO, 2 * BLOCK as u64, 9000).unwrap();
        set_xattr(&path("file"), b"new");
        remove_xattr(&path("directory"));
        let after = snapshot(dir.path());
        for name in ["file", "directory"].into_iter().filter(|_| is_synced) {
            File::open(path(name)).unwrap().sync_all().unwrap();
        }
        disk.lose_power().unwrap();
        assert!(snapshot(dir.path()) == if is_synced { after } else { before });
        let all = [
            "fallocate file",
            "fallocate file",
            "xattr file",
            "xattr directory",
        ];
        assert_eq!(disk.lost_operations(), all[..if is_synced { 0 } else { 4 }]);
    }
}

#[test]
fn removed_files_return_with_their_durable_attributes_and_holes() {
    let Some((dir, disk)) = disk(prepare) else {
        return;
    };
    let path = |name| dir.path().join(name);
    allocate(&open(&path("file")), PUNCH, 0, BLOCK as u64).unwrap();
    let before = snapshot(dir.path());
    disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
    allocate(&open(&path("file")), PUNCH, 0, 2 * BLOCK as u64).unwrap();
    set_xattr(&path("file"), b"new");
    fs::remove_file(path("file")).unwrap();
    // The backing file system may lack this flag.
    if renameat_with(
        AT_FDCWD,
        path("directory"),
        AT_FDCWD,
        path("moved"),
        RenameFlags::WHITEOUT,
    )
    .is_ok()
    {
        fs::remove_dir(path("moved")).unwrap();
    }
    disk.lose_power().unwrap();
    assert!(snapshot(dir.path()) == before);
    assert_eq!(
        lseek(open(&path("file")), 0, Whence::SeekData),
        Ok(BLOCK as i64)
    );
}

#[test]
fn a_temporary_file_needs_a_sync_for_its_content_and_one_for_its_name() {
    for (syncs_file, syncs_directory, expected) in [
        (true, true, Some("text")),
        (false, true, Some("")),
        (true, false, None),
    ] {
        let Some((dir, disk)) = disk(|_| {}) else {
            return;
        };
        disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
        let (file, path) = (temporary(dir.path(), b"text"), dir.path().join("file"));
        let _scratch = temporary(dir.path(), b"never linked");
        if syncs_file {
            file.sync_all().unwrap();
        }
        link(&file, &path);
        if syncs_directory {
            File::open(dir.path()).unwrap().sync_all().unwrap();
        }
        disk.lose_power().unwrap();
        assert_eq!(fs::read_to_string(&path).ok().as_deref(), expected);
        assert_eq!(disk.activity().data_bytes, 4);
    }
}

#[test]
fn syncing_a_change_of_metadata_commits_the_operations_before_it() {
    for (name, seed) in ["file", "directory"]
        .into_iter()
        .flat_map(|name| (0..4).map(move |seed| (name, seed)))
    {
        let Some((dir, disk)) = disk(prepare) else {
            return;
        };
        disk.set_filesystem(Filesystem::Ordered, seed);
        fs::write(dir.path().join("other"), "").unwrap();
        let file = File::open(dir.path().join(name)).unwrap();
        file.set_modified(SystemTime::now()).unwrap();
        file.sync_all().unwrap();
        disk.lose_power().unwrap();
        assert_eq!(disk.lost_operations(), [""; 0]);
    }
}

#[test]
fn an_attribute_counts_as_data_once_it_is_synced() {
    let Some((dir, disk)) = disk(prepare) else {
        return;
    };
    let path = dir.path().join("file");
    set_xattr(&path, b"value");
    disk.lose_power().unwrap();
    assert_eq!(
        (xattr(&path).unwrap(), disk.activity().data_bytes),
        (b"value".into(), 0)
    );
    open(&path).sync_all().unwrap();
    assert_eq!(disk.activity().data_bytes, 5);
}

#[test]
fn a_full_disk_lets_a_hole_be_punched_but_not_filled() {
    let Some((dir, disk)) = disk(prepare) else {
        return;
    };
    let file = open(&dir.path().join("file"));
    disk.set_fault(DiskFault::Full);
    allocate(&file, PUNCH, 0, BLOCK as u64).unwrap();
    allocate(&file, ZERO, BLOCK as u64, BLOCK as u64).unwrap();
    file.write_all_at(b"fits", BLOCK as u64).unwrap();
    for refused in [
        file.write_all_at(b"text", 0),
        allocate(&file, ZERO, 0, 9000),
    ] {
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::StorageFull);
    }
    assert_eq!(fs::read(dir.path().join("file")).unwrap()[8500], 1);
}
