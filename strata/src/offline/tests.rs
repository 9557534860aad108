use super::restore::restore;
use super::*;
use crate::api::KvOp;
use crate::checkpoint::chain::{Mode, plan};
use crate::checkpoint::{Captured, Policy, RetentionPolicy};
use crate::disk::SimDisk;
use crate::log::{DeltaLog, Segments};
use crate::machine::{ChannelOp, Command, Machine, Message};
use crate::shards::Layout;
use crate::store;
use crate::types::{Entry, EntryKind, HardState, Index, ServerId, ShardId, SnapshotMeta};
use std::sync::Arc;

fn command(at: Index) -> Command {
    Command {
        origin: None,
        session: None,
        op: KvOp::Put {
            key: format!("k{:03}", at % 100),
            value: format!("{at} {}", "x".repeat(100)),
        },
    }
}

fn machine(index: Index) -> Machine {
    let mut machine = Machine::new();
    (1..=index).for_each(|at| drop(machine.apply(at, &command(at))));
    machine
}

/// Creates a data directory with a checkpoint every 50 entries up to 300, of which three are kept, and a log up to 330
/// that is committed up to 320. Entry n is written at second n.
fn directory(archive: bool) -> SimDisk {
    directory_with_clock(archive, |at| at * 1_000)
}

fn directory_with_clock(archive: bool, clock: fn(Index) -> u64) -> SimDisk {
    let disk = SimDisk::new();
    let shared = Arc::new(disk.clone());
    let segments = Segments {
        bytes: 4_000,
        millis: None,
        archive,
    };
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy {
            last: 3,
            ..RetentionPolicy::default()
        },
    };
    let opened = store::open(
        ServerId(1),
        &Layout::default(),
        shared,
        segments,
        0,
        policy,
        1,
    )
    .unwrap();
    let mut recovered = opened.load().unwrap();
    let (log, checkpoints): (&mut DeltaLog, _) = (&mut recovered.log, &mut recovered.checkpoints);
    let mut state = Machine::new();
    for at in 1..=330u64 {
        let entry = Entry {
            term: 1,
            index: at,
            kind: EntryKind::Command,
            data: command(at).encode().into(),
        };
        let hard_state = HardState {
            term: 1,
            vote: None,
            commit: at.min(320),
        };
        log.append(ShardId(0), None, &[entry], Some(hard_state), clock(at))
            .unwrap();
        if at > 300 {
            continue;
        }
        state.apply(at, &command(at));
        if at.is_multiple_of(50) {
            let counters = *state.counters();
            let chain = checkpoints.manifest().chain();
            let next = plan(Mode::Levels, &chain, counters.bytes, counters.changed_bytes);
            let captured = Captured::state(state.capture());
            state.mark_captured();
            let meta = SnapshotMeta {
                index: at,
                term: 1,
                ..SnapshotMeta::default()
            };
            checkpoints
                .write(&meta, &captured, next, clock(at), None)
                .unwrap();
            log.remove_before(at - 10, checkpoints.manifest().oldest())
                .unwrap();
        }
    }
    log.sync().unwrap();
    disk
}

fn restored(from: &SimDisk, point: Point) -> Result<Machine, OfflineError> {
    let into = SimDisk::new();
    let report = restore(from, Arc::new(into.clone()), point, 1)?;
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    let opened = store::open(
        ServerId(1),
        &Layout::default(),
        Arc::new(into),
        Segments::with_size(4_000),
        0,
        policy,
        1,
    )
    .unwrap();
    let recovered = opened.load().unwrap();
    assert_eq!(recovered.restored.snapshot.index, report.index);
    assert_ne!(recovered.restored.lineage, Default::default());
    Ok(recovered.loaded.machine)
}

#[test]
fn any_index_since_the_oldest_restore_point_is_restorable_if_the_log_is_archived() {
    let disk = directory(true);
    let oldest = Manifest::read(&disk).unwrap().oldest();
    for index in [oldest, oldest + 7, 250, 299, 300, 301, 320] {
        assert_eq!(
            restored(&disk, Point::Index(index)).unwrap(),
            machine(index)
        );
    }
    assert_eq!(restored(&disk, Point::Latest).unwrap(), machine(320));
    let time = Point::Time(277_500);
    assert_eq!(restored(&disk, time).unwrap(), machine(277));
}

#[test]
fn a_restore_by_time_ignores_a_clock_that_went_backwards() {
    let disk = directory_with_clock(true, |at| (if at > 280 { at - 120 } else { at }) * 1_000);
    assert_eq!(restored(&disk, Point::Time(277_500)).unwrap(), machine(277));
}

#[test]
fn an_impossible_restore_is_rejected_with_the_reason() {
    let disk = directory(false);
    let refused = |point| restored(&disk, point).unwrap_err().to_string();
    assert!(refused(Point::Index(325)).contains("not known to be committed"));
    assert!(
        refused(Point::Index(222)).contains("can't be reached"),
        "{}",
        refused(Point::Index(222))
    );
    assert!(refused(Point::Time(1_000)).contains("no retained state"));
    assert_eq!(restored(&disk, Point::Index(250)).unwrap(), machine(250));
    let occupied = restore(&disk, Arc::new(disk.clone()), Point::Latest, 1);
    assert!(
        occupied
            .unwrap_err()
            .to_string()
            .contains("already contains data")
    );
}

#[test]
fn a_directory_is_restored_into_once_and_has_no_owner() {
    let (from, into) = (directory(false), SimDisk::new());
    let restore_to = |point| restore(&from, Arc::new(into.clone()), point, 1);
    restore_to(Point::Latest).unwrap();
    for point in [Point::Latest, Point::Index(250)] {
        let error = restore_to(point).unwrap_err().to_string();
        assert!(
            error.contains("already contains data (MANIFEST)"),
            "{error}"
        );
    }
    let contents = inspect(&into).unwrap();
    assert_eq!((contents.server, contents.cluster), (None, None));
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    // Any server can start on a copy.
    for server in [1, 2].map(ServerId) {
        let copy = Arc::new(into.fork());
        let opened = store::open(
            server,
            &Layout::default(),
            copy,
            Segments::with_size(4_000),
            0,
            policy,
            1,
        )
        .unwrap();
        assert_eq!(opened.load().unwrap().loaded.machine, machine(320));
    }
}

#[test]
fn other_directories_are_neither_verified_nor_restored() {
    let empty = SimDisk::new();
    let other = SimDisk::new();
    other.create("letter.txt").unwrap();
    let no_manifest = directory(false);
    no_manifest.remove("MANIFEST").unwrap();
    for (disk, expected) in [
        (&empty, "not a strata data directory"),
        (&other, "not a strata data directory"),
        (
            &no_manifest,
            "MANIFEST: missing, though there is checkpoint/",
        ),
    ] {
        let inspected = inspect(disk).map(|_| ()).unwrap_err().to_string();
        let restored = restored(disk, Point::Latest).unwrap_err().to_string();
        let verified = match verify(disk, 1) {
            Err(error) => error.to_string(),
            Ok(findings) => findings
                .into_iter()
                .find_map(|finding| finding.state.err())
                .expect("something is wrong"),
        };
        for message in [inspected, restored, verified] {
            assert!(message.contains(expected), "{message}");
        }
    }
    let new = SimDisk::new();
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    store::open(
        ServerId(1),
        &Layout::default(),
        Arc::new(new.clone()),
        Segments::with_size(4_000),
        0,
        policy,
        1,
    )
    .unwrap();
    let nothing = restored(&new, Point::Latest).unwrap_err().to_string();
    assert!(nothing.contains("nothing to restore"), "{nothing}");
}

#[test]
fn a_lost_log_tail_is_detected_and_restoring_requires_an_explicit_index() {
    let disk = directory(false);
    let last = disk.list(log::DIR).unwrap().pop().unwrap();
    disk.remove(&format!("{}/{last}", log::DIR)).unwrap();
    let findings = verify(&disk, 1).unwrap();
    let failures: Vec<_> = findings
        .iter()
        .filter_map(|f| f.state.as_ref().err())
        .collect();
    assert!(
        failures.len() == 1 && failures[0].contains(&format!("{last}: missing")),
        "{failures:?}"
    );
    let refused = restored(&disk, Point::Latest).unwrap_err().to_string();
    let last_index = refused.rsplit(' ').next().unwrap().parse().unwrap();
    assert!((300..=320).contains(&last_index), "{refused}");
    assert_eq!(
        restored(&disk, Point::Index(last_index)).unwrap(),
        machine(last_index)
    );
}

#[test]
fn verify_finds_a_flipped_bit_and_names_the_file() {
    let disk = directory(true);
    let findings = verify(&disk, 2).unwrap();
    assert!(
        findings.iter().all(|finding| finding.state.is_ok()),
        "{findings:?}"
    );
    let contents = inspect(&disk).unwrap();
    assert!(contents.describe().contains("full"));
    assert!(!contents.archive.is_empty());
    let mut files: Vec<String> = contents
        .manifest
        .files
        .iter()
        .map(|file| file.name.clone())
        .collect();
    files.push(contents.archive[0].name.clone());
    files.push(contents.log[0].name.clone());
    files.push("MANIFEST".into());
    for file in files {
        let broken = disk.fork();
        let middle = broken.open(&file).unwrap().length().unwrap() / 2;
        assert!(broken.corrupt(&file, middle));
        let found = verify(&broken, 1).unwrap();
        let errors: Vec<&String> = found
            .iter()
            .filter_map(|finding| finding.state.as_ref().err())
            .collect();
        assert!(
            errors.iter().any(|error| error.contains(&file)),
            "{file}: {errors:?}"
        );
    }
}

#[test]
fn shards_are_restored_only_to_a_point_at_which_they_agree_on_their_transfers() {
    let (from, to, amount) = ("0".to_owned(), "z".to_owned(), 5);
    let (sender, receiver) = (ShardId(0), ShardId(1));
    let credit = Message::Credit {
        from: from.clone(),
        to: to.clone(),
        amount,
    };
    let sender_log = [
        KvOp::Put {
            key: from.clone(),
            value: "9".into(),
        },
        KvOp::Transfer {
            from,
            to,
            amount,
            shard: receiver,
        },
        KvOp::Channel(ChannelOp::Taken {
            by: receiver,
            up_to: 1,
            snapshot: 0,
        }),
    ];
    let receiver_log = [KvOp::Channel(ChannelOp::Take {
        from: sender,
        first: 1,
        messages: vec![credit],
        snapshot: 0,
    })];
    // The number of committed entries of each shard, and whether that is a consistent cut.
    for (commits, is_consistent) in [
        ([1, 0], true),
        ([2, 0], true),
        ([2, 1], true),
        ([3, 1], true),
        ([1, 1], false),
        ([3, 0], false),
    ] {
        let disk = SimDisk::new();
        let (layout, segments) = (Layout::even(2).unwrap(), Segments::with_size(1 << 20));
        let shared = Arc::new(disk.clone());
        let opened = store::open(
            ServerId(1),
            &layout,
            shared,
            segments,
            0,
            Policy::default(),
            1,
        );
        let mut log = opened.unwrap().load_shards().unwrap().log;
        for (shard, ops) in [(sender, &sender_log[..]), (receiver, &receiver_log)] {
            let entries = (1..).zip(ops).map(|(index, op)| {
                let command = Command {
                    origin: None,
                    session: None,
                    op: op.clone(),
                };
                Entry {
                    term: 1,
                    index,
                    kind: EntryKind::Command,
                    data: command.encode().into(),
                }
            });
            let entries: Vec<Entry> = entries.collect();
            let state = HardState {
                term: 1,
                vote: None,
                commit: commits[shard.index()],
            };
            log.append(shard, None, &entries, Some(state), 1).unwrap();
        }
        log.sync().unwrap();
        match restore(&disk, Arc::new(SimDisk::new()), Point::Latest, 1) {
            Ok(_) => assert!(is_consistent, "{commits:?}"),
            Err(error) => {
                let is_refused = error.to_string().contains("disagree on a transfer");
                assert!(is_refused && !is_consistent, "{commits:?}: {error}");
            }
        }
    }
}
