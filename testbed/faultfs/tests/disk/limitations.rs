//! What the disk reports about its own limits: refused calls, and links that lead around it.

use super::calls::{allocate, open};
use super::disk;
use nix::fcntl::FallocateFlags;
use nix::libc;
use rustix::fs::{IFlags, ioctl_setflags};
use std::fs;
use std::os::unix::fs::symlink;
use std::time::{Duration, SystemTime};

#[test]
fn only_the_first_refusal_of_a_call_that_ext4_accepts_is_recorded() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    for name in ["first", "second"] {
        let file = open(&dir.path().join(name));
        for flags in [IFlags::NOCOW, IFlags::NOATIME, IFlags::SYNC] {
            ioctl_setflags(&file, flags).unwrap_err();
        }
    }
    let refusals = disk.refusals();
    let found =
        (refusals.iter()).map(|refusal| (&*refusal.path, refusal.errno, refusal.affects_data));
    let expected = [false, true].map(|affects_data| ("first", libc::EOPNOTSUPP, affects_data));
    assert_eq!(Vec::from_iter(found), expected);
    assert_eq!(refusals[0].call, "ioctl(FS_IOC_SETFLAGS)");
}

/// The manual says so. If a kernel passes these on, the disk can implement them.
#[test]
fn the_kernel_refuses_to_shift_a_files_blocks() {
    let Some((dir, _disk)) = disk(|root| fs::write(root.join("file"), [1; 8192]).unwrap()) else {
        return;
    };
    for mode in [
        FallocateFlags::FALLOC_FL_COLLAPSE_RANGE,
        FallocateFlags::FALLOC_FL_INSERT_RANGE,
    ] {
        let error = allocate(&open(&dir.path().join("file")), mode, 0, 4096).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EOPNOTSUPP));
    }
}

#[test]
fn a_link_is_reported_only_if_it_leaves_the_disk_and_data_has_changed_behind_it() {
    let Some((dir, disk)) = disk(|root| fs::create_dir(root.join("inside")).unwrap()) else {
        return;
    };
    let (outside, path) = (tempfile::tempdir().unwrap(), |name: &str| {
        dir.path().join(name)
    });
    for name in ["wal", "logs", "config"] {
        fs::create_dir(outside.path().join(name)).unwrap();
        symlink(outside.path().join(name), path(name)).unwrap();
    }
    let relative = format!(
        "../{}/journal",
        outside.path().file_name().unwrap().display()
    );
    symlink(&relative, path("journal")).unwrap();
    symlink(path("inside"), path("absolute")).unwrap();
    symlink("/dev/null", path("null")).unwrap();
    symlink("nowhere", path("dangling")).unwrap();
    disk.finish_setup();

    let later = SystemTime::now() + Duration::from_secs(1);
    for (name, content, modified) in [
        ("wal/1", "record", later),
        ("journal", "record", later),
        ("absolute/1", "record", later),
        ("logs/server.log", "INFO started", later),
        ("config/settings", "port = 1", SystemTime::UNIX_EPOCH),
    ] {
        fs::write(path(name), content).unwrap();
        open(&path(name)).set_modified(modified).unwrap();
    }
    fs::write(path("null"), "record").unwrap();
    fs::read(path("dangling")).unwrap_err();
    let links = disk.external_links();
    assert_eq!(
        Vec::from_iter(links.iter().map(|link| &*link.file)),
        ["journal", "wal/1"]
    );
    assert_eq!((&*links[0].path, &links[0].target), ("journal", &relative));
}
