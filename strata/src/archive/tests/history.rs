//! Tests of archives written chunk by chunk: restores by time, merged objects and named restore points.

use super::{latest, restore_replica, value};
use crate::api::KvOp;
use crate::archive::joined::MergeSettings;
use crate::archive::layout::Shard;
use crate::archive::named::{self, NamedPoint};
use crate::archive::objects::Listed;
use crate::archive::restore::{ClusterSelector, RestoreTarget, restore};
use crate::archive::verify::VerifyReport;
use crate::archive::writer::ArchiveOutcome;
use crate::archive::{
    ArchiveError, ArchiveRequest, ArchiveWork, Claim, MemoryObjects, Objects, Result, Writer,
};
use crate::checkpoint::RetentionPolicy;
use crate::disk::SimDisk;
use crate::machine::{Command, Machine};
use crate::offline::Point;
use crate::types::{ClusterId, Entry, EntryKind, Lineage, Membership, ServerId, SnapshotMeta};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;

pub(crate) const EAGER_MERGE: MergeSettings = MergeSettings {
    chunks: 4,
    per_directory: 3,
    at_once: 1,
};
pub(crate) const NEVER_MERGE: MergeSettings = MergeSettings {
    chunks: usize::MAX,
    ..EAGER_MERGE
};

/// A shard whose key `count` holds its index. Each entry is archived as its own chunk, one second after the last.
/// Entries 1, 11, 21 and so on are followed by a checkpoint.
pub struct Counter {
    writer: Writer,
    machine: Machine,
    pub claim: Claim,
    pub time_ms: u64,
    /// Whether this is one of two shards, in which case a global snapshot precedes each chunk.
    is_one_of_two: bool,
}

impl Counter {
    pub fn new(
        objects: &(impl Objects + Clone + 'static),
        last: usize,
        merge_settings: MergeSettings,
    ) -> Self {
        let keep = RetentionPolicy {
            last,
            ..RetentionPolicy::default()
        };
        Self {
            writer: Writer::new(Arc::new(objects.clone()), 0, keep, None, Default::default())
                .with_merge_settings(merge_settings),
            machine: Machine::new(),
            claim: Claim {
                cluster: ClusterId(7),
                lineage: Lineage(0),
                server: ServerId(1),
                term: 1,
            },
            time_ms: entry_time_ms(0),
            is_one_of_two: false,
        }
    }

    pub fn shard(objects: &MemoryObjects, shard: u32, merge_settings: MergeSettings) -> Self {
        let keep = RetentionPolicy {
            last: 100,
            ..RetentionPolicy::default()
        };
        let writer = Writer::new(
            Arc::new(objects.clone()),
            shard,
            keep,
            None,
            Default::default(),
        );
        Self {
            writer: writer
                .with_merge_settings(merge_settings)
                .with_bounds(&["m".into()]),
            is_one_of_two: true,
            ..Self::new(objects, 1, merge_settings)
        }
    }

    /// Runs archive work. Returns false if it failed.
    fn execute_work(&mut self, work: ArchiveWork) -> bool {
        let report = self.writer.execute(
            ArchiveRequest {
                claim: self.claim,
                work,
            },
            self.time_ms,
        );
        matches!(
            report.outcome,
            ArchiveOutcome::Logged { .. } | ArchiveOutcome::Checkpointed { .. }
        )
    }

    pub fn count(&mut self) -> bool {
        let (index, term) = (self.machine.applied() + 1, self.claim.term);
        let op = KvOp::Put {
            key: "count".into(),
            value: index.to_string(),
        };
        let command = Command {
            origin: None,
            session: None,
            op,
        };
        self.machine.apply(index, &command);
        let snapshot = if self.is_one_of_two { self.time_ms } else { 0 };
        self.time_ms += 1_000;
        let entries = vec![Entry {
            term,
            index,
            kind: EntryKind::Command,
            data: command.encode().into(),
        }];
        let meta = SnapshotMeta {
            index,
            term,
            members: Membership::from_voters([ServerId(1)]),
        };
        let capture = Box::new(self.machine.capture());
        self.execute_work(ArchiveWork::Log { entries, snapshot })
            && (index % 10 != 1
                || self.execute_work(ArchiveWork::Checkpoint {
                    meta,
                    capture,
                    missing: None,
                }))
    }

    pub(crate) fn count_to(&mut self, index: u64) {
        while self.machine.applied() < index {
            assert!(self.count());
        }
    }
}

/// Returns the time of an entry if the clock is correct.
pub(crate) fn entry_time_ms(index: u64) -> u64 {
    1_000_000 + index * 1_000
}

pub fn to(point: Point) -> RestoreTarget {
    RestoreTarget { point, ..latest() }
}

pub fn count(objects: &dyn Objects, target: &RestoreTarget) -> std::result::Result<u64, String> {
    let (replica, _) = restore_replica(objects, target)?;
    Ok(value(&replica, "count").unwrap().parse().unwrap())
}

pub(crate) fn verify_errors(objects: &dyn Objects) -> String {
    let report = VerifyReport::from_archive(objects).unwrap();
    assert!(report.not_reached.is_empty(), "{report:?}");
    let findings = report.findings.into_iter();
    findings
        .filter_map(|finding| finding.state.err())
        .collect::<Vec<_>>()
        .join("\n")
}

/// Storage that records the objects read and counts the names listed.
#[derive(Clone, Default)]
pub struct RecordingStorage {
    /// Reads of objects whose names contain this string fail.
    pub withheld: Option<&'static str>,
    objects: MemoryObjects,
    read: Arc<Mutex<Vec<String>>>,
    listed: Arc<Mutex<usize>>,
}

impl Objects for RecordingStorage {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.objects.put(name, bytes)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        self.objects.create(name, bytes)
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        self.read.lock().push(name.to_owned());
        if self.withheld.is_some_and(|part| name.contains(part)) {
            return Err(ArchiveError::failed(name, "not now"));
        }
        self.objects.read(name)
    }

    fn list(&self, directory: &str) -> Result<Vec<Listed>> {
        let listed = self.objects.list(directory)?;
        *self.listed.lock() += listed.len();
        Ok(listed)
    }

    fn subdirectories(&self, directory: &str) -> Result<Vec<String>> {
        self.objects.subdirectories(directory)
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.objects.remove(name)
    }
}

#[test]
fn a_restore_by_time_ignores_a_clock_that_went_backwards() {
    for merge_settings in [NEVER_MERGE, EAGER_MERGE] {
        for (behind, term) in [(0, 1), (5, 2), (30, 2), (120, 2), (5, 1), (30, 1)] {
            let objects = MemoryObjects::default();
            let mut counter = Counter::new(&objects, 100, merge_settings);
            counter.count_to(28);
            counter.claim.term = term;
            counter.time_ms -= behind * 1_000;
            counter.count_to(79);
            for second in [1, 10, 11, 12, 21, 26, 27, 28, 31, 47, 84] {
                let expected = if second < 28 {
                    second
                } else {
                    79.min(second + behind)
                };
                let found = count(&objects, &to(Point::Time(entry_time_ms(second) + 500)));
                assert_eq!(
                    found,
                    Ok(expected),
                    "second {second}, {behind} s behind, {merge_settings:?}"
                );
            }
        }
    }
}

#[test]
fn nothing_is_fetched_beyond_the_first_late_chunk() {
    let storage = RecordingStorage::default();
    Counter::new(&storage, 100, NEVER_MERGE).count_to(79);
    assert_eq!(count(&storage, &to(Point::Time(entry_time_ms(12)))), Ok(12));
    let read = storage.read.lock();
    let last = read
        .iter()
        .filter(|name| name.contains("/log/"))
        .max()
        .unwrap();
    assert!(last.ends_with("013.0000000001"), "{last}");
}

#[test]
fn a_restored_cluster_is_the_newest_regardless_of_its_clock() {
    let objects = MemoryObjects::default();
    Counter::new(&objects, 1, EAGER_MERGE).count_to(50);
    let mut restored = Counter::new(&objects, 1, EAGER_MERGE);
    (restored.claim.cluster, restored.claim.lineage) = (ClusterId(3), Lineage(2));
    restored.count_to(15);
    assert_eq!(
        count(
            &objects,
            &RestoreTarget {
                cluster: ClusterSelector::Newest,
                ..latest()
            }
        ),
        Ok(15)
    );
}

#[test]
fn a_server_that_joined_under_an_earlier_version_archives_too() {
    let objects = MemoryObjects::default();
    let mut counter = Counter::new(&objects, 1, EAGER_MERGE);
    counter.claim.lineage = Lineage(u64::MAX);
    counter.count_to(15);
    (counter.claim.lineage, counter.claim.term) = (Lineage(0), 2);
    counter.count_to(25);
    assert_eq!(count(&objects, &latest()), Ok(25));
}

#[test]
fn a_checkpoint_lists_no_more_of_a_long_log_than_of_a_short_one() {
    let storage = RecordingStorage::default();
    let mut counter = Counter::new(&storage, 40, EAGER_MERGE);
    counter.count_to(600);
    *storage.listed.lock() = 0;
    counter.count_to(601);
    let listed = *storage.listed.lock();
    assert!(
        listed < 40 + 60,
        "{listed} names, for 40 checkpoints and 400 chunks"
    );
    let shard = Shard::new(ClusterId(7), 0);
    assert!(storage.list(&shard.log()).unwrap().len() < 2 * EAGER_MERGE.chunks);
    assert!(
        storage.subdirectories(&shard.joined()).unwrap().len() < 40,
        "old directories are removed"
    );
    for index in (220..=601).step_by(23) {
        assert_eq!(count(&storage, &to(Point::Index(index))), Ok(index));
    }
    assert_eq!(verify_errors(&storage), "");
}

#[test]
fn an_interrupted_merge_loses_nothing() {
    for changes in 3..20 {
        let objects = MemoryObjects::default();
        let mut counter = Counter::new(&objects, 100, EAGER_MERGE);
        counter.count_to(20);
        objects.set_unreachable_after(changes);
        counter.count_to(21);
        objects.set_unreachable(false);
        for end in [21, 35] {
            counter.count_to(end);
            assert_eq!(verify_errors(&objects), "", "{changes}");
            for index in [10, 13, 16, 20] {
                assert_eq!(
                    count(&objects, &to(Point::Time(entry_time_ms(index)))),
                    Ok(index),
                    "{changes}"
                );
            }
        }
    }
}

#[test]
fn snapshots_are_found_within_joined_objects_and_can_be_named() {
    let objects = MemoryObjects::default();
    Counter::shard(&objects, 0, EAGER_MERGE).count_to(65);
    Counter::shard(
        &objects,
        1,
        MergeSettings {
            chunks: 3,
            ..EAGER_MERGE
        },
    )
    .count_to(35);
    for second in 1..40 {
        let target = to(Point::Time(entry_time_ms(second) + 500));
        let (point, _) = named::save(&objects, &format!("at{second}"), &target, 0).unwrap();
        let direct = restore(&objects, &target, Arc::new(SimDisk::new())).unwrap();
        let retained = restore(
            &point.archive(&objects),
            &point.restore_target(&objects).unwrap(),
            Arc::new(SimDisk::new()),
        );
        assert_eq!(
            [direct.index, direct.other_shards[0].index],
            [second.min(34); 2]
        );
        assert_eq!(retained.unwrap(), direct);
    }
    assert_eq!(verify_errors(&objects), "");
}

#[test]
fn a_named_point_outlasts_retention_until_it_is_released() {
    let objects = MemoryObjects::default();
    let mut counter = Counter::new(&objects, 1, EAGER_MERGE);
    counter.count_to(15);
    let keep = |name| named::save(&objects, name, &latest(), 0).map_err(|error| error.to_string());
    keep("v1.2").unwrap();
    assert!(keep("v1.2").unwrap_err().contains("already"));
    for name in ["", "..", "a/b", "a b"] {
        assert!(keep(name).unwrap_err().contains("a name has"));
    }
    counter.count_to(200);
    assert!(
        count(&objects, &to(Point::Index(15)))
            .unwrap_err()
            .contains("no state that old")
    );
    let point = NamedPoint::read(&objects, "v1.2").unwrap();
    assert_eq!(
        count(
            &point.archive(&objects),
            &point.restore_target(&objects).unwrap()
        ),
        Ok(15)
    );

    let last = objects
        .names()
        .into_iter()
        .rfind(|name| name.contains("/log/"));
    objects.remove(&last.unwrap()).unwrap();
    assert!(verify_errors(&objects).contains("15 can't be reached"));
    let unknown = named::release(&objects, "v1").unwrap_err().to_string();
    assert!(unknown.contains("the archive has: v1.2"), "{unknown}");
    named::release(&objects, "v1.2").unwrap();
    assert!(!objects.names().iter().any(|name| name.starts_with("kept")));
}
