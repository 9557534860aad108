//! Tests that use a state while it is being loaded.

use super::tests::{history, machine, open, put, write};
use super::*;
use crate::api::KvOp;
use crate::disk::SimDisk;
use crate::machine::{Command, Machine};
use crate::types::{Entry, EntryKind};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::ops::ControlFlow;

/// Returns the checkpoints of [`history`], whose files were verified by reading them back.
fn verified_checkpoints(disk: &SimDisk) -> Checkpoints {
    history(disk, &mut 0).unwrap();
    let checkpoints = open(disk);
    assert!(checkpoints.manifest().chain().len() > 2);
    checkpoints
}

fn load_lazily(checkpoints: &Checkpoints) -> (Machine, lazy::BackgroundLoader) {
    let loaded = checkpoints.load_later(1, None).unwrap();
    (loaded.machine, loaded.rest.expect("all files are verified"))
}

#[test]
fn a_state_is_correct_while_it_is_being_loaded() {
    let disk = SimDisk::new();
    let checkpoints = verified_checkpoints(&disk);
    let (whole, bytes) = (machine(409), checkpoints.manifest().chain()[0].bytes);
    let (read, rest) = load_lazily(&checkpoints);
    assert!(!rest.is_loaded() && rest.bytes_read() < bytes / 4);
    for key in (0..400).step_by(97).map(|number| format!("k{number:03}")) {
        assert_eq!(read.get(&key), whole.get(&key), "{key}");
    }
    assert!(!rest.is_loaded());

    // A second copy is modified immediately, and captured before the rest is loaded.
    let (mut changed, rest) = load_lazily(&checkpoints);
    let mut expected = machine(409);
    for at in 410..=500 {
        put(&mut changed, at);
        put(&mut expected, at);
        if at % 5 == 0 {
            rest.load_next();
        }
    }
    assert_eq!(
        changed.capture_changed(409).len(),
        expected.capture_changed(409).len()
    );
    assert_eq!(changed, expected);
    while rest.load_next() {}
    assert!(rest.is_loaded() && changed.corruption().is_none());
    assert_eq!(changed, expected);
}

#[test]
fn a_restart_reads_little_of_a_state_that_grew_by_ascending_keys() {
    let disk = SimDisk::new();
    let mut checkpoints = open(&disk);
    checkpoints.set_verify_writes(true);
    let mut whole = Machine::new();
    let key = |index: Index| format!("k{index:06}");
    for index in 1..=4_000 {
        let op = KvOp::Put {
            key: key(index),
            value: format!("{index:04}").repeat(1_000),
        };
        let command = Command {
            origin: None,
            session: None,
            op,
        };
        whole.apply(index, &command);
        if [2_500, 3_500, 4_000].contains(&index) {
            write(&mut checkpoints, &mut whole).unwrap();
        }
    }
    let chain = checkpoints.manifest().chain();
    let grown: u64 = chain[1..].iter().map(|file| file.bytes).sum();
    assert!(grown > 5 << 20, "{chain:?}");

    let (read, rest) = load_lazily(&checkpoints);
    assert!(rest.bytes_read() < 3 << 19, "{}", rest.bytes_read());
    assert_eq!(read.get(&key(3_000)), whole.get(&key(3_000)));
    assert!(rest.bytes_read() < 5 << 19, "{}", rest.bytes_read());
    while rest.load_next() {}
    assert!(rest.is_loaded() && read.corruption().is_none());
    assert_eq!(read, whole);
}

/// Returns entries that write keys throughout the state, including new ones.
fn log(from: Index, to: Index) -> Vec<Entry> {
    let entries = (from..=to).map(|index| {
        let key = match index % 10 {
            0 => format!("k{:03}+", index * 7 % 400),
            _ => format!("k{:03}", index * 7 % 400),
        };
        let op = match index % 4 {
            0 => KvOp::Delete { key },
            _ => KvOp::Put {
                key,
                value: format!("later {index} {}", "y".repeat(index as usize % 900)),
            },
        };
        let command = Command {
            origin: None,
            session: None,
            op,
        };
        Entry {
            term: 1,
            index,
            kind: EntryKind::Command,
            data: command.encode().into(),
        }
    });
    entries.collect()
}

#[test]
fn a_log_is_applied_without_loading_what_it_touches() {
    let disk = SimDisk::new();
    let checkpoints = verified_checkpoints(&disk);
    let mut expected = machine(409);
    let (mut replayed, rest) = load_lazily(&checkpoints);
    let read = rest.bytes_read();
    for (from, to) in [(410, 700), (701, 900)] {
        expected.replay(&log(from, to), 1).unwrap();
        replayed.replay(&log(from, to), 1).unwrap();
    }
    assert_eq!(rest.bytes_read(), read);
    assert!(replayed.has_waiting());
    // A read sees the deferred writes.
    assert_eq!(replayed.get("k100"), expected.get("k100"));
    assert!(replayed.clone().has_waiting());
    put(&mut replayed, 901);
    put(&mut expected, 901);
    // Parts with deferred changes are loaded first.
    for _ in 0..replayed.counters().pages {
        rest.load_next();
        replayed.apply_deferred(2);
    }
    assert!(!replayed.has_waiting());
    assert_eq!(
        (replayed.keys(), replayed.bytes()),
        (expected.keys(), expected.bytes())
    );
    assert_eq!(replayed, expected);
    while rest.load_next() {}
    assert_eq!(replayed.corruption(), None);
}

#[test]
fn a_capture_includes_deferred_changes() {
    let disk = SimDisk::new();
    let checkpoints = verified_checkpoints(&disk);
    let mut expected = machine(409);
    let (mut replayed, _rest) = load_lazily(&checkpoints);
    expected.replay(&log(410, 600), 1).unwrap();
    replayed.replay(&log(410, 600), 1).unwrap();
    let changed = |machine: &mut Machine| machine.capture_changed(409).len();
    assert_eq!(changed(&mut replayed), changed(&mut expected));
    let root = |machine: &mut Machine| machine.capture().pages.sum();
    assert_eq!(root(&mut replayed), root(&mut expected));
}

#[test]
fn evicted_pages_are_reloaded_unchanged() {
    for seed in 0..30 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let disk = SimDisk::new();
        let mut checkpoints = open(&disk);
        checkpoints.set_verify_writes(true);
        checkpoints.serve_cold(0, None);
        let (mut cold, mut expected) = (machine(400), machine(400));
        let mut min_in_memory = u64::MAX;
        for at in 401..=900 {
            put(&mut cold, at);
            put(&mut expected, at);
            let key = format!("k{:03}", rng.random_range(0..400));
            assert_eq!(cold.get(&key), expected.get(&key), "{key}, seed {seed}");
            cold.evict_to(0, 3);
            min_in_memory = min_in_memory.min(cold.bytes_in_memory());
            if rng.random_ratio(1, 40) {
                write(&mut checkpoints, &mut cold).unwrap();
                let (files, index) = checkpoints.cold_files().expect("all were read back");
                cold.set_backing_files(files, index);
            }
        }
        assert!(
            min_in_memory < cold.counters().bytes / 2,
            "{min_in_memory}, seed {seed}"
        );
        assert_eq!(cold, expected, "seed {seed}");
        // The same holds after a restart with the same memory limit.
        let at = checkpoints.newest().index;
        let loaded = open(&disk).load_later(1, Some(0)).unwrap();
        let rest = loaded.rest.expect("all files are verified");
        while rest.load_next() {}
        let bytes = loaded.machine.bytes_in_memory();
        assert!(rest.is_loaded() && bytes < loaded.machine.counters().bytes / 3);
        assert_eq!(loaded.machine, machine(at));
        assert_eq!(loaded.machine.corruption(), None);
    }
}

#[test]
fn old_checkpoint_files_are_released_even_if_all_pages_fit() {
    let disk = SimDisk::new();
    let mut checkpoints = verified_checkpoints(&disk);
    checkpoints.set_verify_writes(true);
    let loaded = checkpoints.load_later(1, Some(u64::MAX)).unwrap();
    let (mut machine, rest) = (loaded.machine, loaded.rest.unwrap());
    checkpoints.serve_cold(u64::MAX, Some(&rest));
    while rest.load_next() {}
    let old = Arc::downgrade(rest.chain());
    drop(rest);
    put(&mut machine, 410);
    write(&mut checkpoints, &mut machine).unwrap();
    let (files, index) = checkpoints.cold_files().expect("all were read back");
    machine.set_backing_files(files, index);
    assert!(old.upgrade().is_some());
    machine.evict_to(u64::MAX, 1_000);
    assert!(old.upgrade().is_none());
    assert_eq!(machine.bytes_in_memory(), machine.counters().bytes);
}

#[test]
fn files_that_were_not_read_back_are_loaded_first() {
    let disk = SimDisk::new();
    let mut checkpoints = verified_checkpoints(&disk);
    let file = checkpoints.manifest.files.last_mut().unwrap();
    file.proved = None;
    let loaded = checkpoints.load_later(1, None).unwrap();
    assert!(loaded.rest.is_none());
    assert_eq!(loaded.machine, machine(409));
}

#[test]
fn a_corrupt_part_makes_the_state_unusable() {
    let disk = SimDisk::new();
    let checkpoints = verified_checkpoints(&disk);
    let full = checkpoints.manifest().chain()[0].clone();
    let mut file = disk.open(&full.name).unwrap();
    let mut byte = [0];
    file.read_at(full.bytes / 2, &mut byte).unwrap();
    file.write_at(full.bytes / 2, &[byte[0] ^ 1]).unwrap();
    let (machine, rest) = load_lazily(&checkpoints);
    assert_eq!(machine.corruption(), None);
    while rest.load_next() {}
    let what = &machine.corruption().unwrap().what;
    assert!(
        what.contains(&full.name) && what.contains("checksum"),
        "{what}"
    );
    // A corrupt state is not written to a checkpoint either.
    let mut reopened = open(&disk);
    let mut machine = machine.clone();
    put(&mut machine, 410);
    let captured = Captured::state(machine.capture());
    let meta = SnapshotMeta {
        index: 410,
        ..full.meta
    };
    let plan = Plan {
        level: 0,
        base: 409,
    };
    let refused = reopened.write(&meta, &captured, plan, 0, None).unwrap_err();
    assert!(
        matches!(refused, CheckpointError::Refused { .. }),
        "{refused}"
    );
}

#[test]
fn parts_are_in_order_and_without_gap() {
    let disk = SimDisk::new();
    let (machine, _rest) = load_lazily(&verified_checkpoints(&disk));
    let pages = machine.clone().capture().pages;
    let mut reached: Vec<u8> = Vec::new();
    let all = |_: &[u8], _: Option<&[u8]>, _| true;
    let end = pages.visit(&[], all, |low, high, _| {
        assert_eq!(**low, *reached);
        match high {
            Some(high) => {
                reached = high.to_vec();
                ControlFlow::Continue(())
            }
            None => ControlFlow::Break(()),
        }
    });
    assert_eq!(end, Some(()));
}
