use super::*;
use crate::disk::{CrashRng, SimDisk};
use crate::types::EntryKind;
use rand::{Rng, SeedableRng};

pub fn entry(index: Index, term: Term) -> Entry {
    let data = format!("entry {index} of term {term}").into_bytes();
    Entry {
        term,
        index,
        kind: EntryKind::Command,
        data: data.into(),
    }
}

pub fn state(term: Term) -> Option<HardState> {
    Some(HardState {
        term,
        vote: None,
        commit: 0,
    })
}

fn open_single_shard(
    disk: Arc<dyn Disk>,
    segments: Segments,
    threads: usize,
) -> Result<(DeltaLog, Replayed), LogError> {
    let (log, mut shards) = DeltaLog::open(disk, segments, 1, threads)?;
    Ok((log, shards.remove(0)))
}

fn open(disk: &SimDisk) -> (DeltaLog, Replayed) {
    open_single_shard(Arc::new(disk.clone()), Segments::with_size(512), 2).unwrap()
}

#[test]
fn synced_entries_are_replayed_across_segments() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    for index in 1..=50 {
        log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)
            .unwrap();
        log.sync().unwrap();
    }
    assert!(log.count() > 5);
    let (_, replayed) = open(&disk);
    assert_eq!(
        replayed.entries,
        (1..=50).map(|index| entry(index, 1)).collect::<Vec<_>>()
    );
    assert_eq!(replayed.hard_state.term, 1);
}

#[test]
fn a_replaced_suffix_stays_replaced() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    log.append(
        ShardId(0),
        None,
        &[entry(1, 1), entry(2, 1), entry(3, 1)],
        state(1),
        0,
    )
    .unwrap();
    log.append(ShardId(0), None, &[entry(2, 2)], state(2), 0)
        .unwrap();
    log.sync().unwrap();
    for _ in 0..3 {
        let (_, replayed) = open(&disk);
        assert_eq!(replayed.entries, [entry(1, 1), entry(2, 2)]);
    }
}

#[test]
fn a_mark_restarts_the_log() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    log.append(ShardId(0), None, &[entry(1, 1), entry(2, 1)], state(1), 0)
        .unwrap();
    log.append(ShardId(0), Some((100, 3)), &[entry(101, 3)], state(3), 0)
        .unwrap();
    log.sync().unwrap();
    let (_, replayed) = open(&disk);
    assert_eq!(
        (replayed.base, replayed.entries),
        ((100, 3), vec![entry(101, 3)])
    );
}

#[test]
fn a_removed_beginning_leaves_the_rest_readable() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    for index in 1..=60 {
        log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)
            .unwrap();
    }
    log.sync().unwrap();
    log.remove_before(40, 0).unwrap();
    let (_, replayed) = open(&disk);
    let first = replayed.entries[0].index;
    assert!((2..=40).contains(&first), "{first}");
    assert_eq!(replayed.base, (first - 1, 1));
    assert_eq!(replayed.entries.last(), Some(&entry(60, 1)));
}

#[test]
fn a_crash_at_any_step_loses_nothing_that_was_synced() {
    let script = |disk: &SimDisk| -> Index {
        let mut synced = 0;
        let mut run = || -> Result<(), LogError> {
            let (mut log, _) =
                open_single_shard(Arc::new(disk.clone()), Segments::with_size(300), 1)?;
            for index in 1..=12 {
                log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)?;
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
        for seed in 0..8 {
            let disk = SimDisk::new();
            disk.crash_at(Some(step));
            let synced = script(&disk);
            disk.crash(&mut CrashRng::seed_from_u64(seed));
            let (_, replayed) = open(&disk);
            assert!(
                replayed.entries.len() as u64 >= synced,
                "step {step}, seed {seed}"
            );
            assert!(
                replayed
                    .entries
                    .iter()
                    .zip(1..)
                    .all(|(found, index)| *found == entry(index, 1))
            );
        }
    }
}

#[test]
fn a_flipped_bit_in_synced_data_is_an_error_naming_the_file() {
    let whole = SimDisk::new();
    let (mut log, _) =
        open_single_shard(Arc::new(whole.clone()), Segments::with_size(1 << 20), 1).unwrap();
    for index in 1..=10 {
        log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)
            .unwrap();
        log.sync().unwrap();
    }
    let last = log.current.len;
    log.mark_synced().unwrap();
    let file = name(log.current.number);
    let mut rng = CrashRng::seed_from_u64(1);
    for _ in 0..50 {
        // This includes the last batch, because the record after it proves that it was synced.
        let offset = rng.next_u64() % last;
        assert!(whole.corrupt(&file, offset));
        let error = open_single_shard(Arc::new(whole.clone()), Segments::with_size(1 << 20), 1)
            .map(|_| ())
            .unwrap_err();
        assert!(
            matches!(&error, LogError::Corrupt { file: named, .. } if *named == file),
            "{error}"
        );
        assert!(whole.corrupt(&file, offset), "flip it back");
    }
}

#[test]
fn overwritten_entries_stay_overwritten_after_their_segments_are_removed() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    for index in 1..=40 {
        log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)
            .unwrap();
    }
    // A new leader overwrites the entries from 20 on, which are in older segments. Those segments are then removed.
    for index in 20..=60 {
        log.append(ShardId(0), None, &[entry(index, 2)], state(2), 0)
            .unwrap();
    }
    log.sync().unwrap();
    log.remove_before(45, 0).unwrap();
    let (_, replayed) = open(&disk);
    let first = replayed.entries[0].index;
    assert!((20..=45).contains(&first), "{first}");
    assert!(replayed.entries.iter().all(|entry| entry.term == 2));
    assert_eq!(replayed.entries.last(), Some(&entry(60, 2)));
}

#[test]
fn segments_end_at_an_age_and_are_archived_until_no_restore_point_needs_them() {
    let disk = SimDisk::new();
    let segments = Segments {
        bytes: 1 << 20,
        millis: Some(1_000),
        archive: true,
    };
    let open = || open_single_shard(Arc::new(disk.clone()), segments, 1).unwrap();
    let (mut log, _) = open();
    for index in 1..=50 {
        log.append(
            ShardId(0),
            None,
            &[entry(index, 1)],
            state(1),
            10_000 + index * 100,
        )
        .unwrap();
    }
    log.sync().unwrap();
    assert_eq!(log.count(), 5);
    log.remove_before(35, 0).unwrap();
    assert_eq!(disk.list(ARCHIVE).unwrap().len(), 3);
    let past = replay(&disk, &[ARCHIVE, DIR], 1, 1).unwrap().remove(0);
    assert_eq!(past.entries.len(), 50);
    assert_eq!((past.times[0], past.times[49]), (10_100, 15_000));
    drop(log);
    let (mut log, replayed) = open();
    assert!(replayed.entries.len() < 50);
    log.remove_before(35, 20).unwrap();
    assert_eq!(disk.list(ARCHIVE).unwrap().len(), 1);
}

/// Rewrites a segment's header with a different version and a matching checksum.
fn rewrite_version(disk: &SimDisk, file: &str, version: u32) {
    let opened = disk.open(file).unwrap();
    let mut bytes = vec![0; opened.length().unwrap() as usize];
    opened.read_at(0, &mut bytes).unwrap();
    bytes[8..12].copy_from_slice(&version.to_le_bytes());
    let crc = crc32c::crc32c(&bytes[..20]);
    bytes[20..24].copy_from_slice(&crc.to_le_bytes());
    disk.create(file).unwrap().write_at(0, &bytes).unwrap();
}

#[test]
fn an_older_segment_version_is_read_and_a_newer_one_is_rejected() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    log.append(ShardId(0), None, &[entry(1, 1)], state(1), 0)
        .unwrap();
    log.sync().unwrap();
    let file = name(log.current.number);
    drop(log);
    rewrite_version(&disk, &file, record::OLDEST_VERSION);
    let (log, replayed) = open(&disk);
    assert_eq!(replayed.entries, [entry(1, 1)]);
    // New records go to a new segment with the current version.
    assert_ne!(name(log.current.number), file);
    drop(log);
    rewrite_version(&disk, &file, record::SHARDED_VERSION + 1);
    let error = open_single_shard(Arc::new(disk.clone()), Segments::with_size(512), 2).err();
    assert_eq!(
        error.map(|error| error.to_string()).unwrap_or_default(),
        format!("{file}: corrupt at byte 0: unsupported version 6 (supported: 1 to 5)")
    );
}

#[test]
fn data_of_a_failed_sync_is_rewritten_at_startup() {
    let disk = SimDisk::new();
    let (mut log, _) = open(&disk);
    log.append(ShardId(0), None, &[entry(1, 1)], state(1), 0)
        .unwrap();
    log.sync().unwrap();
    log.append(ShardId(0), None, &[entry(2, 1)], state(1), 0)
        .unwrap();
    disk.crash_at(Some(disk.steps() + 1));
    assert!(log.sync().is_err());
    disk.kill();
    // The next start finds the entry and may acknowledge it.
    let (_, replayed) = open(&disk);
    assert_eq!(replayed.entries, [entry(1, 1), entry(2, 1)]);
    disk.crash(&mut CrashRng::seed_from_u64(1));
    let (_, replayed) = open(&disk);
    assert_eq!(replayed.entries, [entry(1, 1), entry(2, 1)]);
}

fn shorten(disk: &SimDisk, file: &str, len: u64) {
    let mut retained = vec![0; len as usize];
    disk.open(file).unwrap().read_at(0, &mut retained).unwrap();
    disk.create(file).unwrap().write_at(0, &retained).unwrap();
}

#[test]
fn a_tail_truncated_after_the_log_became_idle_is_detected() {
    let disk = SimDisk::new();
    let (mut log, _) =
        open_single_shard(Arc::new(disk.clone()), Segments::with_size(1 << 20), 1).unwrap();
    for index in 1..=3 {
        log.append(ShardId(0), None, &[entry(index, 1)], state(1), 0)
            .unwrap();
    }
    log.sync().unwrap();
    let whole = log.current.len;
    log.mark_synced().unwrap();
    let file = name(log.current.number);
    for len in [0, record::HEADER_LEN as u64, whole - 60, whole - 1] {
        let cut = disk.fork();
        shorten(&cut, &file, len);
        let error = open_single_shard(Arc::new(cut), Segments::with_size(512), 1).err();
        let error = error.expect("the end is missing").to_string();
        assert!(error.contains("reached entry 3"), "{len}: {error}");
    }
    let cut = disk.fork();
    shorten(&cut, &file, whole);
    assert_eq!(open(&cut).1.entries.len(), 3);
}

#[test]
fn the_hard_state_survives_the_removal_of_all_earlier_segments() {
    for seed in 0..20 {
        let disk = SimDisk::new();
        let (mut log, _) = open(&disk);
        let mut last = 0;
        while log.count() == 1 {
            log.sync().unwrap();
            last += 1;
            log.append(ShardId(0), None, &[entry(last, 7)], state(7), 0)
                .unwrap();
        }
        // Only the last entry is in the new segment, which has not been synced.
        log.remove_before(last, 0).unwrap();
        assert_eq!(log.count(), 1);
        disk.crash(&mut CrashRng::seed_from_u64(seed));
        let (_, replayed) = open(&disk);
        assert_eq!(replayed.hard_state.term, 7, "seed {seed}");
        assert_eq!(replayed.base, (last - 1, 7), "seed {seed}");
    }
}
