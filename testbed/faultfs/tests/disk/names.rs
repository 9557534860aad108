//! Name operations at a power loss: examples, and random programs compared with the reference in `model`.

use super::calls::xattr;
use super::disk;
use super::model::{Model, Snapshot};
use faultfs::{DiskFault, Filesystem};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A seed with which the first power loss at `posix` keeps no unsynced operation.
pub const LOSE_ALL: u64 = 1;

/// Reads all files below a directory. A file's extended attribute appears as another file, `NAME.xattr`.
pub fn snapshot(root: &Path) -> Snapshot {
    let (mut files, mut directories) = (Snapshot::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory)).unwrap() {
            let path = directory.join(entry.unwrap().file_name());
            if let Some(value) = xattr(&root.join(&path)) {
                files.insert(path.with_extension("xattr"), Some(value));
            }
            if root.join(&path).is_dir() {
                directories.push(path.clone());
                files.insert(path, None);
            } else {
                files.insert(path.clone(), Some(fs::read(root.join(path)).unwrap()));
            }
        }
    }
    files
}

#[test]
fn random_programs_lose_what_the_reference_model_allows() {
    let (mut lost_total, mut prefixes) = (0, BTreeSet::new());
    for seed in 0..60 {
        let mut backing = None;
        let Some((dir, disk)) = disk(|root| backing = File::open(root).ok()) else {
            return;
        };
        let backing = backing.unwrap();
        let backing = PathBuf::from(format!("/proc/self/fd/{}", backing.as_raw_fd()));
        let (root, mut random) = (dir.path(), Pcg64::seed_from_u64(seed));
        let filesystem = [Filesystem::Ordered, Filesystem::Posix][seed as usize % 2];
        disk.set_filesystem(filesystem, seed);
        disk.set_writeback_delay(Duration::MAX);
        let mut model = Model::new(filesystem, seed % 4 != 1);
        for _ in 0..4 {
            for _ in 0..random.random_range(10..120) {
                model.step(root, &mut random);
            }
            // This also fills the kernel's caches.
            let before = snapshot(root);
            assert_eq!(before, model.visible(), "seed {seed}");
            disk.lose_power().unwrap();
            let (after, lost) = (snapshot(root), disk.lost_operations());
            assert_eq!(after, snapshot(&backing), "seed {seed}: stale caches");
            for path in before.keys() {
                assert_eq!(root.join(path).exists(), after.contains_key(path));
            }
            if let Err(problem) = model.lose_power(root, &after) {
                panic!("seed {seed}: {problem}\nlost {lost:#?}\nfound {after:?}");
            }
            lost_total += lost.len();
            prefixes.extend((filesystem == Filesystem::Ordered).then_some(lost.len()));
        }
    }
    assert!(
        lost_total > 500 && prefixes.len() > 4,
        "too little was lost"
    );
}

#[test]
fn removed_files_return_with_their_kinds_modes_and_links() {
    let prepare = |root: &Path| {
        fs::create_dir(root.join("dir")).unwrap();
        fs::write(root.join("dir/file"), "old").unwrap();
        fs::set_permissions(root.join("dir/file"), Permissions::from_mode(0o640)).unwrap();
        fs::hard_link(root.join("dir/file"), root.join("dir/link")).unwrap();
        symlink("file", root.join("dir/pointer")).unwrap();
        fs::write(root.join("other"), "other").unwrap();
    };
    let Some((dir, disk)) = disk(prepare) else {
        return;
    };
    let path = |name: &str| dir.path().join(name);
    // A file with several names goes by the one that was looked up first.
    assert!(path("dir/file").exists());
    let before = snapshot(dir.path());
    disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
    fs::write(path("dir/file"), "unsynced").unwrap();
    let exchange = RenameFlags::RENAME_EXCHANGE;
    renameat2(AT_FDCWD, &path("dir"), AT_FDCWD, &path("other"), exchange).unwrap();
    fs::remove_dir_all(path("other")).unwrap();
    disk.lose_power().unwrap();

    assert_eq!(snapshot(dir.path()), before);
    let file = fs::metadata(path("dir/file")).unwrap();
    assert_eq!((file.mode() & 0o777, file.nlink()), (0o640, 2));
    assert!(path("dir/pointer").is_symlink());
    let lost = disk.lost_operations();
    assert_eq!(lost[..2], ["truncate dir/file", "rename dir -> other"]);
}

#[test]
fn old_operations_and_those_beyond_the_limit_are_durable() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    let create = |name: String| drop(File::create(dir.path().join(name)).unwrap());
    create("setup".into());
    disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
    (0..1010).for_each(|number| create(number.to_string()));
    disk.lose_power().unwrap();
    assert_eq!(snapshot(dir.path()).len(), 11);

    create("written-back".into());
    disk.write_back_names();
    disk.lose_power().unwrap();
    create("old".into());
    disk.set_writeback_delay(Duration::ZERO);
    disk.lose_power().unwrap();
    assert_eq!(snapshot(dir.path()).len(), 13);
}

#[test]
fn only_at_posix_can_a_removal_survive_an_earlier_rename() {
    for &filesystem in Filesystem::ALL {
        let mut losses = 0;
        for seed in 0..20 {
            let Some((dir, disk)) = disk(|root| {
                fs::write(root.join("log"), "old").unwrap();
                fs::write(root.join("snapshot.tmp"), "new").unwrap();
            }) else {
                return;
            };
            let path = |name: &str| dir.path().join(name);
            disk.set_filesystem(filesystem, seed);
            fs::rename(path("snapshot.tmp"), path("snapshot")).unwrap();
            fs::remove_file(path("log")).unwrap();
            disk.lose_power().unwrap();
            losses += usize::from(!path("log").exists() && !path("snapshot").exists());
        }
        assert_eq!(losses > 0, filesystem == Filesystem::Posix);
    }
}

#[test]
fn a_failed_sync_drops_no_write_that_has_an_added_sync() {
    let names = ["log", "other"];
    let Some((dir, disk)) = disk(|root| {
        for name in names {
            fs::write(root.join(name), "old").unwrap();
        }
    }) else {
        return;
    };
    disk.add_syncs(&["after write log".parse().unwrap()]);
    let paths = names.map(|name| dir.path().join(name));
    for path in &paths {
        let file = File::options().write(true).open(path).unwrap();
        file.write_all_at(b"new", 0).unwrap();
        disk.set_fault(DiskFault::Errors);
        file.sync_data().unwrap_err();
        disk.set_fault(DiskFault::None);
    }
    disk.lose_power().unwrap();
    assert_eq!(
        paths.map(|path| fs::read_to_string(path).unwrap()),
        ["new", "old"]
    );
}

#[test]
fn an_added_sync_saves_its_operation_and_no_other() {
    let Some((dir, disk)) = disk(|root| {
        fs::create_dir(root.join("other")).unwrap();
        fs::write(root.join("journal-1"), "old").unwrap();
        fs::write(root.join("log"), "old").unwrap();
    }) else {
        return;
    };
    let path = |name: &str| dir.path().join(name);
    disk.set_filesystem(Filesystem::Posix, LOSE_ALL);
    disk.add_syncs(
        &["after unlink journal-*", "after write log"].map(|name| name.parse().unwrap()),
    );
    fs::write(path("other/file"), "new").unwrap();
    fs::remove_file(path("journal-1")).unwrap();
    fs::write(path("log"), "new").unwrap();
    disk.lose_power().unwrap();
    assert_eq!(disk.lost_operations(), ["create other/file"]);
    assert_eq!(fs::read(path("log")).unwrap(), b"new");
}

#[test]
fn a_probe_makes_no_name_durable() {
    let lost = |is_probed: bool| {
        let (dir, disk) = disk(|root| fs::write(root.join("old"), "text").unwrap())?;
        disk.set_filesystem(Filesystem::Ordered, 0);
        fs::rename(dir.path().join("old"), dir.path().join("new")).unwrap();
        if is_probed {
            disk.probe().unwrap();
        }
        disk.lose_power().unwrap();
        Some(disk.lost_operations())
    };
    for lost in [false, true].into_iter().filter_map(lost) {
        assert_eq!(lost, ["rename old -> new"]);
    }
}
