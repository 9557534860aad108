//! Tests of a log that is shared by several shards.

use super::tests::{entry, state};
use super::*;
use crate::disk::{CrashRng, SimDisk};
use rand::SeedableRng;

const SHARDS: u16 = 3;

fn open(disk: &SimDisk) -> (DeltaLog, Vec<Replayed>) {
    let disk = Arc::new(disk.clone());
    DeltaLog::open(disk, Segments::with_size(512), SHARDS.into(), 2).unwrap()
}

fn append(log: &mut DeltaLog, shard: u16, index: Index) -> Result<(), LogError> {
    // Each shard uses a different term, so that its entries are recognizable.
    let term = Term::from(shard) + 1;
    log.append(ShardId(shard), None, &[entry(index, term)], state(term), 0)
}

fn expect(replayed: &[Replayed], shard: u16, indices: impl Iterator<Item = Index>) {
    let term = Term::from(shard) + 1;
    let entries: Vec<Entry> = indices.map(|index| entry(index, term)).collect();
    assert_eq!(
        replayed[ShardId(shard).index()].entries,
        entries,
        "shard {shard}"
    );
}

#[test]
fn each_shard_replays_its_own_entries_across_segments() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    for index in 1..=20 {
        append(&mut log, 0, index).unwrap();
        append(&mut log, 2, index).unwrap();
        append(&mut log, 2, index + 1).unwrap();
        log.sync().unwrap();
    }
    log.note_commit(ShardId(2), 15).unwrap();
    log.sync().unwrap();
    assert!(log.count() > 5);
    disk.crash(&mut CrashRng::seed_from_u64(1));
    let (_, replayed) = open(&disk);
    expect(&replayed, 0, 1..=20);
    expect(&replayed, 1, std::iter::empty());
    expect(&replayed, 2, 1..=21);
    let commits: Vec<Index> = replayed
        .iter()
        .map(|shard| shard.hard_state.commit)
        .collect();
    assert_eq!(commits, [0, 0, 15]);
}

#[test]
fn a_segment_is_removed_when_no_shard_needs_it_and_blocking_shards_are_reported() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    append(&mut log, 0, 1).unwrap();
    for index in 1..=40 {
        append(&mut log, 1, index).unwrap();
    }
    log.sync().unwrap();
    let whole = log.count();
    log.release(ShardId(1), 30, 0);
    log.remove_released().unwrap();
    assert_eq!(
        log.count(),
        whole,
        "the first shard needs the first segment"
    );
    assert_eq!(log.held_up_by(), [ShardId(0)]);
    log.release(ShardId(0), 2, 0);
    log.remove_released().unwrap();
    assert!(log.count() < whole / 2);
    let (mut log, replayed) = open(&disk);
    let second = &replayed[1];
    assert!((2..=30).contains(&second.entries[0].index));
    assert_eq!(second.entries.last(), Some(&entry(40, 2)));
    // The base records the last entry that was removed.
    assert_eq!(replayed[0].base, (1, 1));

    // Entries that are checkpointed and retained only for followers can pin a limited number of segments.
    assert_eq!(log.held_up_by(), [ShardId(1)]);
    log.cover(ShardId(1), 40);
    assert_eq!(log.held_up_by(), []);
    log.remove_released().unwrap();
    assert_eq!(log.count() as u64, MAX_SEGMENTS_FOR_FOLLOWERS + 1);
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_was_synced_of_any_shard() {
    let script = |disk: &SimDisk| -> Index {
        let mut synced = 0;
        let mut run = || -> Result<(), LogError> {
            let shared = Arc::new(disk.clone());
            let (mut log, _) = DeltaLog::open(shared, Segments::with_size(400), SHARDS.into(), 1)?;
            for index in 1..=5 {
                for shard in 0..SHARDS {
                    append(&mut log, shard, index)?;
                }
                log.sync()?;
                synced = index;
            }
            Ok(())
        };
        // The only error is the injected crash.
        let _ = run();
        synced
    };
    let whole = SimDisk::new();
    script(&whole);
    for step in 1..=whole.steps() {
        for seed in 0..4 {
            let disk = SimDisk::new();
            disk.crash_at(Some(step));
            let synced = script(&disk);
            disk.crash(&mut CrashRng::seed_from_u64(seed));
            let (_, replayed) = open(&disk);
            for shard in 0..SHARDS {
                let found = replayed[ShardId(shard).index()].entries.len() as u64;
                assert!(found >= synced, "step {step}, seed {seed}, shard {shard}");
                expect(&replayed, shard, 1..=found);
            }
        }
    }
}

#[test]
fn a_log_with_more_shards_than_are_expected_is_refused() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    append(&mut log, 2, 1).unwrap();
    log.sync().unwrap();
    let error = DeltaLog::open(Arc::new(disk.clone()), Segments::with_size(512), 1, 1).err();
    let error = error.expect("the log has three shards").to_string();
    assert!(
        error.contains("it has records of shard 1, but the shard count is 1"),
        "{error}"
    );
}
