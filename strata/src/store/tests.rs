use super::*;
use crate::api::KvOp;
use crate::checkpoint::chain::{Mode, plan};
use crate::checkpoint::{Captured, RetentionPolicy};
use crate::disk::SimDisk;
use crate::machine::{Command, Machine};
use crate::types::{Entry, EntryKind, HardState};

const OWNER: ServerId = ServerId(3);

fn start_as(server: ServerId, disk: &SimDisk) -> Result<Recovered, StoreError> {
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    open(
        server,
        &Layout::default(),
        Arc::new(disk.clone()),
        Segments::with_size(2_000),
        0,
        policy,
        1,
    )?
    .load()
}

fn start(disk: &SimDisk) -> Result<Recovered, StoreError> {
    start_as(OWNER, disk)
}

#[test]
fn a_sharded_directory_recovers_with_its_layout() {
    let disk = SimDisk::new();
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    let open = |shards| {
        let layout = Layout::even(shards).unwrap();
        let (disk, segments) = (Arc::new(disk.clone()), Segments::with_size(2_000));
        open(OWNER, &layout, disk, segments, 0, policy, 1)?.load_shards()
    };
    let mut recovered = open(3).unwrap();
    let mut machines = vec![Machine::new(); 3];
    for at in 1..=30 {
        for (shard_index, machine) in machines.iter_mut().enumerate() {
            // Each shard gets a different number of entries, so that the shards can be distinguished.
            if at > 10 * (shard_index as u64 + 1) {
                continue;
            }
            let entry = Entry {
                term: 1,
                index: at,
                kind: EntryKind::Command,
                data: put(at).encode().into(),
            };
            let state = HardState {
                term: 1,
                vote: None,
                commit: at,
            };
            let (log, shard) = (&mut recovered.log, ShardId(shard_index as u16));
            log.append(shard, None, &[entry], Some(state), at).unwrap();
            log.sync().unwrap();
            machine.apply(at, &put(at));
            if at == 15 {
                let captured = Captured::state(machine.capture());
                let meta = SnapshotMeta {
                    index: at,
                    term: 1,
                    ..SnapshotMeta::default()
                };
                let plan = plan(Mode::Full, &[], 1, 1);
                let checkpoints = &mut recovered.shards[shard_index].checkpoints;
                checkpoints.write(&meta, &captured, plan, at, None).unwrap();
                log.release(shard, at + 1, 0);
                log.remove_released().unwrap();
            }
        }
    }
    drop(recovered);
    let again = open(3).unwrap();
    let found = again.shards.iter().map(|shard| {
        let entries = shard.restored.entries.last();
        (
            shard.loaded.machine.applied(),
            entries.map(|entry| entry.index),
        )
    });
    assert_eq!(
        found.collect::<Vec<_>>(),
        [(0, Some(10)), (15, Some(20)), (15, Some(30))]
    );
    for shards in [1, 2, 4] {
        let error = open(shards)
            .err()
            .expect("the directory has three shards")
            .to_string();
        assert!(error.contains("it has 3 shards"), "{error}");
    }
    open(3).unwrap();
}

fn put(at: u64) -> Command {
    Command {
        origin: None,
        session: None,
        op: KvOp::Put {
            // Many keys first, then a single key, which gives a full checkpoint followed by an incremental one.
            key: format!("k{}", at.min(40)),
            value: format!("{at} {}", "x".repeat(400)),
        },
    }
}

/// Creates a data directory with entries 1 to 100 in several segments, and checkpoints at 40 and 80.
fn data_dir() -> SimDisk {
    let disk = SimDisk::new();
    let mut recovered = start(&disk).unwrap();
    let mut machine = Machine::new();
    for at in 1..=100u64 {
        let entry = Entry {
            term: 1,
            index: at,
            kind: EntryKind::Command,
            data: put(at).encode().into(),
        };
        let state = HardState {
            term: 1,
            vote: None,
            commit: at,
        };
        let log = &mut recovered.log;
        log.append(ShardId(0), None, &[entry], Some(state), at)
            .unwrap();
        log.sync().unwrap();
        machine.apply(at, &put(at));
        if at % 40 == 0 {
            let checkpoints = &mut recovered.checkpoints;
            let counters = *machine.counters();
            let chain = checkpoints.manifest().chain();
            let plan = plan(Mode::Levels, &chain, counters.bytes, counters.changed_bytes);
            let captured = Captured::state(machine.capture());
            machine.mark_captured();
            let meta = SnapshotMeta {
                index: at,
                term: 1,
                ..SnapshotMeta::default()
            };
            checkpoints.write(&meta, &captured, plan, at, None).unwrap();
            log.remove_before(at - 10, 0).unwrap();
        }
    }
    disk
}

/// Returns the name and contents of every file.
fn content(disk: &SimDisk) -> Vec<(String, Vec<u8>)> {
    let mut all = Vec::new();
    for directory in ["", "checkpoint", "log", "archive"] {
        for file in disk.list(directory).unwrap() {
            let name = format!("{directory}/{file}")
                .trim_start_matches('/')
                .to_owned();
            let file = disk.open(&name).unwrap();
            let mut bytes = vec![0; file.length().unwrap() as usize];
            file.read_at(0, &mut bytes).unwrap();
            all.push((name, bytes));
        }
    }
    all
}

fn last_segment(disk: &SimDisk) -> String {
    let files = disk.list(log::DIR).unwrap();
    format!("{}/{}", log::DIR, files.last().unwrap())
}

#[track_caller]
fn assert_rejected(disk: &SimDisk, expected: &str) {
    let before = content(disk);
    let error = start(disk).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
    assert!(content(disk) == before, "{error}: but files were changed");
}

#[test]
fn a_directory_without_a_valid_manifest_is_rejected_unchanged() {
    let intact = data_dir();
    assert!(intact.list("checkpoint").unwrap().len() > 1);
    let gone = intact.fork();
    gone.remove("MANIFEST").unwrap();
    assert_rejected(&gone, "MANIFEST: missing, though there is checkpoint/F-");

    let log_only = intact.fork();
    log_only.remove("MANIFEST").unwrap();
    for file in log_only.list("checkpoint").unwrap() {
        log_only.remove(&format!("checkpoint/{file}")).unwrap();
    }
    assert_rejected(&log_only, "MANIFEST: missing, though there is log/");

    let broken = intact.fork();
    assert!(broken.corrupt("MANIFEST", 20));
    assert_rejected(&broken, "MANIFEST: corrupt at byte 0: the checksum differs");

    let emptied = intact.fork();
    emptied.create("MANIFEST").unwrap();
    assert_rejected(&emptied, "MANIFEST: corrupt at byte 0: no checksum");

    let newer = intact.fork();
    let json = r#"{"version":9,"slots":["something new"]}"#;
    crate::disk::line::replace(&newer, "MANIFEST", json, true).unwrap();
    assert_rejected(&newer, "unsupported version 9 (supported: 2 to 3)");
}

#[test]
fn an_old_manifest_beside_a_newer_state_removes_nothing() {
    let intact = data_dir();
    let manifest = intact.open("MANIFEST").unwrap();
    let mut bytes = vec![0; manifest.length().unwrap() as usize];
    manifest.read_at(0, &mut bytes).unwrap();
    let json = std::str::from_utf8(&bytes).unwrap().lines().next().unwrap();
    // Roll the manifest back to before the last checkpoint.
    let mut old: Manifest = serde_json::from_str(json).unwrap();
    let newest = old.files.pop().unwrap();
    old.write(&intact).unwrap();
    let error = start(&intact).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("entries between are missing"), "{error}");
    assert!(intact.open(&newest.name).is_ok());
}

#[test]
fn partial_files_are_removed_and_foreign_files_are_kept() {
    let disk = data_dir();
    disk.create("checkpoint/F-000000000000-000000000090-0badcafe.ckp")
        .unwrap();
    disk.create("checkpoint/notes.txt").unwrap();
    start(&disk).unwrap();
    let files = disk.list("checkpoint").unwrap();
    assert!(
        !files.iter().any(|file| file.contains("0badcafe")),
        "{files:?}"
    );
    assert!(files.contains(&"notes.txt".to_owned()));
}

#[test]
fn a_directory_records_its_owner_on_first_start() {
    let disk = data_dir();
    let before = content(&disk);
    let refused = start_as(ServerId(2), &disk)
        .map(|_| ())
        .unwrap_err()
        .to_string();
    assert!(
        refused.starts_with("it belongs to server 3, and this is server 2"),
        "{refused}"
    );
    assert!(content(&disk) == before);
    // A directory from an earlier version has no owner, so the first server that starts on it claims it.
    disk.remove(owner::NAME).unwrap();
    start_as(ServerId(2), &disk).unwrap();
    assert!(start(&disk).is_err());
    assert!(disk.corrupt(owner::NAME, 12));
    let broken = start_as(ServerId(2), &disk).map(|_| ()).unwrap_err();
    assert!(
        broken.to_string().starts_with("SERVER: corrupt"),
        "{broken}"
    );
}

#[test]
fn a_lost_log_tail_is_detected() {
    let intact = data_dir();
    let last = last_segment(&intact);
    let removed = intact.fork();
    removed.remove(&last).unwrap();
    assert_log_loss_detected(&removed, &format!("{last}: missing"));
    let emptied = intact.fork();
    emptied.create(&last).unwrap();
    assert_log_loss_detected(&emptied, &format!("{last}: ends at byte 0"));
    let all = intact.fork();
    for file in all.list(log::DIR).unwrap() {
        all.remove(&format!("{}/{file}", log::DIR)).unwrap();
    }
    assert_rejected(&all, "all log segments are missing");
    // A directory from an earlier version has neither an owner nor a record of where the log ended.
    all.remove(owner::NAME).unwrap();
    all.remove(log::REACH).unwrap();
    assert_rejected(&all, "all log segments are missing");
}

/// Asserts that startup fails with the expected error and leaves the list of segments unchanged.
#[track_caller]
fn assert_log_loss_detected(disk: &SimDisk, expected: &str) {
    let segments = disk.list(log::DIR).unwrap();
    let error = start(disk).map(|_| ()).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
    assert_eq!(disk.list(log::DIR).unwrap(), segments);
}
