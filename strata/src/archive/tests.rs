//! Tests in which a leader archives to in-memory storage and is restored from it.

mod damage;
mod history;

use super::restore::{ClusterSelector, RestoreTarget, RestoredCluster, restore};
use super::writer::Lane;
use super::{MemoryObjects, Writer};
use crate::api::{ArchiveStatus, KvOp, Request};
use crate::checkpoint::chain::Mode;
use crate::checkpoint::{Policy, RetentionPolicy};
use crate::disk::SimDisk;
use crate::log::Segments;
use crate::machine::Machine;
use crate::offline::Point;
use crate::raft;
use crate::replica::tests::{config, run_step};
use crate::replica::{ArchiveTrigger, Config, Effect, Input, Replica, Retention};
use crate::shards::Layout;
use crate::store;
use crate::types::{ClusterId, ServerId};
use std::sync::Arc;
use std::time::Duration;

const EVERY_MS: u64 = 100;

struct Leader {
    replica: Replica,
    writers: [Writer; 2],
    now_ms: u64,
    tickets: u64,
}

fn archiving(cluster: u64) -> Config {
    let mut config = config();
    config.raft.cluster = Some(ClusterId(cluster));
    config.archive = Some(ArchiveTrigger {
        every_ms: EVERY_MS,
        checkpoint_every_ms: 10 * EVERY_MS,
        backlog_bytes: 4_096,
    });
    config
}

fn writer(objects: &MemoryObjects) -> Writer {
    let keep = RetentionPolicy {
        last: 2,
        ..RetentionPolicy::default()
    };
    Writer::new(Arc::new(objects.clone()), 0, keep, None, Duration::ZERO)
}

impl Leader {
    fn from_replica(replica: Replica, objects: &MemoryObjects) -> Self {
        let mut leader = Self {
            replica,
            writers: [writer(objects), writer(objects)],
            now_ms: 0,
            tickets: 0,
        };
        leader.advance(2_000);
        leader
    }

    fn new(objects: &MemoryObjects) -> Self {
        let replica = Replica::new(
            archiving(7),
            raft::RecoveredLog::default(),
            Machine::new(),
            vec![],
            1,
        );
        Self::from_replica(replica.unwrap(), objects)
    }

    fn step(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            for effect in run_step(&mut self.replica, input) {
                if let Effect::Archive(job) = effect {
                    let lane = usize::from(job.work.lane() == Lane::Log);
                    let report = self.writers[lane].execute(*job, self.now_ms);
                    inputs.push(Input::Archived(report));
                }
            }
        }
    }

    fn advance(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.now_ms += 10;
            let now_ms = self.now_ms;
            self.step(Input::Tick { now_ms });
        }
    }

    fn put(&mut self, key: &str, value: &str) {
        self.tickets += 1;
        let (key, value) = (key.to_owned(), value.to_owned());
        let request = Request {
            op: KvOp::Put { key, value },
            session: None,
            stale: false,
            timeout_ms: None,
        };
        let ticket = self.tickets;
        self.step(Input::Request { ticket, request });
    }

    fn status(&self) -> ArchiveStatus {
        self.replica.status().archive
    }
}

fn latest() -> RestoreTarget {
    RestoreTarget {
        cluster: ClusterSelector::Only,
        point: Point::Latest,
        voters: None,
    }
}

/// Restores from the archive and starts a replica on the result. Also returns the restore's summary.
fn restore_replica(
    objects: &dyn super::Objects,
    target: &RestoreTarget,
) -> Result<(Replica, RestoredCluster), String> {
    let disk = Arc::new(SimDisk::new());
    let restored = restore(objects, target, disk.clone()).map_err(|error| error.to_string())?;
    let policy = Policy {
        mode: Mode::Levels,
        keep: RetentionPolicy::default(),
    };
    let segments = Segments::with_size(1 << 20);
    // Use a higher boot number than any of the lost servers.
    let opened = store::open(
        ServerId(1),
        &Layout::default(),
        disk,
        segments,
        1_000,
        policy,
        1,
    );
    let recovered = opened
        .and_then(store::Opened::load)
        .map_err(|error| error.to_string())?;
    let chain = recovered.checkpoints.manifest().chain();
    let replica = Replica::new(
        archiving(8),
        recovered.restored,
        recovered.loaded.machine,
        chain,
        recovered.boot,
    );
    Ok((replica.map_err(|error| error.to_string())?, restored))
}

fn value(replica: &Replica, key: &str) -> Option<String> {
    replica.machine().get(key).map(|value| value.into_owned())
}

#[test]
fn an_archive_is_restored_as_a_new_cluster() {
    let objects = MemoryObjects::default();
    let mut leader = Leader::new(&objects);
    for round in 0..40 {
        leader.put(&format!("key{}", round % 7), &format!("value{round}"));
        leader.advance(70);
    }
    leader.advance(EVERY_MS + 10);
    let status = leader.status();
    assert_eq!(
        (status.state.as_str(), status.lag_entries, status.lag_ms),
        ("archiving", 0, 0)
    );
    assert!(status.checkpoints >= 3, "{status:?}");

    let (replica, restored) = restore_replica(&objects, &latest()).unwrap();
    assert_eq!(restored.index, leader.replica.machine().applied());
    assert_eq!(restored.cluster, ClusterId(7));
    for key in 0..7 {
        let key = format!("key{key}");
        assert_eq!(value(&replica, &key), value(&leader.replica, &key));
    }
    assert_eq!(replica.cluster(), None);

    // The restored cluster continues under a new ID, in the same archive.
    let mut next = Leader::from_replica(replica, &objects);
    assert_eq!(next.replica.cluster(), Some(ClusterId(8)));
    // Its clock restarted at 0, so advance it past the first cluster's.
    next.advance(60_000);
    next.put("after", "the loss");
    next.advance(EVERY_MS + 10);
    let error = restore_replica(&objects, &latest()).err().unwrap();
    assert!(error.contains("there are several clusters"), "{error}");
    let newest = RestoreTarget {
        cluster: ClusterSelector::Newest,
        ..latest()
    };
    let (newest_replica, _) = restore_replica(&objects, &newest).unwrap();
    assert_eq!(value(&newest_replica, "after").as_deref(), Some("the loss"));
    assert_eq!(
        value(&newest_replica, "key4"),
        value(&leader.replica, "key4")
    );
}

#[test]
fn any_index_since_the_oldest_restore_point_can_be_reached_and_other_servers_named() {
    let objects = MemoryObjects::default();
    let mut leader = Leader::new(&objects);
    let mut written = Vec::new();
    for round in 0..60 {
        leader.put("key", &format!("value{round}"));
        written.push((leader.replica.machine().applied(), leader.now_ms, round));
        leader.advance(50);
    }
    leader.advance(EVERY_MS + 10);
    for &(index, _, round) in &written[45..] {
        let target = RestoreTarget {
            point: Point::Index(index),
            voters: Some([1, 2, 3, 4, 5].map(ServerId).into()),
            ..latest()
        };
        let (replica, restored) = restore_replica(&objects, &target).unwrap();
        assert_eq!(restored.index, index);
        assert_eq!(value(&replica, "key"), Some(format!("value{round}")));
        assert_eq!(replica.raft().members().voters.len(), 5);
    }
    let at = |time_ms| {
        let point = Point::Time(time_ms);
        restore_replica(&objects, &RestoreTarget { point, ..latest() })
    };
    let (_, time_ms, round) = written[55];
    let (replica, _) = at(time_ms + 2 * EVERY_MS).unwrap();
    let found: u64 = value(&replica, "key").unwrap()[5..].parse().unwrap();
    assert!((round..round + 4).contains(&found), "{found}");
    assert!(at(1).err().unwrap().contains("no state that old is kept"));
    // Objects that no retained restore point needs have been removed.
    assert!(objects.names().len() < 60, "{:?}", objects.names());
}

#[test]
fn an_unreachable_archive_blocks_no_write_and_a_checkpoint_closes_the_gap() {
    let objects = MemoryObjects::default();
    let mut config = archiving(7);
    config.retention = Retention::Discard;
    config.checkpoint.entries = Some(10);
    let replica = Replica::new(
        config,
        raft::RecoveredLog::default(),
        Machine::new(),
        vec![],
        1,
    );
    let mut leader = Leader::from_replica(replica.unwrap(), &objects);
    leader.put("early", "kept");
    leader.advance(EVERY_MS + 10);
    let before = leader.status().index;

    objects.set_unreachable(true);
    for round in 0..100 {
        leader.put("key", &format!("{round}{}", "x".repeat(200)));
        // Complete each checkpoint immediately, so that the log can be compacted.
        let meta = crate::types::SnapshotMeta {
            index: leader.replica.machine().applied(),
            term: leader.replica.raft().term(),
            members: leader.replica.raft().members().clone(),
        };
        leader.step(Input::CheckpointWritten {
            meta,
            file: None,
            chain: vec![],
            oldest: 0,
            millis: 0.0,
        });
        leader.advance(20);
    }
    let during_outage = leader.status();
    assert_eq!(
        (during_outage.state.as_str(), during_outage.index),
        ("failing", before)
    );
    assert!(
        during_outage.lag_ms >= 1_900 && during_outage.lag_entries >= 100,
        "{during_outage:?}"
    );
    assert!(during_outage.error.is_some() && leader.replica.raft().first_index() > before + 1);

    objects.set_unreachable(false);
    leader.advance(10_000);
    let status = leader.status();
    assert_eq!(
        (status.state.as_str(), status.lag_entries),
        ("archiving", 0)
    );
    assert_eq!((status.gaps, status.missing), (1, None));
    let (replica, _) = restore_replica(&objects, &latest()).unwrap();
    assert_eq!(value(&replica, "key"), value(&leader.replica, "key"));
    assert_eq!(value(&replica, "early").as_deref(), Some("kept"));
    let target = RestoreTarget {
        point: Point::Index(before + 50),
        ..latest()
    };
    assert!(
        restore_replica(&objects, &target)
            .err()
            .unwrap()
            .contains("can't be reached")
    );
}

#[test]
fn everything_reported_as_archived_is_restorable_after_any_interruption() {
    for changes in 0..40 {
        let objects = MemoryObjects::default();
        let mut leader = Leader::new(&objects);
        objects.set_unreachable_after(changes);
        for round in 0..40 {
            leader.put(&format!("key{}", round % 5), &format!("value{round}"));
            leader.advance(60);
        }
        let claimed = leader.status().index;
        objects.set_unreachable(false);
        let (_, restored) = restore_replica(&objects, &latest()).unwrap();
        assert!(
            restored.index >= claimed,
            "{changes}: {} < {claimed}",
            restored.index
        );
    }
}

#[test]
fn damage_is_reported_with_its_object() {
    let objects = MemoryObjects::default();
    let mut leader = Leader::new(&objects);
    leader.put("key", "value");
    leader.advance(3_000);
    leader.put("key", "later");
    leader.advance(EVERY_MS + 10);
    let names = objects.names();
    for name in &names {
        objects.damage(name, 30);
        let findings =
            super::verify::VerifyReport::from_archive(&objects).map(|report| report.findings);
        let error_text = match findings {
            Ok(findings) => findings
                .iter()
                .find_map(|finding| finding.state.clone().err())
                .unwrap_or_default(),
            Err(error) => error.to_string(),
        };
        let superseded = name.contains("/manifest/") && *name != newest(&names);
        assert_eq!(
            error_text.contains(name.as_str()),
            !superseded,
            "{name}: {error_text:?}"
        );
        objects.damage(name, 30);
    }
    assert!(restore_replica(&objects, &latest()).is_ok());
}

fn newest(names: &[String]) -> String {
    let mut manifests = names.iter().filter(|name| name.contains("/manifest/"));
    manifests.next_back().unwrap().clone()
}

#[test]
fn the_earlier_of_two_leaders_stops_archiving() {
    let objects = MemoryObjects::default();
    let mut earlier = Leader::new(&objects);
    earlier.put("key", "first");
    earlier.advance(EVERY_MS + 10);
    let name = earlier.replica.cluster().unwrap();
    let shard = super::layout::Shard::new(name, 0);
    let mut manifest = super::Manifest::newest(&objects, &shard).unwrap().unwrap();
    manifest.number += 1;
    manifest.term += 1;
    manifest.server = ServerId(2);
    super::Objects::create(
        &objects,
        &shard.manifest(manifest.number),
        manifest.encode(),
    )
    .unwrap();
    earlier.put("key", "second");
    earlier.advance(2_000);
    let status = earlier.status();
    assert_eq!(status.state, "stopped");
    assert!(status.error.unwrap().contains("n2 archives in term"));
}
