//! Checks that data directories written by released versions still open. `data_dirs/README.md` describes how they were
//! created.

use crate::servers::{Server, free_address, strata, until};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use strata::api::KvOp;
use strata::checkpoint::chain::Mode;
use strata::checkpoint::{Policy, RetentionPolicy};
use strata::disk::RealDisk;
use strata::log::Segments;
use strata::machine::{Applied, Command};
use strata::offline::{self, Point};
use strata::shards::Layout;
use strata::store::{self, Recovered, owner};
use strata::types::{Entry, EntryKind, ServerId};

/// Serializes the tests, because a child process holds this process's file locks between fork and exec.
fn serialize_tests() -> MutexGuard<'static, ()> {
    static SERIAL: Mutex<()> = Mutex::new(());
    SERIAL
        .lock()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// Makes a writable copy of a stored data directory.
fn copy(name: &str, into: &Path) -> PathBuf {
    fn copy_all(from: &Path, to: &Path) {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap() {
            let from = entry.unwrap().path();
            let to = to.join(from.file_name().unwrap());
            if from.is_dir() {
                copy_all(&from, &to);
            } else {
                fs::copy(&from, &to).unwrap();
            }
        }
    }
    let to = into.join(name);
    copy_all(
        &Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/strata/data_dirs")
            .join(name),
        &to,
    );
    to
}

fn open(directory: &Path, server: u64) -> Recovered {
    // The tests of other modules start programs too, whose processes may briefly hold the lock of a directory that was just closed.
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    let disk = loop {
        match RealDisk::open_exclusive(directory) {
            Err(error)
                if error.kind() == std::io::ErrorKind::ResourceBusy
                    && std::time::Instant::now() < deadline =>
            {
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
            opened => break Arc::new(opened.unwrap()),
        }
    };
    let segments = Segments {
        archive: true,
        ..Segments::with_size(1 << 20)
    };
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    let opened = store::open(
        ServerId(server),
        &Layout::default(),
        disk,
        segments,
        0,
        policy,
        2,
    )
    .unwrap();
    opened.load().unwrap()
}

#[test]
fn increments_archive_and_log_give_the_state_that_was_acknowledged() {
    let _turn = serialize_tests();
    for name in ["alone1", "8ebd162/alone1"] {
        assert_opens(name);
    }
}

fn assert_opens(name: &str) {
    let dir = tempfile::tempdir().unwrap();
    let directory = copy(name, dir.path());
    for finding in offline::verify(&offline::open(&directory).unwrap(), 1).unwrap() {
        assert!(finding.state.is_ok(), "{finding:?}");
    }
    for start in 1..=2 {
        let recovered = open(&directory, 1);
        assert_eq!(recovered.checkpoints.manifest().chain().len(), 3);
        let mut machine = recovered.loaded.machine;
        assert_eq!(
            (machine.applied(), machine.keys()),
            (56, 50),
            "start {start}"
        );
        let after: Vec<&Entry> = recovered
            .restored
            .entries
            .iter()
            .filter(|entry| entry.index > 56)
            .collect();
        assert_eq!(after.len(), 3);
        let mut last = None;
        for entry in after {
            assert_eq!(entry.kind, EntryKind::Command);
            let command = Command::decode(&entry.data).unwrap();
            last = Some((machine.apply(entry.index, &command), command));
        }
        let given = vec![Some("42".into()), Some(format!("13{:0300}", 0))];
        let (applied, command) = last.unwrap();
        assert_eq!(applied, Applied::Steps { index: 59, given });
        assert!(matches!(command.op, KvOp::Txn(_)));
        let get = |key| machine.get(key).map(|value| value.into_owned());
        assert_eq!(get("k10").as_deref(), Some("changed"));
        assert_eq!(get("k11"), None);
        assert_eq!(get("k59"), Some(format!("59{:0300}", 0)));
        assert_eq!(
            (get("list"), get("sum")),
            (Some("1 ".into()), Some("42".into()))
        );
    }
    let owner = owner::read(&offline::open(&directory).unwrap()).unwrap();
    assert_eq!(owner, Some(ServerId(1)));

    // The archive reaches back to before the last checkpoints.
    let past = dir.path().join("past");
    let restored = offline::restore_dir(&directory, &past, Point::Index(54), 1).unwrap();
    assert_eq!((restored.checkpoint, restored.replayed), (53, 1));
    let machine = open(&past, 9).loaded.machine;
    assert!(machine.get("k11").is_some());
}

#[test]
fn a_cluster_continues_from_old_directories_and_has_an_id() {
    let _turn = serialize_tests();
    for release in ["", "8ebd162/"] {
        assert_continues(release);
    }
}

fn assert_continues(release: &str) {
    let dir = tempfile::tempdir().unwrap();
    let peers = [(); 3].map(|()| free_address());
    let directories = [1, 2, 3].map(|id| copy(&format!("{release}three{id}"), dir.path()));
    let start = |id: usize| Server::start(id as u64, &directories[id - 1], &peers);
    let mut name = None;
    for _ in 0..2 {
        let servers = [1, 2, 3].map(start);
        for server in &servers {
            for key in ["a1", "a5", "last"] {
                assert!(server.get(key).is_some(), "{key}");
            }
            let known = server.cluster();
            assert_eq!(*name.get_or_insert(known.clone()), known);
        }
    }
}

#[test]
fn shards_continue_from_an_old_directory_and_an_old_archive() {
    let _turn = serialize_tests();
    let dir = tempfile::tempdir().unwrap();
    let retained = copy("8ebd162/shards1", dir.path());
    let archive = copy("8ebd162/archive", dir.path());
    let restored = dir.path().join("restored");
    let status = strata(&["restore", "--from"])
        .arg(archive)
        .arg("--out")
        .arg(&restored)
        .status();
    assert!(status.unwrap().success());
    for (directory, list) in [(retained, Some("1 ")), (restored, None)] {
        let peers = [free_address()];
        let server = Server::start_with(1, &directory, &peers, &["--shards", "2"]);
        until("the server responds", || server.get("k39"));
        assert_eq!(server.get("k10").as_deref(), Some("changed"));
        assert_eq!(server.get("k11"), None);
        assert_eq!(
            server.get("list").as_deref(),
            list,
            "{}",
            directory.display()
        );
    }
}

#[test]
fn merged_log_objects_and_a_named_restore_point_are_restored() {
    let _turn = serialize_tests();
    let dir = tempfile::tempdir().unwrap();
    let archive = copy("7a924fa/archive", dir.path());
    // A restore contacts the archived addresses to check that the cluster is down, so replace the original port with
    // one that this test owns.
    let cluster = "1605eb4cf30ffc3f";
    let servers = archive.join(cluster).join("servers");
    let addresses = fs::read_to_string(&servers).unwrap();
    let addresses = addresses.replace("127.0.0.1:7811", &free_address().to_string());
    fs::write(servers, addresses).unwrap();
    let archive = archive.to_str().unwrap();
    let run = |arguments: &[&str]| {
        let output = strata(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let verified = run(&["archive", "verify", archive]);
    assert!(
        verified.contains("259 objects, up to entry 515"),
        "{verified}"
    );
    let listed = run(&["archive", "ls", archive]);
    assert!(listed.contains("after-100: index 101"), "{listed}");

    for (target, appends) in [
        (&["--point", "after-100"][..], 100),
        // Inside the merged object, after it, and after the last checkpoint.
        (&["--cluster", cluster, "--to", "201"], 200),
        (&["--cluster", cluster, "--to", "301"], 300),
        (&["--cluster", cluster], 513),
    ] {
        let restored = dir.path().join(format!("restored-{appends}"));
        let restore = [
            "restore",
            "--from",
            archive,
            "--out",
            restored.to_str().unwrap(),
        ];
        run(&[&restore, target].concat());
        let server = Server::start(1, &restored, &[free_address()]);
        let list: String = (1..=appends).map(|n| format!("{n} ")).collect();
        assert_eq!(server.get("list"), Some(list), "{target:?}");
    }

    run(&["archive", "release", archive, "after-100"]);
    assert!(!run(&["archive", "ls", archive]).contains("after-100"));
}
