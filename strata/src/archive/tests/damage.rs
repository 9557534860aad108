//! Tests with corrupt or missing objects.

use super::history::{
    Counter, EAGER_MERGE, NEVER_MERGE, RecordingStorage, count, entry_time_ms, to, verify_errors,
};
use super::{latest, restore_replica};
use crate::archive::restore::{ClusterSelector, RestoreTarget, accepting_loss, restore};
use crate::archive::verify::VerifyReport;
use crate::archive::{MemoryObjects, Objects};
use crate::disk::SimDisk;
use crate::log::Segments;
use crate::offline::Point;
use crate::shards::Layout;
use crate::store::{self, StoreError};
use crate::types::{ClusterId, Lineage, ServerId};
use std::sync::Arc;

const DAMAGES: [fn(&MemoryObjects, &str); 2] = [
    |objects, name| objects.remove(name).unwrap(),
    |objects, name| objects.damage(name, 30),
];

/// Returns the last object whose name contains `part`.
fn object(objects: &MemoryObjects, part: &str) -> String {
    objects
        .names()
        .into_iter()
        .rfind(|name| name.contains(part))
        .unwrap()
}

fn chunk(objects: &MemoryObjects, index: u64) -> String {
    object(objects, &format!("/log/{index:020}"))
}

#[test]
fn a_log_gap_is_reported_and_an_earlier_state_is_restored_only_on_request() {
    for damage_object in DAMAGES {
        let objects = MemoryObjects::default();
        Counter::new(&objects, 100, NEVER_MERGE).count_to(29);
        damage_object(&objects, &chunk(&objects, 25));
        for point in [
            Point::Latest,
            Point::Index(27),
            Point::Time(entry_time_ms(25)),
            Point::Time(entry_time_ms(28)),
        ] {
            let error = count(&objects, &to(point)).unwrap_err();
            assert!(
                error.contains("from 25 to 25 is missing") && error.contains("--to 24"),
                "{error}"
            );
        }
        assert_eq!(count(&objects, &to(Point::Index(24))), Ok(24));
        assert_eq!(count(&objects, &to(Point::Time(entry_time_ms(23)))), Ok(23));
        assert!(verify_errors(&objects).contains("25"));
    }
}

#[test]
fn no_single_object_goes_unnoticed_or_leads_to_another_state() {
    let valid = MemoryObjects::default();
    Counter::new(&valid, 100, EAGER_MERGE).count_to(35);
    for name in valid.names() {
        for (removes, damage_object) in [true, false].into_iter().zip(DAMAGES) {
            // The removal of the last chunk cannot be detected.
            if removes && name == chunk(&valid, 35) {
                continue;
            }
            let objects = valid.copy();
            damage_object(&objects, &name);
            assert!(
                name.contains("/manifest/") || !verify_errors(&objects).is_empty(),
                "{name}"
            );
            match count(&objects, &latest()) {
                Ok(found) => assert_eq!(found, 35, "{name}"),
                Err(error) => assert!(
                    (32..=35).any(|index| name == chunk(&valid, index)),
                    "{name}: {error}"
                ),
            }
        }
    }
}

#[test]
fn skipped_objects_are_reported_and_the_next_leader_continues() {
    for part in ["/checkpoint/", "/manifest/", "/log/"] {
        let objects = MemoryObjects::default();
        let mut counter = Counter::new(&objects, 100, EAGER_MERGE);
        counter.count_to(25);
        let name = object(&objects, part);
        objects.damage(&name, 30);
        let report = restore_replica(&objects, &latest())
            .map_or_else(|error| error, |(_, restored)| restored.left_out.concat());
        assert!(report.contains(&name), "{report}");
        if part == "/checkpoint/" {
            objects.remove(&name).unwrap();
        }
        counter.claim.term += 1;
        counter.count_to(45);
        assert_eq!(count(&objects, &latest()), Ok(45));
        assert_eq!(
            verify_errors(&objects).is_empty(),
            part != "/log/",
            "{part}"
        );
    }
}

#[test]
fn a_cluster_without_a_valid_manifest_hides_no_other_and_is_not_silently_skipped() {
    for (damage_object, is_newest) in DAMAGES
        .into_iter()
        .flat_map(|damage_object| [(damage_object, false), (damage_object, true)])
    {
        let objects = MemoryObjects::default();
        Counter::new(&objects, 1, EAGER_MERGE).count_to(25);
        let mut other = Counter::new(&objects, 1, EAGER_MERGE);
        other.claim.cluster = ClusterId(8);
        other.time_ms += u64::from(is_newest) * 100_000;
        other.count_to(5);
        damage_object(&objects, &object(&objects, "/manifest/"));
        let restore_count = |cluster| {
            count(
                &objects,
                &RestoreTarget {
                    cluster,
                    ..latest()
                },
            )
        };
        assert_eq!(restore_count(ClusterSelector::Named(ClusterId(7))), Ok(25));
        assert!(
            restore_count(ClusterSelector::Named(ClusterId(8)))
                .unwrap_err()
                .contains("can't be restored")
        );
        if is_newest {
            assert!(
                restore_count(ClusterSelector::Newest)
                    .unwrap_err()
                    .contains("--cluster 0000000000000007")
            )
        } else {
            assert_eq!(restore_count(ClusterSelector::Newest), Ok(25))
        }
        assert_eq!(verify_errors(&objects).lines().count(), 1);
    }
}

#[test]
fn a_gap_in_one_shard_is_reported_and_the_partial_directory_is_reused() {
    let objects = MemoryObjects::default();
    for shard in [0, 1] {
        Counter::shard(&objects, shard, NEVER_MERGE).count_to(29);
    }
    objects.damage(&chunk(&objects, 25), 30);
    let disk = Arc::new(SimDisk::new());
    let restore = |target: &RestoreTarget| restore(&objects, target, disk.clone());
    let error = restore(&latest()).unwrap_err().to_string();
    assert!(
        error.contains("in shard 1 the log from 25 to 25 is missing"),
        "{error}"
    );
    let opened = store::open(
        ServerId(1),
        &Layout::default(),
        disk.clone(),
        Segments::with_size(1 << 20),
        1,
        Default::default(),
        1,
    );
    assert!(matches!(opened, Err(StoreError::Unfinished)));
    // This damage is hit after the other shard's files have been written.
    objects.damage(&object(&objects, "shard-0000/checkpoint/"), 30);
    assert_eq!(accepting_loss(&latest(), drop, restore).unwrap().index, 24);
    let findings = crate::offline::verify(disk.as_ref(), 1).unwrap();
    assert!(
        findings.iter().all(|finding| finding.state.is_ok()),
        "{findings:?}"
    );
    assert!(
        restore(&latest())
            .unwrap_err()
            .to_string()
            .contains("already contains data")
    );
}

#[test]
fn unreachable_objects_count_as_neither_corrupt_nor_lost() {
    let mut objects = RecordingStorage::default();
    for (cluster, end) in [(7, 15), (8, 25)] {
        let mut counter = Counter::new(&objects, 100, EAGER_MERGE);
        counter.claim.cluster = ClusterId(cluster);
        counter.count_to(end);
    }
    for part in [
        "8/shard-0000/manifest",
        "8/shard-0000/checkpoint",
        "8/shard-0000/log",
    ] {
        objects.withheld = Some(part);
        let verified = VerifyReport::from_archive(&objects).unwrap();
        assert!(
            !verified.not_reached.is_empty()
                && verified
                    .findings
                    .iter()
                    .all(|finding| finding.state.is_ok()),
            "{verified:?}"
        );
        let restore_count = |cluster| {
            count(
                &objects,
                &RestoreTarget {
                    cluster,
                    ..latest()
                },
            )
        };
        assert!(
            restore_count(ClusterSelector::Newest)
                .unwrap_err()
                .ends_with("not now")
        );
        assert_eq!(restore_count(ClusterSelector::Named(ClusterId(7))), Ok(15));
    }
}

#[test]
fn a_restored_cluster_that_is_lost_before_all_shards_are_archived_names_the_one_before() {
    let objects = MemoryObjects::default();
    for (cluster, lineage, shard) in [(7, 0, 0), (7, 0, 1), (8, 2, 0)] {
        let mut counter = Counter::shard(&objects, shard, NEVER_MERGE);
        (counter.claim.cluster, counter.claim.lineage) = (ClusterId(cluster), Lineage(lineage));
        counter.count_to(5);
    }
    let error = count(
        &objects,
        &RestoreTarget {
            cluster: ClusterSelector::Newest,
            ..latest()
        },
    )
    .unwrap_err();
    assert!(error.contains("--cluster 0000000000000007"), "{error}");
}

#[test]
fn storage_that_seems_empty_for_a_while_loses_no_restore_point() {
    let objects = MemoryObjects::default();
    let mut counter = Counter::new(&objects, 100, NEVER_MERGE);
    counter.count_to(30);
    for seen in [MemoryObjects::default(), objects.copy()] {
        for name in objects.names() {
            objects.remove(&name).unwrap();
        }
        for name in seen.names() {
            objects.put(&name, seen.read(&name).unwrap()).unwrap();
        }
        assert_eq!((0..20).filter(|_| !counter.count()).count(), 1, "failures");
    }
    assert_eq!(count(&objects, &latest()), Ok(70));
    assert_eq!(count(&objects, &to(Point::Index(15))), Ok(15));
}
