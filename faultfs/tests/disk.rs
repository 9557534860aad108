//! The disk as programs see it, mounted where nobody else does.

#[path = "../../harness/tests/tools/mod.rs"]
mod tools;

use faultfs::{Disk, Trouble};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A disk in a mount namespace of this thread's own, over a folder that holds what `prepare` put there; nothing where
/// this user may not mount.
fn disk(prepare: impl FnOnce(&Path)) -> Option<(TempDir, Disk)> {
    let why_not = match nix::unistd::geteuid().is_root() {
        true => faultfs::unavailable(),
        false => Some("only root may mount".into()),
    };
    if let Some(why_not) = why_not {
        tools::skip(&why_not);
        return None;
    }
    unshare(CloneFlags::CLONE_NEWNS).unwrap();
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    let nothing = None::<&str>;
    mount(nothing, "/", nothing, private, nothing).unwrap();
    let folder = tempfile::tempdir().unwrap();
    prepare(folder.path());
    let disk = Disk::mount(folder.path()).unwrap();
    Some((folder, disk))
}

#[test]
fn a_folder_is_what_it_was() {
    let before = |root: &Path| {
        fs::create_dir(root.join("old")).unwrap();
        fs::write(root.join("old/file"), "text").unwrap();
    };
    let Some((folder, disk)) = disk(before) else {
        return;
    };
    let root = folder.path();
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap();
    assert_eq!(read("old/file"), "text");

    fs::create_dir_all(root.join("a/b")).unwrap();
    fs::write(root.join("a/b/new"), vec![b'x'; 3 << 20]).unwrap();
    fs::rename(root.join("a/b"), root.join("c")).unwrap();
    assert_eq!(read("c/new").len(), 3 << 20);
    fs::hard_link(root.join("c/new"), root.join("linked")).unwrap();
    assert_eq!(fs::metadata(root.join("linked")).unwrap().nlink(), 2);
    symlink("c/new", root.join("pointer")).unwrap();
    assert_eq!(read("pointer").len(), 3 << 20);
    let mut names = fs::read_dir(root)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect::<Vec<_>>();
    names.sort();
    assert_eq!(names, ["a", "c", "linked", "old", "pointer"]);

    // A file that is open stays readable when it has no name any more, and when another has its name.
    let mut open = OpenOptions::new()
        .read(true)
        .append(true)
        .open(root.join("old/file"))
        .unwrap();
    fs::remove_file(root.join("old/file")).unwrap();
    fs::write(root.join("old/file"), "another").unwrap();
    open.write_all(b" and more").unwrap();
    let mut all = String::new();
    open.rewind().unwrap();
    open.read_to_string(&mut all).unwrap();
    assert_eq!(all, "text and more");
    assert_eq!(open.metadata().unwrap().len(), 13);
    drop(open);
    assert_eq!(read("old/file"), "another");
    let missing = fs::read(root.join("nowhere")).unwrap_err();
    assert_eq!(missing.kind(), ErrorKind::NotFound);

    drop(disk);
    assert_eq!(read("old/file"), "another");
    assert_eq!(read("linked").len(), 3 << 20);
}

#[test]
fn a_power_loss_takes_what_was_not_synced_and_nothing_else() {
    let before = |root: &Path| fs::write(root.join("old"), "as it was").unwrap();
    let Some((folder, disk)) = disk(before) else {
        return;
    };
    let root = folder.path();
    let mut log = File::create(root.join("log")).unwrap();
    log.write_all(b"synced").unwrap();
    log.sync_data().unwrap();
    log.write_all(b" lost").unwrap();
    log.write_all_at(b"S", 0).unwrap();
    assert_eq!(fs::read(root.join("log")).unwrap(), b"Synced lost");
    drop(log);
    let old = OpenOptions::new()
        .write(true)
        .open(root.join("old"))
        .unwrap();
    old.write_all_at(b"is not", 3).unwrap();
    drop(old);
    fs::write(root.join("never-synced"), "gone").unwrap();
    let synced = OpenOptions::new()
        .create(true)
        .write(true)
        .custom_flags(nix::libc::O_DSYNC)
        .open(root.join("each-write"))
        .unwrap();
    synced.write_all_at(b"stays", 0).unwrap();
    drop(synced);

    assert!(disk.lose_power().unwrap() > 0);
    let found = |name: &str| fs::read_to_string(root.join(name)).unwrap();
    assert_eq!(found("log"), "synced");
    assert_eq!(found("old"), "as it was");
    assert_eq!(found("never-synced"), "");
    assert_eq!(found("each-write"), "stays");
    assert_eq!(fs::metadata(root.join("log")).unwrap().len(), 6);
    assert_eq!(disk.lose_power().unwrap(), 0);

    // It goes on as before.
    fs::write(root.join("log"), "new").unwrap();
    assert_eq!(found("log"), "new");
}

/// The kernel writes such changes when it finds the time.
#[test]
fn what_a_program_changed_in_mapped_memory_is_lost_too() {
    if !tools::has(&["python3"]) {
        return;
    }
    let before = |root: &Path| fs::write(root.join("mapped"), vec![b'a'; 8192]).unwrap();
    let Some((folder, disk)) = disk(before) else {
        return;
    };
    let script = "
import mmap, os
file = open('mapped', 'r+b')
memory = mmap.mmap(file.fileno(), 0)
memory[0:6] = b'synced'
memory.flush()
memory[5000:5004] = b'lost'
os.kill(os.getpid(), 9)
";
    let mut python = Command::new("python3");
    python.args(["-c", script]).current_dir(folder.path());
    assert!(!python.status().expect("python3 is installed").success());
    let path = folder.path().join("mapped");
    assert_eq!(&fs::read(&path).unwrap()[5000..5004], b"lost");
    disk.lose_power().unwrap();
    let found = fs::read(&path).unwrap();
    assert_eq!(&found[..7], b"synceda");
    assert_eq!(&found[5000..5004], b"aaaa");
}

#[test]
fn each_trouble_is_met_by_what_it_concerns_and_ends() {
    let before = |root: &Path| fs::write(root.join("file"), "content").unwrap();
    let Some((folder, disk)) = disk(before) else {
        return;
    };
    let path = folder.path().join("file");
    let mut file = OpenOptions::new().append(true).open(&path).unwrap();

    disk.set_trouble(Trouble::Full);
    let full = |result: std::io::Result<()>| {
        assert_eq!(result.unwrap_err().kind(), ErrorKind::StorageFull);
    };
    full(file.write_all(b"more"));
    full(fs::write(folder.path().join("new"), ""));
    full(fs::create_dir(folder.path().join("folder")));
    // In place there is room.
    let inside = OpenOptions::new().write(true).open(&path).unwrap();
    inside.write_all_at(b"C", 0).unwrap();
    assert_eq!(disk.met(), 3);
    assert_eq!(disk.probe().unwrap_err().kind(), ErrorKind::StorageFull);

    disk.set_trouble(Trouble::Errors);
    file.write_all(b"more").unwrap();
    assert_eq!(file.sync_data().unwrap_err().raw_os_error(), Some(5));
    assert_eq!(disk.met(), 1);

    let long = Duration::from_millis(60);
    disk.set_trouble(Trouble::Slow(long));
    let start = Instant::now();
    file.sync_data().unwrap();
    assert!(start.elapsed() >= long);
    assert_eq!(disk.met(), 1);

    assert!(disk.probe().unwrap() >= long);

    disk.set_trouble(Trouble::None);
    file.sync_data().unwrap();
    disk.probe().unwrap();
    disk.lose_power().unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"Contentmore");
}

#[test]
fn bits_that_were_turned_over_are_read_at_once() {
    let before = |root: &Path| fs::write(root.join("file"), vec![b'a'; 10_000]).unwrap();
    let Some((folder, disk)) = disk(before) else {
        return;
    };
    let read = || fs::read(folder.path().join("file")).unwrap();
    let wrong = || read().iter().filter(|byte| **byte != b'a').count();
    assert_eq!(wrong(), 0);
    let flips = disk.corrupt(1, 2).unwrap();
    assert_eq!((flips.len(), wrong()), (2, 2));
    disk.repair(&flips).unwrap();
    assert_eq!(wrong(), 0);
}

#[test]
fn what_waits_for_a_disk_that_hangs_goes_on_when_it_is_well() {
    let Some((_folder, disk)) = disk(|_| ()) else {
        return;
    };
    let long = Duration::from_secs(120);
    disk.set_trouble(Trouble::Slow(long));
    std::thread::scope(|scope| {
        let probe = scope.spawn(|| disk.probe());
        while disk.met() == 0 && !probe.is_finished() {
            std::thread::sleep(Duration::from_millis(10));
        }
        assert!(!probe.is_finished());
        disk.set_trouble(Trouble::None);
        assert!(probe.join().unwrap().unwrap() < long);
    });
}
