//! Crash points as programs and a controller see them.

use super::disk;
use faultfs::{Disk, Freeze, PointAction};
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

fn arm(disk: &Disk, points: &[&str]) {
    disk.arm(&Vec::from_iter(
        points.iter().map(|name| name.parse().unwrap()),
    ));
}

fn until<T>(mut condition: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(Instant::now() < deadline, "the condition never held");
        thread::sleep(Duration::from_millis(1));
    }
}

fn await_freeze(disk: &Disk) -> Freeze {
    until(|| disk.frozen())
}

/// Waits until a request has arrived at a point.
fn await_request(disk: &Disk, point: &str) {
    until(|| disk.points().remove(&point.parse().unwrap()));
}

/// Starts a shell script, which gets the disk's root as `$0`.
fn script(root: &Path, text: &str) -> Child {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", text]).arg(root).spawn().unwrap()
}

#[test]
fn every_operation_that_changes_the_disk_is_a_point() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    let path = |name: &str| dir.path().join(name);
    fs::create_dir(path("snap")).unwrap();
    let mut file = File::create(path("snap/17.tmp")).unwrap();
    fallocate(&file, FallocateFlags::empty(), 0, 10).unwrap();
    file.write_all(&vec![1; 3 << 20]).unwrap();
    file.set_len(5).unwrap();
    super::calls::set_xattr(&path("snap/17.tmp"), b"checksum");
    let temporary = super::calls::temporary(dir.path(), b"new");
    super::calls::link(&temporary, &path("manifest"));
    temporary.sync_all().unwrap();
    fs::rename(path("snap/17.tmp"), path("snap/17.db")).unwrap();
    file.sync_all().unwrap();
    fs::hard_link(path("snap/17.db"), path("current")).unwrap();
    fs::remove_file(path("snap/17.db")).unwrap();
    fs::remove_dir(path("snap")).unwrap();
    File::open(path("")).unwrap().sync_all().unwrap();
    disk.probe().unwrap();

    let operations = [
        "mkdir snap",
        "create snap/*.tmp",
        "fallocate snap/*.tmp",
        "write snap/*.tmp",
        "truncate snap/*.tmp",
        "xattr snap/*.tmp",
        "write (tmpfile)",
        "link (tmpfile) -> manifest",
        "sync manifest",
        "rename snap/*.tmp -> snap/*.db",
        "sync snap/*.db",
        "link snap/*.db -> current",
        "unlink snap/*.db",
        "rmdir snap",
        "sync-dir .",
    ];
    let sides = |operation| ["before", "after"].map(|side| format!("{side} {operation}"));
    let mut expected = Vec::from_iter(operations.into_iter().flat_map(sides));
    let mut seen = Vec::from_iter(disk.points().into_keys().map(String::from));
    expected.sort();
    seen.sort();
    assert_eq!(seen, expected);
}

#[test]
fn an_added_sync_saves_only_the_writes_that_have_returned() {
    for (point, expected) in [("after write log", "old"), ("before create next", "oldnew")] {
        let Some((dir, disk)) = disk(|_| ()) else {
            return;
        };
        let root = dir.path();
        disk.add_syncs(&["after write log".parse().unwrap()]);
        fs::write(root.join("log"), "old").unwrap();
        arm(&disk, &[point]);
        let mut writer = script(root, "printf new >>$0/log; : >$0/next");
        await_freeze(&disk);
        disk.act(PointAction::Crash);
        writer.kill().unwrap();
        writer.wait().unwrap();
        disk.act(PointAction::Resume);
        disk.lose_power().unwrap();
        assert_eq!(fs::read_to_string(root.join("log")).unwrap(), expected);
    }
}

#[test]
fn a_caller_that_is_killed_at_a_point_dies_there_and_no_later_operation_arrives() {
    for (side, exists) in [("before", false), ("after", true)] {
        let prepare = |root: &Path| fs::create_dir(root.join("other")).unwrap();
        let Some((dir, disk)) = disk(prepare) else {
            return;
        };
        let root = dir.path();
        // The kernel locks a directory while it creates a file there, which would block the lookup.
        assert!(root.join("other").exists());
        arm(
            &disk,
            &["after rmdir never", &format!("{side} create log*")],
        );
        let mut first = script(root, ": >$0/one; : >$0/log7; : >$0/two");
        let freeze = await_freeze(&disk);
        assert_eq!(freeze.operation, "create log7");
        assert_eq!(freeze.recent_operations[0], "create one");
        let mut second = script(root, ": >$0/other/late");
        await_request(&disk, "before create other/late");

        disk.act(PointAction::Crash);
        for process in [&mut first, &mut second] {
            process.kill().unwrap();
            process.wait().unwrap();
        }
        disk.act(PointAction::Resume);
        assert_eq!(root.join("log7").exists(), exists);
        assert!(!root.join("two").exists() && !root.join("other/late").exists());
    }
}

#[test]
fn an_action_hits_only_the_operation_at_the_point() {
    for (action, errno) in [
        (PointAction::Resume, None),
        (PointAction::Delay(Duration::from_millis(10)), None),
        (PointAction::IoError, Some(libc::EIO)),
        (PointAction::NoSpace, Some(libc::ENOSPC)),
    ] {
        let Some((dir, disk)) = disk(|root| fs::write(root.join("old"), "text").unwrap()) else {
            return;
        };
        let (old, log) = (dir.path().join("old"), dir.path().join("log"));
        let mut file = File::create(&log).unwrap();
        arm(&disk, &["before unlink old"]);
        thread::scope(|scope| {
            let unlink = scope.spawn(|| fs::remove_file(&old));
            await_freeze(&disk);
            let write = scope.spawn(|| file.write_all(b"held"));
            await_request(&disk, "before write log");
            disk.act(action);
            write.join().unwrap().unwrap();
            let error = unlink.join().unwrap().err();
            assert_eq!(error.and_then(|error| error.raw_os_error()), errno);
        });
        assert_eq!(fs::read(&log).unwrap(), b"held");
        assert_eq!(fs::remove_file(&old).is_ok(), errno.is_some());
    }
}

#[test]
fn a_delayed_operation_waits_for_its_release_while_others_go_on() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    let [mut held, mut other] =
        ["held", "other"].map(|name| File::create(dir.path().join(name)).unwrap());
    arm(&disk, &["before write held"]);
    thread::scope(|scope| {
        let write = scope.spawn(|| held.write_all(b"late"));
        await_freeze(&disk);
        disk.act(PointAction::Delay(Duration::from_secs(3_600)));
        disk.act(PointAction::Resume);
        other.write_all(b"meanwhile").unwrap();
        other.sync_all().unwrap();
        let was_held = !write.is_finished();
        disk.act(PointAction::Release);
        write.join().unwrap().unwrap();
        assert!(was_held);
    });
    assert_eq!(fs::read(dir.path().join("held")).unwrap(), b"late");
}

#[test]
fn a_sync_that_fails_at_a_point_drops_its_data() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    let path = dir.path().join("log");
    let mut file = File::create(&path).unwrap();
    file.write_all(b"text").unwrap();
    arm(&disk, &["before sync log"]);
    thread::scope(|scope| {
        let sync = scope.spawn(|| file.sync_all());
        await_freeze(&disk);
        disk.act(PointAction::IoError);
        sync.join().unwrap().unwrap_err();
    });
    file.sync_all().unwrap();
    disk.lose_power().unwrap();
    assert_eq!(fs::read(&path).unwrap(), [0; 4]);
}

#[test]
fn a_disk_that_is_armed_with_all_but_the_known_points_freezes_at_a_new_one() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    let known = r#"cd "$0" && rm -f closed && echo text > closed"#;
    assert!(script(dir.path(), known).wait().unwrap().success());
    assert!(script(dir.path(), known).wait().unwrap().success());
    disk.arm_all_except(&Vec::from_iter(disk.points().into_keys()));
    let mut shell = script(dir.path(), &format!("{known} && mv closed moved"));
    assert_eq!(
        await_freeze(&disk).point.to_string(),
        "before rename closed -> moved"
    );
    // The kernel releases a closed file a moment later.
    until(|| (disk.unsynced_files() == [("closed".to_owned(), false)]).then_some(()));
    disk.act(PointAction::Resume);
    assert!(shell.wait().unwrap().success());
}

#[test]
fn skipped_passes_of_a_point_are_let_through() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    disk.skip(2);
    arm(&disk, &["before create *"]);
    let mut shell = script(dir.path(), r#"cd "$0" && : > 1 && : > 2 && : > 3 && : > 4"#);
    assert_eq!(await_freeze(&disk).operation, "create 3");
    disk.act(PointAction::Resume);
    assert!(shell.wait().unwrap().success());
}
