//! Tests the disk as programs see it, in a private mount namespace.

#[path = "disk/calls.rs"]
mod calls;
#[path = "disk/kernel/mod.rs"]
mod kernel;
#[path = "disk/limitations.rs"]
mod limitations;
#[path = "disk/metadata.rs"]
mod metadata;
#[path = "disk/model.rs"]
mod model;
#[path = "disk/names.rs"]
mod names;
#[path = "disk/points.rs"]
mod points;
#[path = "../../../harness/tests/tools/mod.rs"]
mod tools;

use faultfs::{Disk, DiskFault};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Mounts a disk in a new mount namespace for this thread, over a directory that `prepare` has filled. Returns `None`
/// if this user cannot mount.
fn disk(prepare: impl FnOnce(&Path)) -> Option<(TempDir, Disk)> {
    let why_not = if nix::unistd::geteuid().is_root() {
        faultfs::unavailable()
    } else {
        Some("only root may mount".into())
    };
    if let Some(why_not) = why_not {
        tools::skip(&why_not);
        return None;
    }
    unshare(CloneFlags::CLONE_NEWNS).unwrap();
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    let nothing = None::<&str>;
    mount(nothing, "/", nothing, private, nothing).unwrap();
    let dir = tempfile::tempdir().unwrap();
    prepare(dir.path());
    let disk = Disk::mount(dir.path()).unwrap();
    Some((dir, disk))
}

#[test]
fn the_mount_behaves_like_its_backing_directory() {
    let populate = |root: &Path| {
        fs::create_dir(root.join("old")).unwrap();
        fs::write(root.join("old/file"), "text").unwrap();
    };
    let Some((dir, disk)) = disk(populate) else {
        return;
    };
    let root = dir.path();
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

    // An open file stays readable after it is unlinked, and after another file takes its name.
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
fn a_power_loss_discards_only_unsynced_data() {
    let populate = |root: &Path| fs::write(root.join("old"), "as it was").unwrap();
    let Some((dir, disk)) = disk(populate) else {
        return;
    };
    let root = dir.path();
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

    // The disk still works afterwards.
    fs::write(root.join("log"), "new").unwrap();
    assert_eq!(found("log"), "new");
}

/// The kernel flushes such changes at a time of its own choosing.
#[test]
fn changes_to_mapped_memory_are_lost_too() {
    if !tools::has(&["python3"]) {
        return;
    }
    let populate = |root: &Path| fs::write(root.join("mapped"), vec![b'a'; 8192]).unwrap();
    let Some((dir, disk)) = disk(populate) else {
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
    python.args(["-c", script]).current_dir(dir.path());
    assert!(!python.status().expect("python3 is installed").success());
    let path = dir.path().join("mapped");
    assert_eq!(&fs::read(&path).unwrap()[5000..5004], b"lost");
    disk.lose_power().unwrap();
    let found = fs::read(&path).unwrap();
    assert_eq!(&found[..7], b"synceda");
    assert_eq!(&found[5000..5004], b"aaaa");
}

#[test]
fn each_fault_affects_its_operations_until_it_is_cleared() {
    let populate = |root: &Path| fs::write(root.join("file"), "content").unwrap();
    let Some((dir, disk)) = disk(populate) else {
        return;
    };
    let path = dir.path().join("file");
    let mut file = OpenOptions::new().append(true).open(&path).unwrap();

    disk.set_fault(DiskFault::Full);
    let assert_full = |result: std::io::Result<()>| {
        assert_eq!(result.unwrap_err().kind(), ErrorKind::StorageFull);
    };
    assert_full(file.write_all(&[b'.'; 5000]));
    assert_eq!(
        file.metadata().unwrap().len(),
        4096,
        "a short write fills the last block"
    );
    file.set_len(7).unwrap();
    assert_full(fs::write(dir.path().join("new"), ""));
    assert_full(fs::create_dir(dir.path().join("folder")));
    // Overwriting in place needs no space.
    let overwriter = OpenOptions::new().write(true).open(&path).unwrap();
    overwriter.write_all_at(b"C", 0).unwrap();
    assert_eq!(disk.affected_requests(), 4);
    assert_eq!(disk.probe().unwrap_err().kind(), ErrorKind::StorageFull);

    disk.set_fault(DiskFault::Errors);
    file.write_all(b"more").unwrap();
    assert_eq!(file.sync_data().unwrap_err().raw_os_error(), Some(5));
    assert_eq!(disk.affected_requests(), 1);

    let slowdown = Duration::from_millis(60);
    disk.set_fault(DiskFault::Slow(slowdown));
    let start = Instant::now();
    file.sync_data().unwrap();
    assert!(start.elapsed() >= slowdown);
    assert_eq!(disk.affected_requests(), 1);

    assert!(disk.probe().unwrap() >= slowdown);

    disk.set_fault(DiskFault::None);
    // The failed sync has dropped these bytes.
    overwriter.write_all_at(b"Contentmore", 0).unwrap();
    file.sync_data().unwrap();
    disk.probe().unwrap();
    disk.lose_power().unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"Contentmore");
}

#[test]
fn flipped_bits_are_visible_immediately() {
    let populate = |root: &Path| fs::write(root.join("file"), vec![b'a'; 10_000]).unwrap();
    let Some((dir, disk)) = disk(populate) else {
        return;
    };
    let read = || fs::read(dir.path().join("file")).unwrap();
    let corrupt_bytes = || read().iter().filter(|byte| **byte != b'a').count();
    assert_eq!(corrupt_bytes(), 0);
    let flips = disk.corrupt(1, 2, &|_| true).unwrap();
    assert_eq!((flips.len(), corrupt_bytes()), (2, 2));
    disk.repair(&flips).unwrap();
    assert_eq!(corrupt_bytes(), 0);
}

#[test]
fn a_request_to_a_hung_disk_resumes_when_the_fault_is_cleared() {
    let Some((_dir, disk)) = disk(|_| ()) else {
        return;
    };
    let slowdown = Duration::from_secs(120);
    disk.set_fault(DiskFault::Slow(slowdown));
    std::thread::scope(|scope| {
        let probe = scope.spawn(|| disk.probe());
        while disk.affected_requests() == 0 && !probe.is_finished() {
            std::thread::sleep(Duration::from_millis(10));
        }
        assert!(!probe.is_finished());
        disk.set_fault(DiskFault::None);
        assert!(probe.join().unwrap().unwrap() < slowdown);
    });
}

/// Runs a shell script in `root`, and returns whether it succeeded.
fn shell(root: &Path, script: &str) -> bool {
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", script]).current_dir(root).output();
    output.unwrap().status.success()
}

#[test]
fn a_retried_sync_does_not_save_what_a_failed_one_dropped() {
    let Some((dir, disk)) = disk(|root| fs::write(root.join("log"), "old.").unwrap()) else {
        return;
    };
    let path = dir.path().join("log");
    let open = || OpenOptions::new().write(true).open(&path).unwrap();
    open().write_all_at(b"new.one.two.", 0).unwrap();
    disk.set_fault(DiskFault::Errors);
    // Another thread, with another descriptor, is still the same process.
    std::thread::scope(|scope| drop(scope.spawn(|| open().sync_data().unwrap_err())));
    disk.set_fault(DiskFault::None);
    File::open(&path).unwrap().sync_data().unwrap();
    open().write_all_at(b"two.end.", 8).unwrap();
    open().sync_data().unwrap();
    // Neither writeback nor a sync by another process helps.
    disk.set_writeback_delay(Duration::ZERO);
    assert!(shell(dir.path(), "sync log"));
    assert_eq!(fs::read(&path).unwrap(), b"new.one.two.end.");

    assert_eq!(disk.lose_power().unwrap(), 8);
    assert_eq!(fs::read(&path).unwrap(), b"old.\0\0\0\0two.end.");
}

#[test]
fn a_process_that_exits_at_a_failed_sync_leaves_dirty_data_to_its_successor() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let root = dir.path();
    disk.set_fault(DiskFault::Errors);
    for file in ["synced", "unsynced"] {
        assert!(!shell(root, &format!("printf one. > {file}; sync {file}")));
    }
    disk.set_fault(DiskFault::None);
    assert!(shell(
        root,
        "printf two. >> synced && sync synced && cat unsynced"
    ));
    disk.lose_power().unwrap();
    assert_eq!(fs::read(root.join("synced")).unwrap(), b"one.two.");
    assert_eq!(fs::read(root.join("unsynced")).unwrap(), b"");
}

#[test]
fn reading_the_file_again_after_a_failed_sync_counts_as_a_restart() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let path = dir.path().join("log");
    let mut log = File::create(&path).unwrap();
    disk.set_fault(DiskFault::Errors);
    log.write_all(b"one.").unwrap();
    log.sync_data().unwrap_err();
    let _ = fs::read(&path);
    log.write_all(b"two.").unwrap();
    log.sync_data().unwrap_err();
    disk.set_fault(DiskFault::None);
    log.sync_data().unwrap();
    assert_eq!(disk.lose_power().unwrap(), 0);
    assert_eq!(fs::read(&path).unwrap(), b"one.two.");
}

#[test]
fn no_part_of_dropped_data_survives_a_torn_power_loss_during_the_error() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let path = dir.path().join("log");
    disk.set_fault(DiskFault::Errors);
    let mut log = File::create(&path).unwrap();
    log.write_all(&[1; 20_000]).unwrap();
    log.sync_data().unwrap_err();
    drop(log);
    let tear = faultfs::TornWrite {
        seed: 1,
        sector_bytes: 512,
        reorders: true,
    };
    assert_eq!(disk.tear(tear).unwrap(), (20_000, 0));
    assert_eq!(fs::metadata(&path).unwrap().len(), 0);
}

#[test]
fn segments_of_one_log_tear_independently_and_repeatably() {
    let surviving_lengths = |seed| {
        let (dir, disk) = disk(|_| ())?;
        let segments = ["0001.wal", "0002.wal"].map(|name| dir.path().join(name));
        for segment in &segments {
            fs::write(segment, [1; 20_000]).unwrap();
        }
        let tear = faultfs::TornWrite {
            seed,
            sector_bytes: 512,
            reorders: false,
        };
        disk.tear(tear).unwrap();
        Some(segments.map(|segment| fs::metadata(segment).unwrap().len()))
    };
    let outcomes = || (0..12).map(surviving_lengths).collect::<Option<Vec<_>>>();
    let Some(lengths) = outcomes() else {
        return;
    };
    assert!(lengths.iter().any(|[first, second]| first < second));
    assert!(lengths.iter().any(|[first, second]| first > second));
    assert_eq!(outcomes(), Some(lengths));
}

#[test]
fn old_data_and_the_files_of_the_setup_survive_a_power_loss() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let path = |name: &str| dir.path().join(name);
    let mut journal = File::create(path("journal")).unwrap();
    // The kernel reports in the background that a file was closed, which may take longer than this setup.
    for attempt in 0..10 {
        fs::write(path("myid"), "1").unwrap();
        journal.write_all(b"header").unwrap();
        std::thread::sleep(Duration::from_millis(20 * attempt));
        disk.finish_setup();
        fs::write(path("young"), "lost").unwrap();
        disk.lose_power().unwrap();
        if !fs::read(path("myid")).unwrap().is_empty() {
            break;
        }
    }
    assert_eq!(fs::read(path("myid")).unwrap(), b"1");
    assert_eq!(fs::read(path("young")).unwrap(), b"");
    assert_eq!(fs::read(path("journal")).unwrap(), b"");

    let delay = Duration::from_millis(100);
    disk.set_writeback_delay(delay);
    let mut log = File::create(path("log")).unwrap();
    log.write_all(b"old").unwrap();
    std::thread::sleep(delay);
    log.write_all(b" young").unwrap();
    // Prevent writeback of the second write, however slowly this test runs.
    disk.set_writeback_delay(Duration::MAX);
    disk.lose_power().unwrap();
    assert_eq!(fs::read(path("log")).unwrap(), b"old");

    disk.set_writeback_delay(delay);
    fs::write(path("untouched"), "old").unwrap();
    std::thread::sleep(delay);
    assert_eq!(disk.lose_power().unwrap(), 0);
    assert_eq!(fs::read(path("untouched")).unwrap(), b"old");
}

#[test]
fn data_that_grows_old_after_writeback_has_stopped_is_lost() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let path = |name: &str| dir.path().join(name);
    let delay = Duration::from_millis(500);
    disk.set_writeback_delay(delay);
    fs::write(path("old"), "data").unwrap();
    std::thread::sleep(delay);
    let start = Instant::now();
    fs::write(path("young"), "data").unwrap();
    disk.stop_writeback();
    let was_young = start.elapsed() < delay;
    std::thread::sleep(delay);
    disk.lose_power().unwrap();
    assert_eq!(fs::read(path("old")).unwrap(), b"data");
    assert!(!was_young || fs::read(path("young")).unwrap().is_empty());
}

#[test]
fn a_sync_of_the_whole_disk_saves_mapped_memory() {
    let populate = |root: &Path| fs::write(root.join("mapped"), "aaaaa").unwrap();
    let Some((dir, disk)) = disk(populate).filter(|_| tools::has(&["python3"])) else {
        return;
    };
    let script = "
import mmap, sys
file = open('mapped', 'r+b')
memory = mmap.mmap(file.fileno(), 0)
memory[:] = b'saved'
print(flush=True)
sys.stdin.read()
memory[:] = b'later'
";
    let mut python = Command::new("python3");
    python.args(["-c", script]).current_dir(dir.path());
    python.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut python = python.spawn().unwrap();
    python.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let handle = disk.sync_handle();
    handle.flush_mapped_files();
    handle.sync(python.id()).unwrap();
    // This closes its input.
    assert!(python.wait().unwrap().success());
    disk.lose_power().unwrap();
    assert_eq!(fs::read(dir.path().join("mapped")).unwrap(), b"saved");
}

#[test]
fn a_file_that_the_server_keeps_mapped_is_not_part_of_the_setup() {
    let populate = |root: &Path| fs::write(root.join("mapped"), "aaaaa").unwrap();
    let Some((dir, disk)) = disk(populate).filter(|_| tools::has(&["python3"])) else {
        return;
    };
    let script = "
import mmap, sys
file = open('mapped', 'r+b')
memory = mmap.mmap(file.fileno(), 0)
memory[:] = b'setup'
print(flush=True)
sys.stdin.read()
memory[:] = b'later'
";
    let mut python = Command::new("python3");
    python.args(["-c", script]).current_dir(dir.path());
    let mut python = python
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    python.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    disk.finish_setup();
    assert!(python.wait().unwrap().success());
    disk.lose_power().unwrap();
    assert_eq!(fs::read(dir.path().join("mapped")).unwrap(), b"aaaaa");
}

#[test]
fn writes_into_reserved_space_succeed_on_a_full_disk() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    for mode in [FallocateFlags::empty(), FallocateFlags::FALLOC_FL_KEEP_SIZE] {
        disk.set_fault(DiskFault::None);
        let log = File::create(dir.path().join("log")).unwrap();
        fallocate(&log, mode, 0, 8192).unwrap();
        fallocate(&log, mode, 8192, 8192).unwrap();
        disk.set_fault(DiskFault::Full);
        log.write_all_at(&[1; 10_000], 0).unwrap();
        fallocate(&log, mode, 0, 16_384).unwrap();
        log.write_all_at(&[1; 6_384], 10_000).unwrap();
        log.sync_data().unwrap();

        let is_full_at =
            |offset| log.write_all_at(&[1], offset).unwrap_err().kind() == ErrorKind::StorageFull;
        assert!(is_full_at(16_384));
        assert!(fallocate(&log, mode, 16_384, 1).is_err());
        log.set_len(4096).unwrap();
        assert!(is_full_at(4096), "truncation releases the space");
    }
}

#[test]
fn a_hole_needs_no_space_until_it_is_written() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let log = File::create(dir.path().join("log")).unwrap();
    log.write_all_at(b"padding", 100_000).unwrap();
    disk.set_fault(DiskFault::Full);
    log.set_len(200_000).unwrap();
    for offset in [0, 150_000] {
        assert_eq!(
            log.write_at(b"x", offset).unwrap_err().kind(),
            ErrorKind::StorageFull
        );
    }
    log.write_all_at(b"again", 100_000).unwrap();
}

#[test]
fn a_synchronous_write_saves_only_its_own_pages() {
    let Some((dir, disk)) = disk(|root| fs::write(root.join("db"), [1; 8192]).unwrap()) else {
        return;
    };
    let path = dir.path().join("db");
    let mut options = OpenOptions::new();
    let pages = options.write(true).open(&path).unwrap();
    let header = options
        .custom_flags(nix::libc::O_DSYNC)
        .open(&path)
        .unwrap();
    for syncs in [false, true] {
        pages.write_all_at(&[2; 4096], 4096).unwrap();
        header.write_all_at(&[3; 100], 0).unwrap();
        if syncs {
            header.sync_data().unwrap();
        }
        disk.lose_power().unwrap();
        let found = fs::read(&path).unwrap();
        assert_eq!((found[0], found[4096]), (3, if syncs { 2 } else { 1 }));
    }
}

#[test]
fn only_data_count_as_activity() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    let counts = || (disk.activity().setup_bytes, disk.activity().data_bytes);
    write("myid", "1");
    disk.finish_setup();
    write("server.pid", "17");
    write("store.log", "text");
    disk.probe().unwrap();
    assert_eq!(counts(), (1, 0));
    let ignored = Vec::from_iter(disk.activity().ignored_files);
    assert_eq!(ignored, ["server.pid", "store.log"].map(Path::new));

    // Stores sync their data, but not their diagnostics.
    assert!(shell(dir.path(), "sync server.pid store.log"));
    write("table", "row");
    fs::remove_file(dir.path().join("table")).unwrap();
    disk.lose_power().unwrap();
    assert_eq!(counts(), (1, 7));
}

#[test]
fn a_program_that_survives_power_losses_appends_at_the_real_end_of_its_file() {
    let Some((dir, disk)) = disk(|_| ()) else {
        return;
    };
    let path = dir.path().join("notes");
    let mut options = OpenOptions::new();
    let mut notes = options.append(true).create(true).open(&path).unwrap();
    notes.write_all(b"synced ").unwrap();
    notes.sync_data().unwrap();
    notes.write_all(b"lost ").unwrap();
    disk.lose_power().unwrap();
    notes.write_all(b"later").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"synced later");

    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for write in 0..4_000 {
                // With pauses, some power losses find the file clean and a write on its way.
                if write >= 2_000 {
                    std::thread::sleep(Duration::from_micros(300));
                }
                // Writes during a power loss fail.
                let _ = notes.write_all(b"x");
            }
        });
        while !writer.is_finished() {
            disk.lose_power().unwrap();
            assert!(!fs::read(&path).unwrap().contains(&0));
        }
    });
    let cached = fs::read(&path).unwrap();
    drop((notes, disk));
    assert_eq!(fs::read(&path).unwrap(), cached);
}
